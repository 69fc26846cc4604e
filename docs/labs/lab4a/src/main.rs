//! The program `lab` for this shard master. `cargo run -- --help` lists its commands.

use lab::Catalogue;
use std::process::ExitCode;

fn main() -> ExitCode {
    lab::main(&Catalogue::of_master::<lab4a::Lab>().with_program("cargo run --"))
}
