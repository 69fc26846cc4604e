//! Runs the command lines that people have in scripts.

use support::commands;

#[test]
fn released_command_lines() {
    for commands in [
        include_str!("../../../released/commands/lab.txt"),
        include_str!("../../../released/commands/lab-0.6.0.txt"),
        include_str!("../../../released/commands/lab-0.7.0.txt"),
    ] {
        commands::check(env!("CARGO_BIN_EXE_lab"), env!("CARGO_TARGET_TMPDIR"), commands);
    }
}
