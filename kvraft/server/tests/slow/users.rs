//! Users, their rights, and files that change while a server runs.

use crate::machine::{Client, KillOnDrop, Machine, connect, exchange, fails, succeeds, wait_for};
use std::fs;

const USERS: &str = r#"
[root]
passwords = ["root-1"]
role = "admin"
[writer]
passwords = ["writer-1"]
role = "write"
databases = [0, 1]
[reader]
passwords = ["reader-1"]
role = "read"
[stranger]
passwords = ["stranger-1"]
role = "write"
databases = [5]
"#;

/// The commands that need no login, and `EXEC`, which is refused in other words.
const OPEN: &str = "auth exec hello quit reset";

/// Those that need a login, but no database.
const HARMLESS: &str = "client client|getname client|id client|info client|list client|no-evict \
    client|no-touch client|setinfo client|setname cluster command command|count command|docs \
    command|getkeys command|info command|list config config|get discard echo info multi ping \
    punsubscribe role select sentinel sentinel|get-master-addr-by-name sentinel|master \
    sentinel|masters sentinel|replicas sentinel|sentinels sentinel|slaves session sunsubscribe \
    unsubscribe unwatch client|capa routes sentinel|ckquorum sentinel|myid";

/// Those that a writer with some databases may not use.
const POWERFUL: &str = "backupdone bgsave client|kill databases databases|enable flushall \
    grouplink members slowlog slowlog|get slowlog|len slowlog|reset snapshotpart";

fn is_in(list: &str, name: &str) -> bool {
    list.split(' ').any(|it| it == name)
}

fn start(users: &str) -> (Machine, KillOnDrop) {
    let machine = Machine::new();
    fs::write(machine.path("users"), users).unwrap();
    let server = KillOnDrop(machine.start_alone(1, &["--users-file", &machine.path("users")]));
    assert!(wait_for(60, || log_in(&machine, "root").ask("DEL a") == "0"));
    (machine, server)
}

fn log_in(machine: &Machine, user: &str) -> Client {
    let mut client = machine.client(1);
    client.expect(&[(&format!("AUTH {user} {user}-1"), "OK")]);
    client
}

/// Returns the command with so many arguments that a client without a login is told to log in.
fn with_arguments(machine: &Machine, name: &str) -> Option<String> {
    let mut client = machine.client(1);
    let mut commands = (usize::from(name == "members")..10)
        .map(|count| name.replace('|', " ") + &" 1".repeat(count));
    commands.find(|command| client.ask(command).starts_with("NOAUTH"))
}

/// Checks that a user can't run a command: alone, in a transaction, with `ONCE`, or in a script.
fn expect_refusal(machine: &Machine, user: &str, command: &str) {
    let mut client = log_in(machine, user);
    let session = client.ask("SESSION");
    client.expect(&[
        (command, "NOPERM"),
        (&format!("ONCE {session} 1 {command}"), "NOPERM"),
        (&format!("ONCEAT g1 0 0 {session} 1 {command}"), "NOPERM"),
        ("MULTI", "OK"),
        (command, "NOPERM"),
        ("EXEC", "EXECABORT"),
    ]);
    for eval in ["EVAL", "EVAL_RO"] {
        let answer = client.ask(&format!("{eval} 'return redis.call(unpack(ARGV))' 0 {command}"));
        let reasons = ["NOPERM", "not allowed from", "only the selected database"];
        assert!(reasons.iter().any(|it| answer.contains(it)), "{user}: {command}: {answer}");
    }
}

#[test]
fn every_command_is_refused_to_a_user_without_its_right() {
    let (machine, _server) = start(USERS);
    let mut root = log_in(&machine, "root");
    root.expect(&[("SELECT 7", "OK"), ("SET kept 1", "OK")]);
    let list = root.ask("COMMAND LIST");
    let mut checked = 0;
    for name in list.split(' ').filter(|name| !is_in(OPEN, name)) {
        let Some(command) = with_arguments(&machine, name) else {
            assert!(list.contains(&format!(" {name}|")), "{name} needs no login");
            continue;
        };
        if is_in(HARMLESS, name) {
            continue;
        }
        checked += 1;
        // It needs a right in the database of the script, not in the selected one.
        if name != "script|kill" {
            expect_refusal(&machine, "stranger", &command);
        }
        let entry = name.split('|').next().unwrap();
        let is_write = root.ask(&format!("COMMAND INFO {entry}")).contains(" write ");
        let is_write = is_write && !is_in("eval evalsha", name)
            || is_in("once onceat script|flush script|kill", name);
        if is_write || is_in(POWERFUL, name) {
            expect_refusal(&machine, "reader", &command);
        }
        if is_in(POWERFUL, name) {
            expect_refusal(&machine, "writer", &command);
        }
    }
    assert!(checked > 180, "{checked}");
    root.expect(&[("GET kept", "1"), ("SELECT 0", "OK"), ("DBSIZE", "0")]);
}

#[test]
fn users_do_what_they_may() {
    let (machine, _server) = start(USERS);
    let script = "'return redis.call(ARGV[1], KEYS[1])' 1 a";
    log_in(&machine, "writer").expect(&[
        (&format!("EVAL {script} INCR"), "1"),
        ("SELECT 1", "OK"),
        ("FLUSHDB", "OK"),
        ("MEMBERS", "cluster"),
        // It must not go on in the earlier database.
        ("SELECT 2", "NOPERM"),
        ("SET a 1", "NOPERM User writer has no permissions for database 2"),
    ]);
    let mut reader = machine.client(1);
    reader.expect(&[
        ("AUTH writer reader-1", "WRONGPASS"),
        ("AUTH reader-1", "OK"),
        (&format!("EVAL {script} GET"), "1"),
    ]);
    let name = reader.ask("SCRIPT LOAD 'return redis.call(ARGV[1], KEYS[1])'");
    reader.expect(&[
        (&format!("EVALSHA {name} 1 a GET"), "1"),
        (&format!("EVALSHA {name} 1 a DEL"), "ERR Write commands are not allowed"),
    ]);

    let (address, backup) = (machine.address(1), machine.path("backup"));
    let login = format!("--password-file {}", machine.path("password"));
    fs::write(machine.path("password"), "reader-1\n").unwrap();
    succeeds(&format!("status {address} --check {login}"), "leader");
    fails(&format!("backup {backup} {address} {login}"), "the role admin");
    fails(&format!("lead 1 --cluster {address} {login}"), "the role admin");
    fs::write(machine.path("password"), "root-1\n").unwrap();
    succeeds(&format!("backup {backup} {address} {login}"), "");
}

#[test]
fn a_user_sees_only_the_messages_and_the_clients_of_its_databases() {
    let (machine, _server) = start(USERS);
    let [mut stranger, mut reader, mut root] =
        ["stranger", "reader", "root"].map(|user| log_in(&machine, user));
    stranger.expect(&[("SELECT 5", "OK")]);
    assert_eq!(stranger.ask("CLIENT LIST").lines().count(), 1);
    for subscriber in [&mut stranger, &mut reader] {
        subscriber.expect(&[("PSUBSCRIBE *", "psubscribe")]);
    }
    root.expect(&[("PUBLISH c secret", ""), ("SELECT 5", "OK"), ("PUBLISH c own", "")]);
    assert_eq!(stranger.answer(), "pmessage * c own");
    assert_eq!(reader.answer(), "pmessage * c secret");
}

#[test]
fn a_user_cannot_use_the_session_of_another() {
    let (machine, _server) = start(USERS);
    let [mut writer, mut stranger] = ["writer", "stranger"].map(|user| log_in(&machine, user));
    let once = format!("ONCE {}", writer.ask("SESSION"));
    writer.expect(&[("SET a secret", "OK"), (&format!("{once} 1 GETSET a 1"), "secret")]);
    stranger.expect(&[
        ("SELECT 5", "OK"),
        (&format!("{once} 1 GETSET a 1"), "UNKNOWN outcome: the session belongs to another"),
        (&format!("{once} 2 INCRBY b 7"), "UNKNOWN outcome: the session belongs to another"),
    ]);
    let again = format!("{once} 2 INCR a");
    writer.expect(&[(&again, "2"), (&again, "2")]);
}

#[test]
fn a_retry_counts_once_whoever_its_user_is_by_then() {
    let promoted = USERS.replace("\"write\"\ndatabases = [0, 1]", "\"admin\"");
    let renamed = USERS.replace("[writer]", "[author]");
    let (machine, _server) = start(USERS);
    let ask = |command: &str| {
        let mut client = machine.client(1);
        client.expect(&[("AUTH writer-1", "OK")]);
        client.ask(command)
    };
    for (round, users) in [&promoted, USERS, &renamed].into_iter().enumerate() {
        // Clerks and version 0.8.0 name their sessions as in the second line.
        let own = format!("ONCE {} 1 INCR own{round}", ask("SESSION"));
        let untagged = format!("ONCE 0-{round} 1 INCR untagged{round}");
        assert_eq!([&own, &own, &untagged, &untagged].map(|it| ask(it)), ["1"; 4]);
        fs::write(machine.path("users"), users).unwrap();
        assert!(wait_for(60, || machine.log(1).matches("again: it has").count() > round));
        for retry in [own, untagged] {
            assert!(ask(&retry).starts_with("UNKNOWN outcome"), "{retry}");
        }
        assert_eq!(ask(&format!("MGET own{round} untagged{round}")), "1 1");
        assert_eq!(ask(&format!("ONCE 0-{round} 2 INCR untagged{round}")), "2", "a clerk goes on");
    }
}

#[test]
fn a_user_learns_nothing_of_the_channels_in_other_databases() {
    let (machine, _server) = start(USERS);
    let [mut writer, mut own, mut stranger, mut root] =
        ["writer", "stranger", "stranger", "root"].map(|user| log_in(&machine, user));
    writer.expect(&[("SUBSCRIBE secret", "subscribe"), ("PSUBSCRIBE s*", "psubscribe")]);
    own.expect(&[("SELECT 5", "OK"), ("SUBSCRIBE own", "subscribe")]);
    stranger.expect(&[("SELECT 5", "OK"), ("PUBSUB NUMPAT", "0"), ("PUBLISH secret a", "0")]);
    assert_eq!(stranger.ask("PUBSUB CHANNELS"), "own");
    assert_eq!(stranger.ask("PUBSUB NUMSUB secret own"), "secret 0 own 1");
    assert_eq!(root.ask("PUBSUB CHANNELS"), "own secret");
}

#[test]
fn a_link_between_groups_must_log_in_again_when_the_users_change() {
    let (machine, _server) = start(USERS);
    let mut link = log_in(&machine, "root");
    link.expect(&[("GROUPLINK", "")]);
    fs::write(machine.path("users"), USERS.replace("root-1", "root-2")).unwrap();
    assert!(wait_for(60, || machine.log(1).contains("again: it has 4 users")));
    machine.client(1).expect(&[("AUTH root-2", "OK")]);
    link.send("anything");
    link.expect_end();
    assert!(wait_for(60, || machine.log(1).contains("the users have changed")));
}

#[test]
fn a_pipeline_of_guesses_keeps_no_other_login_waiting() {
    let (machine, _server) = start(USERS);
    let mut guesser = machine.client(1);
    guesser.send(&(0..100).map(|it| format!("AUTH a-guess-{it}")).collect::<Vec<_>>().join("\r\n"));
    for _ in 0..11 {
        assert!(guesser.answer().starts_with("WRONGPASS"));
    }
    guesser.expect_end();
    log_in(&machine, "root");
}

#[test]
fn passwords_and_rights_change_without_a_restart() {
    let (machine, _server) = start(USERS);
    let [mut writer, mut reader, mut stranger] =
        ["writer", "reader", "stranger"].map(|user| log_in(&machine, user));
    reader.expect(&[("SUBSCRIBE c", "subscribe")]);
    stranger.expect(&[("SELECT 5", "OK"), ("MULTI", "OK"), ("SET a 1", "QUEUED")]);

    fs::write(machine.path("users"), "[root]\npasswords = [unquoted]").unwrap();
    assert!(wait_for(60, || machine.log(1).contains("The users stay as they were")));
    log_in(&machine, "reader");

    let changed = USERS.replace("writer-1", "writer-2").replace("[0, 1]", "[0, 1, 2]");
    let changed = changed.replace("[reader]", "[other]").replace("[5]", "[6]");
    fs::write(machine.path("users"), changed).unwrap();
    reader.expect_end();
    stranger.expect_end();
    writer.expect(&[("SELECT 2", "OK"), ("SET a 1", "OK")]);
    machine.client(1).expect(&[("AUTH writer-1", "WRONGPASS"), ("AUTH writer-2", "OK")]);
    assert!(!machine.log(1).contains("unquoted"));
}

#[test]
#[expect(clippy::disallowed_types, reason = "the delay is real")]
fn failed_logins_are_logged_and_slowed_down() {
    let (machine, _server) = start(USERS);
    let mut inside = log_in(&machine, "reader");
    let start = std::time::Instant::now();
    let mut clients: Vec<_> = (0..16).map(|_| machine.client(1)).collect();
    for (number, client) in clients.iter_mut().enumerate() {
        client.send(&format!("AUTH root a-guess-{number}"));
    }
    assert!(clients.iter_mut().all(|client| client.answer().starts_with("WRONGPASS")));
    log_in(&machine, "root");
    assert!(start.elapsed().as_millis() >= 1_000, "{:?}", start.elapsed());

    inside.expect(&[("MULTI", "OK"), ("AUTH x", "QUEUED"), ("AUTH root-1", "QUEUED")]);
    assert!(inside.ask("EXEC").ends_with("log in outside of a transaction"));
    let log = machine.log(1);
    assert!(log.contains("a login as root from 127.0.0.1 has failed") && !log.contains("a-guess"));
}

#[test]
fn a_server_takes_a_new_certificate_and_keeps_its_old_one_until_that_is_whole() {
    let machine = Machine::new();
    let [old, new] = ["old", "new"].map(|name| machine.path(name));
    for folder in [&old, &new] {
        succeeds(&format!("certificates --servers 1 --out {folder}"), "");
    }
    let _server = KillOnDrop(machine.start_alone(1, &["--certificates", &old]));
    let is_trusted_by = |folder: &str| {
        let client = runtime::connect_client(folder.as_ref(), connect(machine.port(1))).unwrap();
        exchange(client, "PING\r\n", 7).is_ok()
    };
    assert!(is_trusted_by(&old) && !is_trusted_by(&new));
    let replace = |file: &str| fs::copy(format!("{new}/{file}"), format!("{old}/{file}")).unwrap();
    replace("server-1.crt");
    assert!(wait_for(60, || is_trusted_by(&old) && machine.log(1).contains("stays in use")));
    replace("server-1.key");
    replace("authority.crt");
    assert!(wait_for(60, || is_trusted_by(&new)));
}

#[test]
fn a_user_can_be_denied_flushes_and_those_of_others_are_logged() {
    let careful = "[careful]\npassword = 'careful-1'\nrole = 'write'\nflush = false";
    let (machine, _server) = start(&format!("{USERS}{careful}"));
    let mut client = log_in(&machine, "careful");
    let hash = client.ask("SCRIPT LOAD 'return redis.call(unpack(ARGV))'");
    let flush = format!("EVALSHA {hash} 0 FlushDb");
    client.expect(&[("SET a 1", "OK"), (&format!("EVALSHA {hash} 0 INCR a"), "2")]);
    // After empty polls, a script goes to the leader in another form.
    for _ in 0..4 {
        client.expect(&[(&format!("EVALSHA {hash} 0 LPOP q"), "nil")]);
    }
    client.expect(&[(&flush, "NOPERM"), ("MULTI", "OK"), (&flush, "QUEUED"), ("EXEC", "NOPERM")]);
    for command in ["FLUSHDB", "FLUSHALL"] {
        expect_refusal(&machine, "careful", command);
    }
    assert_eq!(client.ask("GET a"), "2");
    assert!(!machine.log(1).contains("FLUSH"));

    log_in(&machine, "writer").expect(&[("SELECT 1", "OK"), ("flushdb", "OK"), (&flush, "OK")]);
    let by_script = format!("the script {hash} calls FLUSHDB in database 1");
    for part in ["user writer at 127.0.0.1:", "sends FLUSHDB in database 1", &by_script] {
        assert!(wait_for(60, || machine.log(1).contains(part)), "{}", machine.log(1));
    }
}

#[test]
fn status_notices_users_files_that_differ_or_are_invalid() {
    let machine = Machine::new();
    let file = |number: u16| machine.path(&format!("users-{number}"));
    let _servers = [1, 2, 3].map(|number| {
        fs::write(file(number), USERS).unwrap();
        KillOnDrop(machine.start(number, &["--users-file", &file(number)]))
    });
    fs::write(machine.path("password"), "root-1").unwrap();
    let status = format!("status {} --password-file {}", machine.peers(), machine.path("password"));
    succeeds(&format!("{status} --wait 60s"), "");
    for (old, new, problem) in [
        ("[0, 1]", "[0]", "the users differ"),
        ("writer-1", "writer-2", "the passwords differ"),
        ("[0, 1]", "[0", "can't use its users file"),
        ("[0, 1]", "[1, 0] # the same", ""),
    ] {
        fs::write(file(3), USERS.replace(old, new)).unwrap();
        let is_noticed = || {
            let (is_success, output) = crate::machine::run(&format!("{status} --check"));
            is_success == problem.is_empty() && output.contains(problem)
        };
        assert!(wait_for(60, is_noticed), "{new}");
    }
    assert!(!log_in(&machine, "writer").text("INFO users").contains("checksum"));
}
