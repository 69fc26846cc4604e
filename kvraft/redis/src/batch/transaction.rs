//! The commands between `MULTI` and `EXEC`.

use super::requirements::Requirements;
use crate::answer::{Answer, Built};
use crate::shared::Shared;
use kvraft_resp::{Arguments, Copied};
use kvraft_store::Command;
use std::ops::Range;
use std::time::Duration;

/// Commands that the store does at one moment. The client gets all their answers in one array.
#[derive(Default)]
pub(crate) struct Transaction {
    pub commands: Vec<Command>,
    pub answers: Vec<Answer>,
    /// How much [room](super::requirements::Extra::size) the commands take.
    pub size: usize,
    /// The size of the arguments that the client has sent, and of the gaps that the store may fill.
    pub input: usize,
    pub is_write: bool,
    /// Whether a command needs no store.
    pub has_local: bool,
    pub dated: Vec<Dated>,
}

/// A command [with a time of day](super::requirements::Extra::has_time_of_day), alone or in a
/// transaction.
pub(crate) struct Dated {
    /// The places of its commands for the store, and of its answer, in the transaction.
    pub commands: Range<usize>,
    pub answer: usize,
    /// The time of day from which its remaining times count.
    pub since: Duration,
}

impl Transaction {
    /// Adds a command, for which `build` appends the commands of the store. If its arguments are
    /// invalid, its answer is an error.
    pub fn add(
        &mut self,
        arguments: Arguments<'_>,
        Requirements { is_write, extra, .. }: Requirements,
        shared: &Shared,
        build: impl FnOnce(&mut Vec<Command>) -> Built,
    ) {
        let length = self.commands.len();
        self.input += arguments.size();
        self.size += extra.size(arguments);
        self.is_write |= is_write;
        match build(&mut self.commands) {
            Ok(answer) => {
                self.input += extra.filled;
                self.answers.push(answer);
            }
            Err(error) => {
                self.commands.truncate(length);
                self.answers.push(Answer::Refused(error));
            }
        }
        if extra.has_time_of_day {
            let (commands, answer) = (length..self.commands.len(), self.answers.len() - 1);
            self.dated.push(Dated { commands, answer, since: shared.time_of_day() });
        }
    }

    /// Adds a command that needs no store.
    pub fn add_local(&mut self, arguments: Arguments<'_>) {
        self.input += arguments.size();
        self.size += arguments.size();
        self.answers.push(Answer::Queued(Box::new(Copied::new(arguments))));
        self.has_local = true;
    }
}
