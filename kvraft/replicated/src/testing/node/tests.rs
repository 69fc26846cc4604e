//! Scripted runs of simulated servers.

use super::*;
use crate::replica::cursors::{Cursor, CursorMove};
use crate::testing::Simulation;
use crate::{At, Machine};
use kvraft::rsm::{ClientId, Stamp};
use kvraft_engine::{Hosted, SessionId};
use labrpc::{Network, World};
use serde::{Deserialize, Serialize};
use std::assert_matches;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Alarm {
    at: Option<Duration>,
    changes: u64,
    upgrades: u64,
}

impl Machine for Alarm {
    type Op = u64;
    type Reply = ();
    const LEVEL: u16 = 1;

    fn apply(&mut self, ms: &u64, at: At) {
        self.at = Some(at.now + Duration::from_millis(*ms));
        self.changes += 1;
    }

    fn deadline(&self) -> Option<Duration> {
        self.at
    }

    fn expire(&mut self, _: At) {
        self.at = None;
        self.changes += 1;
    }

    fn upgrade(&mut self, _: At) {
        self.upgrades += 1;
    }
}

type Servers = World<SimulatedServer<Alarm>>;

/// Returns three servers that have just booted, each with its initial count of changes.
fn boot(changes: [u64; 3]) -> (Servers, [NodeId; 3]) {
    let mut world = World::new(1, Network::reliable());
    let servers = changes.map(|changes| {
        world.add(move |cx| {
            let initial = Observed::new(Alarm { changes, ..Alarm::default() });
            let version = Rc::new(Simulation::new(Alarm::default()).version);
            SimulatedServer::boot(
                cx,
                MachineService::new(initial).unwrap(),
                version,
                Hardware::default(),
                LOG_LIMIT,
            )
        })
    });
    (world, servers)
}

/// Returns three servers, of which the first leads.
fn cluster() -> (Servers, [NodeId; 3]) {
    let (mut world, servers) = boot([0; 3]);
    world.run_for(Duration::from_secs(1));
    assert!(world.node(servers[0]).unwrap().status().leading_term.is_some());
    (world, servers)
}

fn service(world: &Servers, id: NodeId) -> &MachineService<Observed<Alarm>> {
    world.node(id).unwrap().server.server().service().service()
}

fn call(world: &mut Servers, server: NodeId, ms: u64) -> AnyCall {
    let op = Op::of::<Observed<Alarm>>(&(ms, ms), None).unwrap();
    let id = RequestId(SessionId { client: ClientId::new(ms), since: 0 });
    world.poke(server, |node, cx| node.call(cx, op, id)).unwrap()
}

#[test]
fn followers_see_changes_and_deadlines_before_the_next_heartbeat() {
    let (mut world, servers) = cluster();
    // The second deadline has passed when its operation is applied.
    for (ms, changes) in [(60_000, 1), (1, 3)] {
        let _call = call(&mut world, servers[0], ms);
        world.run_for(Duration::from_millis(35));
        assert_eq!(servers.map(|id| service(&world, id).machine.machine.changes), [changes; 3]);
    }
}

#[test]
fn a_snapshot_lacks_the_level_that_its_leader_has_only_proposed() {
    let (mut world, servers) = boot([0; 3]);
    let leader = servers[0];
    while world.disk(leader).level() == 0 {
        world.step();
    }
    world.isolate(leader);
    world.poke(leader, |node, cx| node.server.save(cx));
    world.run_for(Duration::from_millis(100));
    assert!(world.node(leader).unwrap().server.server().saved_state().is_some());
    assert_eq!(service(&world, leader).now().level, 0);
    world.restart(leader).unwrap();
    world.rejoin(leader);
    world.run_for(Duration::from_secs(5));
    assert_eq!(servers.map(|id| service(&world, id).machine.machine.upgrades), [1; 3]);
}

#[test]
fn a_leader_does_not_refuse_an_operation_of_a_level_that_it_lacks() {
    let (world, servers) = cluster();
    let unreadable = |level| Op::Apply {
        stamp: Stamp::default(),
        level,
        term: None,
        op: vec![0xf5].into(),
        kind: 0,
    };
    assert!(service(&world, servers[0]).refuses(&unreadable(1)).is_some());
    assert!(service(&world, servers[0]).refuses(&unreadable(2)).is_none());
}

/// Conditions look at the state again only when this count grows.
#[test]
fn each_loaded_snapshot_counts_as_a_change() {
    let mut service = MachineService::new(Alarm::default()).unwrap();
    let part = service.first_part();
    for count in 1..=2 {
        service.load_part(&part, true).unwrap();
        assert_eq!(service.changes, count);
    }
}

#[test]
fn a_cursor_ignores_late_moves_and_deposed_leaders() {
    let (mut world, servers) = cluster();
    let ask_for_token = |world: &mut Servers, id| {
        let wait = Request::read(ReadKind::AsLeader, |_| None::<Result<(), _>>, Permit::default());
        let pending = world.poke(id, |node, cx| node.begin(cx, wait));
        world.run_for(Duration::from_secs(2));
        drop(pending);
    };
    let move_to = |world: &mut Servers, term, moves, key: u8| {
        let to = Cursor { key: vec![key].into(), moves };
        let op = Op::MoveCursor(Box::new(CursorMove { feed: "f".into(), term, to }));
        world.poke(servers[2], |node, cx| {
            drop(node.begin(cx, Request::move_cursor(op, Permit::default())));
        });
        world.run_for(Duration::from_millis(100));
        service(world, servers[2]).cursors().unwrap().of("f").unwrap().key[0]
    };
    ask_for_token(&mut world, servers[0]);
    let first = service(&world, servers[0]).cursors().unwrap().clone();
    assert_eq!(move_to(&mut world, first.term, 1, 10), 10);
    assert_eq!(move_to(&mut world, first.term, 2, 20), 20);
    assert_eq!(move_to(&mut world, first.term, 1, 10), 20);
    for _ in 0..20 {
        world.poke(servers[1], |node, cx| node.change_members(cx, ChangeRequest::Lead(servers[1])));
        world.run_for(Duration::from_millis(40));
    }
    ask_for_token(&mut world, servers[1]);
    let second = service(&world, servers[0]).cursors().unwrap().clone();
    assert!(second.term > first.term && second.fencing_token > first.fencing_token);
    assert_eq!(move_to(&mut world, first.term, 3, 30), 20);
    assert_eq!(move_to(&mut world, second.term, 3, 25), 25);
}

#[test]
fn a_dropped_call_is_not_repeated_at_the_next_leader() {
    let (mut world, [leader, follower, _]) = cluster();
    world.isolate(leader);
    let calls = [60_000, 70_000].map(|ms| call(&mut world, follower, ms));
    world.run_for(Duration::from_millis(50));
    let [_kept, dropped] = calls;
    drop(dropped);
    world.run_for(Duration::from_secs(3));
    assert_eq!(service(&world, follower).machine.machine.changes, 1);
}

#[test]
fn a_leader_in_the_minority_sends_nothing_more() {
    let (mut world, [wrong, second, third]) = boot([1_000, 0, 0]);
    let mut reads = Vec::new();
    while world.node(wrong).unwrap().stop_reason().is_none() {
        assert!(world.now().since(labrpc::SimTime::ZERO) < Duration::from_secs(9));
        world.node(wrong).unwrap().send_answers();
        reads.retain_mut(|it| poll(it).is_pending());
        reads.extend(world.poke(wrong, |node, cx| node.read(cx, ReadKind::Local)));
        world.step_until(world.now() + Duration::from_millis(10));
    }
    world.node(wrong).unwrap().send_answers();
    assert!(!reads.is_empty());
    assert!(reads.iter_mut().all(|it| poll(it) == Poll::Ready(Err(Error::Stopped))));
    world.run_for(Duration::from_secs(5));
    let leaders = [wrong, second, third].map(|id| world.node(id).unwrap().status().leading_term);
    assert_matches!(leaders, [None, Some(_), None] | [None, None, Some(_)]);
}

#[test]
fn an_id_that_version_0_8_0_has_stored_takes_its_retry() {
    let op = Op::of::<Alarm>(&7, None).unwrap();
    let identity = MachineService::<Alarm>::identify(&op).unwrap();
    assert_eq!(identity.digest, crate::state::digest::of(&7).unwrap());
    assert!(!(identity.are_different)(&Reply::REUSED_ID, &identity.details));
}
