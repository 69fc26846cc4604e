//! Takes a [pinned](Pin) write to its group, and never to another one.
//!
//! Only that group's own refusal tells the client to turn elsewhere, whatever this server knows:
//!
//! 1. A does an append, and its reply is lost. The slot moves to B.
//! 2. The client repeats the append here. This server has sent no copy, and knows of the move.
//! 3. If it named B, the append would be done twice.

use super::encodings::Outcome;
use super::failure_detector::FailureDetector;
use super::router::slot_of_command;
use super::rpcs::Rpcs;
use super::view::View;
use crate::group::{GroupId, GroupOp, Refusal, Route, UNANSWERED, Whereabouts};
use crate::handover::Phase;
use crate::{Command, Response, Store};
use crate::{Pin, PinRefusal};
use kvraft::rsm;
use kvraft_engine::{Finished, Hosted, NoAnswer, Once, OnceOp};
use std::collections::VecDeque;

/// What the client gets.
type Ending = Result<rsm::Outcome<Response>, NoAnswer>;

/// The pinned writes under way.
#[derive(Default)]
pub(super) struct Pins {
    /// By the session of the gateway.
    ways: Vec<Option<Way>>,
}

/// What repeats a write until its group answers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Way {
    Gateway,
    Rpc(u64),
}

/// Where a pinned write goes.
pub(super) enum Destination {
    /// This server's own group, which serves the slot. This usual case needs no RPC.
    Home(OnceOp<Command>),
    /// Another group, or one that may still wait for the slot.
    Group(GroupId, OnceOp<Command>),
    /// This server answers it.
    Client(Ending),
}

impl Destination {
    /// Adds the route to a write, in a store with groups. `replica` is that of this server.
    pub(crate) fn of(
        pin: Pin,
        mut write: OnceOp<Command>,
        replica: &Once<Store>,
        view: &View,
        detector: &FailureDetector,
    ) -> Self {
        let own = replica.service().membership().expect("the store has groups");
        let group = pin.group.unwrap_or(own.me());
        let Some(slot) = slot_of_command(&write.op) else { return PinRefusal::NotSent.into() };
        if pin.number > 0 && pin.slot != slot {
            return PinRefusal::WrongSlot(slot).into();
        }
        // A cluster that has joined another one never gets the number 0, so its leader would say
        // "not yet" for ever. This replica has all that the cluster did before.
        let here = *own.slots().get(slot);
        if group == own.me() && pin.number == 0 && here == Whereabouts::default() {
            return match (replica.known_result(&write), view.route(slot)) {
                (Some(result), _) => Self::Client(result.map(rsm::Outcome::Done)),
                (None, Some((number, owner))) => {
                    PinRefusal::Moved(slot..slot + 1, number, owner).into()
                }
                (None, None) => PinRefusal::NotSent.into(),
            };
        }
        let is_on_way_from =
            |other| view.route(slot) == Some((pin.number, group)) && view.depends_on(slot, other);
        let is_stuck = detector.groups().any(|silent| silent == group || is_on_way_from(silent));
        if is_stuck || view.is_far_ahead(write.session) {
            return PinRefusal::NotSent.into();
        }
        let route = Route { slots: vec![(slot, pin.number)], own_since: None };
        write.op = GroupOp::Client { route, command: write.op }.into();
        if here.is(Phase::Serving) && (here.place.number, own.me()) == (pin.number, group) {
            Self::Home(write)
        } else {
            Self::Group(group, write)
        }
    }
}

impl From<PinRefusal> for Destination {
    fn from(refusal: PinRefusal) -> Self {
        Self::Client(Ok(rsm::Outcome::Refused(refusal.into())))
    }
}

impl Pins {
    pub(crate) fn add(&mut self, session: usize, way: Way) {
        if self.ways.len() <= session {
            self.ways.resize(session + 1, None);
        }
        self.ways[session] = Some(way);
    }

    /// Stops waiting for the write of a session. Returns whether there was one.
    pub(crate) fn cancel(&mut self, rpcs: &mut Rpcs, session: usize) -> bool {
        let way = self.ways.get_mut(session).and_then(Option::take);
        if let Some(Way::Rpc(id)) = way {
            rpcs.cancel(id);
        }
        way.is_some()
    }

    /// Returns the RPC of a session's write, if it has one.
    pub(crate) fn rpc(&self, session: usize) -> Option<u64> {
        if let Some(Some(Way::Rpc(id))) = self.ways.get(session) { Some(*id) } else { None }
    }

    /// Gives up the writes with RPCs. The gateway gives up its own.
    pub(crate) fn expire(&mut self, rpcs: &mut Rpcs, finished: &mut VecDeque<Finished<Response>>) {
        for (session, way) in self.ways.iter_mut().enumerate() {
            if let Some(Way::Rpc(id)) = *way {
                *way = None;
                rpcs.cancel(id);
                finished.push_back((session, Err(NoAnswer::NoMajority)));
            }
        }
    }

    /// Returns whether a session has a pinned write on this way.
    #[inline]
    pub(crate) fn awaits(&self, session: usize, way: Way) -> bool {
        self.ways.get(session) == Some(&Some(way))
    }

    /// Ends a write that is [awaited](Self::awaits).
    pub(crate) fn finish(&mut self, session: usize, outcome: Outcome, was_sent: bool) -> Ending {
        self.ways[session] = None;
        let refusal = match outcome {
            Outcome::Done(it) if it != UNANSWERED => return Ok(rsm::Outcome::Done(it)),
            Outcome::Full(it) if it != UNANSWERED => it,
            Outcome::Refused(Refusal::Moved(mut routes)) => {
                let (slots, number, owner) = routes.pop().ok_or(NoAnswer::NoMajority)?;
                PinRefusal::Moved(slots, number, owner).into()
            }
            _ if !was_sent => PinRefusal::NotSent.into(),
            Outcome::Unknown(why) => return Err(why),
            _ => return Err(NoAnswer::NoMajority),
        };
        Ok(rsm::Outcome::Refused(refusal))
    }
}
