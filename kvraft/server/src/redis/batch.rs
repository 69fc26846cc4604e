//! The commands that a client has sent together, from their arrival to their answers.
//!
//! The store does them in *rounds*, usually in one. A round is one command for the store, so one with writes is one entry
//! in the log. Sharing a round must make no difference to a command, except that it is faster:
//!
//! - Reads and writes share one only while the values in the response are short. If that isn't known from the batch itself, a
//!   first round asks for the lengths. This server's own replica can't tell: it may lack what the client has just written, and
//!   has nothing of other groups.
//! - Reads that don't fit into the response are sent again.
//! - A full store refuses a round as a whole. What needs no room is sent again, and so is what comes after a deletion.

mod item;
mod round;

use crate::redis::answer::{Answer, Needs, failure_of};
use crate::redis::commands::arguments::Extra;
use crate::redis::commands::{Ask, Company};
use crate::redis::meaning::is_unanswered;
use crate::redis::shared::Shared;
use crate::redis::transaction::Transaction;
use crate::redis::watched::Watched;
use item::{Answers, Item};
use kvraft::rsm::{NoAnswer, Seq, SessionId, Stamp};
use kvraft::store::{Access, Command, Failure, MAX_COMMAND, Response};
use labgob::Bytes;
use replicated::NodeInfo;
use replicated::resp::{Arguments, Writer};
use round::{Facts, Lengths, Round};
use std::collections::BTreeSet;
use std::mem;

/// How many bytes of answers that need no store can wait in a batch.
const MAX_KNOWN: usize = 1 << 20;

/// For how many items and commands a connection keeps memory between batches.
const KEPT: usize = 32;

/// What the store is doing.
enum Sent {
    /// It returns the lengths of these values.
    Lengths(BTreeSet<Bytes>),
    /// It does the open commands of the unanswered items before `end`.
    Items { end: usize, needs_update: bool },
}

/// Commands of a client that aren't answered yet.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(crate) struct Batch {
    items: Vec<Item>,
    /// How many of them are answered.
    answered: usize,
    /// What the items ask the store. The next two have the same places.
    commands: Vec<Command>,
    responses: Vec<Response>,
    /// Whether each command still needs its response.
    is_open: Vec<bool>,
    /// How much [room](Extra::size) the commands take.
    size: usize,
    /// The size of the arguments that the client has sent, of the gaps that the store may fill, and of `known`.
    pub input: usize,
    /// The size of the answers that need no store.
    known: usize,
    /// Whether the answer to a `WATCH` is missing, on which later commands depend.
    has_watch: bool,
    /// The session and the number of a command that the client has sent with `ONCE`. It is alone in its batch.
    pub once: Option<(SessionId, Seq)>,
    /// Whether the commands were made for a store with groups.
    has_groups: bool,
    /// Whether the first round has begun. The batch takes no more then.
    pub has_begun: bool,
    sent: Option<Sent>,
    /// See [`Facts::lengths`].
    lengths: Option<Lengths>,
    /// See [`Facts::is_full`].
    is_full: bool,
}

// ---- collecting commands ---------------------------------------------------------------------

impl Batch {
    /// Returns whether there is nothing to answer.
    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Returns whether the store is doing a round.
    pub fn is_waiting(&self) -> bool {
        self.sent.is_some()
    }

    /// Returns whether commands of this size can be added.
    pub fn takes(&self, size: usize) -> bool {
        self.is_empty() || self.once.is_none() && self.size + size <= MAX_COMMAND
    }

    /// Returns whether a command that needs no store can run before the batch, and [wait](Self::add_known) in it.
    pub fn takes_known(&self) -> bool {
        self.once.is_none() && !self.has_watch && self.known < MAX_KNOWN
    }

    /// Adds a command. If its arguments are invalid, its answer is an error.
    pub fn add(&mut self, ask: Ask, arguments: Arguments<'_>, extra: Extra, shared: &Shared) {
        let start = self.commands.len();
        self.input += arguments.size();
        self.size += extra.size(arguments);
        let answer = (ask.build)(arguments, shared, &mut self.commands).and_then(|answer| {
            if answer.needs().1 == Needs::OneMoment || self.once.is_some() {
                shared.check_together(&[], &self.commands[start..])?;
            }
            self.input += extra.filled;
            Ok(answer)
        });
        let answer = answer.unwrap_or_else(|error| {
            self.commands.truncate(start);
            Answer::Refused(error)
        });
        self.has_watch |= matches!(answer, Answer::Watch(_));
        self.push(Answers::One(answer), ask.is_write, ask.company, shared);
    }

    /// Adds a transaction. The store does it only if the watched keys still have these versions.
    pub fn add_transaction(
        &mut self,
        Transaction { mut commands, answers, size, input, is_write, .. }: Transaction,
        versions: Vec<(Bytes, i64)>,
        shared: &Shared,
    ) {
        (self.size, self.input) = (self.size + size, self.input + input);
        if versions.is_empty() {
            let is_alone = commands.iter().any(Command::is_for_all_keys);
            let company = if is_alone { Company::None } else { Company::Any };
            self.commands.append(&mut commands);
            self.push(Answers::Transaction(answers), is_write, company, shared);
        } else {
            let (expected, stamp) = (Vec::new(), Stamp::default());
            self.commands.push(Command::When { expected, versions, then: commands, stamp });
            // In an `All`, it couldn't contain another `When`.
            self.push(Answers::Conditional(answers), is_write, Company::None, shared);
        }
    }

    /// Adds the answer to a command that needs no store.
    pub fn add_known(&mut self, answer: Writer, shared: &Shared) {
        self.known += answer.output.len();
        self.input += answer.output.len();
        if let Some(Answers::One(Answer::Known(last))) =
            self.items.last_mut().map(|it| &mut it.answers)
        {
            last.output.extend(answer.output);
        } else {
            self.push(Answers::One(Answer::Known(answer)), false, Company::Any, shared);
        }
    }

    /// Adds an item for the latest commands.
    fn push(&mut self, answers: Answers, is_write: bool, company: Company, shared: &Shared) {
        let places = self.responses.len()..self.commands.len();
        self.responses.resize(places.end, Response::Stored);
        self.is_open.resize(places.end, true);
        self.has_groups = shared.has_groups();
        self.items.push(Item::new(answers, places, is_write, company));
    }
}

// ---- rounds ----------------------------------------------------------------------------------

impl Batch {
    fn is_pending(&self, item: &Item) -> bool {
        item.error.is_none() && self.is_open[item.places.clone()].contains(&true)
    }

    /// Iterates over the items from this one on that still need the store, with their numbers.
    fn pending(&self, first: usize) -> impl Iterator<Item = (usize, &Item)> {
        (first..).zip(&self.items[first..]).filter(|(_, item)| self.is_pending(item))
    }

    /// Begins the next round, and returns what to ask the store. The first unanswered item must need it.
    pub fn begin_round(&mut self, node: &dyn NodeInfo, shared: &Shared) -> Command {
        let (first, level) = (self.answered, node.level());
        let (mut end, is_first) = (first + 1, !mem::replace(&mut self.has_begun, true));
        if end < self.items.len() {
            let keys = if is_first { self.returned_keys() } else { Vec::new() };
            let lengths = (!keys.is_empty()).then(Lengths::new);
            let facts = Facts {
                lengths: lengths.as_ref().or(self.lengths.as_ref()),
                level,
                is_full: self.is_full,
            };
            end = self.end_of_round(first, facts);
            // To ask for the lengths is a round too, so it pays only if they keep two rounds from going further.
            let reach = |facts| self.end_of_round(self.end_of_round(first, facts), facts);
            if !keys.is_empty() && reach(facts) < reach(Facts { lengths: None, ..facts }) {
                let keys: BTreeSet<Bytes> = keys.into_iter().cloned().collect();
                let lengths = keys.iter().map(|key| Command::Length { key: key.clone() }).collect();
                self.sent = Some(Sent::Lengths(keys));
                return Command::All(lengths);
            }
            self.lengths = lengths.or(self.lengths.take());
        }
        let command = self.command(end, node, shared);
        if let Some(lengths) = &mut self.lengths {
            round::grow(lengths, &command);
        }
        self.sent = Some(Sent::Items { end, needs_update: command.level() > level });
        command
    }

    /// Returns the keys whose lengths decide which items can share a round.
    fn returned_keys(&self) -> Vec<&Bytes> {
        let mut keys = Vec::new();
        if self.pending(self.answered).any(|(_, item)| item.is_write) {
            for (_, item) in self.pending(self.answered) {
                for command in &self.commands[item.places.clone()] {
                    command.visit_values(&mut |key, access| {
                        keys.extend(matches!(access, Access::Returns).then_some(key));
                    });
                }
            }
        }
        keys
    }

    /// Returns the first item that doesn't belong to the round that begins with this one.
    fn end_of_round(&self, first: usize, facts: Facts<'_>) -> usize {
        let mut round = Round::default();
        let mut rest = self.pending(first);
        let next =
            rest.find(|(_, item)| !round.add(item, &self.commands[item.places.clone()], facts));
        next.map_or(self.items.len(), |(number, _)| number)
    }

    /// Returns one command for the open commands of the items before `end`.
    fn command(&mut self, end: usize, node: &dyn NodeInfo, shared: &Shared) -> Command {
        if let Item { answers: Answers::One(answer), places, .. } = &mut self.items[self.answered]
            && let [command] = &mut self.commands[places.clone()]
        {
            answer.begin(command, node, shared);
            if end == self.answered + 1 {
                return command.clone();
            }
        }
        let items = self.items[self.answered..end].iter().filter(|item| item.error.is_none());
        let open = items.flat_map(|item| item.places.clone()).filter(|at| self.is_open[*at]);
        match <[_; 1]>::try_from(open.map(|at| self.commands[at].clone()).collect::<Vec<_>>()) {
            Ok([command]) => command,
            Err(commands) => Command::All(commands),
        }
    }

    /// Takes the result of the round under way.
    pub fn finish_round(&mut self, result: Result<Response, NoAnswer>, shared: &Shared) {
        match self.sent.take().expect("no command is under way") {
            Sent::Lengths(keys) => self.take_lengths(keys, result, shared),
            Sent::Items { end, needs_update } => {
                let why = result.as_ref().err().copied().unwrap_or(NoAnswer::NoMajority);
                self.take_responses(end, result.ok(), |item| {
                    item.give_up(why, needs_update, shared)
                });
            }
        }
    }

    /// A command whose value can't be measured fails at once. Otherwise each would wait as long again.
    fn take_lengths(
        &mut self,
        keys: BTreeSet<Bytes>,
        result: Result<Response, NoAnswer>,
        shared: &Shared,
    ) {
        let responses =
            if let Ok(Response::All(responses)) = result { responses } else { Vec::new() };
        let length = |(key, response)| match response {
            Response::Integer(length) => Some((key, usize::try_from(length).ok()?)),
            _ => None,
        };
        let lengths: Lengths = keys.into_iter().zip(responses).filter_map(length).collect();
        for item in &mut self.items[self.answered..] {
            let mut is_known = true;
            for at in item.places.clone().filter(|at| self.is_open[*at]) {
                self.commands[at].visit_values(&mut |key, access| {
                    is_known &= !matches!(access, Access::Returns) || lengths.contains_key(key);
                });
            }
            if !is_known && item.error.is_none() {
                item.give_up(NoAnswer::NoMajority, false, shared);
            }
        }
        self.lengths = Some(lengths);
    }

    fn take_responses(
        &mut self,
        end: usize,
        response: Option<Response>,
        give_up: impl Fn(&mut Item),
    ) {
        let Self { items, answered, responses, is_open, .. } = self;
        let items = &mut items[*answered..end];
        let valid = items.iter().filter(|item| item.error.is_none());
        let count = valid.flat_map(|item| &is_open[item.places.clone()]).filter(|it| **it).count();
        let (mut each, mut common) = match response {
            Some(Response::All(all)) if count > 1 && all.len() == count => (all.into_iter(), None),
            // It is a single command, or has failed as a whole.
            response => (Vec::new().into_iter(), response),
        };
        let mut has_failures = false;
        for item in items.iter_mut().filter(|item| item.error.is_none()) {
            for at in item.places.clone().filter(|at| is_open[*at]) {
                let response =
                    each.next().or_else(|| if count == 1 { common.take() } else { common.clone() });
                match response.filter(|it| !is_unanswered(it)) {
                    Some(response) => {
                        has_failures |= failure_of(&response).is_some();
                        responses[at] = response;
                    }
                    None => give_up(item),
                }
            }
        }
        let first = self.answered;
        let again = if has_failures { self.to_send_again(end) } else { Vec::new() };
        self.is_open[self.items[first].places.start..self.items[end - 1].places.end].fill(false);
        for at in again {
            self.is_open[at] = true;
        }
        if let Item { answers: Answers::One(answer), places, error: None, .. } =
            &mut self.items[first]
            && let [response] = &self.responses[places.clone()]
            && let Some(next) = answer.next_page(response)
        {
            (self.commands[places.start], self.is_open[places.start]) = (next, true);
        }
    }

    /// Returns the places of the commands that have failed only because of others in their round.
    fn to_send_again(&mut self, end: usize) -> Vec<usize> {
        let round = self.pending(self.answered).take_while(|(number, _)| *number < end);
        let round: Vec<&Item> = round.map(|(_, item)| item).collect();
        if round.len() < 2 {
            return Vec::new();
        }
        let open = |item: &Item| item.places.clone().filter(|at| self.is_open[*at]);
        let failure = |at: &usize| failure_of(&self.responses[*at]);
        let is_refused = |at: &usize| matches!(failure(at), Some(Failure::Full | Failure::NoRoom));
        // A store with a fixed limit also fails single commands for lack of room, but only those that need some.
        if !round
            .iter()
            .flat_map(|item| open(item))
            .any(|at| is_refused(&at) && !self.commands[at].stores())
        {
            // No read can be sent again after a write that follows it.
            let write = self.items[self.answered..end].iter().rfind(|item| item.is_write);
            let reads = round[1..]
                .iter()
                .filter(|it| write.is_none_or(|write| it.places.start >= write.places.end));
            let fits = |item: &&&Item| open(item).all(|at| failure(&at) != Some(Failure::TooLarge));
            return reads.skip_while(fits).flat_map(|item| open(item)).collect();
        }
        let (mut again, mut has_freed, mut is_any_final) = (Vec::new(), false, false);
        for item in round.iter().filter(|item| open(item).any(|at| is_refused(&at))) {
            let stores = self.commands[item.places.clone()].iter().any(Command::stores);
            if stores && !has_freed {
                is_any_final = true;
            } else {
                again.extend(open(item).filter(is_refused));
                has_freed |= item.is_write;
            }
        }
        // The next rounds are shorter. If this one was so already, the same would happen again.
        if mem::replace(&mut self.is_full, true) && !is_any_final { Vec::new() } else { again }
    }
}

// ---- answers ---------------------------------------------------------------------------------

impl Batch {
    /// Writes the answers up to the first item that still needs the store. Returns how many commands they are for.
    pub fn answer(&mut self, writer: &mut Writer, watched: &mut Watched, shared: &Shared) -> usize {
        if self.has_groups != shared.has_groups() {
            self.on_first_join(shared);
        }
        let mut requests = 0;
        while let Some(item) = self.items.get(self.answered).filter(|item| !self.is_pending(item)) {
            let responses = &mut self.responses[item.places.clone()];
            item.write(responses, writer, watched, shared);
            responses.fill(Response::Stored);
            requests += item.requests();
            self.answered += 1;
        }
        if self.answered == self.items.len() {
            self.clear();
        }
        requests
    }

    /// Ends the items that groups can't do as they were made.
    fn on_first_join(&mut self, shared: &Shared) {
        self.has_groups = true;
        for number in self.answered..self.items.len() {
            let is_pending = self.is_pending(&self.items[number]);
            let item = &mut self.items[number];
            let commands = &self.commands[item.places.clone()];
            if item.needs(Needs::SameOrder) {
                item.give_up(NoAnswer::NoMajority, false, shared);
            } else if is_pending && item.needs(Needs::OneMoment) {
                item.error = shared.check_together(&[], commands).err();
            }
        }
    }

    /// Lets all commands that still need the store fail with an error.
    pub fn refuse(&mut self, error: &'static str) {
        self.sent = None;
        for number in self.answered..self.items.len() {
            if self.is_pending(&self.items[number]) {
                self.items[number].error = Some(error);
            }
        }
    }

    fn clear(&mut self) {
        fn emptied<T>(list: &mut Vec<T>) -> Vec<T> {
            list.clear();
            list.shrink_to(KEPT);
            mem::take(list)
        }
        *self = Self {
            items: emptied(&mut self.items),
            commands: emptied(&mut self.commands),
            responses: emptied(&mut self.responses),
            is_open: emptied(&mut self.is_open),
            ..Self::default()
        };
    }
}
