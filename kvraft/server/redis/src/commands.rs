//! The entries of the command table, each beside the functions that it names.

pub(crate) mod arguments;
#[cfg(feature = "types")]
mod collections;
mod expiry;
mod keys;
mod messages;
mod put_back;
mod scripts;
mod server;
mod strings;
mod transactions;

use crate::entry::Entry;

/// Some commands, and the group in which `redis-cli` shows them.
pub(crate) type Group = (&'static str, &'static [Entry]);

const CORE: &[Group] = &[
    ("string", strings::COMMANDS),
    ("generic", keys::COMMANDS),
    ("generic", expiry::COMMANDS),
    ("generic", put_back::COMMANDS),
    ("transactions", transactions::COMMANDS),
    ("scripting", scripts::COMMANDS),
    ("pubsub", messages::COMMANDS),
    ("connection", server::CONNECTION_COMMANDS),
    ("server", server::SERVER_COMMANDS),
];

/// All commands.
pub(crate) const GROUPS: &[&[Group]] = &[
    CORE,
    #[cfg(feature = "types")]
    collections::GROUPS,
];
