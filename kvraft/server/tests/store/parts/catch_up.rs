//! A server on a slow link catches up while a client writes.
//!
//! The simulator has no bandwidth. So the slow server takes 10 ms for each message, and neither a
//! part nor an append has more than two values. Beside heartbeats, it gets about 130 values a
//! second while it fetches parts, and 200 afterwards.

use crate::cluster::{Gateways, SECOND, SERVERS, start_op};
use crate::members::request_change;
use crate::short_forms::{ms, put};
use kvraft::rsm::{Outcome, Reads};
use kvraft_engine::{
    ChangeOutcome, ChangeRequest, Config, Envelope, Gateway, Message, Once, Server,
};
use kvraft_store::{Response, Store};
use labrpc::{CrashPoint, Network, NodeId, Persister, Process, World};
use raft::Raft;
use std::collections::BTreeSet;
use std::time::Duration;

const KEYS: u64 = 1_200;
const VALUE: usize = 1_000;
const DATA: usize = KEYS as usize * VALUE;

/// The longest log while a server catches up, with some room for the keys and the last write.
const MAX_LOG: usize = DATA * 16 / 10;

const LEADER: NodeId = SERVERS[0];
const OTHER: NodeId = SERVERS[1];
const VOTER: NodeId = SERVERS[2];
const LEARNER: NodeId = NodeId::new(3);

fn config(me: NodeId) -> Config {
    let raft = raft::Config {
        retry: ms(500),
        max_append_bytes: 2 * VALUE + 200,
        max_in_flight: 4,
        pre_vote: true,
        check_quorum: true,
        batching: true,
        first_election_delay: if me == LEADER { ms(0) } else { 3 * SECOND },
        ..raft::Config::default()
    };
    let (max_raft_state, part_bytes) = (Some(100 * VALUE), Some(2 * VALUE));
    Config { raft, max_raft_state, reads: Reads::Index, part_bytes, shares_room: true }
}

fn store() -> Once<Store> {
    Once::new(Store::large(usize::MAX))
}

fn fast_network() -> Network {
    "reliable delay=0.1ms..0.5ms".parse().unwrap()
}

/// Returns whether a server has the same state as [`LEADER`].
fn are_equal(world: &Gateways<Store>, id: NodeId) -> bool {
    let [one, other] = [LEADER, id].map(|id| world.node(id).expect("it is up").server());
    one.applied() == other.applied() && one.service().service() == other.service().service()
}

struct Cluster {
    world: Gateways<Store>,
    /// The server that catches up.
    slow: NodeId,
    /// The pause between two writes.
    pause: Duration,
    writes: u64,
    longest_log: usize,
    /// The sets of the leaders' snapshots.
    offered: BTreeSet<u64>,
    /// Those of which the slow server has had a part.
    fetched: BTreeSet<u64>,
}

impl Cluster {
    /// Fills the store while `slow` is down. Then starts that server, and lets the client write
    /// `rate` values a second.
    fn new(slow: NodeId, rate: u32) -> Self {
        let mut world = World::new(1, fast_network());
        world.set_crash_notice(Some(ms(1)));
        for founders in [&SERVERS[..], &SERVERS, &SERVERS, &[]] {
            world.add(move |cx| {
                let server = Server::<_, Raft>::boot(cx, founders, store(), config(cx.me));
                Gateway::new(cx, server)
            });
        }
        world.crash(LEARNER, CrashPoint::Now);
        world.run_for(SECOND);
        if slow == VOTER {
            world.crash(VOTER, CrashPoint::Now);
        }
        let (offered, fetched) = (BTreeSet::new(), BTreeSet::new());
        let mut cluster =
            Self { world, slow, pause: ms(5), writes: 0, longest_log: 0, offered, fetched };
        cluster.run_until(60 * SECOND, |it| it.writes == KEYS);
        cluster.world.run_for(5 * SECOND);
        // All servers have the same entries after their snapshots.
        for id in SERVERS {
            cluster.world.poke(id, Gateway::save);
        }
        cluster.world.run_for(5 * SECOND);
        if slow == LEARNER {
            cluster.add_learner();
        }
        cluster.world.set_service_time(slow, ms(10));
        cluster.world.restart(slow).unwrap();
        cluster.pause = SECOND / rate;
        cluster
    }

    fn add_learner(&mut self) {
        let add = ChangeRequest::Add { address: "new:1".into(), replaces: None, founder: None };
        let mut outcomes = (0..100).map(|_| request_change(&mut self.world, 1, &add));
        assert!(outcomes.any(|outcome| outcome == ChangeOutcome::Done(LEARNER)));
    }

    fn server(&self, id: NodeId) -> &Server<Once<Store>, Raft> {
        self.world.node(id).expect("the server is up").server()
    }

    fn leader(&self) -> NodeId {
        let term = |id: &NodeId| self.world.node(*id)?.server().leading_term();
        self.world.ids().max_by_key(term).expect("there are servers")
    }

    fn log_bytes(&self, id: NodeId) -> usize {
        self.world.disk(id).raft_state_bytes()
    }

    /// Starts a write, waits for the pause, and checks that no write was refused.
    fn write(&mut self) {
        let op = put(&(self.writes % KEYS).to_string(), vec![self.writes as u8; VALUE]);
        self.writes += 1;
        let leader = self.leader();
        start_op(&mut self.world, leader, op);
        self.world.run_for(self.pause);
        self.world.poke(leader, |gateway, _| {
            while let Some((session, outcome)) = gateway.next_finished() {
                assert_eq!(outcome, Ok(Outcome::Done(Response::Stored)));
                gateway.close(session);
            }
        });
        for id in SERVERS.into_iter().filter(|id| *id != self.slow) {
            self.longest_log = self.longest_log.max(self.log_bytes(id));
        }
        self.offered.extend(self.server(self.leader()).saved_state().map(|(it, _)| it.set));
        let disk = self.world.disk(self.slow);
        self.fetched.extend(self.offered.iter().filter(|set| disk.part(**set, 0).is_some()));
    }

    #[track_caller]
    fn run_until(&mut self, limit: Duration, is_done: impl Fn(&Self) -> bool) {
        let end = self.world.now() + limit;
        while !is_done(self) {
            assert!(self.world.now() < end, "{} snapshots were fetched", self.fetched.len());
            self.write();
        }
    }

    fn run_for(&mut self, time: Duration) {
        let end = self.world.now() + time;
        self.run_until(2 * time, |it| it.world.now() >= end);
    }

    fn has_caught_up(&self) -> bool {
        let leader = self.server(self.leader());
        let votes = leader.members().is_none_or(|list| list.is_voter(self.slow));
        votes && self.server(self.slow).applied().get() + 20 >= leader.applied().get()
    }

    #[track_caller]
    fn expect_one_snapshot(&mut self, limit: Duration) {
        self.run_until(limit, Self::has_caught_up);
        assert_eq!(self.fetched.len(), 1);
        assert!(self.longest_log < MAX_LOG, "a log had {} bytes", self.longest_log);
        self.world.run_for(5 * SECOND);
        assert!(are_equal(&self.world, self.slow));
        assert_eq!(self.server(self.slow).catch_up(), None);
        assert!(self.log_bytes(LEADER) < DATA / 3, "the leader has dropped the entries");
    }
}

#[test]
fn a_server_that_gains_on_the_leader_needs_one_snapshot() {
    for slow in [VOTER, LEARNER] {
        Cluster::new(slow, 80).expect_one_snapshot(40 * SECOND);
    }
}

/// The client writes several times the data before the server has caught up.
#[test]
#[ignore = "long"]
fn one_snapshot_is_enough_for_writes_near_the_speed_of_the_link() {
    let mut cluster = Cluster::new(VOTER, 150);
    cluster.expect_one_snapshot(120 * SECOND);
    assert!(cluster.writes > 4 * KEYS, "{} writes", cluster.writes);
}

/// In the first case, the old leader sends the rest of the parts as a follower.
#[test]
#[ignore = "long"]
fn the_next_leader_has_the_entries_too() {
    for time in [4 * SECOND, 13 * SECOND] {
        let mut cluster = Cluster::new(LEARNER, 70);
        cluster.run_for(time);
        assert!(!cluster.has_caught_up());
        let lead = ChangeRequest::Lead(OTHER);
        let mut outcomes = (0..100).map(|_| request_change(&mut cluster.world, 2, &lead));
        assert!(outcomes.any(|outcome| outcome == ChangeOutcome::Done(OTHER)));
        cluster.expect_one_snapshot(40 * SECOND);
    }
}

#[test]
#[ignore = "long"]
fn a_server_that_restarts_half_way_goes_on() {
    for time in [3 * SECOND, 14 * SECOND] {
        let mut cluster = Cluster::new(LEARNER, 80);
        cluster.run_for(time);
        cluster.world.crash(LEARNER, CrashPoint::Now);
        cluster.run_for(4 * SECOND);
        cluster.world.restart(LEARNER).unwrap();
        cluster.expect_one_snapshot(60 * SECOND);
    }
}

/// The log after the old snapshot is so long that it would reach its limit during the fetch.
#[test]
#[ignore = "long"]
fn after_a_burst_of_writes_a_server_soon_gets_the_next_snapshot() {
    let mut cluster = Cluster::new(VOTER, 1_000);
    cluster.world.crash(VOTER, CrashPoint::Now);
    cluster.run_for(ms(1_200));
    cluster.world.restart(VOTER).unwrap();
    cluster.pause = SECOND / 100;
    cluster.run_until(60 * SECOND, Cluster::has_caught_up);
    assert_eq!(cluster.server(LEADER).given_up(), None);
}

#[test]
#[ignore = "long"]
fn nothing_is_kept_for_a_server_that_has_died() {
    for time in [3 * SECOND, 14 * SECOND] {
        let mut cluster = Cluster::new(LEARNER, 80);
        cluster.run_for(time);
        cluster.world.crash(LEARNER, CrashPoint::Now);
        cluster.world.run_for(15 * SECOND);
        for id in SERVERS {
            assert!(cluster.log_bytes(id) < DATA / 3, "{id} has {} bytes", cluster.log_bytes(id));
        }
    }
}

#[test]
#[ignore = "long"]
fn a_server_that_does_not_gain_neither_stops_writes_nor_fills_the_log() {
    let mut cluster = Cluster::new(VOTER, 250);
    cluster.run_until(60 * SECOND, |it| it.fetched.len() == 3);
    assert!(cluster.longest_log < MAX_LOG, "a log had {} bytes", cluster.longest_log);
    assert_eq!(cluster.server(LEADER).given_up().map(|(server, _)| server), Some(VOTER));
    assert_eq!(cluster.server(VOTER).catch_up().map(|it| it.snapshots), Some(3));
    cluster.pause = SECOND / 80;
    cluster.run_until(60 * SECOND, Cluster::has_caught_up);
}

#[test]
#[ignore = "long"]
fn a_full_disk_keeps_nothing_for_others() {
    let mut cluster = Cluster::new(VOTER, 120);
    cluster.run_for(12 * SECOND);
    let before = cluster.log_bytes(OTHER);
    cluster.world.set_disk_full(OTHER, true);
    cluster.world.run_for(ms(200));
    assert!(cluster.log_bytes(OTHER) < before, "it had {before} bytes");
}

#[test]
fn the_progress_counts_the_bytes_of_the_snapshot_and_of_the_log() {
    let mut cluster = Cluster::new(VOTER, 80);
    let (manifest, _) = cluster.server(LEADER).saved_state().unwrap();
    cluster.run_for(4 * SECOND);
    let progress = cluster.server(VOTER).catch_up().unwrap();
    assert!(progress.to_string().starts_with("fetches a snapshot from server 1: "), "{progress}");
    assert_eq!(progress.done_bytes + progress.left_bytes, manifest.bytes);
    assert!(progress.done_bytes > manifest.bytes / 4 && progress.missing_entries > 200);

    cluster.run_for(6 * SECOND);
    let progress = cluster.server(VOTER).catch_up().unwrap();
    assert!(progress.to_string().starts_with("fetches the log: "), "{progress}");
    let entry_bytes = progress.left_bytes / progress.missing_entries;
    assert!(progress.done_bytes > 0 && (1_000..1_100).contains(&entry_bytes), "{progress}");
}

/// With one part for each round trip, the fetch would take a minute. Parts overtake each other.
#[test]
fn a_fetch_over_a_long_distance_requests_several_parts() {
    for (network, limit) in [("", 5 * SECOND), (" reply_loss=1/100 duplicate=1/10", 20 * SECOND)] {
        let mut cluster = Cluster::new(VOTER, 80);
        cluster.world.set_service_time(VOTER, Duration::ZERO);
        let far: Network = format!("reliable delay=40ms..60ms{network}").parse().unwrap();
        cluster.world.set_link(LEADER, VOTER, Some(far.clone()));
        cluster.world.set_link(VOTER, LEADER, Some(far));
        cluster.world.run_until(limit, |world| are_equal(world, VOTER)).unwrap();
    }
}

#[test]
#[ignore = "long"]
fn a_recording_can_begin_while_entries_are_kept() {
    let run = |resumes: bool| {
        let mut cluster = Cluster::new(VOTER, 80);
        cluster.run_for(9 * SECOND);
        cluster.run_until(10 * SECOND, |it| it.world.node(LEADER).unwrap().memory().is_some());
        assert!(!cluster.has_caught_up());
        if resumes {
            cluster.world.poke(LEADER, |gateway, cx| {
                let memory = gateway.memory().unwrap();
                *gateway = Gateway::resume(cx, &memory, store(), config(LEADER)).unwrap();
            });
        }
        cluster.run_for(5 * SECOND);
        cluster.world.disk(LEADER).clone()
    };
    assert!(run(true) == run(false), "the resumed leader has written something else");
}

#[test]
fn an_invalid_notice_is_refused() {
    let mut cluster = Cluster::new(VOTER, 80);
    let notice = Message::Part(Envelope::new(Envelope::CATCH_UP, &"no notice").into_message());
    cluster.world.poke(LEADER, |gateway, cx| gateway.on_message(cx, VOTER, notice));
    assert_eq!(cluster.server(LEADER).refused(), 1);
}
