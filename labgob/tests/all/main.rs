//! Tests of the encoding.

mod agreement;
mod allocation;
mod bytes;
mod common;
mod golden;
mod hostile;
mod round_trip;
