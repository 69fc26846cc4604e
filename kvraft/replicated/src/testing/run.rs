//! One run of a simulation: its faults, and its clients.
//!
//! The log gives the order of all operations. So the run is linearizable if nothing that a client
//! sees is earlier in the log than what any client had seen before its request. That needs no
//! search, and no model of time.

use super::node::{Node, SERVERS};
use super::observed::{History, Observed};
use super::{Next, Simulation, Testable, Totals};
use crate::host::inbox::Permit;
use crate::replica::reads::ReadKind;
use crate::replica::requests::Request;
use crate::replica::service::{MachineService, Op};
use crate::{Error, Pending, RequestId};
use kvraft::rsm::internal::panic_text;
use labrpc::{FaultKind, FaultSchedule, Network, NodeId, Plan, Rng, SimTime, Trace, World};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

/// Why a run has failed.
pub struct Failure {
    /// Its first line says what kind of failure it is.
    pub text: String,
    pub is_panic: bool,
}

const END_OF_FAULTS: SimTime = SimTime::from_nanos(20_000_000_000);
const MAX_REST: Duration = Duration::from_secs(600);
const RECOVERY: Duration = Duration::from_secs(120);
const OPS_AFTER_FAULTS: u64 = 30;

type Servers<M> = World<Node<Observed<M>>>;

pub fn random_plan(seed: u64) -> Plan {
    let schedule = FaultSchedule {
        nodes: (0..SERVERS).map(NodeId::new).collect(),
        during: SimTime::ZERO..END_OF_FAULTS,
        every: Duration::from_millis(600),
        lasts: Duration::from_millis(50)..Duration::from_secs(2),
        max_down: 2,
        network: Network::reliable(),
        kinds: FaultKind::ALL.into_iter().filter(|it| *it != FaultKind::LoseDisk).collect(),
    };
    Plan::random(&mut Rng::stream(seed, [2, 0, 0]), &schedule)
}

struct Client<M: Testable> {
    next: Next<M>,
    rng: Rng,
    last: Option<M::Reply>,
    /// The call that it repeats until it has the reply.
    call: Option<(u64, RequestId, Op)>,
    /// The highest index that any client had seen when this call or read began.
    seen_before: u64,
    stage: Stage<M::Reply>,
}

enum Stage<T> {
    Rests { until: SimTime },
    Reads(Pending<u64>),
    GetsId(Pending<RequestId>),
    Calls(Pending<T>),
}

pub struct Run<'a, M: Testable> {
    initial: &'a M,
    seed: u64,
    clients: Vec<Client<M>>,
    may_begin: bool,
    history: History<'a, M>,
    calls: u64,
    /// The highest index that a client has seen.
    seen: u64,
    totals: Totals,
}

impl<'a, M: Testable> Run<'a, M> {
    pub fn new(test: &'a Simulation<M>, seed: u64, totals: Totals) -> Self {
        let clients = test.clients.iter().zip(0..).map(|(next, number)| Client {
            next: next(),
            rng: Rng::stream(seed, [3, number, 0]),
            last: None,
            call: None,
            seen_before: 0,
            stage: Stage::Rests { until: SimTime::ZERO },
        });
        let (clients, history) = (clients.collect(), History::new(&test.invariants));
        Self {
            initial: &test.initial,
            seed,
            clients,
            may_begin: true,
            history,
            calls: 0,
            seen: 0,
            totals,
        }
    }

    pub fn run(mut self, plan: &Plan, trace: Trace) -> (Servers<M>, Result<Totals, Failure>) {
        let mut world = World::new(self.seed, Network::reliable());
        world.explain_panics(false);
        world.allow_steps_during_sync();
        world.set_trace(trace);
        world.count_notes();
        let result = catch_unwind(AssertUnwindSafe(|| self.run_phases(&mut world, plan)));
        let is_panic = result.is_err();
        let result =
            result.unwrap_or_else(|panic| Err(format!("a panic\n{}", panic_text(&*panic))));
        let loads = world
            .notes()
            .filter(|it| ["loaded snapshot", "replaced state by snapshot"].contains(&it.0));
        self.totals.snapshots += loads.map(|it| it.1).sum::<u64>();
        self.totals.expiries += self.history.expiries();
        let failure = |why| Failure { text: self.history.explain(why), is_panic };
        (world, result.map(|()| self.totals).map_err(failure))
    }

    fn run_phases(&mut self, world: &mut Servers<M>, plan: &Plan) -> Result<(), String> {
        self.history.check_invariants(self.initial)?;
        for _ in 0..SERVERS {
            let service = MachineService::new(Observed::new(self.initial.clone()))?;
            world.add(move |cx| Node::boot(cx, service.clone()));
        }
        plan.run(world, END_OF_FAULTS, |world| self.on_event(world))?;
        world.end_faults(Network::reliable());
        self.may_begin = false;
        let rests = |it: &Client<M>| it.call.is_none() && matches!(it.stage, Stage::Rests { .. });
        self.wait(world, RECOVERY, "a client gets no answer", |run| run.clients.iter().all(rests))?;
        if let Some(left) = self.history.time_left().filter(|it| *it <= MAX_REST) {
            let before = self.history.expiries();
            self.wait(world, left + RECOVERY, "a deadline doesn't come", |run| {
                run.history.expiries() > before
            })?;
        }
        self.may_begin = true;
        let enough = self.totals.operations + OPS_AFTER_FAULTS;
        self.wait(world, RECOVERY, "too few operations are done", |run| {
            run.totals.operations >= enough
        })
    }

    fn wait(
        &mut self,
        world: &mut Servers<M>,
        limit: Duration,
        otherwise: &str,
        is_done: impl Fn(&Self) -> bool,
    ) -> Result<(), String> {
        let end = world.now() + limit;
        while !is_done(self) {
            if !world.step_until(end) {
                return Err(format!(
                    "after the faults, {otherwise}\n{}",
                    world.halted().unwrap_or("the time is over")
                ));
            }
            self.on_event(world)?;
        }
        Ok(())
    }

    fn on_event(&mut self, world: &mut Servers<M>) -> Result<(), String> {
        for (id, node) in world.ids().filter_map(|id| Some((id, world.node(id)?))) {
            let server = node.server.server();
            if let Some(why) = server.stop_reason().or(server.snapshot_error()) {
                return Err(format!("a server can't read what it has stored\n{why}"));
            }
            let changes = server.service().service().machine.changes.take();
            changes.into_iter().try_for_each(|it| self.history.add(it))?;
            if !world.is_paused(id) {
                node.requests.borrow_mut().send_answers();
            }
        }
        let mut clients = std::mem::take(&mut self.clients);
        let result = clients.iter_mut().try_for_each(|client| self.advance(client, world));
        self.clients = clients;
        result
    }

    fn advance(&mut self, client: &mut Client<M>, world: &mut Servers<M>) -> Result<(), String> {
        let mut pause = Duration::ZERO;
        match &mut client.stage {
            Stage::Rests { until } => {
                if *until <= world.now() && (self.may_begin || client.call.is_some()) {
                    self.send(client, world);
                }
                return Ok(());
            }
            Stage::Reads(pending) => match poll(pending) {
                Poll::Pending => return Ok(()),
                Poll::Ready(Ok(index)) => self.see(index, client.seen_before)?,
                Poll::Ready(Err(_)) => {}
            },
            Stage::GetsId(pending) => match poll(pending) {
                Poll::Pending => return Ok(()),
                Poll::Ready(Ok(id)) => {
                    self.calls += 1;
                    let op = (self.calls, (client.next)(client.last.as_ref(), &mut client.rng));
                    let op = Op::of::<Observed<M>>(&op, None)
                        .map_err(|why| format!("a call fails\n{:?}: {why}", op.1))?;
                    (client.call, client.seen_before) = (Some((self.calls, id, op)), self.seen);
                }
                Poll::Ready(Err(_)) => {}
            },
            Stage::Calls(pending) => match poll(pending) {
                Poll::Pending => return Ok(()),
                Poll::Ready(Ok(reply)) => {
                    let (call, ..) = client.call.take().expect("a call is under way");
                    self.see(self.history.check_reply(call, &reply)?, client.seen_before + 1)?;
                    self.totals.operations += 1;
                    client.last = Some(reply);
                    let longest = if client.rng.chance(1, 40) { 3_000 } else { 30 };
                    pause = Duration::from_millis(client.rng.below(longest));
                }
                Poll::Ready(Err(Error::Unknown)) => self.totals.repeats += 1,
                Poll::Ready(Err(Error::Unavailable | Error::NoRoom | Error::Stopped)) => {
                    pause = Duration::from_millis(20);
                }
                Poll::Ready(Err(why)) => return Err(format!("a call fails\n{why}")),
            },
        }
        client.stage = Stage::Rests { until: world.now() + pause };
        Ok(())
    }

    /// Sends a client's next request to a random server, if that can take one.
    fn send(&self, client: &mut Client<M>, world: &mut Servers<M>) {
        let server = NodeId::new(client.rng.below(SERVERS.into()) as u16);
        world.poke(server, |node, cx| {
            let permit = Permit::default();
            let request = if let Some((_, id, op)) = &client.call {
                let (request, pending) = Request::call(op.clone(), Some(*id), permit);
                client.stage = Stage::Calls(pending);
                request
            } else if client.rng.chance(1, 4) {
                let kind = if client.rng.chance(1, 4) {
                    ReadKind::Condition
                } else {
                    ReadKind::Linearizable
                };
                let (request, pending) =
                    Request::read(kind, |it: &Observed<M>| Some(it.index), permit);
                (client.stage, client.seen_before) = (Stage::Reads(pending), self.seen);
                request
            } else {
                let (request, pending) = Request::id(client.rng.next_u64(), permit);
                client.stage = Stage::GetsId(pending);
                request
            };
            node.advance(cx, Some(request));
        });
    }

    fn see(&mut self, index: u64, least: u64) -> Result<(), String> {
        if index < least {
            return Err(format!(
                "not linearizable\na client sees entry {index}, but must see {least} or a later one"
            ));
        }
        self.seen = self.seen.max(index);
        Ok(())
    }
}

fn poll<T>(pending: &mut Pending<T>) -> Poll<Result<T, Error>> {
    Pin::new(pending).poll(&mut Context::from_waker(Waker::noop()))
}
