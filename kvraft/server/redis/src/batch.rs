//! The commands that a client has sent together, from their arrival to their answers.
//!
//! The store gets them in *requests*, usually in one. A request is one command for the store, so a
//! request with writes is one entry in the log. Sharing a request must make no difference to a
//! command, except that it is faster:
//!
//! - Reads and writes share a request only while the values in the response are short. If the batch
//!   itself doesn't show that, a first request asks for the lengths. This server's own replica
//!   can't tell: it may lack what the client has just written, and has nothing of other groups.
//! - Reads that don't fit into the response are sent again.
//! - A full store refuses a request as a whole. Commands that need no room are sent again, and so
//!   are those after a deletion.
//! - If its slots have moved, a group refuses a request that has no route. The request is sent
//!   again with a route.
//! - The leader may answer only the first items of a request with calls, or with
//!   [marked units](crate::units). The others are sent again.

mod commands;
mod exchange;
mod item;
mod packing;
pub(crate) mod requirements;
pub(crate) mod transaction;
pub(crate) mod watched;

use crate::answer::{Answer, Built, Guarantee};
use crate::mailbox::OnceId;
use crate::repeated;
use crate::scripts::cache::must_precede_later_scripts;
use crate::shared::{Shared, has_command_for_all_keys};
use commands::{Commands, emptied};
use item::{Answers, Item, for_each_call, script_error, withdraw_offers};
use kvraft::rsm::Stamp;
use kvraft_host::resp::{Arguments, ErrorReply, Writer};
use kvraft_store::Pin;
use kvraft_store::{Command, MAX_COMMAND};
use labgob::Bytes;
use packing::Lengths;
use requirements::{Requirements, Sharing};
use std::collections::BTreeSet;
use transaction::Transaction;
use watched::Watched;

/// How many bytes of answers that need no store can wait in a batch.
const MAX_KNOWN: usize = 1 << 20;

/// Commands of a client that aren't answered yet.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(crate) struct Batch {
    items: Vec<Item>,
    /// How many of them are answered.
    answered: usize,
    /// What the items ask the store.
    commands: Commands,
    /// How much [room](requirements::Extra::size) the commands take.
    size: usize,
    /// The size of the arguments that the client has sent, of the gaps that the store may fill, and
    /// of `known`.
    pub input: usize,
    /// The size of the answers that need no store.
    known: usize,
    /// Whether an answer changes the connection, so that commands without the store must wait for
    /// it: that to `WATCH`, or to `HELLO` in a transaction.
    changes_connection: bool,
    /// `Some` if the client has sent the command with `ONCE`. It is alone in its batch.
    pub once: Option<Once>,
    /// Whether the commands were made for a database that groups have split.
    is_split: bool,
    /// Whether an item may keep others out of its request. Plain reads don't.
    may_split: bool,
    /// Whether an item has a call.
    has_call: bool,
    /// Whether the script cache must stay as it is until the batch is answered.
    pub pins_scripts: bool,
    /// Whether an item has an offer.
    has_offer: bool,
    stage: Stage,
    /// See [`packing::Facts::lengths`].
    lengths: Option<Lengths>,
    /// See [`packing::Facts::is_full`].
    is_full: bool,
    /// Whether the errors of scripts get a code of their own. A script can return any text, so its
    /// client couldn't tell them from those of the cluster otherwise. Later batches keep this.
    pub marks_script_errors: bool,
}

/// A command that the client has sent with `ONCE`.
#[derive(Clone, Copy)]
pub(crate) struct Once {
    pub id: OnceId,
    /// `Some` for `ONCEAT`.
    pub pin: Option<Pin>,
    /// Whether it is `GETDEL` or `GETEX`, whose earlier copy may have taken another path.
    pub has_two_forms: bool,
}

/// How far the exchange with the store is.
///
/// ```text
/// Collecting ──> Measuring ──> Between ──> Collecting, when all items are answered
///     │                         │   ^
///     │                         v   │
///     └───────────────────────> Sent
/// ```
#[derive(Default)]
enum Stage {
    /// No request has begun. Only in this stage does the batch take commands.
    #[default]
    Collecting,
    /// The store returns the lengths of these values.
    Measuring(BTreeSet<Bytes>),
    /// The store does the `count` open commands of the unanswered items before `end`.
    Sent { kind: RequestKind, end: usize, count: usize, needs_upgrade: bool },
    /// A request has ended. The items that still need the store wait for the next request.
    Between { next: RequestKind },
}

/// Which items a request contains.
#[derive(Clone, Copy, PartialEq, Eq)]
enum RequestKind {
    /// As many as can share it.
    Packed,
    /// The same, with a [marker](crate::units) at its end.
    Marked,
    /// Only the first unanswered item, which reads more than the store's fixed limit allows.
    LongRead,
}

impl Batch {
    /// Returns whether there is nothing to answer.
    pub(crate) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Returns whether an item asks the store anything.
    pub(crate) fn has_commands(&self) -> bool {
        !self.commands.is_empty()
    }

    /// Returns whether the store is doing a request.
    pub(crate) fn is_waiting(&self) -> bool {
        matches!(self.stage, Stage::Measuring(_) | Stage::Sent { .. })
    }

    /// Returns whether the first request has yet to begin.
    pub(crate) fn is_collecting(&self) -> bool {
        matches!(self.stage, Stage::Collecting)
    }

    /// Returns whether commands of this size can be added.
    pub(crate) fn takes(&self, size: usize, shared: &Shared) -> bool {
        self.is_empty() || self.once.is_none() && self.size + size <= shared.max_batch.get()
    }

    /// Returns whether a command that needs no store can run before the batch, and
    /// [wait](Self::add_known) in it.
    pub(crate) fn takes_known(&self) -> bool {
        self.once.is_none() && !self.changes_connection && self.known < MAX_KNOWN
    }

    /// Adds a command, for which `build` appends the commands of the store. If its arguments are
    /// invalid, its answer is an error.
    #[inline]
    pub(crate) fn add(
        &mut self,
        arguments: Arguments<'_>,
        Requirements { is_write, sharing, extra }: Requirements,
        shared: &Shared,
        build: impl FnOnce(&mut Vec<Command>) -> Built,
    ) {
        let start = self.commands.len();
        self.input += arguments.size();
        self.size += extra.size(arguments);
        let mut built = build(self.commands.for_adding());
        if let Ok(answer) = &built
            && (answer.needs().guarantee == Guarantee::OneMoment || self.once.is_some())
            && let Err(error) = shared.check_together(&[], &self.commands[start..])
        {
            built = Err(error.into());
        }
        let answer = match built {
            Ok(answer) => {
                self.input += extra.filled;
                answer
            }
            Err(error) => {
                self.commands.for_adding().truncate(start);
                Answer::Refused(error)
            }
        };
        self.changes_connection |= matches!(answer, Answer::Watch(_));
        // A command for all keys visits the groups in several steps, so it goes alone. Otherwise
        // one group might refuse the commands before it while another does those after it.
        let is_walk = shared.is_split() && has_command_for_all_keys(&self.commands[start..]);
        let is_alone = is_walk || matches!(answer, Answer::Swept(_));
        let sharing = if is_alone { Sharing::Alone } else { sharing };
        self.push(Answers::One(answer), is_write, sharing, shared);
    }

    /// Adds a transaction. The store does it only if the watched keys still have these versions.
    pub(crate) fn add_transaction(
        &mut self,
        transaction: Transaction,
        versions: Vec<(Bytes, i64)>,
        shared: &Shared,
    ) {
        let Transaction { mut commands, answers, size, input, is_write, has_local } = transaction;
        self.size += size;
        self.input += input;
        self.changes_connection |= has_local;
        if shared.is_split() {
            withdraw_offers(&mut commands);
        }
        let has_call = commands.iter().any(Command::has_call);
        if versions.is_empty() && !has_call {
            let is_alone = has_command_for_all_keys(&commands);
            let sharing = if is_alone { Sharing::Alone } else { Sharing::Any };
            self.commands.for_adding().append(&mut commands);
            self.push(Answers::Transaction(answers), is_write, sharing, shared);
        } else {
            let (expected, stamp) = (Vec::new(), Stamp::default());
            let when = Command::When { expected, versions, then: commands, stamp };
            self.commands.for_adding().push(when);
            // In the log, a `When` in an `All` couldn't contain another one.
            let sharing = if has_call { Sharing::Any } else { Sharing::Alone };
            self.push(Answers::Conditional(answers), is_write, sharing, shared);
        }
    }

    /// Adds the answer to a command that needs no store.
    pub(crate) fn add_known(&mut self, answer: Writer, shared: &Shared) {
        self.known += answer.output.len();
        self.input += answer.output.len();
        if let Some(Answers::One(Answer::Known(last))) =
            self.items.last_mut().map(|it| &mut it.answers)
        {
            last.output.extend(answer.output);
        } else {
            self.push(Answers::One(Answer::Known(answer)), false, Sharing::Any, shared);
        }
    }

    /// Adds an item for the latest commands.
    fn push(&mut self, answers: Answers, is_write: bool, sharing: Sharing, shared: &Shared) {
        let places = self.items.last().map_or(0, |last| last.places.end)..self.commands.len();
        let has_call = self.commands.get(places.start).is_some_and(Command::has_call);
        if has_call {
            self.has_call = true;
            for_each_call(&mut self.commands[places.clone()], &mut |call| {
                self.pins_scripts |= must_precede_later_scripts(call);
            });
        }
        let has_offer = answers.has_offer();
        self.has_offer |= has_offer;
        self.may_split |= is_write || has_call || sharing.needs_own_request();
        self.is_split = shared.is_split();
        self.items.push(Item {
            answers,
            places,
            is_write,
            has_call,
            has_offer,
            sharing,
            error: None,
        });
    }

    /// Writes the answers up to the first item that still needs the store. Returns how many
    /// commands they are for.
    pub(crate) fn answer(
        &mut self,
        writer: &mut Writer,
        watched: &mut Watched,
        shared: &Shared,
    ) -> usize {
        if self.is_collecting() {
            self.commands.open_new();
        }
        if self.is_split != shared.is_split() {
            self.on_split(shared);
        }
        let (first, mut commands) = (self.answered, 0);
        let start = writer.output.len();
        while let Some(item) = self.items.get(self.answered).filter(|item| !self.is_pending(item)) {
            let responses = &self.commands.responses()[item.places.clone()];
            if self.marks_script_errors
                && let Some(error) = script_error(&self.commands[item.places.clone()], responses)
            {
                writer.error(&ErrorReply::Script.with(&[&String::from_utf8_lossy(error)]));
            } else {
                item.write(responses, writer, watched, shared);
            }
            if !item.is_write && !item.has_offer {
                shared.stats.on_reads(&self.commands[item.places.clone()], responses);
            }
            commands += item.waiting_commands();
            self.answered += 1;
        }
        if self.answered == self.items.len() {
            if self.once.is_some()
                && let [item] = &self.items[..]
            {
                repeated::translate_for(&self.commands[item.places.clone()], writer, start);
            }
            self.clear();
        } else {
            // Long values would stay in memory until the last request.
            let written = self.items[first].places.start..self.items[self.answered].places.start;
            self.commands.drop_responses(written);
        }
        commands
    }

    /// Ends the items that groups can't do as they were made.
    fn on_split(&mut self, shared: &Shared) {
        self.is_split = true;
        withdraw_offers(&mut self.commands);
        for number in self.answered..self.items.len() {
            if self.is_pending(&self.items[number]) {
                self.adapt_to_split(number, shared);
            } else {
                self.items[number].drop_ordered_keys();
            }
        }
    }

    /// Lets an item that still needs the store follow the rules of a split database, or ends it.
    fn adapt_to_split(&mut self, number: usize, shared: &Shared) {
        let item = &mut self.items[number];
        let commands = &self.commands[item.places.clone()];
        // Groups do a command for all keys only alone, and not after a withdrawn offer.
        let is_walk = has_command_for_all_keys(commands);
        if is_walk {
            item.sharing = Sharing::Alone;
            self.may_split = true;
        }
        let has_lost_offer = item.has_offer && is_walk;
        let needs_whole_database =
            item.depends_on(Guarantee::LeaderPath) || item.depends_on(Guarantee::KeyOrder);
        if needs_whole_database || has_lost_offer || self.size > MAX_COMMAND {
            item.error = Some(ErrorReply::JustJoined.text());
        } else if self.once.is_some() || item.depends_on(Guarantee::OneMoment) {
            item.error = shared.check_together(&[], commands).err();
        }
    }

    /// Lets all commands that still need the store fail with an error.
    pub(crate) fn refuse(&mut self, error: &'static str) {
        if self.is_waiting() {
            self.stage = Stage::Between { next: RequestKind::Packed };
        }
        self.refuse_before(self.items.len(), error);
    }

    fn refuse_before(&mut self, end: usize, error: &'static str) {
        for number in self.answered..end {
            if self.is_pending(&self.items[number]) {
                self.items[number].error = Some(error);
            }
        }
    }

    fn clear(&mut self) {
        *self = Self {
            items: emptied(&mut self.items),
            commands: self.commands.emptied(),
            marks_script_errors: self.marks_script_errors,
            ..Self::default()
        };
    }
}
