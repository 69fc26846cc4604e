//! A write that its client has *pinned* to one group, on its way from a connection to the router.
//! Neither of these types leaves its server.

use super::GroupId;
use crate::{Command, Response};
use kvraft_engine::Envelope;
use kvraft_engine::slots::Slot;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// The only place where a write may be done.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pin {
    /// `None` for the cluster of this server, which the client knows from before the first join.
    pub group: Option<GroupId>,
    /// The slot of the command. It doesn't matter with the number 0, under which the first group
    /// has all slots.
    pub slot: Slot,
    /// The number under which the group must serve the slot.
    pub number: u64,
}

impl Pin {
    /// Returns a command that carries the pin.
    pub fn attach(self, command: Command) -> Command {
        Command::All(vec![Envelope::new(Envelope::PIN, &self).into(), command])
    }

    /// Undoes [`attach`](Self::attach). Returns `None` for any other command.
    pub fn detach(command: &mut Command) -> Option<Self> {
        let Command::All(both) = command else { return None };
        let [first, _] = &both[..] else { return None };
        let envelope = Envelope::try_from(first).ok().filter(|it| it.kind == Envelope::PIN)?;
        let pin = envelope.open().ok()?;
        *command = both.pop()?;
        Some(pin)
    }
}

/// Why a pinned write isn't done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PinRefusal {
    /// The group has done no copy, and never will. These slots have this number and this owner.
    Moved(Range<Slot>, u64, GroupId),
    /// The command has this slot, so no copy is ever done.
    WrongSlot(Slot),
    /// This copy hasn't left the server. That says nothing about other copies.
    NotSent,
}

impl PinRefusal {
    /// Returns the refusal that a response carries, if it carries one.
    pub fn of(response: &Response) -> Option<Self> {
        Envelope::try_from(response).ok().filter(|it| it.kind == Envelope::PIN)?.open().ok()
    }
}

impl From<PinRefusal> for Response {
    fn from(refusal: PinRefusal) -> Self {
        Envelope::new(Envelope::PIN, &refusal).into()
    }
}

/// Returns the route of some slots as clients get it, such as `0-8191 3 g5f2c`.
pub fn describe_route(slots: Range<Slot>, number: u64, owner: GroupId) -> String {
    format!("{}-{} {number} {owner}", slots.start, slots.end.saturating_sub(1))
}
