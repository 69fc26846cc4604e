//! Lets a second group join in the simulator, with and without load.

use crate::group::{GroupOp, KEYS_AT_ONCE, Layout};
use crate::handover::Phase;
use crate::sharding::admin::{Admin, NoReply, Transport};
use crate::sharding::{Answer, Ask, Member, Reply, Request, membership};
use crate::{Command, Store};
use kvraft::rsm::Reads;
use kvraft_engine::{Config, Gateway, Hosted, Once, Server};
use labrpc::{Context, Instant, Kind, Network, NodeId, Process, Wire, World};
use raft::Raft;
use serde::{Deserialize, Serialize};
use std::pin::pin;
use std::task::{self, Poll, Waker};
use std::time::Duration;

type Inner = <Gateway<Store, Raft> as Process>::Message;

const FIRST: NodeId = NodeId::new(0);
const ADMIN: usize = usize::MAX;
const LIMIT: Duration = Duration::from_secs(30);

/// How long a portion of the index takes. The simulator's steps take no time.
const INDEX_TIME: Duration = Duration::from_millis(200);

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Message {
    Inner(Inner),
    Request(Request),
    Reply(Reply),
}

impl Wire for Message {
    fn kind(&self) -> Kind {
        Kind::Request
    }
}

/// The only server of a group. Its address is its index.
struct Node {
    gateway: Gateway<Store, Raft>,
    member: Member,
    for_admin: Option<Reply>,
    answered: u64,
}

impl Node {
    fn boot(cx: &mut Context<'_, Message>, keys: usize) -> Self {
        let mut store = Store::large(usize::MAX);
        for key in 0..keys {
            store.apply(&put(&key.to_string()));
        }
        let gateway = cx.within(Message::Inner, |cx| {
            let config = Config { reads: Reads::Index, ..Config::default() };
            let server = Server::boot(cx, &[cx.me], Once::new(store), config);
            Gateway::new(cx, server)
        });
        let member = Member::new(vec![(cx.me, cx.me.index().to_string())], cx.rng.next_u64());
        Self { gateway, member: member.with_parcel_bytes(8_000), for_admin: None, answered: 0 }
    }

    fn step(
        &mut self,
        cx: &mut Context<'_, Message>,
        event: impl FnOnce(&mut Member, &mut Gateway<Store, Raft>, &mut Context<'_, Inner>),
    ) {
        cx.within(Message::Inner, |cx| {
            event(&mut self.member, &mut self.gateway, cx);
            self.member.advance(&mut self.gateway, cx);
        });
        while let Some((session, _)) = self.member.next_finished() {
            self.member.close(&mut self.gateway, session);
            self.answered += 1;
        }
        while let Some((address, request)) = self.member.next_request() {
            cx.send(NodeId::new(address.parse().unwrap()), Message::Request(request));
        }
        while let Some((to, reply)) = self.member.next_reply() {
            match to {
                ADMIN => self.for_admin = Some(reply),
                _ => cx.send(NodeId::new(to as u16), Message::Reply(reply)),
            }
        }
    }
}

impl Process for Node {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Context<'_, Message>, from: NodeId, message: Message) {
        self.step(cx, |member, gateway, cx| match message {
            Message::Inner(message) => gateway.on_message(cx, from, message),
            Message::Request(request) => member.on_request(gateway, cx, from.index(), request),
            Message::Reply(reply) => member.on_reply(cx.now, &from.index().to_string(), reply),
        });
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Message>) {
        self.step(cx, |_, gateway, cx| gateway.on_wakeup(cx));
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.gateway.next_wakeup().into_iter().chain(self.member.next_wakeup()).min()
    }
}

/// Returns the command that clients send in a millisecond.
type Load = fn(u128) -> Option<Command>;

// The slot of `bar` stays in the first group of a split store.
const IDLE: Load = |_| None;
const READS: Load = |_| Some(Command::Get { key: "bar".into() });
const WRITES: Load = |_| Some(put("bar"));

fn put(key: &str) -> Command {
    Command::Put { key: key.into(), value: "x".into() }
}

struct Groups {
    world: World<Node>,
    load: Load,
    elapsed: Duration,
    /// For how long the admin has paused.
    slept: Duration,
}

impl Groups {
    fn first(&self) -> &Node {
        self.world.node(FIRST).unwrap()
    }

    fn tick(&mut self) {
        if let Some(command) = (self.load)(self.elapsed.as_millis()) {
            self.world.poke(FIRST, |node, cx| {
                node.step(cx, |member, gateway, cx| {
                    let session = gateway.open();
                    member.start(gateway, cx, session, command, None);
                });
            });
        }
        self.world.run_for(Duration::from_millis(1));
        self.elapsed += Duration::from_millis(1);
        assert!(self.elapsed < LIMIT, "the join or the move doesn't end");
    }

    fn run_for(&mut self, time: Duration) {
        for _ in 0..time.as_millis() {
            self.tick();
        }
    }

    /// Runs until the first group has only `left` slots. Returns how many milliseconds that takes,
    /// and in how many of them slots were frozen.
    fn finish_moves(&mut self, left: usize) -> (f64, f64) {
        let (mut all_ms, mut frozen_ms) = (0.0, 0.0);
        while self.slots(Phase::Serving) + self.slots(Phase::Leaving) > left {
            self.tick();
            all_ms += 1.0;
            frozen_ms += f64::from(self.slots(Phase::Leaving) > 0);
        }
        (all_ms, frozen_ms)
    }

    fn slots(&self, phase: Phase) -> usize {
        let runs = membership(&self.first().gateway).unwrap().slots().runs();
        runs.filter(|(_, it)| it.is(phase)).map(|(slots, _)| slots.len()).sum()
    }
}

impl Transport for Groups {
    async fn ask(&mut self, server: &str, request: Request) -> Result<Reply, NoReply> {
        let server = NodeId::new(server.parse().unwrap());
        if matches!(&request.ask, Ask::Do(op) if op.op == GroupOp::Index.into()) {
            self.run_for(INDEX_TIME);
        }
        self.world.poke(server, |node, cx| {
            node.step(cx, |member, gateway, cx| match request.ask {
                Ask::Reach(_) => {
                    member.reply(gateway, ADMIN, request.id, Answer::Reached(Ok(())));
                }
                _ => member.on_request(gateway, cx, ADMIN, request),
            });
        });
        loop {
            if let Some(reply) = self.world.poke(server, |node, _| node.for_admin.take()).unwrap() {
                return Ok(reply);
            }
            self.tick();
        }
    }

    fn elapsed(&self) -> Duration {
        self.elapsed
    }

    fn answered_requests(&mut self, _: &str) -> Option<u64> {
        Some(self.first().answered)
    }

    fn sleep(&mut self, time: Duration) {
        self.slept += time;
        self.run_for(time);
    }
}

fn finish<T>(work: impl Future<Output = T>) -> T {
    match pin!(work).poll(&mut task::Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => unreachable!("the transport runs the world instead of waiting"),
    }
}

fn join(keys: usize, layout: Layout, load: Load) -> Admin<Groups> {
    let mut world = World::new(1, Network::reliable());
    for keys in [keys, 0] {
        world.add(move |cx| Node::boot(cx, keys));
    }
    world.run_for(Duration::from_secs(1));
    let groups = Groups { world, load, elapsed: Duration::ZERO, slept: Duration::ZERO };
    let mut admin = Admin::new(groups, 1);
    admin.layout = layout;
    finish(admin.join(&["0".into()], &["1".into()])).unwrap();
    admin
}

#[test]
fn indexing_pauses_only_under_load() {
    let slept = |load| join(4 * KEYS_AT_ONCE, Layout::Strings, load).transport.slept;
    assert_eq!(slept(IDLE), Duration::ZERO);
    let loaded = slept(READS);
    assert!(loaded >= 2 * INDEX_TIME, "{loaded:?}");
}

#[test]
fn slots_move_slower_under_load_but_are_frozen_no_longer() {
    let run = |load| {
        let mut groups = join(4_000, Layout::Strings, load).transport;
        let times = groups.finish_moves(8_192);
        (times, groups.first().member.mover.pace.resume_at() > Instant::ZERO)
    };
    let ((idle_ms, idle_frozen_ms), has_paused) = run(IDLE);
    assert!(!has_paused);
    for load in [READS, WRITES] {
        let ((all_ms, frozen_ms), _) = run(load);
        assert!((1.5..3.0).contains(&(all_ms / idle_ms)), "{all_ms} ms, idle {idle_ms} ms");
        assert!(frozen_ms < 1.1 * idle_frozen_ms, "{frozen_ms} ms, idle {idle_frozen_ms} ms");
    }
}

/// Returns how many milliseconds the move of a whole database takes.
fn move_database(load: Load) -> f64 {
    let mut admin = join(2_000, Layout::Whole, load);
    admin.transport.run_for(Duration::from_millis(500));
    finish(admin.move_slots(&["0".into()], std::slice::from_ref(&(0..16_384)), 2)).unwrap();
    admin.transport.finish_moves(0).0
}

#[test]
fn a_database_is_copied_slower_under_load() {
    let [idle_ms, loaded_ms] = [IDLE, READS].map(move_database);
    assert!((2.0..3.3).contains(&(loaded_ms / idle_ms)), "{loaded_ms} ms, idle {idle_ms} ms");
}

#[test]
fn a_copy_outruns_writers_that_add_keys_ahead_of_it() {
    let all_ms = move_database(|ms| Some(put(&format!("z{ms:06}"))));
    assert!(all_ms < 10_000.0, "{all_ms} ms");
}
