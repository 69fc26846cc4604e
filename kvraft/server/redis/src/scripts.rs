//! The scripts that a server knows.

pub(crate) mod cache;
pub(crate) mod lock_table;
