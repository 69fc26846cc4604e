//! Stores with several groups, with real servers. Each group has one server: the simulator tests their elections.

use crate::machine::{
    Client, KillOnDrop, Machine, connect, fails, program, run, stop, succeeds, wait_for,
};
use kvraft::rsm::Seq;
use kvraft_engine::OnceOp;
use kvraft_engine::slots::slot_of;
use kvraft_server::link::{MAX_FRAME, write_frame};
use kvraft_server::serve::Serve;
use kvraft_server::{CallError, Running};
use kvraft_store::group::{GroupOp, Route};
use kvraft_store::sharding::{Ask, Request};
use kvraft_store::{Command, Response};
use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, Read, Write};
use std::process::{Child, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use support::deadline;

/// With two groups, the first has the key `bar`, and the second has `foo`.
pub const BOTH: &str = "MGET bar foo";

impl Client {
    /// Returns all keys, in the order of their pages.
    fn scan(&mut self) -> Vec<String> {
        let (mut cursor, mut keys) = ("0".to_string(), Vec::new());
        deadline::until(|| {
            let page = self.ask(&format!("SCAN {cursor} COUNT 700"));
            let mut words = page.split_whitespace().map(String::from);
            cursor = words.next().unwrap();
            keys.extend(words);
            cursor == "0"
        });
        keys
    }
}

/// Repeats a read on new connections until it has this answer: servers need a moment after their start.
pub fn expect_soon(port: u16, command: &str, expected: &str) {
    let mut answer = String::new();
    let is_expected = wait_for(60, || {
        answer = Client::new(port).ask(command);
        answer == expected
    });
    assert!(is_expected, "{command} is answered with {answer}");
}

impl Machine {
    /// Starts a cluster that can become a group, and waits until it accepts clients.
    pub fn start_group(&self, number: u16, more: &[&str]) -> Child {
        let server = self.start_alone(number, &[&["--log-limit", "1MiB"], more].concat());
        connect(self.port(number));
        server
    }

    /// Starts the program without a command, for two groups that begin at the port of `number`.
    fn start_local(&self, number: u16, data: &str, errors: Stdio) -> Child {
        let (mut command, port) = (program(), self.port(number).to_string());
        command.args([
            "--groups",
            "2",
            "--split",
            "--servers",
            "1",
            "--port",
            &port,
            "--data",
            data,
        ]);
        command.stdout(Stdio::piped()).stderr(errors).spawn().unwrap()
    }

    pub fn join(&self, new: u16, store: u16) -> String {
        format!("join {} --store {} --wait", self.address(new), self.address(store))
    }

    /// Returns a join that splits database 0, or finds it split.
    pub fn split(&self, new: u16, store: u16) -> String {
        format!("{} --split", self.join(new, store))
    }

    /// Starts two groups, with the values 1 and 2 for [`BOTH`].
    pub fn two_groups(&self) -> [Child; 2] {
        let servers = [1, 2].map(|number| self.start_group(number, &[]));
        succeeds(&self.split(2, 1), "slots 8192-16383");
        let mut client = self.client(1);
        assert_eq!([client.ask("SET bar 1"), client.ask("SET foo 2")], ["OK", "OK"]);
        servers
    }
}

#[test]
fn a_store_grows_and_shrinks_while_clients_write() {
    const KEYS: usize = 6_000;
    let machine = Machine::new();
    let [first, second, third] = [1, 2, 3].map(|number| machine.start_group(number, &[]));
    let mut client = machine.client(1);
    for start in (0..KEYS).step_by(1_000) {
        let pairs: Vec<_> = (start..start + 1_000).map(|it| format!("key{it} {it}")).collect();
        assert_eq!(client.ask(&format!("MSET {}", pairs.join(" "))), "OK");
    }
    // This slot needs several parcels.
    for number in 0..3 {
        assert_eq!(client.ask(&format!("SETRANGE {{foo}}{number} 999999 x")), "1000000");
    }
    let old_cursor = client.ask("SCAN 0").split(' ').next().unwrap().to_string();
    fails(&machine.join(2, 1), "fail with CROSSSLOT");
    fails(
        &format!("{} {} --force", machine.split(2, 1), machine.address(3)),
        "one join after the other",
    );
    fails(&format!("{} --force", machine.split(1, 2)), "only an empty cluster can join");
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let counter = scope.spawn(|| {
            let mut client = machine.client(1);
            let (mut count, mut in_doubt) = (0, 0);
            while !is_done.load(Ordering::Relaxed) {
                let answer = client.ask("INCR foo");
                // A busy machine may need longer than a server waits.
                if answer.starts_with("UNKNOWN") {
                    in_doubt += 1;
                    continue;
                }
                let (next, expected) = (count + 1, count + 1..=count + 1 + in_doubt);
                count = answer.parse::<u64>().expect(&answer);
                assert!(expected.contains(&count), "{count} is not in {expected:?}");
                in_doubt -= count - next;
                if !support::long::is_on() {
                    // Otherwise this client would keep a core busy until all slots have moved.
                    #[expect(clippy::disallowed_methods, reason = "the servers are real")]
                    std::thread::sleep(std::time::Duration::from_millis(5));
                }
            }
            count..=count + in_doubt
        });
        let change = scope.spawn(|| {
            succeeds(&machine.split(2, 1), "All slots are in their places");
            succeeds(&machine.split(3, 2), "group 3");
            succeeds(
                &format!("move 12182,0-9 --to 1 --wait --store {}", machine.address(3)),
                ",12182\n",
            );
            succeeds(&format!("leave 1 --store {}", machine.address(1)), "Group 1 has left");
        });
        let changed = change.join();
        is_done.store(true, Ordering::Relaxed);
        changed.unwrap();
        let expected = counter.join().unwrap();
        let count = client.ask("GET foo").parse().unwrap();
        assert!(expected.contains(&count), "{count} is not in {expected:?}");
    });
    assert!(client.ask(&format!("SCAN {old_cursor}")).contains("Start again"));
    stop(first);
    succeeds(&format!("leave 1 --store {}", machine.address(2)), "Group 1 has left");
    succeeds(&format!("balance --store {}", machine.address(3)), "group 2");
    succeeds(&format!("status --check --store {}", machine.address(3)), &machine.address(2));
    let mut client = machine.client(2);
    let keys = client.scan();
    assert_eq!([keys.len(), keys.iter().collect::<BTreeSet<_>>().len()], [KEYS + 4; 2]);
    assert_eq!(client.ask("DBSIZE"), keys.len().to_string());
    assert_eq!(client.ask("MGET key0 key1 key2 key5999"), "0 1 2 5999");
    assert_eq!(client.ask("STRLEN {foo}2"), "1000000");
    assert_eq!([client.ask("FLUSHDB"), client.ask("DBSIZE")], ["OK", "0"]);
    [second, third].into_iter().for_each(stop);
}

#[test]
fn several_keys_need_one_slot_only_if_they_change_at_one_moment() {
    let machine = Machine::new();
    let servers = machine.two_groups();
    let mut client = machine.client(2);
    let session = client.ask("SESSION");
    let (once, several) =
        (format!("ONCE {session} 1 APPEND bar 0"), format!("ONCE {session} 2 DEL bar foo"));
    for (commands, answer) in [
        (vec!["MSET bar 3 foo 4"], "CROSSSLOT"),
        (vec!["MSETNX a 3 b 4"], "CROSSSLOT"),
        (vec!["MULTI", "SET bar 3", "GET foo", "EXEC"], "CROSSSLOT"),
        (vec!["MULTI", "DBSIZE", "EXEC"], "CROSSSLOT this store has several groups, so DBSIZE"),
        (vec!["WATCH bar", "MULTI", "SET foo 3", "EXEC"], "CROSSSLOT"),
        (vec![&several], "CROSSSLOT"),
        (vec![BOTH], "1 2"),
        (vec![&once, &once, BOTH], "10 2"),
        (
            vec![
                "MSET {bar}1 a {bar}2 b",
                "WATCH {bar}1",
                "MULTI",
                "GET {bar}2",
                "INCR bar",
                "EXEC",
            ],
            "b 11",
        ),
        (vec!["KEYS *o"], "foo"),
        (vec!["EXISTS bar foo foo missing"], "3"),
        (vec!["DEL bar foo missing"], "2"),
        (vec!["CLUSTER KEYSLOT foo"], "12182"),
        (vec!["CLUSTER SLOTS"], "ERR This instance has cluster support disabled"),
        (vec!["SNAPSHOTPART 1 0"], "ERR this store has several groups"),
    ] {
        let last = commands.iter().map(|command| client.ask(command)).last().unwrap();
        assert!(last.starts_with(answer), "{commands:?}: {last}");
    }
    assert!(client.ask("INFO").contains("cluster_enabled:0\r\n"));
    servers.into_iter().for_each(stop);
}

#[test]
fn a_dead_group_stops_only_its_own_slots_until_it_is_given_up() {
    let machine = Machine::new();
    let [first, second] = machine.two_groups();
    let give_up = format!("leave 1 --lost --store {}", machine.address(2));
    fails(&give_up, "isn't lost");
    stop(first);
    let mut client = machine.client(2);
    assert!(client.ask("SET bar 3\r\nSET foo 4").starts_with("UNKNOWN outcome"));
    assert_eq!(client.answer(), "OK");
    assert!(client.ask("GET bar").contains("or a slot is still on its way"));
    fails(&format!("status --check {}", machine.address(2)), "should have slots 0-8191");
    fails(
        &format!("backup {} {} --wait 1s", machine.path("file"), machine.address(2)),
        "group 1 doesn't answer",
    );

    fs::remove_dir_all(machine.path(1)).unwrap();
    let first = machine.start_group(1, &[]);
    fails(&machine.split(1, 2), "these servers know no group");
    assert!(wait_for(60, || machine.client(1).figure("taken_for_group") == 1));
    fails(&give_up, "1 of its servers run");
    stop(first);
    succeeds(&give_up, "slots 0-16383");
    expect_soon(machine.port(2), BOTH, "nil 4");
    let first = machine.start_group(1, &[]);
    succeeds(&machine.split(1, 2), "group 3");
    expect_soon(machine.port(1), BOTH, "nil 4");
    [first, second].into_iter().for_each(stop);
}

#[test]
fn a_group_with_too_many_clients_is_not_lost() {
    let machine = Machine::new();
    let servers = [machine.start_group(1, &[]), machine.start_group(2, &["--max-clients", "6"])];
    succeeds(&machine.split(2, 1), "");
    let mut clients = Vec::new();
    for _ in 0..6 {
        let mut client = machine.client(2);
        client.send("PING");
        // The last ones are refused.
        client.0.read_line(&mut String::new()).ok();
        clients.push(client);
    }
    assert_eq!(machine.client(2).answer(), "ERR max number of clients reached");
    fails(&format!("leave 2 --lost --store {}", machine.address(1)), " lost");
    drop(clients);
    servers.into_iter().for_each(stop);
}

#[test]
fn a_join_takes_a_leave_back() {
    let machine = Machine::new();
    let servers = machine.two_groups();
    let store = format!("--store {}", machine.address(1));
    succeeds(&format!("balance {store}"), "moves no slot");
    // After the slot of `foo`, the group pauses for half an hour.
    assert_eq!(machine.client(2).ask("SET a 1"), "OK");
    assert_eq!(machine.client(2).ask("SETRANGE foo 1999999 x"), "2000000");
    std::thread::scope(|scope| {
        scope.spawn(|| fails(&format!("leave 2 --speed 1KB {store}"), "group 2 stays"));
        let leaves = || run(&format!("status {}", machine.address(1))).1.contains("it leaves");
        assert!((0..300).any(|_| leaves()));
        succeeds(&format!("join {} --split --speed 1GB {store}", machine.address(2)), "group 2");
    });
    // It can be repeated, also through the group itself.
    succeeds(&format!("join {0} --store {0}", machine.address(2)), "moves no slot");
    expect_soon(machine.port(1), "STRLEN foo", "2000000");
    let [first, second] = servers;
    stop(second);
    succeeds(&format!("move 0 --to 2 {store}"), "shows where the slots are");
    stop(first);
}

#[test]
#[ignore = "long"]
fn values_above_the_limit_for_input_reach_their_group() {
    let machine = Machine::new();
    let servers = [machine.start_group(1, &[]), machine.start_group(2, &["--max-input", "1MB"])];
    let mut client = machine.client(1);
    assert_eq!(client.ask("SETRANGE foo 2999999 x"), "3000000");
    succeeds(&machine.split(2, 1), "All slots are in their places");
    let set = format!("*3\r\n$3\r\nSET\r\n$3\r\nfoo\r\n$4000000\r\n{}", "x".repeat(4_000_000));
    assert_eq!([client.ask(&set), client.ask("STRLEN foo")], ["OK", "4000000"]);

    // Frames that never end take only so much memory. The oldest one has to go.
    let mut frame = vec![0; 16 << 20];
    frame[..4].copy_from_slice(&(MAX_FRAME as u32).to_le_bytes());
    let mut links = [(); 5].map(|()| machine.client(2));
    for link in &mut links {
        assert_eq!(link.ask("GROUPLINK"), "OK");
        link.0.get_mut().write_all(&frame).unwrap();
    }
    assert_eq!(links[0].0.read(&mut [0]).unwrap(), 0);
    assert_eq!(client.ask(&set), "OK");
    drop(links);

    // A single frame always arrives, because it may be the parcel of a database.
    let mut link = machine.client(2);
    assert_eq!(link.ask("GROUPLINK"), "OK");
    frame[..4].copy_from_slice(&(200_u32 << 20).to_le_bytes());
    for _ in 0..7 {
        link.0.get_mut().write_all(&frame).unwrap();
    }
    drop(link);
    servers.into_iter().for_each(stop);
}

#[test]
#[ignore = "long"]
fn a_restored_group_gets_the_addresses_that_it_has_missed() {
    let machine = Machine::new();
    let (old, file) = (machine.two_groups(), machine.path("file"));
    succeeds(&format!("backup {file} {}", machine.address(1)), "MB");
    old.into_iter().for_each(stop);
    succeeds(&format!("restore {file} {} {}", machine.path(3), machine.path(4)), "");
    let [first, second] = [3, 4].map(|number| machine.start_group(number, &[]));
    expect_soon(machine.port(3), "GET bar", "1");
    expect_soon(machine.port(4), "GET foo", "2");
    fails(&format!("leave 2 --lost --store {}", machine.address(3)), "may still run");
    succeeds(&machine.split(4, 3), "");

    // As if the join had been stopped before the second group had the plan.
    stop(second);
    fs::remove_dir_all(machine.path(4)).unwrap();
    succeeds(&format!("restore {file} {} --group 2", machine.path(4)), "");
    let second = machine.start_group(4, &[]);
    expect_soon(machine.port(4), "GET foo", "2");
    succeeds(&machine.split(4, 3), "");
    expect_soon(machine.port(4), BOTH, "1 2");

    // The counts of writes of a restored store are far ahead of those of a new cluster.
    let third = machine.start_group(5, &[]);
    succeeds(&machine.split(5, 3), "All slots are in their places");
    [first, second, third].into_iter().for_each(stop);
}

#[test]
fn a_cluster_with_keys_gets_groups_only_by_a_join() {
    let machine = Machine::new();
    let server = machine.start_group(1, &[]);
    assert_eq!(machine.client(1).ask("SET bar 1"), "OK");
    stop(server);
    let mut program = machine.start_local(1, &machine.path(""), Stdio::piped());
    // It prints a line only if it goes on.
    if deadline::lines(&mut program).next().is_some() {
        program.kill().unwrap();
    }
    let errors = String::from_utf8(deadline::wait_with_output(program).stderr).unwrap();
    assert!(errors.contains("a single cluster with keys"), "{errors}");
}

#[test]
fn a_higher_speed_ends_the_pause_after_a_large_slot() {
    let machine = Machine::new();
    let servers = machine.two_groups();
    assert_eq!(machine.client(1).ask("SETRANGE bar 999999 x"), "1000000");
    let store = format!("--store {} --wait", machine.address(1));
    succeeds(&format!("move 5061 --to 2 --speed 1KB {store}"), "5061,8192-16383");
    succeeds(
        &format!("move 0-8191 --to 2 --speed 100MB/s {store}"),
        "All slots are in their places",
    );
    servers.into_iter().for_each(stop);
}

#[test]
fn a_backup_has_all_groups() {
    let machine = Machine::new();
    let old = machine.two_groups();
    let file = machine.path("file");
    succeeds(&format!("backup {file} {}", machine.address(2)), "MB");
    let folders = ["new/1", "new/2"].map(|name| machine.path(name));
    fails(&format!("restore {file} {}", folders[0]), "has the groups 1, 2");
    fails(&format!("restore {file} {} --group 3", folders[0]), "has the groups 1, 2");
    let (bytes, damaged) = (fs::read(&file).unwrap(), machine.path("damaged"));
    fs::write(&damaged, &bytes[..bytes.len() - 1]).unwrap();
    fails(&format!("restore {damaged} {} --group 1", folders[0]), "damaged or incomplete");
    succeeds(&format!("restore {file} {}", folders.join(" ")), "group 2 restored");

    let mut new = KillOnDrop(machine.start_local(3, &machine.path("new"), Stdio::inherit()));
    let lines: Vec<_> = deadline::lines(&mut new.0).take(2).collect();
    assert_eq!(lines[1], format!("group 2  {}  slots 8192-16383", machine.address(4)));
    expect_soon(machine.port(3), BOTH, "1 2");
    assert_eq!(machine.client(3).ask("SET foo new"), "OK");
    expect_soon(machine.port(4), BOTH, "1 new");
    expect_soon(machine.port(1), BOTH, "1 2");
    fails(&machine.split(4, 1), "belongs to another store");
    for (group, join) in [(2, machine.split(5, 3)), (1, machine.split(4, 5))] {
        let _ = fs::remove_dir_all(machine.path(5));
        succeeds(&format!("restore {file} {} --group {group}", machine.path(5)), "");
        let copy = machine.start_group(5, &[]);
        expect_soon(machine.port(5), ["GET bar", "GET foo"][group - 1], &group.to_string());
        fails(&join, &format!("is a copy of group {group}"));
        stop(copy);
    }
    drop(new);
    old.into_iter().for_each(stop);
}

#[test]
fn a_join_checks_certificates_and_passwords_before_it_changes_anything() {
    let machine = Machine::new();
    let [one, two, password] = ["one", "two", "password"].map(|name| machine.path(name));
    let authority = |folder: &str| format!("{folder}/authority.crt");
    fs::write(&password, "secret").unwrap();
    let servers = [(1, &one), (2, &two)].map(|(number, folder)| {
        succeeds(&format!("certificates --servers 1 --out {folder}"), "");
        machine.start_group(number, &["--certificates", folder, "--password-file", &password])
    });
    let access = format!("--certificates {one} --password-file {password}");
    let join = format!("{} {access}", machine.split(2, 1));
    let status = format!("status {} {access}", machine.address(1));
    let both = [&one, &two].map(|folder| fs::read_to_string(authority(folder)).unwrap()).concat();
    fs::write(authority(&one), &both).unwrap();
    fails(
        &format!("{join} --timeout 1s"),
        &format!("{} can't reach {}", machine.address(2), machine.address(1)),
    );
    let (_, output) = deadline::until_some(|| Some(run(&status)).filter(|(is_ok, _)| *is_ok));
    assert!(!output.contains("group"), "{output}");
    fs::write(authority(&two), &both).unwrap();
    succeeds(&join, "All slots are in their places");
    succeeds(&status, "8192-16383");
    servers.into_iter().for_each(stop);
}

#[test]
fn a_link_needs_a_login_and_ends_at_an_invalid_frame() {
    let machine = Machine::new();
    fs::write(machine.path("password"), "secret").unwrap();
    let server = machine.start_group(1, &["--password-file", &machine.path("password")]);
    for nonsense in [&[0xff; 4][..], &[1, 0, 0, 0, 0xff]] {
        let mut client = machine.client(1);
        assert!(client.ask("GROUPLINK").starts_with("NOAUTH"));
        assert_eq!([client.ask("AUTH secret"), client.ask("GROUPLINK")], ["OK", "OK"]);
        client.0.get_mut().write_all(nonsense).unwrap();
        assert_eq!(client.0.read_to_end(&mut Vec::new()).unwrap(), 0);
    }
    stop(server);
}

/// The replies together are above `--max-output`, so the server would close the link if it made them all at once.
#[test]
fn a_link_gets_long_replies_only_as_fast_as_it_reads() {
    const READS: u64 = 600;
    let machine = Machine::new();
    let servers = [1, 2].map(|number| machine.start_group(number, &["--max-output", "40MB"]));
    succeeds(&machine.split(2, 1), "");
    let mut client = machine.client(1);
    assert_eq!([client.ask("SETRANGE bar 199999 x"), client.ask("GROUPLINK")], ["200000", "OK"]);
    let mut bytes = Vec::new();
    for id in 0..READS {
        let route = Route { slots: vec![(slot_of(b"bar"), 0)], own_since: None };
        let op = GroupOp::Client { route, command: Command::Get { key: "bar".into() } }.into();
        let op = OnceOp { session: "0-0".parse().unwrap(), seq: Seq::new(id), op };
        write_frame(&Request { id, to: None, ask: Ask::Do(op) }, &mut bytes);
    }
    client.0.get_mut().write_all(&bytes).unwrap();
    let least = READS * 200_000;
    assert_eq!(std::io::copy(&mut client.0.take(least), &mut std::io::sink()).unwrap(), least);
    servers.into_iter().for_each(stop);
}

#[test]
fn a_program_calls_all_groups() {
    let machine = Machine::new();
    let first = machine.start_group(1, &[]);
    let second =
        Running::start_store(&Serve::new(1, &[&machine.address(2)], machine.path(2))).unwrap();
    let mut client = machine.client(2);
    let (address, clients) = (client.0.get_ref().local_addr().unwrap(), client.ask("CLIENT LIST"));
    assert!(clients.contains(&format!(" addr={address} ")), "{clients}");
    succeeds(&machine.split(2, 1), "");
    let put = |key: &str| Command::Put { key: key.into(), value: "1".into() };
    assert_eq!(second.call(put("bar")), Ok(Response::Stored));
    assert_eq!(second.call(Command::All(vec![put("bar"), put("foo")])), Err(CallError::CrossSlot));
    expect_soon(machine.port(1), BOTH, "1 nil");
    stop(first);
}
