//! The traits that servers and clients implement, and [`Node`], which hides their types.
//!
//! Each implementation has its own type of message. [`Node`] hides these types behind trait
//! objects. So clusters, monitors, scripts and scenarios are compiled only once, and a new
//! implementation compiles in seconds.

mod message;

pub use message::AnyMessage;

use crate::internal::AnyStoreReplica;
use crate::simulation::Replica;
use kvraft::kv;
use labrpc::{Context, Instant, NodeId, Persister, Process, Wire};
use raft::{Index, LogId, NotLeader};
use shardkv::Phase;
use shardmaster::{Config, Gid, Op, Reply, Shard};
use std::borrow::Cow;

/// A server of a replicated service.
pub trait LabServer: Process {
    /// Returns whether the server believes that it is the leader: the labs' `GetState`.
    fn is_leader(&self) -> bool;

    /// Returns the server's Raft, for the monitors. With the default, `None`, only the replies to
    /// clients are checked. In graded runs, `None` is a failure.
    fn replica(&self) -> Option<&dyn Replica> {
        None
    }

    /// Returns the service's whole state, for the monitors: all values, and the record of executed
    /// operations. Servers that have applied the same entries must return the same bytes. With the
    /// default, `None`, the states of servers aren't compared.
    fn state(&self) -> Option<Vec<u8>> {
        None
    }

    /// Describes a command from the server's log, for the [trace viewer](crate::viewer). With the
    /// default, `None`, the viewer shows the bytes. Must not panic on invalid bytes, because the
    /// command may come from a faulty server.
    fn describe(&self, _command: &[u8]) -> Option<String> {
        None
    }

    /// Returns which shards the server's group has, for the monitors. Only servers of shard groups
    /// implement this. It helps to explain a failure, but never causes one. With the default, `None`,
    /// monitors don't compare the groups with each other.
    fn group_status(&self) -> Option<GroupStatus<'_>> {
        None
    }

    /// Returns the replica of this workspace's store. Servers of the labs keep the default, `None`.
    #[doc(hidden)]
    fn store_replica(&self) -> Option<&dyn AnyStoreReplica> {
        None
    }
}

/// The shards of a group, as seen by one of its servers.
#[derive(Clone, Debug)]
pub struct GroupStatus<'a> {
    /// The group.
    pub gid: Gid,
    /// The last log index that the server has applied.
    pub applied: u64,
    /// The group's current configuration.
    pub config: Cow<'a, Config>,
    /// The phase of each shard that the group has or waits for.
    pub phases: Vec<(Shard, Phase)>,
    /// The shards for which the server stores keys, whatever their phase.
    pub keys: Vec<Shard>,
}

impl GroupStatus<'_> {
    /// Clones the configuration if it is borrowed.
    pub fn into_owned(self) -> GroupStatus<'static> {
        GroupStatus { config: Cow::Owned(self.config.into_owned()), ..self }
    }

    /// Returns the phase of a shard, or `None` if the group neither has it nor waits for it.
    pub fn phase(&self, shard: Shard) -> Option<Phase> {
        self.phases.iter().find(|(it, _)| *it == shard).map(|(_, phase)| *phase)
    }

    /// Returns all shards in a phase.
    pub fn all(&self, phase: Phase) -> impl Iterator<Item = Shard> + '_ {
        self.phases.iter().filter(move |(_, it)| *it == phase).map(|(shard, _)| *shard)
    }

    /// Returns false while a shard is moving to or from this group.
    pub fn is_settled(&self) -> bool {
        self.phases.iter().all(|(_, phase)| matches!(phase, Phase::Serving | Phase::Parked))
    }
}

/// A client of a key/value store. It executes one operation at a time, and retries until it gets a
/// reply.
pub trait KvClerk: Process {
    /// Starts an operation. Called only after the previous one has returned.
    fn start(&mut self, cx: &mut Context<'_, Self::Message>, op: kv::Op);

    /// Returns the result of the latest operation, once there is one: the value for a get, and an
    /// empty string for a put or an append. As in the labs, a key without a value reads as an empty
    /// string.
    fn reply(&self) -> Option<&str>;

    /// Returns why the store has refused the latest operation for good, as for a value that is too
    /// large. There is no reply then. A scenario gives no reason to refuse, so it fails.
    fn failure(&self) -> Option<&str> {
        None
    }
}

/// A client of the shard master. It executes one operation at a time, and retries until it gets a
/// reply.
pub trait MasterClerk: Process {
    /// Starts an operation. Called only after the previous one has returned.
    fn start(&mut self, cx: &mut Context<'_, Self::Message>, op: Op);

    /// Returns the reply to the latest operation, once there is one.
    fn reply(&self) -> Option<&Reply>;
}

/// A server of lab 2.
pub trait RaftServer: LabServer {
    /// Proposes a command: the labs' `Start`.
    fn propose(
        &mut self,
        cx: &mut Context<'_, Self::Message>,
        command: &[u8],
    ) -> Result<LogId, NotLeader>;

    /// Makes the service take a snapshot now, if it takes snapshots and has applied a command since
    /// its last one. By default, does nothing.
    fn take_snapshot(&mut self, _cx: &mut Context<'_, Self::Message>) {}
}

/// Adapts a process to [`AnyMessage`].
struct Wrapped<P: Process> {
    process: P,
    outbox: Vec<(NodeId, P::Message)>,
}

impl<P: Process<Message: Wire + 'static>> Wrapped<P> {
    fn boot(
        cx: &mut Context<'_, AnyMessage>,
        boot: impl FnOnce(&mut Context<'_, P::Message>) -> P,
    ) -> Self {
        let mut outbox = Vec::new();
        let process = boot(&mut cx.nested(&mut outbox));
        forward(cx, &mut outbox);
        Self { process, outbox }
    }

    fn step<T>(
        &mut self,
        cx: &mut Context<'_, AnyMessage>,
        step: impl FnOnce(&mut P, &mut Context<'_, P::Message>) -> T,
    ) -> T {
        let result = step(&mut self.process, &mut cx.nested(&mut self.outbox));
        forward(cx, &mut self.outbox);
        result
    }
}

/// Sends the messages in the outbox.
fn forward<M: Wire + 'static>(cx: &mut Context<'_, AnyMessage>, outbox: &mut Vec<(NodeId, M)>) {
    for (to, message) in outbox.drain(..) {
        cx.send(to, AnyMessage::new(message));
    }
}

impl<P: Process<Message: Wire + 'static>> Process for Wrapped<P> {
    type Message = AnyMessage;

    fn on_message(&mut self, cx: &mut Context<'_, AnyMessage>, from: NodeId, message: AnyMessage) {
        self.step(cx, |process, cx| process.on_message(cx, from, message.into_inner()));
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, AnyMessage>) {
        self.step(cx, P::on_wakeup);
    }

    fn on_lost(&mut self, cx: &mut Context<'_, AnyMessage>, peer: NodeId) {
        self.step(cx, |process, cx| process.on_lost(cx, peer));
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.process.next_wakeup()
    }

    fn steps_during_sync(&self) -> bool {
        self.process.steps_during_sync()
    }

    fn may_leave(&self, message: &AnyMessage, disk: &dyn Persister) -> bool {
        message.downcast_ref().is_some_and(|message| self.process.may_leave(message, disk))
    }

    fn on_synced(&mut self, cx: &mut Context<'_, AnyMessage>) {
        self.step(cx, P::on_synced);
    }
}

impl<P: LabServer<Message: Wire + 'static>> LabServer for Wrapped<P> {
    fn is_leader(&self) -> bool {
        self.process.is_leader()
    }

    fn replica(&self) -> Option<&dyn Replica> {
        self.process.replica()
    }

    fn state(&self) -> Option<Vec<u8>> {
        self.process.state()
    }

    fn describe(&self, command: &[u8]) -> Option<String> {
        self.process.describe(command)
    }

    fn group_status(&self) -> Option<GroupStatus<'_>> {
        self.process.group_status()
    }

    fn store_replica(&self) -> Option<&dyn AnyStoreReplica> {
        self.process.store_replica()
    }
}

impl<P: RaftServer<Message: Wire + 'static>> RaftServer for Wrapped<P> {
    fn propose(
        &mut self,
        cx: &mut Context<'_, AnyMessage>,
        command: &[u8],
    ) -> Result<LogId, NotLeader> {
        self.step(cx, |server, cx| server.propose(cx, command))
    }

    fn take_snapshot(&mut self, cx: &mut Context<'_, AnyMessage>) {
        self.step(cx, P::take_snapshot);
    }
}

impl<P: KvClerk<Message: Wire + 'static>> KvClerk for Wrapped<P> {
    fn start(&mut self, cx: &mut Context<'_, AnyMessage>, op: kv::Op) {
        self.step(cx, |clerk, cx| clerk.start(cx, op));
    }

    fn reply(&self) -> Option<&str> {
        if let Some(why) = self.process.failure() {
            panic!("the store has refused an operation: {why}");
        }
        self.process.reply()
    }
}

impl<P: MasterClerk<Message: Wire + 'static>> MasterClerk for Wrapped<P> {
    fn start(&mut self, cx: &mut Context<'_, AnyMessage>, op: Op) {
        self.step(cx, |clerk, cx| clerk.start(cx, op));
    }

    fn reply(&self) -> Option<&Reply> {
        self.process.reply()
    }
}

/// A node of a simulated cluster.
pub enum Node {
    /// A server of lab 2.
    Raft(Box<dyn RaftServer<Message = AnyMessage>>),
    /// A server of the key/value store, the shard master or a shard group.
    Server(Box<dyn LabServer<Message = AnyMessage>>),
    /// A client of a key/value store, sharded or not.
    KvClerk(Box<dyn KvClerk<Message = AnyMessage>>),
    /// A client of the shard master.
    MasterClerk(Box<dyn MasterClerk<Message = AnyMessage>>),
}

/// The context of a step of a [`Node`].
pub type Cx<'a> = Context<'a, AnyMessage>;

impl Node {
    /// Starts a server of lab 2.
    pub fn raft<P, M: Wire + 'static>(
        cx: &mut Cx<'_>,
        boot: impl FnOnce(&mut Context<'_, M>) -> P,
    ) -> Self
    where
        P: RaftServer<Message = M> + 'static,
    {
        Self::Raft(Box::new(Wrapped::boot(cx, boot)))
    }

    /// Starts a server of the key/value store, the shard master or a shard group.
    pub fn server<P, M: Wire + 'static>(
        cx: &mut Cx<'_>,
        boot: impl FnOnce(&mut Context<'_, M>) -> P,
    ) -> Self
    where
        P: LabServer<Message = M> + 'static,
    {
        Self::Server(Box::new(Wrapped::boot(cx, boot)))
    }

    /// Starts a client of a key/value store.
    pub fn kv_clerk<P, M: Wire + 'static>(
        cx: &mut Cx<'_>,
        boot: impl FnOnce(&mut Context<'_, M>) -> P,
    ) -> Self
    where
        P: KvClerk<Message = M> + 'static,
    {
        Self::KvClerk(Box::new(Wrapped::boot(cx, boot)))
    }

    /// Starts a client of the shard master.
    pub fn master_clerk<P, M: Wire + 'static>(
        cx: &mut Cx<'_>,
        boot: impl FnOnce(&mut Context<'_, M>) -> P,
    ) -> Self
    where
        P: MasterClerk<Message = M> + 'static,
    {
        Self::MasterClerk(Box::new(Wrapped::boot(cx, boot)))
    }

    pub(crate) fn as_server(&self) -> Option<&dyn LabServer<Message = AnyMessage>> {
        match self {
            Self::Raft(server) => Some(&**server),
            Self::Server(server) => Some(&**server),
            Self::KvClerk(_) | Self::MasterClerk(_) => None,
        }
    }

    /// Returns the Raft of a server, if the server shows it.
    pub fn replica(&self) -> Option<&dyn Replica> {
        self.as_server()?.replica()
    }

    /// Returns the state of a server's service, if the server shows it.
    pub fn state(&self) -> Option<Vec<u8>> {
        self.as_server()?.state()
    }

    /// Describes a command from a server's log, if the server can.
    pub fn describe(&self, command: &[u8]) -> Option<String> {
        self.as_server()?.describe(command)
    }

    /// Returns whether this is a server that believes that it is the leader.
    pub fn is_leader(&self) -> bool {
        self.as_server().is_some_and(LabServer::is_leader)
    }

    /// Returns which shards a server's group has, if the server shows it.
    pub fn group_status(&self) -> Option<GroupStatus<'_>> {
        self.as_server()?.group_status()
    }

    /// Returns the replica of this workspace's store and the last entry of a snapshot, while it has the state of that one.
    pub(crate) fn store_at_snapshot(&self) -> Option<(&dyn AnyStoreReplica, Index)> {
        let replica = self.as_server()?.store_replica()?;
        Some((replica, replica.snapshot_of_state()?))
    }

    /// Returns whether this is a client that has the reply to its latest operation.
    pub fn is_done(&self) -> bool {
        match self {
            Self::KvClerk(clerk) => clerk.reply().is_some(),
            Self::MasterClerk(clerk) => clerk.reply().is_some(),
            Self::Raft(_) | Self::Server(_) => false,
        }
    }

    fn process(&self) -> &dyn Process<Message = AnyMessage> {
        match self {
            Self::Raft(it) => &**it,
            Self::Server(it) => &**it,
            Self::KvClerk(it) => &**it,
            Self::MasterClerk(it) => &**it,
        }
    }

    fn process_mut(&mut self) -> &mut dyn Process<Message = AnyMessage> {
        match self {
            Self::Raft(it) => &mut **it,
            Self::Server(it) => &mut **it,
            Self::KvClerk(it) => &mut **it,
            Self::MasterClerk(it) => &mut **it,
        }
    }
}

impl Process for Node {
    type Message = AnyMessage;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: AnyMessage) {
        self.process_mut().on_message(cx, from, message);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.process_mut().on_wakeup(cx);
    }

    fn on_lost(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        self.process_mut().on_lost(cx, peer);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.process().next_wakeup()
    }

    fn steps_during_sync(&self) -> bool {
        self.process().steps_during_sync()
    }

    fn may_leave(&self, message: &AnyMessage, disk: &dyn Persister) -> bool {
        self.process().may_leave(message, disk)
    }

    fn on_synced(&mut self, cx: &mut Cx<'_>) {
        self.process_mut().on_synced(cx);
    }
}
