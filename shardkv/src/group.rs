//! A server of a replica group: a replica of the group's part of the store and, while it leads, a
//! `ShardMigrator`. Everything that must survive a crash is in the log.

use crate::message::{Message, StoreMessage, answers_install, answers_query, forward};
use crate::migrate::ShardMigrator;
use crate::store::{Store, StoreOp};
use kvraft::rsm::{self, ClientMessage, MessageOf, Server};
use labrpc::{Context, Instant, NodeId, Process};
use raft::Consensus;
use shardmaster::Gid;

/// A server of a replica group.
///
/// It works over any Raft. The [crate documentation](crate) has an example of a whole store.
///
/// ```
/// use kvraft::rsm::Config;
/// use labrpc::{Network, NodeId, World};
/// use raft::Raft;
/// use shardkv::Group;
/// use shardmaster::{ConfigNum, Gid};
///
/// let mut world = World::new(1, Network::reliable());
/// let (me, master) = (NodeId::new(0), NodeId::new(1));
/// world.add(move |cx| {
///     Group::<Raft>::boot(cx, Gid::new(100), &[me], &[master], 10, Config::default())
/// });
/// let store = world.node(me).unwrap().server().service();
/// assert_eq!(store.config().num, ConfigNum::FIRST);
/// ```
#[derive(Clone, Debug)]
#[doc(alias = "ShardKV")]
pub struct Group<R: Consensus> {
    server: Server<Store, R>,
    masters: Vec<NodeId>,
    /// `Some` while this server leads.
    migrator: Option<ShardMigrator>,
    refused: u64,
    outbox: Vec<(NodeId, MessageOf<Store, R>)>,
}

pub(crate) type Cx<'a, R> = Context<'a, Message<<R as Consensus>::Message>>;

impl<R: Consensus> Group<R> {
    /// Starts a server of group `gid` from its disk. `servers` lists the servers of the group,
    /// `masters` lists those of the master, and `shards` is the number of shards in the whole
    /// store.
    ///
    /// # Panics
    /// If `shards` is 0 or `masters` is empty.
    #[doc(alias = "StartServer")]
    pub fn boot(
        cx: &mut Cx<'_, R>,
        gid: Gid,
        servers: &[NodeId],
        masters: &[NodeId],
        shards: u16,
        config: rsm::Config,
    ) -> Self {
        assert!(!masters.is_empty(), "a group needs at least one server of the master");
        let mut outbox = Vec::new();
        let store = Store::new(gid, shards);
        let server = Server::boot(&mut cx.nested(&mut outbox), servers, store, config);
        let masters = masters.to_vec();
        let mut group = Self { server, masters, migrator: None, refused: 0, outbox };
        group.after_step(cx);
        group
    }

    /// Returns the replica of the group's part of the store.
    pub fn server(&self) -> &Server<Store, R> {
        &self.server
    }

    /// Returns how many messages, commands and snapshots this server and its
    /// [replica](Group::server) have refused because no correct node can have made them.
    pub fn refused(&self) -> u64 {
        self.refused + self.server.refused()
    }

    fn refuse(&mut self, cx: &mut Cx<'_, R>, from: NodeId, what: &str) {
        self.refused += 1;
        cx.note("refused", format_args!("{what}, from {from}"));
    }

    fn step_server(&mut self, cx: &mut Cx<'_, R>, from: NodeId, message: MessageOf<Store, R>) {
        self.server.on_message(&mut cx.nested(&mut self.outbox), from, message);
    }

    /// Runs the migrator while this server leads, and sends all messages of the step.
    fn after_step(&mut self, cx: &mut Cx<'_, R>) {
        match self.server.leading_term() {
            None => self.migrator = None,
            Some(term) => {
                if self.migrator.as_ref().is_none_or(|migrator| migrator.term() != term) {
                    self.migrator = Some(ShardMigrator::new(cx, term, &self.masters));
                }
            }
        }
        while let Some(migrator) = &mut self.migrator
            && let Some(op) =
                migrator.next_proposal(cx, self.server.service(), self.server.applied())
        {
            let proposed = self.server.propose_internal(&mut cx.nested(&mut self.outbox), op);
            if proposed.is_err() {
                self.migrator = None;
            }
        }
        forward(cx, &mut self.outbox);
    }

    fn on_store_message(&mut self, cx: &mut Cx<'_, R>, from: NodeId, message: StoreMessage) {
        match message {
            ClientMessage::Request(request) => {
                let config = self.server.service().config();
                let (num, shards) = (config.num, config.shards.len());
                match &request.op {
                    StoreOp::Client(_) => {}
                    StoreOp::Install { since, shard, .. } if shard.index() < shards => {
                        if *since > num
                            && let Some(migrator) = &mut self.migrator
                        {
                            // The master has a configuration that this group doesn't know yet.
                            migrator.poll_now(cx);
                        }
                    }
                    StoreOp::Install { .. } => {
                        return self.refuse(cx, from, "an install of an unknown shard");
                    }
                    // With these operations, a client could make two groups serve a shard, or make
                    // all groups delete it.
                    StoreOp::Configure(_) | StoreOp::Drop { .. } => {
                        return self.refuse(cx, from, "an operation reserved for the group");
                    }
                }
                let request = ClientMessage::Request(request);
                self.step_server(cx, from, rsm::Message::Client(request));
            }
            ClientMessage::Reply(reply) if answers_install(&reply.answer) => {
                if let Some(migrator) = &mut self.migrator {
                    migrator.on_store_reply(cx, from, reply);
                }
            }
            ClientMessage::Reply(_) => self.refuse(cx, from, "an invalid answer to an install"),
        }
    }
}

impl<R: Consensus> Process for Group<R> {
    type Message = Message<R::Message>;

    fn on_message(&mut self, cx: &mut Cx<'_, R>, from: NodeId, message: Self::Message) {
        match message {
            Message::Raft(message) => self.step_server(cx, from, rsm::Message::Raft(message)),
            Message::Store(message) => self.on_store_message(cx, from, message),
            Message::Master(ClientMessage::Reply(reply)) if answers_query(&reply.answer) => {
                if let Some(migrator) = &mut self.migrator {
                    migrator.on_master_reply(cx, self.server.service(), from, reply);
                }
            }
            Message::Master(ClientMessage::Reply(_)) => {
                self.refuse(cx, from, "an invalid answer to a query");
            }
            Message::Master(ClientMessage::Request(_)) => {
                self.refuse(cx, from, "a request to the master");
            }
        }
        self.after_step(cx);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_, R>) {
        if self.server.next_wakeup().is_some_and(|due| due <= cx.now) {
            self.server.on_wakeup(&mut cx.nested(&mut self.outbox));
        }
        if let Some(migrator) = &mut self.migrator {
            migrator.on_wakeup(cx);
        }
        self.after_step(cx);
    }

    fn on_lost(&mut self, cx: &mut Cx<'_, R>, peer: NodeId) {
        self.server.on_lost(&mut cx.nested(&mut self.outbox), peer);
        if let Some(migrator) = &mut self.migrator {
            migrator.on_lost(cx, peer);
        }
        self.after_step(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        let migrator = self.migrator.as_ref().and_then(ShardMigrator::next_wakeup);
        self.server.next_wakeup().into_iter().chain(migrator).min()
    }
}
