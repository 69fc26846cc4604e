//! Commands that the store does together.

use crate::redis::answer::{
    ALL_KEYS, Answer, CROSS_SLOT, FORGOTTEN, NO_GROUP, NO_MAJORITY, Needs, OLD_VERSION, SUPERSEDED,
    UNKNOWN_IN_GROUPS, UNKNOWN_OUTCOME,
};
use crate::redis::commands::Ask;
use crate::redis::commands::arguments::Extra;
use crate::redis::meaning::{Condition, is_unanswered};
use crate::redis::shared::Shared;
use crate::redis::watched::Watched;
use kvraft::rsm::{NoAnswer, Seq, SessionId, Stamp};
use kvraft::store::{Command, Failure, MAX_COMMAND, Response};
use labgob::Bytes;
use replicated::resp::{Arguments, Writer};
use std::{mem, slice};

/// Whether a batch is a transaction.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Transaction {
    #[default]
    No,
    Yes,
    /// The store does it only if the watched keys are unchanged.
    Conditional,
}

/// Commands that the store does together: consecutive writes, consecutive reads, or a transaction.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(crate) struct Batch {
    commands: Vec<Command>,
    pub answers: Vec<Answer>,
    /// How much [room](Extra::size) the commands take.
    pub size: usize,
    /// The size of the arguments that the client has sent for this batch, and of the gaps that the store may fill.
    pub input: usize,
    is_write: bool,
    /// Whether the last command is one that the store [does alone](Ask::is_alone).
    is_alone: bool,
    transaction: Transaction,
    /// Whether servers with an earlier version don't know the commands, and such a server may be there.
    needs_update: bool,
    /// The versions that keys must have. If one has another, the store does nothing, and the client gets no answers.
    pub versions: Vec<(Bytes, i64)>,
    /// Whether the store is doing the commands.
    pub is_waiting: bool,
    /// The session and the number of a command that the client has sent with `ONCE`. Such a command
    /// is alone in its batch.
    pub once: Option<(SessionId, Seq)>,
    /// A copy of the commands, if they are the reads of several client commands. If the responses
    /// are too large for one message, the reads without a response are sent again.
    sent: Vec<Command>,
}

impl Batch {
    /// Returns an empty transaction. The client gets all its answers in one array.
    pub fn transaction() -> Self {
        Self { transaction: Transaction::Yes, ..Self::default() }
    }

    /// Returns whether there is nothing to answer.
    pub fn is_empty(&self) -> bool {
        self.answers.is_empty() && !self.is_transaction()
    }

    fn is_transaction(&self) -> bool {
        self.transaction != Transaction::No
    }

    /// Checks that the store can do all commands at one moment. Returns the text of an error otherwise.
    pub fn check_together(&self, shared: &Shared) -> Result<(), &'static str> {
        check_together(shared, &self.versions, &self.commands)
    }

    /// Returns whether an answer depends on the order of the keys.
    pub fn has_pages(&self) -> bool {
        self.answers.iter().any(|it| it.needs().1 == Needs::SameOrder)
    }

    /// Returns how many replies the client waits for.
    pub fn replies(&self) -> usize {
        if self.is_transaction() { 1 } else { self.answers.len() }
    }

    /// Returns whether a command of this size can be added. Always returns `false` for a transaction.
    pub fn takes(&self, ask: Ask, size: usize) -> bool {
        let is_open = !self.is_transaction() && self.once.is_none() && !self.is_alone;
        self.is_empty()
            || !ask.is_alone
                && is_open
                && self.is_write == ask.is_write
                && self.size + size <= MAX_COMMAND
    }

    /// Adds a command. If its arguments are invalid, its answer is an error.
    pub fn add(&mut self, ask: Ask, arguments: Arguments<'_>, extra: Extra, shared: &Shared) {
        let length = self.commands.len();
        self.input += arguments.size();
        let answer = (ask.build)(arguments, shared, &mut self.commands).and_then(|answer| {
            let is_atomic = answer.needs().1 == Needs::OneMoment;
            // A transaction is checked as a whole.
            let needs_one_slot = (is_atomic || self.once.is_some()) && !self.is_transaction();
            if needs_one_slot {
                check_together(shared, &[], &self.commands[length..])?;
            }
            self.input += extra.filled;
            Ok(answer)
        });
        let answer = answer.unwrap_or_else(|error| {
            self.commands.truncate(length);
            Answer::Refused(error)
        });
        self.answers.push(answer);
        self.size += extra.size(arguments);
        self.is_write |= ask.is_write;
        self.is_alone = ask.is_alone;
    }

    /// Adds a command that needs no store to a transaction.
    pub fn queue(&mut self, arguments: Arguments<'_>) {
        self.input += arguments.size();
        self.size += arguments.size();
        self.answers.push(Answer::Queued(Box::new(arguments.copy())));
    }

    /// Returns what to ask the store, or `None` if all answers are known. `used_level` is the level that the
    /// cluster is known to understand.
    pub fn take_command(&mut self, used_level: u16) -> Option<Command> {
        let command = self.make_command();
        let level = command.as_ref().map_or(0, Command::level);
        self.needs_update = level > used_level;
        command
    }

    fn make_command(&mut self) -> Option<Command> {
        self.is_waiting = !self.commands.is_empty() || !self.versions.is_empty();
        if !self.versions.is_empty() {
            self.transaction = Transaction::Conditional;
            let (versions, then) = (mem::take(&mut self.versions), mem::take(&mut self.commands));
            return Some(Command::When {
                expected: Vec::new(),
                versions,
                then,
                stamp: Stamp::default(),
            });
        }
        if self.commands.len() < 2 {
            return self.commands.pop();
        }
        if self.answers.len() > 1 && !self.is_write && !self.is_transaction() {
            self.sent.clone_from(&self.commands);
        }
        Some(Command::All(mem::take(&mut self.commands)))
    }

    /// Writes the answers, and empties the batch. Returns how many client commands are answered.
    ///
    /// If the responses to several reads don't fit into one message, the unanswered reads stay.
    pub fn answer(
        &mut self,
        result: Result<&Response, NoAnswer>,
        writer: &mut Writer,
        watched: &mut Watched,
        shared: &Shared,
    ) -> usize {
        self.is_waiting = false;
        if let Some(next) = self.answers.first_mut().and_then(|it| it.next_page(result)) {
            self.commands.push(next);
            return 0;
        }
        let response = result.ok().filter(|it| !is_unanswered(it));
        let unanswered = self.why_unanswered(result.err(), shared);
        if self.is_transaction() {
            if response.is_none() {
                writer.error(unanswered);
                return mem::take(self).answers.len();
            }
            if self.transaction == Transaction::Conditional
                && response.map(Condition::of) == Some(Condition::NotMet)
            {
                writer.null_array();
                return mem::take(self).answers.len();
            }
            writer.array(self.answers.len());
        }
        let needed: usize = self.answers.iter().map(|answer| answer.needs().0).sum();
        // Then the command was not in an `All`.
        let is_single = needed == 1 && self.transaction != Transaction::Conditional;
        let (mut answered, mut used, mut steps) = (0, 0, 0);
        for answer in &self.answers {
            let (count, _) = answer.needs();
            let own = match response {
                _ if count == 0 => &[],
                Some(response) if is_single => slice::from_ref(response),
                Some(Response::All(all)) => all.get(used..used + count).unwrap_or_default(),
                Some(response) => slice::from_ref(response),
                None => &[],
            };
            let is_too_large = own.contains(&Response::Failed(Failure::TooLarge));
            if is_too_large && answered > 0 && !self.sent.is_empty() {
                break;
            }
            if let Answer::Watch(keys) = answer
                && let Err(error) = watched.add(keys, own)
            {
                writer.error(&error);
            } else if response.is_none() && count > 0 || own.iter().any(is_unanswered) {
                writer.error(unanswered);
            } else {
                answer.write(own, writer, shared, &mut steps);
            }
            answered += 1;
            used += count;
        }
        self.answers.drain(..answered);
        if self.answers.is_empty() {
            (self.size, self.input) = (0, 0);
            (self.is_write, self.transaction) = (false, Transaction::No);
            self.once = None;
        } else {
            self.commands = self.sent.split_off(used);
        }
        self.sent.clear();
        answered
    }

    /// Returns the error for the commands that have no response.
    fn why_unanswered(&self, why: Option<NoAnswer>, shared: &Shared) -> &'static str {
        match why {
            Some(NoAnswer::Superseded) => SUPERSEDED,
            Some(NoAnswer::Forgotten) => FORGOTTEN,
            _ if self.needs_update => OLD_VERSION,
            _ if self.is_write && shared.has_groups() => UNKNOWN_IN_GROUPS,
            _ if self.is_write => UNKNOWN_OUTCOME,
            _ if shared.has_groups() => NO_GROUP,
            _ => NO_MAJORITY,
        }
    }
}

fn check_together(
    shared: &Shared,
    watched: &[(Bytes, i64)],
    commands: &[Command],
) -> Result<(), &'static str> {
    if shared.allows_together(watched, commands) {
        return Ok(());
    }
    Err(if commands.iter().any(Command::is_for_all_keys) { ALL_KEYS } else { CROSS_SLOT })
}
