//! Fuzzing of the labs in [`kvsrv`]. They aren't designed for every kind of fault:
//!
//! - A single server never crashes, because it has no disk. No disk is lost or full.
//! - Only in `once` does the network duplicate messages.
//! - In the recovery, no reply is held back for seconds, because clerks ignore such replies.

#[cfg(feature = "moves")]
mod controllers;

use super::draw::some_of;
use super::events::{self, Event};
use super::phases::{run_case, run_phases};
use super::{FuzzCase, Subject, System};
use crate::random::{any_scale, pick};
use crate::suites::kvsrv::appends::use_keys;
use crate::suites::kvsrv::load::{Holder, Pace, compete, keys, use_lock};
use harness::Outcome;
use harness::kvsrv_cluster::{KvsrvCluster, KvsrvImpl, KvsrvLab, Submitter};
use harness::run::{Options, Report};
use harness::script::Task;
use kvraft::rsm::Reads;
use labrpc::{Chance, Fault, FaultKind, Plan, Rng};
use std::cell::Cell;
use std::rc::Rc;

/// The system that a lab in [`kvsrv`] builds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Topic {
    /// A single server that does each operation once.
    Once,
    /// A single server with versions.
    Versions,
    /// A lock on that server.
    Lock,
    /// A replicated state machine.
    Rsm,
    /// A replicated store with versions.
    Replicas,
    /// A sharded store with controllers.
    Moves,
}

impl Topic {
    /// Returns all topics.
    pub fn all() -> impl Iterator<Item = Self> {
        [Self::Once, Self::Versions, Self::Lock, Self::Rsm, Self::Replicas, Self::Moves].into_iter()
    }

    /// Returns the name in commands that have scenarios too.
    pub(super) fn path(self) -> &'static str {
        match self {
            Self::Once => "fuzz/once",
            Self::Versions => "fuzz/versions",
            Self::Lock => "fuzz/lock",
            Self::Rsm => "fuzz/rsm",
            Self::Replicas => "fuzz/replicas",
            Self::Moves => "fuzz/moves",
        }
    }

    /// Returns the `system` in the settings of a case. In a sharded store, the first group has the place of the shard master,
    /// and the server of configurations comes before the clients.
    pub(crate) fn system(self) -> System {
        if self == Self::Moves { System::ShardKv } else { System::Kv }
    }

    fn is_single(self) -> bool {
        matches!(self, Self::Once | Self::Versions | Self::Lock)
    }

    pub(super) fn events(self) -> &'static [Event] {
        match self {
            Self::Once | Self::Versions => &[],
            Self::Lock => events::LOCK,
            Self::Rsm | Self::Replicas => events::RSM,
            Self::Moves => events::CONTROLLERS,
        }
    }

    /// Draws the settings of a case.
    pub(super) fn draw(self, seed: u64) -> FuzzCase {
        let rng = &mut Rng::stream(seed, [6, self as u64, 0]);
        let mut case = FuzzCase {
            reads: Reads::Log,
            operations: 60,
            // Each retry of a clerk is a new entry. With shorter appends, a leader that is behind would never catch up.
            max_entries: 64,
            fault_phase_ms: any_scale(rng, 2_000..8_000),
            // Clerks may have timeouts of a second, and clients of a lock and controllers wait for each other.
            recovery_limit_ms: if self == Self::Moves { 600_000 } else { 240_000 },
            ..FuzzCase::without_faults(self.system(), seed, rng)
        };
        let mut kinds = FaultKind::ALL.to_vec();
        kinds.retain(|it| !matches!(it, FaultKind::LoseDisk | FaultKind::FullDisk));
        if self.is_single() {
            (case.servers, case.snapshots, case.snapshot_tail) = (1, None, 0);
            kinds.retain(|it| *it != FaultKind::Crash);
        }
        if self == Self::Moves {
            // A change is dozens of calls in a row. With most replies seconds late, it would take minutes.
            (case.groups, case.network.reorder) = (pick(rng, &[1, 1, 2, 3]), Chance::NEVER);
        }
        let mut faults = Vec::new();
        for cluster in 0..case.clusters() {
            let (servers, kinds) = (case.servers_of(cluster), some_of(rng, &kinds));
            let max_down = rng.between(1..servers.len() as u64 + 1) as usize;
            faults.extend(case.draw_faults(rng, servers, kinds, max_down));
            if !self.is_single() {
                faults.extend(case.draw_patterns(rng, cluster));
                let lasting = case.draw_lasting_faults(rng, cluster, (case.servers - 1) / 2);
                case.lasting_faults.extend(lasting);
            }
        }
        faults.extend(case.draw_link_faults(rng));
        case.faults = Plan::new(faults);
        if self != Self::Once {
            case.remove_duplicates();
        }
        case
    }

    /// Refuses settings under which no solution of the lab is correct.
    pub(super) fn check(self, case: &FuzzCase) -> Result<(), String> {
        let name = Subject::Kvsrv(self);
        if self.is_single() && case.servers != 1 {
            return Err(format!("`servers` is {}, but must be 1 for {name}", case.servers));
        }
        let network = Fault::Network(case.network.clone());
        let faults = case.faults.0.iter().map(|(_, fault)| fault).chain(&case.lasting_faults);
        for fault in faults.chain([&network]) {
            let why = match fault {
                Fault::Crash { .. } | Fault::Restart { .. } | Fault::LoseDisk { .. }
                    if self.is_single() =>
                {
                    "its server has no disk"
                }
                Fault::Network(it) if self != Self::Once && it.duplicate != Chance::NEVER => {
                    "its clerks must know how often a request can arrive, so messages can't be duplicated"
                }
                _ => continue,
            };
            return Err(format!("`{fault}` is impossible for {name}: {why}"));
        }
        Ok(())
    }

    /// Runs a case.
    pub(super) fn run(self, solution: KvsrvImpl, case: &FuzzCase, options: &Options) -> Report {
        let cluster = |options: &Options| {
            let (setup, trace) = (super::kv::setup(case, options), options.trace.clone());
            KvsrvCluster::new(solution, setup, case.clusters(), case.seed, trace)
        };
        let subject = Subject::Kvsrv(self);
        run_case(subject, case, options, cluster, |lab| Box::pin(script(lab, self, case.clone())))
    }
}

async fn script(lab: KvsrvLab, topic: Topic, mut case: FuzzCase) -> Outcome {
    let (stop, holder) = (Rc::new(Cell::new(false)), Holder::default());
    let keys: Rc<[String]> = keys(case.keys).into();
    // Clients of a sharded store begin when it has a configuration.
    let is_ready = Rc::new(Cell::new(topic != Topic::Moves));
    let start = |pace: Pace| -> Task<Outcome> {
        let (own, keys, is_ready) = (lab.clone(), Rc::clone(&keys), Rc::clone(&is_ready));
        match topic {
            Topic::Once => spawn(&lab, use_keys(own, lab.client(), pace, keys)),
            Topic::Lock => spawn(&lab, use_lock(own, lab.client(), pace, holder.clone())),
            Topic::Rsm => spawn(&lab, submit(own, lab.submitter(), pace)),
            _ => {
                let client = lab.client();
                spawn(&lab, async move {
                    while !is_ready.get() {
                        own.sleep_ms(20).await;
                    }
                    compete(own, client, pace, keys).await
                })
            }
        }
    };
    let pace = Pace { stop: Rc::clone(&stop), rounds: case.operations, pause_ms: case.pause_ms };
    #[allow(unused_mut, reason = "only the lab `moves` adds a task")]
    let mut tasks: Vec<_> = (0..case.clients).map(|_| start(pace.clone())).collect();
    #[cfg(feature = "moves")]
    if topic == Topic::Moves {
        tasks.push(spawn(
            &lab,
            controllers::control(lab.clone(), Rc::clone(&is_ready), Rc::clone(&stop)),
        ));
    }
    let late = || vec![start(Pace { stop: Rc::default(), rounds: 2, pause_ms: 0 })];
    // A clerk ignores replies that come after its timeout. If most are seconds late, no limit holds for its operations.
    case.network.reorder = Chance::NEVER;
    run_phases(&lab, &case, &stop, tasks, late).await
}

/// Submits increments, now and then at a random server, which may have been deposed.
async fn submit(lab: KvsrvLab, mut client: Submitter, mut pace: Pace) -> Outcome {
    let servers = lab.servers();
    while pace.goes_on(&lab).await {
        if lab.chance(1, 4) {
            let server = lab.rng(|rng| pick(rng, &servers));
            client.submit(server, 3_000).await?;
        } else {
            client.increment().await?;
        }
    }
    Ok(())
}

/// Starts a task whose failure ends the run at once.
fn spawn<T>(lab: &KvsrvLab, task: impl Future<Output = Outcome<T>> + 'static) -> Task<Outcome> {
    lab.fork(|lab| lab.vital(async move { task.await.map(drop) }))
}
