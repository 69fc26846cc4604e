//! Adapts the scripted Raft to a [`Purse`].

use crate::purse::{Op, Purse};
use kvraft::rsm::{Command, Request};
use raft::LogId;

/// A script commits each entry itself.
pub const HOLDS_AT_BOOT: bool = true;

pub fn text_of_proposal(id: LogId, command: &[u8]) -> String {
    match labgob::decode::<Command<Op>>(command) {
        Ok(Command::NoOp) => format!("{id} no-op"),
        Ok(Command::Client(Request { client, seq, op })) => {
            format!("{id} {client:?} {seq:?} {op:?}")
        }
        Ok(Command::Internal(op)) => format!("{id} internal {op:?}"),
        Err(_) => format!("{id} b\"{}\"", command.escape_ascii()),
    }
}

pub fn text_of_state(state: &[u8]) -> String {
    match labgob::decode::<Purse>(state) {
        Ok(Purse { coins, sessions, .. }) => format!("{coins} coins, sessions {}", sessions.len()),
        Err(error) => format!("{error}"),
    }
}
