//! The tests of lab 2: `cargo test 2A`, `cargo test TestFigure8`.
//!
//! Their scripts are in the workspace's `tests/scenarios/src/suites/part_2*.rs`.
//! Each test runs one seed. After a change, run more: `LAB_SEEDS=100 cargo test`.

lab::raft_tests!(raft::Raft, "cargo run --release -p lab --"; seeds = 1);
lab::raft_tests_2x!(raft::Raft, "cargo run --release -p lab --"; seeds = 1);
