//! The program `lab` for this service. `cargo run -- --help` lists its commands.

use lab::Catalogue;
use std::process::ExitCode;

fn main() -> ExitCode {
    lab::main(&Catalogue::of_kv::<lab3::Lab>().with_program("cargo run --"))
}
