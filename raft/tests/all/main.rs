//! Tests of Raft without the simulator: golden scripts and invalid messages. Tests of clusters
//! under faults are in `tests/scenarios`.

#![allow(unreachable_pub, reason = "nothing depends on this program")]

mod changes;
mod driver;
mod first_leader;
mod hostile;
mod large_entries;
mod manual;
mod persisters;
mod scripts;
mod simulated;
mod slow_disks;
