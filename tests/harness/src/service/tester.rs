//! Tests a replicated service on many seeds, and shows the smallest run that fails.

use super::watched::Watched;
use super::{HASH_MAP, check_calls, explain};
use crate::failure::UNDECIDED;
use crate::monitor::digest;
use crate::panics::catch_panic;
use crate::simulation::RecordingRaft;
use crate::simulation::state_history::{ClientCall, Cluster, StateHistory, StateRecorder};
use crate::{Failure, Outcome, ensure};
use kvraft::rsm::{self, Actor, Clients, Config, Reads, Server, Service};
use labrpc::{FaultKind, FaultSchedule, Network, NodeId, Plan, Record, Rng, SimTime, Trace, World};
use linearizability::{DEFAULT_LIMIT, Verdict};
use litemap::LiteMap;
use raft::{Index, Raft};
use std::fs;
use std::ops::Range;
use std::time::Duration;

type ServiceWorld<S> = World<Actor<Watched<S>, RecordingRaft<Raft>>>;

const SERVERS: [NodeId; 3] = [NodeId::new(0), NodeId::new(1), NodeId::new(2)];
const CLIENTS: usize = 3;

/// All faults begin and end before this time.
const END_OF_FAULTS: SimTime = SimTime::from_nanos(10_000_000_000);

/// How long the clients may take to complete [`OPS_AFTER_FAULTS`].
const RECOVERY: Duration = Duration::from_secs(30);
const OPS_AFTER_FAULTS: usize = 20;

/// The limit for each check while a failure is shrunk, in positions. Shrinking checks hundreds of runs.
const SHORT_CHECK: u64 = 20_000;

/// How many operations the clients of [`test_service`] completed, in the runs of all seeds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Operations that were done and may change the state.
    pub writes: usize,
    /// [Reads](Service::is_read) that were done.
    pub reads: usize,
    /// Operations that were [refused](rsm::Outcome::Refused).
    pub refused: usize,
}

impl Totals {
    fn add<S: Service>(&mut self, clients: &Clients<S>) {
        for call in clients.calls().iter() {
            match call.returned {
                Some((_, rsm::Outcome::Done(_))) if S::is_read(&call.op) => self.reads += 1,
                Some((_, rsm::Outcome::Done(_))) => self.writes += 1,
                Some((_, rsm::Outcome::Refused(_))) => self.refused += 1,
                None => {}
            }
        }
    }
}

/// Tests a replicated service. For each seed, three servers run it, and three clients call random
/// operations, which `op` returns. For ten simulated seconds, nodes crash, pause and lose their
/// connections, clocks drift, and messages are lost, late or duplicated.
///
/// A run passes if
///
/// - the operations are [linearizable](super::assert_linearizable),
/// - servers that have applied the same entries always have the same state,
/// - and the clients get operations done after the faults. Refusals don't count.
///
/// Returns how many operations were done and refused. Print or assert these numbers to see whether
/// `op` tests what you think.
///
/// If the service doesn't return from a call, the test can't end. After five seconds, it says on standard
/// error which operation that is.
///
/// Results must not depend on cluster time. `kvraft/examples/lock.rs` tests a service with leases.
///
/// # Panics
/// If a run fails. The message gives the reason and a plan with few faults that is enough for this
/// failure. It also names a page that shows the run in the browser, and the same as text.
///
/// Also if all runs pass, but none has done a write.
///
/// ```
/// use harness::service::test_service;
/// use kvraft::rsm::{Outcome, Service, Sessions};
/// use serde::{Deserialize, Serialize};
///
/// /// Hands out numbers, each once.
/// #[derive(Clone, Debug, Default, Serialize, Deserialize)]
/// struct Tickets {
///     next: u64,
///     sessions: Sessions<u64>, // so that a request that arrives twice is done once
/// }
///
/// #[derive(Clone, Debug, Serialize, Deserialize)]
/// enum Op { Take, Look }
///
/// impl Service for Tickets {
///     type Op = Op;
///     type Reply = u64;
///     fn apply(&mut self, op: &Op) -> Outcome<u64> {
///         self.next += u64::from(matches!(op, Op::Take));
///         Outcome::Done(self.next)
///     }
///     fn sessions(&mut self, _: &Op) -> Option<&mut Sessions<u64>> { Some(&mut self.sessions) }
///     fn is_read(op: &Op) -> bool { matches!(op, Op::Look) }
///     fn save(&self) -> Vec<u8> { labgob::encode(self) }
///     fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
///         labgob::decode(state).map(|loaded| *self = loaded)
///     }
/// }
///
/// test_service(Tickets::default(), 0..10, |rng| {
///     if rng.chance(1, 3) { Op::Look } else { Op::Take }
/// });
/// ```
#[track_caller]
pub fn test_service<S: Service<Reply: PartialEq> + 'static>(
    service: S,
    seeds: Range<u64>,
    op: impl Fn(&mut Rng) -> S::Op + Clone + 'static,
) -> Totals {
    let service = Watched::new(service);
    let run =
        move |seed, plan: &Plan, trace, limit| Run::new(&service, &op, seed, plan, trace, limit);
    let mut totals = Totals::default();
    for seed in seeds {
        let plan = random_plan(seed);
        let first = run(seed, &plan, Trace::off(), DEFAULT_LIMIT);
        totals.add(&first.seen.clients);
        let Err(first) = first.outcome else { continue };
        assert!(first.property != UNDECIDED, "seed {seed}: {}", first.facts);
        let fails = |plan: &Plan, seed| {
            let outcome = run(seed, plan, Trace::off(), SHORT_CHECK).outcome;
            outcome.is_err_and(|failure| failure.property == first.property)
        };
        let (smallest, smallest_seed) = plan.shrink(seed, 50, fails);
        let run = run(smallest_seed, &smallest, Trace::all(), DEFAULT_LIMIT);
        let Err(failure) = &run.outcome else {
            panic!(
                "seed {seed} fails, but not always. Is `apply` deterministic? {HASH_MAP}\n{first}"
            );
        };
        let page = match run.write_page(smallest_seed, failure) {
            Ok(path) => format!("open {path}.html in a browser, or read {path}.txt"),
            Err(error) => error.to_string(),
        };
        let faults = match smallest.0.len() {
            0 => "no faults.\n".to_string(),
            _ => format!("these faults:\n{smallest}"),
        };
        panic!(
            "seed {seed} fails. The smallest run that fails in the same way has seed \
             {smallest_seed} and {faults}\n{failure}\n{page}"
        );
    }
    assert!(totals.writes > 0, "no write was done, so nothing is tested: {totals:?}");
    totals
}

/// Makes the run of [`test_service`] for one seed. Returns its failure as it is, without shrinking it or writing a page.
pub fn check_service<S: Service<Reply: PartialEq> + 'static>(
    service: S,
    seed: u64,
    op: impl Fn(&mut Rng) -> S::Op + Clone + 'static,
) -> Outcome {
    let (service, plan) = (Watched::new(service), random_plan(seed));
    Run::new(&service, &op, seed, &plan, Trace::off(), DEFAULT_LIMIT).outcome
}

fn random_plan(seed: u64) -> Plan {
    let kinds = FaultKind::ALL.into_iter().filter(|kind| *kind != FaultKind::LoseDisk);
    let schedule = FaultSchedule {
        nodes: (0..SERVERS.len() + CLIENTS).map(|it| NodeId::new(it as u16)).collect(),
        during: SimTime::ZERO..END_OF_FAULTS,
        every: Duration::from_millis(300),
        lasts: Duration::from_millis(50)..Duration::from_secs(2),
        max_down: 2,
        network: Network::unreliable(),
        kinds: kinds.collect(),
    };
    Plan::random(&mut Rng::stream(seed, [2, 0, 0]), &schedule)
}

/// A run that has ended.
struct Run<S: Service> {
    world: ServiceWorld<S>,
    seen: Observer<S>,
    outcome: Outcome,
}

impl<S: Service<Reply: PartialEq> + 'static> Run<S> {
    fn new(
        service: &Watched<S>,
        op: &(impl Fn(&mut Rng) -> S::Op + Clone + 'static),
        seed: u64,
        plan: &Plan,
        trace: Trace,
        check_limit: u64,
    ) -> Self {
        let mut world = World::new(seed, Network::unreliable());
        world.explain_panics(false); // they are caught and reported
        world.set_trace(trace);
        let mut seen = Observer::new(service.clone(), seed);
        let outcome = catch_panic(|| {
            let reads = if seed.is_multiple_of(2) { Reads::Index } else { Reads::Log };
            let config = Config { max_raft_state: Some(1_000), reads, ..Config::default() };
            for _ in SERVERS {
                let (service, config) = (service.clone(), config.clone());
                world.add(move |cx| {
                    Server::boot(cx, &SERVERS, service.at(cx.me), config.clone()).into()
                });
                seen.observe(&world);
            }
            for _ in 0..CLIENTS {
                let op = op.clone();
                seen.clients.add(&mut world, &SERVERS, move |_, rng| Some(op(rng)));
                seen.observe(&world);
            }
            seen.run(&mut world, plan)?;
            seen.check_linearizable(check_limit)
        });
        seen.note_moments(&world); // those of a step that has panicked
        let outcome = outcome.map_err(|failure| failure.or_at(&world));
        Self { world, seen, outcome }
    }

    /// Writes a page and a text that show the run. Returns their path, without `.html` and `.txt`.
    fn write_page(&self, seed: u64, failure: &Failure) -> std::io::Result<String> {
        let name = std::any::type_name::<S>().split('<').next().unwrap_or_default();
        let name = name.rsplit("::").next().unwrap_or_default();
        let trace: Vec<Record> = self.world.trace().records().cloned().collect();
        let states = self.seen.state_history();
        let mut page = crate::viewer::page(&trace, &states, Some(failure));
        page.title = name.to_string();
        page.seed = Some(seed);
        page.fingerprint = self.world.fingerprint();
        page.duration = Duration::from_nanos(self.world.now().as_nanos());
        let path = std::env::temp_dir().join(format!("{name}-{seed}"));
        page.write_html(path.with_extension("html"))?;
        fs::write(path.with_extension("txt"), self.world.trace().to_string())?;
        Ok(path.display().to_string())
    }
}

/// Sees every event of a run.
struct Observer<S: Service> {
    service: Watched<S>,
    seed: u64,
    clients: Clients<Watched<S>>,
    /// The simulated time and the number of events at each [`Moment`](rsm::Moment), by its order.
    times: Vec<(SimTime, u64)>,
    /// The last index that each server has applied.
    applied: [Index; SERVERS.len()],
    /// The first server that has applied all entries up to an index, and its state then: a hash,
    /// and a text if the run is traced. A copy of every state would take much memory.
    replicas: LiteMap<Index, (NodeId, u64, String)>,
    /// Whether all servers had the same state at the same index.
    agree: Outcome,
    /// For the viewer.
    states: StateRecorder,
}

impl<S: Service<Reply: PartialEq> + 'static> Observer<S> {
    fn new(service: Watched<S>, seed: u64) -> Self {
        Self {
            service,
            seed,
            clients: Clients::default(),
            times: Vec::new(),
            applied: [Index::BEFORE_FIRST; SERVERS.len()],
            replicas: LiteMap::new(),
            agree: Ok(()),
            states: StateRecorder::default(),
        }
    }

    /// Notes when the clients' latest operations began or returned.
    fn note_moments(&mut self, world: &ServiceWorld<S>) {
        let moments = self.clients.calls().len() + self.clients.completed();
        self.times.resize(moments, (world.now(), world.events()));
    }

    fn observe(&mut self, world: &ServiceWorld<S>) {
        self.service.note_event(self.seed, world.events(), world.now());
        self.note_moments(world);
        let Some(id) = world.stepped() else { return };
        let Some(Actor::Server(server)) = world.node(id) else { return };
        if world.trace().is_on() {
            self.states.record_server(world, id, 0, server, &rsm::describe::<S::Op>);
        }
        if std::mem::replace(&mut self.applied[id.index()], server.applied()) != server.applied() {
            self.agree =
                self.agree.clone().and_then(|()| self.compare(id, server, world.trace().is_on()));
        }
    }

    /// Compares the state of a server with that of the first server that has applied the same
    /// entries.
    fn compare(
        &mut self,
        id: NodeId,
        server: &Server<Watched<S>, RecordingRaft<Raft>>,
        is_traced: bool,
    ) -> Outcome {
        let (index, service) = (server.applied(), server.service());
        let hash = digest(&service.save());
        let (first, expected, text) = self.replicas.entry(index).or_insert_with(|| {
            (id, hash, if is_traced { format!("{service:?}") } else { "not recorded".to_string() })
        });
        ensure!(
            *expected == hash,
            "replicas agree",
            "{first} and {id} have applied the same {index} entries, but their states differ. \
             `apply` must depend only on the state and the operation, and `save` must include \
             everything. {HASH_MAP}\n{first}: {text}\n{id}: {service:?}",
        );
        Ok(())
    }

    fn run(&mut self, world: &mut ServiceWorld<S>, plan: &Plan) -> Outcome {
        let result = plan.run(world, END_OF_FAULTS, |world| {
            self.observe(world);
            self.agree.clone().map_err(|failure| failure.facts)
        });
        self.agree.clone()?;
        result.map_err(|why| Failure::new("progress", why))?;
        world.end_faults(Network::unreliable());
        let (done, completed) = (self.clients.done(), self.clients.completed());
        let result = world.run_until(RECOVERY, |world| {
            self.observe(world);
            self.agree.is_err() || self.clients.done() >= done + OPS_AFTER_FAULTS
        });
        self.agree.clone()?;
        result.map(drop).map_err(|error| {
            let done = self.clients.done() - done;
            let refused = self.clients.completed() - completed - done;
            let facts = format!(
                "after the faults, only {done} operations were done, and {refused} refused: {error}"
            );
            Failure::new("progress", facts)
        })
    }

    fn check_linearizable(&self, limit: u64) -> Outcome {
        let (history, verdict) = check_calls(self.service.clone(), &self.clients, limit);
        match verdict {
            Verdict::Linearizable => Ok(()),
            Verdict::NotLinearizable(violation) => {
                let returned = history[violation.operation].returned();
                let (at, event) = self.times[returned.expect("it has returned") as usize];
                let failure =
                    Failure::new("linearizability", violation.to_string().trim_end().to_string());
                Err(Failure { event, nanos: at.as_nanos(), ..failure })
            }
            Verdict::Undecided(undecided) => Err(Failure::new(UNDECIDED, explain(&undecided))),
        }
    }

    fn state_history(&self) -> StateHistory {
        let time = |moment: &rsm::Moment| self.times[moment.order].0;
        let calls = self.clients.calls();
        let calls = calls.iter().map(|call| {
            let returned = call.returned.as_ref();
            let reply = returned.map(|(_, outcome)| format!(" -> {:?}", outcome.reply()));
            ClientCall {
                node: call.node,
                began: time(&call.called),
                ended: returned.map(|(at, _)| time(at)),
                what: format!("{:?}{}", call.op, reply.unwrap_or_default()),
                is_read: S::is_read(&call.op),
            }
        });
        let cluster = Cluster { name: "servers".to_string(), servers: SERVERS.to_vec() };
        StateHistory {
            clusters: vec![cluster],
            calls: calls.collect(),
            ..self.states.history().clone()
        }
    }
}
