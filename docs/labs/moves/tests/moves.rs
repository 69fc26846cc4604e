//! One test for each scenario.
//!
//! `cargo test recovery` runs the tests with `recovery` in their names, and `LAB_SEED=17 cargo test recovery` runs them
//! with seed 17 only.

lab::moves_tests!(moves::Lab, "cargo run --");
