//! Clients that wait in a blocking command. They stay at their own server: in the log, they would take elements after it has died.
//!
//! A blocking pop is a series of ordinary pops, its *tries*. Each is an entry in the log, so a waiter tries only when its own replica
//! has something for it. Before it sleeps, the replica catches up with the leader. Otherwise:
//!
//! 1. A push is answered, and this replica hasn't applied it yet.
//! 2. A waiter arrives, sees nothing, and gets null at its timeout, although the list never was empty.

use super::errands::{Errands, Purpose, call};
use super::forecast::Forecast;
use crate::answer::{Answer, FORGOTTEN, NO_MAJORITY, SUPERSEDED, UNKNOWN_OUTCOME};
use crate::draft::db::OnDraft;
use crate::draft::host::Host;
use crate::draft::reply::is_null;
use crate::draft::waiting::Wait;
use crate::mailbox::Address;
use crate::mailbox::Once;
use kvraft::rsm::{self, NoAnswer, OnceOp, Outcome, Service};
use kvraft::store::calls::{Call, Mode};
use kvraft::store::{Command, Response, Store, Values};
use labgob::Bytes;
use labrpc::Instant;
use replicated::resp::Writer;
use std::collections::{BTreeMap, BTreeSet};
use std::mem;

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    CatchingUp,
    Asleep,
    Trying,
}

/// A blocking command of a client.
pub struct Blocking {
    pub call: Call,
    pub run: OnDraft,
    pub wait: Wait,
    pub once: Once,
}

struct Waiter {
    /// `None` if it has left during a try, or has been told that the outcome is unknown.
    client: Option<Address>,
    call: Call,
    run: OnDraft,
    wait: Wait,
    once: Once,
    state: State,
    deadline: Option<Instant>,
    has_slept: bool,
    /// Whether a copy of an earlier try may still take effect.
    has_stray_copy: bool,
}

/// The waiters of a server, by ids that grow.
#[derive(Default)]
pub struct Waiters {
    all: BTreeMap<u64, Waiter>,
    last_id: u64,
    new: Vec<u64>,
    /// Those that need the replica to catch up, and those for which it has.
    pub behind: Vec<u64>,
    pub caught_up: Vec<u64>,
    /// Those that have slept, by their keys.
    by_key: BTreeMap<Bytes, BTreeSet<u64>>,
    /// The deadlines of those that sleep.
    deadlines: BTreeSet<(Instant, u64)>,
    /// Keys whose waiters must look at the replica again.
    pub changed: BTreeSet<Bytes>,
    /// Whether any key may have changed.
    pub has_gap: bool,
}

impl Waiter {
    fn begin_try(&mut self, id: u64, errands: &mut Errands) {
        self.state = State::Trying;
        errands.add(Purpose::Try(id), Command::Call(self.call.clone()), self.once);
    }

    fn has_chance(&self, forecast: &Forecast<'_>) -> bool {
        self.wait.keys.iter().any(|key| forecast.may_wake(key, &self.wait))
    }
}

impl Waiters {
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Returns how many clients have found nothing, and wait.
    pub fn blocked(&self) -> usize {
        self.all.values().filter(|it| it.has_slept && it.client.is_some()).count()
    }

    pub fn is_trying(&self) -> bool {
        self.all.values().any(|it| it.state == State::Trying)
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|it| it.0)
    }

    pub fn add(&mut self, client: Address, Blocking { call, run, wait, once }: Blocking) {
        self.last_id += 1;
        client.borrow_mut().blocked_by = Some(self.last_id);
        let (client, state) = (Some(client), State::CatchingUp);
        self.all.insert(
            self.last_id,
            Waiter {
                client,
                call,
                run,
                wait,
                once,
                state,
                deadline: None,
                has_slept: false,
                has_stray_copy: false,
            },
        );
        self.new.push(self.last_id);
    }

    pub fn leave(&mut self, id: u64) {
        match self.all.get_mut(&id) {
            Some(waiter) if waiter.state == State::Trying => waiter.client = None,
            _ => drop(self.remove(id)),
        }
    }

    /// Disconnects all but those with a try under way.
    pub fn disconnect(&mut self, errands: &mut Errands) {
        let idle = self.all.iter().filter(|it| it.1.state != State::Trying);
        for id in idle.map(|it| *it.0).collect::<Vec<_>>() {
            self.remove(id).inspect(|client| errands.disconnect(client));
        }
        self.new.clear();
    }

    fn remove(&mut self, id: u64) -> Option<Address> {
        let waiter = self.all.remove(&id)?;
        waiter.deadline.map(|deadline| self.deadlines.remove(&(deadline, id)));
        for key in waiter.wait.keys.iter().filter(|_| waiter.has_slept) {
            if self.by_key.get_mut(key).is_some_and(|ids| ids.remove(&id) && ids.is_empty()) {
                self.by_key.remove(key);
            }
        }
        waiter.client
    }

    fn answer(&mut self, id: u64, errands: &mut Errands, write: impl FnOnce(&mut Writer)) {
        self.remove(id).inspect(|client| errands.answer(client, write));
    }

    /// Checks the waiters that are new, have caught up, have a changed key, or have timed out. Earlier waiters come first.
    pub fn advance(
        &mut self,
        now: Instant,
        values: &Values,
        host: &Host<'_>,
        errands: &mut Errands,
    ) {
        if self.has_gap
            || !(self.changed.is_empty() && self.caught_up.is_empty() && self.new.is_empty())
        {
            let forecast = &mut Forecast::new(values, host);
            self.wake(forecast, errands);
            for id in mem::take(&mut self.caught_up) {
                self.try_or_sleep(id, forecast, errands);
            }
            for id in mem::take(&mut self.new) {
                let Some(waiter) = self.all.get_mut(&id) else { continue };
                waiter.deadline = waiter.wait.timeout.map(|it| now + it);
                // With `ONCE`, an earlier copy may have a result. A group notes that its consumer is alive.
                if waiter.once.is_some()
                    || waiter.wait.group.is_some()
                    || !waiter.call.mode.is_read() && waiter.has_chance(forecast)
                {
                    waiter.begin_try(id, errands);
                } else {
                    self.behind.push(id);
                }
            }
        }
        while let Some(&(_, id)) = self.deadlines.first().filter(|it| it.0 <= now) {
            self.deadlines.pop_first();
            self.on_deadline(id, &mut Forecast::new(values, host), errands);
        }
    }

    /// Wakes those with `ONCE` for which another copy of the command has taken an element.
    pub fn collect_results(&mut self, replica: &rsm::Once<Store>, errands: &mut Errands) {
        for (&id, waiter) in self.all.iter_mut().filter(|it| it.1.state == State::Asleep) {
            let Some((session, seq)) = waiter.once else { continue };
            if replica
                .known_result(&OnceOp { session, seq, op: call(Vec::new(), Mode::Try) })
                .is_some()
            {
                waiter.deadline.map(|deadline| self.deadlines.remove(&(deadline, id)));
                waiter.begin_try(id, errands);
            }
        }
    }

    /// Begins a try for each element that no try under way will take.
    fn wake(&mut self, forecast: &mut Forecast<'_>, errands: &mut Errands) {
        let has_gap = mem::take(&mut self.has_gap);
        self.changed.extend(self.by_key.keys().take_while(|_| has_gap).cloned());
        let mut served = BTreeSet::new();
        for key in mem::take(&mut self.changed) {
            for &id in self.by_key.get(&key).into_iter().flatten() {
                let waiter = self.all.get_mut(&id).expect("a waiter is in both tables");
                if !forecast.may_wake(&key, &waiter.wait) {
                    if forecast.is_missing(&key) && !has_gap {
                        break;
                    }
                } else if waiter.state != State::CatchingUp
                    && served.insert(id)
                    && forecast.has_reply(waiter.run, &waiter.call.words)
                    && waiter.state == State::Asleep
                {
                    waiter.deadline.map(|deadline| self.deadlines.remove(&(deadline, id)));
                    waiter.begin_try(id, errands);
                }
            }
        }
    }

    fn try_or_sleep(&mut self, id: u64, forecast: &mut Forecast<'_>, errands: &mut Errands) {
        let Some(waiter) = self.all.get_mut(&id) else { return };
        forecast.fix_start(&waiter.wait, &mut waiter.call.words);
        if forecast.has_reply(waiter.run, &waiter.call.words) {
            return waiter.begin_try(id, errands);
        }
        (waiter.state, waiter.has_slept) = (State::Asleep, true);
        self.deadlines.extend(waiter.deadline.map(|deadline| (deadline, id)));
        for key in &waiter.wait.keys {
            self.by_key.entry(key.clone()).or_default().insert(id);
        }
    }

    fn on_deadline(&mut self, id: u64, forecast: &mut Forecast<'_>, errands: &mut Errands) {
        let waiter = self.all.get_mut(&id).expect("it sleeps");
        if waiter.once.is_some() {
            // This uses up the number, so that no late copy of a try takes anything.
            waiter.call.mode = Mode::Write;
        } else if !(waiter.has_chance(forecast)
            && forecast.has_reply(waiter.run, &waiter.call.words))
        {
            return self.answer(id, errands, Writer::null_array);
        }
        // It has left an element to another waiter, whose try may fail.
        waiter.begin_try(id, errands);
    }

    /// Takes the result of a try.
    pub fn on_outcome(
        &mut self,
        id: u64,
        outcome: &Outcome<Response>,
        now: Instant,
        errands: &mut Errands,
    ) {
        let waiter = self.all.get_mut(&id).expect("a waiter stays during its try");
        self.changed.extend(
            waiter
                .wait
                .keys
                .iter()
                .filter(|key| !waiter.call.mode.is_read() && self.by_key.contains_key(*key))
                .cloned(),
        );
        let is_last = match waiter.once {
            Some(_) => matches!(outcome, Outcome::Done(_)),
            None => waiter.deadline.is_some_and(|deadline| deadline <= now),
        };
        // A subscriber in RESP3 can wait too, and may just have been disconnected.
        waiter.client.take_if(|client| client.borrow().is_closed);
        match outcome.reply() {
            Response::Value(Some(reply)) if waiter.client.is_none() => {
                // A client with `ONCE` gets the element when it repeats its command.
                if let Some(words) = waiter.wait.put_back(reply).filter(|_| waiter.once.is_none()) {
                    errands.add(Purpose::PutBack, call(words, Mode::PutBack), None);
                }
                self.remove(id);
            }
            Response::Value(Some(reply)) if is_null(reply) && is_last => {
                self.answer(id, errands, Writer::null_array);
            }
            Response::Value(Some(reply)) if is_null(reply) => {
                waiter.state = State::CatchingUp;
                self.behind.push(id);
            }
            _ if waiter.has_stray_copy && matches!(outcome, Outcome::Refused(_)) => {
                self.answer(id, errands, |writer| writer.error(UNKNOWN_OUTCOME));
            }
            response => self.answer(id, errands, |writer| Answer::write_reply(response, writer)),
        }
    }

    /// Returns whether to repeat a try whose refusal the gateway has hidden. With `ONCE`, each empty try is refused.
    pub fn asks_again(&mut self, id: u64) -> bool {
        let waiter = self.all.get_mut(&id).expect("a waiter stays during its try");
        waiter.has_stray_copy = true;
        waiter.once.is_some() && waiter.client.is_some()
    }

    /// Tells the client that a try has no result. Returns whether to repeat it, to put back what it may have taken.
    pub fn on_no_answer(
        &mut self,
        id: u64,
        why: NoAnswer,
        may_repeat: bool,
        errands: &mut Errands,
    ) -> bool {
        let waiter = self.all.get_mut(&id).expect("a waiter stays during its try");
        let error = match why {
            _ if waiter.call.mode.is_read() => NO_MAJORITY,
            NoAnswer::NoMajority => UNKNOWN_OUTCOME,
            NoAnswer::Superseded => SUPERSEDED,
            NoAnswer::Forgotten => FORGOTTEN,
        };
        waiter.client.take().inspect(|client| errands.answer(client, |writer| writer.error(error)));
        let repeats = may_repeat && waiter.once.is_none() && waiter.wait.can_put_back();
        if !repeats {
            self.remove(id);
            self.has_gap = true;
        }
        repeats
    }
}
