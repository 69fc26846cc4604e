//! The encoding of messages, log entries and snapshots. Servers have stored data in this format, so
//! later versions must still decode the bytes in these tests. Random messages must also survive
//! encoding and decoding.

mod envelopes;
mod reasons;

use crate::purse::{Op, Purse};
use crate::short_forms::{append, get, put, reply, request};
use crate::store as random;
use kvraft::kv;
use kvraft::rsm::Command;
use kvraft::rsm::{Answer, ClientId, ClientMessage, Lookup, Seq, Sessions};
use kvraft_engine::{Hosted, Message};
use kvraft_store::{self as store, Existing, Failure, Response, Store};
use labgob::{Bytes, decode, encode};
use labrpc::{Kind, NodeId, Wire};
use proptest::prelude::*;
use support::encoding::golden;
use support::{one_of, properties};

type StoreMessage = Message<u8, store::Command, Response>;

#[test]
fn requests_and_raft_messages() {
    let raft: StoreMessage = Message::Raft(7);
    golden(&raft, &[0, 7]);
    let with =
        |client, op| -> StoreMessage { ClientMessage::Request(request(client, 2, op)).into() };
    golden(&with(300, put("k", "v")), &[1, 0, 251, 44, 1, 2, 1, 1, b'k', 1, b'v']);
    golden(&with(1, get("k")), &[1, 0, 1, 2, 0, 1, b'k']);
    golden(&with(1, append("", "v")), &[1, 0, 1, 2, 2, 0, 1, b'v']);
}

#[test]
fn replies() {
    let with = |answer| -> StoreMessage { ClientMessage::Reply(reply(1, 2, answer)).into() };
    golden(&with(Answer::Done(Response::Stored)), &[1, 1, 1, 2, 0, 0]);
    golden(&with(Answer::Done(Response::Value(None))), &[1, 1, 1, 2, 0, 1, 0]);
    let empty = Response::Value(Some("".into()));
    golden(&with(Answer::Done(empty)), &[1, 1, 1, 2, 0, 1, 1, 0]);
    golden(&with(Answer::Refused(Response::Stored)), &[1, 1, 1, 2, 1, 0]);
    golden(&with(Answer::NotLeader { leader: None }), &[1, 1, 1, 2, 2, 0]);
    let leader = Some(NodeId::new(3));
    golden(&with(Answer::NotLeader { leader }), &[1, 1, 1, 2, 2, 1, 3]);
}

#[test]
fn message_kinds() {
    let request: Message<raft::Message, _, Response> =
        ClientMessage::Request(request(1, 2, get("k"))).into();
    assert_eq!(request.kind(), Kind::Request);
    let reply: Message<raft::Message, store::Command, Response> =
        ClientMessage::Reply(reply(1, 2, Answer::NotLeader { leader: None })).into();
    assert_eq!(reply.kind(), Kind::Reply);
    let vote = raft::RequestVote { term: raft::Term::new(1), last: raft::LogId::BEFORE_FIRST };
    let vote = raft::Message::RequestVote(vote);
    let raft: Message<_, store::Command, Response> = Message::Raft(vote.clone());
    assert_eq!(raft.kind(), vote.kind());
}

/// The scripts in `tests/scripts/server` check that the server writes and reads these bytes.
#[test]
fn log_entries() {
    golden(&Command::<Op>::NoOp, &[0]);
    golden(&Command::Client(request(1, 2, Op::Put(5))), &[1, 1, 2, 0, 5]);
    golden(&Command::Internal(Op::Take(300)), &[2, 1, 251, 44, 1]);
}

#[test]
fn entries_are_described_in_words() {
    let describe = |bytes: &[u8]| kvraft_engine::describe::<kv::Op>(bytes);
    assert_eq!(describe(&[0]).as_deref(), Some("no-op"));
    assert_eq!(describe(&[1, 10, 7, 0, 1, b'x']).as_deref(), Some("ca #7 Get { key: \"x\" }"));
    assert_eq!(describe(&[2, 0, 1, b'x']).as_deref(), Some("Get { key: \"x\" }"));
    assert_eq!(describe(&[3]), None);
}

#[test]
fn a_snapshot_contains_the_values_and_then_the_sessions() {
    let mut store = Store::default();
    assert_eq!(store.save(), [0, 0]);
    let put = put("k", "v");
    store.apply(&put);
    let sessions = store.sessions(&put).expect("a put has a session");
    sessions.remember(ClientId::new(9), Seq::new(4), Response::Stored);
    assert_eq!(store.save(), [1, 1, b'k', 1, b'v', 1, 9, 4, 0]);

    let mut restored = Store::default();
    assert_eq!(restored.load(&store.save()), Ok(()));
    assert_eq!(restored, store);
    let sessions = restored.sessions(&put).expect("a put has a session");
    let lookup = sessions.lookup(ClientId::new(9), Seq::new(4));
    assert_eq!(lookup, Lookup::Done(&Response::Stored));
}

#[test]
fn an_invalid_snapshot_changes_nothing() {
    let mut purse = Purse { coins: 5, ..Purse::default() };
    let bytes = purse.save();
    for cut in 0..bytes.len() {
        purse.load(&bytes[..cut]).expect_err("too short");
    }
    purse.load(&[&bytes[..], &[0]].concat()).expect_err("too long");
    assert_eq!(purse.coins, 5);
}

#[test]
fn equal_states_have_equal_bytes() {
    let sessions = |order: &[u64]| {
        let mut sessions = Sessions::default();
        for &client in order {
            sessions.remember(ClientId::new(client), Seq::new(1), client);
        }
        encode(&sessions)
    };
    assert_eq!(sessions(&[1, 2, 3]), sessions(&[3, 1, 2]));
}

#[test]
fn commands_and_responses() {
    golden(&get("k"), &[0, 1, b'k']);
    golden(&put("k", "v"), &[1, 1, b'k', 1, b'v']);
    golden(&append("k", "v"), &[2, 1, b'k', 1, b'v']);
    let (key, value) = (Bytes::from("k"), Bytes::from("v"));
    let only_if = Some(Existing::Present);
    let set = store::Command::Set { key: key.clone(), value, only_if, returns_old: true };
    golden(&set, &[3, 1, b'k', 1, b'v', 1, 1, 1]);
    golden(&store::Command::Delete { key: key.clone() }, &[4, 1, b'k']);
    golden(&store::Command::Add { key: key.clone(), amount: -1 }, &[5, 1, b'k', 1]);
    golden(&store::Command::Exists { key: key.clone() }, &[6, 1, b'k']);
    golden(&store::Command::Length { key: key.clone() }, &[7, 1, b'k']);
    let scan = store::Command::Scan { after: Some(key.clone()), limit: 7 };
    golden(&store::Command::All(vec![store::Command::Count, scan]), &[10, 2, 8, 9, 1, 1, b'k', 7]);

    golden(&Response::Integer(1), &[2, 2]);
    golden(&Response::Keys { keys: vec![key], is_last: true }, &[3, 1, 1, b'k', 1]);
    let failures = [Failure::NotAnInteger, Failure::Overflow, Failure::TooLarge, Failure::Full];
    let failures = [&failures[..], &[Failure::Nested]].concat();
    let failures = failures.into_iter().map(Response::Failed).collect();
    golden(&Response::All(failures), &[5, 5, 4, 0, 4, 1, 4, 2, 4, 3, 4, 4]);
}

fn answer() -> impl Strategy<Value = Answer<Response>> {
    let response = || {
        one_of![
            Just(Response::Stored),
            prop::option::of(random::key()).prop_map(Response::Value),
            any::<i64>().prop_map(Response::Integer),
        ]
    };
    let leader = prop::option::of(any::<u16>().prop_map(NodeId::new));
    one_of![
        response().prop_map(Answer::Done),
        response().prop_map(Answer::Refused),
        leader.prop_map(|leader| Answer::NotLeader { leader }),
    ]
}

properties! {
    #[test]
    fn messages_survive_encoding(
        client in any::<u64>(), seq in any::<u64>(), op in random::command(), answer in answer(),
    ) {
        let request: StoreMessage = ClientMessage::Request(request(client, seq, op)).into();
        prop_assert_eq!(decode(&encode(&request)), Ok(request));
        let reply: StoreMessage = ClientMessage::Reply(reply(client, seq, answer)).into();
        prop_assert_eq!(decode(&encode(&reply)), Ok(reply));
    }
}
