//! Deleted data leaves the files of real servers, and lost data doesn't pass for a backup.

use crate::groups::expect_soon;
use crate::machine::{KillOnDrop, Machine, program, start_new, stop, succeeds, wait_for};
use std::fs;
use std::path::Path;
use support::deadline;

const SECRET: &str = "12-Example-Street";

fn has_secret(path: &Path) -> bool {
    match fs::read_dir(path) {
        Ok(entries) => entries.flatten().any(|entry| has_secret(&entry.path())),
        // A server may have renamed the file, so it counts until the next look.
        Err(_) => fs::read(path).map_or(true, |it| String::from_utf8_lossy(&it).contains(SECRET)),
    }
}

#[test]
fn a_value_that_a_deletion_has_returned_leaves_the_files_and_is_in_no_backup() {
    let (machine, _, server) = start_new(&["--log-limit", "65536"]);
    let server = KillOnDrop(server);
    let (folder, file) = (machine.path(1), machine.path("file"));
    machine.client(1).expect(&[(&format!("SET a {SECRET}"), "OK")]);
    assert!(wait_for(60, || machine.client(1).figure("snapshot_index") > 0));
    assert!(has_secret(folder.as_ref()));
    machine.client(1).expect(&[("GETDEL a", SECRET)]);
    succeeds(&format!("backup {file} {}", machine.address(1)), "");
    assert!(!has_secret(file.as_ref()));
    assert!(wait_for(60, || !has_secret(folder.as_ref())));

    machine.client(1).expect(&[(&format!("RPUSH q {SECRET}"), "1"), ("BLPOP q 0", "q")]);
    assert!(wait_for(60, || !has_secret(folder.as_ref())));

    // A client can repeat this command, so the server keeps its reply.
    let mut client = machine.client(1);
    client.expect(&[(&format!("SET a {SECRET}"), "OK"), ("ONCE 0-7 1 GETDEL a", SECRET)]);
    drop(server);
    let rescued = machine.path("rescued");
    succeeds(&format!("backup {rescued} --folder {folder}"), "");
    assert!(!has_secret(rescued.as_ref()));
}

/// A recording wraps the disk in another `Persister`, which must pass on `erase`.
#[test]
fn a_deleted_value_leaves_the_log_of_a_recorded_server() {
    let (machine, _, server) = start_new(&["--log-limit", "65536", "--record"]);
    let _server = KillOnDrop(server);
    let is_stored = || {
        let mut files = fs::read_dir(machine.path(1)).unwrap().flatten();
        files.any(|it| {
            !it.file_name().to_string_lossy().starts_with("recording") && has_secret(&it.path())
        })
    };
    machine.client(1).expect(&[(&format!("SET a {SECRET}"), "OK")]);
    assert!(wait_for(60, is_stored));
    machine.client(1).expect(&[("DEL a", "1"), ("BGSAVE", "")]);
    assert!(wait_for(60, || !is_stored()));
}

#[test]
fn a_reply_leaves_the_files_of_whichever_group_has_given_it() {
    let machine = Machine::new();
    let start = |number| machine.start_alone(number, &["--log-limit", "65536"]);
    let _servers = [1, 2].map(|number| KillOnDrop(start(number)));
    for number in [1, 2] {
        expect_soon(machine.port(number), "DEL nothing", "0");
    }
    succeeds(&machine.split(2, 1), "");
    let mut clients = [machine.client(1), machine.client(1)];
    for (client, key) in clients.iter_mut().zip(["foo", "bar"]) {
        expect_soon(machine.port(1), &format!("SET {key} {SECRET}"), "OK");
        client.expect(&[(&format!("GETDEL {key}"), SECRET)]);
    }
    assert!(wait_for(60, || !has_secret(machine.0.path())));
}

#[test]
fn the_first_backup_of_an_emptied_cluster_is_no_success() {
    let (machine, _, server) = start_new(&[]);
    let backup = format!("backup {} --keep 1 {}", machine.path("series"), machine.address(1));
    machine.client(1).expect(&[("MSET a 1 b 2 c 3", "OK")]);
    succeeds(&backup, "");
    stop(server);
    fs::remove_dir_all(machine.path(1)).unwrap();
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    expect_soon(machine.port(1), "SET new 1", "OK");
    let arguments = ["backup", &machine.path("series"), "--keep=1", &machine.address(1)];
    let output = deadline::output(program().args(arguments));
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(text.contains("has 3 and is of another cluster"), "{output:?}");
    assert_eq!(output.status.code(), Some(3));
    assert!(!machine.client(1).ask("INFO disk").contains("backup_age_seconds"));
}
