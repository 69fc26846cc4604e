//! The commands between `MULTI` and `EXEC`.

use super::requirements::Requirements;
use crate::answer::{Answer, Built};
use kvraft_host::resp::{Arguments, Copied};
use kvraft_store::Command;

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
}

impl Transaction {
    /// Adds a command, for which `build` appends the commands of the store. If its arguments are
    /// invalid, its answer is an error.
    pub(crate) fn add(
        &mut self,
        arguments: Arguments<'_>,
        Requirements { is_write, extra, .. }: Requirements,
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
    }

    /// Adds a command that needs no store.
    pub(crate) fn add_local(&mut self, arguments: Arguments<'_>) {
        self.input += arguments.size();
        self.size += arguments.size();
        self.answers.push(Answer::Queued(Box::new(Copied::new(arguments))));
        self.has_local = true;
    }
}
