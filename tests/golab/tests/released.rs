//! Runs a Raft that speaks version 1 of the protocol, which the manual describes.

#![cfg(unix)]

use std::process::Command;
use support::{deadline, or_skip};

/// These scenarios need each event and each answer of the protocol.
#[test]
fn a_raft_of_the_first_protocol_passes() {
    let python = Command::new("python3").arg("--version").output();
    or_skip!(python.map_err(|_| "`python3` is not on the PATH".to_string()));
    let program = concat!(env!("CARGO_MANIFEST_DIR"), "/../released/programs/protocol_1.py");
    let mut golab = Command::new(env!("CARGO_BIN_EXE_golab"));
    golab.args(["--program", &format!("'{program}'"), "run", "--seed", "1"]);
    golab.args(["TestFailAgree2B", "persist1_2c", "snapshot_install_2d", "double_vote_2x"]);
    let output = deadline::output(&mut golab);
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && text.contains("4 runs: all passed"), "{output:?}");
}
