//! One client in a blocking command, and the deadlines of all.

use crate::draft::db::OnDraft;
use crate::draft::waiting::Wait;
use crate::hub::dry_run::DryRun;
use crate::hub::operations::{OperationKind, Operations, call};
use crate::hub::shares::{Place, Queue, Shares};
use crate::internal_names::DEADLINES;
use crate::mailbox::{OnceId, SharedMailbox, WaiterId};
use kvraft::rsm::Stamp;
use kvraft_store::Command;
use kvraft_store::calls::{Call, Mode};
use labgob::Bytes;
use labrpc::Instant;
use std::collections::BTreeSet;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum State {
    CatchingUp,
    Asleep,
    Trying,
    Visiting,
}

/// A try for an element that the waiters of other servers may want too.
pub(crate) struct Race {
    pub queue: Queue,
    pub began: Instant,
}

#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(crate) struct Waiter {
    pub id: WaiterId,
    /// `None` if it has left during a try, or has been told that the outcome is unknown.
    pub client: Option<SharedMailbox>,
    /// The id of its visit, if it is a guest. It has no client then.
    pub visit: Option<u64>,
    pub database: u8,
    pub call: Call,
    pub run: OnDraft,
    pub wait: Wait,
    pub once: Option<OnceId>,
    pub state: State,
    /// When the client gets null. `None` if it waits for ever.
    pub deadline: Option<Instant>,
    pub has_slept: bool,
    pub has_tried: bool,
    pub has_visited: bool,
    /// Whether it has waited for the end of a [hold](crate::hub::shares) before its first look.
    pub was_deferred: bool,
    pub race: Option<Race>,
    /// Whether a copy of an earlier try may still take effect.
    pub has_duplicate_in_flight: bool,
}

impl Waiter {
    pub(crate) fn begin_try(&mut self, operations: &mut Operations) {
        self.state = State::Trying;
        self.has_tried = true;
        if self.visit.is_some() {
            return operations.trying_guests.push(self.id);
        }
        let mut command = Command::Call(self.call.clone());
        if self.may_put_back() {
            let words = [&[DEADLINES.into()], &self.wait.keys[..]].concat();
            let (then, stamp) = (vec![call(words, Mode::Read), command], Stamp::default());
            command = Command::When { expected: Vec::new(), versions: Vec::new(), then, stamp };
        }
        operations.add(OperationKind::Try(self.id), Some(self.database), command, self.once);
    }

    /// Returns whether a try must be undone if the client leaves. A client with `ONCE` gets the
    /// element when it repeats its command.
    pub(crate) fn may_put_back(&self) -> bool {
        self.once.is_none() && self.wait.put_back.is_some()
    }

    /// Begins the try at the timeout of a command with `ONCE`. The store records the null of a
    /// write, unlike that of `Mode::Try`. This uses up the number, so that no late copy of a try
    /// takes anything.
    pub(crate) fn begin_last_try(&mut self, operations: &mut Operations) {
        self.call.mode = Mode::Write;
        self.begin_try(operations);
    }

    pub(crate) fn places(&self) -> impl Iterator<Item = Place> {
        self.wait.keys.iter().map(|key| (self.database, key.clone()))
    }

    /// Returns the queue from which it takes elements of a key. `None` if it only reads.
    pub(crate) fn queue(&self, key: &Bytes) -> Option<Queue> {
        let takes = !self.call.mode.is_read();
        takes.then(|| Queue { place: (self.database, key.clone()), group: self.wait.group.clone() })
    }

    /// Returns whether its server leaves the element of one of its keys to other servers.
    pub(crate) fn is_held(&self, shares: &Shares) -> bool {
        let mut queues = self.wait.keys.iter().filter_map(|key| self.queue(key));
        shares.has_holds() && queues.any(|queue| shares.is_held(&queue))
    }

    /// Returns whether one of its keys may have something for it. This doesn't run the command.
    pub(crate) fn has_chance(&self, dry_run: &DryRun<'_>) -> bool {
        self.wait.keys.iter().any(|key| dry_run.may_wake(key, &self.wait))
    }

    /// Runs the command, which takes its element from the dry run. Returns whether it has a reply.
    pub(crate) fn has_reply(&self, dry_run: &mut DryRun<'_>) -> bool {
        dry_run.has_reply(self.run, &self.call.words)
    }

    /// Returns whether a new waiter tries before the replica has caught up.
    pub(crate) fn tries_at_once(&self, dry_run: &DryRun<'_>) -> bool {
        // This is a guest whose try has just found nothing, so the replica may lag.
        if self.has_tried {
            return false;
        }
        // With `ONCE`, the leader may have the result of an earlier copy of the command.
        if self.once.is_some() {
            return true;
        }
        // `XREAD` must catch up first, to learn what its `$` means.
        !self.call.mode.is_read() && self.has_chance(dry_run)
    }
}

/// The deadlines of the waiters that sleep, in the order of time.
#[derive(Default)]
pub(crate) struct Timers(BTreeSet<(Instant, WaiterId)>);

impl Timers {
    pub(crate) fn start(&mut self, waiter: &Waiter) {
        if let Some(deadline) = waiter.deadline {
            self.0.insert((deadline, waiter.id));
        }
    }

    pub(crate) fn cancel(&mut self, waiter: &Waiter) {
        if let Some(deadline) = waiter.deadline {
            self.0.remove(&(deadline, waiter.id));
        }
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.0.first().map(|&(deadline, _)| deadline)
    }

    pub(crate) fn pop_expired(&mut self, now: Instant) -> Option<WaiterId> {
        if self.next_deadline()? > now {
            return None;
        }
        self.0.pop_first().map(|(_, id)| id)
    }
}
