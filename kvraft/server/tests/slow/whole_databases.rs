//! Whole databases in a store with groups, with real servers.

use crate::groups::expect_soon;
use crate::machine::{Client, KillOnDrop, Machine, fails, program, run, succeeds, wait_for};
use std::process::Stdio;
use support::deadline;

impl Machine {
    /// Starts two clusters, and waits until both can write.
    pub fn two_clusters(&self) -> [KillOnDrop; 2] {
        let servers = [1, 2].map(|number| KillOnDrop(self.start_group(number, &[])));
        for number in [1, 2] {
            expect_soon(self.port(number), "DEL nothing", "0");
        }
        servers
    }

    fn select(&self, number: u16, database: u8) -> Client {
        let mut client = self.client(number);
        client.expect(&[(&format!("SELECT {database}"), "OK")]);
        client
    }

    fn move_database(&self, database: &str, to: u32) -> String {
        format!("move --database {database} --to {to} --wait --store {}", self.address(1))
    }
}

#[test]
#[ignore = "long"]
fn a_store_keeps_everything_through_a_join_moves_and_a_backup() {
    let machine = Machine::new();
    let servers = machine.two_clusters();
    machine.client(1).expect(&[("RPUSH jobs a b", "2"), ("SELECT 3", "OK"), ("SADD s x", "1")]);
    fails(&machine.join(2, 1), "--whole keeps database 0 in one group");
    let join = format!("{} --whole --independent-databases", machine.join(2, 1));
    succeeds(&join, "keeps all databases whole");
    fails(&format!("{} --split", machine.join(2, 1)), "only the first join decides");

    fails(&format!("move 3 --to 1 --store {}", machine.address(1)), "slot 3 has no database");
    fails(&machine.move_database("1 3", 1), "cannot be used with");

    let (mut worker, mut subscriber) = (machine.select(2, 3), machine.select(1, 3));
    worker.send("BLPOP work 0");
    subscriber.expect(&[("SUBSCRIBE news", "subscribe news 1")]);
    succeeds(&machine.move_database("3", 1), "All slots are in their places");
    succeeds(&machine.move_database("0,3", 2), "Database 3 moves to group 2");
    machine.select(1, 3).expect(&[
        ("SETRANGE long 19999999 x", "20000000"),
        (
            "EVAL \"redis.call('RPUSH', 'work', 'job'); redis.call('PUBLISH', 'news', 'hi')\" 0",
            "nil",
        ),
    ]);
    assert_eq!([worker.answer(), subscriber.answer()], ["work job", "message news hi"]);
    succeeds(&machine.move_database("3", 1), "");
    assert_eq!(machine.select(2, 3).ask("GET long").len(), 20_000_000);
    let (is_up, status) = run(&format!("status --check {}", machine.address(2)));
    assert!(status.contains("database 0 is whole") && status.contains("group 1  2,3,4,6,"));
    let rows = ["0                   1            0  2", "3                   2            0  1"];
    assert!(is_up && rows.iter().all(|row| status.contains(row)), "{status}");

    let file = machine.path("backup");
    succeeds(&format!("backup {file} {}", machine.address(1)), "");
    succeeds(&format!("verify {file}"), "3 keys");
    drop(servers);
    succeeds(&format!("restore {file} {} {}", machine.path(3), machine.path(4)), "");
    let _servers = [3, 4].map(|number| KillOnDrop(machine.start_group(number, &[])));
    expect_soon(machine.port(4), "LRANGE jobs 0 -1", "a b");
    assert!(wait_for(60, || run(&machine.join(4, 3)).0));
    expect_soon(machine.port(3), "LRANGE jobs 0 -1", "a b");
    machine.select(4, 3).expect(&[("SMEMBERS s", "x"), ("FLUSHALL", "OK"), ("DBSIZE", "0")]);
    machine.client(3).expect(&[("DBSIZE", "0")]);
}

#[test]
fn a_join_splits_only_database_0_and_only_when_told() {
    let machine = Machine::new();
    let _servers = machine.two_clusters();
    let mut client = machine.select(1, 1);
    client.expect(&[("RPUSH jobs a", "1")]);
    fails(&machine.join(2, 1), "may have had more than strings");
    succeeds(&format!("{} --split", machine.join(2, 1)), "Only database 1 has pub/sub");
    fails(&format!("{} --whole", machine.join(2, 1)), "has split database 0 for good");
    fails(&machine.move_database("0", 2), "has split database 0 over all slots");
    fails(&machine.move_database("64", 2), "expected a database from 0 to 63");
    let session = client.ask("SESSION");
    client.expect(&[
        ("MSET bar 1 foo 2", "OK"),
        ("LPOP jobs", "a"),
        (&format!("ONCE {session} 1 FLUSHALL"), "ERR with groups, flushall is not possible"),
        ("SELECT 0", "OK"),
        (&format!("ONCE {session} 2 FLUSHALL"), "CROSSSLOT"),
        (&format!("ONCE {session} 3 DATABASES ENABLE"), "ERR with groups, databases is not"),
        ("MSET bar 1 foo 2", "CROSSSLOT"),
        ("LPOP jobs", "ERR unknown command 'lpop' in database 0"),
        ("SUBSCRIBE +switch-master", "subscribe"),
    ]);
}

#[test]
fn a_join_does_not_turn_on_the_databases_unasked() {
    let machine = Machine::new();
    let _servers = machine.two_clusters();
    let _third = KillOnDrop(machine.start_without_databases(3));
    let join = format!("{} --whole", machine.join(2, 3));
    fails(&join, "send DATABASES ENABLE first");
    machine.client(3).expect(&[("SELECT 1", "ERR"), ("DATABASES ENABLE", "OK")]);
    succeeds(&join, "keeps all databases whole");
}

#[test]
fn the_first_join_needs_a_choice_even_with_force() {
    let machine = Machine::new();
    let _servers = machine.two_clusters();
    fails(&format!("{} --force", machine.join(2, 1)), "--whole keeps database 0 in one group");
    succeeds(&format!("{} --whole", machine.join(2, 1)), "keeps all databases whole");
}

#[test]
fn local_groups_keep_database_0_whole() {
    let (machine, mut command) = (Machine::new(), program());
    command.args(["--groups=2", "--servers=1", &format!("--port={}", machine.port(1)), "--data"]);
    let mut local =
        KillOnDrop(command.arg(machine.path("")).stdout(Stdio::piped()).spawn().unwrap());
    assert!(deadline::lines(&mut local.0).any(|line| line.starts_with("group 2")));
    expect_soon(machine.port(2), "RPUSH jobs a", "1");
    succeeds(&format!("status {}", machine.address(1)), "database 0 is whole");
}

#[test]
fn a_join_refuses_to_separate_channels_that_clients_share() {
    let machine = Machine::new();
    let _servers = machine.two_clusters();
    let mut subscriber = machine.select(1, 1);
    subscriber.expect(&[("SUBSCRIBE news", "subscribe")]);
    machine.select(1, 2).expect(&[("PUBLISH news a", "1")]);
    assert_eq!(subscriber.answer(), "message news a");
    let join = format!("{} --whole", machine.join(2, 1));
    fails(&join, "have used pub/sub in database 1");
    fails(&format!("{join} --independent-databases"), "subscribers in another database");
    succeeds(&format!("{join} --force"), "Only database 0 has pub/sub");
    subscriber.expect_end();

    let mut publisher = machine.select(2, 1);
    publisher.expect(&[("PUBLISH news b", "ERR this store has several groups")]);
    succeeds(&format!("{} --independent-databases", machine.join(2, 1)), "");
    assert!(wait_for(60, || publisher.ask("PUBLISH news c") == "0"));
}

#[test]
fn a_lost_group_disconnects_only_the_subscribers_of_its_databases() {
    let machine = Machine::new();
    let [_first, second] = machine.two_clusters();
    succeeds(&format!("{} --whole --independent-databases", machine.join(2, 1)), "");
    let [mut kept, mut lost] = [0, 1].map(|database| machine.select(1, database));
    kept.expect(&[("SUBSCRIBE news", "subscribe")]);
    lost.expect(&[("SUBSCRIBE news", "subscribe")]);
    let mut publisher = machine.select(1, 1);
    publisher.ask("PUBLISH news old");
    assert_eq!(lost.answer(), "message news old");

    drop(second);
    let give_up = format!("leave 2 --lost --store {}", machine.address(1));
    succeeds(&give_up, "");
    assert!(wait_for(60, || publisher.ask("DBSIZE") == "0"));
    publisher.ask("PUBLISH news first");
    publisher.ask("PUBLISH news second");
    lost.expect_end();
    machine.client(1).ask("PUBLISH news kept");
    assert_eq!(kept.answer(), "message news kept");
}

/// Checks that a server refuses keys and messages, for this reason.
fn expect_no_service(machine: &Machine, number: u16, reason: &str) {
    let on_channels = ["SUBSCRIBE news", "PUBLISH news a", "PUBSUB CHANNELS"];
    for command in ["GET a", "SET a 2", "BLPOP q 0"].into_iter().chain(on_channels) {
        let mut client = machine.client(number);
        let answer = client.ask(command);
        assert!(answer.starts_with("LOADING") && answer.contains(reason), "{command}: {answer}");
        client.expect_end();
    }
}

#[test]
fn a_wiped_group_serves_no_keys_also_after_a_restart() {
    let machine = Machine::new();
    let [first, second] = machine.two_clusters();
    succeeds(&format!("{} --whole", machine.join(2, 1)), "");
    drop((first, second));
    std::fs::remove_dir_all(machine.path(2)).unwrap();

    // Its first clients mark its data directory as a group's would be.
    let second = KillOnDrop(machine.start_group(2, &[]));
    expect_soon(machine.port(2), "RPUSH list a", "1");
    let mut subscriber = machine.client(2);
    subscriber.expect(&[("SUBSCRIBE news", "subscribe")]);
    let first = KillOnDrop(machine.start_group(1, &[]));
    assert!(wait_for(60, || machine.client(2).figure("taken_for_group") == 1));
    subscriber.expect_end();
    expect_no_service(&machine, 2, "take it for one of theirs");

    drop((first, second));
    let second = KillOnDrop(machine.start_group(2, &[]));
    expect_no_service(&machine, 2, "take it for one of theirs");
    let _third = KillOnDrop(machine.start_group(3, &[]));
    fails(&format!("{} --whole", machine.join(3, 2)), "has lost its data");

    drop(second);
    let backup = format!("backup {} --folder {}", machine.path("backup"), machine.path(2));
    fails(&backup, "have lost its data");
}

#[test]
fn a_group_that_was_given_up_serves_no_keys() {
    let machine = Machine::new();
    let [_first, second] = machine.two_clusters();
    succeeds(&format!("{} --whole", machine.join(2, 1)), "");
    drop(second);
    succeeds(&format!("leave 2 --lost --store {}", machine.address(1)), "");
    let _second = KillOnDrop(machine.start_group(2, &[]));
    assert!(wait_for(60, || machine.log(2).contains("its group was given up")));
    expect_no_service(&machine, 2, "given up");
}

#[test]
fn the_clients_of_a_user_are_killed_in_all_groups() {
    let machine = Machine::new();
    let _servers = machine.two_groups().map(KillOnDrop);
    let mut clients = [1, 2].map(|number| machine.client(number));
    for client in &mut clients {
        client.expect(&[("PING", "PONG")]);
    }
    let mut operator = machine.client(1);
    operator.ask("CLIENT KILL USER default");
    for client in &mut clients {
        client.expect_end();
    }
    operator.expect(&[("PING", "PONG")]);
}

#[test]
#[ignore = "long"]
fn a_full_store_gives_half_of_its_data_to_a_new_group() {
    for (layout, databases) in [("whole", [1, 3]), ("whole", [0, 2]), ("split", [1, 3])] {
        let machine = Machine::new();
        let _servers = [1, 2].map(|it| KillOnDrop(machine.start_group(it, &["--max-data", "1MB"])));
        for number in [1, 2] {
            expect_soon(machine.port(number), "DEL nothing", "0");
        }
        for database in databases {
            machine.select(1, database).expect(&[("SETRANGE a 460000 x", "460001")]);
        }
        succeeds(&format!("{} --{layout}", machine.join(2, 1)), "All slots are in their places");
        for number in [1, 2] {
            let has_half = || machine.client(number).ask("INFO").contains("\ndata_bytes:460");
            assert!(wait_for(60, has_half), "{layout} {databases:?}");
        }
    }
}
