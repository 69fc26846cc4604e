//! Encodes, freezes and compares the values of a machine. See `docs/internals/ARCHITECTURE.md`.

pub(crate) mod cbor;
pub(crate) mod check;
pub(crate) mod difference;
pub(crate) mod digest;
pub(crate) mod frozen;
pub(crate) mod handover;
pub(crate) mod lost_fields;
pub(crate) mod parts;
#[cfg(test)]
mod tests;
