//! Helpers that the tests of several packages share.

#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "the servers are real")]

#[cfg(feature = "appends")]
pub mod appends;
pub mod commands;
pub mod deadline;
#[cfg(feature = "encoding")]
pub mod encoding;
pub mod long;
pub mod ports;
mod promise;
#[cfg(feature = "properties")]
pub mod properties;
pub mod resp;
mod scripts;
pub mod servers;
mod skip;

pub use promise::Promise;
pub use skip::skip;
