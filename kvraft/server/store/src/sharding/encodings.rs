//! Meanings that are encoded in other values of the messages between groups, because released
//! servers know no others.

use crate::group::{GroupOp, Plan, Refusal, Route};
use crate::sharding::message::{Answer, Ask, Request};
use crate::{Command, Response};
use kvraft::rsm::{ClientId, Seq};
use kvraft_engine::{Envelope, NoAnswer, OnceOp, SessionId};

/// The id of the requests for surveys. No RPC has it.
pub(super) const SURVEY: u64 = 0;

/// The id of the questions whether another server reaches a group that is silent here. No RPC has
/// it.
pub(super) const SECOND_OPINION: u64 = 1;

/// The answer of a server that doesn't take a request now. The sender repeats it.
pub(super) const TRY_AGAIN: Answer = Answer::None(NoAnswer::NoMajority);

/// Follows the reply to a survey, with the same id, while the group does long work. Earlier versions
/// take it for a sign that the link makes progress.
pub(super) const GROUP_IS_BUSY: Answer = Answer::Done(Response::Stored);

/// Returns an operation that shows whether a group has a majority. Any group can do it at any time.
pub(super) fn ping(plan: Plan) -> GroupOp {
    GroupOp::Adopt(plan)
}

/// Returns a read that shows whether a group has a majority. It names no slot, so no group refuses
/// it.
pub(super) fn empty_read() -> GroupOp {
    let route = Route { slots: Vec::new(), own_since: None };
    GroupOp::Client { route, command: Command::All(Vec::new()) }
}

/// Returns the request that withdraws the RPC with this id. It has no reply. Versions up to 0.6.0
/// reply with [`TRY_AGAIN`], which matches no RPC.
pub(super) fn withdrawal(id: u64) -> Request {
    let session = SessionId { client: ClientId::new(id), since: 0 };
    let op = Envelope::new(Envelope::WITHDRAWAL, &id).into();
    Request { id: SECOND_OPINION, to: None, ask: Ask::Do(OnceOp { session, seq: Seq::new(1), op }) }
}

/// Returns the id of the RPC that a request withdraws, if it is a withdrawal.
#[inline]
pub fn as_withdrawal(request: &Request) -> Option<u64> {
    let Request { id: SECOND_OPINION, ask: Ask::Do(op), .. } = request else { return None };
    Envelope::try_from(&op.op).ok().filter(|it| it.kind == Envelope::WITHDRAWAL)?.open().ok()
}

/// What an [`Answer`] says about an operation.
#[derive(Debug)]
pub(super) enum Outcome {
    Done(Response),
    Refused(Refusal),
    /// The group has no room, and responds with this failure.
    Full(Response),
    /// The operation may have been done, or may still be done.
    Unknown(NoAnswer),
    /// The slots are elsewhere by now, and the operation can go there: it only reads, or no copy of
    /// it has left.
    Misrouted,
    /// The server knows no group, and may be loading its data.
    NoGroup,
}

impl Outcome {
    /// Decodes an answer. Returns `None` if it comes from another group, or isn't about an
    /// operation.
    pub(crate) fn of(answer: Answer) -> Option<Self> {
        match answer {
            Answer::Done(response) => Some(Self::Done(response)),
            Answer::Refused(it) => Some(Refusal::of(&it).map_or(Self::Full(it), Self::Refused)),
            Answer::None(why) => Some(Self::Unknown(why)),
            Answer::NoGroup => Some(Self::NoGroup),
            Answer::OtherGroup
            | Answer::Survey(_)
            | Answer::Reached(_)
            | Answer::Sizes(_)
            | Answer::Busy => None,
        }
    }
}
