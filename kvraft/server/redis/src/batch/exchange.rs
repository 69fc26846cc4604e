//! Sends the requests of a batch to the store, and takes their responses.

use super::item::{Answers, Item, for_each_call};
use super::packing::{self, Facts, Lengths, Request};
use super::{Batch, Once, RequestKind, Stage};
use crate::answer::{Answer, Offered, failure_of};
use crate::meaning::{NEEDS_SCRIPT, is_unanswered};
use crate::shared::Shared;
use crate::units;
use kvraft_engine::NoAnswer;
use kvraft_host::NodeInfo;
use kvraft_host::resp::ErrorReply;
use kvraft_store::group::UNANSWERED;
use kvraft_store::{Access, PinRefusal, describe_route, large};
use kvraft_store::{Command, Failure, MAX_COMMAND, Response};
use labgob::Bytes;
use std::collections::BTreeSet;
use std::{mem, slice};

/// How many items a request to a database with a limit has, at most. The leader may leave some of
/// them undone, and they are sent again.
const MAX_MARKED: usize = 1_024;

impl Batch {
    pub(super) fn is_pending(&self, item: &Item) -> bool {
        item.error.is_none() && self.commands.is_any_open(item.places.clone())
    }

    /// Iterates over the items from this one on that still need the store, with their numbers.
    fn pending(&self, first: usize) -> impl Iterator<Item = (usize, &Item)> {
        (first..).zip(&self.items[first..]).filter(|(_, item)| self.is_pending(item))
    }

    /// Begins the next request, and returns it. The first unanswered item must need the store.
    pub(crate) fn begin_request(
        &mut self,
        node: &dyn NodeInfo,
        shared: &Shared,
        database: u8,
        is_resp3: bool,
    ) -> Command {
        let first = self.answered;
        let used_level = node.level();
        // All commands of a further database have the same level.
        let level = if database == 0 { used_level } else { used_level.max(large::LEVEL) };
        let is_first_request = self.is_collecting();
        let mut kind = match self.stage {
            Stage::Between { next: RequestKind::LongRead } => RequestKind::LongRead,
            _ => RequestKind::Packed,
        };

        let mut end = self.items.len();
        if kind == RequestKind::LongRead {
            end = first + 1;
        } else if self.may_split && first + 1 < end {
            let facts = Facts { lengths: None, level, is_full: self.is_full };
            if is_first_request && let Some(request) = self.maybe_ask_for_lengths(facts) {
                return request.in_database(database);
            }
            let facts = Facts { lengths: self.lengths.as_ref(), ..facts };
            end = self.end_of_request(first, facts);
            if shared.selected_quota().is_some() {
                end = end.min(first + MAX_MARKED);
            }
        }
        if self.once.is_some() {
            // If the leader had to ask for the text, that would use up the number.
            self.items[first].add_scripts(&mut self.commands);
        }

        let (mut command, count) = self.command(end, node, shared, database);
        if is_resp3 && (self.has_call || self.has_offer) {
            for_each_call(slice::from_mut(&mut command), &mut |call| call.is_resp3 = true);
        }
        if let Some(lengths) = &mut self.lengths {
            packing::grow(lengths, &command);
        }
        if count > 1 && shared.selected_quota().is_some() && self.mark_units(&mut command, end) {
            kind = RequestKind::Marked;
        }
        let is_long = self.size > shared.large_request.get();
        if kind == RequestKind::LongRead || (is_long && self.may_be_large(shared)) {
            command = Command::Large(Box::new(command));
        }
        let command = command.in_database(database);
        self.stage = Stage::Sent { kind, end, count, needs_upgrade: command.level() > used_level };
        match self.once {
            // Without groups, a write stays in this cluster anyway.
            Some(Once { pin: Some(pin), .. })
                if pin.group.is_some() || node.host().has_groups() =>
            {
                pin.attach(command)
            }
            _ => command,
        }
    }

    /// Adds a marker to the request for the items before `end`, if a limit may refuse some of them.
    /// Returns whether it has.
    fn mark_units(&self, request: &mut Command, end: usize) -> bool {
        let items = self.items[self.answered..end].iter().filter(|item| self.is_pending(item));
        let lengths: Vec<usize> = items.map(|item| self.open(item).count()).collect();
        if lengths.len() < 2 || !request.stores() {
            return false;
        }
        let marker = units::marker(&lengths);
        if request.size() + marker.size() <= MAX_COMMAND
            && let Command::All(commands) = request
        {
            commands.push(marker);
            return true;
        }
        false
    }

    /// Returns whether the leader can run the batch beyond the store's fixed limits. It can't give
    /// versions to keys then.
    fn may_be_large(&self, shared: &Shared) -> bool {
        shared.limits().has_options() && !matches!(self.commands[..], [Command::Watch { .. }, ..])
    }

    /// Returns a request for the lengths of the values that the batch returns, if that saves
    /// others. Otherwise, these lengths count as unknown.
    fn maybe_ask_for_lengths(&mut self, facts: Facts<'_>) -> Option<Command> {
        let keys = self.returned_keys();
        if keys.is_empty() {
            return None;
        }
        let unknown = Lengths::new();
        if !self.needs_lengths(Facts { lengths: Some(&unknown), ..facts }) {
            self.lengths = Some(unknown);
            return None;
        }
        let keys: BTreeSet<Bytes> = keys.into_iter().cloned().collect();
        let request = keys.iter().map(|key| Command::Length { key: key.clone() }).collect();
        self.stage = Stage::Measuring(keys);
        Some(Command::All(request))
    }

    /// Returns whether it pays to ask for the lengths, which is a request too. It does for `GET a`,
    /// `SET b`, `GET c`, which take three requests without them, and doesn't for `GET a`, `SET b`.
    fn needs_lengths(&self, facts: Facts<'_>) -> bool {
        let after_two =
            |facts| self.end_of_request(self.end_of_request(self.answered, facts), facts);
        after_two(facts) < after_two(Facts { lengths: None, ..facts })
    }

    /// Returns the keys whose lengths decide which items can share a request.
    fn returned_keys(&self) -> Vec<&Bytes> {
        let mut keys = Vec::new();
        if self.pending(self.answered).any(|(_, item)| item.is_write) {
            for (_, item) in self.pending(self.answered) {
                for command in &self.commands[item.places.clone()] {
                    command.visit_values(&mut |key, access| {
                        if matches!(access, Access::Returns) {
                            keys.push(key);
                        }
                    });
                }
            }
        }
        keys
    }

    /// Returns the first item that doesn't belong to the request that begins with this one.
    fn end_of_request(&self, first: usize, facts: Facts<'_>) -> usize {
        let mut request = Request::default();
        for (number, item) in self.pending(first) {
            if !request.add(item, &self.commands[item.places.clone()], facts) {
                return number;
            }
        }
        self.items.len()
    }

    /// Returns one command for the open commands of the items before `end`, and their number.
    fn command(
        &mut self,
        end: usize,
        node: &dyn NodeInfo,
        shared: &Shared,
        database: u8,
    ) -> (Command, usize) {
        if let Item { answers: Answers::One(answer), places, .. } = &mut self.items[self.answered]
            && let [command] = &mut self.commands[places.clone()]
        {
            answer.begin(command, node, shared, database);
            if end == self.answered + 1 {
                return (command.clone(), 1);
            }
        }
        let mut commands = Vec::with_capacity(end - self.answered);
        for item in self.items[self.answered..end].iter().filter(|item| item.error.is_none()) {
            for at in self.commands.open_in(item.places.clone()) {
                commands.push(self.commands[at].clone());
            }
        }
        let count = commands.len();
        (if count == 1 { commands.remove(0) } else { Command::All(commands) }, count)
    }

    /// Takes the result of the request under way.
    pub(crate) fn finish_request(
        &mut self,
        mut result: Result<Response, NoAnswer>,
        shared: &Shared,
    ) {
        let ended = mem::replace(&mut self.stage, Stage::Between { next: RequestKind::Packed });
        if result.as_ref().is_ok_and(is_unanswered) {
            return self.on_unrouted(&ended, shared);
        }
        if self.once.is_some()
            && let Some(refusal) = result.as_ref().ok().and_then(PinRefusal::of)
        {
            return self.on_refused_pin(refusal);
        }
        let (kind, mut end, mut count, needs_upgrade) = match ended {
            Stage::Measuring(keys) => return self.take_lengths(keys, result, shared),
            Stage::Sent { kind, end, count, needs_upgrade } => (kind, end, count, needs_upgrade),
            Stage::Collecting | Stage::Between { .. } => panic!("no command is under way"),
        };
        if self.once.is_some_and(|it| it.has_two_forms)
            && let Ok(response) = &result
        {
            count = self.adopt_form_of(response);
        } else if (self.has_call || kind == RequestKind::Marked)
            && let Ok(response) = &mut result
        {
            (end, count) = self.shorten(end, count, response);
            if count == 0 {
                // The leader lacks a script, so the request is sent again with its text.
                self.stage = Stage::Between { next: kind };
                return;
            }
        }
        let places = self.items[self.answered].places.start..self.items[end - 1].places.end;
        let is_whole = count == places.len();
        let is_plain = |it: &Response| !matches!(it, Response::Failed(_) | Response::All(_));
        let mut again = Vec::new();
        match result {
            // The first two arms are the usual cases, in which nothing has to be repeated.
            Ok(response) if is_whole && count == 1 && is_plain(&response) => {
                self.commands.responses_mut()[places.start] = response;
            }
            Ok(Response::All(mut all))
                if is_whole && count > 1 && all.len() == count && all.iter().all(is_plain) =>
            {
                self.commands.responses_mut()[places.clone()].swap_with_slice(&mut all);
            }
            result => {
                let why = result.as_ref().err().copied().unwrap_or(NoAnswer::NoMajority);
                let responses = match result.unwrap_or(UNANSWERED) {
                    Response::All(all) if count > 1 && all.len() == count => all,
                    // It is a single command, or has failed as a whole.
                    response => vec![response; count],
                };
                self.take_responses(end, responses, |item| {
                    item.give_up(why, needs_upgrade, shared);
                });
                again = if kind != RequestKind::LongRead && self.begins_with_long_read(end, shared)
                {
                    self.stage = Stage::Between { next: RequestKind::LongRead };
                    self.commands.open_in(places.clone()).collect()
                } else {
                    self.choose_repeats(end)
                };
            }
        }
        self.commands.close(places);
        for at in again {
            self.commands.reopen(at);
        }
        self.maybe_ask_for_next_page(shared);
    }

    /// Ends the only item with an error.
    #[cold]
    fn on_refused_pin(&mut self, refusal: PinRefusal) {
        let error = match refusal {
            PinRefusal::Moved(slots, number, owner) => {
                ErrorReply::Reroute.with(&[&describe_route(slots, number, owner)])
            }
            PinRefusal::WrongSlot(slot) => ErrorReply::WrongSlot.with(&[&slot.to_string()]),
            PinRefusal::NotSent => ErrorReply::NotSent.text().into(),
        };
        self.items[0].answers = Answers::One(Answer::Refused(error));
        self.items[0].places = 0..0;
    }

    /// Takes [`UNANSWERED`] as the whole response, which means that none of the commands is done.
    /// The request has left before this server knew of the groups, or the leader can't run it.
    #[cold]
    fn on_unrouted(&mut self, ended: &Stage, shared: &Shared) {
        match *ended {
            // The next request has a route, and the router never returns this response.
            Stage::Sent { kind, .. } if shared.has_groups() => {
                self.stage = Stage::Between { next: kind };
            }
            Stage::Sent { end, .. } => self.refuse_before(end, ErrorReply::JustJoined.text()),
            Stage::Measuring(_) => self.lengths = Some(Lengths::new()),
            Stage::Collecting | Stage::Between { .. } => panic!("no command is under way"),
        }
    }

    /// Returns whether a request has only read, and the response to its first item didn't fit.
    fn begins_with_long_read(&self, end: usize, shared: &Shared) -> bool {
        let items = &self.items[self.answered..end];
        let is_too_large = |at: usize| self.failure(at) == Some(Failure::TooLarge);
        let is_read = |item: &Item| self.commands[item.places.clone()].iter().all(Command::is_read);
        self.open(&items[0]).any(is_too_large)
            && self.size <= MAX_COMMAND
            && items.iter().all(is_read)
            && shared.limits().has_options()
    }

    /// Lets the only item expect the form that its response has. Returns its number of commands.
    ///
    /// 1. A server that knows of no collections sends `ONCE … GETDEL` in both forms. It is done.
    /// 2. The client repeats it at another server, which sends only the call.
    /// 3. The store remembers the first response, which has three parts instead of one.
    fn adopt_form_of(&mut self, response: &Response) -> usize {
        // The store remembers no response to a read, such as the plain form of `GETEX key`.
        if self.commands.iter().all(Command::is_read) {
            return self.commands.len();
        }
        let answer = match response {
            Response::Value(Some(_)) => Answer::Call(None),
            Response::All(parts) if parts.len() == 2 => Answer::First,
            Response::All(parts) if parts.len() == 3 => {
                let both = Offered { by_leader: Answer::Call(None), plain: Answer::First };
                Answer::Offered(Box::new(both))
            }
            _ => return self.commands.len(),
        };
        let count = answer.needs().responses;
        self.items[0].answers = Answers::One(answer);
        self.items[0].places = 0..count;
        self.commands.expect_responses(count);
        count
    }

    /// Opens the first item again if its answer needs another page, as that to `KEYS` does.
    fn maybe_ask_for_next_page(&mut self, shared: &Shared) {
        let item = &mut self.items[self.answered];
        if item.error.is_none()
            && let Answers::One(answer) = &mut item.answers
            && let [response] = &self.commands.responses()[item.places.clone()]
            && let Some(next) = answer.next_page(response, shared)
        {
            self.commands[item.places.start] = next;
            self.commands.reopen(item.places.start);
        }
    }

    /// Returns the end of the items that the leader has run, and the number of their commands.
    /// Changes the response as if only these had been sent.
    fn shorten(&mut self, end: usize, sent: usize, response: &mut Response) -> (usize, usize) {
        let responses = match &*response {
            one if sent == 1 => slice::from_ref(one),
            Response::All(all) if !all.is_empty() => all,
            _ => return (end, sent),
        };
        let (mut next, mut count) = (self.answered, 0);
        while next < end && count < responses.len() {
            let item = &self.items[next];
            if self.is_pending(item) {
                if item.has_call
                    && responses[count] == NEEDS_SCRIPT
                    && item.add_scripts(&mut self.commands)
                {
                    break;
                }
                count += self.open(item).count();
            }
            next += 1;
        }
        match response {
            Response::All(all) if sent > 1 && count == 1 => *response = all.swap_remove(0),
            Response::All(all) if sent > 1 => all.truncate(count),
            _ => {}
        }
        (next, count)
    }

    /// A command whose value can't be measured fails at once, and so do all if the only group of a
    /// whole database doesn't answer. Otherwise they would wait as long again.
    fn take_lengths(
        &mut self,
        keys: BTreeSet<Bytes>,
        result: Result<Response, NoAnswer>,
        shared: &Shared,
    ) {
        let is_all_down = result.is_err() && !shared.is_split();
        let responses =
            if let Ok(Response::All(responses)) = result { responses } else { Vec::new() };
        let length = |(key, response)| match response {
            Response::Integer(length) => Some((key, usize::try_from(length).ok()?)),
            other => (other == Response::WRONG_TYPE).then_some((key, 0)),
        };
        let lengths: Lengths = keys.into_iter().zip(responses).filter_map(length).collect();
        for item in &mut self.items[self.answered..] {
            let mut is_known = !is_all_down || item.places.is_empty();
            for at in self.commands.open_in(item.places.clone()) {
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

    /// Takes a response for each open command of the items before `end`.
    fn take_responses(
        &mut self,
        end: usize,
        responses: Vec<Response>,
        give_up: impl Fn(&mut Item),
    ) {
        let mut responses = responses.into_iter();
        for item in self.items[self.answered..end].iter_mut().filter(|item| item.error.is_none()) {
            let open = self.commands.open_responses(item.places.clone());
            for (place, response) in open.zip(&mut responses) {
                if is_unanswered(&response) {
                    give_up(item);
                }
                *place = response;
            }
        }
    }

    /// Returns the places of the commands that have failed only because of others in their request.
    fn choose_repeats(&mut self, end: usize) -> Vec<usize> {
        let request = self.pending(self.answered).take_while(|(number, _)| *number < end);
        let request: Vec<&Item> = request.map(|(_, item)| item).collect();
        if request.len() < 2 {
            return Vec::new();
        }
        // A store with a fixed limit also fails single commands for lack of room, but only those
        // that need some.
        if request.iter().flat_map(|item| self.refused(item)).all(|at| self.commands[at].stores()) {
            return self.crowded_out(&request[1..], end);
        }
        let again = self.refused_for_others(&request);
        self.is_full = true;
        again
    }

    fn failure(&self, at: usize) -> Option<Failure> {
        failure_of(&self.commands.responses()[at])
    }

    fn open(&self, item: &Item) -> impl Iterator<Item = usize> {
        self.commands.open_in(item.places.clone())
    }

    /// Iterates over the places of an item's commands that the store has refused for lack of room.
    fn refused(&self, item: &Item) -> impl Iterator<Item = usize> {
        self.open(item)
            .filter(|at| matches!(self.failure(*at), Some(Failure::Full | Failure::NoRoom)))
    }

    /// Returns the places of the reads from the first one on that didn't fit into the response. A
    /// read can't be sent again if a write follows it.
    fn crowded_out(&self, items: &[&Item], end: usize) -> Vec<usize> {
        let write = self.items[self.answered..end].iter().rfind(|item| item.is_write);
        let reads =
            items.iter().filter(|it| write.is_none_or(|write| it.places.start >= write.places.end));
        let fits = |at: usize| self.failure(at) != Some(Failure::TooLarge);
        reads
            .skip_while(|item| self.open(item).all(fits))
            .flat_map(|item| self.open(item))
            .collect()
    }

    /// Returns the places of the refused commands that need no room, or come after a deletion.
    fn refused_for_others(&self, request: &[&Item]) -> Vec<usize> {
        let mut again = Vec::new();
        let mut has_freed = false;
        let mut is_any_final = false;
        for item in request.iter().filter(|item| self.refused(item).next().is_some()) {
            let stores = self.commands[item.places.clone()].iter().any(Command::stores);
            if stores && !has_freed {
                is_any_final = true;
            } else {
                again.extend(self.refused(item));
                has_freed |= item.is_write;
            }
        }
        // After the first refusal, requests are shorter. If this one was so already, the same would
        // happen again.
        if self.is_full && !is_any_final { Vec::new() } else { again }
    }
}
