//! Large values, commands and replies, and slow commands. `tests/benches/sizes.py` has the full
//! sizes, which take long without optimisation.

use crate::groups::expect_soon;
use crate::machine::{
    Client, DEFAULT_LOG_LIMIT, KillOnDrop, Machine, fails, start_new, stop, succeeds, wait_for,
};
use std::io::Write;
use std::process::Child;
use support::resp::Reply;

const MIB: usize = 1 << 20;

impl Client {
    fn send_words(&mut self, words: &[&[u8]]) {
        let mut bytes = format!("*{}\r\n", words.len()).into_bytes();
        for word in words {
            bytes.extend_from_slice(format!("${}\r\n", word.len()).as_bytes());
            bytes.extend_from_slice(word);
            bytes.extend_from_slice(b"\r\n");
        }
        self.0.get_mut().write_all(&bytes).unwrap();
    }

    fn ask_words(&mut self, words: &[&[u8]]) -> String {
        self.send_words(words);
        self.answer()
    }
}

/// Starts three servers. Returns them with the number of a follower.
fn start_three(options: &[&str]) -> (Machine, [Child; 3], u16) {
    let machine = Machine::new();
    let servers = [1, 2, 3].map(|id| machine.start(id, options));
    expect_soon(machine.port(1), "SET first 1", "OK");
    let leader = machine.client(1).figure("leader_id") as u16;
    (machine, servers, leader % 3 + 1)
}

#[test]
#[ignore = "long"]
fn values_of_64_mib_survive_a_restart_and_a_backup() {
    let (machine, servers, follower) = start_three(&[]);
    let mut client = machine.client(follower);
    let value: Vec<u8> = b"0123456789abcdef".repeat(4 * MIB);
    assert_eq!(client.ask_words(&[b"SET", b"string", &value]), "OK");
    assert_eq!(client.ask_words(&[b"HSET", b"hash", b"field", &value]), "1");
    client.check(
        "APPEND string x => …--max-value
         STRLEN string => 67108864",
    );
    client.send("MGET string string");
    let both = [value.clone(), value.clone()].map(|it| Reply::Text(b'$', it));
    assert!(Reply::read(&mut client.0).unwrap() == Reply::List(b'*', both.into()));

    servers.into_iter().for_each(stop);
    let backup = machine.path("backup");
    let folders = [follower, follower % 3 + 1].map(|number| machine.path(number)).join(" ");
    succeeds(&format!("backup {backup} --folder {folders}"), "");
    succeeds(&format!("restore {backup} {}", machine.path(4)), "");
    let restored = machine.start_alone(4, &[]);
    expect_soon(machine.port(4), "EXISTS string", "1");
    let mut client = machine.client(4);
    for read in ["GET string", "HGET hash field"] {
        client.send(read);
        assert!(client.value() == Ok(value.clone()), "{read}");
    }
    stop(restored);
}

#[test]
fn a_string_grows_beyond_8_mib_and_only_then_raises_the_level() {
    let (machine, _, server) = start_new(&[DEFAULT_LOG_LIMIT]);
    let mut clients = [(); 4].map(|()| machine.client(1));
    let part = vec![b'x'; MIB];
    for round in 0..3 {
        assert_eq!(clients[0].figure("folder_level"), 0, "round {round}");
        for client in &mut clients {
            client.send_words(&[b"APPEND", b"log", &part]);
        }
        for client in &mut clients {
            let answer = client.answer();
            assert!(answer.parse::<usize>().is_ok(), "{answer}");
        }
    }
    assert_eq!(clients[0].figure("folder_level"), 5);
    clients[0].check_pipeline(
        "WATCH log => OK
         APPEND log y => 12582913
         SETRANGE far 20000000 z => 20000001
         SETBIT bits 100000000 1 => 0
         GETRANGE log -2 -1 => xy",
    );
    assert_eq!(clients[0].ask("GETSET far short").len(), 20_000_001);
    for write in ["GETSET far short", "SET far short EX 100 GET", "GETEX far EX 100"] {
        clients[0].check("SETRANGE far 20000000 z => 20000001");
        clients[0].send(&format!("WATCH log\r\n{write}"));
        assert_eq!(clients[0].answer(), "OK");
        assert_eq!(clients[0].answer().len(), 20_000_001, "{write}");
    }
    clients[0].check("DEL far => 1");

    clients[0].check("DEL bits => 1");
    let other = machine.start_alone(2, &[]);
    expect_soon(machine.port(2), "PING", "PONG");
    let join = format!("join {} --store {} --split", machine.address(2), machine.address(1));
    fails(&join, "strings of more than 8 MiB");
    [server, other].into_iter().for_each(stop);
}

#[test]
#[ignore = "long"]
fn a_command_makes_more_than_100_000_changes() {
    let (machine, _, server) = start_new(&[]);
    let mut client = machine.client(1);
    client.check(
        "EVAL \"for i = 1, 120000 do redis.call('zadd', 'old', i, i) end\" 0 => nil
         ZREMRANGEBYRANK old 0 -11 => 119990
         ZCARD old => 10",
    );
    assert_eq!(client.ask("MULTI"), "OK");
    let job = vec![b'j'; 100_000];
    for _ in 0..400 {
        assert_eq!(client.ask_words(&[b"LPUSH", b"queue", &job]), "QUEUED");
    }
    assert!(client.ask("EXEC").ends_with("399 400"));
    assert_eq!(client.ask("LRANGE queue 0 -1").len(), 400 * 100_001 - 1);
    stop(server);
}

#[test]
fn each_limit_names_its_option_and_changes_nothing() {
    let limits =
        [DEFAULT_LOG_LIMIT, "--max-value=9MiB", "--max-command=33MiB", "--max-reply=17MiB"];
    let (machine, _, server) = start_new(&limits);
    let mut client = machine.client(1);
    let value = vec![b'x'; 9 * MIB];
    assert_eq!(client.ask_words(&[b"SET", b"big", &value]), "OK");
    let longer = vec![b'x'; 9 * MIB + 1];
    for command in [&b"SET"[..], b"LPUSH"] {
        assert!(client.ask_words(&[command, b"new", &longer]).contains("--max-value"));
    }
    let too_much = client.ask_words(&[b"LPUSH", b"new", &value, &value, &value, &value]);
    assert!(too_much.contains("--max-command"), "{too_much}");
    let script = |rest: &str| format!("EVAL \"redis.call('set', 'new', 1) {rest}\" 0");
    for (command, option) in [
        ("SETRANGE new 9437184 x".into(), "--max-value"),
        ("MGET big big".into(), "--max-reply"),
        (script("return redis.call('mget', 'big', 'big')"), "--max-reply"),
        (script("for i = 1, 9 do redis.call('lpush', 'l', ('x'):rep(2^22)) end"), "--max-command"),
        (script("local t = {} for i = 1, 99 do t[i] = ('x'):rep(2^20 + i) end"), "--max-command"),
        (script("return unpack({}, 1, 7901)"), "7900"),
        (script("local t = {} for i = 1, 260 do t = {t} end return t"), "250"),
    ] {
        let answer = client.ask(&command);
        assert!(answer.contains(option), "{command} => {answer:.200}");
    }
    client.check("MULTI => OK");
    for key in ["a", "b", "c", "d"] {
        // The request counts each gap as 8 MiB.
        client.check(&format!("SETRANGE {key} 9000000 x => QUEUED"));
    }
    assert!(client.ask("EXEC").contains("--max-command"));
    client.check("DBSIZE => 1\nCONFIG GET proto-max-bulk-len => proto-max-bulk-len 9437184");
    stop(server);
}

#[test]
#[ignore = "long"]
fn clients_wait_for_a_slow_script_which_runs_once() {
    let options = ["--max-run-time=7s", "--election-timeout=1s"];
    let (machine, servers, follower) = start_three(&options);
    let leader = (follower + 1) % 3 + 1;
    let mut slow = machine.client(follower);
    let mut subscriber = machine.client(follower);
    slow.check("LPUSH queue first => 1");
    subscriber.check("SUBSCRIBE news => subscribe news 1");
    let term = slow.figure("term");

    slow.send("EVAL_RO \"redis.log(redis.LOG_WARNING, 'it runs') while true do end\" 0");
    let runs = || machine.log(leader).matches("it runs").count();
    assert!(wait_for(60, || runs() > 0));
    // These are more than the sockets between the servers can hold.
    let mut writers = [1, 2, 3].map(|number| machine.client(number));
    let value = vec![b'x'; 7 * MIB];
    for writer in &mut writers {
        writer.send_words(&[b"SET", b"key", &value]);
    }
    assert!(
        slow.answer()
            .ends_with("takes more than 7s. Do it in smaller pieces, or raise --max-run-time")
    );
    for writer in &mut writers {
        assert_eq!(writer.answer(), "OK");
    }
    slow.ask("PUBLISH news done");
    assert_eq!(subscriber.answer(), "message news done");
    assert_eq!((runs(), slow.figure("term")), (1, term));
    servers.into_iter().for_each(stop);
}

#[test]
fn a_long_argument_is_legal_where_nothing_stores_it() {
    let (machine, _, server) = start_new(&["--max-value=8MiB"]);
    let (_server, mut client) = (KillOnDrop(server), machine.client(1));
    let (key, value) = (vec![b'k'; 2 * MIB], vec![b'v'; 9 * MIB]);
    client.expect(&[("RPUSH list a", "1")]);
    assert_eq!(client.ask_words(&[b"BLPOP", &key, b"list", b"0"]), "list a");
    assert_eq!(client.ask_words(&[b"SREM", &key, b"a"]), "0");
    assert_eq!(client.ask_words(&[b"TYPE", &key]), "none");
    assert_eq!(client.ask_words(&[b"COMMAND", b"GETKEYS", b"SET", b"a", &value]), "a");
}
