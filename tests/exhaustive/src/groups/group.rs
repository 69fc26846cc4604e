//! A group: what each entry in its log does.

use super::bounds::{Bounds, MOST_SLOTS, Rule};
use kvraft_store::handover::{Install, Phase, Place};

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) struct Group {
    pub slots: [Slot; MOST_SLOTS],
    /// Grows with each write.
    pub count: u8,
    /// A count after which no forgotten session has written.
    pub dropped: u8,
    /// The number of the client's latest request that was done here, and the count after it.
    session: Option<(u8, u8)>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(crate) struct Slot {
    pub place: Place<u8>,
    /// The group that has got the slot with this number.
    pub owner: u8,
    /// The count of the last owner when it gave the slot away.
    pub moved_at: u8,
    /// A bit for each write that was done.
    pub contents: u8,
}

/// Asks a group to install a slot.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Transfer {
    pub slot: u8,
    pub number: u8,
    pub from: u8,
    pub to: u8,
    count: u8,
    contents: u8,
}

/// Asks a group to do a write.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Request {
    pub to: u8,
    pub seq: u8,
    /// A count that a group had before the request was first sent.
    pub since: u8,
    pub write: u8,
    /// The number of each slot that it writes to. The numbers mean nothing in a client's own session.
    pub numbers: [Option<u8>; MOST_SLOTS],
}

impl Request {
    /// Iterates over the slots and their numbers.
    pub(crate) fn slots(self) -> impl Iterator<Item = (usize, u8)> {
        (0..).zip(self.numbers).filter_map(|(slot, number)| Some((slot, number?)))
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Answer {
    Done,
    /// The slot isn't here. In a gateway's session, the request isn't done, and never will be.
    Moved,
    /// The sender can repeat the request.
    NotYet,
    Superseded,
    Unknown,
}

impl Slot {
    pub(crate) fn is_served(self) -> bool {
        self.place.phase == Some(Phase::Serving)
    }
}

impl Group {
    pub(crate) fn give(&mut self, slot: u8, from: u8, to: u8) -> Transfer {
        let it = &mut self.slots[usize::from(slot)];
        let number = it.place.number + 1;
        (it.place, it.owner) = (Place { number, phase: Some(Phase::Leaving) }, to);
        Transfer { slot, number, from, to, count: self.count, contents: it.contents }
    }

    pub(crate) fn install(&mut self, bounds: Bounds, transfer: Transfer) -> Install {
        let Transfer { slot, number, to, count, contents, .. } = transfer;
        let it = &mut self.slots[usize::from(slot)];
        let install =
            if bounds.has(Rule::InstallOnce) { it.place.on_install(number) } else { Install::New };
        if install == Install::New {
            let place = Place { number, phase: Some(Phase::Serving) };
            *it = Slot { place, owner: to, moved_at: count, contents };
            // A limit for this step would let the next owner take an old session for a new one.
            if bounds.has(Rule::CountOfSlot) {
                self.count = self.count.max(count);
            }
        }
        install
    }

    pub(crate) fn drop_slot(&mut self, confirmed: Transfer) {
        let it = &mut self.slots[usize::from(confirmed.slot)];
        if it.place.may_drop(confirmed.number) {
            (it.place.phase, it.moved_at, it.contents) = (None, 0, 0);
        }
    }

    /// Does writes of other clients, whose sessions displace that of the client.
    pub(crate) fn serve_others(&mut self) {
        self.dropped = self.session.take().map_or(self.dropped, |(_, count)| count);
        self.count += 1;
    }

    /// Returns the answer to a request that must not be done. A leader needs no log entry for it.
    pub(crate) fn known_answer(&self, bounds: Bounds, request: Request) -> Option<Answer> {
        let by_session = match self.session {
            Some((latest, _)) if latest == request.seq => Some(Answer::Done),
            Some((latest, _)) if latest > request.seq => Some(Answer::Superseded),
            None if request.since < self.dropped => Some(Answer::Unknown),
            _ if request.since > self.count && !bounds.has(Rule::CountOfRequest) => {
                Some(Answer::Unknown)
            }
            _ => None,
        };
        let refusal = |(slot, number): (usize, u8)| {
            let it = self.slots[slot];
            if it.is_served() && bounds.once {
                (request.since < it.moved_at && bounds.has(Rule::NewerSession))
                    .then_some(Answer::Unknown)
            } else if it.is_served() && (it.place.number == number || !bounds.has(Rule::SameNumber))
            {
                None
            } else if it.place.number > number || !bounds.has(Rule::HigherNumber) {
                Some(Answer::Moved)
            } else {
                Some(Answer::NotYet)
            }
        };
        let checked = if bounds.has(Rule::AllSlots) { MOST_SLOTS } else { 1 };
        let by_slots = request.slots().take(checked).find_map(refusal);
        if bounds.has(Rule::SessionFirst) {
            by_session.or(by_slots)
        } else {
            by_slots.or(by_session)
        }
    }

    pub(crate) fn write(&mut self, request: Request) {
        for (slot, _) in request.slots() {
            self.slots[slot].contents |= 1 << request.write;
        }
        self.count = self.count.max(request.since) + 1;
        self.session = Some((request.seq, self.count));
    }
}
