//! Runs the scripts: for one server of a group over a scripted Raft, and for one clerk.

pub mod clerk;
pub mod group;

use crate::fixtures::{history, next};
use crate::raft_setup::{Msg, op_text};
use kvraft::kv;
use kvraft::rsm::{Answer, ClientId, ClientMessage, Reply, Request, Seq};
use labrpc::{ManualDriver, NodeId};
use shardkv::{Failure, Message, StoreReply};
use shardmaster::Config;
use std::collections::BTreeMap;
use std::error::Error;
use std::fmt::Write;

/// The state that all scripts have: the master's, and the output.
struct Script {
    history: Vec<Config>,
    /// The latest query to the master.
    query: Option<(ClientId, Seq)>,
    out: String,
}

impl Script {
    fn new() -> Self {
        Self { history: history(&[]), query: None, out: String::new() }
    }

    fn add_configs(&mut self, rows: &[String]) {
        for row in rows {
            self.history.push(next(self.history.last().expect("there is a first"), row));
        }
    }

    /// Returns the master's answer to the latest query, or to the query with number `seq`.
    fn master_reply(&self, answer: &str, seq: Option<u64>) -> Result<Msg, Box<dyn Error>> {
        let (client, latest) = self.query.ok_or("the node has sent no query")?;
        let (seq, answer) =
            (seq.map_or(latest, Seq::new), parse_master_answer(answer, &self.history)?);
        Ok(Message::Master(ClientMessage::Reply(Reply { client, seq, answer })))
    }

    /// Prints the notes and messages of a step. Returns the messages that are not queries.
    fn record(&mut self, driver: &mut ManualDriver<Msg>) -> Vec<Msg> {
        let (ms, mut others) = (driver.now.as_nanos() / 1_000_000, Vec::new());
        // The replies themselves follow.
        for note in driver.notes.drain().filter(|note| note.what != "replied") {
            let _ = writeln!(self.out, "{ms}ms: {}: {}", note.what, note.detail);
        }
        for (to, message) in driver.sent.drain(..) {
            let _ = writeln!(self.out, "{ms}ms: {}", message_text(to, &message));
            match message {
                Message::Master(ClientMessage::Request(it)) => {
                    self.query = Some((it.client, it.seq));
                }
                other => others.push(other),
            }
        }
        others
    }
}

/// Describes a sent message in one line.
fn message_text(to: NodeId, message: &Msg) -> String {
    match message {
        Message::Master(ClientMessage::Request(Request { seq, op, .. })) => match op {
            shardmaster::Op::Query { num: None } => format!("-> {to} query the latest ({seq:?})"),
            shardmaster::Op::Query { num: Some(num) } => format!("-> {to} query {num} ({seq:?})"),
            op => format!("-> {to} {op:?}"),
        },
        Message::Store(ClientMessage::Reply(reply)) => {
            format!("-> {to} {:?} {:?} {}", reply.client, reply.seq, answer_text(&reply.answer))
        }
        Message::Store(ClientMessage::Request(Request { seq, op, .. })) => {
            format!("-> {to} {} ({seq:?})", op_text(op))
        }
        other => format!("-> {to} {other:?}"),
    }
}

fn answer_text(answer: &Answer<StoreReply>) -> String {
    match answer {
        Answer::Done(StoreReply::Client(reply)) => format!("done: {reply:?}"),
        Answer::Done(reply) => format!("done: {reply:?}"),
        Answer::Refused(reply) => format!("refused: {reply:?}"),
        Answer::NotLeader { .. } => "not the leader".into(),
    }
}

/// Parses `get K`, `put K V` or `append K V`.
fn parse_op(words: &[String]) -> Result<kv::Op, Box<dyn Error>> {
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    Ok(match words[..] {
        ["get", key] => kv::Op::Get { key: key.into() },
        ["put", key, value] => kv::Op::Put { key: key.into(), value: value.into() },
        ["append", key, value] => kv::Op::Append { key: key.into(), value: value.into() },
        _ => return Err(format!("unknown operation {words:?}").into()),
    })
}

/// Parses an answer of the master: the number of a configuration (the latest if there is none with
/// that number yet), `latest`, `not-leader`, or one of the invalid answers `made` and `invalid`.
fn parse_master_answer(
    what: &str,
    history: &[Config],
) -> Result<Answer<shardmaster::Reply>, Box<dyn Error>> {
    let latest = history.last().ok_or("the master has no configurations")?;
    Ok(match what {
        "not-leader" => Answer::NotLeader { leader: None },
        "made" => Answer::Done(shardmaster::Reply::Made(latest.num)),
        "invalid" => {
            let config = Config { groups: BTreeMap::new(), ..latest.clone() };
            Answer::Done(shardmaster::Reply::Config(config))
        }
        "latest" => Answer::Done(shardmaster::Reply::Config(latest.clone())),
        num => {
            let config = history.get(num.parse::<usize>()?).unwrap_or(latest);
            Answer::Done(shardmaster::Reply::Config(config.clone()))
        }
    })
}

/// Parses an answer of a group.
fn parse_group_answer(words: &[String]) -> Result<Answer<StoreReply>, Box<dyn Error>> {
    let words: Vec<&str> = words.iter().map(String::as_str).collect();
    Ok(match words[..] {
        ["installed"] => Answer::Done(StoreReply::Installed),
        ["installed", "before"] => Answer::Refused(StoreReply::Installed),
        ["behind"] => Answer::Refused(StoreReply::Behind),
        ["invalid"] => Answer::Refused(StoreReply::Invalid),
        ["applied"] => Answer::Done(StoreReply::Applied),
        ["not-leader"] => Answer::NotLeader { leader: None },
        ["stored"] => Answer::Done(StoreReply::Client(kv::Reply::Stored)),
        ["value", value] => Answer::Done(StoreReply::Client(kv::Reply::Value(Some(value.into())))),
        ["full"] => Answer::Done(StoreReply::Failed(Failure::Full)),
        ["wrong", num] => {
            Answer::Refused(StoreReply::WrongGroup(shardmaster::ConfigNum::new(num.parse()?)))
        }
        ["not", "yet"] => Answer::Refused(StoreReply::NotYet),
        _ => return Err(format!("unknown answer {words:?}").into()),
    })
}
