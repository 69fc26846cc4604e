//! Records the answers that the clients get, and checks them.

use super::{Call, Clients, Kind, Stage};
use crate::store::group_cluster::Answer;
use crate::store::group_cluster::history::{check_pair, keys_of, scan_of_pair};
use crate::store::group_cluster::model::Op;
use crate::{Failure, Outcome};
use kvraft::rsm::Outcome::{Done, Refused};
use kvraft_engine::NoAnswer;
use kvraft_engine::slots::{Slot, slot_of};
use kvraft_store::Failure::{Full, NoRoom};
use kvraft_store::group::UNANSWERED;
use kvraft_store::{Command, Response};
use labgob::Bytes;
use labrpc::{NodeId, SimTime};
use linearizability::{DEFAULT_LIMIT, Operation};
use std::ops::Range;

/// Unless the check is [exact](Clients::is_exact), it ends after this many positions, without a result. Few histories take so
/// long, and there are many others.
const SHORT_LIMIT: u64 = 50_000;

impl Clients {
    /// Notes that the keys of some slots are destroyed.
    pub(crate) fn on_loss(&mut self, slots: Vec<Range<Slot>>) {
        self.lost_slots.extend(slots);
        for pair in 0..self.pairs.len() {
            if !self.pairs[pair].is_empty() && self.is_lost(&keys_of(pair)[0]) {
                self.lost_pairs.push(pair);
            }
        }
    }

    /// Returns whether the slot of a key was destroyed.
    pub(crate) fn is_lost(&self, key: &[u8]) -> bool {
        self.lost_slots.iter().any(|slots| slots.contains(&slot_of(key)))
    }

    /// Iterates over the first keys that the store must still have.
    fn lasting_keys(&self) -> impl Iterator<Item = &Bytes> {
        self.first_keys.iter().filter(|key| self.clears.is_empty() && !self.is_lost(key))
    }

    /// Returns whether each history must be decided, and a write of a forgotten session must not take effect after its answer.
    fn is_exact(&self) -> bool {
        self.alone.is_some_and(|it| !it.is_varied)
    }

    /// Notes the time of a step, and fails if an answer in it was wrong.
    pub(crate) fn after_step(&mut self, now: SimTime) -> Outcome {
        self.moments.resize(self.clock as usize, now);
        self.failure.take().map_or(Ok(()), Err)
    }

    /// Records a server's answer to a command. Returns the next command of a scan.
    pub(in crate::store::group_cluster) fn finish(
        &mut self,
        server: NodeId,
        call: Call,
        answer: Answer,
    ) -> Option<Call> {
        let no_room = Refused(Response::Failed(NoRoom));
        if self.stage == Stage::LastWrites && answer.as_ref().is_ok_and(|it| *it != no_room) {
            self.servers.entry(server).or_default().last_writes += 1;
        }
        let is_only_copy = call.once.is_none() || self.on_answer_to_repeater(&call, &answer);
        let Ok(Done(response)) = answer else {
            // With groups, the command can still be done, whatever the answer is.
            if let (Kind::Pairs(parts), Some(_)) = (&call.kind, self.alone) {
                for (pair, (place, _)) in parts {
                    self.finish_without_result(*pair, *place, &answer, is_only_copy);
                }
            }
            return matches!(call.kind, Kind::Scan(_)).then_some(call);
        };
        (self.clock, self.answered) = (self.clock + 1, self.answered + 1);
        match (call.kind, response) {
            (Kind::Pairs(parts), response) => {
                let commands: usize = parts.values().map(|(_, places)| places.len()).sum();
                let responses = match response {
                    Response::All(all) if commands > 1 => all,
                    response => vec![response],
                };
                for (pair, (operation, places)) in parts {
                    let own = places.iter().map(|it| responses[*it].clone()).collect();
                    self.finish_operation(pair, operation, own);
                }
            }
            (Kind::Count, Response::Integer(count)) => self.check_count(count),
            (Kind::Scan(seen), Response::Keys { keys, is_last }) => {
                return self.next_page(call.command, seen, &keys, is_last);
            }
            (Kind::AtomicScan(began), response) => {
                self.record_scan(began, &call.command, &response);
            }
            (Kind::Clear(place), Response::Stored) => {
                self.clears[place].end = Some((self.clock, Ok(Vec::new())));
            }
            (Kind::Clear(_), Response::Failed(_)) => {}
            (_, response) => panic!("{:?} returned {response:?}", call.command),
        }
        None
    }

    /// Lets a repeater decide how many more copies it sends. Returns whether the call is the only copy that it has sent.
    fn on_answer_to_repeater(&mut self, call: &Call, answer: &Answer) -> bool {
        let mut repeaters = self.repeaters.iter_mut();
        let repeater = repeaters.find(|it| it.call.as_ref().is_some_and(|it| it.once == call.once));
        let Some(repeater) = repeater else { return false };
        let is_only_copy = repeater.copies_sent == 1;
        match answer {
            Err(NoAnswer::NoMajority) => {}
            Err(NoAnswer::Superseded) => panic!("{:?} is the latest number", call.once),
            Err(NoAnswer::Forgotten) => (repeater.session, repeater.copies_left) = (None, 0),
            Ok(_) if self.alone.is_none() => repeater.copies_left = repeater.copies_left.min(1),
            // An earlier copy may still take effect.
            Ok(Refused(_)) if !is_only_copy && self.stage != Stage::Over => {}
            Ok(_) => repeater.copies_left = 0,
        }
        is_only_copy
    }

    /// Records that a cluster on its own has refused a command, or has forgotten its session.
    fn finish_without_result(
        &mut self,
        pair: usize,
        place: usize,
        answer: &Answer,
        is_only_copy: bool,
    ) {
        let is_exact = self.is_exact();
        let operation = &mut self.pairs[pair][place];
        match answer {
            // It must have no effect.
            Ok(Refused(_)) if is_only_copy => operation.op = Op::Commands(0, Vec::new()),
            Err(NoAnswer::Forgotten) if is_exact && operation.end.is_none() => {
                self.clock += 1;
                operation.end = Some((self.clock, Err(NoAnswer::Forgotten)));
            }
            _ => {}
        }
    }

    fn finish_operation(&mut self, pair: usize, place: usize, mut responses: Vec<Response>) {
        let is_unknown = |it: &Response| {
            let refused = [UNANSWERED, Response::Failed(Full), Response::Failed(NoRoom)];
            refused.contains(it) || matches!(it, Response::All(all) if refused.contains(&all[0]))
        };
        if self.alone.is_none() && responses.iter().any(is_unknown) {
            return;
        }
        let operation = &mut self.pairs[pair][place];
        match (&operation.op, &responses[0]) {
            (Op::Commands(_, commands), _) => {
                if operation.end.is_none() {
                    self.writes += commands.iter().filter(|it| needs_space(it)).count();
                }
                // The model only knows whether a key expires.
                for both in commands.iter().zip(&mut responses) {
                    if let (Command::TimeLeft { .. }, Response::Integer(left @ 0..)) = both {
                        *left = 0;
                    }
                }
            }
            (Op::Watch(number), Response::Integer(version)) => {
                self.watched.push((pair, *number, *version));
            }
            _ => {}
        }
        let (_, first) = operation.end.get_or_insert_with(|| (self.clock, Ok(responses.clone())));
        // A repeated read is done again.
        let differs = first.as_ref().is_ok_and(|first| *first != responses);
        if differs && !operation.op.is_read() && !self.lost_pairs.contains(&pair) {
            let facts =
                format!("{:?} returned {first:?}, and its copy {responses:?}", operation.op);
            self.failure = Some(Failure::new("linearizability", facts));
        }
    }

    fn check_count(&mut self, count: i64) {
        let least = self.lasting_keys().count();
        let most = self.first_keys.len() + 2 * self.pairs.len();
        if !usize::try_from(count).is_ok_and(|count| (least..=most).contains(&count)) {
            let facts = format!("the store has {least} to {most} keys, but counts {count}");
            self.failure = Some(Failure::new("count", facts));
        }
    }

    /// Adds a scan to the history of each pair.
    fn record_scan(&mut self, began: u64, scan: &Command, response: &Response) {
        for (pair, history) in self.pairs.iter_mut().enumerate() {
            match scan_of_pair(pair, scan, response) {
                Ok((commands, responses)) => {
                    let op = Op::Commands(began, commands);
                    history.push(Operation::completed(began, op, began, self.clock, Ok(responses)));
                }
                Err(failure) => self.failure = Some(failure),
            }
        }
    }

    fn next_page(
        &mut self,
        mut command: Command,
        mut seen: Vec<Bytes>,
        page: &[Bytes],
        is_last: bool,
    ) -> Option<Call> {
        seen.extend(page.iter().filter(|key| self.first_keys.binary_search(key).is_ok()).cloned());
        if let (Command::Scan { after, .. }, false) = (&mut command, is_last) {
            *after = Some(page.last().expect("only the last page may be empty").clone());
            return Some(Call { command, once: None, kind: Kind::Scan(seen) });
        }
        seen.sort_unstable();
        let doubled = seen.windows(2).find(|it| it[0] == it[1]).map(|it| (&it[0], "twice"));
        let missed = self.lasting_keys().find(|key| seen.binary_search(key).is_err());
        let missed = missed.map(|key| (key, "never"));
        if let Some((key, times)) = doubled.or(missed) {
            let facts = format!("no client has changed {key:?}, but a scan returned it {times}");
            self.failure = Some(Failure::new("scan", facts));
        }
        None
    }

    /// Checks the histories, except those of lost pairs. Returns how many of them were too hard.
    pub(crate) fn check(&self) -> Outcome<u64> {
        let limit = if self.is_exact() { DEFAULT_LIMIT } else { SHORT_LIMIT };
        let mut too_hard = 0;
        for pair in (0..self.pairs.len()).filter(|it| !self.lost_pairs.contains(it)) {
            let history = [&self.pairs[pair][..], &self.clears].concat();
            match check_pair(pair, history, &self.moments, self.workload.max_drift_ppm, limit)? {
                Some(undecided) if self.is_exact() => return Err(Failure::undecided(&undecided)),
                Some(_) => too_hard += 1,
                None => {}
            }
        }
        Ok(too_hard)
    }
}

fn needs_space(command: &Command) -> bool {
    use Command::{All, Delete, Expire, When};
    !command.is_read() && !matches!(command, All(_) | When { .. } | Delete { .. } | Expire { .. })
}
