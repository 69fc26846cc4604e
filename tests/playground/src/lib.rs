//! The simulator as a web page, in which people crash servers, cut links and break rules of the paper. Each run there is a
//! [`Plan`], whose text is the page's link. This package runs plans: in the page, in the terminal, and in tests.
//!
//! ```
//! use playground::{Plan, Reference, check};
//!
//! let plan: Plan = "situation=figure-8&until=2000".parse().unwrap();
//! assert_eq!(check::<Reference>(&plan), Ok(()));
//!
//! let plan: Plan = "situation=figure-8&break=old-terms&until=2000".parse().unwrap();
//! assert_eq!(check::<Reference>(&plan).unwrap_err().property, "leader completeness");
//! ```
//!
//! | file | content |
//! |---|---|
//! | `action` | what one click does |
//! | `rules` | the rules that can be broken, and a Raft that breaks them |
//! | `situations` | the clusters and stories that a run can begin with |
//! | `plan` | a whole run as text |
//! | `clients` | the clients, and the history of their operations |
//! | `run` | runs a plan |
//! | `frame` | describes a moment of a run |
//! | `page` | answers the requests of the page |
//!
//! The folder `page` has the page itself, and the script `build` makes `docs/playground.html` of all this.

mod action;
mod clients;
mod frame;
mod page;
mod plan;
mod rules;
mod run;
mod situations;

pub use page::Page;
pub use plan::Plan;
pub use rules::Reference;
pub use run::{Run, check};
