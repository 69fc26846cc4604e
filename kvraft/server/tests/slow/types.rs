//! Collections, scripts and messages on real servers. `kvraft/server/redis/tests` compares single
//! commands with Redis, and `kvraft/server/fuzz` adds faults.

use crate::groups::expect_soon;
use crate::machine::{Client, Machine, converse, fails, run, start_new, stop, succeeds, wait_for};
use std::fs;
use std::process::Child;

impl Client {
    /// Sends lines such as `GET a => 1`. An answer with `…` stands for all that have its rest.
    #[track_caller]
    pub fn check(&mut self, lines: &str) {
        for line in lines.lines() {
            self.check_pipeline(line);
        }
    }

    /// Like [`Self::check`], but sends all commands before it reads an answer.
    #[track_caller]
    pub fn check_pipeline(&mut self, lines: &str) {
        let steps = lines.lines().map(|it| it.trim().split_once(" => ").unwrap());
        let commands: Vec<&str> = steps.clone().map(|(command, _)| command).collect();
        self.send(&commands.join("\r\n"));
        for (command, expected) in steps {
            let answer = self.answer();
            let is_expected =
                expected.strip_prefix('…').map_or(answer == expected, |it| answer.contains(it));
            assert!(is_expected, "{command} => {answer:.200}");
        }
    }
}

impl Machine {
    /// Returns a new client that waits in a command.
    fn blocked(&self, number: u16, command: &str) -> Client {
        let [mut client, mut other] = [(); 2].map(|()| self.client(number));
        let before = other.figure("blocked_clients");
        client.send(command);
        assert!(wait_for(60, || other.figure("blocked_clients") != before), "{command}");
        client
    }
}

/// Starts three servers, and creates the hash `h`, which raises their level.
fn start_three() -> (Machine, [Child; 3]) {
    let machine = Machine::new();
    let servers = [1, 2, 3].map(|id| machine.start(id, &[]));
    expect_soon(machine.port(1), "HMSET h a 1", "OK");
    (machine, servers)
}

#[test]
fn waiters_and_subscribers_are_served_through_any_server() {
    let (machine, servers) = start_three();
    for number in 1..=3 {
        let mut other = machine.client(number % 3 + 1);
        let [gone, mut first, mut second] =
            ["BLPOP l 0", "BLPOP k l 0\r\nPING", "BLMOVE l m LEFT LEFT 0"]
                .map(|it| machine.blocked(number, it));
        drop(gone);
        assert!(wait_for(60, || machine.client(number).figure("blocked_clients") == 2));
        other.check("SET k 1 => OK\nDEL k => 1\nRPUSH l a b => 2");
        assert_eq!([first.answer(), first.answer(), second.answer()], ["l a", "PONG", "b"]);
        other.check(
            "BRPOP l 0.01 => nil\nBRPOP h 0 => …WRONGTYPE\nXGROUP CREATE x g $ MKSTREAM => OK",
        );
        let group = "XREADGROUP GROUP g c BLOCK 0 STREAMS x >";
        let readers =
            ["XREAD BLOCK 0 STREAMS x $", group, group].map(|it| machine.blocked(number, it));
        let [mut all, mut one, mut none] = readers;
        other.check("XADD x 1 a b => 1-0");
        assert_eq!([all.answer(), one.answer()], ["x 1-0 a b"; 2]);
        other.check("DEL x => 1");
        assert!(none.answer().starts_with("NOGROUP"));

        first.check("SUBSCRIBE c => subscribe c 1\nPSUBSCRIBE c* => psubscribe c* 2\nPING 1 => pong 1\nGET a => …only (P|S)SUBSCRIBE");
        first.check(
            "SUBSCRIBE __keyspace@0__:a => …no keyspace\nPSUBSCRIBE __key*__:* => …no keyspace",
        );
        assert!(wait_for(60, || other.ask("PUBSUB NUMSUB c d") == "c 1 d 0"));
        second.check("PUBLISH c hi => 2\nSPUBLISH c no => 0");
        assert_eq!([first.answer(), first.answer()], ["message c hi", "pmessage c* c hi"]);
        first.check("UNSUBSCRIBE => unsubscribe c 1\nRESET => RESET\nPUBLISH c hi => 0");
    }
    servers.into_iter().for_each(stop);
}

#[test]
fn a_subscriber_with_resp3_can_send_any_command() {
    let (machine, _, server) = start_new(&[]);
    let mut client = machine.client(1);
    client.send("HELLO 3");
    crate::answers::read(&mut client.0);
    let socket = client.0.get_mut();
    converse(
        &mut *socket,
        "SSUBSCRIBE c\r\nGET a\r\n",
        ">3\r\n$10\r\nssubscribe\r\n$1\r\nc\r\n:1\r\n_\r\n",
    );
    converse(socket, "SPUBLISH c a\r\n", ":1\r\n>3\r\n$8\r\nsmessage\r\n$1\r\nc\r\n$1\r\na\r\n");
    stop(server);
}

#[test]
#[ignore = "long"]
fn a_limit_names_itself_and_changes_nothing() {
    let limits =
        ["--max-value=8MiB", "--max-command=32MiB", "--max-reply=16MiB", "--max-run-time=2s"];
    let (machine, _, server) = start_new(&limits);
    let mut client = machine.client(1);
    client.check("RPUSH l a => 1");
    for (script, limit) in [
        ("while true do end", "2s"),
        ("for i = 1, 5 do redis.call('setrange', i, 8e6, 'a') end", "32 MiB"),
        ("redis.call('setbit', 'a', 7e7, 1)", "8 MiB"),
        ("redis.call('sadd', 's', 1) redis.call('srandmember', 's', -1e9)", "16 MiB"),
        ("local s = 'a' while true do s = s .. s end", "32 MiB"),
    ] {
        client.check(&format!("MULTI => OK\nDEL l => QUEUED\nEVAL \"{script}\" 0 => QUEUED"));
        // A slow machine runs out of time first.
        let error = client.ask("EXEC");
        assert!(error.contains(limit) || error.contains("2s"), "{error}");
        client.check("KEYS * => l");
    }
    client.check("SETRANGE long 8000000 x => 8000001\nRPUSH l b c d e => 5");
    let store_five = "EVAL \"for _, it in ipairs{'a', 'b', 'c', 'd', 'e'} do \
        redis.call('copy', 'long', it) end\" 0";
    client.check(&format!("{store_five} => …nothing was done\nDEL long => 1\nKEYS * => l"));
    client.check("EVAL \"redis.call('del', 'l') error('mine')\" 0 => …mine\nDBSIZE => 0");
    stop(server);
}

#[test]
fn collections_survive_a_restart_and_a_backup_but_keep_out_groups() {
    const CONTENTS: &str = "LLEN l => 40000\nHGETALL h => b 1 a 2\nZSCORE z a => 1.5\nXPENDING x g => 1 1-0 1-0 c 1\nEXPIRE l 9 NX => 0";
    let (machine, _, server) = start_new(&[]);
    let (file, mut client) = (machine.path("file"), machine.client(1));
    client.check(&format!(
        "RPUSH l{0} => 20000\nRPUSH l{0} => 40000\nEXPIRE l 5000 => 1",
        " a".repeat(20_000)
    ));
    client.check(
        "HSET h b 1 a 2 => 2\nZADD z 1.5 a => 1\nXADD x 1 a b => 1-0\nXGROUP CREATE x g 0 => OK",
    );
    client.check("XREADGROUP GROUP g c STREAMS x > => x 1-0 a b");
    succeeds(&format!("backup {file} {}", machine.address(1)), "");
    client.check("SADD s a => 1");
    stop(server);
    succeeds(&format!("restore {file} {}", machine.path(2)), "");
    let servers = [1, 2, 3].map(|number| machine.start_group(number, &[]));
    for (number, members) in [(1, "1"), (2, "0")] {
        expect_soon(machine.port(number), "SCARD s", members);
        machine.client(number).check(CONTENTS);
    }
    let join = machine.split(3, 1);
    fails(&join, "so it can't be split");
    machine.client(1).check("FLUSHALL => OK");
    succeeds(&join, "");
    machine.client(1).check(
        "LPUSH l a => …has split over its groups\nSET a 1 => OK\nTYPE a => string\nGETDEL a => 1",
    );
    servers.into_iter().for_each(stop);
}

#[test]
fn only_a_new_kind_of_write_marks_the_folder() {
    let (machine, _, server) = start_new(&[]);
    let (mut client, format) =
        (machine.client(1), || fs::read_to_string(machine.path("1/format")).unwrap());
    client.check("SET a 1 => OK\nTYPE a => string\nSCAN 0 TYPE string => 0 a\nGETDEL a => 1\nSCRIPT FLUSH => OK");
    client.check(&format!(
        "EVALSHA {} 0 => …NOSCRIPT\nLLEN l => 0\nBLPOP l 0.01 => nil",
        "0".repeat(40)
    ));
    assert!(!format().contains("level"), "{}", format());
    client.send("LPUSH l a\r\nGETDEL l\r\nTYPE l");
    assert_eq!(
        [(); 3].map(|()| client.answer().split(' ').next().unwrap().to_string()),
        ["1", "WRONGTYPE", "list"]
    );
    assert!(format().contains("level 5"), "{}", format());
    stop(server);
}

#[test]
fn a_scan_returns_each_member_that_stays() {
    let (machine, _, server) = start_new(&[]);
    let (mut client, mut cursor, mut found) = (machine.client(1), "0".to_string(), Vec::new());
    let members: Vec<_> = (1000..2000).map(|it| it.to_string()).collect();
    client.check(&format!("SADD s {} => 1000", members.join(" ")));
    let mut pages = 0..members.len();
    while found.is_empty() || cursor != "0" {
        assert!(pages.next().is_some(), "the scan doesn't end");
        let page = client.ask(&format!("SSCAN s {cursor} COUNT 40 MATCH 1*"));
        let mut words = page.split_whitespace().map(String::from);
        cursor = words.next().unwrap();
        found.extend(words);
        client.check(&format!("SADD s new{cursor} => 1\nSREM s {} => …", found.last().unwrap()));
    }
    found.sort();
    assert_eq!(found, members);
    let before: usize = client.ask("SCARD s").parse().unwrap();
    let popped = client.ask("SPOP s 500");
    client.check(&format!("SCARD s => {}\nSADD s {popped} => 500", before - 500));
    stop(server);
}

#[test]
#[ignore = "long"]
fn readers_get_through_a_long_backlog_in_a_full_store() {
    let (machine, _, server) = start_new(&["--max-data", "1MB"]);
    let mut client = machine.client(1);
    client.check("XGROUP CREATE x g 0 MKSTREAM => OK\nRPUSH l a b => 2\nXADD log 1 a b => 1-0");
    client.check("SETRANGE s 900000 a => 900001");
    let fill = "EVAL \"local s = redis.call('get', 's') for i = 1, 20 do redis.call('xadd', 'x', i, 'a', s) end\" 0";
    assert!((0..10).any(|_| client.ask(fill) == "nil"));
    client.check("XADD log MAXLEN 1 2 a longer => …OOM\nLMOVE l m LEFT LEFT => a");
    client.check(
        "XREADGROUP GROUP g c STREAMS x > => …x 1-0\nXREADGROUP GROUP g c STREAMS x > => … 20-0",
    );
    client.check("XREAD STREAMS x log 0 0 => …log 1-0\nXGROUP CREATECONSUMER x g e => …OOM");
    client.check("XREAD STREAMS x 0 => …x 1-0\nXREADGROUP GROUP g c STREAMS x 0 => …x 1-0\nXAUTOCLAIM x g d 0 0 => … 1-0");
    stop(server);
}

#[test]
#[ignore = "long"]
fn idle_readers_in_a_group_write_nothing() {
    let (machine, _, server) = start_new(&[]);
    let (mut client, keys) =
        (machine.client(1), (0..30).map(|it| it.to_string()).collect::<Vec<_>>());
    for key in &keys {
        client.check(&format!("XGROUP CREATE {key} g 0 MKSTREAM => OK"));
    }
    let read =
        format!("XREADGROUP GROUP g c BLOCK 0 STREAMS {}{}", keys.join(" "), " >".repeat(30));
    let mut readers = [(); 100].map(|()| machine.client(1));
    for reader in &mut readers {
        reader.send(&read);
    }
    assert!(wait_for(120, || client.figure("blocked_clients") == 100));
    let before = client.figure("master_repl_offset");
    assert!(!wait_for(3, || client.figure("master_repl_offset") != before));
    stop(server);
}

#[test]
fn slow_scripts_are_compiled_in_several_turns_and_all_answered() {
    let (machine, _, server) = start_new(&[]);
    let mut client = machine.client(1);
    let load = |end| format!("SCRIPT LOAD \"return {}{end}\"", "a or ".repeat(3_000));
    client.send(&["1", "", "", "2", ""].map(load).join("\r\n"));
    client.0.get_ref().shutdown(std::net::Shutdown::Write).unwrap();
    assert_eq!(
        [(); 5].map(|()| client.answer().starts_with("ERR")),
        [false, true, true, false, true]
    );
    stop(server);
}

#[test]
fn a_script_does_not_overtake_the_earlier_commands_of_its_pipeline() {
    const LOCK: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then \
                        return redis.call('del', KEYS[1]) else return 0 end -- mine";
    let (machine, _, server) = start_new(&[]);
    let mut client = machine.client(1);
    client.check("HSET h a 1 => 1");
    let lock = client.ask(&format!("SCRIPT LOAD \"{LOCK}\""));
    let seven = client.ask("SCRIPT LOAD \"return 7\"");
    let load = format!("SCRIPT LOAD \"return 7\" => {seven}");
    let unknown = format!("EVALSHA {seven} 0 => …NOSCRIPT");

    for pipeline in [
        format!("{unknown}\n{load}\nEVALSHA {seven} 0 => 7"),
        format!("{unknown}\nEVAL \"return 7\" 0 => 7"),
        format!("EVALSHA_RO {seven} 0 => …NOSCRIPT\nEVAL_RO \"return 7\" 0 => 7"),
        format!("MULTI => OK\nEVALSHA {seven} 0 => QUEUED\nEXEC => …NOSCRIPT\n{load}"),
        format!("{unknown}\nMULTI => OK\nEVAL \"return 7\" 0 => QUEUED\nEXEC => 7"),
    ] {
        client.check("SCRIPT FLUSH => OK");
        client.check_pipeline(&pipeline);
    }
    client.check_pipeline(&format!("SCRIPT FLUSH => OK\nSCRIPT LOAD \"{LOCK}\" => {lock}"));
    client.check(&format!("SCRIPT EXISTS {lock} {seven} => 1 0"));
    stop(server);
}

#[test]
fn a_reused_number_is_refused_or_gets_the_first_reply_in_a_valid_form() {
    let (machine, _, server) = start_new(&[]);
    let mut client = machine.client(1);
    client.check("HSET h a 1 => 1\nSET k old => OK");
    let once = format!("ONCE {} 1", client.ask("SESSION"));
    client.check(&format!("{once} GETSET k new => old\n{once} LPOP l => …has used this number"));
    // A server that hasn't seen the first command can't tell the second one from a retry.
    stop(server);
    for command in ["GETDEL k", "LPOP l"] {
        let server = machine.start_alone(1, &[]);
        expect_soon(machine.port(1), "GET k", "new");
        machine.client(1).check_pipeline(&format!("{once} {command} => old\nGET k => new"));
        stop(server);
    }
}

#[test]
#[ignore = "long"]
fn pubsub_refuses_what_would_stall_any_server() {
    let (machine, servers) = start_three();
    let mut subscriber = machine.client(1);
    for first in (0..5_000).step_by(50) {
        let names: Vec<_> = (first..first + 50).map(|it| format!("{it:a<1000}")).collect();
        subscriber.send(&format!("SUBSCRIBE {}", names.join(" ")));
        assert!(names.iter().all(|name| subscriber.answer().contains(name)));
    }
    for mut client in [1, 2].map(|number| machine.client(number)) {
        for (pattern, part) in [("", "4 MiB"), ("*aaaaaaaaaaaaaaaab", "64 MiB"), ("4999*", "4999a")]
        {
            let command = format!("PUBSUB CHANNELS {pattern}");
            assert!(wait_for(60, || client.ask(&command).contains(part)), "{command}");
        }
    }
    servers.into_iter().for_each(stop);
}

#[test]
fn a_quiet_server_drops_its_log() {
    let (machine, _, server) = start_new(&["--log-limit", "4MiB"]);
    let mut client = machine.client(1);
    // Only the last write exceeds a quiet server's log limit, so no snapshot can come too early.
    for _ in 0..6 {
        client.check(&format!("APPEND s {} => …000", "a".repeat(50_000)));
    }
    assert!(wait_for(120, || client.figure("log_bytes") < 1_000));
    stop(server);
    let server = machine.start_alone(1, &[]);
    expect_soon(machine.port(1), "STRLEN s", "300000");
    stop(server);
}

#[test]
#[cfg(all(target_os = "linux", feature = "mimalloc"))]
#[ignore = "long"]
fn a_list_that_is_deleted_while_it_is_saved_gives_its_memory_back() {
    let (machine, _, server) = start_new(&["--log-limit", "4MiB"]);
    let megabytes = || {
        let status = fs::read_to_string(format!("/proc/{}/status", server.id())).unwrap();
        let mut words = status.split_whitespace().skip_while(|it| *it != "RssAnon:");
        words.nth(1).unwrap().parse::<usize>().unwrap() >> 10
    };
    let (mut client, push) = (machine.client(1), format!("RPUSH l {}", "a".repeat(60_000)));
    for length in 1..=2_000 {
        assert_eq!(client.ask(&push), length.to_string());
    }
    assert!(megabytes() > 100);
    assert!(
        wait_for(120, || client.ask("SET a 1") == "OK" && client.ask("BGSAVE").contains("started"))
    );
    client.check("DEL l => 1");
    assert!(wait_for(120, || megabytes() < 50), "{} MB", megabytes());
    stop(server);
}

#[test]
fn help_names_the_subcommands() {
    let (_machine, port, server) = start_new(&[]);
    Client::new(port).check("XGROUP HELP => …CREATECONSUMER\nXINFO HELP => …CONSUMERS key group");
    stop(server);
}

#[test]
fn a_new_cluster_takes_every_command_in_a_transaction() {
    for (command, answer) in [("GETDEL a", "1"), ("KEYS *", "a"), ("RANDOMKEY", "a")] {
        let (_machine, port, server) = start_new(&[]);
        let lines = format!("SET a 1 => OK\nMULTI => OK\n{command} => QUEUED\nEXEC => {answer}");
        Client::new(port).check(&lines);
        stop(server);
    }
}

/// Repeats a join until its refusal has this reason. A slow server makes it give another one.
#[track_caller]
fn expect_refusal(join: &str, reason: &str) {
    let mut output = String::new();
    let has_reason = wait_for(60, || {
        let has_succeeded;
        (has_succeeded, output) = run(join);
        assert!(!has_succeeded, "{output}");
        output.contains(reason)
    });
    assert!(has_reason, "{output}");
}

#[test]
fn a_join_also_checks_the_clients_of_the_new_cluster() {
    let machine = Machine::new();
    let servers = [1, 2].map(|number| machine.start_group(number, &[]));
    expect_soon(machine.port(1), "SET a 1", "OK");
    expect_soon(machine.port(2), "PUBLISH news a", "0");
    expect_refusal(&machine.join(2, 1), "the last one was PUBLISH");
    machine.client(2).check("PUBLISH news a => 0");
    servers.into_iter().for_each(stop);
}

#[test]
fn a_join_does_not_end_lua_or_messages_unasked() {
    const LOCK: &str = "c3f8721cbb97f72bc19e972846bd7aaf91901658";
    let machine = Machine::new();
    let servers = [1, 2].map(|number| machine.start_group(number, &[]));
    expect_soon(machine.port(1), "SET a 1", "OK");
    let mut client = machine.client(1);
    client.check(&format!("TYPE a => string\nEVALSHA {LOCK} 1 a 2 => 0\nGETDEL a => 1"));
    client.check("SCRIPT FLUSH => OK\nLPUSH l => …wrong number");
    assert_eq!(client.figure("single_group_commands"), 0, "groups have all of these");

    for (lines, last) in [
        ("EVAL \"return 1\" 0 => 1", "EVAL"),
        ("PUBLISH news a => 0", "PUBLISH"),
        ("RPOP l => nil", "RPOP"),
        ("MULTI => OK\nGETDEL a => QUEUED\nEXEC => nil", "GETDEL"),
        ("SUBSCRIBE news => subscribe news 1", "SUBSCRIBE"),
    ] {
        client.check(lines);
        expect_refusal(&machine.join(2, 1), &format!("the last one was {last}"));
    }
    expect_refusal(&machine.join(2, 1), "subscribed or blocked right now");
    machine.client(1).check("EVAL \"return 2\" 0 => 2");
    fails(&format!("{} --force", machine.join(2, 1)), "--whole keeps database 0");
    succeeds(&machine.split(2, 1), "All slots are in their places");
    machine.client(1).check("EVAL \"return 2\" 0 => …has no Lua");
    servers.into_iter().for_each(stop);
}
