//! The Redis commands of the key/value store.
//!
//! `types` adds collections, Lua and pub/sub. Apart from that, each module uses only modules below it:
//!
//! | module | contents |
//! |---|---|
//! | `inspector` | refuses the commands for keys, for a service of your own |
//! | [`connection`] | finds one client's requests in the table of all commands, and runs those that need no store |
//! | `batch` | takes the commands that a client has sent together to the store, in as few rounds as possible |
//! | `transaction`, `watched` | the commands since `MULTI`, and the keys that a client watches |
//! | `mailbox` | messages for a client, and the answers to its blocking commands |
//! | `commands` | what each command sends to the store |
//! | `answer` | makes the answers from the responses of the store |
//! | `shared`, [`cursors`] | what all connections of a server share, such as the cursors of `SCAN` |
//! | `scripts` | recognises the Lua scripts of lock libraries |
//! | `meaning`, [`glob`] | responses that mean something else than they say, and the patterns of `SCAN` |

mod answer;
mod batch;
mod commands;
pub mod connection;
pub mod cursors;
pub(crate) mod inspector;
mod mailbox;
mod meaning;
mod scripts;
pub(crate) mod shared;
mod transaction;
#[cfg_attr(not(feature = "types"), path = "redis/no_types.rs")]
pub(crate) mod types;
mod watched;

/// Patterns such as `user:*`, as in the commands SCAN and CONFIG GET.
pub mod glob {
    #[doc(inline)]
    pub use replicated::resp::glob::Pattern;
}

// The parser counts the size of a command as the store does.
const _: () = assert!(replicated::resp::OVERHEAD == kvraft::store::OVERHEAD);
