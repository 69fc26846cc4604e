//! A command in two forms, of which the leader chooses one.

use super::calls::{Call, Mode};
use super::{Command, Response};
use kvraft_engine::Envelope;
use serde::{Deserialize, Serialize};

/// A call that can take the place of the commands after it.
///
/// Some commands of Redis have a plain form that is right only while the store has no collections.
/// A server that lags can't know that, and a call would raise the level of a cluster that uses
/// nothing new. So the server sends both: the offer, and then the plain form.
///
/// - A leader whose disk lacks the [level](super::calls::LEVEL) of calls has no collection in its
///   log. It logs the request as it is. To a replica of any version, the offer is a read of no
///   keys.
/// - Any other leader *accepts* the offer: it runs the request on a draft, with the call in place
///   of the plain form. The response to the offer is then that of the call.
///
/// A leader without an executor never accepts. If it has collections, it refuses the request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CallOffer {
    /// What the leader may run.
    pub call: Call,
    /// How many commands the plain form has.
    pub replaces: usize,
}

impl CallOffer {
    /// Fills the place of a command that hasn't run, because the offer was accepted.
    pub const REPLACED: Response = Response::Stored;

    /// Returns whether this response to an offer is that of its call. Otherwise it is a page of no
    /// keys, or a failure.
    pub fn is_accepted(response: &Response) -> bool {
        matches!(response, Response::Value(Some(_)))
    }

    /// Returns the command that carries the offer.
    pub fn into_command(self) -> Command {
        Command::from(Envelope::new(Envelope::OFFER, &self))
    }

    /// Returns the offer that a command carries, if it carries one.
    #[inline]
    pub fn from_command(command: &Command) -> Option<Self> {
        let envelope = Envelope::try_from(command).ok()?;
        if envelope.kind == Envelope::OFFER { envelope.open().ok() } else { None }
    }

    /// Returns whether a command offers a call for a single key, which the plain form names too.
    #[inline]
    pub fn is_for_one_key(command: &Command) -> bool {
        Self::from_command(command).is_some_and(|offer| offer.call.mode != Mode::ReadAnyKey)
    }

    /// Returns whether a command is an offer, or contains one.
    #[inline]
    pub(super) fn is_in(command: &Command) -> bool {
        let commands = match command {
            Command::All(commands) | Command::When { then: commands, .. } => commands,
            Command::Scan { .. } => return Self::from_command(command).is_some(),
            _ => return false,
        };
        // Every request passes here, so the usual commands must cost no call.
        commands.iter().any(|inner| {
            matches!(inner, Command::Scan { .. } | Command::All(_) | Command::When { .. })
                && Self::is_in(inner)
        })
    }
}
