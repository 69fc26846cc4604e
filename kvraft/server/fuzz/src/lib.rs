//! Sends random pipelines of Redis commands to simulated servers under faults, and checks the
//! answers. `README.md` is the manual.
//!
//! Each module uses only modules below it:
//!
//! | module | contents |
//! |---|---|
//! | `campaign`, `shrink` | run and check many cases; make a failing one smaller |
//! | `draw` | makes a case from a seed, with its commands |
//! | `cluster` | runs a case: servers, connections, clients, and changes of groups |
//! | `events`, `features` | count which answers occurred, and which features met |
//! | `oracle` | checks what clients have seen against the model |
//! | `model` | what each command does in Redis |
//! | `excuses` | what the oracle accepts only under a condition |
//! | `case`, `planted`, `history`, `reply`, `words` | the input and the output of a run |

mod campaign;
mod case;
mod cluster;
mod draw;
mod events;
mod excuses;
mod features;
mod history;
mod model;
mod oracle;
mod planted;
mod reply;
mod shrink;
mod words;

pub use campaign::{Outcome, Summary, campaign, run, run_with_log};
pub use case::{Case, Kind};
pub use cluster::count_puts;
pub use draw::draw;
pub use excuses::Excuse;
pub use history::{EPOCH_MS, Failure};
pub use shrink::shrink;
