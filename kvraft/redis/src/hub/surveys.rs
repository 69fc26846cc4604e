//! The command `PUBSUB`. Each server knows only its own subscribers, so the question and the answers travel as messages.

use super::errands::{Errands, Purpose, call};
use super::subscribers::{PATTERNS, Subscribers, after_star};
use crate::glob::matches;
use crate::mailbox::Address;
use kvraft::store::calls::{Message, Mode};
use labgob::Bytes;
use labrpc::Instant;
use replicated::resp::Writer;
use std::collections::BTreeMap;
use std::time::Duration;

/// The spaces of these messages. Their channel is the id of the survey.
const QUESTIONS: u8 = 2;
const ANSWERS: u8 = 3;

/// Servers that haven't answered by then don't count.
const ANSWER_LIMIT: Duration = Duration::from_millis(500);

/// How many answers a server has under way, at most. After a start, it finds old questions in its log.
const MAX_ANSWERS: usize = 256;

/// How many bytes a server compares for a question, and how many bytes of names it returns. Each name counts [`NAME_COST`] more.
const MAX_COMPARED: usize = 64 << 20;
const MAX_RETURNED: usize = 4 << 20;
const NAME_COST: usize = 16;

/// Long answers to other questions don't crowd out one of this size.
const SHORT_ANSWER: usize = 16 << 10;

const TOO_MUCH: &str = "ERR a server would have to return more than 4 MiB of names in half a second, or compare more than 64 MiB. Use a narrower pattern with a single * at its end, or ask for fewer channels";

/// The number of subscribers of each name.
type Counts = BTreeMap<Bytes, usize>;

struct Survey {
    client: Address,
    /// The words after `PUBSUB`.
    question: Vec<Bytes>,
    /// `None` if a server has reached a limit.
    counts: Option<Counts>,
    answers: usize,
    /// `None` until the others are asked.
    deadline: Option<Instant>,
}

#[derive(Default)]
pub struct Surveys {
    by_id: BTreeMap<Bytes, Survey>,
    /// The size of the answers to other servers until `period_end`. They share [`MAX_RETURNED`], so that they arrive in time.
    returned: usize,
    period_end: Option<Instant>,
}

/// Returns `None` if the question exceeds a limit.
fn own_counts(subscribers: &Subscribers, question: &[Bytes], mut room: usize) -> Option<Counts> {
    let (kind, names) = question.split_first()?;
    let kind = kind.to_ascii_lowercase();
    let table = &subscribers.tables
        [if kind == b"numpat" { PATTERNS } else { kind.starts_with(b"shard").into() }];
    let count = |(name, clients): (&Bytes, &BTreeMap<_, _>)| {
        room = room.checked_sub(name.len() + NAME_COST)?;
        Some((name.clone(), clients.len()))
    };
    if kind.ends_with(b"numsub") {
        return names.iter().filter_map(|name| table.get_key_value(name)).map(count).collect();
    }
    let pattern = names.first().map_or(&b"*"[..], |it| it);
    let repeated = after_star(pattern);
    let mut costs = table.keys().map(|name| pattern.len() + repeated * name.len() + NAME_COST);
    costs.try_fold(MAX_COMPARED, usize::checked_sub)?;
    table.iter().filter(|it| matches(pattern, it.0)).map(count).collect()
}

fn tell(errands: &mut Errands, space: u8, id: &Bytes, payload: Vec<u8>) {
    let words =
        vec!["publish-in".into(), id.clone(), payload.into(), space.to_string().as_str().into()];
    errands.add(Purpose::Tell, call(words, Mode::Write), None);
}

impl Survey {
    fn add(&mut self, answer: Option<Counts>) {
        self.answers += 1;
        self.counts = self.counts.take().zip(answer).map(|(mut sums, counts)| {
            for (name, count) in counts {
                let sum = sums.entry(name).or_default();
                *sum = sum.saturating_add(count);
            }
            sums
        });
    }

    fn write(&self, writer: &mut Writer) {
        let Some(counts) = &self.counts else { return writer.error(TOO_MUCH) };
        match &*self.question[0].to_ascii_lowercase() {
            b"numpat" => writer.count(counts.len()),
            b"channels" | b"shardchannels" => writer.bulks(&counts.keys().collect::<Vec<_>>()),
            _ => {
                writer.array(2 * (self.question.len() - 1));
                for name in &self.question[1..] {
                    writer.bulk(name);
                    writer.count(*counts.get(name).unwrap_or(&0));
                }
            }
        }
    }
}

impl Surveys {
    pub fn add(
        &mut self,
        client: Address,
        id: u64,
        question: Vec<Bytes>,
        subscribers: &Subscribers,
    ) {
        // No waiter has this id.
        client.borrow_mut().blocked_by = Some(0);
        let counts = own_counts(subscribers, &question, MAX_RETURNED);
        self.by_id.insert(
            Bytes::from(&id.to_be_bytes()),
            Survey { client, question, counts, answers: 1, deadline: None },
        );
    }

    pub fn on_time(&mut self, now: Instant) {
        if self.period_end.is_none_or(|end| end <= now) {
            (self.returned, self.period_end) = (0, Some(now + ANSWER_LIMIT));
        }
    }

    /// Returns whether it has searched the subscriptions, which can take long.
    pub fn on_message(
        &mut self,
        message: &Message,
        subscribers: &Subscribers,
        errands: &mut Errands,
    ) -> bool {
        let Message { space, channel: id, payload } = message;
        match (*space, self.by_id.get_mut(id)) {
            (QUESTIONS, None) if errands.count(Purpose::Tell) < MAX_ANSWERS => {
                let question: Vec<Bytes> = labgob::decode(payload).unwrap_or_default();
                let room = MAX_RETURNED.saturating_sub(self.returned).max(SHORT_ANSWER);
                let answer = labgob::encode(&own_counts(subscribers, &question, room));
                self.returned += answer.len();
                tell(errands, ANSWERS, id, answer);
                return !subscribers.is_empty();
            }
            (ANSWERS, Some(survey)) => survey.add(labgob::decode(payload).unwrap_or_default()),
            _ => {}
        }
        false
    }

    /// Asks the other servers, and answers the clients whose surveys are over.
    pub fn advance(&mut self, now: Instant, servers: usize, errands: &mut Errands) {
        self.by_id.retain(|id, survey| {
            let is_over = survey.counts.is_none()
                || survey.answers >= servers
                || survey.deadline.is_some_and(|it| it <= now);
            if is_over {
                errands.answer(&survey.client, |writer| survey.write(writer));
            } else if survey.deadline.is_none() {
                survey.deadline = Some(now + ANSWER_LIMIT);
                tell(errands, QUESTIONS, id, labgob::encode(&survey.question));
            }
            !is_over
        });
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.by_id.values().filter_map(|it| it.deadline).min()
    }
}
