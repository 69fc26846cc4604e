//! Operations that take long, or take several entries of the log. Each test is the leader's driver.

use crate::cluster::{Gateways, SECOND, SERVERS, next_finished, start_op};
use crate::short_forms::{DONE, ms, put};
use kvraft::rsm::{Answer, ClientMessage, Outcome, Reads, Reply, Stamp};
use kvraft_engine::{
    Config, Envelope, ExecutionResults, Gateway, Hosted, Message, NoAnswer, Once, Server,
};
use kvraft_store::calls::{Call, Effect, Mode};
use kvraft_store::{Command, Expires, MAX_VALUE, Response, Store};
use labrpc::{CrashPoint, NodeId, Process, World};
use raft::Consensus;

const LEADER: NodeId = SERVERS[0];
const FOLLOWER: NodeId = SERVERS[1];

const LONG: usize = MAX_VALUE + 1;

/// Starts three servers that save their state in parts, and waits until [`LEADER`] leads.
fn cluster() -> Gateways<Store> {
    let mut world = World::new(1, "reliable delay=0.1ms..1ms".parse().unwrap());
    for _ in SERVERS {
        world.add(|cx| {
            let first_election_delay = if cx.me == LEADER { ms(0) } else { 3 * SECOND };
            let raft = raft::Config { pre_vote: true, first_election_delay, ..Default::default() };
            let part_bytes = Some(1 << 18);
            let config = Config { raft, reads: Reads::Index, part_bytes, ..Config::default() };
            let store = Once::new(Store::with_executor(usize::MAX));
            let server = Server::boot(cx, &SERVERS, store, config);
            Gateway::new(cx, server)
        });
    }
    world.run_for(SECOND);
    world
}

fn call(mode: Mode) -> Command {
    Command::Call(Call { words: vec!["slow".into()], mode, is_resp3: false, has_script: false })
}

/// Returns what a leader logs for a string that no old command could store.
fn long_put() -> Command {
    let value = vec![7; LONG].into();
    let effects = vec![Effect::Put { key: "long".into(), value, expires: Expires::Never }];
    Command::Large(Box::new(Command::Done { effects, reply: DONE, stamp: Stamp::default() }))
}

/// Runs up to `count` waiting reads, and logs `result` for the first waiting write. Returns how
/// many requests have waited.
fn execute(world: &mut Gateways<Store>, count: usize, result: &Command) -> usize {
    let waiting = world.poke(LEADER, |gateway, cx| {
        let execution = gateway.server().next_execution(cx.now, &*cx.disk)?;
        let waiting = execution.reads.len() + execution.writes.len();
        let mut result = result.clone();
        result.stamp(execution.stamp);
        let results = ExecutionResults {
            reads: vec![DONE; execution.reads.len().min(count)],
            writes: execution.writes.iter().take(1).map(|_| Ok(result.clone())).collect(),
            applied: gateway.server().applied(),
            is_awaited: false,
        };
        gateway.finish_execution(cx, results);
        Some(waiting)
    });
    waiting.flatten().unwrap_or(0)
}

fn length_at(world: &Gateways<Store>, server: NodeId) -> Option<usize> {
    let store = world.node(server)?.server().service().service();
    store.values().get(b"long").map(<[u8]>::len)
}

/// Lets the leader propose a long write, and runs until a follower has committed some of its
/// pieces.
fn begin_long_write() -> Gateways<Store> {
    let mut world = cluster();
    start_op(&mut world, FOLLOWER, call(Mode::Write));
    world.run_for(ms(200));
    assert_eq!(execute(&mut world, 0, &long_put()), 1);
    let has_begun = |world: &Gateways<Store>| {
        let server = world.node(FOLLOWER).unwrap().server();
        server.raft().status().commit > server.applied()
    };
    world.run_until(SECOND, has_begun).expect("the first piece is committed");
    assert_eq!(length_at(&world, FOLLOWER), None);
    world
}

#[test]
fn a_long_write_raises_the_level_and_runs_once() {
    let mut world = begin_long_write();
    world.run_for(SECOND);
    assert_eq!(next_finished(&mut world, FOLLOWER), Some((0, Ok(Outcome::Done(DONE)))));
    assert_eq!(execute(&mut world, 0, &long_put()), 0);
    for server in SERVERS {
        assert_eq!(length_at(&world, server), Some(LONG));
        assert_eq!(world.node(server).unwrap().server().disk_level(), 4);
    }
}

#[test]
fn a_long_write_waits_for_its_level_while_a_server_has_just_died() {
    let mut world = cluster();
    start_op(&mut world, FOLLOWER, call(Mode::Write));
    world.run_for(ms(200));
    world.crash(SERVERS[2], CrashPoint::Now);
    assert_eq!(execute(&mut world, 0, &long_put()), 1);
    world.run_for(6 * SECOND);
    assert_eq!(next_finished(&mut world, FOLLOWER), Some((0, Ok(Outcome::Done(DONE)))));
    assert_eq!(execute(&mut world, 0, &long_put()), 0);
}

#[test]
fn an_append_behind_a_string_that_gets_long_runs_at_the_leader() {
    let mut world = begin_long_write();
    world.run_for(SECOND);
    let key = || "other".into();
    let effects = vec![Effect::Write { key: key(), offset: LONG, part: "x".into() }];
    let done = Command::Done { effects, reply: DONE, stamp: Stamp::default() };
    start_op(&mut world, LEADER, call(Mode::Write));
    world.run_for(ms(20));
    assert_eq!(execute(&mut world, 0, &Command::Large(Box::new(done))), 1);
    for follower in &SERVERS[1..] {
        world.clog(*follower, LEADER);
    }
    start_op(&mut world, LEADER, Command::Append { key: key(), value: "y".into() });
    world.run_for(ms(20));
    for follower in &SERVERS[1..] {
        world.unclog(*follower, LEADER);
    }
    world.run_for(ms(100));
    assert_eq!(execute(&mut world, 0, &Command::Count), 1);
}

#[test]
fn a_snapshot_between_two_pieces_loses_nothing() {
    let mut world = begin_long_write();
    for server in [LEADER, SERVERS[2]] {
        world.cut(server, FOLLOWER);
    }
    world.poke(FOLLOWER, |gateway, cx| {
        assert!(gateway.server().can_save(cx.now, &*cx.disk));
        gateway.save(cx);
    });
    world.run_for(ms(100));
    world.crash(FOLLOWER, CrashPoint::Now);
    world.restart(FOLLOWER).unwrap();
    for server in [LEADER, SERVERS[2]] {
        world.mend(server, FOLLOWER);
    }
    world.run_for(20 * SECOND);
    assert_eq!(length_at(&world, FOLLOWER), Some(LONG));
}

#[test]
fn pieces_without_their_end_change_nothing() {
    let mut world = begin_long_write();
    let last = |world: &Gateways<Store>, id| world.node(id).unwrap().server().raft().status().last;
    assert!(SERVERS[1..].iter().all(|id| last(&world, *id) < last(&world, LEADER)));
    world.crash(LEADER, CrashPoint::Now);
    world.poke(FOLLOWER, |gateway, _| gateway.close(0));
    world.run_for(5 * SECOND);
    start_op(&mut world, FOLLOWER, put("later", "1"));
    world.restart(LEADER).unwrap();
    world.run_for(5 * SECOND);
    assert_eq!(next_finished(&mut world, FOLLOWER), Some((0, Ok(Outcome::Done(DONE)))));
    for server in SERVERS {
        assert_eq!(length_at(&world, server), None);
    }
}

#[test]
fn a_long_string_is_saved_in_short_parts() {
    let mut store = Store::large(usize::MAX);
    store.apply(&put("a", "1"));
    store.apply(&long_put());
    store.apply(&put("z", "1"));
    let mut loaded = Store::large(usize::MAX);
    loaded.load_part(&store.first_part(), true).unwrap();
    while let Some(part) = store.next_part(1 << 18) {
        assert!(part.len() < 1 << 19);
        loaded.load_part(&part, false).unwrap();
    }
    assert!(loaded.values() == store.values());
    loaded.load(&store.save()).unwrap();
    assert!(loaded.values() == store.values());
}

#[test]
fn a_request_waits_while_its_leader_works_off_a_queue_and_runs_once() {
    const READS: usize = 30;
    let mut world = cluster();
    for _ in 1..READS {
        start_op(&mut world, SERVERS[2], call(Mode::Read));
    }
    world.run_for(ms(100));
    start_op(&mut world, FOLLOWER, call(Mode::Read));
    for done in 0..READS {
        world.run_for(ms(300));
        assert_eq!(next_finished(&mut world, FOLLOWER), None);
        assert_eq!(execute(&mut world, 1, &Command::Count), READS - done);
    }
    world.run_for(SECOND);
    assert_eq!(next_finished(&mut world, FOLLOWER), Some((0, Ok(Outcome::Done(DONE)))));
    assert_eq!(execute(&mut world, 1, &Command::Count), 0);
}

#[test]
fn a_slow_read_runs_again_if_its_answer_is_lost_with_the_connection() {
    let mut world = cluster();
    start_op(&mut world, FOLLOWER, call(Mode::Read));
    world.run_for(ms(300));
    world.cut(LEADER, FOLLOWER);
    assert_eq!(execute(&mut world, 1, &Command::Count), 1);
    world.mend(LEADER, FOLLOWER);
    world.disconnect(LEADER, FOLLOWER);
    world.run_for(ms(400));
    assert_eq!(execute(&mut world, 1, &Command::Count), 1);
}

#[test]
fn a_repeated_request_is_kept_once() {
    let mut world = cluster();
    start_op(&mut world, FOLLOWER, call(Mode::Read));
    world.run_for(2 * SECOND);
    assert_eq!(execute(&mut world, 10, &Command::Count), 1);
}

#[test]
fn a_request_fails_soon_after_its_leader_has_stopped_being_busy() {
    let mut world = cluster();
    start_op(&mut world, FOLLOWER, call(Mode::Read));
    for _ in 0..20 {
        let busy = Message::Part(Envelope::new(Envelope::BUSY, &()).into_message());
        world.poke(FOLLOWER, |gateway, cx| gateway.on_message(cx, LEADER, busy));
        world.run_for(ms(500));
        assert_eq!(next_finished(&mut world, FOLLOWER), None);
    }
    world.run_for(4 * SECOND);
    let outcome: Option<(usize, Result<Outcome<Response>, _>)> =
        next_finished(&mut world, FOLLOWER);
    assert_eq!(outcome, Some((0, Err(NoAnswer::NoMajority))));
}

#[test]
fn a_lost_request_is_repeated_soon_while_a_busy_leader_serves_others() {
    let mut world = cluster();
    world.cut(FOLLOWER, LEADER);
    start_op(&mut world, FOLLOWER, put("lost", "1"));
    world.mend(FOLLOWER, LEADER);
    for _ in 0..10 {
        let busy = Message::Part(Envelope::new(Envelope::BUSY, &()).into_message());
        world.poke(FOLLOWER, |gateway, cx| gateway.on_message(cx, LEADER, busy));
        start_op(&mut world, SERVERS[2], put("other", "1"));
        world.run_for(ms(300));
    }
    assert_eq!(next_finished(&mut world, FOLLOWER), Some((0, Ok(Outcome::Done(DONE)))));
}

#[test]
fn an_append_of_nothing_to_a_long_string_runs_at_the_leader() {
    let mut world = begin_long_write();
    world.run_for(2 * SECOND);
    start_op(&mut world, LEADER, Command::Append { key: "long".into(), value: "".into() });
    world.run_for(ms(100));
    assert_eq!(execute(&mut world, 0, &Command::Count), 1);
}

#[test]
fn a_trace_shows_what_an_envelope_means() {
    let shown = |envelope: Envelope| format!("{:?}", envelope.into_message());
    assert_eq!(shown(Envelope::new(Envelope::BUSY, &())), "Busy");
    assert_eq!(shown(Envelope::new(Envelope::CAPACITY, &500_u64)), "Capacity(500)");
    assert!(shown(Envelope::new(1_000, &())).starts_with("Envelope { kind: 1000"));
}

/// Lets [`FOLLOWER`] send a write twice, and takes these answers in place of the leader's.
fn outcome_of_two_copies(
    answers: [Answer<Result<Response, NoAnswer>>; 2],
) -> Option<Result<Outcome<Response>, NoAnswer>> {
    let mut world = cluster();
    world.cut(FOLLOWER, LEADER);
    start_op(&mut world, FOLLOWER, put("key", "1"));
    let Some((_, Message::Client(ClientMessage::Request(sent)))) = world.sent().first() else {
        panic!("the gateway has sent {:?}", world.sent());
    };
    let (client, seq) = (sent.client, sent.seq);
    world.run_for(ms(600));
    for answer in answers {
        let reply = ClientMessage::Reply(Reply { client, seq, answer }).into();
        world.poke(FOLLOWER, |gateway, cx| gateway.on_message(cx, LEADER, reply));
    }
    next_finished(&mut world, FOLLOWER).map(|(_, outcome)| outcome)
}

#[test]
fn a_refusal_is_final_only_if_no_copy_is_done() {
    let full = Response::Failed(kvraft_store::Failure::Full);
    let (refused, done) = (|| Answer::Refused(Ok(full.clone())), || Answer::Done(Ok(DONE)));
    let forgotten = || Answer::Done(Err(NoAnswer::Forgotten));
    let names = |leader| Answer::NotLeader { leader };
    for (answers, outcome) in [
        ([refused(), refused()], Ok(Outcome::Refused(full.clone()))),
        ([names(Some(LEADER)), refused()], Ok(Outcome::Refused(full.clone()))),
        ([names(None), refused()], Err(NoAnswer::NoMajority)),
        ([refused(), done()], Ok(Outcome::Done(DONE))),
        ([forgotten(), done()], Ok(Outcome::Done(DONE))),
        ([forgotten(), refused()], Err(NoAnswer::Forgotten)),
    ] {
        assert_eq!(outcome_of_two_copies(answers.clone()), Some(outcome), "{answers:?}");
    }
}
