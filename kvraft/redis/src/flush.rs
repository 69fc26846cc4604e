//! `FLUSHALL`, and `FLUSHDB` of a split database, in a store with groups.
//!
//! Groups delete their keys one after the other. So a count of each database comes first. It shows
//! that all groups answer, and which databases have keys.

use crate::shared::Shared;
use kvraft::store::{Command, DATABASES, Response};

enum Stage {
    /// It asks whether there are databases above 0.
    Asking,
    /// It counts the keys of this database.
    Counting(u8),
    Clearing,
}

/// How far such a command is.
pub(crate) struct Flush {
    stage: Stage,
    /// The highest database that it clears.
    last: u8,
    /// The databases that it still has to clear.
    filled: Vec<u8>,
}

impl Flush {
    /// Begins to clear database 0. Also returns the first command for the store.
    pub fn of_database_0(shared: &Shared) -> (Self, Command) {
        let flush = Self { stage: Stage::Counting(0), last: 0, filled: Vec::new() };
        (flush, in_database(0, Command::Count, shared))
    }

    /// Begins to clear all databases.
    pub fn of_all(shared: &Shared) -> (Self, Command) {
        let (flush, count) = Self::of_database_0(shared);
        if shared.has_databases.get() {
            (Self { last: DATABASES - 1, ..flush }, count)
        } else {
            (Self { stage: Stage::Asking, ..flush }, Command::ask_for_databases())
        }
    }

    /// Returns whether keys may be deleted already.
    pub fn has_begun(&self) -> bool {
        matches!(self.stage, Stage::Clearing)
    }

    /// Takes a response, and returns the next command.
    pub fn next(&mut self, response: &Response, shared: &Shared) -> Option<Command> {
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
                if database == 0 || *response != Response::Integer(0) {
                    self.filled.push(database);
                }
                (database < self.last).then_some(database + 1)
            }
            (Stage::Clearing, _) => None,
        };
        if let Some(database) = next_to_count {
            self.stage = Stage::Counting(database);
            return Some(in_database(database, Command::Count, shared));
        }
        self.stage = Stage::Clearing;
        Some(in_database(self.filled.pop()?, Command::Clear, shared))
    }
}

/// Returns a command for a database, whichever one the client has selected.
fn in_database(database: u8, command: Command, shared: &Shared) -> Command {
    if shared.selected() == Some(database) {
        command
    } else {
        Command::In { database, command: Box::new(command) }
    }
}
