//! The latest messages that a replica has applied, in a store with groups.
//!
//! Each database counts its messages, and the count moves with it. So a [feed](super::feeds) at any
//! server can ask for those after a number, and sees whether one is missing.

use super::operations::Operations;
use super::visits::Answer;
use kvraft_store::calls::Message;
use kvraft_store::{MAX_VISIT, Store};
use labrpc::Instant;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// How many bytes of messages a replica keeps. The latest one stays, however long it is.
const MAX_BYTES: usize = 64 << 20;

/// For how long it keeps them. A feed that lags for ten seconds gives up.
const MAX_AGE: Duration = Duration::from_secs(12);

/// An answer takes no further message after this many bytes.
const ANSWER_BYTES: usize = 1 << 20;

/// A database, and the number of a message in it.
type Place = (u8, u64);

/// A visit that waits for the messages after a place.
struct Fetch {
    visit: u64,
    after: Place,
    until: Instant,
}

#[derive(Default)]
pub(crate) struct Archive {
    messages: BTreeMap<Place, Message>,
    /// When each has come, in that order.
    arrivals: VecDeque<(Instant, Place)>,
    bytes: usize,
    /// No message counts as older than this.
    restarted_at: Option<Instant>,
    /// In the order of their deadlines.
    fetches: Vec<Fetch>,
    /// Whether a fetch may have an answer before its deadline.
    pub has_news: bool,
}

impl Archive {
    pub(crate) fn add(&mut self, place: Place, message: Message, now: Instant) {
        self.bytes += message.size();
        self.messages.insert(place, message);
        self.arrivals.push_back((now, place));
        self.has_news = true;
    }

    /// Iterates over the messages that follow a place without a gap.
    pub(crate) fn after(&self, (database, last): Place) -> impl Iterator<Item = &Message> {
        (1..).map_while(move |step| self.messages.get(&(database, last.checked_add(step)?)))
    }

    pub(crate) fn add_fetch(&mut self, visit: u64, after: Place, now: Instant) {
        self.fetches.push(Fetch { visit, after, until: now + MAX_VISIT });
        self.has_news = true;
    }

    /// Answers the fetches that needn't wait any longer, and drops old messages. A server without
    /// a leader can't tell that there are no messages.
    pub(crate) fn advance(
        &mut self,
        now: Instant,
        store: &Store,
        has_leader: bool,
        to: &mut Operations,
    ) {
        let is_due = self.fetches.first().is_some_and(|it| it.until <= now);
        if std::mem::take(&mut self.has_news) || is_due {
            for fetch in std::mem::take(&mut self.fetches) {
                let (database, last) = fetch.after;
                let messages = self.pack(fetch.after);
                // A group that has given the database away still hands out its last messages.
                if !messages.is_empty() {
                    to.answer(fetch.visit, Some(Answer::Messages(messages)));
                } else if !store.serves(database) {
                    to.answer(fetch.visit, None);
                } else if store.messages(database) > last {
                    to.answer(fetch.visit, Some(Answer::Gap));
                } else if fetch.until <= now {
                    to.answer(fetch.visit, has_leader.then_some(Answer::Messages(messages)));
                } else {
                    self.fetches.push(fetch);
                }
            }
        }
        while let Some(&(at, place)) = self.arrivals.front()
            && (self.expiry(at) <= now || (self.bytes > MAX_BYTES && self.arrivals.len() > 1))
        {
            self.arrivals.pop_front();
            self.bytes -= self.messages.remove(&place).map_or(0, |it| it.size());
        }
    }

    /// Gives all messages their whole time again, because a busy server can't fetch them.
    pub(crate) fn restart_ages(&mut self, now: Instant) {
        self.restarted_at = Some(now);
    }

    fn expiry(&self, arrival: Instant) -> Instant {
        self.restarted_at.map_or(arrival, |at| at.max(arrival)) + MAX_AGE
    }

    fn pack(&self, after: Place) -> Vec<Message> {
        let mut packed = Vec::new();
        let mut bytes = 0;
        for message in self.after(after) {
            if bytes >= ANSWER_BYTES {
                break;
            }
            bytes += message.size();
            packed.push(message.clone());
        }
        packed
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let oldest = self.arrivals.front().map(|(at, _)| self.expiry(*at));
        oldest.into_iter().chain(self.fetches.first().map(|it| it.until)).min()
    }
}
