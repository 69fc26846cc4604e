//! One run of a simulation: its faults, and its clients.
//!
//! The log gives the order of all operations. So the run is linearizable if nothing that a client
//! sees is earlier in the log than what any client had seen before its request. That needs no
//! search, and no model of time.

use super::Totals;
use super::bursts::{Bursts, Outcomes, Source};
use super::hardware::Hardware;
use super::history::{History, check_order};
use super::node::{AnyCall, Node, SERVERS, poll};
use super::operator::{Operator, poke, server_of};
use super::value::{Value, describe_difference, is_same_state};
use super::version::{AnyClient, AnyVersion};
use crate::replica::ops::Op;
use crate::replica::reads::ReadKind;
use crate::{Error, Pending, RequestId, Status};
use kvraft_engine::panic_text;
use labrpc::{FaultKind, FaultSchedule, Network, NodeId, Plan, Rng, SimTime, Trace, World};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::rc::Rc;
use std::task::Poll;
use std::time::Duration;

const END_OF_FAULTS: SimTime = SimTime::from_nanos(20_000_000_000);
const MAX_REST: Duration = Duration::from_secs(600);
const RECOVERY: Duration = Duration::from_secs(120);
const OPS_AFTER_FAULTS: u64 = 30;

/// For how long all servers must have the same leader before the last burst.
const CALM: Duration = Duration::from_secs(1);

/// Clocks begin at different times below this one.
const MAX_CLOCK: Duration = Duration::from_secs(1_000);

/// What all runs of a simulation have in common.
#[derive(Clone)]
pub(crate) struct Test {
    /// From the first to the last.
    pub versions: Vec<Rc<dyn AnyVersion>>,
    pub replaces_servers: bool,
    pub starts_upgraded: bool,
    pub hardware: Hardware,
}

/// Why a run has failed.
pub(crate) struct Failure {
    /// Its first line says what kind of failure it is.
    pub text: String,
    pub is_panic: bool,
}

impl Test {
    /// Returns the test for a seed. Every third one replaces a server.
    pub(crate) fn for_seed(&self, seed: u64) -> Self {
        Self { replaces_servers: self.replaces_servers || seed % 3 == 2, ..self.clone() }
    }

    fn computers(&self) -> u16 {
        SERVERS + u16::from(self.replaces_servers)
    }

    pub(crate) fn random_plan(&self, seed: u64) -> Plan {
        let schedule = FaultSchedule {
            nodes: (0..self.computers()).map(NodeId::new).collect(),
            during: SimTime::ZERO..END_OF_FAULTS,
            every: Duration::from_millis(600),
            lasts: Duration::from_millis(50)..Duration::from_secs(2),
            max_down: 2,
            network: Network::reliable(),
            kinds: FaultKind::ALL.into_iter().filter(|it| *it != FaultKind::LoseDisk).collect(),
        };
        Plan::random(&mut Rng::stream(seed, [2, 0, 0]), &schedule)
    }

    /// Makes a run, and adds to `totals` what happens in it.
    pub(crate) fn run(
        &self,
        seed: u64,
        plan: &Plan,
        trace: Trace,
        totals: &mut Totals,
    ) -> (World<Node>, Result<(), Failure>) {
        let mut world = World::new(seed, Network::reliable());
        world.explain_panics(false);
        world.allow_steps_during_sync();
        world.restart_clocks_at_boot(MAX_CLOCK);
        world.set_trace(trace);
        world.count_notes();
        let mut history = History::default();
        let result = catch_unwind(AssertUnwindSafe(|| {
            self.compare_initial_states()?;
            let mut run = Run::new(self, &mut world, &mut history, totals);
            if self.starts_upgraded {
                run.raise_level(&mut world)?;
            }
            run.run_phases(&mut world, plan)
        }));
        let is_panic = result.is_err();
        let result =
            result.unwrap_or_else(|panic| Err(format!("a panic\n{}", panic_text(&*panic))));
        let loads = world
            .notes()
            .filter(|it| ["loaded snapshot", "replaced state by snapshot"].contains(&it.0));
        totals.snapshots += loads.map(|it| it.1).sum::<u64>();
        totals.expiries += history.expiries;
        (world, result.map_err(|why| Failure { text: history.explain(why), is_panic }))
    }

    fn compare_initial_states(&self) -> Result<(), String> {
        let first = self.versions[0].initial_state(1)?;
        for (version, number) in self.versions.iter().zip(1..) {
            for id in 1..=self.computers().into() {
                let other = version.initial_state(id)?;
                if !is_same_state(&*first, &*other) {
                    let label = format!("server {id}, version {number}");
                    let labels = ["server 1, version 1", &label];
                    let difference = describe_difference([&*first, &*other], labels);
                    return Err(format!("two initial states differ\n{difference}"));
                }
            }
        }
        Ok(())
    }
}

struct Client {
    next: AnyClient,
    /// It uses the servers of this version, and of later ones.
    version: usize,
    rng: Rng,
    last: Option<Box<dyn Value>>,
    /// The call that it repeats until it has the reply.
    call: Option<(u64, RequestId, Op)>,
    /// The id of its last call that has had its reply.
    used_id: Option<RequestId>,
    /// The highest index that any client had seen when this call or read began.
    seen_before: u64,
    stage: Stage,
}

enum Stage {
    Rests { until: SimTime },
    Reads(Pending<u64>),
    GetsId(Pending<RequestId>),
    Calls(AnyCall),
    ReusesId(AnyCall),
}

struct Run<'a> {
    operator: Operator,
    clients: Vec<Client>,
    bursts: Bursts,
    may_begin: bool,
    history: &'a mut History,
    /// No operation may run at a lower level than that of the first version.
    first_level: u16,
    calls: u64,
    /// The highest index that a client has seen.
    seen: u64,
    /// The last index at which each server has compared its state.
    compared: Vec<u64>,
    totals: &'a mut Totals,
}

impl<'a> Run<'a> {
    fn new(
        test: &Test,
        world: &mut World<Node>,
        history: &'a mut History,
        totals: &'a mut Totals,
    ) -> Self {
        let (mut clients, mut sources) = (Vec::new(), Vec::new());
        for (version, of_version) in test.versions.iter().enumerate() {
            for (calls, next) in of_version.bursts() {
                sources.push(Source { version, calls, next });
            }
            for next in of_version.clients() {
                clients.push(Client {
                    next,
                    version,
                    rng: Rng::stream(world.seed(), [3, clients.len() as u64, 0]),
                    last: None,
                    call: None,
                    used_id: None,
                    seen_before: 0,
                    stage: Stage::Rests { until: SimTime::ZERO },
                });
            }
        }
        Self {
            operator: Operator::new(world, test),
            clients,
            bursts: Bursts::new(sources, world.seed()),
            may_begin: false,
            history,
            first_level: test.versions[0].level(),
            calls: 0,
            seen: 0,
            compared: vec![0; test.computers().into()],
            totals,
        }
    }

    fn run_phases(&mut self, world: &mut World<Node>, plan: &Plan) -> Result<(), String> {
        self.may_begin = true;
        plan.run(world, END_OF_FAULTS, |world| self.on_event(world))?;
        world.end_faults(Network::reliable());
        self.may_begin = false;
        self.wait(world, RECOVERY, "a server isn't replaced", |run| run.operator.is_done())?;
        self.raise_level(world)?;
        let rests = |it: &Client| it.call.is_none() && matches!(it.stage, Stage::Rests { .. });
        self.wait(world, RECOVERY, "a client gets no answer", |run| {
            run.clients.iter().all(rests) && run.bursts.is_over()
        })?;
        if self.bursts.has_sources() {
            self.check_calm_burst(world)?;
        }
        if let Some(left) = self.history.time_left().filter(|it| *it <= MAX_REST) {
            let before = self.history.expiries;
            self.wait(world, left + RECOVERY, "a deadline doesn't come", |run| {
                run.history.expiries > before
            })?;
        }
        self.may_begin = true;
        let enough = self.totals.operations + OPS_AFTER_FAULTS;
        self.wait(world, RECOVERY, "too few operations are done", |run| {
            run.totals.operations >= enough
        })
    }

    /// Checks that a cluster without faults serves the first calls of a burst, and refuses the
    /// others.
    fn check_calm_burst(&mut self, world: &mut World<Node>) -> Result<(), String> {
        let end = world.now() + RECOVERY;
        let mut calm_since = world.now();
        while world.now() < calm_since + CALM {
            self.step(world, end, "the servers don't agree on a leader")?;
            if common_term(world).is_none() {
                calm_since = world.now();
            }
        }
        let term = common_term(world);
        self.bursts.begin(world, &self.operator.versions(), self.seen, false)?;
        self.wait(world, RECOVERY, "a burst doesn't end", |run| run.bursts.is_over())?;
        let Outcomes { done, refused, unknown } = self.bursts.outcomes;
        let has_election = common_term(world) != term;
        if unknown > 0 || done == 0 && refused > 0 || has_election {
            let leader = if has_election { "has changed" } else { "has stayed" };
            return Err(format!(
                "a burst overwhelms a cluster without faults\n{done} calls are done, {refused} are \
                 refused, and {unknown} have an unknown outcome. The leader {leader}"
            ));
        }
        Ok(())
    }

    /// Calls `upgrade` at any server, and waits until the level is raised.
    fn raise_level(&mut self, world: &mut World<Node>) -> Result<(), String> {
        let end = world.now() + RECOVERY;
        let mut upgrade = None;
        loop {
            match upgrade.as_mut().map(poll) {
                Some(Poll::Ready(Ok(()))) => return Ok(()),
                Some(Poll::Pending) => {}
                _ => upgrade = world.ids().find_map(|id| poke(world, id, |it, cx| it.upgrade(cx))),
            }
            self.step(world, end, "the level isn't raised")?;
        }
    }

    fn wait(
        &mut self,
        world: &mut World<Node>,
        limit: Duration,
        otherwise: &str,
        is_done: impl Fn(&Self) -> bool,
    ) -> Result<(), String> {
        let end = world.now() + limit;
        while !is_done(self) {
            self.step(world, end, otherwise)?;
        }
        Ok(())
    }

    fn step(
        &mut self,
        world: &mut World<Node>,
        end: SimTime,
        otherwise: &str,
    ) -> Result<(), String> {
        if !world.step_until(end) {
            let why = world.halted().unwrap_or("the time is over");
            return Err(format!("after the faults, {otherwise}\n{why}"));
        }
        self.on_event(world)
    }

    fn on_event(&mut self, world: &mut World<Node>) -> Result<(), String> {
        for id in world.ids() {
            self.check_server(world, id)?;
        }
        self.operator.advance(world, self.totals)?;
        self.seen = self.seen.max(self.bursts.poll(world, self.history, self.totals)?);
        let is_due = (self.bursts.next_at..END_OF_FAULTS).contains(&world.now());
        if is_due && self.may_begin && self.bursts.has_sources() && self.bursts.is_over() {
            self.bursts.begin(world, &self.operator.versions(), self.seen, true)?;
        }
        let mut clients = std::mem::take(&mut self.clients);
        let result = clients.iter_mut().try_for_each(|client| self.advance(client, world));
        self.clients = clients;
        result
    }

    fn check_server(&mut self, world: &mut World<Node>, id: NodeId) -> Result<(), String> {
        let Some(server) = server_of(world, id) else { return Ok(()) };
        for change in server.take_changes() {
            if change.call().is_some() && change.at().level < self.first_level {
                return Err(format!("an operation gets the rules of an earlier level\n{change}"));
            }
            self.history.add(change)?;
        }
        if !world.is_paused(id) {
            server.send_answers();
        }
        let status = server.status();
        if let Some(difference) = status.difference {
            return Err(format!(
                "a server reports a difference that `PartialEq` doesn't see\n{difference}"
            ));
        }
        if status.compared_up_to > self.compared[id.index()] {
            self.compared[id.index()] = status.compared_up_to;
            self.totals.comparisons += 1;
        }
        match server.stop_reason().map(String::from).or(status.snapshot_error) {
            Some(why) if !self.operator.revive(world, id, &why) => {
                Err(format!("a server can't read its log or a snapshot\n{why}"))
            }
            _ => Ok(()),
        }
    }

    fn advance(&mut self, client: &mut Client, world: &mut World<Node>) -> Result<(), String> {
        let mut pause = Duration::ZERO;
        match &mut client.stage {
            Stage::Rests { until } => {
                if *until <= world.now() && (self.may_begin || client.call.is_some()) {
                    self.send(client, world);
                }
                return Ok(());
            }
            Stage::Reads(pending) => match poll(pending) {
                Poll::Pending => return Ok(()),
                Poll::Ready(Ok(index)) => {
                    check_order(index, client.seen_before)?;
                    self.seen = self.seen.max(index);
                }
                Poll::Ready(Err(_)) => {}
            },
            Stage::GetsId(pending) => match poll(pending) {
                Poll::Pending => return Ok(()),
                Poll::Ready(Ok(id)) => {
                    self.calls += 1;
                    let op = (client.next)(self.calls, client.last.as_deref(), &mut client.rng)?;
                    (client.call, client.seen_before) = (Some((self.calls, id, op)), self.seen);
                }
                Poll::Ready(Err(_)) => {}
            },
            Stage::ReusesId(poll_call) => match poll_call() {
                Poll::Pending => return Ok(()),
                Poll::Ready(Ok(_)) => {
                    return Err("another operation gets the reply to a request id".into());
                }
                Poll::Ready(Err(_)) => {}
            },
            Stage::Calls(poll_call) => match poll_call() {
                Poll::Pending => return Ok(()),
                Poll::Ready(Ok(reply)) => {
                    let (call, id, _) = client.call.take().expect("a call is under way");
                    client.used_id = Some(id);
                    let index = self.history.check_reply(call, &*reply, client.seen_before)?;
                    self.seen = self.seen.max(index);
                    self.totals.operations += 1;
                    client.last = Some(reply);
                    let longest = if client.rng.chance(1, 40) { 3_000 } else { 30 };
                    pause = Duration::from_millis(client.rng.below(longest));
                }
                Poll::Ready(Err(Error::Unknown)) => self.totals.repeats += 1,
                Poll::Ready(Err(
                    why @ (Error::Busy | Error::Unavailable | Error::NoRoom | Error::Stopped),
                )) => {
                    self.totals.busy += u64::from(why == Error::Busy);
                    pause = Duration::from_millis(20);
                }
                Poll::Ready(Err(why)) => return Err(format!("a call fails\n{why}")),
            },
        }
        client.stage = Stage::Rests { until: world.now() + pause };
        Ok(())
    }

    /// Sends a client's next request to a random server, if that can take one.
    fn send(&self, client: &mut Client, world: &mut World<Node>) {
        let id = NodeId::new(client.rng.below(self.compared.len() as u64) as u16);
        if self.operator.version_of(id) < Some(client.version) {
            return;
        }
        poke(world, id, |server, cx| {
            client.stage = if let Some((_, id, op)) = &client.call {
                match (client.rng.below(32), client.used_id) {
                    (0, Some(used)) => Stage::ReusesId(server.call(cx, op.clone(), used)),
                    (1, _) => {
                        // If this copy began, the operation would be done twice.
                        server.call_and_drop(cx, op.clone());
                        Stage::Calls(server.call(cx, op.clone(), *id))
                    }
                    _ => Stage::Calls(server.call(cx, op.clone(), *id)),
                }
            } else if client.rng.chance(1, 4) {
                let kind = match client.rng.below(8) {
                    0 | 1 => ReadKind::Condition,
                    2 => ReadKind::Timed,
                    _ => ReadKind::Linearizable,
                };
                client.seen_before = self.seen;
                Stage::Reads(server.read(cx, kind))
            } else {
                Stage::GetsId(server.request_id(cx, client.rng.next_u64()))
            };
        });
    }
}

/// Returns the term in which all servers follow one leader, which has applied the earlier terms.
fn common_term(world: &World<Node>) -> Option<u64> {
    let all: Vec<_> = world.ids().filter_map(|id| Some(server_of(world, id)?.status())).collect();
    let leader = all.iter().find(|it| it.leading_term.is_some())?;
    let follows = |it: &Status| it.term == leader.term && it.leader == Some(leader.id);
    all.iter().all(follows).then_some(leader.term)
}
