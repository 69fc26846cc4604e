//! Commands that write in several groups: `FLUSHALL`, `FLUSHDB` of a split database, and
//! `DATABASES ENABLE`.
//!
//! Groups do such a command one after the other. So a count of each database comes first. It shows
//! that all groups answer and know databases, and which databases have keys.

use crate::shared::Shared;
use kvraft::rsm::Stamp;
use kvraft_engine::Envelope;
use kvraft_host::resp::ErrorReply;
use kvraft_store::{Command, DATABASES, Response};

/// Returns the question whether a group has databases above 0. The response is 1 or 0.
pub(crate) fn ask_for_databases() -> Command {
    Envelope::new(Envelope::HAS_DATABASES, &()).into()
}

#[derive(PartialEq)]
enum Goal {
    Clear,
    /// It creates all databases. If only one group had some, their loss would turn them off again.
    Enable,
}

#[derive(PartialEq)]
enum Stage {
    /// It asks whether there are databases above 0.
    Asking,
    /// It counts the keys of this database.
    Counting(u8),
    Writing,
}

/// How far such a command is.
pub(crate) struct Sweep {
    goal: Goal,
    stage: Stage,
    /// The highest database that it counts.
    last: u8,
    /// The databases in which it still has to write.
    open: Vec<u8>,
}

impl Sweep {
    /// Begins to clear database 0. Also returns the first command for the store.
    pub(crate) fn clear_database_0(shared: &Shared) -> (Self, Command) {
        let sweep =
            Self { goal: Goal::Clear, stage: Stage::Counting(0), last: 0, open: Vec::new() };
        (sweep, in_database(0, Command::Count, shared))
    }

    /// Begins to clear all databases.
    pub(crate) fn clear_all(shared: &Shared) -> (Self, Command) {
        let (sweep, count) = Self::clear_database_0(shared);
        if shared.has_databases.get() {
            (Self { last: DATABASES - 1, ..sweep }, count)
        } else {
            (Self { stage: Stage::Asking, ..sweep }, ask_for_databases())
        }
    }

    /// Begins to create the databases above 0.
    pub(crate) fn enable(shared: &Shared) -> (Self, Command) {
        let (goal, stage) = (Goal::Enable, Stage::Counting(1));
        let sweep = Self { goal, stage, last: DATABASES - 1, open: Vec::new() };
        (sweep, in_database(1, Command::Count, shared))
    }

    /// Returns the error for the client, if the latest command has got no response.
    pub(crate) fn unanswered(&self) -> &'static str {
        match self.goal {
            Goal::Enable => ErrorReply::GroupNotUpgraded.text(),
            Goal::Clear if self.stage == Stage::Writing => ErrorReply::FlushInterrupted.text(),
            Goal::Clear => ErrorReply::FlushNotStarted.text(),
        }
    }

    /// Takes a response, and returns the next command.
    pub(crate) fn next(&mut self, response: &Response, shared: &Shared) -> Option<Command> {
        let next_to_count = match (&self.stage, response) {
            (_, Response::Failed(_)) => return None,
            (Stage::Asking, _) => {
                if *response == Response::Integer(1) {
                    shared.has_databases.set(true);
                    self.last = DATABASES - 1;
                }
                Some(0)
            }
            (&Stage::Counting(database), _) => {
                if database == 0 || self.goal == Goal::Enable || *response != Response::Integer(0) {
                    self.open.push(database);
                }
                (database < self.last).then_some(database + 1)
            }
            (Stage::Writing, _) => None,
        };
        if let Some(database) = next_to_count {
            self.stage = Stage::Counting(database);
            return Some(in_database(database, Command::Count, shared));
        }
        self.stage = Stage::Writing;
        let write = if self.goal == Goal::Clear { Command::Clear } else { empty_write() };
        Some(in_database(self.open.pop()?, write, shared))
    }
}

/// Returns a write that changes no key. It creates its database.
pub(crate) fn empty_write() -> Command {
    Command::Tick(Stamp::default())
}

/// Returns a command for a database, whichever one the client has selected.
fn in_database(database: u8, command: Command, shared: &Shared) -> Command {
    if shared.selected() == Some(database) {
        command
    } else {
        Command::In { database, command: Box::new(command) }
    }
}
