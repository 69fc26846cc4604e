//! The clients of a run, and the history of their operations.

use crate::action::CLIENTS;
use harness::Failure;
use harness::node::{Cx, Node};
use harness::simulation::Simulation;
use harness::simulation::state_history::ClientCall;
use kvraft::kv::Op;
use labrpc::{CrashPoint, NodeId};
use linearizability::{History, KvOp, OperationId, Verdict, check_kv};
use std::cell::RefCell;
use std::rc::Rc;

/// How many steps the checker may take after a get. The page draws nothing meanwhile.
const CHECK_LIMIT: u64 = 100_000;

pub struct Clients {
    pub all: Vec<Client>,
    /// The servers that a client asks, unless its operation names one.
    servers: Vec<NodeId>,
    history: History<KvOp, String>,
    /// The same operations, with their times.
    pub calls: Vec<ClientCall>,
    /// Whether the checker has given up on the history.
    pub is_undecided: bool,
}

pub struct Client {
    pub id: NodeId,
    /// The servers that its clerk gets when it boots.
    servers: Rc<RefCell<Vec<NodeId>>>,
    /// The operation that it waits for, and its place in the history.
    pub waits_for: Option<(OperationId, usize)>,
}

impl Clients {
    /// Adds the clients to a simulation. `boot` starts a clerk that knows some servers.
    pub fn new(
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
        Self {
            all: all.into(),
            servers,
            history: History::default(),
            calls: Vec::new(),
            is_undecided: false,
        }
    }

    /// Lets a client give up its operation, which may still be done.
    pub fn cancel(&mut self, simulation: &mut Simulation, client: usize) {
        let client = &mut self.all[client];
        if client.waits_for.take().is_some() {
            reboot(simulation, client.id);
        }
    }

    /// Begins a put, or a get if there is no value.
    pub fn ask(
        &mut self,
        simulation: &mut Simulation,
        client: usize,
        key: &str,
        value: Option<&str>,
        only: Option<NodeId>,
    ) {
        let (name, client) = (CLIENTS[client], &mut self.all[client]);
        let servers = only.map_or_else(|| self.servers.clone(), |it| vec![it]);
        if client.servers.replace(servers.clone()) != servers || client.waits_for.is_some() {
            reboot(simulation, client.id);
        }
        let (op, request, what) = match value {
            Some(value) => {
                let request = Op::Put { key: key.into(), value: value.into() };
                (KvOp::put(key, value), request, format!("{name} writes {key}={value}"))
            }
            None => (KvOp::get(key), Op::Get { key: key.into() }, format!("{name} reads {key}")),
        };
        // Each operation has a client of its own in the history, where a client can't give one up.
        let place = self.calls.len();
        client.waits_for = Some((self.history.call(place as u64, op), place));
        let (node, began) = (client.id, simulation.world().now());
        self.calls.push(ClientCall { node, began, ended: None, what, is_read: value.is_none() });
        simulation.act(|world| {
            world.poke(node, |node, cx| {
                if let Node::KvClerk(clerk) = node {
                    clerk.start(cx, request);
                }
            })
        });
    }

    /// Records the reply that a node has, if it is a client that waits for it. Fails if the history isn't linearizable.
    pub fn on_reply(&mut self, simulation: &mut Simulation, id: NodeId) {
        let Some(Node::KvClerk(clerk)) = simulation.world().node(id) else { return };
        let client = self.all.iter_mut().find(|it| it.id == id);
        let (Some(reply), Some((operation, place))) =
            (clerk.reply(), client.and_then(|it| it.waits_for.take()))
        else {
            return;
        };
        self.history.finish(operation, reply.into());
        let call = &mut self.calls[place];
        call.ended = Some(simulation.world().now());
        if !call.is_read {
            return;
        }
        call.what = format!("{}: {}", call.what, if reply.is_empty() { "no value" } else { reply });
        if self.is_undecided {
            return;
        }
        match check_kv(self.history.operations(), CHECK_LIMIT).verdict {
            Verdict::Linearizable => {}
            Verdict::Undecided(_) => self.is_undecided = true,
            Verdict::NotLinearizable(violation) => {
                let others =
                    violation.witnesses.iter().map(|it| self.describe(*it)).collect::<Vec<_>>();
                let facts = format!(
                    "no order of the operations explains {}{}{}",
                    self.describe(violation.operation),
                    if others.is_empty() { "" } else { " together with " },
                    others.join(" and ")
                );
                simulation.fail(Failure::new("linearizability", facts));
            }
        }
    }

    fn describe(&self, place: usize) -> String {
        let ClientCall { what, began, ended, .. } = &self.calls[place];
        let ms = |at: &labrpc::SimTime| at.as_nanos() / 1_000_000;
        let ended = ended.as_ref().map_or("on".into(), |at| format!("to {} ms", ms(at)));
        format!("\"{what}\" (from {} ms {ended})", ms(began))
    }
}

/// Gives a client a new clerk. A clerk repeats its operation until it has a reply.
pub fn reboot(simulation: &mut Simulation, client: NodeId) {
    simulation.act(|world| world.crash(client, CrashPoint::Now));
    simulation.act(|world| world.restart(client)).expect("clients keep their disks");
}
