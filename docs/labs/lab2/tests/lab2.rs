//! One test for each scenario.
//!
//! `cargo test 2a` runs the tests of part 2A. `cargo test figure_8` runs the tests with `figure_8` in their
//! names, and `LAB_SEED=17 cargo test figure_8` runs them with seed 17 only.

lab::raft_tests!(lab2::Raft, "cargo run --");
lab::raft_tests_2x!(lab2::Raft, "cargo run --");
