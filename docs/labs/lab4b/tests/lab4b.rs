//! One test for each scenario.
//!
//! `cargo test 4b` runs the tests of part 4B. `cargo test concurrent` runs the tests with `concurrent` in
//! their names, and `LAB_SEED=17 cargo test concurrent` runs them with seed 17 only.

lab::shard_tests!(lab4b::Lab, "cargo run --");
lab::shard_tests_4x!(lab4b::Lab, "cargo run --");
