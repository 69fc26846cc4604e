//! `kvraft status` in scripts, with real servers.

use crate::deadline;
use crate::machine::{Machine, program, stop, wait_for};
use serde_json::Value;

/// Returns the exit status, the output and the errors.
fn status(arguments: &[&str]) -> (i32, String, String) {
    let output = deadline::output(program().arg("status").args(arguments));
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

#[test]
fn scripts_learn_how_many_servers_are_up() {
    let machine = Machine::new();
    let (peers, second, third) = (machine.peers(), machine.address(2), machine.address(3));
    // An election may be in progress.
    let wait_for_check = |expected: i32| {
        let check = || status(&["--check", &peers]);
        assert!(wait_for(60, || check().0 == expected), "not {expected}: {:?}", check());
    };

    let mut servers = Vec::from([1, 2, 3].map(|id| machine.start(id, &[])));
    for time in ["600", "600s", "10m", "1h"] {
        let (code, table, _) = status(&["--wait", time, &peers]);
        assert_eq!(code, 0, "{table}");
        let version = concat!("  ", env!("CARGO_PKG_VERSION"), "\n");
        assert_eq!(table.matches(version).count(), 3, "{table}");
    }
    wait_for_check(0);

    stop(servers.pop().unwrap());
    wait_for_check(3);
    let (code, _, why) = status(&["--wait", "0", &peers]);
    assert!(code >= 3 && why.contains(&format!("{third} (no answer: ")), "{why}");
    let (code, document, _) = status(&["--json", &peers]);
    assert_eq!(code, 0, "a server has answered");
    let document: Value = serde_json::from_str(&document).unwrap();
    let rows = &document["servers"];
    assert_eq!((&rows[1]["server"], &rows[2]["server"]), (&second.into(), &third.into()));
    assert!(rows[2]["error"].as_str().unwrap().starts_with("no answer: "), "{document}");
    assert_eq!(rows[1]["version"], env!("CARGO_PKG_VERSION"));
    for field in ["term", "commit_index", "applied_index", "lag", "data_bytes", "log_bytes"] {
        assert!(rows[1][field].is_u64(), "{field} in {document}");
    }

    stop(servers.pop().unwrap());
    wait_for_check(4);
    stop(servers.pop().unwrap());
    for options in [&["--check"][..], &["--json"], &["--wait", "0s"], &[]] {
        let (code, _, why) = status(&[options, &[&peers]].concat());
        assert!(code == 1 && why.contains("no server has shown its state"), "{why}");
    }
}

#[test]
fn a_wrong_time_is_refused() {
    for time in ["soon", "1d", "s", "1.5", ""] {
        let (code, _, why) = status(&["--wait", time]);
        assert!(code == 2 && why.contains("such as 30s"), "{why}");
    }
}
