//! Code that does nothing gets no points.

use harness::kv_cluster::{Lab3, ReferenceKv};
use harness::kvsrv_cluster::{MovesLab, OnceLab, ReferenceRsm, RsmLab, VersionsLab};
use harness::node::{KvClerk, LabServer, MasterClerk};
use harness::run::Options;
use harness::shard_cluster::{GroupInfo, Lab4A, Lab4B, ReferenceShardKv};
use harness::simulation::RecordingRaft;
use kvraft::kv;
use kvraft::rsm::Config;
use kvsrv::shards::{self, Controller, Gid, GroupOp, GroupReply};
use kvsrv::{Clerk, Kv, Lock, Op, Reply, Rpc, StateMachine, Submitted, Ticket, reference};
use labrpc::{Context, Instant, NodeId, Persister, Process, Wire};
use raft::{Applied, Consensus, Index, LogId, NotLeader, Raft, Status, Term};
use scenarios::catalogue::Catalogue;
use scenarios::points;
use std::marker::PhantomData;

type GroupRpc = Rpc<GroupOp, Submitted<GroupReply>>;
type Sharded = ReferenceShardKv<Raft>;

/// A solution, a clerk, a lock, a controller and a state machine whose functions are empty.
#[derive(Default)]
struct Nothing;

/// A node that ignores messages of type `M`. As a clerk, it has a reply at once.
#[derive(Clone)]
struct Idle<M>(shardmaster::Reply, PhantomData<M>);

fn idle<M>() -> Idle<M> {
    Idle(shardmaster::Reply::Config(shardmaster::Config::first(10)), PhantomData)
}

impl<M: Wire> Process for Idle<M> {
    type Message = M;
    fn on_message(&mut self, _: &mut Context<'_, M>, _: NodeId, _: M) {}
    fn on_wakeup(&mut self, _: &mut Context<'_, M>) {}
    fn next_wakeup(&self) -> Option<Instant> {
        None
    }
}

impl<M: Wire> LabServer for Idle<M> {
    fn is_leader(&self) -> bool {
        true
    }
}

impl<M: Wire> KvClerk for Idle<M> {
    fn start(&mut self, _: &mut Context<'_, M>, _: kv::Op) {}
    fn reply(&self) -> Option<&str> {
        Some("")
    }
}

impl<M: Wire> MasterClerk for Idle<M> {
    fn start(&mut self, _: &mut Context<'_, M>, _: shardmaster::Op) {}
    fn reply(&self) -> Option<&shardmaster::Reply> {
        Some(&self.0)
    }
}

impl Consensus for Idle<()> {
    type Message = ();
    fn boot(_: &mut Context<'_, ()>, _: &[NodeId], _: raft::Config) -> Self {
        idle()
    }
    fn on_message(&mut self, _: &mut Context<'_, ()>, _: NodeId, (): ()) {}
    fn on_wakeup(&mut self, _: &mut Context<'_, ()>) {}
    fn next_wakeup(&self) -> Option<Instant> {
        None
    }
    fn propose(&mut self, _: &mut Context<'_, ()>, _: &[u8]) -> Result<LogId, NotLeader> {
        Err(NotLeader { leader: None })
    }
    fn next_applied<'a>(&'a mut self, _: &'a dyn Persister) -> Option<Applied<'a>> {
        None
    }
    fn snapshot(&mut self, _: &mut Context<'_, ()>, _: Index, _: &[u8]) {}
    fn status(&self) -> Status {
        let (last, commit) = (LogId::BEFORE_FIRST, Index::BEFORE_FIRST);
        Status { term: Term::new(0), is_leader: false, last, commit, refused: 0 }
    }
}

impl Lab3 for Nothing {
    type Message = ();
    type Server = Idle<()>;
    type Clerk = Idle<()>;
    fn server(_: &mut Context<'_, ()>, _: &[NodeId], _: &Config) -> Idle<()> {
        idle()
    }
    fn clerk(_: &mut Context<'_, ()>, _: &[NodeId]) -> Idle<()> {
        idle()
    }
}

impl Lab4A for Nothing {
    type Message = ();
    type Server = Idle<()>;
    type Clerk = Idle<()>;
    fn server(_: &mut Context<'_, ()>, _: &[NodeId], _: u16, _: &Config) -> Idle<()> {
        idle()
    }
    fn clerk(_: &mut Context<'_, ()>, _: &[NodeId]) -> Idle<()> {
        idle()
    }
}

/// The skeleton has the reference master.
impl Lab4B for Nothing {
    type Message = <Sharded as Lab4B>::Message;
    type Master = <Sharded as Lab4B>::Master;
    type MasterClerk = <Sharded as Lab4B>::MasterClerk;
    type Group = Idle<Self::Message>;
    type Clerk = Idle<Self::Message>;
    fn master(
        cx: &mut Context<'_, Self::Message>,
        all: &[NodeId],
        shards: u16,
        config: &Config,
    ) -> Self::Master {
        <Sharded as Lab4B>::master(cx, all, shards, config)
    }
    fn master_clerk(cx: &mut Context<'_, Self::Message>, all: &[NodeId]) -> Self::MasterClerk {
        <Sharded as Lab4B>::master_clerk(cx, all)
    }
    fn group(_: &mut Context<'_, Self::Message>, _: &GroupInfo<'_>, _: &Config) -> Self::Group {
        idle()
    }
    fn clerk(_: &mut Context<'_, Self::Message>, _: &[NodeId]) -> Self::Clerk {
        idle()
    }
}

impl Clerk for Nothing {
    async fn call(&mut self, op: Op) -> Reply {
        if matches!(op, Op::Get { .. }) { Reply::NoKey } else { Reply::Ok }
    }
}

impl Clerk<kv::Op, String> for Nothing {
    async fn call(&mut self, _: kv::Op) -> String {
        String::new()
    }
}

impl Lock for Nothing {
    async fn acquire(&mut self) {}
    async fn release(&mut self) {}
}

impl Controller for Nothing {
    async fn init(&mut self, _: shards::Config) {}
    async fn query(&mut self) -> shards::Config {
        shards::Config::first([0, 1, 2].map(NodeId::new).into())
    }
    async fn change_to(&mut self, _: shards::Config) {}
    async fn recover(&mut self) {}
}

impl StateMachine for Nothing {
    type Op = Op;
    type Reply = Reply;
    fn apply(&mut self, _: Op) -> Reply {
        Reply::Ok
    }
    fn snapshot(&self) -> Vec<u8> {
        Vec::new()
    }
    fn restore(&mut self, _: &[u8]) {}
}

/// The reference solution without snapshots. Unless it `SUBMITS`, it ignores all operations.
struct PartialRsm<M: StateMachine, const SUBMITS: bool>(ReferenceRsm<M>);

impl<M: StateMachine, const SUBMITS: bool> Process for PartialRsm<M, SUBMITS> {
    type Message = raft::Message;
    fn on_message(
        &mut self,
        cx: &mut Context<'_, raft::Message>,
        from: NodeId,
        message: raft::Message,
    ) {
        self.0.on_message(cx, from, message);
    }
    fn on_wakeup(&mut self, cx: &mut Context<'_, raft::Message>) {
        self.0.on_wakeup(cx);
    }
    fn next_wakeup(&self) -> Option<Instant> {
        self.0.next_wakeup()
    }
}

impl<M: StateMachine, const SUBMITS: bool> kvsrv::Rsm<M> for PartialRsm<M, SUBMITS> {
    type Raft = RecordingRaft<Raft>;
    fn boot(
        cx: &mut Context<'_, raft::Message>,
        all: &[NodeId],
        machine: M,
        config: &Config,
    ) -> Self {
        Self(kvsrv::Rsm::boot(cx, all, machine, &unlimited(config)))
    }
    fn submit(&mut self, cx: &mut Context<'_, raft::Message>, ticket: Ticket, op: M::Op) {
        if SUBMITS {
            self.0.submit(cx, ticket, op);
        }
    }
    fn next_finished(&mut self) -> Option<(Ticket, Submitted<M::Reply>)> {
        self.0.next_finished()
    }
    fn machine(&self) -> &M {
        self.0.machine()
    }
    fn raft(&self) -> &Self::Raft {
        self.0.raft()
    }
}

impl OnceLab for Nothing {
    type Server = Self;
    type Clerk = Self;
    fn clerk(_: Rpc<Op, Reply>, _: NodeId) -> Self {
        Self
    }
}

impl VersionsLab for Nothing {
    type Store = Self;
    type Clerk = Self;
    type Lock = Self;
    fn clerk(_: Rpc<Op, Reply>, _: NodeId) -> Self {
        Self
    }
    fn lock(_: Kv, _: &str) -> Self {
        Self
    }
}

impl RsmLab for Nothing {
    type Rsm<M: StateMachine> = PartialRsm<M, false>;
    type Store = Self;
    type Clerk = Self;
    fn clerk(_: Rpc<Op, Submitted<Reply>>, _: &[NodeId]) -> Self {
        Self
    }
}

impl MovesLab for Nothing {
    type Group = reference::Group;
    type Rsm = ReferenceRsm<reference::Group>;
    type Clerk = Self;
    type Controller = Self;
    fn group(gid: Gid) -> reference::Group {
        reference::Group::new(gid)
    }
    fn clerk(_: GroupRpc, _: Kv) -> Self {
        Self
    }
    fn controller(_: GroupRpc, _: Kv) -> Self {
        Self
    }
}

/// An empty lock on a correct store.
struct EmptyLock;

impl VersionsLab for EmptyLock {
    type Store = reference::Store;
    type Clerk = reference::Clerk;
    type Lock = Nothing;
    fn clerk(rpc: Rpc<Op, Reply>, server: NodeId) -> reference::Clerk {
        reference::Clerk::new(rpc, server)
    }
    fn lock(_: Kv, _: &str) -> Nothing {
        Nothing
    }
}

/// The reference solutions, except that they take no snapshots.
struct NoSnapshots;

fn unlimited(config: &Config) -> Config {
    Config { max_raft_state: None, ..config.clone() }
}

impl Lab3 for NoSnapshots {
    type Message = <ReferenceKv<Raft> as Lab3>::Message;
    type Server = <ReferenceKv<Raft> as Lab3>::Server;
    type Clerk = <ReferenceKv<Raft> as Lab3>::Clerk;
    fn server(
        cx: &mut Context<'_, Self::Message>,
        all: &[NodeId],
        config: &Config,
    ) -> Self::Server {
        ReferenceKv::<Raft>::server(cx, all, &unlimited(config))
    }
    fn clerk(cx: &mut Context<'_, Self::Message>, all: &[NodeId]) -> Self::Clerk {
        ReferenceKv::<Raft>::clerk(cx, all)
    }
}

impl RsmLab for NoSnapshots {
    type Rsm<M: StateMachine> = PartialRsm<M, true>;
    type Store = reference::Store;
    type Clerk = reference::ReplicatedClerk;
    fn clerk(rpc: Rpc<Op, Submitted<Reply>>, servers: &[NodeId]) -> Self::Clerk {
        reference::ReplicatedClerk::new(rpc, servers)
    }
}

/// Returns the scenarios of some parts that give points on three seeds.
fn with_points(catalogue: &Catalogue, is_graded: impl Fn(&str) -> bool) -> Vec<&str> {
    let cases = catalogue.cases().iter().filter(|case| is_graded(case.scenario.part));
    let earns = |case: &&scenarios::catalogue::Case| {
        let passed = (0..3).take_while(|seed| case.run(*seed, &Options::default()).outcome.is_ok());
        points::of(case.name()).is_some_and(|it| it.credit(passed.count() as u64, 3) > 0)
    };
    cases.filter(earns).map(|case| case.scenario.name).collect()
}

#[test]
fn code_that_does_nothing_gets_no_points() {
    let all = Catalogue::of_raft::<Idle<()>>()
        .and(Catalogue::of_kv::<Nothing>())
        .and(Catalogue::of_master::<Nothing>())
        .and(Catalogue::of_shards::<Nothing>())
        .and(Catalogue::of_once::<Nothing>())
        .and(Catalogue::of_versions::<Nothing>())
        .and(Catalogue::of_rsm::<Nothing>())
        .and(Catalogue::of_moves::<Nothing>());
    assert_eq!(with_points(&all, |_| true), [""; 0]);
    assert_eq!(with_points(&Catalogue::of_versions::<EmptyLock>(), |part| part == "lock"), [""; 0]);
}

#[test]
fn servers_without_snapshots_get_no_points_for_snapshots() {
    let all = Catalogue::of_kv::<NoSnapshots>().and(Catalogue::of_rsm::<NoSnapshots>());
    assert_eq!(with_points(&all, |part| ["3b", "snapshots"].contains(&part)), [""; 0]);
}
