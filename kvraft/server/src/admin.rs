//! Changes which groups a store has, and where its slots and databases are.
//!
//! [`StoreAdmin`] does for a program what `kvraft join`, `leave`, `move` and `balance` do, and
//! these commands call it. The example `sharded` runs a whole store in one program.

#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "the servers are real")]

// Each module uses only the modules below it. The hidden ones are public for the program `kvraft`,
// and can change in any version.
//
// | module | contents |
// |---|---|
// | `store_admin` | the interface: finds the store, and repeats a call until its timeout |
// | `change` | what a change has asked for |
// | `join`, `losses` | chooses the layout, and finds what clients would lose |
// | `rest`, `readiness` | wait until slots have moved, and until all servers serve them |
// | `links` | carries the requests of the groups' `Admin` |
// | `one_store` | checks that addresses lead to one store |
// | `operator` | the login, the deadline and the terminal |
// | `retry` | waits for servers that are busy, frozen or in an election |
// | `client` | a connection to one server |

mod change;
pub(crate) mod client;
mod join;
pub(crate) mod links;
mod losses;
pub(crate) mod one_store;
pub(crate) mod operator;
pub(crate) mod readiness;
pub(crate) mod rest;
pub(crate) mod retry;
mod store_admin;

pub use change::Change;
pub use join::JoinOptions;
pub(crate) use join::choose_layout;
#[doc(inline)]
pub use kvraft_engine::slots::{SLOTS, Slot, slot_of, slot_of_database};
#[doc(inline)]
pub use kvraft_store::group::{Group, GroupId, Layout, Plan, Standing};
#[doc(inline)]
pub use kvraft_store::sharding::admin::{Error, ErrorKind};
pub use store_admin::StoreAdmin;
