//! The reference solutions, in wrappers that show each step to the tracker.

use super::log::Call;
use super::situation::{Service, Source};
use super::tracker::{Input, Step, TRACKER};
use harness::kv_cluster::{Lab3, ReferenceKv};
use harness::node::{KvClerk, LabServer, MasterClerk};
use harness::shard_cluster::{GroupInfo, Lab4B, ReferenceShardKv};
use harness::simulation::Replica;
use kvraft::kv;
use kvraft::rsm::{self, Answer, ClientMessage, Config, Request};
use labrpc::{Context, Instant, NodeId, Persister, Process};
use raft::{Index, LogId, Raft};
use shardkv::StoreOp;

type Kv = ReferenceKv<Raft>;
type Sharded = ReferenceShardKv<Raft>;
type KvMessage = <Kv as Lab3>::Message;
type ShardMessage = <Sharded as Lab4B>::Message;

/// The reference solutions of labs 3 and 4.
pub struct Tapped;

/// A server, and the function that picks the messages which matter to the tracker.
pub struct Server<P: Process>(P, fn(&P::Message) -> Option<Input>);

/// A clerk, and the function that picks the replies which it hands to the script.
pub struct Clerk<P: Process>(P, fn(&P::Message) -> Option<Input>);

fn input<O, T>(
    message: &ClientMessage<O, T>,
    call: fn(&Request<O>) -> Option<Call>,
) -> Option<Input> {
    match message {
        ClientMessage::Request(request) => call(request).map(Input::Request),
        ClientMessage::Reply(rsm::Reply { client, seq, answer: Answer::Done(_) }) => {
            Some(Input::Done((*client, *seq)))
        }
        ClientMessage::Reply(_) => None,
    }
}

fn kv_input(message: &KvMessage) -> Option<Input> {
    let rsm::Message::Client(message) = message else { return None };
    input(message, |request| Some(Call::of_kv(request)))
}

fn master_input(message: &ShardMessage) -> Option<Input> {
    let shardkv::Message::Master(message) = message else { return None };
    input(message, |request| Some(Call::of_master(request)))
}

fn group_input(message: &ShardMessage) -> Option<Input> {
    let shardkv::Message::Store(message) = message else { return None };
    if let ClientMessage::Request(request) = message
        && let StoreOp::Install { since, shard, .. } = request.op
    {
        return Some(Input::Shard(shard, since));
    }
    input(message, Call::of_group)
}

/// Returns the last index that the snapshot on a disk of the reference Raft covers.
pub fn snapshot_index(disk: &dyn Persister) -> Index {
    let last = labgob::decode_prefix::<LogId>(disk.snapshot());
    last.map_or(Index::BEFORE_FIRST, |(last, _)| last.index)
}

impl<P: LabServer> Server<P> {
    fn step(
        &mut self,
        cx: &mut Context<'_, P::Message>,
        input: Option<(NodeId, Input)>,
        step: impl FnOnce(&mut P, &mut Context<'_, P::Message>),
    ) {
        let before = self.0.replica().expect("the reference shows its Raft").status();
        let snapshot = snapshot_index(cx.disk);
        step(&mut self.0, cx);
        let saved = Some(snapshot_index(cx.disk)).filter(|index| *index != snapshot);
        let replica = self.0.replica().expect("the reference shows its Raft");
        TRACKER.with_borrow_mut(|it| it.on_step(cx.me, Step { input, before, saved }, replica));
    }
}

impl<P: LabServer> Process for Server<P> {
    type Message = P::Message;

    fn on_message(&mut self, cx: &mut Context<'_, P::Message>, from: NodeId, message: P::Message) {
        let input = self.1(&message).map(|input| (from, input));
        self.step(cx, input, |server, cx| server.on_message(cx, from, message));
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, P::Message>) {
        self.step(cx, None, P::on_wakeup);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.0.next_wakeup()
    }
}

impl<P: LabServer> LabServer for Server<P> {
    fn is_leader(&self) -> bool {
        self.0.is_leader()
    }

    fn replica(&self) -> Option<&dyn Replica> {
        self.0.replica()
    }
}

impl<P: Process> Process for Clerk<P> {
    type Message = P::Message;

    fn on_message(&mut self, cx: &mut Context<'_, P::Message>, from: NodeId, message: P::Message) {
        if let Some(Input::Done(request)) = self.1(&message) {
            TRACKER.with_borrow_mut(|it| it.on_reply(from, request));
        }
        self.0.on_message(cx, from, message);
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, P::Message>) {
        self.0.on_wakeup(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.0.next_wakeup()
    }
}

impl<P: KvClerk> KvClerk for Clerk<P> {
    fn start(&mut self, cx: &mut Context<'_, P::Message>, op: kv::Op) {
        self.0.start(cx, op);
    }

    fn reply(&self) -> Option<&str> {
        self.0.reply()
    }
}

impl<P: MasterClerk> MasterClerk for Clerk<P> {
    fn start(&mut self, cx: &mut Context<'_, P::Message>, op: shardmaster::Op) {
        self.0.start(cx, op);
    }

    fn reply(&self) -> Option<&shardmaster::Reply> {
        self.0.reply()
    }
}

/// Shows the tracker a server's disk before its Raft repairs it. The tracker sees the snapshot
/// that the server then loads after the boot.
fn boot<M, P: LabServer<Message = M>>(
    cx: &mut Context<'_, M>,
    (service, gid): (Service, u64),
    servers: &[NodeId],
    boot: impl FnOnce(&mut Context<'_, M>) -> P,
) -> P {
    TRACKER.with_borrow_mut(|it| it.on_boot(cx.me, cx.disk, service, gid, servers[0]));
    let server = boot(cx);
    let replica = server.replica().expect("the reference shows its Raft");
    TRACKER.with_borrow_mut(|it| it.apply(cx.me, replica, Source::Restart));
    server
}

impl Lab3 for Tapped {
    type Message = KvMessage;
    type Server = Server<<Kv as Lab3>::Server>;
    type Clerk = Clerk<<Kv as Lab3>::Clerk>;

    fn server(cx: &mut Context<'_, KvMessage>, all: &[NodeId], config: &Config) -> Self::Server {
        Server(boot(cx, (Service::Kv, 0), all, |cx| Kv::server(cx, all, config)), kv_input)
    }

    fn clerk(cx: &mut Context<'_, KvMessage>, all: &[NodeId]) -> Self::Clerk {
        Clerk(Kv::clerk(cx, all), kv_input)
    }
}

impl Lab4B for Tapped {
    type Message = ShardMessage;
    type Master = Server<<Sharded as Lab4B>::Master>;
    type MasterClerk = Clerk<<Sharded as Lab4B>::MasterClerk>;
    type Group = Server<<Sharded as Lab4B>::Group>;
    type Clerk = Clerk<<Sharded as Lab4B>::Clerk>;

    fn master(
        cx: &mut Context<'_, ShardMessage>,
        all: &[NodeId],
        shards: u16,
        config: &Config,
    ) -> Self::Master {
        let start = |cx: &mut Context<'_, ShardMessage>| Sharded::master(cx, all, shards, config);
        Server(boot(cx, (Service::Master, 0), all, start), master_input)
    }

    fn master_clerk(cx: &mut Context<'_, ShardMessage>, all: &[NodeId]) -> Self::MasterClerk {
        Clerk(Sharded::master_clerk(cx, all), master_input)
    }

    fn group(
        cx: &mut Context<'_, ShardMessage>,
        info: &GroupInfo<'_>,
        config: &Config,
    ) -> Self::Group {
        let service = (Service::Group, info.gid.get());
        Server(boot(cx, service, info.servers, |cx| Sharded::group(cx, info, config)), group_input)
    }

    fn clerk(cx: &mut Context<'_, ShardMessage>, masters: &[NodeId]) -> Self::Clerk {
        Clerk(Sharded::clerk(cx, masters), group_input)
    }
}
