//! Runs the command lines that people have in scripts.

use support::commands;

#[test]
fn released_command_lines() {
    commands::check(
        env!("CARGO_BIN_EXE_lab"),
        env!("CARGO_TARGET_TMPDIR"),
        include_str!("../../../released/commands/lab.txt"),
    );
}
