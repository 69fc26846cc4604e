//! Offers the chooser the deviations that are possible at each point, and applies its choices.

use super::restarts::AwaitsRestart;
use super::room::{NotedFault, Room};
use super::{Run, Task, Violation};
use crate::simulation::case::{Action, Choice, Direction, Nodes, Point};
use crate::simulation::offer::{Class, Moment, Offer};
use crate::simulation::scope::{Deviation, Kinds};
use crate::simulation::story::{self, DEVIATION, THIS_STEP, UNSENT};
use crate::world::{Arriving, Due};
use crate::{CrashPoint, Disk, NodeId, Process, SimTime, World};
use std::time::Duration;

/// What a step has done.
#[derive(Clone, Copy)]
pub(super) struct Step {
    pub writes: u32,
    pub sends: usize,
    pub class: Option<Class>,
}

impl<P: Process> Run<'_, '_, '_, P> {
    fn offer(&self, point: Point, kinds: Kinds, class: Option<Class>) -> Offer {
        Offer {
            point,
            kinds,
            class,
            sends: 0,
            nodes: self.nodes.len(),
            at: self.world.now(),
            moment: Moment::Usual,
            is_copy: false,
            must_take_over: false,
            may_lose_disk: self.lost_disks < self.test.scope.max_lost_disks,
        }
    }

    pub(super) fn add_to_case(&mut self, choice: Choice) {
        if self.chooser.on_applied(choice) {
            self.watch.on_applied(choice);
        }
    }

    /// Notes a deviation, and schedules its end. See [`story::describe`] for `object`.
    pub(super) fn record(
        &mut self,
        node: NodeId,
        choice: Choice,
        end: Task,
        object: impl FnOnce(&World<P>) -> String,
    ) {
        self.add_to_case(choice);
        if choice.takes_over {
            for task in self.take_fault_ends() {
                self.schedule(Duration::ZERO, task);
            }
        }
        let since = self.world.now();
        // The run waits for the end of `during` anyway.
        if end != Task::Wait || since + choice.lasts > self.during.end {
            self.schedule(choice.lasts, end);
        }
        if self.world.trace().is_on() {
            let mut lasts = choice.lasts;
            if matches!(choice.action, Action::Window(_)) {
                lasts = lasts.min(self.during.end.since(since));
            }
            let object = object(self.world);
            self.world.annotate(node, DEVIATION, story::describe(choice, &object, lasts));
            self.noted.push(NotedFault { choice, object, since, lasts });
        }
    }

    // ---- at the start ------------------------------------------------------------------------

    pub(super) fn choose_drifts(&mut self) {
        for node in self.world.ids() {
            let offer = self.offer(Point::Clock(node), Kinds::of(&[Deviation::Drift]), None);
            if !self.world.has_drift(node)
                && let Some(choice) = self.chooser.choose(offer)
                && let Action::Drift(ppm) = choice.action
            {
                self.world.set_drift(node, ppm);
                self.record(node, choice, Task::Wait, |_| String::new());
            }
        }
    }

    pub(super) fn begin_deviations(&mut self, node: NodeId) -> Result<(), Violation> {
        // Other steps of a setup may create a state that the test relies on.
        let has_only_booted = self.world.now() == SimTime::ZERO
            && self.world.totals().steps == self.nodes.len() as u64;
        let may_tear = has_only_booted && self.is_running(node);
        let writes = if may_tear && self.may_fail(node) { self.world.writes(node) } else { 0 };
        if writes > 0
            && let Some(tear) = self.chooser.choose_tear(Point::Step { node, number: 0 })
            && let Action::TornWrite(kept) = tear.choice.action
        {
            self.world.tear_first_boot(node, kept);
            self.record(node, tear.choice, Task::Restart(node), |_| {
                format!("its first boot, {}", story::moment(tear.choice, writes))
            });
        }
        let may_split = self.world.now() == SimTime::ZERO;
        let sends = if may_split { self.world.leaving(node).len() } else { 0 };
        self.after_step(node, Step { writes, sends, class: Some(Class::BEGIN) })
    }

    // ---- at a message ------------------------------------------------------------------------

    /// Lets a message deviate. Returns whether the event still happens now.
    pub(super) fn lets_pass(&mut self, due: Due) -> Result<bool, Violation> {
        if !self.may_deviate() && self.windows.is_empty() {
            return Ok(true);
        }
        let Some(message) = self.world.claim(due) else { return Ok(true) };
        let Arriving { from, to, number, is_copy, .. } = message;
        let is_accepted =
            self.test.filter.as_ref().is_none_or(|filter| {
                self.world.read(message).is_some_and(|it| filter(from, to, &it))
            });
        if is_accepted && let Some(open) = self.window_of(message) {
            return Ok(self.apply_window(open, message));
        }
        if !self.may_deviate() {
            return Ok(true);
        }
        if !self.must_chain_wait() {
            self.chooser.on_message(from, to);
        }
        if !is_accepted {
            return Ok(true);
        }
        let mut kinds = Kinds::OF_MESSAGES;
        kinds.set(Deviation::Repeat, !self.world.links().are_ordered);
        let class = Class::of_message(self.world.bytes(message));
        let offer = self.offer(Point::Message { from, to, number }, kinds, Some(class));
        let has_crashed = self.world.has_outlived_sender(message);
        let moment = if has_crashed { Moment::AfterCrash } else { self.moment_at(to) };
        let offer = Offer { moment, is_copy, ..offer };
        let Some(choice) = self.chooser.choose(offer) else { return Ok(true) };
        if let Action::Window(window) = choice.action {
            return self.open_window(choice, window, message);
        }
        // On an ordered link, the receiver's crash would lose the message.
        if matches!(choice.action, Action::DelayToRestart(_)) && self.world.links().are_ordered {
            return Ok(true);
        }
        let copy = if is_copy { "the copy of " } else { "" };
        self.record(to, choice, Task::Wait, |world| format!("{copy}{}", world.describe(message)));
        Ok(self.apply(choice.action, choice.lasts, message))
    }

    /// Loses, delays or repeats a message. Returns whether it still arrives now.
    pub(super) fn apply(&mut self, action: Action, delay: Duration, mut message: Arriving) -> bool {
        if action == Action::Lose {
            self.world.lose(message);
            return false;
        }
        let is_repeated = action.kind() == Deviation::Repeat;
        if is_repeated {
            message = self.world.copy(message);
        }
        self.world.delay(message, delay);
        if let Action::DelayToRestart(lag) | Action::RepeatAtRestart(lag) = action {
            let late = AwaitsRestart { message, at_latest: self.world.now() + delay, lag };
            self.nodes[message.to.index()].late.push(late);
        }
        is_repeated
    }

    // ---- within a step -----------------------------------------------------------------------

    /// Lets the crash that waits at a node interrupt its next step. Returns that crash.
    #[inline]
    pub(super) fn plan_tear(&mut self, node: NodeId) -> Option<Choice> {
        let tear = self.nodes[node.index()].tear?;
        if !self.may_fail(node) || self.world.has_planned_crash(node) {
            return None;
        }
        let point = match tear.choice.action {
            Action::TornWrite(writes @ 1..) => CrashPoint::AfterWrites(writes),
            _ => CrashPoint::Unsynced,
        };
        self.world.plan_crash(node, point, tear.spared_writes);
        Some(tear.choice)
    }

    pub(super) fn end_tear(&mut self, node: NodeId, mut choice: Choice, has_run: bool) {
        self.world.cancel_crash(node);
        if has_run && self.world.node(node).is_none() {
            let state = &mut self.nodes[node.index()];
            choice.point = Point::Step { node, number: state.next_step };
            state.tear = None;
            self.record(node, choice, Task::Restart(node), |world| {
                format!("{THIS_STEP}, {}", story::moment(choice, world.writes(node)))
            });
        }
    }

    // ---- after a step ------------------------------------------------------------------------

    pub(super) fn after_step(&mut self, node: NodeId, step: Step) -> Result<(), Violation> {
        if !self.world.is_in_step(node) {
            self.check()?;
        }
        let number = self.nodes[node.index()].next_step;
        self.nodes[node.index()].next_step += 1;
        if self.world.now() >= self.during.end {
            return Ok(());
        }
        if let Some(tear) = self.chooser.choose_tear(Point::Step { node, number: number + 1 }) {
            self.nodes[node.index()].tear = Some(tear);
        }
        let room = self.room_for(node);
        if !self.is_running(node) || room == Room::None {
            return Ok(());
        }
        let point = Point::Step { node, number };
        let mut offer = self.offer(point, self.possible(node), step.class);
        offer.moment = self.moment_at(node);
        if room == Room::Free {
            self.chooser.on_writes(point, step.writes);
            offer.sends = step.sends;
        } else {
            // Its messages leave before the other faults have ended, so the crash can't stop them.
            offer.must_take_over = true;
        }
        let Some(choice) = self.chooser.choose(offer) else { return Ok(()) };
        if offer.must_take_over {
            self.make_room(choice)?;
        }
        self.fail(node, choice);
        if choice.action.kind() == Deviation::Crash { self.check() } else { Ok(()) }
    }

    fn possible(&self, node: NodeId) -> Kinds {
        let state = &self.nodes[node.index()];
        let links = self.world.links();
        let mut kinds = Kinds::of(&[Deviation::Crash, Deviation::Pause]);
        if !links.is_isolated(node) {
            let has_peers = self.nodes.len() > 1;
            let may_split = !links.has_partition() && self.test.scope.max_faulty.is_none();
            kinds.set(Deviation::Isolate, true);
            kinds.set(Deviation::Partition, may_split);
            kinds.set(Deviation::Cut, has_peers && state.cuts.is_empty());
            kinds.set(Deviation::Disconnect, has_peers);
        }
        let overlaps = self.world.node(node).is_some_and(P::steps_during_sync);
        kinds.set(Deviation::SlowSync, overlaps && state.usual_sync_time.is_none());
        kinds
    }

    fn fail(&mut self, node: NodeId, choice: Choice) {
        let end = match choice.action {
            Action::Pause => {
                self.world.pause(node);
                Task::Resume(node)
            }
            Action::Stall => {
                self.world.pause(node);
                Task::EndStall(node)
            }
            Action::Isolate => {
                self.world.isolate(node);
                Task::Rejoin(node)
            }
            Action::SlowSync => {
                let usual = self.world.sync_time(node);
                self.nodes[node.index()].usual_sync_time = Some(usual);
                self.world.set_sync_time(node, usual.saturating_add(choice.lasts));
                Task::EndSlowSync(node)
            }
            Action::Partition(side) => return self.partition(node, choice, side),
            Action::Cut(direction, peers) => return self.cut(node, choice, direction, peers),
            Action::Disconnect(peers) => return self.disconnect(node, choice, peers),
            Action::TornSend(kept) => return self.crash_between_sends(node, choice, kept),
            Action::Outage(others) => return self.crash(node, choice, others),
            Action::LoseDisk => {
                self.crash(node, choice, Nodes(0));
                self.lost_disks += 1;
                self.world.lose_disk(node);
                return self.world.replace_disk(node, Disk::default());
            }
            _ => return self.crash(node, choice, Nodes(0)),
        };
        self.record(node, choice, end, |_| String::new());
    }

    fn peers(&self, node: NodeId, set: Nodes) -> Vec<NodeId> {
        self.world.ids().filter(|id| *id != node && set.has(*id)).collect()
    }

    fn partition(&mut self, node: NodeId, choice: Choice, side: Nodes) {
        let mut groups = [Vec::new(), Vec::new()];
        for id in self.world.ids().filter(|id| self.test.scope.includes(*id)) {
            groups[usize::from(side.has(id))].push(id);
        }
        if !groups.iter().any(Vec::is_empty) {
            self.world.partition(&groups);
            self.record(node, choice, Task::Heal, |_| {
                format!("{:?} and {:?}", groups[0], groups[1])
            });
        }
    }

    fn cut(&mut self, node: NodeId, choice: Choice, direction: Direction, peers: Nodes) {
        let peers = self.peers(node, peers);
        let mut links = Vec::new();
        for &peer in &peers {
            if direction != Direction::Incoming {
                links.push((node, peer));
            }
            if direction != Direction::Outgoing {
                links.push((peer, node));
            }
        }
        // The end of this deviation must not mend a cut of the setup.
        links.retain(|&(from, to)| !self.world.links().at(from, to).cut || self.has_cut(from, to));
        for &(from, to) in &links {
            self.world.cut(from, to);
        }
        let end = if links.is_empty() { Task::Wait } else { Task::Mend(node) };
        self.nodes[node.index()].cuts = links;
        if !peers.is_empty() {
            self.record(node, choice, end, |_| story::list(&peers));
        }
    }

    /// Returns whether a deviation keeps a link cut.
    pub(super) fn has_cut(&self, from: NodeId, to: NodeId) -> bool {
        [from, to].iter().any(|it| self.nodes[it.index()].cuts.contains(&(from, to)))
    }

    fn disconnect(&mut self, node: NodeId, choice: Choice, peers: Nodes) {
        if let Some(&peer) = self.peers(node, peers).first() {
            self.record(node, choice, Task::Wait, |_| peer.to_string());
            self.world.disconnect(node, peer);
        }
    }

    fn crash_between_sends(&mut self, node: NodeId, choice: Choice, kept: u64) {
        let withdrawn = self.world.withdraw(node, kept);
        let mut unsent = Vec::new();
        if let Some(effects) = &mut self.seen.effects {
            unsent.extend(withdrawn.iter().map(|it| (it.to, self.world.describe(*it))));
            effects.remove_sends(node, &unsent);
        }
        self.record(node, choice, Task::Restart(node), |_| {
            if unsent.is_empty() {
                return String::new();
            }
            format!(" {UNSENT} {}", story::list_sends(&unsent))
        });
        self.world.crash_after_sending(node);
    }

    fn crash(&mut self, node: NodeId, choice: Choice, others: Nodes) {
        let moment = if self.world.is_syncing(node) {
            " during its sync, so its latest writes and their messages may be lost"
        } else {
            ""
        };
        self.world.crash_after_sending(node);
        let mut crashed = Vec::new();
        for other in self.peers(node, others) {
            if self.is_running(other) && self.may_fail(other) {
                self.world.crash_after_sending(other);
                crashed.push(other);
            }
        }
        self.record(node, choice, Task::Restart(node), |_| {
            let with = if crashed.is_empty() { "" } else { ", together with " };
            format!("{moment}{with}{}", story::list(&crashed))
        });
        for other in crashed {
            self.schedule(choice.lasts, Task::Restart(other));
        }
    }
}
