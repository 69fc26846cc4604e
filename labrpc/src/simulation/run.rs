//! Makes one run: applies the deviations that a chooser wants, and checks the properties.

mod deviations;
mod restarts;
mod room;
mod windows;

use super::case::Case;
use super::chooser::Chooser;
use super::dice::Tear;
use super::offer::Class;
use super::outcome::{Broken, Outcome, Reached, Violation};
use super::property::{Monitor, Property};
use super::story::Effects;
use super::watchdog::Watch;
use super::{Simulation, panics};
use crate::{Network, NodeId, Process, SimTime, Trace, World};
use deviations::Step;
use restarts::AwaitsRestart;
use room::NotedFault;
use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::ops::Range;
use std::time::Duration;
use windows::OpenWindow;

/// Ends a run whose messages multiply, or whose time hardly advances.
const MAX_EVENTS: u64 = 1_000_000;

/// How much a run shows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    None,
    Trace,
    /// A panic is also printed as usual, with its backtrace.
    TraceAndPanic,
    /// The run ends after this event, with the check of this `finally`.
    Until {
        event: u64,
        property: usize,
    },
}

/// What a run does at a given time.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Task {
    /// Deviations can begin. That counts as a step of each node, so that idle nodes can fail too.
    Begin,
    Restart(NodeId),
    Resume(NodeId),
    Rejoin(NodeId),
    Heal,
    /// Resumes a node, but holds its timer until it has handled the waiting messages.
    EndStall(NodeId),
    ReleaseTimer(NodeId),
    Mend(NodeId),
    EndSlowSync(NodeId),
    EndWindows,
    Poke(usize),
    /// The faults last at least until now.
    Wait,
}

impl Task {
    fn ends_fault(self) -> bool {
        !matches!(
            self,
            Self::Begin | Self::ReleaseTimer(_) | Self::EndWindows | Self::Poke(_) | Self::Wait
        )
    }
}

#[derive(Clone, Default)]
struct NodeState {
    next_step: u64,
    /// The number of the step in which it has last booted.
    boot_step: u64,
    /// The messages that arrive early if it restarts.
    late: Vec<AwaitsRestart>,
    /// The crash that waits for a step with writes.
    tear: Option<Tear>,
    /// The links that its deviation has cut.
    cuts: Vec<(NodeId, NodeId)>,
    /// The sync time of the setup, while a deviation has replaced it.
    usual_sync_time: Option<Duration>,
    /// The calls that are due, until their steps have ended.
    pokes: VecDeque<usize>,
    /// Whether the step of the first one has begun.
    is_poked: bool,
}

/// What is left of a run even after a panic.
struct Seen {
    reached: Vec<Option<Reached>>,
    effects: Option<Box<Effects>>,
}

struct Run<'r, 'a, 'c, P: Process> {
    test: &'r Simulation<'a, P>,
    world: &'r mut World<P>,
    chooser: &'r mut Chooser<'c>,
    always: Vec<Monitor<'a, P>>,
    sometimes: Vec<Monitor<'a, P>>,
    seen: &'r mut Seen,
    watch: &'r Watch<'r>,
    /// When deviations can begin.
    during: Range<SimTime>,
    nodes: Vec<NodeState>,
    windows: Vec<OpenWindow>,
    tasks: BinaryHeap<Reverse<(SimTime, Task)>>,
    /// The deviations that may still last, if there is a trace.
    noted: Vec<NotedFault>,
    /// Whether the earlier faults are ending for a new one. No other may begin meanwhile.
    is_making_room: bool,
    lost_disks: usize,
    events: u64,
    detail: Detail,
}

impl<P: Process> Simulation<'_, P> {
    /// Makes a run. Also returns the world at its end, or at its failure.
    pub(super) fn execute(&self, chooser: &mut Chooser<'_>, detail: Detail) -> (Outcome, World<P>) {
        let mut world = World::with_codec(chooser.case.seed, Network::reliable(), self.codec);
        let is_real = chooser.case.is_real;
        world.begin_simulation(is_real.then(|| self.scope.longest().saturating_mul(2)));
        if is_real {
            world.allow_steps_during_sync();
        }
        let has_trace = matches!(detail, Detail::Trace | Detail::TraceAndPanic);
        if has_trace {
            world.set_trace(Trace::all());
            // A story tells writes in their order.
            world.remember_writes();
        }
        let watch = self.watchdog.watch(&chooser.case);
        let mut seen = Seen { reached: vec![None; self.sometimes.len()], effects: None };
        let mut violation = None;
        let result = panics::catch(detail != Detail::TraceAndPanic, &mut || {
            (self.setup)(&mut world);
            if has_trace {
                seen.effects = Some(Box::new(Effects::after_setup(&mut world)));
            }
            let run = Run::new(self, &mut world, chooser, &mut seen, &watch, detail);
            violation = run.finish().err();
        });
        if let Err(panic) = result {
            world.keep_last_notes();
            violation =
                Some(Violation { broken: Broken::Panic(panic.place), reason: panic.message });
        }
        let outcome = Outcome {
            case: chooser.case.clone(),
            violation,
            reached: seen.reached,
            effects: seen.effects,
            fingerprint: world.fingerprint(),
            events: world.events(),
            delivered: world.totals().delivered,
            points: chooser.points,
            branches: chooser.branches.as_ref().map_or(0, Vec::len) as u64,
        };
        (outcome, world)
    }

    pub(super) fn execute_case(&self, case: &Case, detail: Detail) -> (Outcome, World<P>) {
        self.execute(&mut Chooser::scripted(&self.scope, case), detail)
    }

    pub(super) fn outcome(&self, mut chooser: Chooser<'_>) -> Outcome {
        self.execute(&mut chooser, Detail::None).0
    }

    pub(super) fn outcome_of(&self, case: &Case) -> Outcome {
        self.execute_case(case, Detail::None).0
    }
}

impl<'r, 'a, 'c, P: Process> Run<'r, 'a, 'c, P> {
    fn new(
        test: &'r Simulation<'a, P>,
        world: &'r mut World<P>,
        chooser: &'r mut Chooser<'c>,
        seen: &'r mut Seen,
        watch: &'r Watch<'r>,
        detail: Detail,
    ) -> Self {
        let nodes = world.ids().count();
        assert!(nodes > 0, "the setup has added no node");
        let poked = test.pokes.iter().map(|poke| &poke.node);
        for node in test.scope.nodes.iter().flatten().chain(poked) {
            assert!(node.index() < nodes, "the test names {node}, but has only {nodes} nodes");
        }
        Self {
            test,
            during: world.now() + test.scope.during.start..world.now() + test.scope.during.end,
            world,
            chooser,
            always: test.always.iter().map(Property::monitor).collect(),
            sometimes: test.sometimes.iter().map(Property::monitor).collect(),
            seen,
            watch,
            nodes: vec![NodeState::default(); nodes],
            windows: Vec::new(),
            tasks: BinaryHeap::with_capacity(16),
            noted: Vec::new(),
            is_making_room: false,
            lost_disks: 0,
            events: 0,
            detail,
        }
    }

    // ---- phases ------------------------------------------------------------------------------

    fn finish(mut self) -> Result<(), Violation> {
        self.schedule(self.test.scope.during.end, Task::Wait);
        for (number, poke) in self.test.pokes.iter().enumerate() {
            self.schedule(poke.at, Task::Poke(number));
        }
        self.check_decoding()?;
        self.world.take_note_kinds();
        self.choose_drifts();
        self.perform(Task::Begin)?;
        if !self.test.scope.during.start.is_zero() {
            self.schedule(self.test.scope.during.start, Task::Begin);
        }
        while let Some(&Reverse((at, task))) = self.tasks.peek() {
            if !self.advance(at)? {
                self.tasks.pop();
                self.perform(task)?;
            }
        }
        let settled = self.world.now() + self.test.scope.longest();
        while self.advance(settled)? {}
        let progress = self.await_progress();
        // A wrong result says more than a missing one.
        if matches!(progress, Ok(()) | Err(Violation { broken: Broken::Eventually(_), .. })) {
            self.check_end(&self.test.finally)?;
        }
        progress
    }

    fn check_end(&self, properties: &[Property<'a, P>]) -> Result<(), Violation> {
        for property in properties {
            if let Err(reason) = property.monitor()(self.world) {
                return Err(Violation { broken: Broken::Finally(property.name.clone()), reason });
            }
        }
        Ok(())
    }

    fn check_decoding(&self) -> Result<(), Violation> {
        match self.world.garbled() {
            Some(reason) => Err(Violation { broken: Broken::Decoding, reason: reason.clone() }),
            None => Ok(()),
        }
    }

    fn await_progress(&mut self) -> Result<(), Violation> {
        let limit = self.world.now() + self.test.within;
        let mut open: Vec<_> = self.test.eventually.iter().map(|it| (it, it.monitor())).collect();
        let mut has_time = true;
        loop {
            let mut first_open = None;
            open.retain_mut(|(property, monitor)| {
                let Err(reason) = monitor(self.world) else { return false };
                first_open.get_or_insert((*property, reason));
                true
            });
            let Some((property, reason)) = first_open else { return Ok(()) };
            if !has_time {
                return Err(Violation {
                    broken: Broken::Eventually(property.name.clone()),
                    reason,
                });
            }
            has_time = self.advance(limit)?;
        }
    }

    fn check(&mut self) -> Result<(), Violation> {
        for (monitor, reached) in self.sometimes.iter_mut().zip(&mut self.seen.reached) {
            if reached.is_none() && monitor(self.world).is_ok() {
                let Range { start, end } = self.test.scope.during;
                let at = self.world.now();
                let is_early = at + end.saturating_sub(start) / 4 < self.during.end;
                *reached = Some(Reached { at, is_early });
            }
        }
        for (monitor, property) in self.always.iter_mut().zip(&self.test.always) {
            if let Err(reason) = monitor(self.world) {
                return Err(Violation { broken: Broken::Always(property.name.clone()), reason });
            }
        }
        Ok(())
    }

    // ---- events ------------------------------------------------------------------------------

    /// Handles the next event. Returns false if there is none by `limit`.
    fn advance(&mut self, limit: SimTime) -> Result<bool, Violation> {
        let endless = |reason| Err(Violation { broken: Broken::Endless, reason });
        if let Detail::Until { event, property } = self.detail
            && self.world.events() >= event
        {
            self.check_end(&self.test.finally[property..=property])?;
            return endless(String::new());
        }
        self.events += 1;
        if self.events > MAX_EVENTS {
            return endless(format!(
                "it has over {MAX_EVENTS} events. Look for messages that multiply, \
                 or shorten `during` and `within`"
            ));
        }
        let Some(due) = self.world.next_due(limit) else {
            return self.world.halted().map_or(Ok(false), |why| endless(why.into()));
        };
        if self.lets_pass(due)? {
            self.step(due.node, |world| world.process(due))?;
            if !self.test.pokes.is_empty() {
                self.make_pokes(due.node)?;
            }
        }
        Ok(true)
    }

    fn schedule(&mut self, after: Duration, task: Task) {
        self.tasks.push(Reverse((self.world.now() + after, task)));
    }

    fn perform(&mut self, task: Task) -> Result<(), Violation> {
        match task {
            Task::Begin => {
                for node in self.world.ids() {
                    self.begin_deviations(node)?;
                }
            }
            Task::Restart(node) => self.restart(node)?,
            Task::Resume(node) => {
                self.world.resume(node);
                self.make_pokes(node)?;
            }
            Task::Rejoin(node) => self.world.rejoin(node),
            Task::Heal => self.world.heal(),
            Task::EndStall(node) => {
                let work = self.world.hold_timer(node);
                self.schedule(work, Task::ReleaseTimer(node));
                self.perform(Task::Resume(node))?;
            }
            Task::ReleaseTimer(node) => self.world.release_timer(node),
            Task::Mend(node) => {
                for (from, to) in std::mem::take(&mut self.nodes[node.index()].cuts) {
                    if !self.has_cut(from, to) {
                        self.world.mend(from, to);
                    }
                }
            }
            Task::EndSlowSync(node) => {
                let usual = self.nodes[node.index()].usual_sync_time.take();
                self.world.set_sync_time(node, usual.expect("its sync is slow"));
            }
            Task::EndWindows => self.end_windows(),
            Task::Poke(number) => {
                let node = self.test.pokes[number].node;
                self.nodes[node.index()].pokes.push_back(number);
                self.make_pokes(node)?;
            }
            Task::Wait => {}
        }
        Ok(())
    }

    /// Makes the calls that are due at a node, for as long as it can take steps.
    fn make_pokes(&mut self, node: NodeId) -> Result<(), Violation> {
        while let Some(&number) = self.nodes[node.index()].pokes.front()
            && self.world.can_poke(node)
        {
            self.nodes[node.index()].is_poked = true;
            let poke = &self.test.pokes[number];
            self.step(node, |world| {
                world.poke(node, |process, cx| {
                    cx.note("poke", format_args!("{}", number + 1));
                    (poke.call)(process, cx);
                });
            })?;
        }
        Ok(())
    }

    /// Does something that can make a node take a step, and lets that step deviate.
    fn step(&mut self, node: NodeId, act: impl FnOnce(&mut World<P>)) -> Result<(), Violation> {
        let tear = self.plan_tear(node);
        let steps = self.world.totals().steps;
        let event = self.world.events() + 1;
        let was_down = self.world.node(node).is_none();
        self.watch.on_step();
        self.world.end_leaving(None);
        act(self.world);
        let has_run = self.world.totals().steps > steps;
        let has_ended = self.world.stepped().is_some();
        if let Some(choice) = tear {
            self.end_tear(node, choice, has_run);
        }
        let state = &mut self.nodes[node.index()];
        if has_ended && std::mem::take(&mut state.is_poked) {
            state.pokes.pop_front();
        }
        // The end of a slow sync counts as a step without writes.
        if !has_run && !has_ended {
            return self.check_decoding();
        }
        let writes = if has_run { self.world.writes(node) } else { 0 };
        if let Some(effects) = &mut self.seen.effects {
            effects.add_step(self.world, node, state.next_step, event, writes);
        }
        let notes = self.world.take_note_kinds();
        let class = Class::of_step(notes, self.world.disk(node).writes(), was_down);
        self.after_step(node, Step { writes, sends: self.world.count_leaving(), class })
    }
}
