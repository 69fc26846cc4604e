//! The key/value store: maps keys to values, both of them bytes.
//!
//! The store doesn't handle servers, terms or retries: [the engine](kvraft_engine) does. But the
//! store holds the [`Sessions`], the record of each client's latest command, because they must be
//! in the same snapshot as the data.
//!
//! # Limits
//!
//! Raft sends a snapshot as one message, which can't be longer than [`labgob::LENGTH_LIMIT`]. So
//! the store refuses a command that would exceed one of these limits, with a [`Failure`]:
//!
//! | limit | applies to |
//! |---|---|
//! | [`MAX_KEY`], [`MAX_VALUE`] | a key and a value, also after an append |
//! | [`MAX_STATE`] | the whole store |
//! | [`MAX_COMMAND`] | the commands in an [`All`](Command::All), and the responses to them |
//! | [`MAX_SESSIONS`] | the responses that the store remembers; checked only if a new response is long |
//! | [`MAX_PAGE`] | the response to a [`Scan`](Command::Scan), which is cut short instead |
//!
//! All replicas apply the same commands and must refuse the same ones. So the limits are constants,
//! and a refusal depends on nothing but the log. The program `kvraft` goes beyond them: its leader
//! runs larger commands itself, and logs their effects (`large.rs`).
//!
//! [`Store::large`] has no [`MAX_STATE`], because its snapshots are saved and sent in parts. The
//! values can change meanwhile: the store keeps each old value until its part has been made
//! (`values/frozen.rs`). `snapshot.rs` has the format.

mod calendar;
pub mod calls;
mod clock;
mod command;
mod databases;
mod driver;
mod encodings;
pub mod group;
pub mod handover;
pub mod large;
mod limited;
mod offer;
mod policy;
mod properties;
pub mod recorded;
mod response;
mod rows;
mod service;
pub mod sharding;
mod sizes;
mod snapshot;
mod turns;
mod values;

use kvraft::rsm::Sessions;
use serde::{Deserialize, Serialize};
use std::time::Duration;

pub use clock::{counting_from, counts_from};
pub use command::{Command, Existing, Expires, OldDeadline, TimeOfDay};
pub use databases::DATABASES;
pub use group::op::{IndexProgress, Receipt, Walked, limit_for_moves};
pub use group::pin::{Pin, PinRefusal, describe_route};
pub use limited::DatabaseLimit;
pub use policy::Policy;
pub use properties::{Access, MAX_DELETION, Walk};
pub use response::{Failure, Response};
pub use turns::ask_for_turn;
pub use values::{SlotSize, Values};

/// The largest length of a key: 64 KiB.
pub const MAX_KEY: usize = 64 << 10;

/// The largest length of a value: 8 MiB.
pub const MAX_VALUE: usize = 8 << 20;

/// The largest [size](Command::size) of the commands in an [`All`](Command::All), and of the
/// responses to them: 16 MiB.
pub const MAX_COMMAND: usize = 16 << 20;

/// The largest size of the store: 48 MiB of keys and values, where each key counts as
/// [`OVERHEAD`] bytes more.
pub const MAX_STATE: usize = 48 << 20;

/// The largest size of the sessions after a command with a long response: 12 MiB.
pub const MAX_SESSIONS: usize = 12 << 20;

/// The largest size of a page of keys: 1 MiB, where each key counts as [`OVERHEAD`] bytes more.
pub const MAX_PAGE: usize = 1 << 20;

/// A [watched](Command::Watch) key that doesn't change keeps its version at least until other such
/// keys, which were watched later, have this size: 1 MiB, where each key counts as [`OVERHEAD`]
/// bytes more.
pub const MIN_WATCHED: usize = 1 << 20;

/// Each key, command and response counts as this many bytes more than its contents, to cover the
/// memory around them. This also limits their number.
pub const OVERHEAD: usize = 64;

/// For how long a server keeps a [visit](kvraft_engine::Envelope::VISIT) waiting.
pub const MAX_VISIT: Duration = Duration::from_secs(1);

/// The state of one replica of the store.
///
/// [`save`](kvraft_engine::Hosted::save) encodes all of it. `labgob::encode` leaves out when keys
/// expire, which are watched, collections, databases above 0, and the [groups](group).
///
/// ```
/// use kvraft::rsm::Outcome;
/// use kvraft_engine::Hosted;
/// use kvraft_store::{Command, Response, Store};
///
/// let mut store = Store::default();
/// let get = Command::Get { key: "x".into() };
/// assert_eq!(store.apply(&get), Outcome::Done(Response::Value(None)));
/// let append = |value: &str| Command::Append { key: "x".into(), value: value.into() };
/// assert_eq!(store.apply(&append("1")), Outcome::Done(Response::Integer(1)));
/// assert_eq!(store.apply(&append("23")), Outcome::Done(Response::Integer(3)));
/// assert_eq!(store.apply(&get), Outcome::Done(Response::Value(Some("123".into()))));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Store {
    values: Values,
    sessions: Sessions<Response>,
    #[serde(skip)]
    databases: databases::Databases,
    /// The limit of [`large`](Store::large).
    #[serde(skip)]
    max_data: Option<usize>,
    #[serde(skip)]
    stage: group::Stage,
    #[serde(skip)]
    calendar: Option<calendar::Calendar>,
    #[serde(skip)]
    executor: calls::ExecutorLink,
}
