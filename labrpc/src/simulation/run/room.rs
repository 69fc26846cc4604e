//! Keeps the faulty nodes within `max_faulty`, and lets a fault end the earlier ones.

use super::{Run, Task};
use crate::simulation::case::Choice;
use crate::simulation::outcome::Violation;
use crate::simulation::story::{self, DEVIATION};
use crate::{NodeId, Process, SimTime};
use std::cmp::Reverse;
use std::time::Duration;

/// Whether a node may fail now.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Room {
    Free,
    /// Only with a fault that ends the earlier ones.
    ByTakeover,
    None,
}

/// A deviation whose note must change if it ends early.
pub(super) struct NotedFault {
    pub choice: Choice,
    /// See [`story::describe`].
    pub object: String,
    pub since: SimTime,
    /// The length that its note names.
    pub lasts: Duration,
}

impl<P: Process> Run<'_, '_, '_, P> {
    pub(super) fn may_deviate(&self) -> bool {
        self.during.contains(&self.world.now()) && !self.is_making_room
    }

    /// Returns whether this node may fail beside those that have failed already.
    pub(super) fn may_fail(&self, node: NodeId) -> bool {
        self.room_for(node) == Room::Free
    }

    #[inline]
    pub(super) fn room_for(&self, node: NodeId) -> Room {
        if !self.test.scope.includes(node) || !self.may_deviate() {
            return Room::None;
        }
        let Some(most) = self.test.scope.max_faulty else { return Room::Free };
        let (mut lasting, mut ending) = (0, 0);
        for other in self.world.ids().filter(|it| *it != node) {
            if self.has_endless_fault(other) || self.must_recover(other) {
                lasting += 1;
            } else if self.has_fault(other) {
                ending += 1;
            }
        }
        if lasting + ending < most {
            Room::Free
        } else if lasting < most {
            Room::ByTakeover
        } else {
            Room::None
        }
    }

    pub(super) fn is_running(&self, node: NodeId) -> bool {
        self.world.node(node).is_some() && !self.world.is_paused(node)
    }

    /// Returns whether a node has a fault that no deviation has caused, and so none ends.
    pub(super) fn has_endless_fault(&self, node: NodeId) -> bool {
        let is_planned = |end| self.tasks.iter().any(|&Reverse((_, task))| task == end);
        if self.world.links().is_isolated(node) && !is_planned(Task::Rejoin(node)) {
            return true;
        }
        let ends = [Task::Restart(node), Task::Resume(node), Task::EndStall(node)];
        !self.is_running(node) && !ends.into_iter().any(is_planned)
    }

    fn has_fault(&self, node: NodeId) -> bool {
        let has_cuts = !self.nodes[node.index()].cuts.is_empty();
        let has_window =
            self.windows.iter().any(|it| it.node == node && it.ends > self.world.now());
        has_cuts || has_window || !self.is_running(node) || self.world.links().is_isolated(node)
    }

    /// Ends the earlier faults before this one begins, so that no property sees both.
    pub(super) fn make_room(&mut self, choice: Choice) -> Result<(), Violation> {
        // A property can fail at one of the restarts, and its case needs this choice.
        self.add_to_case(choice);
        self.is_making_room = true;
        for task in self.take_fault_ends() {
            if let Err(violation) = self.perform(task) {
                if self.world.trace().is_on() {
                    let text = format!("the earlier faults have ended for \"{choice}\"");
                    self.world.annotate(choice.point.node(), DEVIATION, text);
                }
                return Err(violation);
            }
        }
        self.is_making_room = false;
        Ok(())
    }

    /// Closes the windows, and returns the tasks that end the faults of nodes and links.
    pub(super) fn take_fault_ends(&mut self) -> Vec<Task> {
        let mut ends = Vec::new();
        self.tasks.retain(|&Reverse((_, task))| {
            if task.ends_fault() {
                ends.push(task);
            }
            !task.ends_fault()
        });
        ends.sort_unstable();
        self.close_windows();
        for NotedFault { choice, object, since, lasts } in std::mem::take(&mut self.noted) {
            let lasted = self.world.now().since(since);
            if lasted < lasts {
                let [old, new] = [lasts, lasted].map(|it| story::describe(choice, &object, it));
                self.world.reword(since, &old, &new);
            }
        }
        ends
    }
}
