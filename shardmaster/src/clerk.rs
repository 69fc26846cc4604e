//! The client of the shard master.

use crate::{ConfigNum, Gid, Op, Reply, Shard};
use kvraft::rsm::{self, Answer, ClientId, ClientMessage, Outcome, Seq};
use labrpc::{Context, Instant, NodeId};

/// A client of the shard master: an [`rsm::Clerk`] with one method per operation.
///
/// It runs one operation at a time, finds the leader, and never gives up. Each operation takes
/// effect once.
///
/// A method only starts its operation. A driver passes replies and wakeups to the clerk until it
/// has a [`reply`](Clerk::reply). In a test, `ShardLab` does that: see the [first example](crate).
/// The first page of `shardkv` also shows this clerk in a [`World`](labrpc::World) of your own.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Clerk {
    clerk: rsm::Clerk<Op, Reply>,
}

impl Clerk {
    /// Creates a clerk. No other clerk may ever use the same `client` id: take
    /// [`ClientId::random`].
    ///
    /// # Panics
    /// If there are no servers.
    #[doc(alias = "MakeClerk")]
    pub fn new(client: ClientId, servers: Vec<NodeId>) -> Self {
        Self { clerk: rsm::Clerk::new(client, servers) }
    }

    /// Starts to add groups, each with its servers.
    ///
    /// # Panics
    /// Like [`start`](Clerk::start).
    pub fn join<M: From<ClientMessage<Op, Reply>>>(
        &mut self,
        cx: &mut Context<'_, M>,
        groups: impl IntoIterator<Item = (Gid, Vec<NodeId>)>,
    ) -> Seq {
        self.start(cx, Op::Join { groups: groups.into_iter().collect() })
    }

    /// Starts to remove groups.
    ///
    /// # Panics
    /// Like [`start`](Clerk::start).
    pub fn leave<M: From<ClientMessage<Op, Reply>>>(
        &mut self,
        cx: &mut Context<'_, M>,
        gids: impl IntoIterator<Item = Gid>,
    ) -> Seq {
        self.start(cx, Op::Leave { gids: gids.into_iter().collect() })
    }

    /// Starts to assign one shard to a group.
    ///
    /// # Panics
    /// Like [`start`](Clerk::start).
    pub fn move_shard<M: From<ClientMessage<Op, Reply>>>(
        &mut self,
        cx: &mut Context<'_, M>,
        shard: Shard,
        gid: Gid,
    ) -> Seq {
        self.start(cx, Op::Move { shard, gid })
    }

    /// Starts to read the configuration `num`, or the latest one if `num` is `None` or too high.
    ///
    /// # Panics
    /// Like [`start`](Clerk::start).
    pub fn query<M: From<ClientMessage<Op, Reply>>>(
        &mut self,
        cx: &mut Context<'_, M>,
        num: Option<ConfigNum>,
    ) -> Seq {
        self.start(cx, Op::Query { num })
    }

    /// Starts an operation and returns its sequence number.
    ///
    /// # Panics
    /// If the previous operation has not been answered.
    pub fn start<M: From<ClientMessage<Op, Reply>>>(
        &mut self,
        cx: &mut Context<'_, M>,
        op: Op,
    ) -> Seq {
        self.clerk.start(cx, op)
    }

    /// Returns whether an operation is in progress.
    pub fn is_busy(&self) -> bool {
        self.clerk.is_busy()
    }

    /// Returns the reply to the latest operation as the server sent it, or `None` if it has not
    /// arrived yet. [`Config::is_valid`](crate::Config::is_valid) checks a configuration.
    pub fn reply(&self) -> Option<&Reply> {
        self.clerk.reply().map(Outcome::reply)
    }

    /// Handles a reply from a server.
    pub fn on_reply<M: From<ClientMessage<Op, Reply>>>(
        &mut self,
        cx: &mut Context<'_, M>,
        from: NodeId,
        reply: rsm::Reply<Reply>,
    ) {
        // A refused operation may still be done later, so a refusal must not end it.
        if matches!(reply.answer, Answer::Refused(_)) {
            cx.note("refused", format_args!("an answer that no master sends, from {from}"));
        } else {
            self.clerk.on_reply(cx, from, reply);
        }
    }

    /// Handles the wakeup that [`next_wakeup`](Clerk::next_wakeup) asked for.
    pub fn on_wakeup<M: From<ClientMessage<Op, Reply>>>(&mut self, cx: &mut Context<'_, M>) {
        self.clerk.on_wakeup(cx);
    }

    /// Tries another server if the clerk waits for `node`, because the connection to it broke.
    pub fn on_lost<M: From<ClientMessage<Op, Reply>>>(
        &mut self,
        cx: &mut Context<'_, M>,
        node: NodeId,
    ) {
        self.clerk.on_lost(cx, node);
    }

    /// Returns when to wake the clerk next, or `None` if no operation is in progress.
    pub fn next_wakeup(&self) -> Option<Instant> {
        self.clerk.next_wakeup()
    }
}
