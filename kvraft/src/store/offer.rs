//! A command in two forms, of which the leader chooses one.

use super::Command;
use super::calls::Call;
use crate::rsm::internal::Envelope;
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
/// - Any other leader runs the request on a draft, with the call in place of the plain form. The
///   response to the offer is then that of the call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Offer {
    /// What the leader may run.
    pub call: Call,
    /// How many commands the plain form has.
    pub replaces: usize,
}

impl Offer {
    /// Returns the command that carries the offer.
    pub fn into_command(self) -> Command {
        Envelope::new(Envelope::OFFER, &self).into_command()
    }

    /// Returns the offer that a command carries, if it carries one.
    #[inline]
    pub fn from_command(command: &Command) -> Option<Self> {
        let envelope = Envelope::from_command(command)?;
        if envelope.kind == Envelope::OFFER { envelope.open().ok() } else { None }
    }

    /// Returns whether a command carries an offer.
    #[inline]
    pub fn is_one(command: &Command) -> bool {
        Self::from_command(command).is_some()
    }

    /// Returns whether a command is an offer, or contains one.
    #[inline]
    pub(super) fn is_in(command: &Command) -> bool {
        match command {
            Command::All(commands) | Command::When { then: commands, .. } => {
                commands.iter().any(Self::is_in)
            }
            _ => Self::is_one(command),
        }
    }
}
