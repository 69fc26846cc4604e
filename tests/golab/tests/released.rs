//! Runs the command lines that people have in scripts, on a Raft that speaks the released protocol.

#![cfg(unix)]

use std::process::Command;
use support::{commands, or_skip};

#[test]
fn released_command_lines() {
    let python = Command::new("python3").arg("--version").output();
    or_skip!(python.map_err(|_| "`python3` is not on the PATH".to_string()));
    let commands = include_str!("../../released/commands/golab-0.8.0.txt");
    commands::check(env!("CARGO_BIN_EXE_golab"), env!("CARGO_TARGET_TMPDIR"), commands);
}
