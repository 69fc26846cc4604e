//! Short forms of requests and replies, and of the store's commands and responses.

use kvraft::rsm::{Answer, ClientId, Reply, Request, Seq, Stamp};
use kvraft_engine::Hosted;
use kvraft_store::{Command, Existing, Expires, Failure, OldDeadline, Response, Store, Values};
use labgob::Bytes;
use raft::Term;
use std::iter;
use std::time::Duration;

pub fn request<O>(client: u64, seq: u64, op: O) -> Request<O> {
    Request { client: ClientId::new(client), seq: Seq::new(seq), op }
}

pub fn reply<T>(client: u64, seq: u64, answer: Answer<T>) -> Reply<T> {
    Reply { client: ClientId::new(client), seq: Seq::new(seq), answer }
}

pub fn get(key: &str) -> Command {
    Command::Get { key: key.into() }
}

pub fn put(key: &str, value: impl Into<Bytes>) -> Command {
    Command::Put { key: key.into(), value: value.into() }
}

pub fn append(key: &str, value: impl Into<Bytes>) -> Command {
    Command::Append { key: key.into(), value: value.into() }
}

/// A set under a condition that returns the old value.
pub fn replace(key: &str, value: impl Into<Bytes>, only_if: Option<Existing>) -> Command {
    Command::Set { key: key.into(), value: value.into(), only_if, returns_old: true }
}

pub fn add(key: &str, amount: i64) -> Command {
    Command::Add { key: key.into(), amount }
}

pub fn scan(after: Option<&str>, limit: u32) -> Command {
    Command::Scan { after: after.map(Bytes::from), limit }
}

pub fn zeros(length: usize) -> Bytes {
    vec![0; length].into()
}

pub const fn ms(ms: u64) -> Duration {
    Duration::from_millis(ms)
}

/// The stamp of the first leader after this many milliseconds.
pub fn at(time: u64) -> Stamp {
    Stamp::new(Term::new(1), ms(time))
}

pub fn tick(time: u64) -> Command {
    Command::Tick(at(time))
}

/// Sets a key that expires after `after` milliseconds.
pub fn set(time: u64, key: &str, value: &str, after: u64) -> Command {
    set_for(time, key, value, Expires::In(ms(after)))
}

pub fn set_for(time: u64, key: &str, value: &str, expires: Expires) -> Command {
    Command::SetFor {
        key: key.into(),
        value: value.into(),
        only_if: None,
        returns_old: false,
        expires,
        stamp: at(time),
    }
}

/// Like [`replace`], with a deadline.
pub fn replace_for(
    time: u64,
    key: &str,
    value: &str,
    expires: Expires,
    only_if: Existing,
) -> Command {
    let (key, value, only_if) = (key.into(), value.into(), Some(only_if));
    Command::SetFor { key, value, only_if, returns_old: true, expires, stamp: at(time) }
}

pub fn expire(time: u64, key: &str, after: u64) -> Command {
    expires(time, key, Expires::In(ms(after)), None)
}

pub fn expires(time: u64, key: &str, expires: Expires, only_if: Option<OldDeadline>) -> Command {
    Command::Expire { key: key.into(), expires, only_if, stamp: at(time) }
}

pub fn left(time: u64, key: &str) -> Command {
    Command::TimeLeft { key: key.into(), stamp: at(time) }
}

pub fn when(expected: &[(&str, Option<&str>)], then: Vec<Command>) -> Command {
    let expected = expected.iter().map(|&(key, value)| (key.into(), value.map(Bytes::from)));
    Command::When { expected: expected.collect(), versions: Vec::new(), then, stamp: at(0) }
}

pub fn value(text: &str) -> Response {
    Response::Value(Some(text.into()))
}

pub fn keys(keys: &[&str], is_last: bool) -> Response {
    Response::Keys { keys: keys.iter().map(|&key| key.into()).collect(), is_last }
}

pub const fn failed(failure: Failure) -> Response {
    Response::Failed(failure)
}

pub const fn number(number: i64) -> Response {
    Response::Integer(number)
}

pub const DONE: Response = Response::Stored;
pub const MISSING: Response = Response::Value(None);

/// Applies a command, and asserts that it has this response.
#[track_caller]
#[expect(clippy::needless_pass_by_value, reason = "callers create both for this call")]
pub fn check(values: &mut Values, command: Command, response: Response) {
    assert_eq!(values.apply(&command), response, "{command:?}");
}

pub fn store(commands: impl IntoIterator<Item = Command>) -> Store {
    let mut store = Store::default();
    for command in commands {
        store.apply(&command);
    }
    store
}

pub fn parts(store: &mut Store) -> Vec<Vec<u8>> {
    iter::once(store.first_part()).chain(iter::from_fn(|| store.next_part(1))).collect()
}

/// Loads parts into a store that had another state.
pub fn load(parts: &[Vec<u8>]) -> Store {
    let mut store = store([set(99, "old", "1", 5)]);
    for (number, part) in parts.iter().enumerate() {
        assert_eq!(store.load_part(part, number == 0), Ok(()));
    }
    store
}
