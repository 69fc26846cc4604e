//! Keeps a server's waiters and subscribers up to date with the log.
//!
//! To *catch up*, a server asks how far the leader has applied its log, and waits until its own replica has got there. A subscription
//! begins or ends at that entry. So a server that lags delivers no old messages to a new subscriber.
//!
//! A server can know a leader and still get no entries, for example while its disk is full. Its clients would miss messages and
//! jobs without noticing. So it catches up each second, and disconnects them if that takes too long.

pub mod errands;
mod forecast;
pub mod subscribers;
mod surveys;
pub mod waiters;

use crate::draft::host::{Clock, Host};
use crate::mailbox::Address;
use crate::meaning::is_unanswered;
use crate::shared::Shared;
use errands::{Errands, Purpose, call};
use kvraft::rsm::{Finished, NoAnswer, Outcome};
use kvraft::store::calls::{MAX_NEWS, Message, Mode, News};
use kvraft::store::{Response, Store};
use labgob::Bytes;
use labrpc::Instant;
use raft::Index;
use replicated::host::Server;
use replicated::host::dispatch::Cx;
use replicated::resp::Copied;
use std::collections::VecDeque;
use std::mem;
use std::time::Duration;
use subscribers::{AFTER_STAR, Receiver, Subscribers, write_message};
use surveys::Surveys;
use waiters::{Blocking, Waiters};

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const MAX_LAG: Duration = Duration::from_secs(10);

/// How many times a server catches up at once. Later clients share the next time.
const MAX_CATCH_UPS: usize = 8;

/// How often a pop without a client, or its undoing, is repeated. Each time takes about three seconds.
const MAX_REPEATS: u32 = 100;

/// A try that ends sooner without an answer was refused after its gateway had sent it twice.
const REFUSAL_TIME: Duration = Duration::from_secs(3);

/// How many bytes of messages are delivered before the server does something else. Each copy counts [`COPY_COST`] more.
const DELIVERED_AT_ONCE: usize = 4 << 20;
const COPY_COST: usize = 1 << 10;

/// A command that subscribes or unsubscribes.
type Change = (Address, Copied);

struct CatchUp {
    id: u64,
    since: Instant,
    /// The entry that must be applied, once the leader has named it. Until then, the last one that was applied at the start.
    entry: Result<Index, Index>,
    waiters: Vec<u64>,
    changes: Vec<Change>,
}

#[derive(Default)]
pub struct Hub {
    pub waiters: Waiters,
    pub subscribers: Subscribers,
    pub errands: Errands,
    surveys: Surveys,
    /// Whether a client or a message has ever needed the hub. Until then, the driver skips it.
    pub is_used: bool,
    pub is_stopping: bool,
    changes: Vec<Change>,
    catch_ups: VecDeque<CatchUp>,
    last_id: u64,
    next_check: Option<Instant>,
    messages: VecDeque<(Index, Message)>,
    message_bytes: usize,
    /// Those that still lack the first message, if its delivery has begun.
    receivers: VecDeque<Receiver>,
    /// What has been delivered since the runtime last took the output.
    pub delivered: usize,
    has_paused: bool,
}

impl Hub {
    pub fn wait(&mut self, client: Address, command: Blocking) {
        self.is_used = true;
        self.waiters.add(client, command);
    }

    pub fn change_subscriptions(&mut self, client: Address, command: Copied) {
        self.is_used = true;
        self.changes.push((client, command));
    }

    pub fn survey(&mut self, client: Address, id: u64, question: Vec<Bytes>) {
        self.is_used = true;
        self.surveys.add(client, id, question, &self.subscribers);
    }

    pub fn leave(&mut self, client: &Address) {
        let mut mailbox = client.borrow_mut();
        mailbox.is_closed = true;
        mailbox.blocked_by.inspect(|id| self.waiters.leave(*id));
        self.subscribers.leave(&mut mailbox);
    }

    /// Takes the result of an errand. Returns any other result.
    pub fn on_finished(
        &mut self,
        server: &mut Server<Store>,
        cx: &mut Cx<'_, Store>,
        finished: Finished<Response>,
    ) -> Option<Finished<Response>> {
        let Some(errand) = self.errands.under_way.remove(&finished.0) else {
            return Some(finished);
        };
        let (slot, result) = finished;
        let may_repeat = result == Err(NoAnswer::NoMajority) && errand.repeats < MAX_REPEATS;
        let repeats = match (errand.purpose, result) {
            // The store has got groups.
            (Purpose::Try(id), Ok(outcome)) if is_unanswered(outcome.reply()) => {
                self.waiters.on_no_answer(id, NoAnswer::NoMajority, false, &mut self.errands)
            }
            (Purpose::Try(id), Ok(outcome)) => {
                self.waiters.on_outcome(id, &outcome, cx.now, &mut self.errands);
                false
            }
            (Purpose::Try(id), Err(why)) => {
                may_repeat && cx.now < errand.began + REFUSAL_TIME && self.waiters.asks_again(id)
                    || self.waiters.on_no_answer(id, why, may_repeat, &mut self.errands)
            }
            (Purpose::CatchUp(id), result) => {
                self.catch_ups.iter_mut().find(|it| it.id == id).is_some_and(|it| {
                    if let Ok(Outcome::Done(Response::Integer(entry))) = result {
                        it.entry = Ok(Index::new(entry.unsigned_abs()));
                    }
                    may_repeat
                })
            }
            (Purpose::Tell, _) => false,
            (Purpose::PutBack, Ok(Outcome::Done(Response::Value(Some(it)))))
                if it.starts_with(b":") =>
            {
                false
            }
            (Purpose::PutBack, _) if may_repeat => true,
            (Purpose::PutBack, result) => {
                log::warn!(
                    "what was popped for a client that has left may be lost, as it can't be put back: {result:?}"
                );
                false
            }
        };
        if repeats {
            self.errands.repeat(server, cx, slot, errand);
        } else {
            server.close(slot);
        }
        None
    }

    pub fn on_news(&mut self, mut news: News) {
        if news.has_gap || self.message_bytes > MAX_NEWS {
            self.drop_messages(
                "it has loaded a snapshot, or can't deliver messages as fast as they come",
            );
            self.waiters.has_gap = true;
        }
        self.is_used |= !news.messages.is_empty();
        self.waiters.changed.append(&mut news.keys);
        self.message_bytes += news.messages.iter().map(|it| it.1.size()).sum::<usize>();
        self.messages.extend(news.messages);
    }

    fn drop_messages(&mut self, why: &str) {
        if !self.subscribers.is_empty() {
            log::warn!(
                "disconnected the subscribers of this server, because they would miss messages: {why}"
            );
        }
        self.subscribers.disconnect(&mut self.errands);
        (self.messages, self.message_bytes, self.receivers) = Default::default();
    }

    /// Does all that is possible now. The cluster has this many servers.
    pub fn advance(
        &mut self,
        server: &mut Server<Store>,
        cx: &mut Cx<'_, Store>,
        shared: &Shared,
        clock: &Clock,
        servers: usize,
    ) {
        let replica = server.server();
        self.surveys.on_time(cx.now);
        self.deliver_and_confirm(replica.applied());
        let is_late = self.catch_ups.front().is_some_and(|it| cx.now >= it.since + MAX_LAG);
        if is_late {
            self.drop_messages("it hasn't caught up with a leader for ten seconds");
            for (client, _) in self.catch_ups.drain(..).flat_map(|it| it.changes) {
                self.errands.disconnect(&client);
            }
        }
        // A replica that loads a snapshot has only some of its keys.
        if is_late || self.is_stopping || replica.is_loading() || !replica.has_state() {
            self.waiters.disconnect(&mut self.errands);
        }
        if self.waiters.has_gap {
            self.waiters.collect_results(replica.service(), &mut self.errands);
        }
        let host = Host { shared, clock, subscribers: &self.subscribers, on_time: &|_| () };
        self.waiters.advance(
            cx.now,
            replica.service().service().values(),
            &host,
            &mut self.errands,
        );
        self.surveys.advance(cx.now, servers, &mut self.errands);
        self.maybe_catch_up(cx.now, replica.applied());
        self.errands.start_new(server, cx, shared);
    }

    fn maybe_catch_up(&mut self, now: Instant, applied: Index) {
        let is_check = self.next_check.take_if(|at| *at <= now).is_some();
        // The news has no keys that were deleted, or have expired.
        self.waiters.has_gap |= is_check;
        if !self.waiters.is_empty() || !self.subscribers.is_empty() {
            self.next_check.get_or_insert(now + CHECK_INTERVAL);
        }
        let is_needed = !self.changes.is_empty() || !self.waiters.behind.is_empty();
        if is_needed && self.catch_ups.len() < MAX_CATCH_UPS
            || is_check && self.catch_ups.is_empty()
        {
            self.last_id += 1;
            let (waiters, changes) =
                (mem::take(&mut self.waiters.behind), mem::take(&mut self.changes));
            self.catch_ups.push_back(CatchUp {
                id: self.last_id,
                since: now,
                entry: Err(applied),
                waiters,
                changes,
            });
            self.errands.add(Purpose::CatchUp(self.last_id), call(Vec::new(), Mode::Read), None);
        }
    }

    /// Delivers messages and changes subscriptions, in the order of the log.
    fn deliver_and_confirm(&mut self, applied: Index) {
        loop {
            let next_change = self.catch_ups.iter().find(|it| !it.changes.is_empty());
            let (Ok(last) | Err(last)) = next_change.map_or(Ok(applied), |it| it.entry);
            self.has_paused = !self.deliver(last);
            let is_done = |it: &CatchUp| {
                it.entry.is_ok_and(|entry| entry <= applied)
                    && (it.changes.is_empty() || !self.has_paused)
            };
            if !self.catch_ups.front().is_some_and(is_done) {
                return;
            }
            let CatchUp { waiters, changes, .. } = self.catch_ups.pop_front().expect("it is there");
            self.waiters.caught_up.extend(waiters);
            for (client, command) in changes {
                self.subscribers.change(&client, command.arguments(), &mut self.errands);
            }
        }
    }

    /// Delivers the messages up to an entry. Returns false if there are too many for now.
    fn deliver(&mut self, last: Index) -> bool {
        while let Some((_, message)) =
            self.messages.front().filter(|it| it.0 <= last || !self.receivers.is_empty())
        {
            if self.delivered >= DELIVERED_AT_ONCE {
                return false;
            }
            if self.receivers.is_empty() {
                if self.surveys.on_message(message, &self.subscribers, &mut self.errands) {
                    self.delivered += DELIVERED_AT_ONCE;
                }
                self.receivers.extend(self.subscribers.receivers(message));
                self.delivered +=
                    self.subscribers.pattern_bytes * (1 + message.channel.len() / AFTER_STAR);
            }
            if let Some((client, pattern)) = self.receivers.pop_front() {
                self.errands
                    .mail(&client, |it| write_message(&mut it.writer, message, pattern.as_ref()));
                self.delivered += message.size() + COPY_COST;
            }
            if self.receivers.is_empty() {
                self.message_bytes -= message.size();
                self.messages.pop_front();
            }
        }
        true
    }

    pub fn next_wakeup(&self) -> Option<Instant> {
        let (rest, limit) = (
            self.has_paused.then_some(Instant::ZERO),
            self.catch_ups.front().map(|it| it.since + MAX_LAG),
        );
        [rest, limit, self.next_check, self.waiters.next_deadline(), self.surveys.next_deadline()]
            .into_iter()
            .flatten()
            .min()
    }
}
