//! The command `PUBSUB`. Each server knows only its own subscribers, so the question and the answers travel as messages.

use super::call;
use super::errands::{Errands, Purpose};
use super::subscribers::{PATTERNS, Subscribers};
use crate::redis::mailbox::Address;
use kvraft::store::calls::{Message, Mode};
use kvraft_redis::MAX_CHANNEL;
use labgob::Bytes;
use labrpc::Instant;
use replicated::resp::Writer;
use replicated::resp::glob::matches;
use std::collections::BTreeMap;
use std::time::Duration;

/// The spaces of these messages. Their channel is the id of the survey.
const QUESTIONS: u8 = 2;
const ANSWERS: u8 = 3;

/// Servers that haven't answered by then don't count.
const ANSWER_LIMIT: Duration = Duration::from_millis(500);

/// How many answers a server has under way, at most. After a start, it finds old questions in its log.
const MAX_ANSWERS: usize = 256;

/// The number of subscribers of each name.
type Counts = BTreeMap<Bytes, usize>;

struct Survey {
    client: Address,
    /// The words after `PUBSUB`.
    question: Vec<Bytes>,
    counts: Counts,
    answers: usize,
    /// `None` until the others are asked.
    deadline: Option<Instant>,
}

#[derive(Default)]
pub struct Surveys(BTreeMap<Bytes, Survey>);

fn own_counts(subscribers: &Subscribers, question: &[Bytes]) -> Counts {
    let Some((kind, names)) = question.split_first() else { return Counts::new() };
    let kind = kind.to_ascii_lowercase();
    let table = &subscribers.tables
        [if kind == b"numpat" { PATTERNS } else { kind.starts_with(b"shard").into() }];
    if kind.ends_with(b"numsub") {
        return names
            .iter()
            .filter_map(|name| Some((name.clone(), table.get(name)?.len())))
            .collect();
    }
    let is_wanted =
        |name: &Bytes| names.first().is_none_or(|it| it.len() <= MAX_CHANNEL && matches(it, name));
    table
        .iter()
        .filter(|it| is_wanted(it.0))
        .map(|(name, clients)| (name.clone(), clients.len()))
        .collect()
}

fn tell(errands: &mut Errands, space: u8, id: &Bytes, payload: Vec<u8>) {
    let words =
        vec!["publish-in".into(), id.clone(), payload.into(), space.to_string().as_str().into()];
    errands.add(Purpose::Tell, call(words, Mode::Write), None);
}

impl Survey {
    fn write(&self, writer: &mut Writer) {
        match &*self.question[0].to_ascii_lowercase() {
            b"numpat" => writer.count(self.counts.len()),
            b"channels" | b"shardchannels" => writer.bulks(&self.counts.keys().collect::<Vec<_>>()),
            _ => {
                writer.array(2 * (self.question.len() - 1));
                for name in &self.question[1..] {
                    writer.bulk(name);
                    writer.count(*self.counts.get(name).unwrap_or(&0));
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
        let counts = own_counts(subscribers, &question);
        self.0.insert(
            Bytes::from(&id.to_be_bytes()),
            Survey { client, question, counts, answers: 1, deadline: None },
        );
    }

    pub fn on_message(
        &mut self,
        message: &Message,
        subscribers: &Subscribers,
        errands: &mut Errands,
    ) {
        let Message { space, channel: id, payload } = message;
        match (*space, self.0.get_mut(id)) {
            (QUESTIONS, None) if errands.count(Purpose::Tell) < MAX_ANSWERS => {
                let question: Vec<Bytes> = labgob::decode(payload).unwrap_or_default();
                tell(errands, ANSWERS, id, labgob::encode(&own_counts(subscribers, &question)));
            }
            (ANSWERS, Some(survey)) => {
                survey.answers += 1;
                for (name, count) in labgob::decode::<Counts>(payload).unwrap_or_default() {
                    let sum = survey.counts.entry(name).or_default();
                    *sum = sum.saturating_add(count);
                }
            }
            _ => {}
        }
    }

    /// Asks the other servers, and answers the clients whose surveys are over.
    pub fn advance(&mut self, now: Instant, servers: usize, errands: &mut Errands) {
        self.0.retain(|id, survey| {
            let is_over = survey.answers >= servers || survey.deadline.is_some_and(|it| it <= now);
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
        self.0.values().filter_map(|it| it.deadline).min()
    }
}
