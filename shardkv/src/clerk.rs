//! The client of a sharded store. It finds the group that serves a key.
//!
//! It contains two [`rsm::Clerk`]s: one asks the master for the latest configuration, the other
//! sends operations to a group. An operation keeps its number at every group, because sessions move
//! with the shards:
//!
//! 1. group A does an append, and its answer gets lost;
//! 2. the shard moves to group B, and the clerk learns of the move;
//! 3. the clerk sends the append to B. Under another number, B would do it again.

use crate::lab::shard_of;
use crate::message::{Message, answers_client, answers_query};
use crate::store::{StoreOp, StoreReply};
use crate::values::{Failure, is_too_large};
use kvraft::kv;
use kvraft::rsm::{self, ClientId, ClientMessage, Outcome};
use labrpc::{Context, Instant, NodeId};
use shardmaster::{Config, Gid};
use std::collections::BTreeMap;
use std::time::Duration;

/// The delay before the clerk repeats a request to a group that doesn't serve the key yet. It
/// doubles after every second attempt, up to 80 ms.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// How long the clerk waits for an answer before it asks the master which group serves the key now.
/// The delay doubles each time, up to 1 s. It is never shorter than 5/3 of the request timeout,
/// which is longer for a slow group.
const REFRESH_DELAY: Duration = Duration::from_millis(250);

/// A client of a sharded store. It runs one operation at a time, and never gives up.
///
/// | event | reaction |
/// |---|---|
/// | the group says "wrong group" | asks the master |
/// | the group says "not yet", or it says "wrong group" but has an older configuration than the clerk | asks the group again after 20 ms |
/// | no answer for 250 ms | also asks the master: the group may be dead, and the key may have moved |
/// | no group serves the key | asks the master again after 250 ms |
///
/// The delays grow with each attempt, so that clerks don't overload the servers.
///
/// A method only starts its operation. A driver passes messages and wakeups to the clerk until it
/// has a [`reply`](Clerk::reply). In a test, `ShardLab` does that: see the [first example](crate).
///
/// ```
/// use labrpc::{ManualDriver, NodeId};
/// use shardkv::{Clerk, Message};
///
/// let mut driver = ManualDriver::<Message<raft::Message>>::new(NodeId::new(5));
/// let master = NodeId::new(0);
/// let mut clerk = Clerk::new(&mut driver.cx(), vec![master]);
/// clerk.get(&mut driver.cx(), "x");
/// assert!(clerk.is_busy());
/// assert!(matches!(driver.sent[..], [(to, Message::Master(_))] if to == master));
/// ```
#[derive(Clone, Debug)]
pub struct Clerk {
    master: rsm::Clerk<shardmaster::Op, shardmaster::Reply>,
    store: rsm::Clerk<StoreOp, StoreReply>,
    /// The latest configuration that the master has sent.
    config: Option<Config>,
    /// The last known leader of each group.
    leaders: BTreeMap<Gid, NodeId>,
    call: Option<Call>,
    reply: Option<Result<kv::Reply, Failure>>,
    refused: u64,
}

/// The operation in progress.
#[derive(Clone, Debug)]
struct Call {
    op: kv::Op,
    /// The group that gets the requests, or `None` until the clerk knows one.
    group: Option<Gid>,
    /// When to ask the master again.
    refresh_at: Instant,
    /// How many times the clerk has asked the master because `refresh_at` had passed.
    refreshes: u32,
    /// How many times the clerk has retried because the group didn't serve the key yet.
    retries: u32,
}

impl Clerk {
    /// Creates a clerk that knows only the servers of the master.
    ///
    /// # Panics
    /// If `masters` is empty.
    #[doc(alias = "MakeClerk")]
    pub fn new<M>(cx: &mut Context<'_, M>, masters: Vec<NodeId>) -> Self {
        assert!(!masters.is_empty(), "a clerk needs at least one server of the master");
        Self {
            master: rsm::Clerk::new(ClientId::random(cx.rng), masters.clone()),
            // `send_request` replaces these servers by those of a group before the first request.
            store: rsm::Clerk::new(ClientId::random(cx.rng), masters),
            config: None,
            leaders: BTreeMap::new(),
            call: None,
            reply: None,
            refused: 0,
        }
    }

    /// Starts to read the value of a key.
    ///
    /// # Panics
    /// Like [`start`](Clerk::start).
    pub fn get<M>(&mut self, cx: &mut Context<'_, Message<M>>, key: impl Into<String>) {
        self.start(cx, kv::Op::Get { key: key.into() });
    }

    /// Starts to set the value of a key.
    ///
    /// # Panics
    /// Like [`start`](Clerk::start).
    pub fn put<M>(
        &mut self,
        cx: &mut Context<'_, Message<M>>,
        key: impl Into<String>,
        value: impl Into<String>,
    ) {
        self.start(cx, kv::Op::Put { key: key.into(), value: value.into() });
    }

    /// Starts to append to the value of a key.
    ///
    /// # Panics
    /// Like [`start`](Clerk::start).
    pub fn append<M>(
        &mut self,
        cx: &mut Context<'_, Message<M>>,
        key: impl Into<String>,
        value: impl Into<String>,
    ) {
        self.start(cx, kv::Op::Append { key: key.into(), value: value.into() });
    }

    /// Starts an operation.
    ///
    /// # Panics
    /// If the last operation is still in progress.
    pub fn start<M>(&mut self, cx: &mut Context<'_, Message<M>>, op: kv::Op) {
        assert!(self.call.is_none(), "an operation is still in progress: {:?}", self.call);
        self.reply = None;
        // An operation that fits into no log entry would never get an answer.
        if is_too_large(&op) {
            self.reply = Some(Err(Failure::TooLarge));
            return;
        }
        let refresh_at = cx.now + REFRESH_DELAY;
        self.call = Some(Call { op, group: None, refresh_at, refreshes: 0, retries: 0 });
        self.send_request(cx);
    }

    /// Returns the reply to the latest operation, or `None` while it is in progress. The reply is a
    /// [`Failure`] only if a key, a value or the whole shard is too large.
    pub fn reply(&self) -> Option<&Result<kv::Reply, Failure>> {
        self.reply.as_ref()
    }

    /// Returns whether an operation is in progress.
    pub fn is_busy(&self) -> bool {
        self.call.is_some()
    }

    /// Returns how many messages were refused because no correct node can have sent them.
    pub fn refused(&self) -> u64 {
        self.refused
    }

    /// Returns the latest configuration that the clerk knows, or `None` if the master has sent none
    /// yet.
    pub fn config(&self) -> Option<&Config> {
        self.config.as_ref()
    }

    /// Sends the operation to the group that serves the key, or asks the master if the clerk knows
    /// no such group.
    fn send_request<M>(&mut self, cx: &mut Context<'_, Message<M>>) {
        let Some(call) = &mut self.call else { return };
        let owner = self.config.as_ref().and_then(|config| {
            let gid = config.owner(shard_of(call.op.key(), config.shards.len()))?;
            let mut servers = config.groups.get(&gid)?.clone();
            if let Some(leader) = self.leaders.get(&gid)
                && let Some(at) = servers.iter().position(|server| server == leader)
            {
                servers.rotate_left(at);
            }
            Some((gid, servers))
        });
        let Some((gid, servers)) = owner else { return self.query_master(cx) };
        match call.group {
            Some(group) if group == gid => return self.retry_later(cx),
            Some(before) => {
                cx.note("switches groups", format_args!("from {before} to {gid}"));
                self.store.set_servers(servers);
                self.store.retry(cx, Duration::ZERO);
            }
            None => {
                self.store.set_servers(servers);
                self.store.start(cx, StoreOp::Client(call.op.clone()));
            }
        }
        call.group = Some(gid);
        call.refresh_at = next_refresh(cx, call, &self.store);
    }

    /// Sends the request to its present group again, after a delay.
    fn retry_later<M>(&mut self, cx: &mut Context<'_, Message<M>>) {
        let Some(call) = &mut self.call else { return };
        let delay = backoff(cx, RETRY_DELAY, call.retries / 2);
        call.retries += 1;
        self.store.retry(cx, delay);
    }

    /// Asks the master for the latest configuration.
    fn query_master<M>(&mut self, cx: &mut Context<'_, Message<M>>) {
        if let Some(call) = &mut self.call {
            call.refresh_at = next_refresh(cx, call, &self.store);
        }
        if !self.master.is_busy() {
            self.master.start(cx, shardmaster::Op::Query { num: None });
        }
    }

    /// Handles a message. Ignores replies that don't belong to the current operation, and refuses
    /// messages that no correct node can have sent.
    pub fn on_message<M>(
        &mut self,
        cx: &mut Context<'_, Message<M>>,
        from: NodeId,
        message: Message<M>,
    ) {
        match message {
            Message::Master(ClientMessage::Reply(reply)) if answers_query(&reply.answer) => {
                self.master.on_reply(cx, from, reply);
                self.on_master_reply(cx);
            }
            Message::Store(ClientMessage::Reply(reply)) if answers_client(&reply.answer) => {
                self.store.on_reply(cx, from, reply);
                self.on_group_reply(cx);
            }
            _ => {
                self.refused += 1;
                cx.note("refused", format_args!("an unexpected message, from {from}"));
            }
        }
    }

    fn on_master_reply<M>(&mut self, cx: &mut Context<'_, Message<M>>) {
        let Some(Outcome::Done(shardmaster::Reply::Config(config))) = self.master.take_reply()
        else {
            return;
        };
        if self.config.as_ref().is_none_or(|known| known.num < config.num) {
            self.config = Some(config);
        }
        let Some(call) = &self.call else { return };
        let config = self.config.as_ref().expect("the master has just sent one");
        let owner = config.owner(shard_of(call.op.key(), config.shards.len()));
        // If the owner may still answer the request, the clerk waits. If the shard has no owner,
        // `on_wakeup` asks the master again.
        if owner.is_some() && (owner != call.group || self.store.is_refused()) {
            self.send_request(cx);
        }
    }

    fn on_group_reply<M>(&mut self, cx: &mut Context<'_, Message<M>>) {
        match self.store.take_reply() {
            Some(Outcome::Done(StoreReply::Client(reply))) => self.finish(Ok(reply)),
            Some(Outcome::Done(StoreReply::Failed(failure))) => self.finish(Err(failure)),
            Some(Outcome::Refused(StoreReply::WrongGroup(num))) => {
                cx.note("asked the wrong group", format_args!("which is at {num}"));
                if self.config.as_ref().is_some_and(|known| known.num > num) {
                    self.retry_later(cx);
                } else {
                    self.query_master(cx);
                }
            }
            Some(Outcome::Refused(_)) => {
                cx.note("asked too early", format_args!("the shard has not arrived"));
                self.retry_later(cx);
            }
            // `on_message` has refused all other answers: see `answers_client`.
            Some(Outcome::Done(_)) | None => {}
        }
    }

    fn finish(&mut self, reply: Result<kv::Reply, Failure>) {
        let group = self.call.take().and_then(|call| call.group);
        self.leaders.extend(group.map(|gid| (gid, self.store.target())));
        self.reply = Some(reply);
    }

    /// Repeats requests that have timed out, and asks the master again if that is due.
    pub fn on_wakeup<M>(&mut self, cx: &mut Context<'_, Message<M>>) {
        self.master.on_wakeup(cx);
        self.store.on_wakeup(cx);
        if let Some(call) = self.call.as_mut().filter(|call| call.refresh_at <= cx.now) {
            call.refreshes += 1;
            self.query_master(cx);
        }
    }

    /// Turns to another server if the clerk waits for `peer`, because the connection to it broke.
    pub fn on_lost<M>(&mut self, cx: &mut Context<'_, Message<M>>, peer: NodeId) {
        self.master.on_lost(cx, peer);
        self.store.on_lost(cx, peer);
    }

    /// Returns when to call [`on_wakeup`](Clerk::on_wakeup) next, or `None` if the clerk waits for
    /// nothing.
    pub fn next_wakeup(&self) -> Option<Instant> {
        let refresh = self.call.as_ref().map(|call| call.refresh_at);
        [self.master.next_wakeup(), self.store.next_wakeup(), refresh].into_iter().flatten().min()
    }
}

/// Returns when to ask the master again if no answer arrives.
fn next_refresh<M>(
    cx: &mut Context<'_, M>,
    call: &Call,
    store: &rsm::Clerk<StoreOp, StoreReply>,
) -> Instant {
    cx.now + backoff(cx, REFRESH_DELAY, call.refreshes).max(5 * store.request_timeout() / 3)
}

/// Returns a delay that doubles with each attempt so far, up to four times `delay`, with random
/// jitter.
fn backoff<M>(cx: &mut Context<'_, M>, delay: Duration, attempts: u32) -> Duration {
    rsm::with_jitter(cx.rng, delay * (1 << attempts.min(2)), delay)
}
