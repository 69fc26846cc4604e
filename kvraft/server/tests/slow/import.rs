//! `kvraft import`, from a real Redis, if `redis-server` is installed.

mod equality;
mod estimate;
mod export;
mod memory;

use crate::answers::command;
use crate::groups::expect_soon;
use crate::machine::{
    Client, KillOnDrop, Machine, fails, program, run, start_new, stop, succeeds, wait_for,
};
use std::io::Write;
use std::process::{Child, Command, Stdio};
use support::deadline;
use support::or_skip;

/// The number whose port Redis has.
const REDIS: u16 = 5;

/// The options of a server whose limits a test can reach quickly.
const LOW_LIMITS: [&str; 4] = ["--max-value", "8MiB", "--max-command", "16MiB"];

pub fn start_redis(more: &[&str]) -> Result<(Machine, KillOnDrop, Client), String> {
    start_redis_from("redis-server", more)
}

fn start_redis_from(path: &str, more: &[&str]) -> Result<(Machine, KillOnDrop, Client), String> {
    let (machine, mut command) = (Machine::new(), Command::new(path));
    command.args(["--bind", "127.0.0.1", "--save", "", "--port", &machine.port(REDIS).to_string()]);
    command.args(more).current_dir(&machine.0).stdout(Stdio::null());
    let process = command.spawn().map_err(|error| format!("can't start {path}: {error}"))?;
    let (process, client) = (KillOnDrop(process), machine.client(REDIS));
    Ok((machine, process, client))
}

/// Runs commands with semicolons between them.
fn fill(redis: &mut Client, commands: &str) {
    for command in commands.split(';') {
        redis.send(command.trim());
        assert!(!redis.value().is_err_and(|it| it.starts_with('-')), "{command}");
    }
}

fn repeat(redis: &mut Client, count: u32, words: &str) {
    fill(redis, &format!("EVAL \"for i = 1, {count} do redis.call({words}) end\" 0"));
}

fn import(source: &str, cluster: &str) -> Command {
    let mut command = program();
    command.args(["import", source, "--cluster", cluster, "--wait", "5m"]);
    command.env_remove("REDISCLI_AUTH").stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

fn expect(import: std::io::Result<Child>, status: i32, parts: &[&str]) {
    let output = deadline::wait_with_output(import.unwrap());
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(status), "{text}");
    assert!(parts.iter().all(|part| text.contains(part)), "{text}");
}

/// Returns the size of the largest value that server 1 takes.
fn max_value(machine: &Machine) -> usize {
    let answer = machine.client(1).ask("CONFIG GET proto-max-bulk-len");
    answer.split(' ').nth(1).unwrap().parse().unwrap()
}

/// Returns a number from `INFO`.
fn metric(redis: &mut Client, name: &str) -> u64 {
    let info = redis.ask("INFO");
    info.lines().find_map(|it| it.strip_prefix(name)?.strip_prefix(':')?.parse().ok()).unwrap()
}

fn compare(redis: &mut Client, port: u16, reads: &str) {
    for read in reads.split(';').map(str::trim) {
        expect_soon(port, read, &redis.ask(read));
    }
}

#[test]
fn the_temporary_key_of_a_killed_import_is_no_extra_key() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    fill(&mut redis, "RPUSH l 1 2");
    expect_soon(machine.port(1), "RPUSH kvraft-import:1f 1", "1");
    let mut import = import(&machine.address(REDIS), &machine.address(1));
    expect(import.spawn(), 0, &["keys copied: 1\n", "kvraft-import:1f is a temporary key"]);
}

#[test]
fn no_command_waits_for_a_redis_in_place_of_a_cluster() {
    let (machine, _redis, _) = or_skip!(start_redis(&[]));
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    expect_soon(machine.port(1), "SET a 1", "OK");
    let (redis, store) = (machine.address(REDIS), machine.address(1));
    for (command, why) in [
        (format!("backup {} {redis}", machine.path("file")), "isn't a kvraft server"),
        (format!("balance --cluster {redis}"), "knows no groups"),
        (format!("join {redis} --cluster {store}"), "knows no groups"),
    ] {
        let (is_success, output) = run(&format!("{command} --timeout 3s"));
        assert!(!is_success && output.contains(why) && !output.contains("gave up"), "{output}");
    }
}

#[test]
fn all_types_arrive_and_a_second_import_doubles_nothing() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    for words in [
        "'RPUSH', 'l', i",
        "'HSET', 'h', i, -i",
        "'SADD', 's', i",
        "'ZADD', 'z', i / 4, i",
        "'XADD', 'x', i, 'f', i",
        "'SET', i, i",
    ] {
        repeat(&mut redis, 1_100, words);
    }
    fill(
        &mut redis,
        r#"SET "\xff\r\n" "\x00" EX 90000; SET "" ""; EXPIRE l 90000; ZADD z -inf low; XDEL x 1100; XGROUP CREATE x g 0;
        XREADGROUP GROUP g a COUNT 600 STREAMS x >; XACK x g 2; XCLAIM x g b 0 3 IDLE 90000000 RETRYCOUNT 7;
        XGROUP CREATECONSUMER x g idle; XGROUP CREATE empty g $ MKSTREAM"#,
    );
    let mut import = import(&machine.address(REDIS), &machine.address(1));
    let reads = r#"DBSIZE; MGET "\xff\r\n" "" 7; LRANGE l 0 -1; HLEN h; HMGET h 1 1100; SORT s; ZRANGE z 0 -1 WITHSCORES; TTL x;
        XRANGE x - +; XINFO GROUPS x; XPENDING x g; XINFO GROUPS empty; XADD x 1100 f 1;
        EVAL_RO "return redis.call('XPENDING', 'x', 'g', 'IDLE', 80000000, '-', '+', 1)[1][4]" 0;
        EVAL_RO "return {redis.call('TTL', 'l') > 80000, redis.call('TTL', KEYS[1]) > 80000}" 1 "\xff\r\n""#;
    expect(import.spawn(), 0, &["keys copied: 1108\n"]);
    compare(&mut redis, machine.port(1), reads);
    fill(&mut redis, "LPOP l; SET 7 new");
    expect(import.spawn(), 3, &["keys copied: 0\n", "overwrites them): 1108\n"]);
    expect_soon(machine.port(1), "GET 7", "7");
    expect(import.arg("--replace").spawn(), 0, &["keys copied: 1108\n"]);
    compare(&mut redis, machine.port(1), reads);
}

#[test]
fn it_names_what_it_leaves_out() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    let _server = KillOnDrop(machine.start_alone(1, &LOW_LIMITS));
    let limit = max_value(&machine);
    let element = format!("string.rep('x', i == 3000 and {limit} + 1 or 1)");
    repeat(&mut redis, 3_000, &format!("'RPUSH', 'list', {element}"));
    fill(&mut redis, &format!("SETRANGE long {limit} x"));
    repeat(&mut redis, 1, "'SET', string.rep('k', 70000), 1");
    fill(
        &mut redis,
        "XADD x 1 f 1; XGROUP CREATE x g 0; XREADGROUP GROUP g a STREAMS x >; XDEL x 1; SELECT 2; \
         SET a 1",
    );
    let parts = ["\"list\"", "\"long\"", "kkk\"…", "\"x g 1-0\"", "keys copied: 2"];
    expect(import(&machine.address(REDIS), &machine.address(1)).spawn(), 3, &parts);
    expect_soon(machine.port(1), "KEYS *", "x");
}

#[test]
fn a_user_that_can_only_read_copies_strings_into_groups() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    let _servers = machine.two_groups().map(KillOnDrop);
    expect_soon(machine.port(1), "FLUSHDB", "OK");
    let (source, cluster) = (machine.address(REDIS), machine.address(1));
    expect(import(&cluster, &source).spawn(), 1, &["it is a kvraft server"]);
    expect(import(&source, &source).spawn(), 1, &["isn't a kvraft server"]);
    fill(
        &mut redis,
        "SELECT 1; MSET a 1 b 2; SADD s 1; ACL SETUSER me on >p@/ ~* +@read +info +select; CONFIG \
         SET requirepass secret",
    );
    expect(import(&source, &cluster).spawn(), 1, &["REDISCLI_AUTH"]);
    let mut first = import(&format!("{source}/0"), &cluster);
    expect(first.env("REDISCLI_AUTH", "wrong").spawn(), 1, &["WRONGPASS"]);
    expect(first.env("REDISCLI_AUTH", "secret").spawn(), 0, &["database 1"]);
    let mut second = import(&format!("redis://me:p%40%2F@{source}/1"), &cluster);
    expect(second.spawn(), 3, &["keys copied: 2\n", "only strings: 1\n  \"s\""]);
    compare(&mut redis, machine.port(1), "MGET a b");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "it needs a second loopback address")]
fn a_source_with_tls_must_prove_its_name() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&["--bind", "127.0.0.1", "127.0.0.2"]));
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    let ([own, other], port) = (["own", "other"].map(|it| machine.path(it)), machine.port(4));
    for folder in [&own, &other] {
        runtime::create_certificates(folder.as_ref(), &[vec!["127.0.0.1".into()]]).unwrap();
    }
    let files = format!("tls-cert-file {own}/server-1.crt tls-key-file {own}/server-1.key");
    fill(&mut redis, &format!("SET a 1; CONFIG SET {files} tls-auth-clients no tls-port {port}"));
    for (source, authority, status, text) in [
        ("rediss://127.0.0.1", &other, 1, "unknown authority"),
        ("rediss://127.0.0.1", &machine.path("missing"), 1, "missing/authority.crt"),
        ("rediss://127.0.0.2", &own, 1, "not valid for name"),
        ("redis://127.0.0.1", &own, 1, "write rediss://"),
        ("rediss://127.0.0.1", &own, 0, "keys copied: 1\n"),
    ] {
        let mut import = import(&format!("{source}:{port}"), &machine.address(1));
        import.env("SSL_CERT_FILE", format!("{authority}/authority.crt"));
        expect(import.env_remove("SSL_CERT_DIR").spawn(), status, &[text]);
    }
    expect_soon(machine.port(1), "GET a", "1");
    let mut plain = import(&format!("rediss://{}", machine.address(REDIS)), &machine.address(1));
    expect(
        plain.env("SSL_CERT_FILE", format!("{own}/authority.crt")).spawn(),
        1,
        &["write redis://"],
    );
}

#[test]
fn it_warns_of_a_redis_cluster_and_of_writes() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&["--cluster-enabled", "yes"]));
    fill(&mut redis, "CONFIG SET cluster-require-full-coverage no; CLUSTER ADDSLOTSRANGE 1 16383");
    assert!(wait_for(300, || redis.ask("SET a 1") == "OK"));
    let running = import(&machine.address(REDIS), &machine.address(1)).spawn();
    assert!(wait_for(300, || redis.ask("CLIENT LIST").contains("cmd=info")));
    fill(&mut redis, "SET a 2");
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    expect(running, 3, &["keys copied: 1\n", "Import each master", "was written to"]);
    fill(&mut redis, "CLUSTER ADDSLOTS 0");
    expect(import(&machine.address(REDIS), &machine.address(1)).arg("--replace").spawn(), 0, &[]);
}

/// The import repeats the halves of a batch after `ERR`, which must mean that nothing was done.
#[test]
fn a_batch_that_is_half_done_has_an_error_code_of_its_own() {
    let (_machine, port, server) = start_new(&[]);
    let script = include_bytes!("../../src/cli/transfer/steps.lua");
    let mut words: Vec<&[u8]> = vec![b"EVAL", script];
    words.extend("1 draft 0 0 3 RPUSH draft a 3 SADD draft b".split(' ').map(str::as_bytes));
    let mut client = Client::new(port);
    client.0.get_mut().write_all(&command(&words)).unwrap();
    let answer = client.answer();
    assert!(answer.starts_with("IMPORT WRONGTYPE"), "{answer}");
    assert_eq!(client.ask("LLEN draft"), "1");
    stop(server);
}

#[test]
fn a_full_store_gets_no_part_of_a_key() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    let _server = KillOnDrop(machine.start_alone(1, &["--max-data", "200000"]));
    repeat(&mut redis, 20_000, "'RPUSH', 'l', i");
    let mut import = import(&machine.address(REDIS), &machine.address(1));
    expect(import.arg("--no-estimate").spawn(), 1, &["has reached --max-data"]);
    expect_soon(machine.port(1), "DBSIZE", "0");
}

#[test]
#[ignore = "long"]
fn a_list_arrives_once_although_the_leader_is_killed() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    let mut servers = [1, 2, 3].map(|id| KillOnDrop(machine.start(id, &[])));
    repeat(&mut redis, 100_000, "'RPUSH', 'l', i");
    let mut client = machine.client(1);
    let mut leader = 0;
    assert!(wait_for(300, || {
        let info = client.ask("INFO raft");
        leader = (1..=3_u16).find(|id| info.contains(&format!("leader_id:{id}"))).unwrap_or(0);
        leader > 0
    }));
    let running = import(&machine.address(REDIS), &machine.peers()).spawn();
    // Without pauses, so that the import isn't over.
    assert!((0..1_000_000).any(|_| client.ask("DBSIZE").parse().is_ok_and(|it: u32| it > 0)));
    servers[usize::from(leader) - 1].0.kill().unwrap();
    expect(running, 0, &["keys copied: 1\n"]);
    compare(&mut redis, machine.port(leader % 3 + 1), "KEYS *; LLEN l; LINDEX l 77777");
}

#[test]
#[ignore = "long"]
fn a_list_arrives_once_although_its_database_moves() {
    let (machine, _redis, mut redis) = or_skip!(start_redis(&[]));
    let _servers = machine.two_clusters();
    succeeds(&format!("{} --whole", machine.join(2, 1)), "");
    repeat(&mut redis, 100_000, "'RPUSH', 'l', i");
    let (store, mut client) = (machine.address(1), machine.client(1));
    let running = import(&machine.address(REDIS), &store).spawn().unwrap();
    let signal = |name: &str| {
        let line = format!("kill -{name} {}", running.id());
        Command::new("/bin/sh").args(["-c", &line]).status().unwrap();
    };
    // Without pauses, so that the import isn't over.
    assert!((0..1_000_000).any(|_| client.ask("DBSIZE").parse().is_ok_and(|it: u32| it > 0)));
    signal("STOP");
    let (has_moved, output) = run(&format!("move --database 0 --to 2 --wait --store {store}"));
    signal("CONT");
    assert!(has_moved, "{output}");
    expect(Ok(running), 0, &["keys copied: 1\n"]);
    compare(&mut redis, machine.port(1), "KEYS *; LLEN l; LINDEX l 77777");
}

#[test]
fn a_batch_with_a_receipt_can_be_repeated() {
    let (_machine, port, server) = start_new(&[]);
    let mut client = Client::new(port);
    for (number, length) in [(1, "1"), (1, "1"), (2, "2")] {
        let line = format!("2 draft receipt {} 0 3 RPUSH draft a {number}", number - 1);
        let mut words: Vec<&[u8]> =
            vec![b"EVAL", include_bytes!("../../src/cli/transfer/steps.lua")];
        words.extend(line.split(' ').map(str::as_bytes));
        client.0.get_mut().write_all(&command(&words)).unwrap();
        assert_eq!([client.answer(), client.ask("LLEN draft")], ["1 1", length]);
    }
    stop(server);
}

#[test]
fn an_rdb_file_arrives_through_a_redis_even_while_that_pauses_writes() {
    let (old, _old_redis, mut client) = or_skip!(start_redis(&[]));
    fill(&mut client, "RPUSH jobs a b; SAVE");
    fails(&format!("restore {} {}", old.path("dump.rdb"), old.path(1)), "is an RDB file");
    let (machine, _redis, mut redis) = or_skip!(start_redis(&["--dir", &old.path("")]));
    assert!(wait_for(300, || redis.ask("PING") == "PONG"));
    fill(&mut redis, "CLIENT PAUSE 3600000 WRITE");
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    expect(import(&machine.address(REDIS), &machine.address(1)).spawn(), 0, &[]);
    expect_soon(machine.port(1), "LRANGE jobs 0 -1", "a b");
}
