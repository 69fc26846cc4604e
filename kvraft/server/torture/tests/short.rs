//! Runs the program for some seconds.

#![cfg(unix)]

use std::process::Command;
use support::deadline;

#[test]
fn answers_are_right_while_servers_are_killed_and_paused() {
    // A slow machine may take long to recover, which isn't an error here.
    let mut torture = Command::new(env!("CARGO_BIN_EXE_torture"));
    torture.args("--for 5s --seed 3 --clients 4 --recovery 5m --no-disks".split(' '));
    let output = deadline::long_output(&mut torture);
    let [stdout, stderr] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    assert!(output.status.success(), "{stdout}{stderr}");
    assert!(stdout.contains(" jobs accepted, "), "{stdout}");
    assert!(stdout.ends_with("\nno violation\n"), "{stdout}");
}

#[test]
fn replacements_end_on_slow_links_while_clients_write() {
    let mut torture = Command::new(env!("CARGO_BIN_EXE_torture"));
    torture.args("--for 3s --seed 3 --clients 1 --recovery 5m --only lost-folders".split(' '));
    torture.args("--replace --data 4MB --writes 500KB --link-speed 5MB --no-queues".split(' '));
    let output = deadline::long_output(&mut torture);
    let [stdout, stderr] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    assert!(output.status.success(), "{stdout}{stderr}");
    assert!(stdout.contains(" replacements ended, "), "{stdout}");
    assert!(stdout.ends_with("\nno violation\n"), "{stdout}");
}

/// The replay at the end also checks Raft's safety rules.
#[test]
fn a_run_with_disks_that_are_slow_or_hang_can_be_repeated() {
    let mut torture = Command::new(env!("CARGO_BIN_EXE_torture"));
    torture.args("--for 4s --seed 1 --clients 4 --recovery 5m --no-disks".split(' '));
    torture.args(["--only", "hanging-disks,slow-disks,kills"]);
    let output = deadline::long_output(&mut torture);
    let [stdout, stderr] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    assert!(output.status.success(), "{stdout}{stderr}");
    assert!(stdout.contains(" hangs hit the leader, "), "{stdout}");
    assert!(stdout.ends_with(" steps\nno violation\n"), "{stdout}");
}

/// Without root, no hang ends with a power cut.
#[test]
fn clients_of_healthy_servers_are_measured_while_a_disk_hangs() {
    let mut torture = Command::new(env!("CARGO_BIN_EXE_torture"));
    torture.args("--for 1s --seed 6 --clients 4 --recovery 5m --only hanging-disks".split(' '));
    let output = deadline::long_output(&mut torture);
    let [stdout, stderr] = [output.stdout, output.stderr].map(|it| String::from_utf8(it).unwrap());
    println!("{stdout}");
    if let Some(why) = stdout.lines().find_map(|line| line.strip_prefix("skipped: ")) {
        support::skip(why);
    }
    assert!(output.status.success(), "{stderr}");
    assert!(stdout.contains("a client of a healthy server waited at most "));
    assert!(stdout.ends_with(" steps\nno violation\n"));
}
