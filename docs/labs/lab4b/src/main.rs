//! The program `lab` for this store. `cargo run -- --help` lists its commands.

use lab::Catalogue;
use std::process::ExitCode;

fn main() -> ExitCode {
    lab::main(&Catalogue::of_shards::<lab4b::Lab>().with_program("cargo run --"))
}
