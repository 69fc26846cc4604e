//! The tests of lab 4B: `cargo test 4B`, `cargo test TestJoinLeave`.
//!
//! Their scripts are in the workspace's `tests/scenarios/src/suites/part_4{b,x}.rs`.
//! Each test runs one seed. After a change, run more: `LAB_SEEDS=100 cargo test`.

lab::shard_tests!(lab::ReferenceShardKv<raft::Raft>, "cargo run --release -p lab --"; seeds = 1);
lab::shard_tests_4x!(lab::ReferenceShardKv<raft::Raft>, "cargo run --release -p lab --"; seeds = 1);
