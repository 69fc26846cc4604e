//! Tests of real servers, of upgrades, and of the guide. Plain `cargo test` leaves them out: run
//! `cargo test --test slow`.

#![allow(unreachable_pub, reason = "nothing depends on this program")]
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "real servers need real time and sockets"
)]

mod backups;
mod clients;
mod cluster;
mod conditions;
mod differences;
mod dropped_field;
mod feeds;
mod fees;
mod first_calls;
#[path = "../all/flags.rs"]
#[allow(dead_code, reason = "the program `all` uses the rest")]
mod flags;
mod guide;
mod ids;
#[path = "../../examples/ledger/ledger.rs"]
mod ledger;
mod liveness;
mod logs;
mod members;
mod overload;
mod replica;
#[path = "../all/runs.rs"]
mod runs;
#[cfg(target_os = "linux")]
mod shortages;
mod simulated_upgrades;
mod skipped_rows;
mod stops;
mod tables;
mod till;
mod traps;
mod updates;
