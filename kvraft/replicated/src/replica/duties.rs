//! The entries that a server asks for by itself: the switch to format 2, a fencing token, and a
//! higher level.

use super::comparison::Comparison;
use super::machine::Machine;
use super::ops::Op;
use super::service::MachineService;
use kvraft_host::Server;
use kvraft_host::dispatch::Cx;
use labrpc::Instant;
use std::mem::discriminant;
use std::time::Duration;

/// The pause before an entry is asked for again.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// What the program of a server needs.
#[derive(Clone, Copy)]
pub(crate) struct Needs {
    pub format_2: bool,
    pub fencing_token: bool,
}

pub(crate) struct Duties {
    /// When the server has started, in microseconds since 1970.
    time_of_day: u64,
    /// The entry that this leader has proposed and still needs, and when to propose it again.
    proposed: Option<(Op, Instant)>,
    /// Whether the program has asked for its level.
    pub wants_level: bool,
    raise: Raise,
}

/// The call that raises the level.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Raise {
    Idle,
    PausedUntil(Instant),
    UnderWay,
}

impl Duties {
    pub(crate) fn new(time_of_day: u64) -> Self {
        Self { time_of_day, proposed: None, wants_level: false, raise: Raise::Idle }
    }

    /// Proposes what is needed. `term` is that of this server, if it leads and is up to date.
    pub(crate) fn lead<M: Machine>(
        &mut self,
        server: &mut Server<MachineService<M>>,
        cx: &mut Cx<'_, MachineService<M>>,
        term: Option<u64>,
        needs: Needs,
        comparison: &Comparison,
    ) {
        let replica = server.server();
        let op = match (term, replica.service().service().cursors()) {
            (Some(_), None) if needs.format_2 || comparison.does_peer_want_format_2(cx.now) => {
                let knows_format_2 = |id| comparison.has_reported(id, cx.now);
                replica.has_enough_voters(cx.now, knows_format_2).then_some(Op::UseFormat2)
            }
            (Some(term), Some(cursors)) if needs.fencing_token && cursors.term < term => {
                Some(Op::Fence { term, time_of_day: self.time_of_day })
            }
            _ => None,
        };
        let Some(op) = op else {
            self.proposed = None;
            return;
        };
        let is_under_way = |(last, retry_at): &(Op, Instant)| {
            discriminant(last) == discriminant(&op) && cx.now < *retry_at
        };
        if !self.proposed.as_ref().is_some_and(is_under_way) {
            self.proposed = Some((op.clone(), cx.now + RETRY_PAUSE));
            server.propose_own(cx, op);
        }
    }

    /// Returns whether to begin the call that raises the state's level.
    pub(crate) fn take_raise(&mut self, is_needed: bool, now: Instant) -> bool {
        if matches!(self.raise, Raise::PausedUntil(at) if at <= now) {
            self.raise = Raise::Idle;
        }
        let is_due = self.raise == Raise::Idle && is_needed;
        if is_due {
            self.raise = Raise::UnderWay;
        }
        is_due
    }

    /// Notes that this call has ended. Only the state shows whether it has worked.
    pub(crate) fn on_raise_ended(&mut self, now: Instant) {
        self.raise = Raise::PausedUntil(now + RETRY_PAUSE);
    }

    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        let raise = if let Raise::PausedUntil(at) = self.raise { Some(at) } else { None };
        self.proposed.as_ref().map(|(_, at)| *at).into_iter().chain(raise).min()
    }
}
