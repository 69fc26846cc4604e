//! What a real server needs beyond the labs. **A first reader skips this module.**
//!
//! | file | content | dissertation |
//! |---|---|---|
//! | `members` | [`Members`], a configuration of the cluster, and [`Change`] | |
//! | `configurations` | the configurations in the log; which peers vote | |
//! | `membership`, `changes` | the rules for adding and removing servers; the leader's part | 4 |
//! | `removal` | how a removed server learns of its removal | |
//! | `transfer` | leadership transfer | 3.10 |
//! | `rejoin`, `messages` | the return of a server that has lost its disk | |
//! | `acknowledged` | notices a disk that was set back to an older copy | |
//! | `admission` | takes the messages about removals and lost disks | |
//! | `extensions`, `real_server` | the trait [`Extensions`], and how a `Raft` implements it | |
//! | `recording` | [`Recordable`]: a server's memory in a recording | |
//! | `codec` | messages and configurations as bytes | |
//! | `contract` | [`check_persister`], a test for your own disk | |

pub(crate) mod acknowledged;
mod admission;
pub(crate) mod changes;
pub(crate) mod codec;
pub(crate) mod configurations;
mod contract;
mod extensions;
pub(crate) mod members;
mod membership;
pub(crate) mod messages;
mod real_server;
mod recording;
pub(crate) mod rejoin;
mod removal;
pub(crate) mod transfer;

pub use crate::message::MalformedEntries;
pub use contract::{PersisterError, check_persister};
pub use extensions::Extensions;
pub use members::{Change, ChangeError, Member, Members};
pub use messages::{Rejoin, RejoinReply};
pub use recording::Recordable;
pub use rejoin::prepare_to_rejoin;
pub use transfer::TransferError;
