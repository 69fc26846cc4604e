//! Waiters whose database is in another group.
//!
//! Such a waiter stays at its server, and sends its tries from there. But in place of sleeping, it
//! [visits](crate::hub::visits) a server of that group again and again. There it is a *guest*: an
//! ordinary waiter that ends with an answer where another one would try, or time out.

use super::waiter::{Race, State, Waiter};
use super::{Blocking, Waiters};
use crate::hub::operations::{Next, OperationKind, Operations};
use crate::hub::visits::{Answer, Question};
use crate::mailbox::{Notifier, WaiterId};
use kvraft_host::resp::Writer;
use kvraft_store::{MAX_VISIT, Store};
use labrpc::Instant;
use std::time::Duration;

/// After this time, the other waiters look at the keys of a guest that was told to try. Its client
/// may have left, or it may have taken from another key.
const TIME_FOR_TRY: Duration = Duration::from_millis(50);

impl Waiter {
    /// Asks the group of the database when the command is worth a try.
    ///
    /// The first visit of a read with `$` doesn't wait. Otherwise:
    ///
    /// 1. The guest fixes its `$`, and sleeps. The database moves, so the visit gets no answer.
    /// 2. The stream gets an entry. The next visit fixes the `$` anew, and skips that entry.
    pub(super) fn begin_visit(&mut self, now: Instant, operations: &mut Operations) {
        self.state = State::Visiting;
        let lacks_start = self.call.words.iter().any(|word| **word == *b"$");
        let limit = if lacks_start && !self.has_visited { Duration::ZERO } else { MAX_VISIT };
        self.has_visited = true;
        let timeout = self.deadline.map_or(limit, |it| limit.min(it.max(now).since(now)));
        let (call, has_tried, once) = (self.call.clone(), self.has_tried, self.once);
        let question = Question::Wait { call, timeout, has_tried, once }.into_command();
        operations.add(OperationKind::Visit(self.id), Some(self.database), question, None);
    }
}

// At the server of the client.
impl Waiters {
    /// Takes the answer to a visit.
    pub(crate) fn on_visited(
        &mut self,
        id: WaiterId,
        answer: Answer,
        now: Instant,
        operations: &mut Operations,
        notifier: &mut Notifier,
    ) {
        let Some(waiter) = self.all.get_mut(&id) else { return };
        let (words, is_worth_try) = match answer {
            Answer::Try(words) => (words, true),
            Answer::Nothing(words) => (words, false),
            Answer::Messages(_) | Answer::Gap | Answer::Killed(_) => {
                return self.dismiss(id, operations, notifier);
            }
        };
        waiter.call.words = words;
        if is_worth_try {
            waiter.begin_try(operations);
        } else if waiter.deadline.is_none_or(|deadline| now < deadline) {
            waiter.state = State::CatchingUp;
            self.behind.push(id);
        } else if waiter.once.is_some() {
            waiter.begin_last_try(operations);
        } else {
            self.answer(id, notifier, Writer::null_array);
        }
    }

    /// Decides whether to repeat a visit without an answer. If not, disconnects the client.
    pub(crate) fn on_failed_visit(
        &mut self,
        id: WaiterId,
        may_repeat: bool,
        operations: &mut Operations,
        notifier: &mut Notifier,
    ) -> Next {
        if may_repeat && self.all.contains_key(&id) {
            return Next::Repeat;
        }
        self.dismiss(id, operations, notifier);
        Next::End
    }

    /// Lets a waiter whose database isn't served here wait elsewhere.
    pub(super) fn send_on(
        &mut self,
        id: WaiterId,
        now: Instant,
        operations: &mut Operations,
        notifier: &mut Notifier,
    ) {
        let Some(waiter) = self.all.get_mut(&id) else { return };
        self.timers.cancel(waiter);
        if waiter.visit.is_some() {
            self.dismiss(id, operations, notifier);
        } else if waiter.once.is_some() && !waiter.has_tried {
            waiter.begin_try(operations);
        } else {
            waiter.begin_visit(now, operations);
        }
    }

    /// Wakes the waiters whose database has left. Otherwise:
    ///
    /// 1. A client waits, and its database moves. A job is pushed at the new group.
    /// 2. This replica shows no list, so the client sleeps on, or gets null.
    pub(super) fn follow_databases(
        &mut self,
        now: Instant,
        store: &Store,
        operations: &mut Operations,
        notifier: &mut Notifier,
    ) {
        let asleep = self.all.values().filter(|it| it.state == State::Asleep);
        let homeless =
            asleep.filter(|it| !store.serves(it.database) || !store.is_whole(it.database));
        for (id, database) in homeless.map(|it| (it.id, it.database)).collect::<Vec<_>>() {
            if store.is_whole(database) {
                self.send_on(id, now, operations, notifier);
            } else {
                self.dismiss(id, operations, notifier);
            }
        }
    }
}

// At a server of the database's group.
impl Waiters {
    /// Lets the command of a visit wait for `timeout`.
    pub(crate) fn add_guest(
        &mut self,
        visit: u64,
        mut command: Blocking,
        timeout: Duration,
        has_tried: bool,
    ) {
        command.wait.timeout = Some(timeout.min(MAX_VISIT));
        let waiter = self.insert(command);
        waiter.visit = Some(visit);
        waiter.has_tried = has_tried;
    }

    /// Tells the guests that have begun a try to do that themselves.
    pub(super) fn send_back_guests(&mut self, now: Instant, operations: &mut Operations) {
        for id in std::mem::take(&mut operations.trying_guests) {
            let Some(waiter) = self.all.get_mut(&id) else { continue };
            if let Some(Race { queue, .. }) = waiter.race.take() {
                self.shares.on_won(queue, Duration::ZERO, now);
            }
            if !waiter.call.mode.is_read() {
                self.rechecks.extend(waiter.places().map(|place| (now + TIME_FOR_TRY, place)));
            }
            self.answer_guest(id, Answer::Try, operations);
        }
    }

    /// Removes a guest, and sends its words back in an answer.
    pub(super) fn answer_guest(
        &mut self,
        id: WaiterId,
        answer: fn(Vec<labgob::Bytes>) -> Answer,
        operations: &mut Operations,
    ) {
        if let Some(Waiter { visit: Some(visit), call, .. }) = self.remove(id) {
            operations.answer(visit, Some(answer(call.words)));
        }
    }
}
