//! Adapts the scripted Raft to a group.

use crate::fixtures::{MASTERS, SHARDS, servers};
use crate::scripted_raft::{Actions, ScriptedRaft};
use kvraft::kv;
use kvraft::rsm::{self, Request};
use labrpc::ManualDriver;
use raft::LogId;
use serde::{Deserialize, Serialize};
use shardkv::{Contents, Group, Message, StoreOp};
use shardmaster::Gid;

/// Proposals are committed at once, unless a script holds them.
pub const HOLDS_AT_BOOT: bool = false;

pub type Msg = Message<Actions>;

/// Boots a server of group 1 over the scripted Raft.
pub fn boot(driver: &mut ManualDriver<Msg>, max_raft_state: Option<usize>) -> Group<ScriptedRaft> {
    let config = rsm::Config { max_raft_state, ..rsm::Config::default() };
    Group::boot(&mut driver.cx(), Gid::new(1), &servers(1), &MASTERS, SHARDS, config)
}

/// A log entry, in the encoding of `kvraft::rsm`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    NoOp,
    Client(Request<StoreOp>),
    Own(StoreOp),
}

pub fn text_of_state(state: &[u8]) -> String {
    format!("{} bytes", state.len())
}

pub fn text_of_proposal(_: LogId, command: &[u8]) -> String {
    match labgob::decode(command) {
        Ok(Command::NoOp) => "no-op".into(),
        Ok(Command::Client(Request { client, seq, op })) => {
            format!("{client:?} {seq:?} {}", op_text(&op))
        }
        Ok(Command::Own(op)) => op_text(&op),
        Err(error) => format!("{error}"),
    }
}

pub fn op_text(op: &StoreOp) -> String {
    match op {
        StoreOp::Client(kv::Op::Get { key }) => format!("get {key}"),
        StoreOp::Client(kv::Op::Put { key, value }) => format!("put {key} {value}"),
        StoreOp::Client(kv::Op::Append { key, value }) => format!("append {key} {value}"),
        StoreOp::Configure(config) => format!("configure {}", config.num),
        StoreOp::Install { since, shard, contents } => {
            let values = match labgob::decode::<Contents>(contents) {
                Ok(contents) => format!("{:?}", contents.values.by_key()),
                Err(error) => error.to_string(),
            };
            format!("install {shard} since {since} {values}")
        }
        StoreOp::Drop { since, shard } => format!("drop {shard} since {since}"),
    }
}
