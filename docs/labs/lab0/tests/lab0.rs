//! Runs the tests of lab 2 on this Raft. `cargo test` runs ten seeds of each scenario.

lab::raft_tests!(lab0::Raft, "cargo run --");
