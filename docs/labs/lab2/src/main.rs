//! The program `lab` for this Raft. `cargo run -- --help` lists its commands.

use lab::Catalogue;
use std::process::ExitCode;

fn main() -> ExitCode {
    lab::main(&Catalogue::of_raft::<lab2::Raft>().with_program("cargo run --"))
}
