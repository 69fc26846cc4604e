//! What a server asks a server of another group, for its waiters and subscribers.
//!
//! Only a replica that serves a database can show that nothing has happened in it. So the question
//! waits there, for [a second](kvraft_store::MAX_VISIT) at most. It is routed like a
//! read, so it follows its database.

use super::operations::OperationResult;
use crate::mailbox::OnceId;
use kvraft::rsm::Outcome;
use kvraft_engine::Envelope;
use kvraft_store::Command;
use kvraft_store::calls::{Call, Message};
use labgob::Bytes;
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Serialize, Deserialize)]
pub(crate) enum Question {
    /// When is a blocking command worth a try? It becomes a waiter at that server, a *guest*.
    Wait { call: Call, timeout: Duration, has_tried: bool, once: Option<OnceId> },
    /// Which messages follow the one with this number?
    Messages { after: u64 },
    /// An encoded `CLIENT KILL`. It goes to every server. Version 0.5.0 refuses it.
    Kill { space: u8, payload: Vec<u8> },
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Answer {
    /// The command is worth a try now. These are its words, with a fixed start in place of `$`.
    Try(Vec<Bytes>),
    /// The command has had no reply during its time, although the replica had caught up.
    Nothing(Vec<Bytes>),
    /// The next messages, or none.
    Messages(Vec<Message>),
    /// The next message is gone.
    Gap,
    /// The server has disconnected this many clients.
    Killed(usize),
}

impl Question {
    pub(crate) fn into_command(self) -> Command {
        Command::from(Envelope::new(Envelope::VISIT, &self))
    }
}

impl Answer {
    /// Returns the answer in the result of a visit, if it has one.
    pub(crate) fn of(result: &OperationResult) -> Option<Self> {
        let Ok(Outcome::Done(response)) = result else { return None };
        let envelope = Envelope::try_from(response).ok()?;
        // A message can be longer than other decoding allows.
        labgob::internal::decode_long(&envelope.body).ok()
    }
}
