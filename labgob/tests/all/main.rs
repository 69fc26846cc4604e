//! Tests of the encoding.

#[macro_use]
mod properties;

mod agreement;
mod allocation;
mod bytes;
mod common;
mod encoding;
mod golden;
mod hostile;
mod round_trip;
