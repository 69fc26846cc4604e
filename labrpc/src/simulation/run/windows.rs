//! Gives all messages from or to a node the same fate for a while.

use super::room::Room;
use super::{Run, Task, Violation};
use crate::simulation::case::{Choice, Window};
use crate::world::Arriving;
use crate::{NodeId, Process, SimTime};

/// A window that can still affect messages.
#[derive(Clone, Copy)]
pub(super) struct OpenWindow {
    window: Window,
    pub node: NodeId,
    /// It affects the messages that are due before this time.
    closes: SimTime,
    /// When its last message arrives.
    pub ends: SimTime,
}

impl<P: Process> Run<'_, '_, '_, P> {
    /// Returns whether the first message still arrives now.
    pub(super) fn open_window(
        &mut self,
        choice: Choice,
        window: Window,
        first: Arriving,
    ) -> Result<bool, Violation> {
        let node = window.side.node(first.from, first.to);
        match self.room_for(node) {
            Room::Free => {}
            Room::ByTakeover if choice.takes_over && !first.is_copy => self.make_room(choice)?,
            _ => return Ok(true),
        }
        let now = self.world.now();
        let closes = self.during.end.min(now + choice.lasts);
        let start = if window.fate.is_at_once() { now } else { closes };
        let ends = start + window.first_delay(choice.lasts);
        let open = OpenWindow { window, node, closes, ends };
        self.record(first.to, choice, Task::Wait, |world| world.describe(first));
        self.windows.push(open);
        self.schedule(ends - now, Task::EndWindows);
        Ok(self.apply_window(open, first))
    }

    pub(super) fn apply_window(&mut self, open: OpenWindow, message: Arriving) -> bool {
        let Window { fate, delay, .. } = open.window;
        let at = if fate.is_at_once() { open.ends } else { message.due + delay };
        self.apply(fate.action(), at.since(self.world.now()), message)
    }

    pub(super) fn end_windows(&mut self) {
        let now = self.world.now();
        self.windows.retain(|it| it.ends > now);
    }

    /// Lets later messages pass. Messages that are already delayed stay delayed.
    pub(super) fn close_windows(&mut self) {
        for open in &mut self.windows {
            open.closes = open.closes.min(self.world.now());
            if !open.window.fate.is_at_once() {
                open.ends = open.closes + open.window.delay;
            }
        }
    }

    /// Returns the oldest window that affects this message.
    pub(super) fn window_of(&self, message: Arriving) -> Option<OpenWindow> {
        self.windows.iter().copied().find(|open| {
            open.node == open.window.side.node(message.from, message.to)
                && message.due < open.closes
        })
    }
}
