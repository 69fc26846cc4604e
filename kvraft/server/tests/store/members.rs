//! The steps by which a leader replaces a server, each with a fault at the worst moment.

use crate::cluster::{Gateways, SECOND, SERVERS};
use crate::short_forms::ms;
use kvraft::rsm::Reads;
use kvraft_engine::{ChangeOutcome, ChangeRequest, Config, Gateway, Once, Server, WaitReason};
use kvraft_store::Store;
use labrpc::{CrashPoint, NodeId, World};
use raft::Raft;

/// The first leader of a [`cluster`].
pub const LEADER: NodeId = SERVERS[0];

/// The server that most tests replace.
const OLD: NodeId = SERVERS[2];

/// Starts three servers with the settings of real ones, and waits until [`LEADER`] leads.
pub fn cluster() -> Gateways<Store> {
    let mut world = World::new(1, "reliable delay=0.1ms..1ms".parse().unwrap());
    for _ in SERVERS {
        boot(&mut world, &SERVERS);
    }
    // Machines for servers that are added later.
    for _ in 0..2 {
        let spare = boot(&mut world, &[]);
        world.crash(spare, CrashPoint::Now);
    }
    world.run_for(SECOND);
    assert_eq!(leader(&world), LEADER);
    world
}

/// Starts a server. One that is added later has no `founders`.
fn boot(world: &mut Gateways<Store>, founders: &'static [NodeId]) -> NodeId {
    world.add(move |cx| {
        let raft = raft::Config {
            pre_vote: true,
            check_quorum: true,
            first_election_delay: if cx.me == LEADER { ms(0) } else { 3 * SECOND },
            ..raft::Config::default()
        };
        let config = Config { raft, reads: Reads::Index, shares_room: true, ..Config::default() };
        let server = Server::boot(cx, founders, Once::new(Store::with_executor(1 << 20)), config);
        Gateway::new(cx, server)
    })
}

fn server(world: &Gateways<Store>, id: NodeId) -> &Server<Once<Store>, Raft> {
    world.node(id).expect("the server is up").server()
}

fn leader(world: &Gateways<Store>) -> NodeId {
    let term = |id: &NodeId| world.node(*id)?.server().leading_term();
    world.ids().max_by_key(term).expect("there are servers")
}

/// Returns the voters of the leader's latest configuration, which may be uncommitted.
fn voters(world: &Gateways<Store>) -> Vec<NodeId> {
    match server(world, leader(world)).members() {
        Some(list) => list.servers.iter().filter(|it| it.is_voter).map(|it| it.id).collect(),
        None => SERVERS.into(),
    }
}

/// Returns why the leader hasn't finished the addition of a server.
fn wait_reason(world: &Gateways<Store>, new: NodeId) -> Option<&WaitReason> {
    server(world, leader(world)).wait_reason(new)
}

/// Asks the leader once for a change, and returns its answer.
pub fn request_change(
    world: &mut Gateways<Store>,
    token: u64,
    change: &ChangeRequest,
) -> ChangeOutcome {
    let leader = leader(world);
    world.poke(leader, |gateway, cx| gateway.request_change(cx, token, change.clone()));
    world.run_for(ms(10));
    let gateway = world.node(leader).expect("the leader is up");
    gateway.change_outcome(token).expect("the leader has answered").clone()
}

/// Repeats a request for at most a second, while it is pending. Returns the last answer.
fn insist(world: &mut Gateways<Store>, change: &ChangeRequest) -> ChangeOutcome {
    let token = world.events();
    let end = world.now() + SECOND;
    loop {
        let answer = request_change(world, token, change);
        if !matches!(answer, ChangeOutcome::Waits(_)) || world.now() >= end {
            return answer;
        }
    }
}

fn addition(address: &str, replaces: Option<NodeId>) -> ChangeRequest {
    ChangeRequest::Add { address: address.into(), replaces, founder: None }
}

/// Adds a learner, but doesn't start it.
fn add(world: &mut Gateways<Store>, address: &str, replaces: Option<NodeId>) -> NodeId {
    match insist(world, &addition(address, replaces)) {
        ChangeOutcome::Done(id) => id,
        other => panic!("{address} isn't added: {other:?}"),
    }
}

/// Starts a successor for a server, and stops at the step in which the leader promotes it.
fn promote_successor(world: &mut Gateways<Store>, old: NodeId) -> NodeId {
    let new = add(world, "new:1", Some(old));
    world.restart(new).expect("it has a disk");
    world.run_until(5 * SECOND, |world| voters(world).contains(&new)).expect("it is promoted");
    new
}

#[track_caller]
fn assert_replaced(world: &mut Gateways<Store>, old: NodeId, new: NodeId) {
    world.run_for(3 * SECOND);
    let expected: Vec<_> = SERVERS.into_iter().filter(|it| *it != old).chain([new]).collect();
    assert_eq!(voters(world), expected, "it waits for {:?}", wait_reason(world, new));
}

#[test]
fn a_replaced_server_stays_while_its_successor_has_a_full_disk() {
    let mut world = cluster();
    let new = promote_successor(&mut world, OLD);
    world.set_disk_full(new, true);
    world.run_for(3 * SECOND);
    assert!(voters(&world).contains(&OLD));
    assert_eq!(wait_reason(&world, new), Some(&WaitReason::DiskFull(new)));

    world.set_disk_full(new, false);
    assert_replaced(&mut world, OLD, new);
}

#[test]
fn a_replaced_server_stays_while_its_successor_is_down() {
    let mut world = cluster();
    let new = promote_successor(&mut world, OLD);
    world.crash(new, CrashPoint::Now);
    // The promotion is committed only when the successor's last report is out of date.
    world.isolate(OLD);
    world.run_for(2 * SECOND);
    world.rejoin(OLD);
    world.run_for(5 * SECOND);
    assert!(voters(&world).contains(&OLD));
    assert_eq!(wait_reason(&world, new), Some(&WaitReason::Unreachable(new)));

    world.restart(new).expect("it has a disk");
    assert_replaced(&mut world, OLD, new);
}

#[test]
fn a_successor_that_leads_removes_its_predecessor() {
    let mut world = cluster();
    let new = promote_successor(&mut world, LEADER);
    // At its promotion, it may have got its own report. That is out of date when it leads.
    world.set_disk_full(new, true);
    world.run_for(2 * SECOND);
    world.set_disk_full(new, false);
    assert_replaced(&mut world, LEADER, new);
    assert_eq!(leader(&world), new);
}

#[test]
fn a_second_successor_displaces_one_that_never_started() {
    // The second one names the same predecessor, or inherits it with the address.
    for (address, replaces) in [("other:1", Some(OLD)), ("new:1", None)] {
        let mut world = cluster();
        let first = add(&mut world, "new:1", Some(OLD));
        let second = add(&mut world, address, replaces);
        world.restart(second).expect("it has a disk");
        assert_replaced(&mut world, OLD, second);
        assert!(server(&world, LEADER).members().unwrap().has_removed(first), "{address}");
    }
}

#[test]
fn a_server_is_not_added_at_the_address_of_one_that_answers() {
    let mut world = cluster();
    let new = promote_successor(&mut world, OLD);
    assert_replaced(&mut world, OLD, new);
    let answer = insist(&mut world, &addition("new:1", None));
    let reason = WaitReason::AddressInUse { server: new, address: "new:1".into() };
    assert_eq!(answer, ChangeOutcome::Waits(reason));
}

#[test]
fn a_leader_hands_over_only_to_a_server_that_could_serve() {
    let mut world = cluster();
    // Of all servers, this one is asked first.
    world.set_disk_full(SERVERS[2], true);
    assert_eq!(insist(&mut world, &ChangeRequest::StepDown(LEADER)), ChangeOutcome::Done(LEADER));
    assert_eq!(leader(&world), SERVERS[1]);
}

#[test]
fn a_leader_does_not_hand_over_to_a_server_that_has_fallen_silent() {
    let mut world = cluster();
    // The first request only asks for reports.
    request_change(&mut world, 1, &ChangeRequest::StepDown(LEADER));
    world.pause(SERVERS[2]);
    world.run_for(2 * SECOND);
    assert_eq!(insist(&mut world, &ChangeRequest::StepDown(LEADER)), ChangeOutcome::Done(LEADER));
    assert_eq!(leader(&world), SERVERS[1]);
}

#[test]
fn a_server_whose_disk_has_just_filled_declines_a_hand_over() {
    let mut world = cluster();
    // The first request only asks for reports.
    request_change(&mut world, 1, &ChangeRequest::Lead(OLD));
    world.set_disk_full(OLD, true);
    request_change(&mut world, 1, &ChangeRequest::Lead(OLD));
    world.run_for(SECOND);
    assert_eq!(leader(&world), LEADER);
}
