//! The collections and scripts of Redis 7.2. Only `kvraft-server` uses this package, so its interface may change.
//!
//! The leader runs each command once, on a draft of its store, and logs the effects. Replicas keep a collection as
//! rows of bytes, and only this package knows what they mean. The layout of each type is a stored format: a new layout needs a new
//! kind in `db.rs`.
//!
//! | module | contents |
//! |---|---|
//! | `engine` | runs the requests of a round, and undoes those that exceed a limit |
//! | `table` | finds commands. Each is one entry in the file of its type |
//! | `lists`, `hashes`, `sets`, `sorted_sets`, `streams`, `bits`, `keys`, `sort`, `scripts` | the commands |
//! | `lua` | runs scripts, and keeps them from running away |
//! | `fields` | the rows of hashes and sets |
//! | `waiting` | what a blocking command waits for |
//! | `db`, `reply`, `words` | what a command gets: the data, the output, and its arguments |

#![allow(
    clippy::cast_possible_wrap,
    clippy::cast_sign_loss,
    reason = "lengths are far below 2^63, and signs are checked"
)]

mod bits;
mod db;
mod engine;
mod fields;
mod hashes;
mod keys;
mod lists;
mod lua;
mod reply;
mod scripts;
mod sets;
mod sort;
mod sorted_sets;
mod streams;
mod table;
mod waiting;
mod words;

pub use db::{Db, Host};
pub use engine::Engine;
pub use keys::{CHANNELS, MAX_CHANNEL, SHARD_CHANNELS};
pub use reply::{Done, Error, Limit, is_null};
pub use table::Entry;
pub use waiting::{Forecast, Wait};
