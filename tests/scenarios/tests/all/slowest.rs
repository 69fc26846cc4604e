//! The slowest clients that the chapters allow get all points. `LAB_SEEDS=1000 cargo test -p scenarios slowest` tries more seeds.

use harness::kv_cluster::{Lab3, ReferenceKv};
use harness::kvsrv_cluster::{
    MovesLab, OnceLab, ReferenceKvsrv, ReferenceRsm, RsmLab, VersionsLab,
};
use harness::node::{KvClerk, MasterClerk};
use harness::run::Options;
use harness::shard_cluster::{GroupInfo, Lab4A, Lab4B, ReferenceShardKv};
use kvraft::kv;
use kvraft::rsm::Config;
use kvsrv::shards::{Gid, GroupOp, GroupReply};
use kvsrv::{Driver, Kv, Op, Pending, Reply, Rpc, StateMachine, Submitted, reference};
use labrpc::{Context, Instant, NodeId, Process};
use raft::Raft;
use scenarios::catalogue::Catalogue;
use scenarios::fuzz::{FuzzCase, Subject, System, Topic};
use std::any::Any;
use std::fmt;
use std::rc::Rc;
use std::time::Duration;

type GroupRpc = Rpc<GroupOp, Submitted<GroupReply>>;
type Replicated = ReferenceKv<Raft>;
type Sharded = ReferenceShardKv<Raft>;

/// The reference solutions with the longest timeout and the longest pause that the chapters allow.
struct Slowest;

const TIMEOUT: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(100);

/// Replaces the times of a client.
struct Slow<Q, A>(Option<Rpc<Q, A>>, Option<Rc<Kv>>);

impl<Q: 'static, A: 'static> Driver for Slow<Q, A> {
    fn call(
        &self,
        server: NodeId,
        request: Box<dyn Any>,
        _: Duration,
    ) -> Pending<'_, Option<Box<dyn Any>>> {
        let reply = self.0.as_ref().unwrap().call(server, *request.downcast().unwrap(), TIMEOUT);
        Box::pin(async move { Some(Box::new(reply.await?) as Box<dyn Any>) })
    }
    fn sleep(&self, _: Duration) -> Pending<'_, ()> {
        match &self.0 {
            Some(rpc) => Box::pin(rpc.sleep(PAUSE)),
            None => Box::pin(self.1.as_ref().unwrap().sleep(PAUSE)),
        }
    }
    fn random(&self) -> u64 {
        self.0.as_ref().map_or_else(|| self.1.as_ref().unwrap().random(), Rpc::random)
    }
    fn note(&self, _: &'static str, _: fmt::Arguments<'_>) {}
}

fn slow<Q: 'static, A: 'static>(rpc: Rpc<Q, A>) -> Rpc<Q, A> {
    Rpc::new(Rc::new(Slow(Some(rpc), None)))
}

fn slow_store(store: Kv) -> Kv {
    let store = Rc::new(store);
    let driver = Rc::new(Slow::<(), ()>(None, Some(Rc::clone(&store))));
    let call = move |op| -> Pending<'static, Reply> {
        let store = Rc::clone(&store);
        Box::pin(async move {
            match op {
                Op::Get { key } => store
                    .get(&key)
                    .await
                    .map_or(Reply::NoKey, |(value, version)| Reply::Value { value, version }),
                Op::Put { key, value, version } => store.put(&key, &value, version).await,
            }
        })
    };
    Kv::new(driver, Box::new(call))
}

impl OnceLab for Slowest {
    type Server = reference::once::Server;
    type Clerk = reference::once::Clerk;
    fn clerk(rpc: Rpc<kvraft::rsm::Request<kv::Op>, String>, server: NodeId) -> Self::Clerk {
        <ReferenceKvsrv as OnceLab>::clerk(slow(rpc), server)
    }
}

impl VersionsLab for Slowest {
    type Store = reference::Store;
    type Clerk = reference::Clerk;
    type Lock = reference::Lock;
    fn clerk(rpc: Rpc<Op, Reply>, server: NodeId) -> Self::Clerk {
        reference::Clerk::new(slow(rpc), server)
    }
    fn lock(store: Kv, name: &str) -> Self::Lock {
        reference::Lock::new(slow_store(store), name)
    }
}

impl RsmLab for Slowest {
    type Rsm<M: StateMachine> = ReferenceRsm<M>;
    type Store = reference::Store;
    type Clerk = reference::ReplicatedClerk;
    fn clerk(rpc: Rpc<Op, Submitted<Reply>>, servers: &[NodeId]) -> Self::Clerk {
        reference::ReplicatedClerk::new(slow(rpc), servers)
    }
}

impl MovesLab for Slowest {
    type Group = reference::Group;
    type Rsm = ReferenceRsm<reference::Group>;
    type Clerk = reference::ShardClerk;
    type Controller = reference::Controller;
    fn group(gid: Gid) -> reference::Group {
        reference::Group::new(gid)
    }
    fn clerk(rpc: GroupRpc, configs: Kv) -> Self::Clerk {
        reference::ShardClerk::new(slow(rpc), slow_store(configs))
    }
    fn controller(rpc: GroupRpc, configs: Kv) -> Self::Controller {
        reference::Controller::new(slow(rpc), slow_store(configs))
    }
}

/// The longest timeout in labs 3 and 4.
const CLERK_TIMEOUT: Duration = Duration::from_millis(500);

/// Replaces the times of a clerk of labs 3 and 4. It doesn't notice broken connections.
struct SlowClerk<C> {
    clerk: C,
    wakeup: Option<Instant>,
}

impl<C: Process> SlowClerk<C> {
    fn new(clerk: C) -> Self {
        Self { wakeup: clerk.next_wakeup(), clerk }
    }

    fn step(&mut self, now: Instant, step: impl FnOnce(&mut C)) {
        let before = self.clerk.next_wakeup();
        step(&mut self.clerk);
        if self.clerk.next_wakeup() != before {
            let stretch = |at| {
                if at <= now + PAUSE { now + PAUSE } else { Instant::max(at, now + CLERK_TIMEOUT) }
            };
            self.wakeup = self.clerk.next_wakeup().map(stretch);
        }
    }
}

impl<C: Process> Process for SlowClerk<C> {
    type Message = C::Message;
    fn on_message(&mut self, cx: &mut Context<'_, C::Message>, from: NodeId, message: C::Message) {
        self.step(cx.now, |it| it.on_message(cx, from, message));
    }
    fn on_wakeup(&mut self, cx: &mut Context<'_, C::Message>) {
        if self.wakeup.is_some_and(|at| at <= cx.now) {
            self.step(cx.now, |it| it.on_wakeup(cx));
        }
    }
    fn next_wakeup(&self) -> Option<Instant> {
        self.wakeup
    }
}

impl<C: KvClerk> KvClerk for SlowClerk<C> {
    fn start(&mut self, cx: &mut Context<'_, C::Message>, op: kv::Op) {
        self.step(cx.now, |it| it.start(cx, op));
    }
    fn reply(&self) -> Option<&str> {
        self.clerk.reply()
    }
}

impl<C: MasterClerk> MasterClerk for SlowClerk<C> {
    fn start(&mut self, cx: &mut Context<'_, C::Message>, op: shardmaster::Op) {
        self.step(cx.now, |it| it.start(cx, op));
    }
    fn reply(&self) -> Option<&shardmaster::Reply> {
        self.clerk.reply()
    }
}

impl Lab3 for Slowest {
    type Message = <Replicated as Lab3>::Message;
    type Server = <Replicated as Lab3>::Server;
    type Clerk = SlowClerk<<Replicated as Lab3>::Clerk>;
    fn server(
        cx: &mut Context<'_, Self::Message>,
        all: &[NodeId],
        config: &Config,
    ) -> Self::Server {
        Replicated::server(cx, all, config)
    }
    fn clerk(cx: &mut Context<'_, Self::Message>, all: &[NodeId]) -> Self::Clerk {
        SlowClerk::new(Replicated::clerk(cx, all))
    }
}

impl Lab4A for Slowest {
    type Message = <Sharded as Lab4A>::Message;
    type Server = <Sharded as Lab4A>::Server;
    type Clerk = SlowClerk<<Sharded as Lab4A>::Clerk>;
    fn server(
        cx: &mut Context<'_, Self::Message>,
        all: &[NodeId],
        shards: u16,
        config: &Config,
    ) -> Self::Server {
        Sharded::server(cx, all, shards, config)
    }
    fn clerk(cx: &mut Context<'_, Self::Message>, all: &[NodeId]) -> Self::Clerk {
        SlowClerk::new(<Sharded as Lab4A>::clerk(cx, all))
    }
}

impl Lab4B for Slowest {
    type Message = <Sharded as Lab4B>::Message;
    type Master = <Sharded as Lab4B>::Master;
    type MasterClerk = SlowClerk<<Sharded as Lab4B>::MasterClerk>;
    type Group = <Sharded as Lab4B>::Group;
    type Clerk = SlowClerk<<Sharded as Lab4B>::Clerk>;
    fn master(
        cx: &mut Context<'_, Self::Message>,
        all: &[NodeId],
        shards: u16,
        config: &Config,
    ) -> Self::Master {
        Sharded::master(cx, all, shards, config)
    }
    fn master_clerk(cx: &mut Context<'_, Self::Message>, all: &[NodeId]) -> Self::MasterClerk {
        SlowClerk::new(Sharded::master_clerk(cx, all))
    }
    fn group(
        cx: &mut Context<'_, Self::Message>,
        info: &GroupInfo<'_>,
        config: &Config,
    ) -> Self::Group {
        Sharded::group(cx, info, config)
    }
    fn clerk(cx: &mut Context<'_, Self::Message>, all: &[NodeId]) -> Self::Clerk {
        SlowClerk::new(<Sharded as Lab4B>::clerk(cx, all))
    }
}

#[test]
fn the_slowest_clients_that_the_chapters_allow_pass() {
    let seeds = std::env::var("LAB_SEEDS").map_or(1, |it| it.parse().expect("a number of seeds"));
    let all = Catalogue::of_once::<Slowest>()
        .and(Catalogue::of_kv::<Slowest>())
        .and(Catalogue::of_master::<Slowest>())
        .and(Catalogue::of_shards::<Slowest>())
        .and(Catalogue::of_versions::<Slowest>())
        .and(Catalogue::of_rsm::<Slowest>())
        .and(Catalogue::of_moves::<Slowest>());
    let mut failures = Vec::new();
    for case in all.cases() {
        // With a limit for all clients together, this scenario fails on about one seed in 500.
        let seeds =
            if case.name() == "many_clients_unreliable_lock" { seeds.max(1_000) } else { seeds };
        let failed = |seed| {
            Some(format!(
                "{}, seed {seed}: {}",
                case.name(),
                case.run(seed, &Options::default()).outcome.err()?
            ))
        };
        failures.extend((0..seeds).find_map(failed));
    }
    let subjects =
        Topic::all().map(Subject::Kvsrv).chain([System::Kv.into(), System::ShardKv.into()]);
    for subject in subjects {
        failures.extend((0..5 * seeds).find_map(|seed| {
            let run = FuzzCase::draw(subject, seed).runner(&all).expect("it has all labs");
            Some(format!(
                "fuzz {subject}, seed {seed}: {}",
                run(&Options::default()).outcome.err()?
            ))
        }));
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
