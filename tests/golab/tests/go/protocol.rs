//! Rafts in other languages.

use crate::common::{assert_has, golab, package};
use std::fs;

#[test]
fn the_raft_in_python_passes() {
    let arguments = "--program 'python3 raft.py' run 2 double_vote_2x stale_snapshot_2x --seeds 1";
    let text = golab(&package().join("python"), &[], arguments, 0);
    assert_has(&text, &["30 scenarios, 30 runs: all passed"]);
}

#[test]
fn a_program_that_breaks_the_protocol_is_told_how() {
    let folder = tempfile::tempdir().unwrap();
    for (answers, expected) in [
        ("done", "its first line must be `protocol 1`"),
        ("protocol 2\ndone", "its first line must be `protocol 1`"),
        ("protocol 1\nhello\ndone", "`hello` is no answer"),
        ("protocol 1\ncall 1 7 Vote x\ndone", "there is no server 7"),
        ("protocol 1\nreply 5 x\ndone", "there is no open request 5"),
        ("protocol 1\nstatus 1 yes\ndone", "field 2 of `status` is invalid: yes"),
        ("protocol 1\nsave\ndone", "`save` needs more than 0 fields"),
        ("protocol 1\nsave #99999999999", "#99999999999 isn't a length"),
        ("protocol 1\napply 9223372036854775807 x\ndone", "but its service needs entry 1"),
        ("protocol 1\napply -9223372036854775808 x\ninstall 1 x\ndone", "that no service took"),
    ] {
        fs::write(folder.path().join("answers"), format!("{answers}\n")).unwrap();
        let arguments = "--program 'cat answers -' run initial_election_2a --seeds 1";
        assert_has(&golab(folder.path(), &[], arguments, 1), &[expected]);
    }
    assert_has(&golab(folder.path(), &[], "--program ./missing run", 2), &["cannot start"]);
}
