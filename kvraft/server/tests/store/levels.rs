//! Programs of different versions in one cluster: servers with a new operation, and others that don't know it.

use crate::cluster::{Gateways, SECOND, SERVERS, next_finished, start_op, with_pre_vote};
use crate::sum::{Op, Sum};
use kvraft_engine::{Gateway, NoAnswer, Once, Server};
use labrpc::{CrashPoint, Disk, Network, NodeId, Persister, World};
use std::cell::Cell;
use std::rc::Rc;

/// Three servers, each with the level of the program that its next start uses.
struct Cluster {
    world: Gateways<Sum>,
    levels: [Rc<Cell<u16>>; 3],
}

impl Cluster {
    fn new(levels: [u16; 3], part_bytes: Option<usize>) -> Self {
        let levels = levels.map(|level| Rc::new(Cell::new(level)));
        let mut world = World::new(1, Network::reliable());
        for level in levels.clone() {
            let config = with_pre_vote(Some(1_000), part_bytes);
            world.add(move |cx| {
                let service = Once::new(Sum::default()).with_max_level(level.get());
                let server = Server::boot(cx, &SERVERS, service, config.clone());
                Gateway::new(cx, server)
            });
        }
        world.set_crash_notice(Some(SECOND / 1000));
        world.run_for(2 * SECOND);
        Self { world, levels }
    }

    /// Does an operation through a server, and returns its result.
    fn run(&mut self, server: NodeId, op: Op) -> Result<u64, NoAnswer> {
        start_op(&mut self.world, server, op);
        for _ in 0..400 {
            self.world.run_for(SECOND / 100);
            if let Some((session, outcome)) = next_finished(&mut self.world, server) {
                self.world.poke(server, |gateway, _| gateway.close(session));
                return outcome.map(|outcome| *outcome.reply());
            }
        }
        panic!("each operation ends after 3 seconds");
    }

    fn crash(&mut self, server: NodeId) {
        self.world.crash(server, CrashPoint::Now);
    }

    fn start(&mut self, server: NodeId, level: u16) {
        self.levels[server.index()].set(level);
        self.world.restart(server).unwrap();
        self.world.run_for(2 * SECOND);
    }

    fn restart(&mut self, server: NodeId, level: u16) {
        self.crash(server);
        self.start(server, level);
    }

    /// Returns the state of each server that is up.
    fn sums(&self) -> Vec<u64> {
        let server = |id| Some(self.world.node(id)?.server());
        SERVERS.into_iter().filter_map(server).map(|it| it.service().service().total).collect()
    }

    /// Lets other leaders lose their terms until this server leads.
    fn elect(&mut self, wanted: NodeId) {
        for _ in 0..100 {
            let leader = self.leader();
            if leader == wanted {
                return;
            }
            self.world.pause(leader);
            self.world.run_for(2 * SECOND);
            self.world.resume(leader);
            self.world.run_for(2 * SECOND);
        }
        panic!("{wanted} wins no election");
    }

    fn leader(&self) -> NodeId {
        let term = |id: &NodeId| self.world.node(*id)?.server().leading_term();
        SERVERS.into_iter().max_by_key(term).expect("there are servers")
    }

    fn disk_levels(&self) -> [u16; 3] {
        SERVERS.map(|server| self.world.disk(server).level())
    }
}

#[test]
fn a_new_operation_waits_until_all_servers_know_it() {
    for part_bytes in [None, Some(5)] {
        let mut cluster = Cluster::new([1, 1, 0], part_bytes);
        for server in SERVERS {
            assert!(cluster.run(server, Op::Add(1)).is_ok());
        }
        for server in SERVERS {
            assert_eq!(cluster.run(server, Op::Double), Err(NoAnswer::NoMajority), "{server}");
        }
        assert_eq!(cluster.disk_levels(), [0; 3], "the owner can go back to the earlier version");
        cluster.restart(SERVERS[2], 1);
        for (server, sum) in SERVERS.into_iter().zip([6, 12, 24]) {
            assert_eq!(cluster.run(server, Op::Double), Ok(sum));
        }
        cluster.world.run_for(SECOND);
        assert_eq!(cluster.sums(), [24; 3]);
        assert_eq!(cluster.disk_levels(), [1; 3]);
    }
}

/// A dead machine can't say what it knows, and may never come back.
#[test]
fn a_dead_server_does_not_stop_new_operations() {
    for part_bytes in [None, Some(5)] {
        let mut cluster = Cluster::new([1, 1, 0], part_bytes);
        cluster.run(SERVERS[0], Op::Add(1)).unwrap();
        cluster.crash(SERVERS[2]);
        cluster.world.run_for(4 * SECOND);
        assert_eq!(cluster.run(SERVERS[0], Op::Double), Ok(2));

        // With the earlier version, it would skip what it doesn't know. So it gets nothing, even after changes of leaders, and
        // when a snapshot is all that is left of the new operation.
        cluster.start(SERVERS[2], 0);
        for round in 0..3 {
            for _ in 0..200 {
                cluster.run(SERVERS[round % 2], Op::Add(1)).unwrap();
            }
            assert!(cluster.sums()[2] <= 1, "round {round}");
            cluster.restart(SERVERS[round % 2], 1);
        }
        assert_eq!(cluster.disk_levels(), [1, 1, 0]);
        cluster.restart(SERVERS[2], 1);
        cluster.world.run_for(5 * SECOND);
        assert_eq!(cluster.sums(), [602; 3]);
        assert_eq!(cluster.disk_levels(), [1; 3]);
    }
}

/// It still sends requests, but can't say what it knows.
#[test]
fn a_server_that_hears_nothing_does_not_stop_new_operations() {
    let mut cluster = Cluster::new([1, 1, 0], None);
    for server in [SERVERS[0], SERVERS[1]] {
        cluster.world.cut(server, SERVERS[2]);
    }
    cluster.world.run_for(6 * SECOND);
    cluster.run(SERVERS[0], Op::Add(1)).unwrap();
    assert_eq!(cluster.run(SERVERS[0], Op::Double), Ok(2));
}

#[test]
fn after_a_new_operation_an_earlier_version_refuses_the_disk() {
    for part_bytes in [None, Some(5)] {
        let mut cluster = Cluster::new([1; 3], part_bytes);
        cluster.run(SERVERS[0], Op::Add(1)).unwrap();
        cluster.run(SERVERS[0], Op::Double).unwrap();
        cluster.world.run_for(SECOND);
        for server in SERVERS {
            cluster.restart(server, 0);
            let stopped = cluster.world.node(server).unwrap().server().stop_reason();
            assert!(
                stopped.is_some_and(|why| why.contains("start the later version")),
                "{stopped:?}"
            );
            cluster.restart(server, 1);
        }
        assert_eq!(cluster.run(SERVERS[0], Op::Double), Ok(4));
    }
}

/// It asks for a state by itself, and any server may answer.
#[test]
fn a_server_with_an_earlier_version_gets_no_state_in_place_of_a_damaged_one() {
    let mut cluster = Cluster::new([1, 1, 0], Some(5));
    for _ in 0..200 {
        cluster.run(SERVERS[0], Op::Add(1)).unwrap();
    }
    cluster.world.poke(SERVERS[2], Gateway::save);
    cluster.world.run_for(SECOND);
    cluster.world.poke(SERVERS[2], |_, cx| cx.disk.keep_parts(&[]));
    cluster.crash(SERVERS[2]);
    cluster.world.run_for(4 * SECOND);
    cluster.run(SERVERS[0], Op::Double).unwrap();
    cluster.start(SERVERS[2], 0);
    cluster.world.run_for(5 * SECOND);
    let server = cluster.world.node(SERVERS[2]).unwrap().server();
    assert!(server.has_lost_state());
    assert_eq!(server.stop_reason(), None);
    cluster.restart(SERVERS[2], 1);
    cluster.world.run_for(5 * SECOND);
    assert_eq!(cluster.sums(), [400; 3]);
}

/// The leader may not notice that the connection has broken, or get a message of the old process after that.
#[test]
fn the_mark_of_a_lost_disk_does_not_count() {
    let mut cluster = Cluster::new([1; 3], None);
    cluster.world.set_crash_notice(None);
    for server in [SERVERS[0], SERVERS[1]] {
        cluster.elect(server);
        cluster.run(server, Op::Double).unwrap();
    }
    cluster.world.lose_disk(SERVERS[2]);
    let mut disk = Disk::default();
    raft::prepare_to_rejoin(&mut disk);
    cluster.world.replace_disk(SERVERS[2], disk);
    cluster.start(SERVERS[2], 0);
    cluster.world.run_for(5 * SECOND);
    let server = cluster.world.node(SERVERS[2]).unwrap().server();
    assert_eq!((server.stop_reason(), server.applied().get()), (None, 0));
    let leader = cluster.world.node(cluster.leader()).unwrap().server();
    assert_eq!(leader.outdated(), Some(SERVERS[2]));
}

#[test]
fn a_new_leader_does_not_take_the_last_one_for_dead() {
    let mut cluster = Cluster::new([1, 1, 0], None);
    cluster.elect(SERVERS[2]);
    cluster.world.run_for(5 * SECOND);
    cluster.world.pause(SERVERS[2]);
    assert_eq!(cluster.run(SERVERS[0], Op::Double), Err(NoAnswer::NoMajority));
    assert_eq!(cluster.disk_levels(), [0; 3]);
}

#[test]
fn a_new_leader_holds_nothing_back_from_updated_servers() {
    let mut cluster = Cluster::new([1; 3], None);
    // As on a connection, messages keep their order.
    cluster
        .world
        .set_network(Network { delay: SECOND / 1000..SECOND / 1000, ..Network::reliable() });
    let leader = cluster.leader();
    cluster.run(leader, Op::Double).unwrap();
    cluster.world.run_for(SECOND);
    cluster.crash(leader);
    cluster.world.count_notes();
    cluster.run(SERVERS[(leader.index() + 1) % 3], Op::Add(1)).unwrap();
    assert_eq!(cluster.world.notes().find(|(note, _)| *note == "holds back entries"), None);
}

/// A service can save any bytes.
#[test]
fn a_state_that_begins_like_an_entry_with_a_level_has_none() {
    assert_eq!(kvraft_engine::level_of_state(&511_u64.to_le_bytes()), 0);
}

/// An operation has timed out when only one disk was marked for it, and the others have gone back to the earlier version.
#[test]
fn a_mark_without_a_new_operation_stops_nothing() {
    let mut cluster = Cluster::new([1, 0, 0], None);
    cluster.run(SERVERS[0], Op::Add(1)).unwrap();
    cluster.world.poke(SERVERS[0], |_, cx| cx.disk.raise_level(1));
    cluster.start(SERVERS[0], 1);
    cluster.elect(SERVERS[0]);
    assert_eq!(cluster.run(SERVERS[0], Op::Add(1)), Ok(2));
}
