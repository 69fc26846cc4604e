//! Tests of real servers. Plain `cargo test` leaves them out: run `cargo test --test slow`.

#![allow(unreachable_pub, reason = "nothing depends on this program")]
#![cfg(unix)]

mod access;
#[path = "../all/answers.rs"]
#[allow(dead_code, reason = "the program `all` uses the rest")]
mod answers;
mod backup;
#[cfg(feature = "types")]
mod busy;
mod catch_up;
#[cfg(feature = "types")]
mod clerk;
#[cfg(feature = "types")]
mod clients;
#[cfg(feature = "types")]
mod databases;
mod deleted_values;
mod embedded;
mod endings;
#[cfg(feature = "types")]
mod eviction;
#[cfg(feature = "types")]
mod floods;
mod group_faults;
mod groups;
#[cfg(target_os = "linux")]
mod hostile;
mod identity;
#[cfg(feature = "types")]
mod import;
mod live_data;
mod lock_server;
#[path = "../all/machine.rs"]
mod machine;
mod members;
mod monitoring;
#[cfg(feature = "types")]
mod options;
mod own_service;
mod program;
mod released;
#[cfg(feature = "types")]
mod replies;
#[cfg(feature = "types")]
mod script_kill;
#[cfg(feature = "types")]
mod sentinel;
#[cfg(feature = "types")]
mod sizes;
mod slow_disks;
mod slow_service;
#[cfg(feature = "types")]
mod stalls;
mod start;
mod status;
mod store_admin;
#[cfg(feature = "types")]
mod thaws;
#[cfg(feature = "types")]
mod types;
#[cfg(feature = "types")]
mod users;
#[cfg(feature = "types")]
mod whole_databases;
mod workers;
