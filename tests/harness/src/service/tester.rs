//! Tests a replicated service with a [`Simulation`].

use super::{HASH_MAP, check_calls, explain};
use crate::monitor::digest;
use kvraft::rsm::{Actor, Clients, Config, Outcome, Reads, Server, Service};
use labrpc::{Network, NodeId, Rng, Simulation, World};
use linearizability::Verdict;
use raft::{Index, Raft};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

type ServiceWorld<S> = World<Actor<S, Raft>>;

const SERVERS: [NodeId; 3] = [NodeId::new(0), NodeId::new(1), NodeId::new(2)];
const CLIENTS: [NodeId; 3] = [NodeId::new(3), NodeId::new(4), NodeId::new(5)];

/// How many operations the clients must get done after the faults.
const OPS_AFTER_FAULTS: usize = 20;

static TESTS: AtomicU32 = AtomicU32::new(0);

/// How many operations the clients of [`test_service`] completed, in the runs of all seeds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// Operations that were done and may change the state.
    pub writes: usize,
    /// [Reads](Service::is_read) that were done.
    pub reads: usize,
    /// Operations that were [refused](kvraft::rsm::Outcome::Refused).
    pub refused: usize,
}

/// Tests a replicated service. For each seed, three servers run it, and three clients call random
/// operations, which `op` returns. Their network is
/// [unreliable](Network::unreliable), and the servers meet the faults of a [`Simulation`].
///
/// A run passes if
///
/// - the operations are [linearizable](super::assert_linearizable),
/// - each write has a session, or changes nothing when it is repeated,
/// - servers that have applied the same entries always have the same state,
/// - and the clients get operations done after the faults. Refusals don't count.
///
/// Returns how many operations were done and refused. Print or assert these numbers to see whether
/// `op` tests what you think.
///
/// The seeds run on all cores, so the service must be `Sync`.
///
/// Results must not depend on cluster time. `kvraft/examples/lock.rs` tests a service with leases.
///
/// # Panics
/// If a run fails. The message has the reason, a few faults that are enough for this failure, and
/// the command that replays it. It also names a page that shows the run in the browser.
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
#[expect(clippy::needless_pass_by_value, reason = "callers make the service for the test")]
pub fn test_service<S: Service<Reply: PartialEq> + Sync + 'static>(
    service: S,
    seeds: Range<u64>,
    op: impl Fn(&mut Rng) -> S::Op + Clone + Sync + 'static,
) -> Totals {
    // Several tests of one program can fail.
    let page = std::env::temp_dir().join(format!(
        "service-{}-{}.html",
        std::process::id(),
        TESTS.fetch_add(1, Relaxed)
    ));
    // A simulation repeats some of its runs.
    let totals_by_seed = Mutex::new(BTreeMap::new());
    let undecided = OnceLock::new();

    Simulation::new(|world| add_nodes(world, &service, &op))
        .seeds(seeds)
        // Each crash of a client would leave an operation open, and slow down the check.
        .faulty_nodes(SERVERS)
        .during(Duration::ZERO..Duration::from_secs(10))
        .durations([Duration::from_millis(50), Duration::from_secs(1)])
        .within(Duration::from_secs(30))
        .always("replicas agree", replicas_agree())
        .eventually("progress", clients_go_on())
        .finally("sessions", |world| check_sessions(service.clone(), &clients(world)))
        .finally("linearizability", |world| {
            let clients = clients(world);
            totals_by_seed.lock().expect("no panic").insert(world.seed(), Totals::of(&clients));
            // After a failure, this is also called in shortened runs.
            if clients.done() == 0 {
                return Ok(());
            }
            match check_calls(service.clone(), &clients) {
                Verdict::Linearizable => {}
                Verdict::NotLinearizable(violation) => return Err(violation.to_string()),
                Verdict::Undecided(why) => drop(undecided.set((world.seed(), explain(&why)))),
            }
            Ok(())
        })
        .on_failure(viewer::page(page))
        .check();

    if let Some((seed, why)) = undecided.get() {
        panic!("seed {seed}: {why}");
    }
    let mut sum = Totals::default();
    for totals in totals_by_seed.into_inner().expect("no panic").values() {
        sum.writes += totals.writes;
        sum.reads += totals.reads;
        sum.refused += totals.refused;
    }
    assert!(sum.writes > 0, "no write was done, so nothing is tested: {sum:?}");
    sum
}

impl Totals {
    fn of<S: Service>(clients: &Clients<S>) -> Self {
        let mut totals = Self::default();
        for call in clients.calls().iter() {
            match call.returned {
                Some((_, Outcome::Done(_))) if S::is_read(&call.op) => totals.reads += 1,
                Some((_, Outcome::Done(_))) => totals.writes += 1,
                Some((_, Outcome::Refused(_))) => totals.refused += 1,
                None => {}
            }
        }
        totals
    }
}

fn add_nodes<S: Service + 'static>(
    world: &mut ServiceWorld<S>,
    service: &S,
    op: &(impl Fn(&mut Rng) -> S::Op + Clone + 'static),
) {
    // So each run has retries, whichever faults its seed favours.
    world.set_network(Network::unreliable());
    let reads = if world.seed().is_multiple_of(2) { Reads::Index } else { Reads::Log };
    let config = Config { max_raft_state: Some(1_000), reads, ..Config::default() };
    for _ in SERVERS {
        let (service, config) = (service.clone(), config.clone());
        world.add(move |cx| Server::boot(cx, &SERVERS, service.clone(), config.clone()).into());
    }
    let clients = Clients::default();
    for _ in CLIENTS {
        let op = op.clone();
        clients.add(world, &SERVERS, move |_, rng| Some(op(rng)));
    }
}

fn clients<S: Service>(world: &ServiceWorld<S>) -> Clients<S> {
    match world.node(CLIENTS[0]) {
        Some(Actor::Client(client)) => client.clients(),
        _ => unreachable!("clients don't crash"),
    }
}

/// The state of the first server that has applied all entries up to an index.
#[derive(Clone)]
struct FirstState {
    server: NodeId,
    hash: u64,
    /// Empty unless the run is traced, because a text of every state would take much memory.
    text: String,
}

fn replicas_agree<S: Service>() -> impl FnMut(&ServiceWorld<S>) -> Result<(), String> + Clone {
    let mut applied = [Index::BEFORE_FIRST; SERVERS.len()];
    let mut first_states = BTreeMap::new();
    move |world| {
        let Some(id) = world.stepped() else { return Ok(()) };
        let Some(Actor::Server(server)) = world.node(id) else { return Ok(()) };
        let (index, service) = (server.applied(), server.service());
        if std::mem::replace(&mut applied[id.index()], index) == index {
            return Ok(());
        }
        let hash = digest(&service.save());
        let first = first_states.entry(index).or_insert_with(|| {
            let text = if world.trace().is_on() { format!("{service:?}") } else { String::new() };
            FirstState { server: id, hash, text }
        });
        if first.hash == hash {
            return Ok(());
        }
        let FirstState { server, text, .. } = first;
        Err(format!(
            "{server} and {id} have applied the same {index} entries, but their states differ. \
             `apply` must depend only on the state and the operation, and `save` must include \
             everything. {HASH_MAP}\n{server}: {text}\n{id}: {service:?}",
        ))
    }
}

fn clients_go_on<S: Service>() -> impl FnMut(&ServiceWorld<S>) -> Result<(), String> + Clone {
    let mut at_end_of_faults = None;
    move |world| {
        let clients = clients(world);
        let (done, completed) = (clients.done(), clients.completed());
        let (done_before, completed_before) = *at_end_of_faults.get_or_insert((done, completed));
        let done = done - done_before;
        if done >= OPS_AFTER_FAULTS {
            return Ok(());
        }
        let refused = completed - completed_before - done;
        Err(format!("after the faults, only {done} operations were done, and {refused} refused"))
    }
}

/// Repeats each write that has no session, whether or not a client has had to.
fn check_sessions<S: Service>(mut service: S, clients: &Clients<S>) -> Result<(), String> {
    for call in clients.calls().iter() {
        let op = &call.op;
        let is_write = matches!(service.apply(op), Outcome::Done(_)) && !S::is_read(op);
        if is_write && service.sessions(op).is_none() {
            let once = service.save();
            service.apply(op);
            if service.save() != once {
                return Err(format!(
                    "{op:?} was done without a session, so a retry would repeat it: return its \
                     sessions"
                ));
            }
        }
    }
    Ok(())
}
