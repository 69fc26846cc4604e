//! Tests of the scenarios and of fuzzing, with the reference implementation.

mod catalogue;
mod checks;
mod fairness;
mod fuzz_cases;
mod graded;
mod messages;
mod recorded;
mod reference;
mod server;
mod service;
mod shrink;
mod slowest;
mod states;
mod wrapped_raft;
