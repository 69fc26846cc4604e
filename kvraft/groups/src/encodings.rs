//! Meanings that are encoded in other values of the messages between groups, because released servers know no others.

use crate::message::Answer;
use kvraft::rsm::NoAnswer;
use kvraft::store::Response;
use kvraft::store::group::{GroupOp, Plan, Refusal};

/// The id of the requests for surveys. No call has it.
pub(super) const SURVEY: u64 = 0;

/// The answer of a server that doesn't take a request now. The sender repeats it.
pub(super) const TRY_AGAIN: Answer = Answer::None(NoAnswer::NoMajority);

/// Returns an operation that shows whether a group has a majority. Any group can do it at any time.
pub(super) fn ping(plan: Plan) -> GroupOp {
    GroupOp::Adopt(plan)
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
    /// The server knows no group, and may be loading its data.
    NoGroup,
}

impl Outcome {
    /// Decodes an answer. Returns `None` if it comes from another group, or isn't about an operation.
    pub fn of(answer: Answer) -> Option<Self> {
        match answer {
            Answer::Done(response) => Some(Self::Done(response)),
            Answer::Refused(it) => Some(Refusal::of(&it).map_or(Self::Full(it), Self::Refused)),
            Answer::None(why) => Some(Self::Unknown(why)),
            Answer::NoGroup => Some(Self::NoGroup),
            Answer::OtherGroup | Answer::Survey(_) | Answer::Reached(_) => None,
        }
    }
}
