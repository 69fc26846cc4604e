//! Checks for maintainers: of the manual, the workspace's layers, and what users of released versions
//! have. Plain `cargo test` leaves them out: run `cargo test --test slow`.

#[path = "../tools/console.rs"]
mod console;
mod docs;
mod errors;
mod handouts;
mod layers;
mod links;
mod packages;
mod programs_of_users_must_compile;
mod readmes;
mod released;
mod stories;
mod tour;

use console::lab_with;
// Included files look for these two in the root.
use programs_of_users_must_compile::student;
use stories::situations;
