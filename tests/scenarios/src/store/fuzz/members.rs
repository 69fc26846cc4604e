//! Fuzzing of the real server, while an operator adds, replaces and removes servers.
//!
//! The servers of a case are *addresses*: a fault hits the latest server there. The first ones have the founders. A removed server goes
//! on running until its address is needed. The operator's changes come from the seed.

use super::server;
use crate::fuzz::phases::run_case;
use crate::fuzz::{FuzzCase, Subject};
use crate::random::{any_scale, pick};
use crate::store::suites::{may_vote, members::voters, replace_disk};
use harness::run::{Options, Report};
use harness::store::gateway_cluster::GatewayLab;
use harness::{Outcome, ensure};
use kvraft_engine::{AddedServer, ChangeOutcome, ChangeRequest};
use labrpc::{CrashPoint, Fault, Network, NodeId, Plan, Rng, SimTime};
use raft::Members;
use std::cell::{Cell, RefCell};
use std::rc::Rc;

/// How often the operator tries to add a server during the faults, at most.
const ADDITIONS: usize = 8;

/// Late copies of two changes for one address can replace each other's learners several times.
const SPARE_MACHINES: usize = 48;

/// Draws the settings of a case.
pub(crate) fn draw(seed: u64) -> FuzzCase {
    let rng = &mut Rng::stream(seed, [3, 4, 1]);
    let mut case = FuzzCase {
        servers: pick(rng, &[3, 4, 4, 5, 6]),
        clients: 1,
        pause_ms: pick(rng, &[100, 200, 400]),
        operations: any_scale(rng, 25..100),
        fault_phase_ms: any_scale(rng, 3_000..12_000),
        ..server::draw_settings(seed, rng)
    };
    server::draw_faults(&mut case, rng);
    case.lasting_faults.clear();
    // In half of the cases, the faults leave more time for changes.
    if rng.chance(1, 2) {
        let begin = rng.duration(&(case.fault_phase() / 4..case.fault_phase() / 2));
        case.faults = Plan::new(case.faults.0.into_iter().map(|it| (it.0 + begin, it.1)).collect());
        case.fault_phase_ms += begin.as_millis() as u64;
    }
    case
}

/// Runs a case.
pub(crate) fn run(case: &FuzzCase, options: &Options) -> Report {
    let founders = [1, 2, 3, 3, 3, 4, 5][(case.seed % 7) as usize].min(case.servers);
    let first = FuzzCase { servers: founders, pre_vote: true, check_quorum: true, ..case.clone() };
    let script = |lab| {
        let places = (0..case.servers).map(|it| (it < founders).then_some(NodeId::new(it as u16)));
        let (case, places) = (first.clone(), RefCell::new(places.collect()));
        let operator = Operator { lab, case, places, victim: Cell::new(None) };
        Box::pin(Rc::new(operator).run()) as _
    };
    let cluster = |options: &Options| server::with_syncs_of(case, server::cluster(&first, options));
    run_case(Subject::Members, case, options, cluster, script)
}

struct Operator {
    lab: GatewayLab,
    /// Its servers are the founders.
    case: FuzzCase,
    /// The latest server at each address.
    places: RefCell<Vec<Option<NodeId>>>,
    /// The last server that has lost its disk or its snapshot.
    victim: Cell<Option<NodeId>>,
}

impl Operator {
    async fn run(self: Rc<Self>) -> Outcome {
        let (lab, case, this) = (&self.lab, &self.case, Rc::clone(&self));
        lab.allow_changes(SPARE_MACHINES);
        server::start_programs(lab, case);
        let changes = lab.spawn(async move { this.make_wishes().await });
        for (at, fault) in &case.faults.0 {
            lab.sleep(at.since(lab.now())).await;
            match fault.map_nodes(|place| self.places.borrow()[place.index()]) {
                Some(Fault::LoseDisk { node }) => self.lose_disk(node),
                Some(fault) => server::inject(lab, case, &fault),
                None => {}
            }
        }
        changes.await?;
        self.recover().await
    }

    async fn make_wishes(&self) -> Outcome {
        let (lab, mut additions) = (&self.lab, 0);
        while lab.now() < SimTime::ZERO + self.case.fault_phase() {
            lab.sleep_between(0..400).await;
            let list = lab.list();
            let [at, chosen] = [(); 2].map(|()| lab.rng(|rng| pick(rng, &list.servers).id));
            let most_ms = lab.rng(|rng| any_scale(rng, 100..1_500));
            if lab.chance(1, 5) {
                self.cut_off_at_next_list(most_ms);
            }
            let place = self.free_place(&list).filter(|_| additions < ADDITIONS);
            match (lab.below(8), place) {
                (kind @ 0..5, Some(place)) => {
                    additions += 1;
                    self.add(at, place, (kind < 3).then_some(chosen), most_ms).await?;
                }
                (7, _) => drop(lab.request_change(at, &ChangeRequest::Lead(chosen), most_ms).await),
                _ => drop(lab.request_change(at, &ChangeRequest::Remove(chosen), most_ms).await),
            }
        }
        Ok(())
    }

    /// Returns an address without a member that has a disk.
    fn free_place(&self, list: &Members) -> Option<usize> {
        let is_gone = |id| list.has_removed(id) || self.lab.simulation().world().is_disk_lost(id);
        let places = self.places.borrow();
        let free: Vec<_> = (0..places.len()).filter(|it| places[*it].is_none_or(is_gone)).collect();
        self.lab.rng(|rng| rng.pick(&free).copied())
    }

    async fn add(
        &self,
        at: NodeId,
        place: usize,
        replaces: Option<NodeId>,
        most_ms: u64,
    ) -> Outcome {
        let founder = (place < self.case.servers).then_some(NodeId::new(place as u16));
        let change = ChangeRequest::Add { address: place.to_string(), replaces, founder };
        let Some(ChangeOutcome::Done(new)) = self.lab.request_change(at, &change, most_ms).await
        else {
            return Ok(());
        };
        if let Some(old) = self.places.borrow_mut()[place].replace(new) {
            self.lab.world(|world| world.lose_disk(old));
        }
        self.lab.start_new(new)
    }

    /// Isolates the next server that has an uncommitted list, for a while. Random faults rarely hit that moment.
    fn cut_off_at_next_list(&self, most_ms: u64) {
        self.lab.fork(|lab| async move {
            let (voters, version) = (voters(&lab), lab.list().version);
            let is_ahead = |it: &&NodeId| lab.list_of(**it).is_some_and(|it| it.version > version);
            lab.poll(4, most_ms, || voters.iter().any(|it| is_ahead(&it))).await;
            if let Some(&server) = voters.iter().find(is_ahead) {
                lab.world(|world| world.isolate(server));
                lab.sleep_between(100..1_500).await;
                lab.world(|world| world.rejoin(server));
            }
        });
    }

    /// Destroys a server's disk or its snapshot, if the cluster should get over that. Otherwise the server only crashes.
    fn lose_disk(&self, server: NodeId) {
        let (lab, list) = (&self.lab, self.lab.list());
        let is_first = self.victim.get().is_none_or(|it| it == server || list.has_removed(it));
        if is_first && self.can_do_without(server) && lab.is_up(server) {
            self.victim.set(Some(server));
            match lab.below(4) {
                0 if server.index() < self.case.servers && self.case.servers > 2 => {
                    replace_disk(lab, server);
                }
                0 | 1 => lab.world(|world| world.lose_disk(server)),
                _ => _ = lab.world(|world| world.poke(server, |_, cx| cx.disk.keep_parts(&[]))),
            }
        }
        lab.world(|world| world.crash(server, CrashPoint::Now));
    }

    /// Returns whether the other servers are a majority of each list that may still count.
    fn can_do_without(&self, server: NodeId) -> bool {
        let (lab, committed) = (&self.lab, self.lab.list());
        let later = committed.servers.iter().filter_map(|it| lab.list_of(it.id));
        let mut lists = later.filter(|it| it.version > committed.version).chain([lab.list()]);
        lists.all(|list| list.is_majority(&|id| id != server))
    }

    /// Returns the members that have no disk, or can't get their votes back.
    fn dead_members(&self) -> Vec<NodeId> {
        let simulation = self.lab.simulation();
        let is_dead = |it: &NodeId| !simulation.world().node(*it).is_some_and(may_vote);
        self.lab.list().servers.iter().map(|it| it.id).filter(is_dead).collect()
    }

    /// Ends the faults, and removes the dead. All other changes must end by themselves.
    async fn recover(&self) -> Outcome {
        let (lab, case) = (&self.lab, &self.case);
        lab.end_faults(Network::reliable());
        let running: Vec<_> = lab.world(|it| it.ids()).filter(|it| lab.is_up(*it)).collect();
        server::update_programs(lab, case, &running).await;
        // A late copy of a change may still change the list.
        lab.sleep(case.network.late_delay.end).await;
        let end = lab.now() + case.recovery_limit();
        while !self.is_settled() {
            let (list, dead) = (lab.list(), self.dead_members());
            // A leader takes a server for alive until a second after its last reply, which the network may have held back.
            if dead.iter().any(|it| !self.can_do_without(*it)) {
                lab.count("lost the majority");
                return Ok(());
            }
            let (at, mut outcome) = (lab.rng(|rng| pick(rng, &list.servers).id), None);
            if let Some(&dead) = dead.first() {
                outcome = lab.request_change(at, &ChangeRequest::Remove(dead), 400).await;
            }
            ensure!(
                lab.now() < end,
                "progress",
                "the changes don't end. The voters are {:?}, the removal of {dead:?} has {outcome:?}, and the reasons are {:?}",
                voters(lab),
                list.servers.iter().filter_map(|it| lab.wait_reason(it.id)).collect::<Vec<_>>()
            );
            lab.sleep_ms(50).await;
        }
        let voters = voters(lab);
        // Half of the removed servers go on running, and must do no harm.
        for server in running.into_iter().filter(|it| !voters.contains(it) && lab.chance(1, 2)) {
            lab.world(|world| world.lose_disk(server));
        }
        server::check_recovery(lab, case, &voters).await
    }

    /// Returns whether all members are alive, have the committed list, and have taken their places.
    fn is_settled(&self) -> bool {
        let list = self.lab.list();
        let has_place = |member: &raft::beyond::Member| {
            let old = AddedServer::of(member).and_then(|it| it.replaces);
            member.is_voter
                && old.is_none_or(|it| list.has_removed(it))
                && self.lab.list_of(member.id).map_or(0, |it| it.version) == list.version
        };
        self.dead_members().is_empty() && list.servers.iter().all(has_place)
    }
}
