//! `kvraft status` in scripts, with real servers.

use crate::machine::{
    KillOnDrop, Machine, connect, fails, program, run, start_new, stop, succeeds, wait_for,
};
use crate::members::{add, cluster, serve, settle};
use crate::monitoring::get;
use serde_json::Value;
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use support::deadline;

/// Returns the exit status, the output and the errors.
fn status(arguments: &[&str]) -> (i32, String, String) {
    let output = deadline::output(program().arg("status").args(arguments));
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

/// Repeats the command until it has this exit status and prints `part`, because an election may be
/// in progress. Returns all that it has printed.
fn expect_soon(arguments: &[&str], expected: i32, part: &str) -> String {
    let (mut code, mut text) = (0, String::new());
    let is_expected = wait_for(60, || {
        let (status, output, errors) = status(arguments);
        (code, text) = (status, output + &errors);
        code == expected && text.contains(part)
    });
    assert!(is_expected, "{arguments:?} ends with {code}: {text}");
    text
}

fn addresses(machine: &Machine, numbers: &[u16]) -> String {
    numbers.iter().map(|it| machine.address(*it)).collect::<Vec<_>>().join(",")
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
#[ignore = "long"]
fn neither_a_second_name_nor_another_cluster_stands_for_a_voter() {
    let machine = Machine::new();
    let [first, second, third] = [1, 2, 3].map(|id| machine.start(id, &[]));
    let stranger = machine.start_alone(4, &[]);
    settle(&machine, 4);
    let twice = format!("localhost:{},{}", machine.port(1), addresses(&machine, &[1, 2]));
    expect_soon(&["--check", &twice], 0, "");
    stop(third);
    let down = format!("{} (no answer", machine.address(3));
    for check in ["--check", "--wait=0s"] {
        expect_soon(&[check, &twice], 3, &down);
        let foreign = format!("{} (it belongs to another cluster), {down}", machine.address(4));
        expect_soon(&[check, &addresses(&machine, &[4, 1, 2])], 3, &foreign);
    }

    // One server answers for each cluster, but two addresses are those of the first one.
    stop(second);
    let foreign = format!("{} (it belongs to another cluster)", machine.address(4));
    expect_soon(&["--check", &addresses(&machine, &[4, 1, 2])], 4, &foreign);

    let group = machine.start_alone(5, &[]);
    settle(&machine, 5);
    let (is_success, text) =
        run(&format!("join {} --split --store {} --wait", machine.address(5), machine.address(4)));
    assert!(is_success, "{text}");
    expect_soon(&["--check", &addresses(&machine, &[1, 2, 3, 4])], 4, &foreign);
    let foreign = format!("{}: it belongs to another cluster", machine.address(1));
    expect_soon(&["--check", &addresses(&machine, &[4, 5, 1])], 3, &foreign);
    [first, stranger, group].into_iter().for_each(stop);
}

#[test]
#[ignore = "long"]
fn a_learner_hides_neither_a_missing_voter_nor_a_missing_majority() {
    let machine = Machine::new();
    let first = machine.start(1, &[]);
    let second = machine.start(2, &["--metrics", &machine.address(5)]);
    let third = machine.start(3, &[]);
    settle(&machine, 3);
    let (survivor, dead) = (machine.address(2), format!("3 at {}", machine.address(3)));
    expect_soon(&[&survivor], 0, &dead);
    stop(third);
    expect_soon(&[&survivor], 0, "'kvraft add --replaces 3'");
    // The first server isn't named, but is a part of the majority.
    expect_soon(&["--check", &addresses(&machine, &[2, 3])], 3, "");

    succeeds(&add(&machine, 4, ""), "");
    let learner = serve(&machine, 4, &[]);
    let running = addresses(&machine, &[1, 2, 4]);
    let text = expect_soon(&["--check", &running], 3, "it is still a learner");
    assert!(text.contains(&format!("{} (no answer", machine.address(3))), "{text}");
    let has_metrics = |lines: &[&str]| {
        let metrics = get(connect(machine.port(5)), "/metrics");
        lines.iter().all(|line| metrics.contains(&format!("\nkvraft_{line}\n")))
    };
    assert!(wait_for(120, || {
        succeeds(&format!("lead 2 {}", cluster(&machine)), "");
        has_metrics(&["missing_voters 1", "pending_changes 1", "learner 0"])
    }));
    let says_so = || run(&add(&machine, 4, "")).1.contains("It stays a learner");
    assert!(wait_for(60, says_so));

    // A follower whose leader dies gets no new term, and is still connected to the learner.
    succeeds(&format!("lead 1 {}", cluster(&machine)), "");
    drop(KillOnDrop(first));
    assert!(wait_for(60, || has_metrics(&["leader_id 0", "connected_servers 1"])));
    assert!(wait_for(60, || machine.client(4).figure("leader_id") == 0));
    for (arguments, code) in [(&[&*survivor][..], 0), (&["--check", &running], 4)] {
        let text = expect_soon(arguments, code, "Voters that answer: 1 of 3");
        assert!(text.contains("backup --folder") && !text.contains("follower"), "{text}");
    }
    expect_soon(&["--json", &survivor], 0, "\"has_majority\": false");
    [second, learner].into_iter().for_each(stop);
}

#[test]
#[ignore = "long"]
fn a_removed_server_is_not_missing_but_its_replacement_is() {
    let machine = Machine::new();
    let [first, second, third] = [1, 2, 3].map(|id| machine.start(id, &[]));
    settle(&machine, 1);
    succeeds(&add(&machine, 4, " --replaces 3"), "");
    let fourth = serve(&machine, 4, &[]);
    settle(&machine, 4);
    assert!(wait_for(60, || machine.log(3).contains("has been removed")));
    let (peers, new) = (machine.peers(), machine.address(4));
    expect_soon(&["--check", &peers], 0, "isn't the address of a member");
    stop(third);
    expect_soon(&["--check", &peers], 0, "isn't the address of a member");
    stop(fourth);
    expect_soon(&["--check", &peers], 3, &format!("up: {new} (no answer"));
    let alias = format!("{},localhost:{}", addresses(&machine, &[1, 2]), machine.port(4));
    let text = expect_soon(&["--check", &alias], 3, &format!("up: {new} (no answer"));
    assert!(!text.contains("removed"), "{text}");

    let (is_success, text) = run(&format!("remove 4 {}", cluster(&machine)));
    assert!(is_success && text.contains(&format!("Server 4 at {new} is removed")), "{text}");
    let tolerance = "has 2 voters, and stops serving if one fails";
    assert!(wait_for(60, || run(&format!("remove 4 {}", cluster(&machine))).1.contains(tolerance)));
    expect_soon(&["--check", &peers], 0, "");
    [first, second].into_iter().for_each(stop);
}

#[test]
fn a_wait_for_a_removed_server_ends_at_once() {
    let (machine, _, first) = start_new(&[]);
    succeeds(&add(&machine, 2, ""), "");
    let second = serve(&machine, 2, &[]);
    settle(&machine, 2);
    succeeds(&format!("remove 2 {}", cluster(&machine)), "");
    fails(&format!("status --wait 1h {}", machine.address(2)), "hasn't been removed");
    [first, second].into_iter().for_each(stop);
}

#[test]
#[ignore = "long"]
fn a_waiting_change_says_that_the_majority_is_gone() {
    let machine = Machine::new();
    let [first, second, third] = [1, 2, 3].map(|id| machine.start(id, &[]));
    settle(&machine, 3);
    stop(third);
    let mut command = program();
    command.args(["remove", "2", "--wait", "2m", "--cluster", &machine.address(1)]);
    let mut waiting = KillOnDrop(command.stderr(Stdio::piped()).spawn().unwrap());
    // The lines end with the command, at its time limit.
    let mut lines = BufReader::new(waiting.0.stderr.take().unwrap()).lines().map_while(Result::ok);
    assert!(lines.any(|it| it.contains("too few voters would be up")));
    stop(second);
    assert!(lines.any(|it| it.contains("no majority is up")));
    stop(first);
}

#[test]
fn wrong_certificates_are_explained() {
    let (machine, _, plain) = start_new(&[]);
    let [ours, other] = ["ours", "other"].map(|name| machine.path(name));
    for folder in [&ours, &other] {
        succeeds(&format!("certificates --servers 1 --out {folder}"), "");
    }
    let encrypted = machine.start_alone(2, &["--certificates", &ours]);
    expect_soon(&[&machine.address(1), "--certificates", &ours], 1, "it doesn't use TLS");
    expect_soon(
        &[&machine.address(2), "--certificates", &other],
        1,
        "another certificate authority",
    );
    [plain, encrypted].into_iter().for_each(stop);
}

#[test]
fn a_wrong_time_is_refused() {
    for time in ["soon", "1d", "s", "1.5", ""] {
        let (code, _, why) = status(&["--wait", time]);
        assert!(code == 2 && why.contains("such as 30s"), "{why}");
    }
}

#[test]
fn a_full_database_or_store_fails_the_check_but_a_full_cache_does_not() {
    let limits = ["--database-limit=1=10KB:allkeys-lru,2=10KB", "--max-data=50KB"];
    let (machine, _, server) = start_new(&limits);
    let (address, mut client) = (machine.address(1), machine.client(1));
    for (database, command, reply, code, text) in [
        (1, "SETRANGE a 9500 x", "9501", 0, ""),
        (1, "SETRANGE b 20000 x", "OOM", 0, "database 1 has refused writes"),
        (2, "SETRANGE a 9500 x", "9501", 0, "database 2 is nearly full"),
        (2, "SETRANGE b 1000 x", "OOM", 3, "database 2 is full"),
        (2, "DEL a", "1", 0, ""),
        (0, "SETRANGE a 45000 x", "45001", 3, "has reached its --max-data"),
    ] {
        client.expect(&[(&format!("SELECT {database}"), "OK"), (command, reply)]);
        expect_soon(&["--check", &address], code, text);
    }
    expect_soon(&["--wait=1m", &address], 0, "");
    stop(server);
}
