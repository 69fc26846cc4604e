//! One test for each scenario.
//!
//! `cargo test 3a` runs the tests of part 3A. `cargo test partition` runs the tests with `partition` in their
//! names, and `LAB_SEED=17 cargo test partition` runs them with seed 17 only.

lab::kv_tests!(lab3::Lab, "cargo run --");
lab::kv_tests_3x!(lab3::Lab, "cargo run --");
