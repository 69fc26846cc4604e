//! The encoding of messages, log entries and snapshots. It must not change, or servers can't read
//! their disks after an update.

use crate::fixtures::{CheckedStore, append, contents, get, history, pair, request};
use kvraft::kv;
use kvraft::rsm::{self, Answer, ClientId, ClientMessage, Seq, Service};
use labgob::{Bytes, encode};
use labrpc::{Kind, Wire};
use shardkv::{Contents, Failure, Message, State, Store, StoreOp, StoreReply};
use shardmaster::{ConfigNum, Gid, Shard};
use support::encoding::golden;

type Msg = Message<u8>;

fn reply<T>(answer: Answer<T>) -> rsm::Reply<T> {
    rsm::Reply { client: ClientId::new(1), seq: Seq::new(2), answer }
}

#[test]
fn messages() {
    golden(&Msg::Raft(7), &[0, 7]);
    let query = shardmaster::Op::Query { num: None };
    golden(&Msg::from(ClientMessage::Request(request(1, 2, query))), &[1, 0, 1, 2, 3, 0]);
    let made = Answer::Done(shardmaster::Reply::Made(ConfigNum::new(9)));
    golden(&Msg::from(ClientMessage::Reply(reply(made))), &[1, 1, 1, 2, 0, 0, 9]);
    let get = StoreOp::Client(get("k"));
    golden(&Msg::from(ClientMessage::Request(request(1, 2, get))), &[2, 0, 1, 2, 0, 0, 1, b'k']);
    let not_yet = Answer::Refused(StoreReply::NotYet);
    golden(&Msg::from(ClientMessage::Reply(reply(not_yet))), &[2, 1, 1, 2, 1, 2]);
}

#[test]
fn kinds_of_messages() {
    type Raft = Message<raft::Message>;
    let query = request(1, 2, shardmaster::Op::Query { num: None });
    assert_eq!(Raft::from(ClientMessage::Request(query)).kind(), Kind::Request);
    let get = request(1, 2, StoreOp::Client(get("k")));
    assert_eq!(Raft::from(ClientMessage::Request(get)).kind(), Kind::Request);
    let made = reply(Answer::Done(shardmaster::Reply::Made(ConfigNum::new(9))));
    assert_eq!(Raft::from(ClientMessage::Reply(made)).kind(), Kind::Reply);
    assert_eq!(
        Raft::from(ClientMessage::Reply(reply(Answer::Done(StoreReply::Applied)))).kind(),
        Kind::Reply
    );
    let vote = raft::RequestVote { term: raft::Term::new(1), last: raft::LogId::BEFORE_FIRST };
    let vote = raft::Message::RequestVote(vote);
    assert_eq!(Raft::Raft(vote.clone()).kind(), vote.kind());
}

#[test]
fn log_entries() {
    let (since, shard) = (ConfigNum::new(7), Shard::new(3));
    golden(&StoreOp::Client(append("k", "v")), &[0, 2, 1, b'k', 1, b'v']);
    let config = shardmaster::Config::first(1);
    golden(&StoreOp::Configure(config), &[1, 0, 1, 0, 1, 0, 0]);
    let contents = Bytes::from(b"xy");
    golden(&StoreOp::Install { since, shard, contents }, &[2, 7, 3, 2, b'x', b'y']);
    golden(&StoreOp::Drop { since, shard }, &[3, 7, 3]);
}

#[test]
fn replies() {
    golden(&StoreReply::Client(kv::Reply::Stored), &[0, 0]);
    golden(&StoreReply::WrongGroup(ConfigNum::new(7)), &[1, 7]);
    golden(&StoreReply::NotYet, &[2]);
    golden(&StoreReply::Installed, &[3]);
    golden(&StoreReply::Behind, &[4]);
    golden(&StoreReply::Applied, &[5]);
    golden(&StoreReply::Invalid, &[6]);
    golden(&StoreReply::Failed(Failure::Full), &[7, 3]);
}

#[test]
fn states_of_a_shard() {
    golden(&State::Serving(Contents::default()), &[0, 0, 0]);
    golden(&State::Awaited { from: Gid::new(9) }, &[1, 9]);
    let (to, since) = (Gid::new(9), ConfigNum::new(7));
    golden(&State::Leaving { to, since, contents: contents(&[]) }, &[2, 9, 7, 2, 0, 0]);
    golden(&State::Parked(Contents::default()), &[3, 0, 0]);
}

/// A shard has the same encoding in messages and in snapshots: values, then sessions.
#[test]
fn contents_of_a_shard() {
    let (mut one, _, all) = pair(&["1 2 2 2", "2 2 2 2"]);
    one.configure(&all[2]);
    assert_eq!(one.leaving(0)[..], [1, 1, b'0', 1, b'a', 1, 7, 1, 0, 0]);
}

#[test]
fn snapshots() {
    let first = CheckedStore::new(9);
    assert_eq!(first.0.save(), [9, 0, 4, 0, 0, 0, 0, 4, 0, 0, 0, 0, 0, 0]);
    let (one, _, all) = pair(&["1 2 2 -"]);
    let shards = [1, 0, 0, 1, 1, b'0', 1, b'a', 1, 7, 1, 0, 0];
    assert_eq!(one.0.save(), [&[1][..], &encode(&all[1]), &shards].concat());
    let mut other = Store::new(Gid::new(1), 4);
    assert_eq!(other.load(&one.0.save()), Ok(()));
    assert_eq!(history(&[])[0], *first.0.config());
}
