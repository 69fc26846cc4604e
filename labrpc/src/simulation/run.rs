//! Makes one run: applies the deviations that a chooser wants, and checks the properties.

use super::case::{Action, Case, Choice, Point};
use super::chooser::Chooser;
use super::property::{Monitor, Property};
use super::story::{self, DEVIATION};
use super::{Simulation, panics};
use crate::world::Due;
use crate::{CrashPoint, Network, NodeId, Process, SimTime, Trace, World};
use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};
use std::time::Duration;

/// Ends a run whose messages multiply, or whose time hardly advances.
const MAX_EVENTS: u64 = 1_000_000;

/// How much a run shows.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    None,
    Trace,
    /// A panic is also printed as usual, with its backtrace.
    TraceAndPanic,
}

/// The way in which a run has failed. Shrinking keeps it.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Broken {
    Always(String),
    Eventually(String),
    /// With its place in the code.
    Panic(String),
    Endless,
    Determinism,
}

#[derive(Clone)]
pub(super) struct Violation {
    pub broken: Broken,
    pub reason: String,
}

impl Violation {
    pub const NOT_DETERMINISTIC: Self = Self { broken: Broken::Determinism, reason: String::new() };
}

pub(super) struct Outcome {
    /// Has the deviations that have really happened.
    pub case: Case,
    pub violation: Option<Violation>,
    /// Whether each `sometimes` has held.
    pub reached: Vec<bool>,
    pub fingerprint: u64,
    pub events: u64,
    pub delivered: u64,
    /// See [`Chooser::points`].
    pub points: u64,
    /// The number of [`Chooser::branches`].
    pub branches: u64,
}

impl Outcome {
    pub fn breaks(&self, broken: &Broken) -> bool {
        self.violation.as_ref().is_some_and(|it| it.broken == *broken)
    }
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
    Poke(usize),
    /// The faults last at least until now.
    Wait,
}

#[derive(Clone, Default)]
struct NodeState {
    next_step: u64,
    /// The crash that waits for a step with writes.
    torn_write: Option<Choice>,
    /// The calls that are due, until their steps have ended.
    pokes: VecDeque<usize>,
    /// Whether the step of the first one has begun.
    is_poked: bool,
}

struct Run<'r, 'a, 'c, P: Process> {
    test: &'r Simulation<'a, P>,
    world: &'r mut World<P>,
    chooser: &'r mut Chooser<'c>,
    always: Vec<Monitor<'a, P>>,
    sometimes: Vec<Monitor<'a, P>>,
    reached: &'r mut [bool],
    /// The end of the setup.
    start: SimTime,
    nodes: Vec<NodeState>,
    tasks: BinaryHeap<Reverse<(SimTime, Task)>>,
    events: u64,
}

impl<P: Process> Simulation<'_, P> {
    /// Makes a run. Also returns the world at its end, or at its failure.
    pub(super) fn execute(&self, chooser: &mut Chooser<'_>, detail: Detail) -> (Outcome, World<P>) {
        let mut world = World::with_codec(chooser.case.seed, Network::reliable(), self.codec);
        world.explain_panics(false);
        if detail != Detail::None {
            world.set_trace(Trace::all());
        }
        let mut reached = vec![false; self.sometimes.len()];
        let mut violation = None;
        let result = panics::catch(detail != Detail::TraceAndPanic, &mut || {
            (self.setup)(&mut world);
            violation = Run::new(self, &mut world, chooser, &mut reached).finish().err();
        });
        if let Err(panic) = result {
            world.keep_last_notes();
            violation =
                Some(Violation { broken: Broken::Panic(panic.place), reason: panic.message });
        }
        let outcome = Outcome {
            case: chooser.case.clone(),
            violation,
            reached,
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
        reached: &'r mut [bool],
    ) -> Self {
        let nodes = world.ids().count();
        assert!(nodes > 0, "the setup has added no node");
        let poked = test.pokes.iter().map(|poke| &poke.node);
        for node in test.scope.nodes.iter().flatten().chain(poked) {
            assert!(node.index() < nodes, "the test names {node}, but has only {nodes} nodes");
        }
        Self {
            test,
            start: world.now(),
            world,
            chooser,
            always: test.always.iter().map(Property::monitor).collect(),
            sometimes: test.sometimes.iter().map(Property::monitor).collect(),
            reached,
            nodes: vec![NodeState::default(); nodes],
            tasks: BinaryHeap::new(),
            events: 0,
        }
    }

    // ---- phases ------------------------------------------------------------------------------

    fn finish(mut self) -> Result<(), Violation> {
        self.schedule(self.test.scope.during.end, Task::Wait);
        for (number, poke) in self.test.pokes.iter().enumerate() {
            self.schedule(poke.at, Task::Poke(number));
        }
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
        self.await_progress()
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
        for (monitor, is_reached) in self.sometimes.iter_mut().zip(&mut *self.reached) {
            *is_reached = *is_reached || monitor(self.world).is_ok();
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
        if self.lets_pass(due) {
            self.step(due.node, |world| world.process(due))?;
            self.make_pokes(due.node)?;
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
                    self.after_step(node, 0)?;
                }
            }
            Task::Restart(node) => {
                self.nodes[node.index()].is_poked = false;
                self.step(node, |world| world.restart(node).expect("no deviation loses a disk"))?;
                self.make_pokes(node)?;
            }
            Task::Resume(node) => {
                self.world.resume(node);
                self.make_pokes(node)?;
            }
            Task::Rejoin(node) => self.world.rejoin(node),
            Task::Heal => self.world.heal(),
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

    // ---- deviations --------------------------------------------------------------------------

    fn may_deviate(&self) -> bool {
        self.test.scope.during.contains(&self.world.now().since(self.start))
    }

    fn may_fail(&self, node: NodeId) -> bool {
        self.may_deviate() && self.test.scope.may_fail(self.world, node)
    }

    /// Lets a message deviate. Returns whether the event still happens now.
    fn lets_pass(&mut self, due: Due) -> bool {
        if !self.may_deviate() {
            return true;
        }
        let Some(message) = self.world.claim(due) else { return true };
        let (from, to, number) = (message.from, message.to, message.number);
        if let Some(filter) = &self.test.filter
            && !self.world.read(message).is_some_and(|it| filter(from, to, &it))
        {
            return true;
        }
        let possible: &[_] = if self.world.links().are_ordered {
            &[Action::Lose, Action::Delay]
        } else {
            &[Action::Lose, Action::Delay, Action::Repeat]
        };
        let point = Point::Message { from, to, number };
        let Some(choice) = self.chooser.choose(point, possible) else { return true };
        self.record(to, choice, Task::Wait, |world| world.describe(message));
        match choice.action {
            Action::Lose => self.world.lose(message),
            Action::Delay => self.world.delay(message, choice.lasts),
            _ => self.world.repeat(message, choice.lasts),
        }
        choice.action == Action::Repeat
    }

    /// Does something that can make a node take a step, and lets that step deviate.
    fn step(&mut self, node: NodeId, act: impl FnOnce(&mut World<P>)) -> Result<(), Violation> {
        let torn_write = match self.nodes[node.index()].torn_write {
            Some(torn_write) if self.may_fail(node) => Some(torn_write),
            _ => None,
        };
        match torn_write.map(|it| it.action) {
            Some(Action::TornWrite(0)) => self.world.plan_crash(node, CrashPoint::Unsynced),
            Some(Action::TornWrite(writes)) => {
                self.world.plan_crash(node, CrashPoint::AfterWrites(writes));
            }
            _ => {}
        }
        let steps = self.world.totals().steps;
        act(self.world);
        let has_run = self.world.totals().steps > steps;
        let writes = if has_run { self.world.writes(node) } else { 0 };
        if let Some(mut torn_write) = torn_write {
            self.world.cancel_crash(node);
            if has_run && self.world.node(node).is_none() {
                torn_write.point = Point::Step { node, number: self.nodes[node.index()].next_step };
                self.nodes[node.index()].torn_write = None;
                self.record(node, torn_write, Task::Restart(node), |_| {
                    story::moment(torn_write, writes)
                });
            }
        }
        let (state, has_ended) = (&mut self.nodes[node.index()], self.world.stepped().is_some());
        if has_ended && std::mem::take(&mut state.is_poked) {
            state.pokes.pop_front();
        }
        // The end of a slow sync counts as a step without writes.
        if has_run || has_ended {
            self.after_step(node, writes)?;
        }
        Ok(())
    }

    fn after_step(&mut self, node: NodeId, writes: u32) -> Result<(), Violation> {
        if !self.world.is_in_step(node) {
            self.check()?;
        }
        let state = &mut self.nodes[node.index()];
        let point = Point::Step { node, number: state.next_step };
        state.next_step += 1;
        if self.world.now().since(self.start) >= self.test.scope.during.end {
            return Ok(());
        }
        let next = Point::Step { node, number: state.next_step };
        state.torn_write = self.chooser.choose_torn_write(next).or(state.torn_write);
        if self.world.node(node).is_none() || self.world.is_paused(node) || !self.may_fail(node) {
            return Ok(());
        }
        self.chooser.on_writes(point, writes);
        let all_nodes = u64::MAX >> (64 - self.nodes.len().min(64));
        let all = [Action::Crash, Action::Pause, Action::Isolate, Action::Partition(all_nodes)];
        let possible = if self.world.links().is_isolated(node) {
            &all[..2]
        } else if self.world.links().has_partition() || self.test.scope.max_faulty.is_some() {
            &all[..3]
        } else {
            &all
        };
        let Some(choice) = self.chooser.choose(point, possible) else { return Ok(()) };
        self.fail(node, choice)
    }

    /// Applies a deviation after a step.
    fn fail(&mut self, node: NodeId, choice: Choice) -> Result<(), Violation> {
        let mut groups = [Vec::new(), Vec::new()];
        let was_syncing = self.world.is_syncing(node);
        let end = match choice.action {
            Action::Pause => {
                self.world.pause(node);
                Task::Resume(node)
            }
            Action::Isolate => {
                self.world.isolate(node);
                Task::Rejoin(node)
            }
            Action::Partition(sides) => {
                for id in self.world.ids().filter(|id| self.test.scope.includes(*id)) {
                    groups[(sides >> (id.index() % 64) & 1) as usize].push(id);
                }
                if groups.iter().any(Vec::is_empty) {
                    return Ok(());
                }
                self.world.partition(&groups);
                Task::Heal
            }
            _ => {
                self.world.crash_after_sending(node);
                Task::Restart(node)
            }
        };
        self.record(node, choice, end, |_| match choice.action {
            Action::Partition(_) => format!("{:?} and {:?}", groups[0], groups[1]),
            Action::Crash if was_syncing => " during its sync".into(),
            _ => String::new(),
        });
        if choice.action == Action::Crash { self.check() } else { Ok(()) }
    }

    /// Notes a deviation, and schedules its end. See [`story::describe`] for `object`.
    fn record(
        &mut self,
        node: NodeId,
        choice: Choice,
        end: Task,
        object: impl FnOnce(&World<P>) -> String,
    ) {
        self.chooser.on_applied(choice);
        self.schedule(choice.lasts, end);
        if self.world.trace().is_on() {
            let text = story::describe(choice, &object(self.world));
            self.world.annotate(node, DEVIATION, text);
        }
    }
}
