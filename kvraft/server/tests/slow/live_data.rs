//! A limit counts live data, on every path into a database. A write that can't fit evicts nothing.

use crate::machine::{Client, KillOnDrop, LONG_ELECTION_TIMEOUT, Machine, succeeds, wait_for};

struct Limited {
    client: Client,
    _server: KillOnDrop,
    machine: Machine,
}

/// Starts a server with these options.
fn start(options: &str) -> Limited {
    let machine = Machine::new();
    let server = KillOnDrop(machine.start_alone(1, &options.split(' ').collect::<Vec<_>>()));
    assert!(wait_for(60, || machine.client(1).ask("DEL ready") == "0"));
    Limited { client: machine.client(1), _server: server, machine }
}

/// Sends the commands between the bars together, and returns their answers in the same form.
fn pipeline(client: &mut Client, commands: &str) -> String {
    client.send(&commands.replace('|', "\r\n"));
    commands.split('|').map(|_| client.answer()).collect::<Vec<_>>().join("|")
}

/// Runs a command in a script, for `i` from 1 to `count`.
fn repeat(client: &mut Client, count: u32, command: &str) {
    let script = format!("for i = 1, {count} do redis.call({command}) end return 1");
    client.expect(&[(&format!("EVAL \"{script}\" 0"), "1")]);
}

fn log_bytes(client: &mut Client) -> u64 {
    let info = client.ask("INFO");
    info.lines().find_map(|it| it.strip_prefix("log_bytes:")).unwrap().trim().parse().unwrap()
}

#[test]
fn expired_keys_take_no_room() {
    for options in ["--database-limit 0=2MB:allkeys-lru", "--database-limit 0=2MB"] {
        let Limited { client, .. } = &mut start(options);
        client.expect(&[("SET live 1", "OK")]);
        // The large value expires last, so it is freed last.
        let script = "for i = 1, 10000 do redis.call('set', i, 1, 'px', 1) end \
                      return redis.call('set', 'old', string.rep('x', 1e6), 'px', 1)";
        client.expect(&[(&format!("EVAL \"{script}\" 0"), "OK")]);
        while client.ask("EXISTS old") == "1" {}
        client.expect(&[("SETRANGE new 1899999 x", "1900000"), ("EXISTS live", "1")]);
    }
}

#[test]
fn writes_that_fit_only_without_each_other_are_refused_and_evict_nothing() {
    let Limited { client, machine, .. } = &mut start("--database-limit 0=10KB:allkeys-lru");
    client.expect(&[("SET old 1", "OK")]);
    for write in [
        "MSET a $ b $",
        "MSETNX a $ b $",
        "MULTI|SET a $|APPEND b $|EXEC",
        "WATCH a|MULTI|SET a $|SET b $|EXEC",
        "MULTI|RPUSH a $|COPY a b|EXEC",
        "EVAL \"redis.call('set', 'a', ARGV[1]) redis.call('sadd', 'b', ARGV[1])\" 0 $",
    ] {
        let answers = pipeline(client, &write.replace('$', &"x".repeat(6_000)));
        assert!(answers.contains("OOM"), "{write}: {answers}");
        assert_eq!(client.ask("KEYS *"), "old", "{write}");
    }
    assert_eq!(machine.log(1).matches("its --database-limit of 10000 bytes").count(), 1);
}

#[test]
fn each_write_of_a_pipeline_is_refused_alone() {
    let Limited { client, .. } = &mut start("--database-limit 0=10KB");
    let commands = "SETRANGE a 5999 x|SETRANGE b 5999 x|INCR c|DEL a|SETRANGE b 5999 x";
    let answers = pipeline(client, commands);
    assert!(answers.starts_with("6000|OOM") && answers.ends_with("|1|1|6000"), "{answers}");
    assert!(pipeline(client, "SETRANGE a 20000 x|EXISTS a|DEL a").ends_with("|0|0"));
}

#[test]
fn a_long_read_behind_a_refused_write_stays_out_of_the_log() {
    let Limited { client, .. } = &mut start("--database-limit 0=100KB --log-limit 64MiB");
    repeat(client, 1, "'rpush', 'jobs', string.rep('x', 99900)");
    let before = log_bytes(client);
    let answers = pipeline(client, "RPUSH jobs 1|LINDEX jobs 0");
    assert!(answers.starts_with("OOM") && answers.ends_with('x'));
    assert!(log_bytes(client) < before + 10_000);
}

#[test]
fn the_first_pipeline_of_a_new_database_evicts() {
    let Limited { client, .. } =
        &mut start("--database-limit 1=2KB:allkeys-lru,2=2KB:volatile-lru");
    let writes = ["a", "b", "c"].map(|key| format!("SET {key} {:0800} EX 9000", 0));
    for select in ["SELECT 1", "SELECT 2"] {
        client.expect(&[(select, "OK")]);
        assert_eq!(pipeline(client, &writes.join("|")), "OK|OK|OK");
        assert_eq!(pipeline(client, "EXISTS a|EXISTS b c"), "0|2");
    }
}

#[test]
fn a_pipeline_may_write_more_than_a_cache_holds() {
    let Limited { client, .. } = &mut start("--database-limit 0=10KB:allkeys-lru");
    let writes: Vec<String> = (0..1_500).map(|it| format!("SETRANGE {it} 999 x")).collect();
    assert!(pipeline(client, &writes.join("|")).split('|').all(|it| it == "1000"));
    client.expect(&[("DBSIZE", "9"), ("EXISTS 1491 1499", "2")]);
    assert!(client.ask("INFO memory").contains("evicted_keys=1491,refusals=0"));

    client.expect(&[("XGROUP CREATE jobs workers 0 MKSTREAM", "OK")]);
    repeat(client, 20, "'xadd', 'jobs', '*', 'body', i");
    let entries = client.ask("XREADGROUP GROUP workers one STREAMS jobs >");
    assert_eq!(entries.matches("body").count(), 20);
}

#[test]
fn the_limit_of_the_leader_applies_beside_watch() {
    let machine = Machine::new();
    let _first = KillOnDrop(machine.start(1, &[LONG_ELECTION_TIMEOUT, "--database-limit=0=10KB"]));
    let _others = [2, 3].map(|id| KillOnDrop(machine.start(id, &[LONG_ELECTION_TIMEOUT])));
    assert!(wait_for(60, || machine.client(2).ask("RPUSH ready 1").parse::<u32>().is_ok()));
    succeeds(&format!("lead 1 --cluster {}", machine.peers()), "");
    let commands = format!("SET a {0}|WATCH b|SET a {0}", "x".repeat(10_000));
    let answers = pipeline(&mut machine.client(2), &commands);
    assert_eq!(answers.matches("OOM").count(), 2, "{answers}");
}

#[test]
fn only_a_use_of_a_key_defers_its_eviction() {
    let Limited { client, .. } = &mut start("--database-limit 0=2500:allkeys-lru");
    let inspections = "EXISTS a,TYPE a,TTL a,PEXPIRETIME a,MEMORY USAGE a,KEYS a,SCAN 0 TYPE list";
    let uses = "GET a,MGET a,STRLEN a,TOUCH a,GETBIT a 0,SETNX a 1,EXPIRE a 1000";
    for (commands, kept) in [(inspections, "b c"), (uses, "a c")] {
        for command in commands.split(',') {
            for prefix in ["", "EVAL \"return redis.call(unpack(ARGV))\" 0 "] {
                pipeline(client, "FLUSHDB|SETRANGE b 1000 x|SETRANGE a 1000 x|APPEND b x");
                client.ask(&format!("{prefix}{command}"));
                client.ask("SETRANGE c 1000 x");
                assert_eq!(client.ask("KEYS *"), kept, "{prefix}{command}");
            }
        }
    }
    assert_eq!(pipeline(client, "RPUSH list 1|TOUCH list c missing"), "1|2");
}

#[test]
fn each_worker_gets_entries_of_a_full_stream() {
    let Limited { client, .. } = &mut start("--database-limit 0=200KB");
    client.expect(&[("XGROUP CREATE jobs workers 0 MKSTREAM", "OK")]);
    let add = format!("XADD jobs * body {}", "x".repeat(500));
    while !client.ask(&add).starts_with("OOM") {}
    for worker in 1..=4 {
        client.expect(&[(&format!("XREADGROUP GROUP workers {worker} STREAMS jobs >"), "jobs")]);
    }
}

#[test]
fn a_client_is_told_the_policy_of_its_database() {
    let Limited { client, .. } = &mut start("--database-limit 1=1MB:volatile-lru,2=1MB");
    for (database, policy) in ["noeviction", "volatile-lru", "noeviction"].iter().enumerate() {
        client.expect(&[(&format!("SELECT {database}"), "OK")]);
        for command in ["INFO", "INFO memory", "MULTI|INFO|EXEC"] {
            let info = pipeline(client, command);
            assert!(info.contains(&format!("maxmemory_policy:{policy}")), "{info}");
        }
        assert!(client.ask("CONFIG GET maxmemory-policy").ends_with(policy));
    }
}

#[test]
fn the_log_gets_only_what_stays_of_a_value() {
    let Limited { client, .. } = &mut start("--log-limit 64MiB");
    repeat(client, 200, "'set', i % 2, string.rep('x', 10000)");
    repeat(client, 600, "'pfadd', 'sparse', i");
    assert!(log_bytes(client) < 100_000);

    let elements: Vec<String> = (0..3_000).map(|it| it.to_string()).collect();
    client.expect(&[(&format!("PFADD dense {}", elements.join(" ")), "1")]);
    repeat(client, 200, "'pfadd', 'dense', 'a' .. i, 'b' .. i, 'c' .. i");
    assert!(log_bytes(client) < 200_000);
}

#[test]
fn a_woken_move_is_told_which_limit_has_refused_it() {
    let Limited { client, machine, .. } = &mut start("--database-limit 1=10KB");
    client.expect(&[("DATABASES ENABLE", "OK"), ("SELECT 1", "OK")]);
    let mut worker = machine.client(1);
    worker.expect(&[("SELECT 1", "OK")]);
    worker.send(&format!("BLMOVE jobs {} LEFT LEFT 0", "k".repeat(3_000)));
    assert!(wait_for(60, || client.ask("INFO clients").contains("blocked_clients:1")));
    client.expect(&[(&format!("RPUSH jobs {}", "x".repeat(9_000)), "1")]);
    let answer = worker.answer();
    assert!(answer.contains("database 1 would exceed its --database-limit of 10000"), "{answer}");
    client.expect(&[("LLEN jobs", "1")]);
}
