//! Lets the waiters of each server get a share of a queue's elements.
//!
//! The servers race for each element, and without this, the same server always wins:
//!
//! 1. The leader applies a push first, and its waiter's try needs no network.
//! 2. The tries of the followers come later, and find nothing.
//!
//! So a server that has won an element leaves the next ones to its *rivals*, one to each. It
//! *holds* its waiters back until the element is gone, but only for a short time. If the element is
//! still there then, the server has fewer rivals than it thought. It remembers their number, so
//! that a queue with workers at one server rarely waits.
//!
//! The servers exchange no messages for this. A backlog needs none of it, because a worker that
//! finds an element takes it at once.

use labgob::Bytes;
use labrpc::Instant;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A hold lasts twice as long as the server's own last try, but within these limits.
const MIN_HOLD: Duration = Duration::from_millis(10);
const MAX_HOLD: Duration = Duration::from_millis(80);

/// A server looks for new rivals after a pause, which doubles up to this many units. A unit is one
/// element that it has won, but at least [`PAUSE_UNIT`].
const MAX_PAUSE: u32 = 16;
const PAUSE_UNIT: Duration = Duration::from_millis(60);

/// A server forgets a queue that has had no waiters for this long.
const MAX_UNUSED: Duration = Duration::from_secs(60);

/// How many queues a server remembers. Applications may use a new key for each reply.
const MAX_QUEUES: usize = 10_000;

/// The number of a database, and a key there.
pub(crate) type Place = (u8, Bytes);

/// Elements of which each goes to one waiter.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Queue {
    pub place: Place,
    /// The consumer group, if the key has a stream.
    pub group: Option<Bytes>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Hold {
    None,
    Until(Instant),
    /// The time is over, and no rival is known to have taken the element.
    Expired,
}

struct Share {
    rivals: usize,
    /// How many elements the rivals have taken since this server's last one.
    left_to_rivals: usize,
    hold: Hold,
    hold_time: Duration,
    /// When the server has last counted its rivals, and how many elements it has won since.
    counted: Instant,
    wins: u32,
    /// The most rivals that it has seen since then.
    seen_rivals: usize,
    pause: u32,
    last_use: Instant,
}

impl Share {
    /// Notes that no server has wanted the element of a hold, so all rivals have had theirs.
    fn count_rivals(&mut self, now: Instant) {
        self.hold = Hold::None;
        self.rivals = self.left_to_rivals;
        self.seen_rivals = self.rivals;
        self.counted = now;
        self.wins = 0;
        self.pause = MAX_PAUSE.min(2 * self.pause);
    }
}

/// What a server knows of the queues from which its waiters have won elements.
#[derive(Default)]
pub(crate) struct Shares {
    queues: BTreeMap<Queue, Share>,
    /// When the holds end.
    holds: BTreeSet<(Instant, Queue)>,
    /// How many other servers the cluster has.
    pub other_servers: usize,
}

impl Shares {
    pub(crate) fn has_holds(&self) -> bool {
        !self.holds.is_empty()
    }

    pub(crate) fn is_held(&self, queue: &Queue) -> bool {
        self.queues.get(queue).is_some_and(|it| matches!(it.hold, Hold::Until(_)))
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.holds.first().map(|(until, _)| *until)
    }

    /// Returns whether to leave an element to the rivals. Begins a hold if it is their turn.
    pub(crate) fn leaves_element(&mut self, queue: &Queue, now: Instant) -> bool {
        let Some(share) = self.queues.get_mut(queue) else { return false };
        if share.hold == Hold::None && share.left_to_rivals < share.rivals {
            let until = now + share.hold_time;
            share.hold = Hold::Until(until);
            self.holds.insert((until, queue.clone()));
        }
        matches!(share.hold, Hold::Until(_))
    }

    /// Notes that a queue has no element. Returns whether that ends a hold.
    pub(crate) fn on_empty(&mut self, queue: Queue) -> bool {
        let Some(share) = self.queues.get_mut(&queue) else { return false };
        let Hold::Until(until) = share.hold else { return false };
        share.hold = Hold::None;
        share.left_to_rivals += 1;
        self.holds.remove(&(until, queue))
    }

    /// Ends a hold whose time is over, and returns its queue.
    pub(crate) fn pop_expired(&mut self, now: Instant) -> Option<Queue> {
        if self.next_deadline()? > now {
            return None;
        }
        let (_, queue) = self.holds.pop_first()?;
        self.queues.get_mut(&queue).expect("a queue stays during its hold").hold = Hold::Expired;
        Some(queue)
    }

    /// Notes that the try of a woken waiter has found nothing.
    ///
    /// After a hold, the winner has probably waited too. Otherwise only the winner would learn:
    ///
    /// 1. Two of three servers have waiters. Each gets an element, and both leave the third one.
    /// 2. The leader takes it in the end, and counts one rival.
    /// 3. The follower still waits for a second rival, so the leader takes the next element too.
    pub(crate) fn on_lost(&mut self, queue: &Queue, now: Instant) {
        if let Some(share) = self.queues.get_mut(queue)
            && share.hold == Hold::Expired
        {
            share.left_to_rivals += 1;
            share.count_rivals(now);
        }
    }

    /// Notes that the try of a woken waiter has got an element, and how long it has taken.
    pub(crate) fn on_won(&mut self, queue: Queue, try_time: Duration, now: Instant) {
        let is_full = self.queues.len() >= MAX_QUEUES && !self.queues.contains_key(&queue);
        if self.other_servers == 0 || is_full {
            return;
        }
        let share = self.queues.entry(queue).or_insert(Share {
            rivals: self.other_servers,
            left_to_rivals: 0,
            hold: Hold::None,
            hold_time: MIN_HOLD,
            counted: now,
            wins: 0,
            seen_rivals: 0,
            pause: 1,
            last_use: now,
        });
        share.wins = share.wins.saturating_add(1);
        if share.hold == Hold::Expired {
            let has_lost_rival = share.left_to_rivals < share.seen_rivals;
            share.count_rivals(now);
            // That rival may only have been slow.
            if has_lost_rival {
                share.pause = 1;
            }
        } else if share.wins >= share.pause && now >= share.counted + PAUSE_UNIT * share.pause {
            share.rivals = self.other_servers;
        }
        share.seen_rivals = share.seen_rivals.max(share.left_to_rivals);
        share.left_to_rivals = 0;
        share.hold_time = (2 * try_time).clamp(MIN_HOLD, MAX_HOLD);
        share.last_use = now;
    }

    /// Forgets the queues that have had no waiters for long.
    pub(crate) fn forget_unused(&mut self, now: Instant, has_waiters: impl Fn(&Place) -> bool) {
        self.queues.retain(|queue, share| {
            if has_waiters(&queue.place) || matches!(share.hold, Hold::Until(_)) {
                share.last_use = now;
            }
            now < share.last_use + MAX_UNUSED
        });
    }
}
