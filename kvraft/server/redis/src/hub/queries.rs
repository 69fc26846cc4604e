//! The commands `PUBSUB`, `CLIENT LIST` and `CLIENT KILL`, which are about the whole cluster.
//!
//! Each server knows only its own clients. So a *query* travels through the log as messages:
//!
//! 1. The client's server answers for its own clients, and publishes the question.
//! 2. Each other server applies that message, and publishes its counts.
//! 3. The first server adds them up. It answers the client when it has the counts of all servers,
//!    or after half a second.
//!
//! With groups, `PUBSUB` asks the servers that follow the [feed](super::feeds) of its database.

mod kills;
mod question;

pub(crate) use kills::Kills;
pub(crate) use question::{ClientAction, Question};

use super::operations::{OperationKind, Operations, call};
use super::subscribers::Subscribers;
use crate::mailbox::{Blocker, Notifier, SharedMailbox};
use crate::shared::Shared;
use kvraft_host::resp::Writer;
use kvraft_store::calls::{Message, Mode};
use labgob::Bytes;
use labrpc::Instant;
use question::Counts;
use std::collections::BTreeMap;
use std::time::Duration;

/// The [space](Message::space) of answers. The channel is the id of the query.
const ANSWERS: u8 = 3;

/// Servers that haven't answered after this time don't count.
const TIMEOUT: Duration = Duration::from_millis(500);

/// A server ignores questions while it has this many messages under way. After a start, it finds
/// all old questions of its log at once.
const MAX_UNDER_WAY: usize = 256;

/// How many bytes of names a server returns. Its answers to other servers within one [`TIMEOUT`]
/// share this limit, so that they arrive in time.
const MAX_RETURNED: usize = 4 << 20;

/// Long answers to other questions don't crowd out an answer of this size.
const SHORT_ANSWER: usize = 16 << 10;

struct Query {
    client: SharedMailbox,
    question: Question,
    /// The sums so far. `None` if a server has reached a limit.
    counts: Option<Counts>,
    /// How many servers have answered, including this one.
    answers: usize,
    /// `None` until the other servers are asked.
    deadline: Option<Instant>,
}

impl Query {
    /// Adds the answer of a server, which is `None` if that server has reached a limit.
    fn add_answer(&mut self, answer: Option<Counts>) {
        self.answers += 1;
        let (Some(sums), Some(counts)) = (&mut self.counts, answer) else {
            self.counts = None;
            return;
        };
        for (name, count) in counts {
            let sum = sums.entry(name).or_default();
            *sum = sum.saturating_add(count);
        }
    }

    fn is_over(&self, now: Instant, servers: usize) -> bool {
        let has_timed_out = self.deadline.is_some_and(|deadline| deadline <= now);
        self.counts.is_none() || self.answers >= servers || has_timed_out
    }

    fn finish(&self, servers: usize, shared: &Shared, writer: &mut Writer) {
        let silent = servers.saturating_sub(self.answers);
        self.question.finish(self.counts.as_ref(), silent, shared, writer);
    }
}

/// The queries of this server's clients, and its budget for the queries of other servers.
#[derive(Default)]
pub(crate) struct Queries {
    /// The database in which questions and answers are published, if the store has groups.
    feed: Option<u8>,
    by_id: BTreeMap<Bytes, Query>,
    /// The size of the answers to other servers in the period that ends at `period_end`.
    returned: usize,
    period_end: Option<Instant>,
}

impl Queries {
    pub(crate) fn new(feed: Option<u8>) -> Self {
        Self { feed, ..Self::default() }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Blocks a client until its question is answered.
    pub(crate) fn add(
        &mut self,
        client: SharedMailbox,
        id: u64,
        question: Question,
        subscribers: &Subscribers,
        shared: &Shared,
    ) {
        client.borrow_mut().blocked_by = Some(Blocker::Query);
        let counts = question.answer(subscribers, shared, MAX_RETURNED);
        let query = Query { client, question, counts, answers: 1, deadline: None };
        self.by_id.insert(Bytes::from(&id.to_be_bytes()), query);
    }

    /// Renews the budget for answers, if its period is over.
    pub(crate) fn on_time(&mut self, now: Instant) {
        if self.period_end.is_none_or(|end| end <= now) {
            self.returned = 0;
            self.period_end = Some(now + TIMEOUT);
        }
    }

    /// Takes a message if it is a question or an answer. Returns whether it has searched the
    /// clients, which can take long.
    pub(crate) fn on_message(
        &mut self,
        message: &Message,
        subscribers: &Subscribers,
        shared: &Shared,
        operations: &mut Operations,
    ) -> bool {
        let Message { space, channel: id, payload } = message;
        if let Some(query) = self.by_id.get_mut(id) {
            if *space == ANSWERS {
                query.add_answer(labgob::decode(payload).unwrap_or_default());
            }
            return false;
        }
        let Some(question) = Question::decode(*space, payload) else { return false };
        if operations.count(OperationKind::Notice) >= MAX_UNDER_WAY {
            return false;
        }
        let room = MAX_RETURNED.saturating_sub(self.returned).max(SHORT_ANSWER);
        let answer = labgob::encode(&question.answer(subscribers, shared, room));
        self.returned += answer.len();
        publish(operations, self.feed, ANSWERS, id, answer);
        !subscribers.is_empty() || matches!(question, Question::Clients(..))
    }

    /// Asks the other servers, and answers the clients whose queries are over.
    pub(crate) fn advance(
        &mut self,
        now: Instant,
        servers: usize,
        shared: &Shared,
        operations: &mut Operations,
        notifier: &mut Notifier,
    ) {
        self.by_id.retain(|id, query| {
            if query.is_over(now, servers) {
                notifier.answer(&query.client, |writer| {
                    query.finish(servers, shared, writer);
                });
                return false;
            }
            if query.deadline.is_none() {
                query.deadline = Some(now + TIMEOUT);
                let (space, payload) = query.question.encode();
                publish(operations, self.feed, space, id, payload);
            }
            true
        });
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.by_id.values().filter_map(|it| it.deadline).min()
    }
}

/// Returns whether a message orders the servers to disconnect clients.
pub(crate) fn is_kill(message: &Message) -> bool {
    Question::decode(message.space, &message.payload).is_some_and(|it| it.kills())
}

fn publish(operations: &mut Operations, feed: Option<u8>, space: u8, id: &Bytes, payload: Vec<u8>) {
    let space = Bytes::from(space.to_string().as_str());
    let words = vec!["publish-in".into(), id.clone(), payload.into(), space];
    operations.add(OperationKind::Notice, feed, call(words, Mode::Write), None);
}
