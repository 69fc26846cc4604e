//! Tests of Raft without the simulator: golden scripts and invalid messages. Tests of clusters
//! under faults are in `tests/scenarios`.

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
