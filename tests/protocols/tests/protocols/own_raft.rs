//! This workspace's Raft, `rsm` and store, with all faults and ready clients.

use crate::node::{NODES, ms};
use kvraft::rsm::{Outcome, Reads};
use kvraft_engine::{Config, Gateway, Once, Server};
use kvraft_store::{Command, Response, Store};
use labrpc::{AnyProcess, Context, Instant, NodeId, Persister, Process, Simulation, World};
use linearizability::{Kv, KvOp};
use raft::{Consensus, Raft};
use std::collections::BTreeMap;
use workload::{Service, WithClients, Workload};

type Message = <Gateway<Store, Raft> as Process>::Message;
type Cx<'a> = Context<'a, Message>;

struct Node {
    gateway: Gateway<Store, Raft>,
    /// The id of each session's call.
    calls: BTreeMap<usize, u64>,
}

impl Service for Node {
    type Model = Kv;

    fn on_call(&mut self, cx: &mut Cx<'_>, id: u64, op: &KvOp) -> bool {
        let command = match op {
            KvOp::Get { key } => Command::Get { key: key[..].into() },
            KvOp::Put { key, value } => {
                Command::Put { key: key[..].into(), value: value[..].into() }
            }
            KvOp::Append { key, value } => {
                Command::Append { key: key[..].into(), value: value[..].into() }
            }
        };
        let session = self.gateway.open();
        self.calls.insert(session, id);
        self.gateway.start(cx, session, command);
        true
    }

    fn next_answer(&mut self) -> Option<(u64, String)> {
        loop {
            let (session, result) = self.gateway.next_finished()?;
            self.gateway.close(session);
            let value = match result {
                Ok(Outcome::Done(Response::Value(Some(it)))) => String::from_utf8_lossy(&it).into(),
                Ok(Outcome::Done(_)) => String::new(),
                _ => continue,
            };
            return Some((self.calls[&session], value));
        }
    }
}

impl Process for Node {
    type Message = Message;
    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        self.gateway.on_message(cx, from, message);
    }
    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.gateway.on_wakeup(cx);
    }
    fn on_lost(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        self.gateway.on_lost(cx, peer);
    }
    fn next_wakeup(&self) -> Option<Instant> {
        self.gateway.next_wakeup()
    }
    fn steps_during_sync(&self) -> bool {
        self.gateway.steps_during_sync()
    }
    fn may_leave(&self, message: &Message, disk: &dyn Persister) -> bool {
        self.gateway.may_leave(message, disk)
    }
    fn on_synced(&mut self, cx: &mut Cx<'_>) {
        self.gateway.on_synced(cx);
    }
}

/// The bits of the seed choose the options.
fn config(seed: u64) -> Config {
    let has = |bit: u32| seed >> bit & 1 == 1;
    Config {
        raft: raft::Config {
            election_timeout: ms(100)..ms(200),
            heartbeat: ms(30),
            retry: ms(20),
            max_entries: if has(0) { 1 } else { 64 },
            pre_vote: has(1),
            check_quorum: has(1),
            batching: has(2),
            ..raft::Config::default()
        },
        max_raft_state: has(3).then_some(500),
        reads: if has(4) { Reads::Index } else { Reads::Log },
        part_bytes: has(5).then_some(200),
        ..Config::default()
    }
}

/// `before_boot` can damage the disk.
fn simulation(before_boot: fn(&mut Cx<'_>)) -> Simulation<'static, AnyProcess<Message>> {
    Workload::kv().simulation(move |world, clients| {
        let seed = world.seed();
        for _ in NODES {
            clients.add(world, move |cx| {
                before_boot(cx);
                let server = Server::boot(cx, &NODES, Once::new(Store::default()), config(seed));
                Node { gateway: Gateway::new(cx, server), calls: BTreeMap::new() }
            });
        }
    })
}

fn one_leader() -> impl FnMut(&World<AnyProcess<Message>>) -> bool + Clone {
    let mut leaders = BTreeMap::new();
    move |world| {
        NODES.into_iter().all(|id| {
            let Some(node) = world.node_as::<WithClients<Node>>(id) else { return true };
            let status = node.gateway.server().raft().status();
            !status.is_leader || *leaders.entry(status.term).or_insert(id) == id
        })
    }
}

#[test]
fn the_store_is_linearizable_and_recovers() {
    let report = simulation(|_| {})
        .always("each term has one leader", one_leader())
        .sometimes("there is a snapshot", |world| !world.disk(NODES[0]).snapshot().is_empty())
        .seeds(0..2_000)
        .check();
    assert!(!report.to_string().contains(" 0 "), "a kind of fault is missing: {report}");
}

#[test]
fn the_clients_notice_a_lost_log() {
    let test = simulation(|cx| cx.disk.truncate(1)).replay("seed 0, outage:7 n0#200 20ms");
    assert_eq!(test.run().unwrap_err().property, "the history is linearizable");
}
