//! The scripts that a server knows.

pub mod cache;
pub mod locks;
