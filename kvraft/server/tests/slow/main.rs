//! Tests of real servers. Plain `cargo test` leaves them out: run `cargo test --test slow`.

#![allow(unreachable_pub, reason = "nothing depends on this program")]
#![cfg(unix)]

mod access;
#[path = "../all/answers.rs"]
#[allow(dead_code, reason = "the program `all` uses the rest")]
mod answers;
mod backup;
mod busy;
mod catch_up;
mod clerk;
mod clients;
mod databases;
mod deleted_values;
mod embedded;
mod endings;
mod eviction;
mod floods;
mod group_faults;
mod groups;
#[cfg(target_os = "linux")]
mod hostile;
mod identity;
mod import;
mod live_data;
mod lock_server;
#[path = "../all/machine.rs"]
mod machine;
mod members;
mod monitoring;
mod options;
mod own_service;
mod program;
mod released;
mod replies;
mod script_kill;
mod sentinel;
mod sizes;
mod slow_disks;
mod slow_service;
mod stalls;
mod start;
mod status;
mod store_admin;
mod thaws;
mod types;
mod users;
mod whole_databases;
mod workers;
