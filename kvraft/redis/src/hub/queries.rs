//! The command `PUBSUB`, which counts the subscribers of the whole cluster.
//!
//! Each server knows only its own subscribers. So a *query* travels through the log as messages:
//!
//! 1. The client's server counts its own subscribers, and publishes the question.
//! 2. Each other server applies that message, and publishes its counts.
//! 3. The first server adds them up. It answers the client when it has the counts of all servers,
//!    or after half a second.

use super::operations::{OperationKind, Operations, call};
use super::subscribers::{Subscribers, after_star};
use crate::glob::matches;
use crate::mailbox::{Blocker, Notifier, SharedMailbox, TopicKind};
use kvraft::store::internal::calls::{Message, Mode};
use labgob::Bytes;
use labrpc::Instant;
use replicated::resp::Writer;
use std::collections::BTreeMap;
use std::time::Duration;

/// The [space](Message::space) of questions. The channel is the id of the query.
const QUESTIONS: u8 = 2;

/// The [space](Message::space) of answers. The channel is the id of the query.
const ANSWERS: u8 = 3;

/// Servers that haven't answered after this time don't count.
const TIMEOUT: Duration = Duration::from_millis(500);

/// A server ignores questions while it has this many messages under way. After a start, it finds
/// all old questions of its log at once.
const MAX_UNDER_WAY: usize = 256;

/// How many bytes a server compares for a question.
const MAX_COMPARED: usize = 64 << 20;

/// How many bytes of names a server returns. Its answers to other servers within one [`TIMEOUT`]
/// share this limit, so that they arrive in time.
const MAX_RETURNED: usize = 4 << 20;

/// For both limits, each name counts this many bytes more than its length.
const NAME_COST: usize = 16;

/// Long answers to other questions don't crowd out an answer of this size.
const SHORT_ANSWER: usize = 16 << 10;

const TOO_MUCH: &str = "ERR a server would have to return more than 4 MiB of names in half a \
    second, or compare more than 64 MiB. Use a narrower pattern with a single * at its end, or ask \
    for fewer channels";

/// The number of subscribers of each name.
type Counts = BTreeMap<Bytes, usize>;

struct Query {
    client: SharedMailbox,
    /// The words after `PUBSUB`.
    question: Vec<Bytes>,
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

    fn write_reply(&self, writer: &mut Writer) {
        let Some(counts) = &self.counts else { return writer.error(TOO_MUCH) };
        let (subcommand, names) = self.question.split_first().expect("PUBSUB has a subcommand");
        match &*subcommand.to_ascii_lowercase() {
            b"numpat" => writer.count(counts.len()),
            b"channels" | b"shardchannels" => writer.bulks(&counts.keys().collect::<Vec<_>>()),
            _ => {
                writer.array(2 * names.len());
                for name in names {
                    writer.bulk(name);
                    writer.count(counts.get(name).copied().unwrap_or(0));
                }
            }
        }
    }
}

/// The queries of this server's clients, and its budget for the queries of other servers.
#[derive(Default)]
pub struct Queries {
    by_id: BTreeMap<Bytes, Query>,
    /// The size of the answers to other servers in the period that ends at `period_end`.
    returned: usize,
    period_end: Option<Instant>,
}

impl Queries {
    /// Blocks a client until its question is answered.
    pub fn add(
        &mut self,
        client: SharedMailbox,
        id: u64,
        question: Vec<Bytes>,
        subscribers: &Subscribers,
    ) {
        client.borrow_mut().blocked_by = Some(Blocker::Query);
        let counts = own_counts(subscribers, &question, MAX_RETURNED);
        let query = Query { client, question, counts, answers: 1, deadline: None };
        self.by_id.insert(Bytes::from(&id.to_be_bytes()), query);
    }

    /// Renews the budget for answers, if its period is over.
    pub fn on_time(&mut self, now: Instant) {
        if self.period_end.is_none_or(|end| end <= now) {
            self.returned = 0;
            self.period_end = Some(now + TIMEOUT);
        }
    }

    /// Takes a message if it is a question or an answer. Returns whether it has searched the
    /// subscriptions, which can take long.
    pub fn on_message(
        &mut self,
        message: &Message,
        subscribers: &Subscribers,
        operations: &mut Operations,
    ) -> bool {
        let Message { space, channel: id, payload } = message;
        let own_query = self.by_id.get_mut(id);
        match (*space, own_query) {
            (QUESTIONS, None) if operations.count(OperationKind::QueryMessage) < MAX_UNDER_WAY => {
                let question: Vec<Bytes> = labgob::decode(payload).unwrap_or_default();
                let room = MAX_RETURNED.saturating_sub(self.returned).max(SHORT_ANSWER);
                let answer = labgob::encode(&own_counts(subscribers, &question, room));
                self.returned += answer.len();
                publish(operations, ANSWERS, id, answer);
                !subscribers.is_empty()
            }
            (ANSWERS, Some(query)) => {
                query.add_answer(labgob::decode(payload).unwrap_or_default());
                false
            }
            _ => false,
        }
    }

    /// Asks the other servers, and answers the clients whose queries are over.
    pub fn advance(
        &mut self,
        now: Instant,
        servers: usize,
        operations: &mut Operations,
        notifier: &mut Notifier,
    ) {
        self.by_id.retain(|id, query| {
            if query.is_over(now, servers) {
                notifier.answer(&query.client, |writer| query.write_reply(writer));
                return false;
            }
            if query.deadline.is_none() {
                query.deadline = Some(now + TIMEOUT);
                publish(operations, QUESTIONS, id, labgob::encode(&query.question));
            }
            true
        });
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.by_id.values().filter_map(|it| it.deadline).min()
    }
}

fn publish(operations: &mut Operations, space: u8, id: &Bytes, payload: Vec<u8>) {
    let space = Bytes::from(space.to_string().as_str());
    let words = vec!["publish-in".into(), id.clone(), payload.into(), space];
    operations.add(OperationKind::QueryMessage, call(words, Mode::Write), None);
}

/// Answers a question for this server alone. Returns `None` if the names would take more than
/// `room` bytes, or the search too long.
fn own_counts(subscribers: &Subscribers, question: &[Bytes], room: usize) -> Option<Counts> {
    let (subcommand, names) = question.split_first()?;
    let pattern = names.first().map_or(&b"*"[..], |it| it);
    match &*subcommand.to_ascii_lowercase() {
        b"numsub" => count_named(subscribers, TopicKind::Channel, names, room),
        b"shardnumsub" => count_named(subscribers, TopicKind::ShardChannel, names, room),
        // It returns the patterns themselves, so that one with subscribers at two servers counts
        // once.
        b"numpat" => count_matching(subscribers, TopicKind::Pattern, pattern, room),
        b"shardchannels" => count_matching(subscribers, TopicKind::ShardChannel, pattern, room),
        _ => count_matching(subscribers, TopicKind::Channel, pattern, room),
    }
}

fn count_named(
    subscribers: &Subscribers,
    kind: TopicKind,
    names: &[Bytes],
    mut room: usize,
) -> Option<Counts> {
    let mut counts = Counts::new();
    for name in names {
        let count = subscribers.count_subscribers(kind, name);
        if count > 0 {
            room = room.checked_sub(name.len() + NAME_COST)?;
            counts.insert(name.clone(), count);
        }
    }
    Some(counts)
}

fn count_matching(
    subscribers: &Subscribers,
    kind: TopicKind,
    pattern: &[u8],
    mut room: usize,
) -> Option<Counts> {
    // Each byte after the first star may be compared with each byte of a name.
    let repeated = after_star(pattern);
    let mut compared = 0;
    for (name, _) in subscribers.topics(kind) {
        compared += pattern.len() + repeated * name.len() + NAME_COST;
        if compared > MAX_COMPARED {
            return None;
        }
    }
    let mut found = Vec::new();
    for (name, count) in subscribers.topics(kind) {
        if matches(pattern, name) {
            room = room.checked_sub(name.len() + NAME_COST)?;
            found.push((name.clone(), count));
        }
    }
    Some(Counts::from_iter(found))
}
