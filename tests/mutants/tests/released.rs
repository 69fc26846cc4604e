//! Runs the command lines that people have in scripts.

use support::commands;

#[test]
fn released_command_lines() {
    for commands in [
        include_str!("../../released/commands/mutants.txt"),
        include_str!("../../released/commands/mutants-0.6.0.txt"),
        include_str!("../../released/commands/mutants-0.7.0.txt"),
    ] {
        commands::check(env!("CARGO_BIN_EXE_mutants"), env!("CARGO_TARGET_TMPDIR"), commands);
    }
}
