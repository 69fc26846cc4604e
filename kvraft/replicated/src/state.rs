//! Encodes, freezes and compares the values of a machine. `docs/internals/LIBRARY.md` has the design.

pub mod cbor;
pub mod check;
pub mod difference;
pub mod digest;
pub mod frozen;
pub mod handover;
pub mod lost_fields;
pub mod parts;
#[cfg(test)]
mod tests;
