//! One test for each scenario.
//!
//! `cargo test replicas` runs the tests with `replicas` in their names, and `LAB_SEED=17 cargo test replicas` runs them
//! with seed 17 only.

lab::rsm_tests!(rsm::Lab, "cargo run --");
