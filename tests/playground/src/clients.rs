//! The clients of a run, and the history of their operations.

use crate::action::CLIENTS;
use harness::Failure;
use harness::client_history::ClientHistory;
use harness::node::{Cx, Node};
use harness::simulation::Simulation;
use harness::simulation::state_history::ClientCall;
use labrpc::{CrashPoint, NodeId};
use linearizability::{Kv, KvOp, OperationId, Verdict, check_kv};
use std::cell::RefCell;
use std::rc::Rc;

/// How many steps the checker may take after a get. The page draws nothing meanwhile.
const CHECK_LIMIT: u64 = 100_000;

pub(crate) struct Clients {
    pub all: Vec<Client>,
    /// The servers that a client asks, unless its operation names one.
    servers: Vec<NodeId>,
    /// Each operation has a client of its own in the history, where a client can't give one up.
    history: ClientHistory<Kv>,
    /// Whether the checker has given up on the history.
    pub is_undecided: bool,
}

pub(crate) struct Client {
    pub id: NodeId,
    /// The servers that its clerk gets when it boots.
    servers: Rc<RefCell<Vec<NodeId>>>,
    /// The operation that it waits for, and its place in the history.
    pub waits_for: Option<(OperationId, usize)>,
}

impl Clients {
    /// Adds the clients to a simulation. `boot` starts a clerk that knows some servers.
    pub(crate) fn new(
        simulation: &mut Simulation,
        servers: Vec<NodeId>,
        boot: fn(&mut Cx<'_>, &[NodeId]) -> Node,
    ) -> Self {
        let all = CLIENTS.map(|_| {
            let servers = Rc::new(RefCell::new(servers.clone()));
            let known = Rc::clone(&servers);
            let id = simulation.act(|world| world.add(move |cx| boot(cx, &known.borrow())));
            Client { id, servers, waits_for: None }
        });
        Self { all: all.into(), servers, history: ClientHistory::new(Kv), is_undecided: false }
    }

    /// Returns all operations with their times, each as a sentence such as `A reads x: 1`.
    pub(crate) fn calls(&self) -> Vec<ClientCall> {
        let mut calls = self.history.client_calls();
        for (call, operation) in calls.iter_mut().zip(self.history.operations()) {
            let name = CLIENTS[call.node.index() - self.all[0].id.index()];
            call.what = match (&operation.op, operation.ret().map(String::as_str)) {
                (KvOp::Get { key }, None) => format!("{name} reads {key}"),
                (KvOp::Get { key }, Some("")) => format!("{name} reads {key}: no value"),
                (KvOp::Get { key }, Some(value)) => format!("{name} reads {key}: {value}"),
                (KvOp::Put { key, value } | KvOp::Append { key, value }, _) => {
                    format!("{name} writes {key}={value}")
                }
            };
        }
        calls
    }

    /// Lets a client give up its operation, which may still be done.
    pub(crate) fn cancel(&mut self, simulation: &mut Simulation, client: usize) {
        let client = &mut self.all[client];
        if client.waits_for.take().is_some() {
            reboot(simulation, client.id);
        }
    }

    /// Begins a put, or a get if there is no value.
    pub(crate) fn ask(
        &mut self,
        simulation: &mut Simulation,
        client: usize,
        key: &str,
        value: Option<&str>,
        only: Option<NodeId>,
    ) {
        let client = &mut self.all[client];
        let servers = only.map_or_else(|| self.servers.clone(), |it| vec![it]);
        if client.servers.replace(servers.clone()) != servers || client.waits_for.is_some() {
            reboot(simulation, client.id);
        }
        let op = value.map_or_else(|| KvOp::get(key), |value| KvOp::put(key, value));
        let (number, now) = (self.history.operations().len() as u64, simulation.world().now());
        client.waits_for = Some(self.history.begin(number, client.id, now, op.clone()));
        simulation.act(|world| world.poke(client.id, |node, cx| node.start_kv(cx, op)));
    }

    /// Records the reply that a node has, if it is a client that waits for it. Fails if the history isn't linearizable.
    pub(crate) fn on_reply(&mut self, simulation: &mut Simulation, id: NodeId) {
        let Some(reply) = simulation.world().node(id).and_then(Node::kv_reply) else { return };
        let client = self.all.iter_mut().find(|it| it.id == id);
        let Some(call) = client.and_then(|it| it.waits_for.take()) else { return };
        self.history.end(call, simulation.world().now(), reply);
        let operations = self.history.operations();
        if self.is_undecided || !matches!(operations[call.1].op, KvOp::Get { .. }) {
            return;
        }
        match check_kv(operations, CHECK_LIMIT).verdict {
            Verdict::Linearizable => {}
            Verdict::Undecided(_) => self.is_undecided = true,
            Verdict::NotLinearizable(violation) => {
                let calls = self.calls();
                let others: Vec<_> =
                    violation.witnesses.iter().map(|it| describe(&calls[*it])).collect();
                let facts = format!(
                    "no order of the operations explains {}{}{}",
                    describe(&calls[violation.operation]),
                    if others.is_empty() { "" } else { " together with " },
                    others.join(" and ")
                );
                simulation.fail(Failure::new("linearizability", facts));
            }
        }
    }
}

fn describe(ClientCall { what, began, ended, .. }: &ClientCall) -> String {
    let ms = |at: &labrpc::SimTime| at.as_nanos() / 1_000_000;
    let ended = ended.as_ref().map_or("on".into(), |at| format!("to {} ms", ms(at)));
    format!("\"{what}\" (from {} ms {ended})", ms(began))
}

/// Gives a client a new clerk. A clerk repeats its operation until it has a reply.
pub(crate) fn reboot(simulation: &mut Simulation, client: NodeId) {
    simulation.act(|world| world.crash(client, CrashPoint::Now));
    simulation.act(|world| world.restart(client)).expect("clients keep their disks");
}
