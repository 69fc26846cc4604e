//! Stands in for the random cases of the server, in a program that tests a solution of a lab.

use super::FuzzCase;
use harness::run::{Options, Report};

pub(super) fn draw(_seed: u64) -> FuzzCase {
    panic!("random cases of the server need the feature `reference` of the package `lab`")
}

pub(super) fn run(_: &FuzzCase, _: &Options) -> Report {
    unreachable!("only the reference's catalogue runs the server")
}
