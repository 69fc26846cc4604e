//! Requests that wait at a server of a database's group, for a waiter or a subscriber elsewhere.
//!
//! A *visit* is routed and repeated like a client's read. But it never reaches a leader: the driver
//! of the server that gets it answers it, within [`MAX_VISIT`](crate::MAX_VISIT).

use crate::Command;
use crate::group::GroupOp;
use kvraft_engine::Envelope;
use std::collections::{BTreeMap, VecDeque};

/// A visit that the driver must answer.
pub struct Visit {
    /// Names it in the answer.
    pub id: u64,
    /// The database that it is about.
    pub database: u8,
    /// What it asks.
    pub question: Envelope,
}

/// Where the answer to a visit goes.
#[derive(Clone, Copy)]
pub(super) enum Visitor {
    /// The sender of a request, and the id of that request.
    Other(usize, u64),
    /// An RPC of this server.
    Own(u64),
}

/// Returns the database and the question, if an operation is a visit.
pub fn as_visit(op: &Command) -> Option<(u8, Envelope)> {
    let Command::Group { op, .. } = op else { return None };
    let GroupOp::Client { command: Command::In { database, command }, .. } = &**op else {
        return None;
    };
    Some((*database, Envelope::try_from(&**command).ok().filter(|it| it.kind == Envelope::VISIT)?))
}

/// The visits at this server.
#[derive(Default)]
pub(super) struct Visits {
    last_id: u64,
    /// Those without an answer, each with its operation.
    open: BTreeMap<u64, (Visitor, Command)>,
    /// Those that the driver hasn't taken yet.
    pub new: VecDeque<Visit>,
}

impl Visits {
    pub(crate) fn len(&self) -> usize {
        self.open.len()
    }

    /// Takes an operation that is a visit.
    pub(crate) fn add(&mut self, visitor: Visitor, op: Command) {
        let (database, question) = as_visit(&op).expect("it is a visit");
        self.last_id += 1;
        self.open.insert(self.last_id, (visitor, op));
        self.new.push_back(Visit { id: self.last_id, database, question });
    }

    pub(crate) fn end(&mut self, id: u64) -> Option<(Visitor, Command)> {
        self.open.remove(&id)
    }
}
