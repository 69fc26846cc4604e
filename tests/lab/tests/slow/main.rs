//! Checks for maintainers: of the manual, the workspace's layers, and the data of released
//! versions. Plain `cargo test` leaves them out: run `cargo test --test slow`.

#![allow(unreachable_pub, reason = "nothing depends on this program")]

mod budgets;
#[path = "../tools/console.rs"]
mod console;
mod docs;
mod errors;
mod handouts;
mod layers;
mod links;
mod packages;
mod readmes;
mod released;
mod stories;
mod tour;

use console::lab_with;
// An included file looks for this in the root.
use stories::situations;

/// A recording names the type of its service by this path.
#[path = "../../../released/programs"]
mod programs_of_users_must_compile {
    pub mod queue;
}
