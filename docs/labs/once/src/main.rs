//! The program `lab` for this solution. `cargo run -- --help` lists its commands.

use lab::Catalogue;
use std::process::ExitCode;

fn main() -> ExitCode {
    lab::main(&Catalogue::of_once::<once::Lab>().with_program("cargo run --"))
}
