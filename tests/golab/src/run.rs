//! What the nodes of a run share. The simulator starts nodes with plain functions, so they find it
//! in a variable of their thread.

use crate::child::Child;
use crate::commands::Commands;
use crate::configs::Configs;
use crate::folders::WorkingFolder;
use crate::hints::Hints;
use crate::kill::kill;
use crate::message::Message;
use crate::solution::{Program, Schedule};
use crate::stacks;
use harness::internal::Foreign;
use harness::node::{AnyMessage, Node};
use harness::simulation::{Simulation, StepObserver};
use harness::{Failure, Outcome};
use labrpc::{Calls, Network, NodeId, World};
use raft::Term;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

/// The settings of one scenario with one seed, and what its runs have cost.
pub(crate) struct Trial {
    pub program: &'static Program,
    /// The working folder of all processes.
    pub scratch: WorkingFolder,
    pub schedule: Schedule,
    pub dead_link_delay: Duration,
    /// Whether messages take a fraction of a millisecond, instead of several.
    pub is_network_fast: bool,
    /// Whether a request may arrive twice, or after its call has failed. In the course it can't.
    pub repeats_requests: bool,
    /// After this time, a call fails even if the network still has its request or reply.
    pub call_timeout: Option<Duration>,
    /// The CPU time of the processes that have ended.
    pub cpu: Cell<Duration>,
    /// What the goroutines waited for at the end of the latest run with a trace.
    pub waiting: RefCell<String>,
    pub hints: Hints,
    /// The first failure of a `Kill` at the end of a run.
    pub killed: RefCell<Outcome>,
}

/// A simulation. An adversary makes many in one trial.
pub(crate) struct Run {
    pub trial: Rc<Trial>,
    pub is_traced: bool,
    pub commands: RefCell<Commands>,
    pub configs: RefCell<Configs>,
    /// The calls whose request has arrived, or that have failed.
    pub spent_calls: RefCell<BTreeSet<u64>>,
    /// The latest term that has had a leader, by the first server of each cluster.
    pub led_terms: RefCell<BTreeMap<NodeId, Term>>,
    /// The number of processes that were started.
    pub processes: Cell<u64>,
    /// The processes of the nodes that are up.
    pub children: RefCell<BTreeMap<NodeId, Rc<RefCell<Child>>>>,
    failure: RefCell<Option<Failure>>,
}

thread_local! {
    static TRIAL: RefCell<Option<Rc<Trial>>> = const { RefCell::new(None) };
    static RUN: RefCell<Option<Rc<Run>>> = const { RefCell::new(None) };
}

impl Trial {
    /// Calls `run`, whose simulations get these settings.
    pub(crate) fn during<T>(self: &Rc<Self>, run: impl FnOnce() -> T) -> T {
        #[cfg(target_os = "linux")]
        let _core = crate::affinity::Core::take();
        TRIAL.set(Some(Rc::clone(self)));
        let result = run();
        RUN.take();
        TRIAL.take();
        result
    }
}

impl Run {
    pub(crate) fn current() -> Rc<Self> {
        RUN.with_borrow(Clone::clone).expect("nodes start only in a simulation")
    }

    /// Ends the run after the current step.
    pub(crate) fn fail(&self, failure: Failure) {
        self.failure.borrow_mut().get_or_insert(failure);
    }
}

pub(crate) fn foreign() -> Foreign {
    Foreign { codec: AnyMessage::codec::<Message>(), prepare, pause_ms: 6 }
}

fn prepare(simulation: &mut Simulation) {
    let trial = TRIAL.with_borrow(Clone::clone).expect("simulations start only in a trial");
    let mut calls = Calls::new(
        |message: &AnyMessage| message.downcast_ref().map_or(0, Message::call),
        |call| Foreign::message(Message::Failed { call }),
    );
    calls.dead_link_delay = trial.dead_link_delay;
    simulation.act(|world| world.track_calls(calls));
    if trial.is_network_fast {
        let delay = Duration::from_micros(50)..Duration::from_micros(200);
        simulation.act(|world| world.set_network(Network { delay, ..Network::reliable() }));
    }
    let run = Rc::new(Run {
        trial,
        is_traced: simulation.world().trace().is_on(),
        commands: RefCell::default(),
        configs: RefCell::default(),
        spent_calls: RefCell::default(),
        led_terms: RefCell::default(),
        processes: Cell::new(0),
        children: RefCell::default(),
        failure: RefCell::default(),
    });
    RUN.set(Some(Rc::clone(&run)));
    simulation.add_observer(Box::new(Observer(run)));
}

/// Reports the failures of processes. It is dropped at the end of the script.
struct Observer(Rc<Run>);

impl StepObserver for Observer {
    fn after(&mut self, world: &World<Node>, _: NodeId) -> Outcome {
        self.0.children.borrow_mut().retain(|id, _| world.node(*id).is_some());
        self.0.failure.take().map_or(Ok(()), Err)
    }
}

impl Drop for Observer {
    fn drop(&mut self) {
        let (trial, children) = (&self.0.trial, self.0.children.take());
        let Some(course) = &trial.program.course else { return };
        if self.0.is_traced {
            trial.waiting.replace(waiting(&children, &course.sources));
        }
        for (id, child) in children {
            // A node that still has its process goes on, because a failure is examined.
            if let Some(child) = Rc::into_inner(child)
                && course.year <= 2025
                && trial.killed.borrow().is_ok()
            {
                *trial.killed.borrow_mut() = kill(id, &mut child.into_inner(), &course.sources);
            }
        }
    }
}

/// Describes where the goroutines of the nodes wait.
fn waiting(children: &BTreeMap<NodeId, Rc<RefCell<Child>>>, sources: &Path) -> String {
    // Nodes whose goroutines wait at the same places share their lines.
    let mut groups: Vec<(Vec<String>, Vec<NodeId>)> = Vec::new();
    for (id, child) in children {
        let lines = stacks::waiting(&child.borrow_mut().stacks(), sources);
        match groups.iter_mut().find(|(known, _)| *known == lines) {
            Some((_, ids)) => ids.push(*id),
            None if lines.is_empty() => {}
            None => groups.push((lines, vec![*id])),
        }
    }
    let mut text = String::new();
    for (lines, ids) in groups {
        let names = harness::internal::names(&ids);
        let _ = write!(text, "\nThe goroutines of {names} wait at:\n  {}", lines.join("\n  "));
    }
    text
}
