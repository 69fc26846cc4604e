//! The runs of `lab search`: a short workload in which chosen messages deviate.
//!
//! As in [`labrpc::Simulation::search`], a run is a seed and a list of deviations. Here Raft runs
//! undisturbed, and only the messages of clerks and between groups deviate. Raft's messages and
//! steps are many times as frequent, and the scenarios of lab 2 cover them.

mod deviations;
mod workloads;

pub use deviations::Deviations;

use crate::catalogue::Case;
use crate::courier::Courier;
use crate::fuzz::FuzzTarget;
use crate::suites::Scenario;
use crate::suites::sessions::connect;
use deviations::Kind;
use harness::internal::{add_note, run_and_examine};
use harness::property::NoProgress;
use harness::run::{Options, Report, Testbed};
use harness::script::{Script, Task};
use harness::{Outcome, ensure};
use labrpc::{Event, HeldMessage, NodeId, Record};
use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;

/// The [event](Report::events) that counts the messages that could have deviated.
pub const MESSAGES: &str = "carried a message";

/// The note of a deviation in a trace.
pub const DEVIATION: &str = "deviation";

/// For how long messages can deviate.
const WINDOW_MS: u64 = 3_000;

/// How often messages are carried, and a repeated one arrives.
const TICK_MS: u64 = 20;

/// For how long a message is delayed: longer than any timeout that the chapters allow.
const DELAY_MS: u64 = 600;

/// For how long a server is cut off: enough for an election and a few operations.
const CUT_MS: u64 = 1_500;

/// Returns the workload of a system with these deviations, or `None` if it has no search.
pub fn search_case(target: FuzzTarget, deviations: &Deviations) -> Option<Case> {
    let scenario = Scenario {
        part: "search",
        about: "a short workload in which chosen messages deviate",
        servers: 3,
        snapshots: true,
        max_raft_state: Some(300),
        ..target.system().scenario()
    };
    let deviations = deviations.clone();
    match target {
        #[cfg(feature = "lab3")]
        FuzzTarget::Kv(it) => Some(case(scenario, it, workloads::kv, deviations)),
        #[cfg(feature = "lab4a")]
        FuzzTarget::ShardMaster(it) => Some(case(scenario, it, workloads::master, deviations)),
        #[cfg(feature = "lab4b")]
        FuzzTarget::ShardKv(it) => Some(case(scenario, it, workloads::shards, deviations)),
        _ => None,
    }
}

fn case<C: Testbed, F: Future<Output = Outcome> + 'static>(
    scenario: Scenario,
    implementation: C::Implementation,
    workload: fn(Script<C>, Rc<Run>) -> F,
    deviations: Deviations,
) -> Case {
    let runner = move |seed, options: &Options| -> Report {
        let new_run = || Rc::new(Run { deviations: deviations.clone(), ..Run::default() });
        let run = new_run();
        // A twin of the run keeps its own count.
        let first = Cell::new(Some(Rc::clone(&run)));
        let testbed = |options: &Options| C::of_scenario(implementation, &scenario, seed, options);
        let mut report = run_and_examine(scenario, seed, options, &testbed, &|lab| {
            Box::pin(workload(lab, first.take().unwrap_or_else(new_run)))
        });
        report.events.insert(MESSAGES, run.messages.get());
        for note in run.notes.take() {
            add_note(&mut report.trace, note);
        }
        report
    };
    Case::new(scenario, Arc::new(move |options| C::config(&scenario, options)), Arc::new(runner))
}

/// The deviations of a run, and what has become of them.
#[derive(Default)]
struct Run {
    deviations: Deviations,
    messages: Cell<u64>,
    notes: RefCell<Vec<Record>>,
}

impl Run {
    /// Carries the messages between clients and clusters for a while. Then all tasks must end.
    async fn disturb<C: Testbed>(
        &self,
        lab: &Script<C>,
        clients: Vec<NodeId>,
        clusters: &[Vec<NodeId>],
        tasks: Vec<Task<()>>,
    ) -> Outcome {
        let courier = Courier::between(lab, &[clusters, &[clients]].concat());
        let mut repeated = Vec::new();
        for _ in 0..WINDOW_MS / TICK_MS {
            lab.sleep_ms(TICK_MS).await;
            let messages = courier.take();
            courier.deliver(&repeated);
            for message in messages {
                self.messages.set(self.messages.get() + 1);
                let Some(kind) = self.deviations.of(self.messages.get()) else {
                    lab.deliver_held(&message);
                    continue;
                };
                self.deviate(lab, clusters, &message, kind);
                if kind == Kind::Repeat {
                    repeated.push(message);
                }
            }
        }
        courier.release();
        let are_done = lab.poll(50, 20_000, || tasks.iter().all(Task::is_finished)).await;
        ensure!(
            are_done,
            NoProgress::Progress,
            "a client got no reply for 20 s after the deviations"
        );
        Ok(())
    }

    fn deviate<C: Testbed>(
        &self,
        lab: &Script<C>,
        clusters: &[Vec<NodeId>],
        message: &HeldMessage,
        kind: Kind,
    ) {
        let (from, to) = (message.sender(), message.receiver());
        // At least one end of a message is a server.
        let server = if clusters.concat().contains(&to) { to } else { from };
        let mut cluster =
            clusters.iter().find(|it| it.contains(&server)).cloned().unwrap_or_default();
        let what = match kind {
            Kind::Lose => "is lost".to_string(),
            Kind::Delay => {
                let message = message.clone();
                lab.fork(|lab| async move {
                    lab.sleep_ms(DELAY_MS).await;
                    lab.deliver_held(&message);
                });
                format!("is delayed by {DELAY_MS} ms")
            }
            Kind::Repeat => format!("arrives, and then again every {TICK_MS} ms"),
            Kind::Cut => {
                cluster.retain(|it| *it != server);
                connect(lab, &[server], &cluster, false);
                let what = format!("arrives, but {server} has lost {cluster:?} for {CUT_MS} ms");
                lab.fork(|lab| async move {
                    lab.sleep_ms(CUT_MS).await;
                    connect(&lab, &[server], &cluster, true);
                });
                what
            }
            Kind::Restart => {
                for &node in &cluster {
                    lab.world(|world| world.restart(node)).expect("no deviation loses a disk");
                }
                format!("arrives just after {cluster:?} have restarted")
            }
        };
        let content = lab.world(|world| world.read_held(message));
        let content = content.map_or_default(|it| format!("{it:?}"));
        let detail = format!("a message from {from} to {to} {what}: {content}");
        let event = Event::Note { what: DEVIATION.into(), detail };
        let number = lab.simulation().world().events();
        self.notes.borrow_mut().push(Record { number, at: lab.now(), node: Some(to), event });
        if !matches!(kind, Kind::Lose | Kind::Delay) {
            lab.deliver_held(message);
        }
    }
}
