//! Checks that a refused operation stays refused when its request is repeated.
//!
//! This needs a service that has [sessions](kvraft_engine::Hosted::sessions) for what it refuses,
//! and the real server has none. The store alone has them. Once it is a group, it refuses a `Clear`
//! without a route.

use crate::kv_cluster::{KvCluster, KvImpl, Setup};
use crate::node::{KvClerk, Node};
use crate::panics::throw;
use crate::script::Script;
use crate::{Failure, Outcome, ensure};
use kvraft::kv;
use kvraft::rsm::{self, Clerk, ClientId, ClientMessage, Config};
use kvraft_store::group::{GroupId, GroupOp, Plan, UNANSWERED};
use kvraft_store::{Command, Response};
use labrpc::{
    Context, FaultKind, FaultSchedule, Instant, Network, NodeId, Process, SimTime, Trace,
};
use std::time::Duration;

type Message = kvraft_engine::Message<raft::Message, Command, Response>;

/// How many appends the client sends. A `Clear` follows each.
const APPENDS: i64 = 30;

/// Runs a cluster with one client, while messages are lost and servers crash.
pub fn check_refusals(seed: u64) -> Outcome {
    let config = Config { max_raft_state: Some(1_000), ..Config::default() };
    let setup = Setup { network: Network::unreliable(), config, ..Setup::new(3) };
    let lab = Script::on(KvCluster::new(KvImpl::engine(), setup, seed, Trace::off()));
    let schedule = FaultSchedule {
        nodes: lab.world(|world| world.ids().collect()),
        during: SimTime::ZERO..SimTime::ZERO + Duration::from_secs(10),
        every: Duration::from_secs(1),
        lasts: Duration::from_millis(50)..Duration::from_secs(2),
        max_down: 2,
        network: Network::unreliable(),
        kinds: vec![FaultKind::Crash, FaultKind::Partition],
    };
    let faults = lab.rng(|rng| labrpc::Plan::random(rng, &schedule));
    let boot = move |cx: &mut Context<'_, Message>| {
        let clerk = Clerk::new(ClientId::random(cx.rng), schedule.nodes.clone());
        let mut client = Client { clerk, calls: calls(), done: 0 };
        client.clerk.start(cx, client.calls[0].0.clone());
        client
    };
    let client = lab.world(|world| world.add(move |cx| Node::kv_clerk(cx, &boot)));
    lab.run(|lab| async move {
        lab.inject_faults(&faults).await;
        lab.end_faults(Network::unreliable());
        let is_done = || lab.simulation().world().node(client).is_some_and(Node::is_done);
        ensure!(lab.poll(100, 60_000, is_done).await, "progress", "the client still waits");
        Ok(())
    })
}

/// Returns the client's commands, each with the outcome that it must have.
fn calls() -> Vec<(Command, rsm::Outcome<Response>)> {
    use rsm::Outcome::{Done, Refused};
    let found = GroupOp::Found(Plan::new(GroupId::new(1), vec!["n0".into()]));
    let mut calls = vec![
        (GroupOp::Index.into(), Done(Response::Integer(1))),
        (found.into(), Done(Response::Stored)),
    ];
    for length in 1..=APPENDS {
        let append = Command::Append { key: "key".into(), value: "x".into() };
        calls.push((append, Done(Response::Integer(length))));
        calls.push((Command::Clear, Refused(UNANSWERED)));
    }
    calls
}

struct Client {
    clerk: Clerk<Command, Response>,
    calls: Vec<(Command, rsm::Outcome<Response>)>,
    done: usize,
}

impl Process for Client {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Context<'_, Message>, from: NodeId, message: Message) {
        let Message::Client(ClientMessage::Reply(reply)) = message else { return };
        self.clerk.on_reply(cx, from, reply);
        let Some(outcome) = self.clerk.take_reply() else { return };
        let (command, expected) = &self.calls[self.done];
        if outcome != *expected {
            let facts = format!("{command:?} returned {outcome:?} instead of {expected:?}");
            throw(Failure::new("linearizability", facts));
        }
        self.done += 1;
        if let Some((next, _)) = self.calls.get(self.done) {
            self.clerk.start(cx, next.clone());
        }
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Message>) {
        self.clerk.on_wakeup(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.clerk.next_wakeup()
    }
}

impl KvClerk for Client {
    fn start(&mut self, _: &mut Context<'_, Message>, _: kv::Op) {
        unreachable!("the client has commands of its own");
    }

    fn reply(&self) -> Option<&str> {
        (self.done == self.calls.len()).then_some("")
    }
}
