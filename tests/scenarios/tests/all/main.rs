//! Tests of the scenarios and of fuzzing, with the reference implementation.

#![allow(unreachable_pub, reason = "nothing depends on this program")]

mod adversary;
mod catalogue;
mod checks;
mod fairness;
mod freedoms;
mod fuzz_cases;
mod graded;
mod messages;
mod own_scripts;
mod paper_raft;
mod recorded;
mod reference;
mod server;
mod service;
mod shrink;
mod situations;
mod situations_of_services;
mod slowest;
mod states;
mod wrapped_raft;
mod wrong_rafts;
