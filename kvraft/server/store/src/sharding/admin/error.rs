//! Why a plan wasn't changed, for programs and for the command line.

use std::fmt;

/// Why the plan of a store wasn't changed, or isn't known to be changed or fulfilled.
///
/// Programs match on its [kind](Self::kind). Its text is for people, and may change in any version.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Error {
    kind: ErrorKind,
    /// What has gone wrong. It lacks the advice that depends on the reader.
    message: String,
}

/// The kinds of [`Error`]. Groups are named by their numbers in the plan.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ErrorKind {
    /// The cluster is on its own.
    NoGroups,
    /// The group that should take slots is leaving the store.
    GroupLeaves,
    /// A group would exceed its limit for data, or its disks. No slot has moved.
    NoRoom,
    /// The servers that should join know no group, but the plan has this group at their addresses.
    AddressesInUse(u32),
    /// A group that should be given up has a majority.
    HasMajority,
    /// A group that should stay doesn't answer, so no other can be given up.
    #[non_exhaustive]
    GroupDown {
        /// The group that doesn't answer.
        group: u32,
        /// The groups that should be given up.
        lost: Vec<u32>,
    },
    /// An address, a slot, a database, a group or an option is invalid, or the addresses belong to
    /// different stores, or to a server that is too old or no store.
    Invalid,
    /// A server or a majority hasn't answered in time, or another change was faster. The plan may
    /// have changed, and the call can be repeated.
    Unavailable,
    /// The password or the certificates don't fit a server.
    Denied,
    /// The first join lacks the choice whether to split database 0. Nothing has changed.
    NeedsLayout,
    /// A join would take something else from clients. Nothing has changed.
    BreaksClients,
    /// A wait has ended before all slots were served in their places. The moves go on.
    StillMoving,
    /// A later plan undoes the change that was awaited.
    Undone,
    /// A group was given up with its keys, so the change that was awaited lacks them.
    GroupLost,
    /// Any other reason. Later versions may give some of these a kind of their own.
    Other,
}

impl Error {
    /// Creates an error.
    pub fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into() }
    }

    pub(super) fn unavailable(message: String) -> Self {
        Self::new(ErrorKind::Unavailable, message)
    }

    /// Returns what has gone wrong.
    pub fn kind(&self) -> &ErrorKind {
        &self.kind
    }

    /// Returns the text for a user of the program `kvraft`.
    pub fn for_command_line(self) -> String {
        let Self { kind, message } = self;
        match kind {
            ErrorKind::NoGroups => format!("{message}: 'kvraft join' adds a second one"),
            ErrorKind::GroupLeaves => format!("{message}. 'kvraft join' lets it stay"),
            ErrorKind::AddressesInUse(group) => {
                format!("{message}, run 'kvraft leave {group} --lost', and start them again")
            }
            ErrorKind::HasMajority => {
                format!("{message}. Without --lost, it gives its keys to the others")
            }
            ErrorKind::GroupDown { group, lost } => {
                let all: Vec<_> = lost.iter().chain([&group]).map(u32::to_string).collect();
                format!("{message}, as in 'kvraft leave {} --lost'", all.join(","))
            }
            ErrorKind::NeedsLayout => format!(
                "{message}. --whole keeps database 0 in one group, with all commands; --split \
                 spreads it over the groups, with only strings"
            ),
            ErrorKind::BreaksClients => format!("{message}; --force joins nevertheless"),
            _ => message,
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let advice = match self.kind {
            ErrorKind::NoGroups => ": a join adds a second one",
            ErrorKind::GroupLeaves => ". Another join lets it stay",
            ErrorKind::AddressesInUse(_) => ", give that group up, and start them again",
            ErrorKind::HasMajority => ". Admin::leave gives its keys to the others",
            ErrorKind::NeedsLayout => ". Choose `whole` or `split` for the join",
            ErrorKind::BreaksClients => "; with `force`, it joins nevertheless",
            _ => "",
        };
        write!(f, "{}{advice}", self.message)
    }
}

impl std::error::Error for Error {}

/// Makes an error of the kind [`Other`](ErrorKind::Other), for example of a failed
/// [survey](super::Admin::survey).
impl From<String> for Error {
    fn from(message: String) -> Self {
        Self::new(ErrorKind::Other, message)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_command_line_is_told_about_commands() {
        let kinds = [
            (ErrorKind::NoGroups, "'kvraft join'"),
            (ErrorKind::GroupLeaves, "'kvraft join'"),
            (ErrorKind::AddressesInUse(2), "'kvraft leave 2 --lost'"),
            (ErrorKind::HasMajority, "Without --lost"),
            (ErrorKind::NeedsLayout, "--whole"),
            (ErrorKind::BreaksClients, "--force"),
            (ErrorKind::GroupDown { group: 2, lost: vec![1, 3] }, "'kvraft leave 1,3,2 --lost'"),
        ];
        for (kind, advice) in kinds {
            let error = Error::new(kind, "it failed");
            let text = error.to_string();
            assert!(!text.contains("kvraft") && !text.contains("--"), "{text}");
            assert!(error.for_command_line().contains(advice), "{advice}");
        }
    }
}
