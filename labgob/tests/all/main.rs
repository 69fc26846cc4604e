//! Tests of the encoding.

#![allow(unreachable_pub, reason = "nothing depends on this program")]

mod agreement;
mod allocation;
mod bytes;
mod common;
mod golden;
mod hostile;
mod round_trip;
