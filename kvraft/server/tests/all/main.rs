//! Tests of clients' connections without sockets, and a few of real servers. `../slow` has the
//! other tests of real servers.

#![allow(unreachable_pub, reason = "nothing depends on this program")]

mod answers;
mod erasure;
mod frontend;
mod guide;
mod health;
mod hostile;
mod info;
#[cfg(unix)]
#[allow(dead_code, reason = "the program `slow` uses the rest")]
mod machine;
mod pieces;
mod pipelines;
#[cfg(unix)]
mod plain_clients;
#[cfg(all(unix, feature = "types"))]
mod recorded_replies;
#[cfg(unix)]
mod redis;
mod scan;
mod scripts;
mod server;
mod text;
#[cfg(unix)]
mod wiring;
