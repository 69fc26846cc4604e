//! Tests of the simulation for users, and one of real servers. `../slow` has the other tests of
//! real servers.

#![allow(unreachable_pub, reason = "nothing depends on this program")]
#![expect(clippy::disallowed_types, reason = "users' machines have hash maps")]

#[allow(dead_code, reason = "the program `slow` uses the rest")]
mod flags;
mod local;
mod runs;
mod simulation;
