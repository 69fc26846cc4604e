//! Scripted runs of servers with a slow `apply`.

use super::*;
use crate::testing::Simulation;
use crate::{At, Machine};
use labrpc::{CrashPoint, Network, SimTime, World};
use serde::{Deserialize, Serialize};

const COST: Duration = Duration::from_millis(5);

/// How many operations of this cost a server applies in a second.
const PEAK: u64 = 200;

const SECOND: Duration = Duration::from_secs(1);
const SERVER_IDS: [NodeId; 3] = [NodeId::new(0), NodeId::new(1), NodeId::new(2)];

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Counter(u64, String);

impl Machine for Counter {
    type Op = ();
    type Reply = ();

    fn apply(&mut self, (): &(), _: At) {
        self.0 += 1;
    }
}

/// What has become of the calls of a while.
#[derive(Debug, Default)]
struct Tally {
    done: u64,
    busy: u64,
    /// The refusals within a quarter of the timeout.
    early: u64,
    unknown: u64,
    most_in_a_step: usize,
}

struct Cluster {
    world: World<SimulatedServer<Counter>>,
    under_way: Vec<(SimTime, AnyCall)>,
}

impl Cluster {
    /// Returns three servers with these costs of an operation. The first one leads.
    fn new(costs: [Duration; 3]) -> Self {
        let mut world = World::new(1, Network::reliable());
        world.count_notes();
        for cost in costs {
            world.add(move |cx| {
                let service = MachineService::new(Observed::new(Counter::default())).unwrap();
                let version = Rc::new(Simulation::new(Counter::default()).version);
                // With a long log, Raft sends no snapshot to a server that was down.
                let hardware =
                    Hardware { apply_time: cost, longest_apply: cost, ..Hardware::default() };
                SimulatedServer::boot(cx, service, version, hardware, 1 << 30)
            });
        }
        world.run_for(3 * SECOND);
        Self { world, under_way: Vec::new() }
    }

    /// Offers each of these servers this many calls a second.
    fn offer(&mut self, servers: &[NodeId], rate: u64, time: Duration) -> Tally {
        let mut tally = Tally::default();
        for tick in 0..time.as_millis() as u64 / 10 {
            let count = (tick + 1) * rate / 100 - tick * rate / 100;
            for &server in servers {
                let op = Op::of::<Observed<Counter>>(&(0, ()), None).unwrap();
                let ops = vec![op; count as usize];
                let calls = self.world.poke(server, |it, cx| it.call_all(cx, ops, None));
                let now = self.world.now();
                self.under_way.extend(calls.into_iter().flatten().map(|it| (now, it)));
            }
            let end = self.world.now() + Duration::from_millis(10);
            while self.world.step_until(end) {
                for server in self.world.processes() {
                    tally.most_in_a_step = tally.most_in_a_step.max(server.take_changes().len());
                    server.send_answers();
                }
            }
            self.under_way.retain_mut(|(began, call)| {
                let Poll::Ready(result) = call() else { return true };
                match result {
                    Ok(_) => tally.done += 1,
                    Err(Error::Busy) => {
                        tally.busy += 1;
                        tally.early += u64::from(end < *began + SECOND / 4);
                    }
                    Err(error) => tally.unknown += u64::from(error.may_be_done()),
                }
                false
            });
        }
        tally
    }

    /// Asks for a transfer until it is done, as an `Admin` does, while `other` gets calls. Returns
    /// the longest time without a reply.
    fn lead(&mut self, to: NodeId, other: NodeId, rate: u64) -> Duration {
        let (mut longest, mut done_at) = (Duration::ZERO, self.world.now());
        for _ in 0..400 {
            self.world.poke(to, |it, cx| it.change_members(cx, ChangeRequest::Lead(to)));
            if self.offer(&[other], rate, SECOND / 20).done > 0 {
                done_at = self.world.now();
            }
            longest = longest.max(self.world.now().since(done_at));
        }
        assert!(self.status(to).leading_term.is_some());
        longest
    }

    fn status(&self, server: NodeId) -> Status {
        self.world.node(server).unwrap().status()
    }

    fn count(&self, server: NodeId) -> u64 {
        self.world.node(server).unwrap().server.server().service().service().machine.machine.0
    }

    fn skips(&self) -> u64 {
        self.world.notes().filter(|it| it.0 == "skips backlog").map(|it| it.1).sum()
    }
}

#[test]
fn overload_at_any_servers_leaves_the_peak_rate_and_applies_no_refused_call() {
    for servers in [&SERVER_IDS[..1], &SERVER_IDS[2..], &SERVER_IDS] {
        let mut cluster = Cluster::new([COST; 3]);
        let tally = cluster.offer(servers, 5 * PEAK, 5 * SECOND);
        assert!(tally.done > 5 * PEAK * 9 / 10 && tally.unknown == 0, "{servers:?}: {tally:?}");
        assert!(tally.early > tally.busy * 2 / 3 && tally.most_in_a_step == 2, "{tally:?}");
        let rest = cluster.offer(&[], 0, 2 * SECOND);
        assert_eq!(SERVER_IDS.map(|it| cluster.count(it)), [tally.done + rest.done; 3]);
        assert_eq!((cluster.status(SERVER_IDS[0]).term, cluster.skips()), (1, 0));
    }
}

#[test]
fn a_follower_throttles_its_calls_by_the_speed_of_the_leader() {
    for (leader, follower) in [(COST, COST / 20), (COST, COST * 4)] {
        let mut cluster = Cluster::new([leader, follower, leader]);
        let tally = cluster.offer(&SERVER_IDS[1..2], 5 * PEAK, 5 * SECOND);
        assert!(tally.done > 5 * PEAK * 8 / 10 && tally.unknown == 0, "{follower:?}: {tally:?}");
    }
}

#[test]
fn a_server_that_was_down_catches_up_under_the_peak_load_and_can_lead() {
    let mut cluster = Cluster::new([COST; 3]);
    let [leader, other, late] = SERVER_IDS;
    cluster.world.crash(late, CrashPoint::Now);
    cluster.offer(&[other], 2 * PEAK, 10 * SECOND);
    cluster.world.restart(late).unwrap();
    cluster.offer(&[other], 2 * PEAK, SECOND);
    assert!(cluster.count(leader) - cluster.count(late) < PEAK / 2 && cluster.skips() > 0);

    assert!(cluster.lead(late, other, 2 * PEAK) < SECOND * 3 / 4);
}

#[test]
fn a_cluster_that_restarts_applies_little_again() {
    let mut cluster = Cluster::new([COST; 3]);
    cluster.offer(&SERVER_IDS, PEAK, 10 * SECOND);
    let count = cluster.count(SERVER_IDS[0]);
    for server in SERVER_IDS {
        cluster.world.restart(server).unwrap();
    }
    let tally = cluster.offer(&[], 0, 3 * SECOND / 2);
    assert!(SERVER_IDS.iter().all(|it| cluster.count(*it) >= count) && tally.most_in_a_step == 2);
}

#[test]
fn a_server_that_stops_saves_its_state_if_that_is_faster_than_applying_the_log_again() {
    let mut cluster = Cluster::new([COST; 3]);
    let [leader, stopping, _] = SERVER_IDS;
    for server in SERVER_IDS {
        let ballast = "x".repeat(200_000);
        cluster
            .world
            .poke(server, |it, _| it.server.unrecorded_service().machine.machine.1 = ballast);
    }
    cluster.offer(&[leader], 1, SECOND);
    cluster.offer(&[], 0, 8 * SECOND);
    cluster.offer(&[leader], PEAK, SECOND * 2 / 5);
    cluster.offer(&[], 0, SECOND / 4);
    let unsaved = |cluster: &Cluster| {
        let server = cluster.world.node(stopping).unwrap().server.server();
        server.applied().get() - server.saved_state().unwrap().1.get()
    };
    assert!(unsaved(&cluster) > PEAK / 4);
    cluster.world.poke(stopping, |it, _| it.requests.get_mut().calls.stop());
    while !cluster.world.node(stopping).unwrap().requests.borrow().is_idle() {
        cluster.world.step();
    }
    assert_eq!(unsaved(&cluster), 0);
}

#[test]
fn a_follower_takes_no_snapshot_while_the_servers_differ_and_leads_only_without_its_backlog() {
    let mut cluster = Cluster::new([COST; 3]);
    let [leader, wrong, late] = SERVER_IDS;
    for server in [leader, wrong] {
        let id = server.index() as u64 + 1;
        cluster
            .world
            .poke(server, |it, _| it.server.unrecorded_service().machine.machine.0 = id << 32);
    }
    cluster.offer(&[leader], PEAK / 2, 25 * SECOND);
    assert!(cluster.status(late).difference.is_some());
    cluster.world.pause(late);
    cluster.offer(&[leader], PEAK, 2 * SECOND);
    cluster.world.resume(late);
    cluster.offer(&[leader], PEAK, 2 * SECOND);
    assert!(cluster.count(late) < 1 << 32 && cluster.skips() == 0);

    // So it has a backlog of two seconds, which would be an outage if it led now.
    let pause = cluster.lead(late, leader, PEAK / 4);
    assert!(pause < SECOND * 3 / 4, "{pause:?}");
}

#[test]
fn followers_can_skip_one_after_the_other_and_take_only_the_state_of_the_leader() {
    let mut cluster = Cluster::new([COST; 3]);
    let [leader, first, second] = SERVER_IDS;
    // As on a connection, a request for a part doesn't overtake the notice before it.
    let delay = COST..COST + Duration::from_nanos(1);
    cluster.world.set_network(Network { delay, ..Network::reliable() });
    cluster.offer(&[leader], PEAK, SECOND / 2);
    cluster.world.poke(second, |it, _| it.server.unrecorded_service().machine.machine.0 = 1 << 32);
    for late in [first, first, second] {
        cluster.world.pause(late);
        cluster.offer(&[leader], 2 * PEAK, SECOND);
        cluster.world.resume(late);
        cluster.offer(&[leader], 2 * PEAK, SECOND / 2);
        let counts = SERVER_IDS.map(|it| cluster.count(it));
        assert!(counts[leader.index()].abs_diff(counts[late.index()]) < PEAK / 2, "{counts:?}");
    }
}
