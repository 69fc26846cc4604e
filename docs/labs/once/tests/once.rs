//! One test for each scenario.
//!
//! `cargo test unreliable` runs the tests with `unreliable` in their names, and `LAB_SEED=17 cargo test unreliable` runs them
//! with seed 17 only.

lab::once_tests!(once::Lab, "cargo run --");
