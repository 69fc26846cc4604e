//! Loads from half to ten times the peak, whatever the limit is: `apply`, a link, or its length.

use super::*;
use crate::testing::Simulation;
use crate::{At, Machine};
use labrpc::{CrashPoint, Network, SimTime, World};
use serde::{Deserialize, Serialize};

const MS: Duration = Duration::from_millis(1);
const TICK: Duration = Duration::from_millis(10);
const SECOND: Duration = Duration::from_secs(1);
const SLOW: Duration = Duration::from_millis(50);

const ALL: [NodeId; 3] = [NodeId::new(0), NodeId::new(1), NodeId::new(2)];
const LEADER: [NodeId; 1] = [ALL[0]];
const FOLLOWER: [NodeId; 1] = [ALL[2]];

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Counter(u64, String);

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Work {
    Fast,
    Slow,
    Long(String),
    /// Is slow with `true`.
    Either(bool),
    SlowWith(Tag),
    /// Makes the state large.
    Grow,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
enum Tag {
    A,
    B,
    C,
    D,
}

impl Machine for Counter {
    type Op = Work;
    type Reply = ();

    fn apply(&mut self, work: &Work, _: At) {
        self.0 += 1;
        if matches!(work, Work::Grow) {
            self.1 = "x".repeat(3_000_000);
        }
    }
}

/// How long a caller waits.
#[derive(Clone, Copy, Debug)]
enum Patience {
    /// Until the server's timeout of five seconds.
    Default,
    Timeout(Duration),
    /// It drops its call after this time. The server learns nothing before.
    Leaves(Duration),
}

#[derive(Debug, Default)]
struct Tally {
    calls: u64,
    done: u64,
    busy: u64,
    unknown: u64,
    left: u64,
}

struct Cluster {
    world: World<SimulatedServer<Counter>>,
    patience: Patience,
    under_way: Vec<(SimTime, AnyCall)>,
    tally: Tally,
}

impl Cluster {
    /// The first server leads. An operation that isn't slow takes `apply_time`.
    fn new(apply_time: Duration, round_trip: Duration, bytes_per_second: u64) -> Self {
        let delay = MS / 5..MS / 2;
        let mut world = World::new(1, Network { delay, ..Network::reliable() });
        let test = Simulation::new(Counter::default())
            .apply_time(apply_time)
            .slow_operations(SLOW, |op| {
                matches!(op, Work::Slow | Work::Either(true) | Work::SlowWith(_))
            })
            .links(round_trip, bytes_per_second);
        for _ in ALL {
            let (version, hardware) = (Rc::new(test.version.clone()), test.hardware);
            world.add(move |cx| {
                let service = MachineService::new(Observed::new(Counter::default())).unwrap();
                SimulatedServer::boot(cx, service, Rc::clone(&version), hardware, 1 << 30)
            });
        }
        world.run_for(10 * SECOND);
        assert!(world.node(ALL[0]).unwrap().status().leading_term.is_some());
        Self { world, patience: Patience::Default, under_way: Vec::new(), tally: Tally::default() }
    }

    fn nearby(apply_time: Duration) -> Self {
        Self::new(apply_time, Duration::ZERO, 1 << 40)
    }

    fn call(&mut self, server: NodeId, work: impl IntoIterator<Item = Work>) {
        let encode = |work| Op::of::<Observed<Counter>>(&(0, work), None).unwrap();
        let ops: Vec<Op> = work.into_iter().map(encode).collect();
        self.tally.calls += ops.len() as u64;
        let timeout = if let Patience::Timeout(time) = self.patience { Some(time) } else { None };
        let calls = self.world.poke(server, |it, cx| it.call_all(cx, ops, timeout)).unwrap();
        let now = self.world.now();
        self.under_way.extend(calls.into_iter().map(|it| (now, it)));
    }

    fn tick(&mut self) {
        let end = self.world.now() + TICK;
        while self.world.step_until(end) {
            for server in self.world.processes() {
                server.take_changes();
                server.send_answers();
            }
        }
        self.under_way.retain_mut(|(began, call)| {
            let has_left = matches!(self.patience, Patience::Leaves(time) if end >= *began + time);
            match call() {
                Poll::Pending if has_left => self.tally.left += 1,
                Poll::Pending => return true,
                Poll::Ready(Ok(_)) => self.tally.done += 1,
                Poll::Ready(Err(Error::Busy)) => self.tally.busy += 1,
                Poll::Ready(Err(Error::Stopped)) => self.tally.left += 1,
                Poll::Ready(Err(_)) => self.tally.unknown += 1,
            }
            false
        });
    }

    fn wait(&mut self, time: Duration) {
        for _ in 0..time.as_millis() / TICK.as_millis() {
            self.tick();
        }
    }

    /// Waits for all calls, and begins a new tally.
    fn finish(&mut self) -> Tally {
        while !self.under_way.is_empty() {
            self.tick();
        }
        std::mem::take(&mut self.tally)
    }

    /// Spreads calls over some servers for ten seconds. Returns the successes in that time too.
    fn offer(&mut self, servers: &[NodeId], rate: u64, work: fn(u64) -> Work) -> (u64, Tally) {
        for tick in 0..1_000 {
            for (place, server) in (0..).zip(servers) {
                let numbers = tick * rate / 100..(tick + 1) * rate / 100;
                self.call(
                    *server,
                    numbers.filter(|it| it % servers.len() as u64 == place).map(work),
                );
            }
            self.tick();
        }
        (self.tally.done, self.finish())
    }

    fn applied(&self) -> u64 {
        self.world.node(ALL[0]).unwrap().server.server().service().service().machine.machine.0
    }
}

/// Checks that the cluster serves the load or its peak, and that callers learn their outcomes.
#[track_caller]
fn check_loads(cluster: impl Fn() -> Cluster, peak: u64, work: fn(u64) -> Work) {
    let mut failures = Vec::new();
    for (servers, rate) in [
        (&ALL[..], peak / 2),
        (&ALL, peak),
        (&ALL, 10 * peak),
        (&LEADER, 2 * peak),
        (&FOLLOWER, 2 * peak),
    ] {
        let mut cluster = cluster();
        let (in_time, tally) = cluster.offer(servers, rate, work);
        let wasted = cluster.applied() - tally.done;
        let row = format!(
            "{rate} a second at {servers:?}: {in_time} in time, {wasted} wasted, {tally:?}"
        );
        println!("{row}");
        let is_served =
            in_time >= 8 * rate.min(peak) && (rate >= peak || tally.done == tally.calls);
        if !is_served || tally.unknown * 100 >= tally.calls || wasted * 10 > tally.done {
            failures.push(row);
        }
    }
    assert!(failures.is_empty(), "{failures:#?}");
}

#[test]
fn operations_of_unequal_cost_keep_the_peak() {
    let one_in_ten = |number| if number % 10 == 0 { Work::Slow } else { Work::Fast };
    check_loads(|| Cluster::nearby(MS / 10), 196, one_in_ten);
}

#[test]
fn a_narrow_link_keeps_its_peak() {
    let long = |_| Work::Long("x".repeat(2_000));
    check_loads(|| Cluster::new(Duration::ZERO, Duration::ZERO, 100_000), 48, long);
}

#[test]
fn operations_that_each_fill_a_narrow_link_have_known_outcomes() {
    let mut cluster = Cluster::new(Duration::ZERO, Duration::ZERO, 100_000);
    let (_, tally) = cluster.offer(&ALL, 100, |_| Work::Long("x".repeat(10_000)));
    assert!(tally.unknown == 0 && tally.done >= 80, "{tally:?}");
}

#[test]
fn a_long_link_costs_no_rate() {
    check_loads(|| Cluster::new(5 * MS, 200 * MS, 1 << 40), 200, |_| Work::Fast);
    check_loads(|| Cluster::new(MS, 200 * MS, 1 << 40), 20, |_| Work::Slow);
}

#[test]
fn callers_that_wait_for_a_second_get_the_peak() {
    for patience in [Patience::Timeout(SECOND), Patience::Leaves(SECOND)] {
        check_loads(|| Cluster { patience, ..Cluster::nearby(5 * MS) }, 200, |_| Work::Fast);
    }
}

#[test]
fn a_call_that_cannot_make_it_stays_out_of_the_log() {
    let mut cluster = Cluster::new(MS, 200 * MS, 1 << 40);
    for _ in 0..3 {
        cluster.call(ALL[0], [Work::Fast]);
        cluster.wait(15 * TICK);
    }
    cluster.patience = Patience::Timeout(100 * MS);
    cluster.call(ALL[0], vec![Work::Fast; 5]);
    let tally = cluster.finish();
    assert_eq!((tally.done, tally.busy, cluster.applied()), (3, 5, 3), "{tally:?}");
}

#[test]
fn callers_that_leave_at_once_fill_no_log() {
    let mut cluster = Cluster { patience: Patience::Leaves(3 * TICK), ..Cluster::nearby(MS) };
    cluster.offer(&ALL, 200, |_| Work::Slow);
    cluster.patience = Patience::Timeout(2 * SECOND);
    cluster.call(ALL[0], [Work::Fast]);
    let tally = cluster.finish();
    assert_eq!(tally.done, 1, "{tally:?}");
}

#[test]
fn fast_calls_are_not_refused_behind_slow_ones_or_long_after_them() {
    let mut cluster = Cluster::new(Duration::ZERO, 80 * MS, 1 << 40);
    cluster.call(ALL[0], [vec![Work::Slow; 24], vec![Work::Fast; 2_000]].concat());
    assert_eq!(cluster.finish().done, 2_024);
    for _ in 0..10 {
        cluster.call(ALL[0], [Work::Slow]);
        cluster.finish();
    }
    cluster.world.run_for(5 * SECOND);
    cluster.call(ALL[2], vec![Work::Fast; 500]);
    assert_eq!(cluster.finish().done, 500);
}

#[test]
fn slow_calls_directly_after_thousands_of_fast_ones_have_known_outcomes() {
    let mut cluster = Cluster::nearby(Duration::ZERO);
    cluster.call(ALL[0], [vec![Work::Fast; 3_000], vec![Work::Slow; 300]].concat());
    let tally = cluster.finish();
    assert!(tally.unknown == 0 && tally.done >= 3_080, "{tally:?}");
    assert_eq!(cluster.applied(), tally.done);
}

#[test]
fn a_kind_that_has_been_slow_stays_limited_after_fast_calls() {
    let mut cluster = Cluster::nearby(Duration::ZERO);
    for is_slow in [true, true, false, false] {
        cluster.call(ALL[0], [Work::Either(is_slow)]);
        cluster.finish();
    }
    cluster.call(ALL[0], [vec![Work::Either(false); 500], vec![Work::Either(true); 300]].concat());
    let tally = cluster.finish();
    assert!(tally.unknown == 0 && tally.done >= 570, "{tally:?}");
}

#[test]
fn many_slow_kinds_share_the_limits() {
    let tagged = |number| Work::SlowWith([Tag::A, Tag::B, Tag::C, Tag::D][number as usize % 4]);
    check_loads(|| Cluster::nearby(MS), 20, tagged);
}

#[test]
fn one_slow_answer_refuses_no_later_burst() {
    let mut cluster = Cluster::nearby(Duration::ZERO);
    cluster.world.pause(ALL[1]);
    cluster.world.pause(ALL[2]);
    cluster.call(ALL[0], [Work::Fast]);
    cluster.wait(30 * TICK);
    cluster.world.resume(ALL[1]);
    cluster.world.resume(ALL[2]);
    cluster.finish();
    cluster.patience = Patience::Timeout(200 * MS);
    cluster.call(ALL[0], vec![Work::Fast; 100]);
    assert_eq!(cluster.finish().done, 100);
}

#[test]
fn a_long_link_refuses_nothing_that_fits() {
    let mut cluster = Cluster::new(Duration::ZERO, 400 * MS, 1 << 40);
    cluster.call(ALL[2], vec![Work::Fast; 2_000]);
    assert_eq!(cluster.finish().done, 2_000);
    let patience = Patience::Timeout(SECOND);
    let mut cluster = Cluster { patience, ..Cluster::new(MS, 200 * MS, 1 << 40) };
    let (_, tally) = cluster.offer(&FOLLOWER, 500, |_| Work::Fast);
    assert!(tally.done >= tally.calls * 99 / 100, "{tally:?}");
}

#[test]
fn a_server_that_stops_ends_its_queue_in_time() {
    let mut cluster = Cluster { patience: Patience::Timeout(600 * SECOND), ..Cluster::nearby(MS) };
    cluster.call(ALL[0], vec![Work::Slow; 800]);
    cluster.world.poke(ALL[0], |it, _| it.requests.get_mut().calls.stop());
    cluster.wait(SECOND * 9 / 2);
    assert!(cluster.under_way.is_empty() && cluster.tally.done < 100, "{:?}", cluster.tally);
}

#[test]
fn a_burst_that_fits_into_the_timeout_is_done_whole_beside_other_calls() {
    let mut cluster = Cluster::nearby(5 * MS);
    cluster.call(ALL[0], vec![Work::Fast; 700]);
    let (_, tally) = cluster.offer(&LEADER, 10, |_| Work::Fast);
    assert_eq!(tally.done, 800, "{tally:?}");
}

#[test]
fn a_server_that_stops_ends_the_calls_that_get_no_answer() {
    let mut cluster = Cluster { patience: Patience::Timeout(600 * SECOND), ..Cluster::nearby(MS) };
    cluster.world.cut(ALL[2], ALL[0]);
    cluster.call(ALL[2], [Work::Fast]);
    cluster.world.poke(ALL[2], |it, _| it.requests.get_mut().calls.stop());
    cluster.wait(4 * SECOND);
    assert!(cluster.under_way.is_empty());
}

#[test]
fn calls_without_an_answer_open_no_window() {
    let mut cluster = Cluster { patience: Patience::Leaves(SECOND / 4), ..Cluster::nearby(MS) };
    cluster.world.clog(ALL[2], ALL[0]);
    cluster.offer(&FOLLOWER, 500, |_| Work::Slow);
    cluster.world.unclog(ALL[2], ALL[0]);
    cluster.wait(30 * SECOND);
    assert!(cluster.applied() < 100, "{} were sent", cluster.applied());
}

#[test]
fn a_call_with_a_long_timeout_leaves_room_for_others() {
    let mut cluster = Cluster::new(MS, SECOND / 5, 1 << 40);
    cluster.call(ALL[0], [Work::Fast]);
    cluster.finish();
    cluster.patience = Patience::Timeout(600 * SECOND);
    cluster.call(ALL[0], [Work::Either(false)]);
    cluster.patience = Patience::Default;
    cluster.call(ALL[0], [Work::Fast]);
    cluster.wait(SECOND * 3 / 10);
    assert_eq!(cluster.tally.done, 2);
}

#[test]
fn a_late_request_for_a_transfer_stops_no_writes() {
    let mut cluster = Cluster::nearby(MS);
    let lead = |cluster: &mut Cluster| {
        cluster.world.poke(ALL[0], |it, cx| it.change_members(cx, ChangeRequest::Lead(ALL[2])));
    };
    // The first request only makes the leader ask for a report.
    lead(&mut cluster);
    cluster.wait(SECOND * 6 / 10);
    cluster.call(ALL[0], vec![Work::Slow; 20]);
    cluster.wait(12 * TICK);
    lead(&mut cluster);
    cluster.wait(50 * TICK);
    assert_eq!(cluster.world.node(ALL[2]).unwrap().server.leader(), Some(ALL[2]));
}

#[test]
fn a_server_that_has_restarted_leads_only_without_its_backlog() {
    let mut cluster = Cluster::nearby(MS);
    let late = ALL[2];
    let lead = |cluster: &mut Cluster| {
        cluster.world.poke(ALL[0], |it, cx| it.change_members(cx, ChangeRequest::Lead(late)));
        cluster.wait(4 * TICK);
    };
    let backlog = |cluster: &Cluster| cluster.world.node(late).unwrap().server.server().backlog();
    cluster.call(ALL[0], [Work::Grow]);
    // The first calls cause a snapshot. The state is too large for another one soon.
    for (calls, pause) in [(8, 10 * SECOND), (50, Duration::ZERO)] {
        for _ in 0..calls {
            cluster.call(ALL[0], [Work::Slow]);
            cluster.finish();
        }
        cluster.wait(pause);
    }
    cluster.wait(SECOND / 2);
    // The leader gets a report from the server's earlier life.
    lead(&mut cluster);
    cluster.world.crash(late, CrashPoint::Now);
    cluster.world.restart(late).unwrap();
    cluster.wait(SECOND / 2);
    assert!(backlog(&cluster) > 20, "{}", backlog(&cluster));
    let mut requests = 0;
    while cluster.world.node(late).unwrap().server.leader() != Some(late) {
        assert!(requests < 150, "it doesn't lead");
        lead(&mut cluster);
        requests += 1;
    }
    assert!(backlog(&cluster) < 8, "{}", backlog(&cluster));
}
