//! The scripts that a server knows.

pub mod cache;
pub mod lock_table;
