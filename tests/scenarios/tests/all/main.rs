//! Tests of the scenarios and of fuzzing, with the reference implementation.

mod catalogue;
mod checks;
mod fuzz_cases;
mod graded;
mod recorded;
mod reference;
mod server;
mod service;
mod shrink;
mod states;
mod wrapped_raft;
