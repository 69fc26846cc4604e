//! The reference solution of lab 4, over any Raft.

use super::{GroupInfo, Lab4A, Lab4B, ShardImpl};
use crate::Failure;
use crate::node::{GroupStatus, KvClerk, LabServer, MasterClerk};
use crate::panics::throw;
use crate::property::Rule;
use crate::simulation::{ApplyRecords, RecordingRaft, Replica};
use kvraft::kv;
use kvraft::rsm::{self, ClientId, ClientMessage};
use labrpc::{Context, Instant, NodeId, Process};
use raft::{Consensus, Status, View};
use shardkv::{Clerk, Group, MasterServer, Message, State};
use shardmaster::{Master, Op, Reply};
use std::borrow::Cow;
use std::marker::PhantomData;

/// The reference solution of lab 4 over the Raft `R`.
#[derive(Clone, Copy, Debug)]
pub struct ReferenceShardKv<R>(PhantomData<R>);

impl ShardImpl {
    /// Selects the reference solution of lab 4A.
    pub fn reference_master() -> Self {
        Self::of_master::<ReferenceShardKv<raft::Raft>>()
    }

    /// Selects the reference solution of lab 4B.
    pub fn reference() -> Self {
        Self { is_reference: true, ..Self::of_store::<ReferenceShardKv<raft::Raft>>() }
    }
}

type Cx<'a, R> = Context<'a, Message<<R as Consensus>::Message>>;

/// The clerk of the reference solution's master, as a node of the simulation.
pub struct MasterClerkNode<R> {
    clerk: shardmaster::Clerk,
    raft: PhantomData<R>,
}

/// The clerk of the reference solution's store, as a node of the simulation.
pub struct ShardClerkNode<R> {
    clerk: Clerk,
    raft: PhantomData<R>,
}

impl<R: Consensus + 'static> Lab4A for ReferenceShardKv<R> {
    type Message = Message<R::Message>;
    type Server = MasterServer<RecordingRaft<R>>;
    type Clerk = MasterClerkNode<R>;

    fn server(
        cx: &mut Cx<'_, R>,
        servers: &[NodeId],
        shards: u16,
        config: &rsm::Config,
    ) -> Self::Server {
        MasterServer::boot(cx, servers, Master::new(shards), config.clone())
    }

    fn clerk(cx: &mut Cx<'_, R>, servers: &[NodeId]) -> MasterClerkNode<R> {
        let clerk = shardmaster::Clerk::new(ClientId::random(cx.rng), servers.to_vec());
        MasterClerkNode { clerk, raft: PhantomData }
    }
}

impl<R: Consensus + 'static> Lab4B for ReferenceShardKv<R> {
    type Message = Message<R::Message>;
    type Master = MasterServer<RecordingRaft<R>>;
    type MasterClerk = MasterClerkNode<R>;
    type Group = Group<RecordingRaft<R>>;
    type Clerk = ShardClerkNode<R>;

    fn master(
        cx: &mut Cx<'_, R>,
        servers: &[NodeId],
        shards: u16,
        config: &rsm::Config,
    ) -> Self::Master {
        <Self as Lab4A>::server(cx, servers, shards, config)
    }

    fn master_clerk(cx: &mut Cx<'_, R>, servers: &[NodeId]) -> Self::MasterClerk {
        <Self as Lab4A>::clerk(cx, servers)
    }

    fn group(cx: &mut Cx<'_, R>, info: &GroupInfo<'_>, config: &rsm::Config) -> Self::Group {
        let GroupInfo { gid, servers, masters, shards } = *info;
        Group::boot(cx, gid, servers, masters, shards, config.clone())
    }

    fn clerk(cx: &mut Cx<'_, R>, masters: &[NodeId]) -> ShardClerkNode<R> {
        ShardClerkNode { clerk: Clerk::new(cx, masters.to_vec()), raft: PhantomData }
    }
}

/// Implements [`LabServer`] and [`Replica`] for a server that contains an [`rsm::Server`].
macro_rules! impl_lab_server {
    ($($server:ident of $op:ty: $group_status:expr),*) => {$(
        impl<R: Consensus> LabServer for $server<RecordingRaft<R>> {
            fn is_leader(&self) -> bool {
                Consensus::status(self.server().raft()).is_leader
            }

            fn replica(&self) -> Option<&dyn Replica> {
                Some(self)
            }

            fn describe(&self, command: &[u8]) -> Option<String> {
                rsm::describe::<$op>(command)
            }

            fn group_status(&self) -> Option<GroupStatus<'_>> {
                let status: fn(&Self) -> Option<GroupStatus<'_>> = $group_status;
                status(self)
            }
        }

        impl<R: Consensus> Replica for $server<RecordingRaft<R>> {
            fn status(&self) -> Status {
                self.server().status()
            }

            fn view(&self) -> Option<&dyn View> {
                self.server().view()
            }

            fn apply_records(&self) -> &ApplyRecords {
                self.server().apply_records()
            }

            fn refused(&self) -> u64 {
                self.refused()
            }

            fn unfinished_reads(&self) -> u64 {
                self.server().unfinished_reads()
            }
        }
    )*};
}
impl_lab_server! {
    MasterServer of Op: |_| None,
    Group of shardkv::StoreOp: |group| Some(status_of(group))
}

fn status_of<R: Consensus>(group: &Group<RecordingRaft<R>>) -> GroupStatus<'_> {
    let store = group.server().service();
    let shards = store.shards();
    let mut phases = Vec::with_capacity(shards.len());
    let mut keys = Vec::with_capacity(shards.len());
    for (shard, state) in shards {
        phases.push((*shard, state.phase()));
        if has_keys(state) {
            keys.push(*shard);
        }
    }
    GroupStatus {
        gid: store.gid(),
        applied: group.server().applied().get(),
        config: Cow::Borrowed(store.config()),
        phases,
        keys,
    }
}

fn has_keys(state: &State) -> bool {
    match state {
        State::Serving(contents) | State::Parked(contents) => !contents.values.by_key().is_empty(),
        State::Leaving { contents, .. } => !contents.is_empty(),
        State::Awaited { .. } => false,
    }
}

impl<R: Consensus> Process for MasterClerkNode<R> {
    type Message = Message<R::Message>;

    fn on_message(&mut self, cx: &mut Cx<'_, R>, from: NodeId, message: Self::Message) {
        if let Message::Master(ClientMessage::Reply(reply)) = message {
            self.clerk.on_reply(cx, from, reply);
        }
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_, R>) {
        self.clerk.on_wakeup(cx);
    }

    fn on_lost(&mut self, cx: &mut Cx<'_, R>, peer: NodeId) {
        self.clerk.on_lost(cx, peer);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.clerk.next_wakeup()
    }
}

impl<R: Consensus> MasterClerk for MasterClerkNode<R> {
    fn start(&mut self, cx: &mut Cx<'_, R>, op: Op) {
        self.clerk.start(cx, op);
    }

    fn reply(&self) -> Option<&Reply> {
        self.clerk.reply()
    }
}

impl<R: Consensus> Process for ShardClerkNode<R> {
    type Message = Message<R::Message>;

    fn on_message(&mut self, cx: &mut Cx<'_, R>, from: NodeId, message: Self::Message) {
        self.clerk.on_message(cx, from, message);
        if self.clerk.refused() > 0 {
            let facts = format!("{} got a message from {from} that no correct node sends", cx.me);
            throw(Failure::new(Rule::NoMessageRefused, facts));
        }
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_, R>) {
        self.clerk.on_wakeup(cx);
    }

    fn on_lost(&mut self, cx: &mut Cx<'_, R>, peer: NodeId) {
        self.clerk.on_lost(cx, peer);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.clerk.next_wakeup()
    }
}

impl<R: Consensus> KvClerk for ShardClerkNode<R> {
    fn start(&mut self, cx: &mut Cx<'_, R>, op: kv::Op) {
        self.clerk.start(cx, op);
    }

    fn reply(&self) -> Option<&str> {
        Some(self.clerk.reply()?.as_ref().ok()?.text())
    }

    fn failure(&self) -> Option<&str> {
        Some(match self.clerk.reply()?.as_ref().err()? {
            shardkv::Failure::TooLarge => "too large: a key can have 64 KiB, and a value 8 MiB",
            shardkv::Failure::Full => "the shard is full: its keys and values can have 48 MiB",
        })
    }
}
