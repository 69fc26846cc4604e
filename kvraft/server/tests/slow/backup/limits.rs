//! Restores and moves into a group with limits: all keys arrive, or nothing changes.

use crate::groups::expect_soon;
use crate::machine::{DEFAULT_LOG_LIMIT, KillOnDrop, Machine, fails, run, succeeds, wait_for};

impl Machine {
    /// Starts two clusters. Only the second has these options.
    fn unequal_clusters(&self, options: &[&str]) -> [KillOnDrop; 2] {
        let servers = [self.start_group(1, &[]), self.start_group(2, options)].map(KillOnDrop);
        for number in [1, 2] {
            expect_soon(self.port(number), "DEL nothing", "0");
        }
        servers
    }

    /// Starts two groups. The second has these options, and the odd databases.
    pub fn whole_groups(&self, options: &[&str]) -> [KillOnDrop; 2] {
        let servers = self.unequal_clusters(options);
        succeeds(&format!("{} --whole", self.join(2, 1)), "");
        servers
    }

    fn ask_in(&self, database: u8, command: &str) -> String {
        let mut client = self.client(1);
        client.expect(&[(&format!("SELECT {database}"), "OK")]);
        client.ask(command)
    }
}

/// Adds the first string in the order of a copy, so that the database counts exactly 300,000 bytes.
const PAD: &str = "local size = 0 \
    for _, key in ipairs(redis.call('KEYS', '*')) do \
    size = size + redis.call('MEMORY', 'USAGE', key) end \
    redis.call('SET', '0', string.rep('x', 300000 - 65 - size))";

#[test]
fn a_database_that_is_full_to_the_last_byte_comes_back() {
    let machine = Machine::new();
    let limits = "--database-limit=1=300KB,3=300KB:allkeys-lru,5=299999:allkeys-lru";
    let _servers = machine.whole_groups(&[limits]);
    let sources = [
        // The last element fills a batch.
        (0, "for i = 1, 2000 do redis.call('RPUSH', 'q', i) end"),
        (2, "for i = 1, 600 do redis.call('HSET', i, 'f', i) redis.call('EXPIRE', i, 9000) end"),
        (
            4,
            "for i = 1, 500 do redis.call('XADD', 'x', i, 'f', i) end \
             redis.call('XGROUP', 'CREATE', 'x', 'g', 0) \
             redis.call('XREADGROUP', 'GROUP', 'g', 'c', 'COUNT', 300, 'STREAMS', 'x', '>')",
        ),
    ];
    for (database, script) in sources {
        assert_eq!(machine.ask_in(database, &format!("EVAL \"{script} {PAD}\" 0")), "nil");
    }
    let (file, address) = (machine.path("file"), machine.address(1));
    succeeds(&format!("backup {file} {address}"), "");
    let restore = format!("restore {file} --cluster {address} --replace --database");
    for (from, into) in [(0, 1), (0, 3), (2, 3), (4, 1)] {
        succeeds(&format!("{restore} {from} --into {into}"), "");
        assert_eq!(machine.ask_in(into, "DBSIZE"), machine.ask_in(from, "DBSIZE"));
    }
    assert_eq!(machine.ask_in(5, "SET today 1"), "OK");
    fails(&format!("{restore} 2 --into 5"), "would have 300000 bytes");
    assert_eq!(machine.ask_in(5, "KEYS *"), "today");
}

#[test]
fn the_limit_of_a_server_that_is_not_named_counts() {
    let machine = Machine::new();
    let start = |id| KillOnDrop(machine.start(id, &[&format!("--database-limit=1={id}0KB")]));
    let _servers = [1, 2, 3].map(start);
    for number in 1..=3 {
        expect_soon(machine.port(number), "SETRANGE a 15000 x", "15001");
    }
    let (file, address) = (machine.path("file"), machine.address(3));
    // A backup fails during an election.
    assert!(wait_for(60, || run(&format!("backup {file} {}", machine.peers())).0));
    fails(&format!("restore {file} --cluster {address} --database 0 --into 1"), "from 10000 bytes");
}

#[test]
#[ignore = "long"]
fn a_value_above_the_limit_for_commands_is_noticed_before_the_flush() {
    let machine = Machine::new();
    let _source = KillOnDrop(machine.start_alone(1, &[DEFAULT_LOG_LIMIT]));
    let _target = KillOnDrop(machine.start_alone(2, &["--max-command=16MiB"]));
    expect_soon(machine.port(1), "SETRANGE a 17000000 x", "17000001");
    expect_soon(machine.port(2), "SET today 1", "OK");
    let (file, target) = (machine.path("file"), machine.address(2));
    succeeds(&format!("backup {file} {}", machine.address(1)), "");
    fails(&format!("restore {file} --cluster {target} --database 0 --replace"), "Nothing has");
    expect_soon(machine.port(2), "GET today", "1");
}

#[test]
fn no_command_moves_a_database_to_a_limit_that_it_exceeds() {
    const REFUSAL: &str = "its --database-limit in group 2 is 10000 bytes. No slot has moved";
    let machine = Machine::new();
    let _servers = machine.unequal_clusters(&["--database-limit=1=10KB:allkeys-lru,2=10KB"]);
    let write = |command, reply| {
        for database in [1, 2] {
            assert_eq!(machine.ask_in(database, command), reply);
        }
    };
    let (join, store) = (format!("{} --whole", machine.join(2, 1)), machine.address(1));
    write("SETRANGE a 20000 x", "20001");
    fails(&join, REFUSAL);
    write("SET a small", "OK");
    succeeds(&join, "");
    succeeds(&format!("move 0-16383 --to 1 --wait --store {store}"), "");
    write("SETRANGE a 20000 x", "20001");
    for command in ["move --database 1 --to 2", "move 0-16383 --to 2", "leave 1", "balance"] {
        fails(&format!("{command} --store {store}"), REFUSAL);
    }
}

#[test]
fn a_writer_sees_the_disks_and_replaces_a_database_with_a_larger_one() {
    let machine = Machine::new();
    let [users, admin, writer, file] = ["users", "a", "w", "file"].map(|it| machine.path(it));
    let text = "[a]\npassword = 'a'\nrole = 'admin'\n[w]\npassword = 'w'\nrole = 'write'";
    for (path, text) in [(&users, text), (&admin, "a"), (&writer, "w")] {
        std::fs::write(path, text).unwrap();
    }
    let _server = KillOnDrop(machine.start_alone(1, &["--users-file", &users]));
    let address = machine.address(1);
    succeeds(&format!("status --wait 1m {address} --password-file {admin}"), "");
    let mut client = machine.client(1);
    client.expect(&[("AUTH w", "OK"), ("MSET a 1 b 2", "OK")]);
    succeeds(&format!("backup {file} {address} --password-file {admin}"), "");
    let restore = format!("restore {file} --cluster {address} --database 0 --replace");
    client.expect(&[("DEL a", "1")]);
    let (is_success, output) = run(&format!("{restore} --password-file {writer}"));
    assert!(is_success && output.trim() == "keys copied: 2", "{output}");
}

#[test]
fn a_restore_into_groups_refuses_a_writer_without_retries() {
    let machine = Machine::new();
    let [users, admin, writer, file] = ["users", "a", "w", "file"].map(|it| machine.path(it));
    let text = "[a]\npassword = 'a'\nrole = 'admin'\n[w]\npassword = 'w'\nrole = 'write'";
    for (path, text) in [(&users, text), (&admin, "a"), (&writer, "w")] {
        std::fs::write(path, text).unwrap();
    }
    let _servers = [1, 2].map(|it| KillOnDrop(machine.start_group(it, &["--users-file", &users])));
    let address = machine.address(1);
    succeeds(&format!("{} --whole --password-file {admin}", machine.join(2, 1)), "");
    machine.client(1).expect(&[("AUTH w", "OK"), ("SET a 1", "OK")]);
    succeeds(&format!("backup {file} {address} --password-file {admin}"), "");
    // Retries would outlast the test's deadline.
    let restore = format!("restore {file} --database 0 --into 1 --timeout 1h");
    let absent = machine.address(3);
    for servers in [address.clone(), format!("{address},{absent}")] {
        fails(&format!("{restore} --cluster {servers} --password-file {writer}"), "admin");
    }
}

#[test]
fn each_server_must_take_the_flush_and_the_longest_value() {
    let machine = Machine::new();
    let [users, password, file] = ["users", "password", "file"].map(|it| machine.path(it));
    let text =
        "[a]\npassword = 'a'\nrole = 'admin'\n[w]\npassword = 'w'\nrole = 'write'\nflush = false";
    std::fs::write(&users, text).unwrap();
    let start = |id| {
        let limit = if id == 3 { "--max-input=200KB" } else { "--max-input=1GB" };
        KillOnDrop(machine.start(id, &["--users-file", &users, limit]))
    };
    let _servers = [1, 2, 3].map(start);
    std::fs::write(&password, "a").unwrap();
    let (peers, login) = (machine.peers(), format!("--password-file {password}"));
    succeeds(&format!("status --wait 1m {peers} {login}"), "");
    let mut client = machine.client(1);
    client.expect(&[("AUTH a", "OK")]);
    assert!(wait_for(60, || client.ask("SETRANGE a 600000 x") == "600001"));
    assert!(wait_for(60, || run(&format!("backup {file} {peers} {login}")).0));
    let address = machine.address(1);
    let restore = format!("restore {file} --database 0 --replace {login} --cluster {address}");
    fails(&restore, &format!("{} answers: OOM", machine.address(3)));
    std::fs::write(&password, "w").unwrap();
    let (_, output) = run(&restore);
    assert!(output.contains("NOPERM") && output.contains("Nothing has changed"), "{output}");
}
