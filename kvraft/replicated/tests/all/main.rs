//! Tests of `Replica` with real servers, and of the simulation for users.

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
mod flags;
mod guide;
mod ids;
#[path = "../../examples/ledger/ledger.rs"]
mod ledger;
mod liveness;
mod local;
mod logs;
mod members;
mod reexports;
mod replica;
mod simulation;
mod stops;
mod tables;
mod till;
mod traps;
mod updates;
