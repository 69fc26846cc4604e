//! Tests of clients' connections without sockets, and of real servers.

mod answers;
#[cfg(unix)]
mod backup;
#[cfg(all(unix, feature = "types"))]
mod busy;
#[cfg(unix)]
mod catch_up;
#[cfg(all(unix, feature = "types"))]
mod clerk;
#[cfg(all(unix, feature = "types"))]
mod clients;
#[cfg(all(unix, feature = "types"))]
mod databases;
#[cfg(all(unix, feature = "types"))]
mod eviction;
#[cfg(all(unix, feature = "types"))]
mod floods;
mod frontend;
#[cfg(unix)]
mod group_faults;
#[cfg(unix)]
mod groups;
mod guide;
mod health;
mod hostile;
#[cfg(unix)]
mod identity;
#[cfg(all(unix, feature = "types"))]
mod import;
mod info;
#[cfg(unix)]
mod live_data;
#[cfg(unix)]
mod machine;
#[cfg(unix)]
mod members;
#[cfg(unix)]
mod monitoring;
#[cfg(all(unix, feature = "types"))]
mod options;
#[cfg(unix)]
mod own_service;
mod pieces;
mod pipelines;
#[cfg(unix)]
mod plain_clients;
#[cfg(unix)]
mod program;
#[cfg(all(unix, feature = "types"))]
mod recorded_replies;
#[cfg(unix)]
mod redis;
mod reexports;
#[cfg(unix)]
mod released;
#[cfg(all(unix, feature = "types"))]
mod replies;
mod scan;
#[cfg(all(unix, feature = "types"))]
mod script_kill;
mod scripts;
#[cfg(all(unix, feature = "types"))]
mod sentinel;
mod server;
#[cfg(all(unix, feature = "types"))]
mod sizes;
#[cfg(unix)]
mod slow_disks;
#[cfg(unix)]
mod start;
#[cfg(unix)]
mod status;
mod text;
#[cfg(all(unix, feature = "types"))]
mod thaws;
#[cfg(all(unix, feature = "types"))]
mod types;
#[cfg(all(unix, feature = "types"))]
mod users;
#[cfg(all(unix, feature = "types"))]
mod whole_databases;
#[cfg(unix)]
mod workers;
