//! Clients that wait in a blocking command.
//!
//! They stay at their own server: in the log, they would take elements after it has died. A
//! blocking pop is a series of ordinary pops, its *tries*. Each is an entry in the log, so a waiter
//! tries only when a [`DryRun`] on its own replica finds something for it.
//!
//! | state | ends when | next state |
//! |---|---|---|
//! | catching up | the replica has caught up | trying if it has an element, otherwise asleep |
//! | asleep | a key changes, or the timeout passes | trying, or the client gets null |
//! | trying | the leader answers | the client gets the reply; after null, catching up |
//! | [visiting](guests) | another group answers | trying, visiting, or the client gets null |
//!
//! Before a waiter sleeps, the replica catches up with the leader. Otherwise:
//!
//! 1. A push is answered, and this replica hasn't applied it yet.
//! 2. A waiter arrives, sees nothing, and gets null at its timeout, although the list was never
//!    empty.
//!
//! Only a waiter that sleeps can time out. Otherwise:
//!
//! 1. A try is committed. Before its reply arrives, the timeout passes, and the client gets null.
//! 2. The element has left the list, and no client has it.

mod guests;
mod tries;
mod waiter;

use super::dry_run::DryRun;
use super::operations::{Operations, call};
use super::shares::{Place, Shares};
use super::visits::Answer;
use crate::draft::db::OnDraft;
use crate::draft::host::Host;
use crate::draft::waiting::Wait;
use crate::mailbox::{Blocker, Notifier, OnceId, SharedMailbox, WaiterId};
use kvraft_engine::{Hosted, OnceOp};
use kvraft_host::resp::Writer;
use kvraft_store::Store;
use kvraft_store::calls::{Call, Mode};
use labrpc::Instant;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;
use waiter::{Race, State, Timers, Waiter};

/// A blocking command of a client.
pub(crate) struct Blocking {
    pub database: u8,
    /// What each try sends to the leader.
    pub call: Call,
    /// The function of the command, for dry runs.
    pub run: OnDraft,
    pub wait: Wait,
    pub once: Option<OnceId>,
}

/// The waiters of a server. The lists of ids may still name waiters that have left.
#[derive(Default)]
pub(crate) struct Waiters {
    all: BTreeMap<WaiterId, Waiter>,
    /// Those whose clients have just left during a try.
    pub to_withdraw: BTreeSet<WaiterId>,
    last_id: WaiterId,
    /// The waiters that have come since the last step.
    new: Vec<WaiterId>,
    /// The waiters that need the next catch-up.
    behind: Vec<WaiterId>,
    /// The waiters whose catch-up has ended since the last step.
    caught_up: Vec<WaiterId>,
    /// The waiters that have slept, by their keys. They keep their place during later tries.
    by_key: BTreeMap<Place, BTreeSet<WaiterId>>,
    timers: Timers,
    /// The keys whose waiters must look at the replica again.
    changed: BTreeSet<Place>,
    /// Whether any key may have changed.
    must_check_all: bool,
    shares: Shares,
    /// The waiters that have caught up during a hold. They must not overtake those that are held.
    deferred: Vec<WaiterId>,
    /// Keys that count as changed at a later time, in the order of time.
    rechecks: VecDeque<(Instant, Place)>,
}

impl Waiters {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Returns how many clients have found nothing, and wait.
    pub(crate) fn blocked(&self) -> usize {
        let with_client = self.all.values().filter(|it| it.client.is_some());
        with_client.filter(|it| it.has_slept || it.state == State::Visiting).count()
    }

    pub(crate) fn count_in(&self, database: u8) -> usize {
        self.all.values().filter(|it| it.database == database && it.client.is_some()).count()
    }

    pub(crate) fn is_trying(&self) -> bool {
        self.all.values().any(|it| it.state == State::Trying)
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let recheck = self.rechecks.front().map(|(at, _)| *at);
        [self.timers.next_deadline(), self.shares.next_deadline(), recheck]
            .into_iter()
            .flatten()
            .min()
    }

    /// Sets how many servers the cluster has.
    pub(crate) fn set_servers(&mut self, servers: usize) {
        self.shares.other_servers = servers.saturating_sub(1);
    }

    pub(crate) fn add(&mut self, client: SharedMailbox, command: Blocking) {
        let waiter = self.insert(command);
        client.borrow_mut().blocked_by = Some(Blocker::Waiter(waiter.id));
        waiter.client = Some(client);
    }

    fn insert(&mut self, command: Blocking) -> &mut Waiter {
        let Blocking { database, call, run, wait, once } = command;
        self.last_id += 1;
        let id = self.last_id;
        let waiter = Waiter {
            id,
            client: None,
            visit: None,
            database,
            call,
            run,
            wait,
            once,
            state: State::CatchingUp,
            deadline: None,
            has_slept: false,
            has_tried: false,
            has_visited: false,
            was_deferred: false,
            race: None,
            has_duplicate_in_flight: false,
        };
        self.new.push(id);
        self.all.entry(id).or_insert(waiter)
    }

    /// Notes that a client has left. A try under way is withdrawn. It may have started already, so
    /// its waiter stays, to put back what the try gets.
    pub(crate) fn leave(&mut self, id: WaiterId) {
        let Some(waiter) = self.all.get_mut(&id) else { return };
        if waiter.state == State::Trying {
            waiter.client = None;
            self.to_withdraw.insert(id);
        } else {
            self.remove(id);
        }
    }

    /// Disconnects all waiters but those with a try under way.
    pub(crate) fn disconnect(&mut self, operations: &mut Operations, notifier: &mut Notifier) {
        let idle = self.all.values().filter(|it| it.state != State::Trying);
        let idle: Vec<WaiterId> = idle.map(|it| it.id).collect();
        for id in idle {
            self.dismiss(id, operations, notifier);
        }
        self.new.clear();
    }

    /// Removes a waiter without an answer. Its client, or the server of a guest, has to try again.
    fn dismiss(&mut self, id: WaiterId, operations: &mut Operations, notifier: &mut Notifier) {
        match self.remove(id) {
            Some(Waiter { client: Some(client), .. }) => notifier.disconnect(&client),
            Some(Waiter { visit: Some(visit), .. }) => operations.answer(visit, None),
            _ => {}
        }
    }

    /// Lets the waiters of these keys look at the replica again.
    pub(crate) fn on_changed(&mut self, mut keys: BTreeSet<Place>) {
        self.changed.append(&mut keys);
    }

    /// Lets all waiters look at the replica again, because it isn't known which keys have changed.
    pub(crate) fn check_all(&mut self) {
        self.must_check_all = true;
    }

    pub(crate) fn needs_catch_up(&self) -> bool {
        !self.behind.is_empty()
    }

    /// Returns the waiters for a catch-up that begins now.
    pub(crate) fn take_behind(&mut self) -> Vec<WaiterId> {
        mem::take(&mut self.behind)
    }

    pub(crate) fn on_caught_up(&mut self, waiters: Vec<WaiterId>) {
        self.caught_up.extend(waiters);
    }

    /// Wakes the waiters with `ONCE` for which the store has a result. Otherwise:
    ///
    /// 1. A client sends a pop through one server, loses the connection, and repeats it here.
    /// 2. An element arrives, and the first server's try takes it under the client's number.
    /// 3. This replica shows an empty list. The client sleeps, although its command has a result.
    ///
    /// It looks at every waiter, so it does nothing unless [all are checked](Self::check_all).
    pub(crate) fn wake_finished_copies(
        &mut self,
        store: &kvraft_engine::Once<Store>,
        operations: &mut Operations,
    ) {
        if !self.must_check_all {
            return;
        }
        for waiter in self.all.values_mut().filter(|it| it.state == State::Asleep) {
            let Some((session, seq)) = waiter.once else { continue };
            let request = OnceOp { session, seq, op: call(Vec::new(), Mode::Try) };
            if store.known_result(&request).is_some() {
                self.timers.cancel(waiter);
                waiter.begin_try(operations);
            }
        }
    }

    /// Serves the waiters that have a changed key, have caught up, are new, or have timed out. In
    /// this order, those that have waited longer get the elements first.
    pub(crate) fn advance(
        &mut self,
        now: Instant,
        store: &Store,
        host: &Host<'_>,
        operations: &mut Operations,
        notifier: &mut Notifier,
    ) {
        while let Some(queue) = self.shares.pop_expired(now) {
            self.changed.insert(queue.place);
            self.caught_up.append(&mut self.deferred);
        }
        while self.rechecks.front().is_some_and(|(at, _)| *at <= now) {
            self.changed.extend(self.rechecks.pop_front().map(|(_, place)| place));
        }
        if self.must_check_all {
            self.follow_databases(now, store, operations, notifier);
        }
        let has_changes = self.must_check_all || !self.changed.is_empty();
        let has_arrivals = !self.caught_up.is_empty() || !self.new.is_empty();
        if has_changes || has_arrivals {
            let dry_run = &mut DryRun::new(store, host);
            self.wake(now, store, dry_run, operations);
            for id in mem::take(&mut self.caught_up) {
                if self.all.get(&id).is_some_and(|it| store.serves(it.database)) {
                    self.try_or_sleep(id, dry_run, operations);
                } else {
                    self.send_on(id, now, operations, notifier);
                }
            }
            for id in mem::take(&mut self.new) {
                let Some(waiter) = self.all.get_mut(&id) else { continue };
                dry_run.select(waiter.database);
                waiter.deadline = waiter.wait.timeout.map(|timeout| now + timeout);
                let may_try = store.serves(waiter.database) && !waiter.is_held(&self.shares);
                if may_try && waiter.tries_at_once(dry_run) {
                    waiter.begin_try(operations);
                } else {
                    self.behind.push(id);
                }
            }
        }
        while let Some(id) = self.timers.pop_expired(now) {
            self.on_deadline(id, &mut DryRun::new(store, host), operations, notifier);
        }
        for id in mem::take(&mut self.behind) {
            // A guest catches up first, because its database may just have arrived.
            match self.all.get(&id) {
                Some(it) if store.serves(it.database) || it.visit.is_some() => self.behind.push(id),
                _ => self.send_on(id, now, operations, notifier),
            }
        }
        self.send_back_guests(now, operations);
    }

    /// Begins a try for each element of a changed key that no try under way will take.
    ///
    /// The waiters of a key run in the dry run, the oldest first. Those with a try under way run
    /// too, and so use up their elements. Otherwise:
    ///
    /// 1. A list gets one element, and the first of 500 waiters tries.
    /// 2. Before that try is applied, the key is checked again, and still has the element.
    /// 3. Each such check wakes another waiter, whose try is an entry in the log that gets nothing.
    fn wake(
        &mut self,
        now: Instant,
        store: &Store,
        dry_run: &mut DryRun<'_>,
        operations: &mut Operations,
    ) {
        let checks_all = mem::take(&mut self.must_check_all);
        if checks_all {
            self.changed.extend(self.by_key.keys().cloned());
            self.shares.forget_unused(now, |key| self.by_key.contains_key(key));
        }
        let mut have_run = BTreeSet::new();
        for place in mem::take(&mut self.changed) {
            let Some(ids) = self.by_key.get(&place) else { continue };
            let (database, key) = place;
            if !store.serves(database) {
                continue;
            }
            dry_run.select(database);
            for &id in ids {
                let waiter = self.all.get_mut(&id).expect("a waiter is in both tables");
                let queue = waiter.queue(&key);
                if !dry_run.may_wake(&key, &waiter.wait) {
                    if queue.is_some_and(|it| self.shares.on_empty(it)) {
                        self.caught_up.append(&mut self.deferred);
                    }
                    // The key is used up. A missing key ends only the wait of a consumer group,
                    // and that can wait until all are checked.
                    if dry_run.is_missing(&key) && !checks_all {
                        break;
                    }
                    continue;
                }
                // It looks at the replica anyway when it has caught up.
                if matches!(waiter.state, State::CatchingUp | State::Visiting) {
                    continue;
                }
                if waiter.state == State::Asleep
                    && queue.as_ref().is_some_and(|it| self.shares.leaves_element(it, now))
                {
                    // A stream can have readers outside this queue.
                    if waiter.wait.group.is_none() {
                        break;
                    }
                    continue;
                }
                // A waiter takes only one element, even if several of its keys have changed.
                if !have_run.insert(id) {
                    continue;
                }
                let has_reply = waiter.has_reply(dry_run);
                if has_reply && waiter.state == State::Asleep {
                    waiter.race = queue.map(|queue| Race { queue, began: now });
                    self.timers.cancel(waiter);
                    waiter.begin_try(operations);
                }
            }
        }
    }

    /// Serves a waiter that has caught up. It looks at the replica before it sleeps. Otherwise:
    ///
    /// 1. A try finds nothing, and its waiter catches up.
    /// 2. Meanwhile, the replica applies a push. That wakes only waiters that sleep.
    /// 3. The waiter falls asleep beside the element.
    fn try_or_sleep(
        &mut self,
        id: WaiterId,
        dry_run: &mut DryRun<'_>,
        operations: &mut Operations,
    ) {
        let Some(waiter) = self.all.get_mut(&id) else { return };
        if !waiter.was_deferred && waiter.is_held(&self.shares) {
            waiter.was_deferred = true;
            return self.deferred.push(id);
        }
        dry_run.select(waiter.database);
        let changes = dry_run.changes();
        dry_run.fix_start(&waiter.wait, &mut waiter.call.words);
        if waiter.has_reply(dry_run) {
            waiter.begin_try(operations);
            return;
        }
        // From time to time, a consumer group notes that its consumer is alive.
        if dry_run.changes() > changes && !waiter.has_tried {
            return waiter.begin_try(operations);
        }
        waiter.state = State::Asleep;
        waiter.has_slept = true;
        self.timers.start(waiter);
        for place in waiter.places() {
            self.by_key.entry(place).or_default().insert(id);
        }
    }

    /// Answers a waiter whose timeout has passed, or begins its last try.
    fn on_deadline(
        &mut self,
        id: WaiterId,
        dry_run: &mut DryRun<'_>,
        operations: &mut Operations,
        notifier: &mut Notifier,
    ) {
        let waiter = self.all.get_mut(&id).expect("only a waiter that sleeps has a timer");
        dry_run.select(waiter.database);
        if waiter.once.is_some() && waiter.visit.is_none() {
            waiter.begin_last_try(operations);
        } else if waiter.has_chance(dry_run) && waiter.has_reply(dry_run) {
            // It has left this element to another waiter, whose try may fail. Null would be wrong.
            waiter.begin_try(operations);
        } else if waiter.visit.is_some() {
            self.answer_guest(id, Answer::Nothing, operations);
        } else {
            self.answer(id, notifier, Writer::null_array);
        }
    }

    /// Removes a waiter, and answers its client if it still has one.
    fn answer(&mut self, id: WaiterId, notifier: &mut Notifier, write: impl FnOnce(&mut Writer)) {
        if let Some(client) = self.remove(id).and_then(|it| it.client) {
            notifier.answer(&client, write);
        }
    }

    fn remove(&mut self, id: WaiterId) -> Option<Waiter> {
        let waiter = self.all.remove(&id)?;
        self.timers.cancel(&waiter);
        if waiter.has_slept {
            for place in waiter.places() {
                // A command can name a key twice.
                let Some(ids) = self.by_key.get_mut(&place) else { continue };
                ids.remove(&id);
                if ids.is_empty() {
                    self.by_key.remove(&place);
                }
            }
        }
        Some(waiter)
    }
}
