//! One test for each scenario.
//!
//! `cargo test lock` runs the tests with `lock` in their names, and `LAB_SEED=17 cargo test lock` runs them
//! with seed 17 only.

lab::versions_tests!(versions::Lab, "cargo run --");
