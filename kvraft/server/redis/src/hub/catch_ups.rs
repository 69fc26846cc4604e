//! Finds out when this server's replica has all that the leader had applied.
//!
//! To *catch up*, a server asks how far the leader has applied its log, and waits until its own
//! replica has got there. A subscription begins or ends at that entry. Otherwise:
//!
//! 1. An order to shut down is published, and this replica hasn't applied it yet.
//! 2. A worker starts later, subscribes here, and is confirmed at once.
//! 3. The replica applies the entry, and the worker obeys an order from before its time.
//!
//! A server with waiters or subscribers also catches up each second, as a *check*. Otherwise:
//!
//! 1. Its disk is full. It hears the leader and passes on commands, but takes no entries.
//! 2. Its subscribers miss messages, and its waiters sleep beside jobs. None of them notices.

use super::operations::{Next, Operation, OperationKind, OperationResult, Operations, call};
use crate::mailbox::{Notifier, SharedMailbox, WaiterId};
use kvraft::rsm::Outcome;
use kvraft_host::resp::Copied;
use kvraft_store::Response;
use kvraft_store::calls::Mode;
use labrpc::Instant;
use raft::Index;
use std::collections::VecDeque;
use std::mem;
use std::time::Duration;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// If a catch-up takes this long, the server disconnects its waiters and subscribers.
pub(crate) const MAX_LAG: Duration = Duration::from_secs(10);

/// How many catch-ups can be under way. Clients that come meanwhile share the next one.
const MAX_CATCH_UPS: usize = 8;

/// A client's command that subscribes or unsubscribes.
pub(crate) struct SubscriptionChange {
    pub client: SharedMailbox,
    pub command: Copied,
}

/// The clients that wait for one catch-up.
pub(crate) struct Clients {
    pub waiters: Vec<WaiterId>,
    pub changes: Vec<SubscriptionChange>,
}

/// The entry that the replica must apply to have caught up.
#[derive(Clone, Copy)]
enum Target {
    /// The leader hasn't answered yet. It will name no entry before this one, which the replica had
    /// applied when it asked.
    AtLeast(Index),
    /// The leader has named this entry.
    Known(Index),
}

struct CatchUp {
    id: u64,
    began: Instant,
    target: Target,
    clients: Clients,
}

/// The catch-ups of a server. They end in the order in which they began.
#[derive(Default)]
pub(crate) struct CatchUps {
    /// The database whose count of messages stands for the log, if they are those of a feed.
    feed: Option<u8>,
    under_way: VecDeque<CatchUp>,
    last_id: u64,
    /// These wait for the next catch-up. One under way may have asked the leader before they came.
    pub new_changes: Vec<SubscriptionChange>,
    next_check: Option<Instant>,
}

impl CatchUps {
    pub(crate) fn new(feed: Option<u8>) -> Self {
        Self { feed, ..Self::default() }
    }

    /// Returns the entry of the oldest catch-up, once the leader has named it.
    pub(crate) fn first_target(&self) -> Option<Index> {
        if let Target::Known(entry) = self.under_way.front()?.target { Some(entry) } else { None }
    }

    /// Returns whether any client waits for a change of its subscriptions.
    pub(crate) fn has_changes(&self) -> bool {
        self.has_new_changes() || self.under_way.iter().any(|it| !it.clients.changes.is_empty())
    }

    /// Returns whether no catch-up is under way.
    pub(crate) fn is_empty(&self) -> bool {
        self.under_way.is_empty()
    }

    pub(crate) fn has_room(&self) -> bool {
        self.under_way.len() < MAX_CATCH_UPS
    }

    pub(crate) fn has_new_changes(&self) -> bool {
        !self.new_changes.is_empty()
    }

    /// Schedules a check, unless one is scheduled already.
    pub(crate) fn schedule_check(&mut self, now: Instant) {
        self.next_check.get_or_insert(now + CHECK_INTERVAL);
    }

    /// Returns whether a check is due. It returns `true` once for each check.
    pub(crate) fn take_due_check(&mut self, now: Instant) -> bool {
        self.next_check.take_if(|at| *at <= now).is_some()
    }

    /// Begins a catch-up for `waiters`, and for the new changes of subscriptions.
    pub(crate) fn begin(
        &mut self,
        now: Instant,
        applied: Index,
        waiters: Vec<WaiterId>,
        operations: &mut Operations,
    ) {
        self.last_id += 1;
        self.under_way.push_back(CatchUp {
            id: self.last_id,
            began: now,
            target: Target::AtLeast(applied),
            clients: Clients { waiters, changes: mem::take(&mut self.new_changes) },
        });
        // The leader's driver answers a call without words with its last applied entry.
        let kind = OperationKind::CatchUp { feed: self.feed, id: self.last_id };
        operations.add(kind, self.feed, call(Vec::new(), Mode::Read), None);
    }

    /// Takes the leader's answer. A catch-up that never gets one becomes overdue.
    pub(crate) fn on_result(
        &mut self,
        id: u64,
        operation: &Operation,
        result: &OperationResult,
    ) -> Next {
        let Some(catch_up) = self.under_way.iter_mut().find(|it| it.id == id) else {
            // It was abandoned.
            return Next::End;
        };
        // A database counts its messages anew if its group is lost. Its feed must not go on then.
        if let Ok(Outcome::Done(Response::Integer(entry))) = result
            && matches!(catch_up.target, Target::AtLeast(it) if it.get() <= entry.unsigned_abs())
        {
            catch_up.target = Target::Known(Index::new(entry.unsigned_abs()));
        }
        if operation.may_repeat(result) { Next::Repeat } else { Next::End }
    }

    /// Returns the last entry whose messages surely come before the next change of subscriptions.
    ///
    /// Later messages wait, even while the leader hasn't answered. Otherwise:
    ///
    /// 1. A client subscribes. The leader answers "entry 7", but the answer is slow.
    /// 2. The replica applies the message in entry 8, and delivers it to the old subscribers.
    /// 3. The answer arrives. The subscription begins at entry 7, and yet lacks entry 8.
    pub(crate) fn last_entry_to_deliver(&self, applied: Index) -> Index {
        let Some(next) = self.under_way.iter().find(|it| !it.clients.changes.is_empty()) else {
            return applied;
        };
        match next.target {
            Target::AtLeast(entry) | Target::Known(entry) => entry,
        }
    }

    /// Ends the oldest catch-up if the replica has applied its entry, and returns its clients.
    ///
    /// `has_earlier_messages` says that messages up to that entry aren't delivered yet. Changes of
    /// subscriptions must wait for those. Waiters alone needn't.
    pub(crate) fn pop_done(
        &mut self,
        applied: Index,
        has_earlier_messages: bool,
    ) -> Option<Clients> {
        let oldest = self.under_way.front()?;
        let Target::Known(entry) = oldest.target else { return None };
        if applied < entry {
            return None;
        }
        if has_earlier_messages && !oldest.clients.changes.is_empty() {
            return None;
        }
        self.under_way.pop_front().map(|it| it.clients)
    }

    /// Gives the catch-ups under way their whole time again, because a server is busy.
    pub(crate) fn restart_deadlines(&mut self, now: Instant) {
        for catch_up in &mut self.under_way {
            catch_up.began = now;
        }
    }

    /// Returns whether the oldest catch-up has taken too long.
    pub(crate) fn is_overdue(&self, now: Instant) -> bool {
        self.under_way.front().is_some_and(|it| now >= it.began + MAX_LAG)
    }

    /// Ends all catch-ups under way, and disconnects the clients whose changes waited for them.
    pub(crate) fn abandon(&mut self, notifier: &mut Notifier) {
        self.next_check = None;
        for catch_up in self.under_way.drain(..) {
            for change in catch_up.clients.changes {
                notifier.disconnect(&change.client);
            }
        }
    }

    /// Disconnects all clients that wait for a change of their subscriptions.
    pub(crate) fn drop_changes(&mut self, notifier: &mut Notifier) {
        let lists = self.under_way.iter_mut().map(|it| &mut it.clients.changes);
        for change in lists.chain([&mut self.new_changes]).flat_map(mem::take) {
            notifier.disconnect(&change.client);
        }
    }

    /// Returns when the next check is due, or a catch-up becomes overdue.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let overdue = self.under_way.front().map(|it| it.began + MAX_LAG);
        overdue.into_iter().chain(self.next_check).min()
    }
}
