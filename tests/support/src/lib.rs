//! Helpers that the tests of several packages share.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "the servers are real")]

pub mod appends;
pub mod deadline;
#[cfg(feature = "properties")]
pub mod encoding;
pub mod long;
#[cfg(feature = "manual")]
pub mod manual;
pub mod ports;
#[cfg(feature = "properties")]
pub mod properties;
pub mod released;
pub mod resp;
mod scripts;
pub mod servers;
mod skip;

pub use skip::skip;
