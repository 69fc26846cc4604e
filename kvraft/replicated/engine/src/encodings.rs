//! Meanings that are encoded in spare values of older types.
//!
//! Users match [`PartMessage`] and `Response` completely, and a server closes the connection at a
//! message that it can't decode. So these types get no variants. Only this module and its
//! namesake in `kvraft-store` know which of their values stand for something else. The types of the
//! meanings stand beside the code that uses them.
//!
//! **This list is closed.** A new message, command or response is a new kind of [`Envelope`].
//!
//! | meaning | encoding |
//! |---|---|
//! | an [`Envelope`] as a message | a part of the set `u64::MAX - 2`, whose number is the kind |
//! | [`PeerMessage::Level`] | a part of the set `u64::MAX` |
//! | [`Control`] | a part of the set `u64::MAX - 1` |
//! | a [`ChangeRequest`] among a gateway's recorded calls | the variant after those of `GatewayCall` |
//! | [`ExecutionResults`], `Gateway::shorten_log`, `step_down`, `share_capacity`, `expire_writes`, a `StallCall` and a `TimeCall` among them | the seven variants after that |
//! | a part or a state with collections; the rest of a server's memory | [`NO_NUMBER`] comes first |
//! | [`SessionId::OWN`] | client 0, since `u64::MAX` |
//! | `NoAnswer::UNDECODABLE` | `Superseded`, which the latest operation of a session never is |

use crate::levels::Notice;
use crate::server::{CatchUpNotice, Control, PeerMessage};
use crate::{ChangeRequest, Envelope, ExecutionResults};
use crate::{ClientId, NoAnswer, PartMessage, SessionId};
use labgob::internal::decode_long_prefix;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;

/// The set of the parts that contain a [`Notice`]. Earlier versions ignore parts that they haven't
/// asked for.
const NOTICES: u64 = u64::MAX;

/// The number of the part in which a leader asks. Other notices have 0.
const FROM_LEADER: u32 = 1;

/// The set of the parts that contain a [`Control`].
const CONTROLS: u64 = u64::MAX - 1;

/// The set of the parts that contain an [`Envelope`].
const ENVELOPES: u64 = u64::MAX - 2;

const CHANGE_CALL: u8 = 6;
const EXECUTION_CALL: u8 = 7;
pub(crate) const SHORTEN_CALL: u8 = 8;
pub(crate) const STEP_DOWN_CALL: u8 = 9;
pub(crate) const CAPACITY_CALL: u8 = 10;
pub(crate) const EXPIRE_CALL: u8 = 11;
pub(crate) const STALL_CALL: u8 = 12;
pub(crate) const TIME_CALL: u8 = 13;

pub(crate) use labgob::internal::NO_NUMBER;

impl<O: Serialize + DeserializeOwned, T: Serialize + DeserializeOwned> ExecutionResults<O, T> {
    pub(crate) fn write_call(&self, calls: &mut Vec<u8>) {
        calls.push(EXECUTION_CALL);
        labgob::encode_into(self, calls);
    }

    /// Returns the first call and the rest, if it ends an execution.
    pub(crate) fn read_call(calls: &[u8]) -> Option<(Self, &[u8])> {
        decode_long_prefix(calls.strip_prefix(&[EXECUTION_CALL])?).ok()
    }
}

impl ChangeRequest {
    #[inline]
    pub(crate) fn write_call(&self, token: u64, calls: &mut Vec<u8>) {
        calls.push(CHANGE_CALL);
        labgob::encode_into(&(token, self), calls);
    }

    /// Returns the first call and the rest, if it requests a change.
    #[inline]
    pub(crate) fn read_call(calls: &[u8]) -> Option<((u64, Self), &[u8])> {
        labgob::decode_prefix(calls.strip_prefix(&[CHANGE_CALL])?).ok()
    }
}

impl Envelope {
    fn describe(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.kind, self.open::<u64>(), self.open::<CatchUpNotice>()) {
            (Self::BUSY, ..) => f.write_str("Busy"),
            (Self::ROLL_CALL, ..) => f.write_str("RollCall"),
            (Self::WANTED, ..) => f.write_str("Wanted"),
            (Self::CLOCK, ..) => f.write_str("Clock"),
            (Self::CAPACITY, Ok(bytes), _) => write!(f, "Capacity({bytes})"),
            (Self::CATCH_UP, _, Ok(notice)) => write!(f, "{notice:?}"),
            (Self::REPORT, ..) => write!(f, "ProgramReport({:?})", self.body),
            _ => write!(f, "{self:?}"),
        }
    }

    /// Returns the message that carries this envelope to another server.
    pub fn into_message(self) -> PartMessage {
        PartMessage::Part { set: ENVELOPES, number: self.kind, part: Some(self.body) }
    }

    /// Returns the envelope that a message carries, if it carries one.
    pub fn from_message(message: &PartMessage) -> Option<Self> {
        let PartMessage::Part { set: ENVELOPES, number, part: Some(body) } = message else {
            return None;
        };
        Some(Self { kind: *number, body: body.clone() })
    }
}

impl PartMessage {
    pub(crate) fn from_control(message: &Control) -> Self {
        Self::Part { set: CONTROLS, number: 0, part: Some(labgob::encode(message).into()) }
    }

    #[inline]
    pub(crate) fn control(&self) -> Option<Control> {
        let Self::Part { set: CONTROLS, part: Some(bytes), .. } = self else { return None };
        labgob::decode(bytes).ok()
    }

    pub(crate) fn from_notice(notice: &Notice, is_leaders_question: bool) -> Self {
        let number = if is_leaders_question { FROM_LEADER } else { 0 };
        Self::Part { set: NOTICES, number, part: Some(labgob::encode(notice).into()) }
    }

    /// Returns whether a leader asks a server for its level. Its appends leave before the sync, and
    /// must not overtake that.
    pub(crate) fn is_leaders_question(&self) -> bool {
        matches!(self, Self::Part { set: NOTICES, number: FROM_LEADER, .. })
    }

    /// Returns whether the message depends on no write. A leader whose disk hangs needs these to
    /// hand over. A report waits, so that no such server is chosen to lead.
    pub(crate) fn may_leave(&self) -> bool {
        match self {
            Self::Part { set: NOTICES, .. } => true,
            Self::Part { set: ENVELOPES, number, .. } => {
                matches!(
                    *number,
                    Envelope::BUSY | Envelope::ROLL_CALL | Envelope::WANTED | Envelope::CLOCK
                )
            }
            _ => self
                .control()
                .is_some_and(|it| !matches!(it, Control::Report(_) | Control::Offer(..))),
        }
    }

    pub(crate) fn decode(self) -> PeerMessage {
        if let Self::Part { set: NOTICES, part: Some(bytes), .. } = &self
            && let Ok(notice) = labgob::decode(bytes)
        {
            return PeerMessage::Level(notice);
        }
        if let Some(envelope) = Envelope::from_message(&self) {
            return PeerMessage::Envelope(envelope);
        }
        PeerMessage::Snapshot(self)
    }
}

/// Shows what a message means, and not its encoding.
impl fmt::Debug for PartMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(control) = self.control() {
            return control.fmt(f);
        }
        if matches!(self, Self::Part { set: NOTICES | ENVELOPES, .. }) {
            match self.clone().decode() {
                PeerMessage::Level(notice) => return notice.fmt(f),
                PeerMessage::Envelope(envelope) => return envelope.describe(f),
                PeerMessage::Snapshot(_) => {}
            }
        }
        match self {
            Self::Fetch { set, number } => {
                f.debug_struct("Fetch").field("set", set).field("number", number).finish()
            }
            Self::Part { set, number, part } => {
                let mut text = f.debug_struct("Part");
                text.field("set", set).field("number", number).field("part", part).finish()
            }
            Self::Wanted(index) => f.debug_tuple("Wanted").field(index).finish(),
            Self::Offer(last, parts) => f.debug_tuple("Offer").field(last).field(parts).finish(),
        }
    }
}

impl NoAnswer {
    /// The outcome of [`Gateway::start`](crate::Gateway::start) if the operation is done, but
    /// its reply [can't be decoded](crate::Hosted::checks_encoding). It has the value of
    /// `Superseded`, which only [`start_once`](crate::Gateway::start_once) gets otherwise.
    pub const UNDECODABLE: Self = Self::Superseded;
}

impl SessionId {
    /// The session of the operations that a service itself proposes. They may be done twice, and
    /// nothing remembers them.
    pub(crate) const OWN: Self = Self { client: ClientId::new(0), since: u64::MAX };
}
