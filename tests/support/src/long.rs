//! Keeps `cargo test` short.
//!
//! A test that computes or waits for long has `#[ignore = "long"]`, and a random test runs only
//! some cases. `cargo test -- --include-ignored` runs both kinds in full.
//! The test programs named `slow` run only with `--test slow`.

use std::ops::Div;

/// Returns whether this run includes the long tests.
pub fn is_on() -> bool {
    std::env::args().any(|it| it == "--include-ignored" || it == "--ignored")
}

/// Returns how many random cases to run: all of them with the long tests, and otherwise a tenth.
pub fn cases<T: Div<Output = T> + From<u8> + Ord>(all: T) -> T {
    if is_on() { all } else { (all / 10.into()).max(1.into()) }
}
