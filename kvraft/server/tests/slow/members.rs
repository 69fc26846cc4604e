//! Real servers come and go.

use crate::machine::{
    KillOnDrop, Machine, fails, program, run, start_from, stop, succeeds, wait_for,
};
use crate::program::replay;
use std::fs;
use std::process::{Child, Command, Stdio};
use support::deadline;

/// Starts a server that knows all from its data directory, and records its run.
pub fn serve(machine: &Machine, number: u16, more: &[&str]) -> Child {
    start_from(machine.path(number).as_ref(), &[&["--record"], more].concat())
}

pub fn cluster(machine: &Machine) -> String {
    format!("--wait 2m --cluster {}", [1, 2, 3, 4, 5].map(|it| machine.address(it)).join(","))
}

pub fn add(machine: &Machine, number: u16, more: &str) -> String {
    format!("add {} {} {}{more}", machine.address(number), machine.path(number), cluster(machine))
}

pub fn settle(machine: &Machine, number: u16) {
    succeeds(&format!("status --wait 2m {}", machine.address(number)), "");
}

fn figure(machine: &Machine, number: u16, name: &str) -> String {
    let info = machine.client(number).ask("INFO");
    info.lines().find_map(|it| it.strip_prefix(name)?.strip_prefix(':')).unwrap().into()
}

fn expect_answer(machine: &Machine, number: u16, command: &str, expected: &str) {
    assert!(wait_for(60, || machine.client(number).ask(command) == expected), "{command}");
}

#[test]
#[ignore = "long"]
fn a_dead_machine_a_leader_and_a_lost_disk_are_replaced() {
    let machine = Machine::new();
    let [first, second, third] = [1, 2, 3].map(|id| machine.start(id, &[]));
    expect_answer(&machine, 3, "SET a 1", "OK");
    drop(KillOnDrop(third));
    fails(&add(&machine, 4, " --replaces 9"), "no voter 9, but only 1, 2, 3");
    for _ in 0..2 {
        succeeds(&add(&machine, 4, " --replaces 3"), "directory of server 4");
    }
    fails(&add(&machine, 4, " --replaces 2"), "doesn't confirm that it replaces server 2");
    fails(
        &format!("add 127.0.0.1:0{} {} {}", machine.port(3), machine.path(5), cluster(&machine)),
        "write its address as",
    );
    fails(&format!("status --wait 1s {}", machine.address(1)), "not all servers are up");
    succeeds(
        &format!("status {}", machine.address(1)),
        &format!("\n3       {}", machine.address(3)),
    );
    let fourth = serve(&machine, 4, &[]);
    settle(&machine, 4);

    succeeds(&format!("lead 1 {}", cluster(&machine)), "Server 1 leads");
    succeeds(&add(&machine, 5, " --replaces 1"), "directory of server 5");
    let fifth = serve(&machine, 5, &[]);
    settle(&machine, 5);
    for (number, server) in [(1, first), (3, machine.start(3, &[]))] {
        assert!(wait_for(60, || machine.log(number).contains("has been removed")));
        assert!(machine.client(number).ask("GET a").contains("has been removed"));
        fails(&format!("status {}", machine.address(number)), "hasn't been removed");
        stop(server);
    }
    let backup = format!("backup {} --folder {}", machine.path("old"), machine.path(3));
    fails(&backup, "its cluster has removed");
    succeeds(
        &format!("status {}", machine.address(2)),
        &format!("\n5       {}", machine.address(5)),
    );

    stop(second);
    fs::remove_dir_all(machine.path(2)).unwrap();
    machine.expect_failure(2, machine.start(2, &[]), "prepare it with 'kvraft add'");
    succeeds(&add(&machine, 2, ""), "directory of server 6");
    let sixth = machine.start(2, &[]);
    settle(&machine, 2);
    [fourth, fifth, sixth].into_iter().for_each(stop);
    let rest = [2, 4].map(|number| serve(&machine, number, &[]));
    expect_answer(&machine, 2, "GET a", "1");
    rest.into_iter().for_each(stop);
    let log = machine.log(2);
    assert!(!log.contains("server 2 at"), "it calls its predecessor: {log}");
    for number in [4, 5] {
        assert_eq!(replay((machine.path(number) + "/recording-1").as_ref()).1, None);
    }
}

#[test]
fn a_new_server_learns_of_its_removal_when_all_founders_are_gone() {
    let machine = Machine::new();
    let founder = machine.start_alone(1, &[]);
    expect_answer(&machine, 1, "SET a 1", "OK");
    succeeds(&add(&machine, 2, " --replaces 1"), "");
    let _second = KillOnDrop(serve(&machine, 2, &["--log-limit=8MiB"]));
    settle(&machine, 2);
    stop(founder);
    succeeds(&add(&machine, 3, ""), "");
    succeeds(&format!("remove 3 {}", cluster(&machine)), "");
    let _third = KillOnDrop(serve(&machine, 3, &["--log-limit=8MiB"]));
    assert!(wait_for(60, || machine.log(3).contains("has been removed")), "{}", machine.log(3));
}

#[test]
fn no_command_waits_for_a_removed_server() {
    let machine = Machine::new();
    let _servers = machine.start_three(&[]);
    succeeds(&format!("status --wait 2m {}", machine.peers()), "");
    succeeds(&format!("remove 3 --cluster {}", machine.peers()), "");
    let removed = machine.address(3);
    assert!(wait_for(60, || run(&format!("status {removed}")).1.contains("has been removed")));
    for command in ["lead 1", "balance"] {
        let (_, output) = run(&format!("{command} --cluster {removed} --timeout 3s"));
        assert!(output.contains("has been removed") && !output.contains("gave up"), "{output}");
    }
}

#[test]
fn one_server_grows_to_three_and_back() {
    let machine = Machine::new();
    let first = machine.start_alone(1, &[]);
    expect_answer(&machine, 1, "SET a 1", "OK");
    let [second, third] = [2, 3].map(|number| {
        succeeds(&add(&machine, number, ""), "");
        serve(&machine, number, &[])
    });
    settle(&machine, 2);
    settle(&machine, 3);
    stop(first);
    // Its disk isn't mounted. The timeout gives the others time to greet it on a slow machine.
    fs::remove_dir_all(machine.path(1)).unwrap();
    machine.expect_failure(1, machine.start_alone(1, &["--election-timeout", "1m"]), "put it back");
    for number in [1, 1, 2] {
        succeeds(&format!("remove {number} {}", cluster(&machine)), "is removed");
    }
    stop(second);
    fails(&format!("remove 3 {}", cluster(&machine)), "the last voter");
    succeeds(&add(&machine, 4, ""), "");
    let other = machine.start_alone(5, &[]);
    settle(&machine, 5);
    fails(
        &format!("join {} --split --store {}", machine.address(5), machine.address(3)),
        "changes its servers",
    );
    stop(other);
    succeeds(&format!("remove 4 {}", cluster(&machine)), "");
    fails(&add(&machine, 4, ""), "the old directory of server 4");
    expect_answer(&machine, 3, "GET a", "1");

    // No other server could give it a snapshot.
    succeeds(&format!("backup {} {}", machine.path("file"), machine.address(3)), "");
    stop(third);
    for file in fs::read_dir(machine.path(3)).unwrap().flatten() {
        if file.file_name().to_string_lossy().starts_with("parts-") {
            fs::remove_file(file.path()).unwrap();
        }
    }
    let _third = KillOnDrop(serve(&machine, 3, &[]));
    assert!(
        wait_for(60, || machine.log(3).contains("part 0 is missing or damaged")),
        "{}",
        machine.log(3)
    );
}

#[test]
fn a_replacement_uses_the_certificate_of_its_predecessor_or_of_a_new_authority() {
    let machine = Machine::new();
    let folder = machine.path("certificates");
    succeeds(&format!("certificates --peers {} --out {folder}", machine.address(1)), "");
    let tls = ["--certificates", &folder];
    let settle = |number| {
        succeeds(
            &format!("status --wait 2m {} --certificates {folder}", machine.address(number)),
            "leader",
        );
    };
    let first = machine.start_alone(1, &tls);
    settle(1);
    fails(&add(&machine, 2, ""), "add --certificates");
    succeeds(&add(&machine, 2, &format!(" --replaces 1 --certificates {folder}")), "");
    let second = serve(&machine, 2, &tls);
    assert!(wait_for(120, || machine.log(1).contains("has been removed")));
    stop(first);
    settle(2);

    let new = machine.path("new");
    succeeds(&format!("certificates --peers {} --out {new}", machine.address(3)), "");
    let files = [&folder, &new].map(|it| format!("{it}/authority.crt"));
    let both = files.each_ref().map(|it| fs::read(it).unwrap()).concat();
    for file in files {
        fs::write(file, &both).unwrap();
    }
    succeeds(&add(&machine, 3, &format!(" --replaces 2 --certificates {new}")), "");
    let third = serve(&machine, 3, &["--certificates", &new]);
    assert!(wait_for(120, || machine.log(2).contains("has been removed")));
    [second, third].into_iter().for_each(stop);
}

#[test]
#[ignore = "long"]
fn a_group_with_a_dead_machine_takes_another_group_and_keeps_its_addresses() {
    let machine = Machine::new();
    let [first, second, third] = [1, 2, 3].map(|id| machine.start(id, &[]));
    let other = machine.start_alone(4, &[]);
    expect_answer(&machine, 3, "SET a 1", "OK");
    stop(third);
    settle(&machine, 1);
    settle(&machine, 4);
    succeeds(&format!("join {} --split --store {}", machine.address(4), machine.peers()), "");
    // The address of the other group would leave open which cluster is meant.
    let only_own = |line: String| line.replace(&format!(",{}", machine.address(4)), "");
    let add = |machine, number, more| only_own(add(machine, number, more));
    let cluster = |machine| only_own(cluster(machine));
    fails(&add(&machine, 5, " --replaces 3"), "a group keeps its addresses");
    fails(&format!("remove 3 {}", cluster(&machine)), "a group keeps its addresses");
    fs::remove_dir_all(machine.path(3)).unwrap();
    succeeds(&add(&machine, 3, ""), "directory of server 4");
    let third = serve(&machine, 3, &[]);
    succeeds(&format!("lead 4 {}", cluster(&machine)), "");
    settle(&machine, 4);
    succeeds(&format!("leave 1 --store {}", machine.peers()), "");
    stop(third);
    fs::remove_dir_all(machine.path(3)).unwrap();
    fails(&add(&machine, 5, ""), "a group keeps its addresses");
    succeeds(&add(&machine, 3, ""), "directory of server 5");
    [first, second].into_iter().for_each(stop);
    expect_answer(&machine, 4, "GET a", "1");
    stop(other);
}

#[test]
#[ignore = "long"]
fn the_folders_of_survivors_become_a_backup() {
    let machine = Machine::new();
    let [first, second, third] = [1, 2, 3].map(|id| machine.start(id, &["--log-limit", "65536"]));
    for key in 0..50 {
        expect_answer(&machine, 3, &format!("SET {key} {}", "x".repeat(9000)), "OK");
    }
    stop(third);
    expect_answer(&machine, 1, "SET last 1 EX 1000", "OK");
    let backup =
        |file, folder| format!("backup {} --folder {}", machine.path(file), machine.path(folder));
    fails(&backup("old", 1), "another");
    drop([first, second].map(KillOnDrop));
    fails(&format!("{} {}/", backup("old", 3), machine.path(3)), "may be missing");
    succeeds(&format!("{} {}", backup("whole", 2), machine.path(3)), "are a majority");
    succeeds(&format!("restore {} {}", machine.path("whole"), machine.path(4)), "restored");
    let new = machine.start_alone(4, &[]);
    expect_answer(&machine, 4, "DBSIZE", "51");
    expect_answer(&machine, 4, "PERSIST last", "1");
    stop(new);
}

#[test]
#[ignore = "long"]
fn the_folders_of_groups_become_a_backup_only_if_they_agree_on_the_slots() {
    let machine = Machine::new();
    machine.two_groups().into_iter().for_each(stop);
    let copy =
        deadline::output(Command::new("cp").args(["-r", &machine.path(2), &machine.path("lags")]));
    assert!(copy.status.success(), "{copy:?}");
    let servers = [1, 2].map(|number| machine.start_group(number, &[]));
    settle(&machine, 1);
    succeeds(&format!("move 16000-16383 --to 1 --store {} --wait", machine.address(1)), "");
    servers.into_iter().for_each(stop);
    let backup = |folders: &[&str]| {
        let folders: Vec<_> = folders.iter().map(|it| machine.path(it)).collect();
        format!("backup {} --folder {}", machine.path("file"), folders.join(" "))
    };
    fails(&backup(&["2"]), "no directory is of group 1");
    fails(&backup(&["1", "lags"]), "lacks a move");
    succeeds(&backup(&["2", "."]), "are a majority");
    let restore =
        format!("restore {} {} {}", machine.path("file"), machine.path(3), machine.path(4));
    succeeds(&restore, "3: group 1 restored");
    let servers = [3, 4].map(|number| machine.start_group(number, &[]));
    succeeds(&machine.join(4, 3), "");
    expect_answer(&machine, 3, "GET foo", "2");
    expect_answer(&machine, 4, "GET bar", "1");
    servers.into_iter().for_each(stop);
}

#[test]
fn the_cluster_on_this_machine_gets_a_server() {
    let machine = Machine::new();
    let (data, port) = (machine.path("data"), machine.port(1).to_string());
    fails(&format!("add --data {data}"), "has no cluster");
    fails(&format!("add {}", cluster(&machine)), "<HOST:PORT>");
    let earlier = crate::machine::start(
        (machine.path("earlier") + "/1").as_ref(),
        "true",
        1,
        &machine.address(1),
        &[],
    );
    settle(&machine, 1);
    stop(earlier);
    let arguments = ["--servers", "1", "--port", &port, "--data", &data];
    let _cluster = KillOnDrop(program().args(arguments).stdout(Stdio::null()).spawn().unwrap());
    expect_answer(&machine, 1, "SET a 1", "OK");
    fails(&format!("add --data {}", machine.path("earlier")), "it runs another cluster");
    succeeds(&format!("add --data {data} --wait 2m"), &machine.address(2));
    settle(&machine, 2);
    let pid = figure(&machine, 2, "process_id");
    succeeds(&format!("remove 2 {}", cluster(&machine)), "");
    let signal = |name| {
        let kill = format!("kill -{name} {pid}");
        deadline::output(Command::new("sh").args(["-c", &kill])).status.success()
    };
    assert!(signal("TERM") && wait_for(60, || !signal("0")));
    fs::remove_dir_all(format!("{data}/2")).unwrap();
    succeeds(
        &format!("add --data {data} --replaces 1 --wait 2m"),
        "/2 is the directory of server 3",
    );
    settle(&machine, 2);
    expect_answer(&machine, 2, "GET a", "1");
}

#[test]
fn a_leader_that_is_stopped_hands_over() {
    let machine = Machine::new();
    let start =
        |id| machine.start_after("true", id, &[1, 2].map(|it| machine.address(it)).join(","), &[]);
    let second = start(2);
    // One of two servers can't win an election by itself, so its term rises only with a hand-over. A slow machine may miss one.
    let term = || figure(&machine, 2, "term");
    let hands_over = |_| {
        let first = start(1);
        settle(&machine, 1);
        succeeds(&format!("lead 1 {}", cluster(&machine)), "");
        let before = term();
        stop(first);
        term() != before
    };
    assert!((0..20).any(hands_over));
    stop(second);
}

#[test]
#[ignore = "long"]
fn a_removed_server_learns_that_from_the_successors_of_all_that_it_knows() {
    let machine = Machine::new();
    let [first, second, third] = [1, 2, 3].map(|id| machine.start(id, &[]));
    settle(&machine, 3);
    stop(third);
    succeeds(&add(&machine, 4, " --replaces 3"), "");
    let fourth = serve(&machine, 4, &[]);
    settle(&machine, 4);
    let successors = [(1, first), (2, second)].map(|(number, server)| {
        stop(server);
        fs::remove_dir_all(machine.path(number)).unwrap();
        succeeds(&add(&machine, number, ""), "");
        let successor = serve(&machine, number, &[]);
        settle(&machine, number);
        successor
    });
    let third = machine.start(3, &[]);
    assert!(wait_for(60, || machine.log(3).contains("has been removed")), "{}", machine.log(3));
    successors.into_iter().chain([third, fourth]).for_each(stop);
}
