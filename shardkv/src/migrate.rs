//! The leader's part of a configuration change: it asks the master for the next configuration, and
//! sends shards to their new owners.
//!
//! To the new owner of a shard, the leader is an ordinary client. It repeats its request until the
//! install is confirmed, and then proposes to drop the shard. The leader's state doesn't have to
//! survive a crash: the group's log says which shards are leaving, and the new owner's log says
//! which have arrived.
//!
//! Two groups that exchange shards don't wait for each other, because a group can install a shard
//! while its own shards are still leaving.

use crate::message::Message;
use crate::store::{Store, StoreOp, StoreReply};
use kvraft::rsm::{self, ClientId, Outcome};
use labrpc::{Context, Instant, NodeId};
use raft::{Index, Term};
use shardmaster::{ConfigNum, Shard};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// The time between two queries to the master for the next configuration. On average, the leader
/// notices a change after half of this time. An idle group puts no other load on the master.
const POLL_INTERVAL: Duration = Duration::from_millis(80);

/// How long to wait before sending a shard again to a group that is behind. The refused request has
/// made that group ask the master, and it needs about two round trips to catch up.
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// Finds the next configuration and sends shards to their new owners, for one term of a leader.
#[derive(Clone, Debug)]
pub(crate) struct ShardMigrator {
    term: Term,
    master: rsm::Clerk<shardmaster::Op, shardmaster::Reply>,
    /// When to ask the master next; `None` while a query is in progress.
    next_poll: Option<Instant>,
    /// The index of the last applied entry at the latest call of
    /// [`next_proposal`](Self::next_proposal).
    last_applied: Option<Index>,
    /// The group's configuration, as of `last_applied`.
    config: ConfigNum,
    /// Whether the group has finished `config`: no shard is awaited or leaving.
    settled: bool,
    /// The latest configuration that was proposed in this term.
    proposed: Option<ConfigNum>,
    /// The shards that this group is sending to other groups.
    transfers: BTreeMap<Shard, Transfer>,
    /// The operations that the leader has yet to propose.
    proposals: VecDeque<StoreOp>,
}

#[derive(Clone, Debug)]
struct Transfer {
    since: ConfigNum,
    client: ClientId,
    clerk: rsm::Clerk<StoreOp, StoreReply>,
}

impl ShardMigrator {
    /// Creates a migrator for a new term.
    pub(crate) fn new<M>(cx: &mut Context<'_, M>, term: Term, masters: &[NodeId]) -> Self {
        Self {
            term,
            master: rsm::Clerk::new(ClientId::random(cx.rng), masters.to_vec()),
            next_poll: Some(cx.now),
            last_applied: None,
            config: ConfigNum::FIRST,
            settled: false,
            proposed: None,
            transfers: BTreeMap::new(),
            proposals: VecDeque::new(),
        }
    }

    /// Returns the term in which this server leads.
    pub(crate) fn term(&self) -> Term {
        self.term
    }

    /// Reacts to newly applied entries, and asks the master for the next configuration if that is
    /// due. Returns the next operation to propose, or `None` if there is none.
    pub(crate) fn next_proposal<M>(
        &mut self,
        cx: &mut Context<'_, Message<M>>,
        store: &Store,
        applied: Index,
    ) -> Option<StoreOp> {
        if self.last_applied != Some(applied) {
            self.last_applied = Some(applied);
            self.settled = store.is_settled();
            if self.config != store.config().num {
                self.config = store.config().num;
                self.poll_now(cx);
            }
            self.transfers.retain(|shard, it| {
                store.leaving().any(|(left, _, since, _)| (left, since) == (*shard, it.since))
            });
            self.start_transfers(cx, store);
        }
        if self.next_poll.is_some_and(|due| due <= cx.now) && self.settled {
            self.next_poll = None;
            let num = Some(self.config.next());
            self.master.start(cx, shardmaster::Op::Query { num });
        }
        self.proposals.pop_front()
    }

    fn start_transfers<M>(&mut self, cx: &mut Context<'_, Message<M>>, store: &Store) {
        for (shard, to, since, contents) in store.leaving() {
            if self.transfers.contains_key(&shard) {
                continue;
            }
            let Some(servers) = store.config().groups.get(&to) else { continue };
            let client = ClientId::random(cx.rng);
            let mut clerk = rsm::Clerk::new(client, servers.clone());
            clerk.start(cx, StoreOp::Install { since, shard, contents: contents.clone() });
            cx.note("starts transfer", format_args!("{shard} to {to}, since {since}"));
            self.transfers.insert(shard, Transfer { since, client, clerk });
        }
    }

    /// Makes the next query to the master due now. It is sent as soon as the group has finished its
    /// configuration.
    pub(crate) fn poll_now<M>(&mut self, cx: &Context<'_, M>) {
        if let Some(due) = &mut self.next_poll {
            *due = cx.now.min(*due);
        }
    }

    /// Handles an answer from the master.
    pub(crate) fn on_master_reply<M>(
        &mut self,
        cx: &mut Context<'_, Message<M>>,
        store: &Store,
        from: NodeId,
        reply: rsm::Reply<shardmaster::Reply>,
    ) {
        self.master.on_reply(cx, from, reply);
        let Some(answer) = self.master.take_reply() else { return };
        self.next_poll = Some(cx.now + POLL_INTERVAL);
        // If there is no next configuration yet, the master answers with its latest one.
        if let Outcome::Done(shardmaster::Reply::Config(config)) = answer
            && config.follows(store.config())
            && self.proposed != Some(config.num)
        {
            cx.note("next configuration", format_args!("{config:?}"));
            self.proposed = Some(config.num);
            self.proposals.push_back(StoreOp::Configure(config));
        }
    }

    /// Handles another group's answer to an install request.
    pub(crate) fn on_store_reply<M>(
        &mut self,
        cx: &mut Context<'_, Message<M>>,
        from: NodeId,
        reply: rsm::Reply<StoreReply>,
    ) {
        let is_for = |(_, it): &(&Shard, &mut Transfer)| it.client == reply.client;
        let Some((&shard, transfer)) = self.transfers.iter_mut().find(is_for) else { return };
        transfer.clerk.on_reply(cx, from, reply);
        match transfer.clerk.take_reply() {
            // The new owner has installed the shard. Dropping the shard any earlier could lose it.
            // For example, A sends a shard to B:
            //
            // 1. A deletes the shard after sending it;
            // 2. B's leader crashes before the install is committed;
            // 3. no group has the shard any more.
            //
            // B does a first install, and refuses a repeated one. Both mean that it has the shard.
            Some(
                Outcome::Done(StoreReply::Installed) | Outcome::Refused(StoreReply::Installed),
            ) => {
                cx.note("transfer done", format_args!("{shard}, since {}", transfer.since));
                self.proposals.push_back(StoreOp::Drop { since: transfer.since, shard });
            }
            Some(Outcome::Refused(_)) => {
                cx.note("transfer refused", format_args!("{shard}, since {}", transfer.since));
                transfer.clerk.retry(cx, RETRY_DELAY);
            }
            // `Group::on_store_message` has dropped all other answers as invalid.
            Some(Outcome::Done(_)) | None => {}
        }
    }

    /// Repeats requests that have timed out.
    pub(crate) fn on_wakeup<M>(&mut self, cx: &mut Context<'_, Message<M>>) {
        self.master.on_wakeup(cx);
        for transfer in self.transfers.values_mut() {
            transfer.clerk.on_wakeup(cx);
        }
    }

    /// Turns to another server if a clerk waits for `peer`, because the connection to it broke.
    pub(crate) fn on_lost<M>(&mut self, cx: &mut Context<'_, Message<M>>, peer: NodeId) {
        self.master.on_lost(cx, peer);
        for transfer in self.transfers.values_mut() {
            transfer.clerk.on_lost(cx, peer);
        }
    }

    /// Returns when to call [`on_wakeup`](Self::on_wakeup) next.
    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        let clerks = self.transfers.values().filter_map(|it| it.clerk.next_wakeup());
        let poll = self.next_poll.filter(|_| self.settled);
        clerks.chain(self.master.next_wakeup()).chain(poll).min()
    }
}
