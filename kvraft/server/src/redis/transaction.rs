//! The commands between `MULTI` and `EXEC`.

use crate::redis::answer::Answer;
use crate::redis::commands::Ask;
use crate::redis::commands::arguments::Extra;
use crate::redis::shared::Shared;
use crate::redis::types::Types;
use kvraft::store::Command;
use replicated::resp::Arguments;
use std::ops::Range;
use std::time::Duration;

/// Commands that the store does at one moment. The client gets all their answers in one array.
#[derive(Default)]
pub(crate) struct Transaction {
    pub commands: Vec<Command>,
    pub answers: Vec<Answer>,
    /// How much [room](Extra::size) the commands take.
    pub size: usize,
    /// The size of the arguments that the client has sent, and of the gaps that the store may fill.
    pub input: usize,
    pub is_write: bool,
    /// Whether a command needs no store.
    pub has_queued: bool,
    pub dated: Vec<Dated>,
}

/// A command [with a time of day](Extra::has_time_of_day), alone or in a transaction.
pub(crate) struct Dated {
    /// The places of its commands for the store, and of its answer, in the transaction.
    pub commands: Range<usize>,
    pub answer: usize,
    /// The time of day from which its remaining times count.
    pub since: Duration,
}

impl Transaction {
    /// Adds a command for the store. If its arguments are invalid, its answer is an error.
    pub fn add(
        &mut self,
        ask: Ask,
        arguments: Arguments<'_>,
        extra: Extra,
        shared: &Shared,
        types: &Types,
    ) {
        let length = self.commands.len();
        let answer = ask.builder.build(arguments, shared, types, &mut self.commands);
        self.input += arguments.size() + answer.as_ref().map_or(0, |_| extra.filled);
        self.answers.push(answer.unwrap_or_else(|error| {
            self.commands.truncate(length);
            Answer::Refused(error)
        }));
        self.size += extra.size(arguments);
        self.is_write |= ask.is_write;
        if extra.has_time_of_day {
            let (commands, answer) = (length..self.commands.len(), self.answers.len() - 1);
            self.dated.push(Dated { commands, answer, since: shared.time_of_day() });
        }
    }

    /// Adds a command that needs no store.
    pub fn queue(&mut self, arguments: Arguments<'_>) {
        self.input += arguments.size();
        self.size += arguments.size();
        self.answers.push(Answer::Queued(Box::new(arguments.copy())));
        self.has_queued = true;
    }
}
