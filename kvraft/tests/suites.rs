//! The tests of lab 3: `cargo test 3A`, `cargo test TestSnapshotRPC`.
//!
//! Their scripts are in the workspace's `tests/scenarios/src/suites/part_3*.rs`.
//! Each test runs one seed. After a change, run more: `LAB_SEEDS=100 cargo test`.

type Lab = kvraft::server::Server<raft::Raft>;

lab::kv_tests!(Lab, "cargo run -p textbook --"; seeds = 1);
lab::kv_tests_3x!(Lab, "cargo run -p textbook --"; seeds = 1);
