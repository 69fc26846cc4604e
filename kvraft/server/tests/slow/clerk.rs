//! `replicated::Clerk` with real servers.

use crate::machine::{Client, DEFAULT_LOG_LIMIT, KillOnDrop, Machine, succeeds, wait_for};
use kvraft_host::resp::ErrorReply;
use replicated::Clerk;
use replicated::client::internal::{Effect, request_of};
use replicated::client::{Builder, ErrorKind, Value};
use std::thread;
use std::time::Duration;

const USERS: &str = r#"
root = { passwords = ["r"], role = "admin" }
writer = { passwords = ["w"], role = "write", databases = [5] }
reader = { passwords = ["x"], role = "read" }
"#;

fn clerk(machine: &Machine, servers: &[u16]) -> Builder<Clerk> {
    Clerk::builder(servers.iter().map(|it| machine.address(*it))).timeout(Duration::from_secs(120))
}

/// Returns the reply, or the kind of the error and whether the command may be done.
fn ask(clerk: &Clerk, command: &str) -> String {
    match clerk.command(command.split(' ')).wait() {
        Ok(value) => format!("{value:?}"),
        Err(error) => format!("{:?} {}", error.kind(), error.may_be_done()),
    }
}

#[test]
fn certificates_for_a_server_without_tls_are_denied() {
    let machine = Machine::new();
    replicated::create_certificates(machine.path("tls"), 1).unwrap();
    let _server = KillOnDrop(machine.start_alone(1, &[]));
    let error = clerk(&machine, &[1]).certificates(machine.path("tls")).connect().unwrap_err();
    assert!(
        error.kind() == ErrorKind::Denied && error.message().contains("doesn't use TLS"),
        "{error}"
    );
}

#[test]
fn users_send_any_single_command() {
    let machine = Machine::new();
    std::fs::write(machine.path("users"), USERS).unwrap();
    let options = [DEFAULT_LOG_LIMIT, "--users-file", &machine.path("users")];
    let _server = KillOnDrop(machine.start_alone(1, &options));
    let writer = clerk(&machine, &[1]).user("writer").password("w").database(5).connect().unwrap();
    let reader = clerk(&machine, &[1]).password("x").database(5).connect().unwrap();
    for (clerk, command, expected) in [
        (&writer, "RPUSH list a", "Integer(1)"),
        (&reader, "lrange list 0 -1", r#"Array([Bytes("a")])"#),
        (&reader, "EVAL_RO return(7) 0", "Integer(7)"),
        (&reader, "DEL list", "Refused false"),
        (&writer, "INCR list", "Refused false"),
        (&writer, "EVAL redis.call('INCR','n');error() 0", "Refused true"),
        (&writer, "NOSUCH", "Refused false"),
        (&writer, "BLPOP list 0", "Invalid false"),
        (&writer, "XREAD COUNT 1 BLOCK 0 STREAMS s 0", "Invalid false"),
        (&writer, "XREAD STREAMS block 0", "Null"),
        (&writer, "MULTI", "Invalid false"),
    ] {
        assert_eq!(ask(clerk, command), expected, "{command}");
    }
    let long = vec![0xff; 10 << 20];
    writer.put("long", &long).wait().unwrap();
    assert!(reader.get("long").wait() == Ok(Some(long)));
    for wrong in [clerk(&machine, &[1]), clerk(&machine, &[1]).password("w").database(4)] {
        assert_eq!(wrong.connect().unwrap_err().kind(), ErrorKind::Denied);
    }
    check_table(&reader);
    check_errors_of_scripts(&writer);
}

/// Checks that a script can return each error of the cluster, and still runs once.
fn check_errors_of_scripts(clerk: &Clerk) {
    let read = "return redis.error_reply(ARGV[1])";
    let write = format!("redis.call('INCR', 'runs') {read}");
    for text in ErrorReply::ALL.iter().map(|it| it.text()) {
        for (name, script) in [("EVAL", &*write), ("EVAL_RO", read)] {
            let error = clerk.command([name, script, "0", text]).wait().unwrap_err();
            assert_eq!((error.kind(), error.message()), (ErrorKind::Refused, text));
            assert_eq!(error.may_be_done(), name == "EVAL", "{text}");
        }
    }
    let runs = ErrorReply::ALL.len().to_string();
    assert_eq!(clerk.get("runs").wait(), Ok(Some(runs.into_bytes())));
    assert_eq!(ask(clerk, &format!("EVALSHA {:040} 0", 0)), "Refused false");
}

/// Checks that the clerk knows each read of the store, and takes no write for one.
fn check_table(clerk: &Clerk) {
    let Ok(Value::Array(commands)) = clerk.command(["COMMAND"]).wait() else { panic!("no table") };
    for command in commands {
        let Value::Array(fields) = command else { panic!("{command:?}") };
        let (name, flags) = (fields[0].as_str().unwrap(), format!("{:?}", fields[2]));
        let is_read = request_of(&[name])
            .is_ok_and(|it| matches!(it.effect, Effect::Read | Effect::Idempotent));
        assert!(!flags.contains(if is_read { "write" } else { "readonly" }), "{name}");
    }
}

#[test]
fn two_clusters_are_refused_until_they_are_one_store() {
    let machine = Machine::new();
    let [first, _second] = machine.two_clusters();
    let is_refused = |it: replicated::client::Error| it.message().contains("different clusters");
    assert!(wait_for(60, || clerk(&machine, &[1, 2]).connect().is_err_and(is_refused)));
    succeeds(&format!("{} --whole --independent-databases", machine.join(2, 1)), "");
    let clerk = clerk(&machine, &[1, 2]).database(1).connect().unwrap();
    assert_eq!(ask(&clerk, "FLUSHALL"), r#"Status("OK")"#);
    succeeds(&format!("move --database 1 --to 2 --wait --store {}", machine.address(1)), "");
    drop(first);
    assert_eq!(clerk.append("log", "x").wait(), Ok(1));
}

#[test]
fn the_first_join_and_later_moves_leave_no_append_unknown() {
    let machine = Machine::new();
    let _servers = machine.two_clusters();
    let clerk = clerk(&machine, &[1]).connect().unwrap();
    let store = machine.address(1);
    let mut lengths = Vec::new();
    thread::scope(|scope| {
        let operator = scope.spawn(|| {
            succeeds(&format!("{} --split", machine.join(2, 1)), "");
            for group in [1, 2] {
                succeeds(&format!("move 12182 --to {group} --wait --store {store}"), "");
            }
        });
        while !operator.is_finished() {
            lengths.push(clerk.append("foo", "x").wait().unwrap());
        }
    });
    assert!(lengths.iter().copied().eq(1..=lengths.len() as u64));
    assert_eq!(ask(&clerk, "FLUSHDB"), r#"Status("OK")"#);
    assert_eq!(clerk.get("foo").wait(), Ok(None));
}

fn info(client: &mut Client, name: &str) -> String {
    let text = client.ask("INFO");
    text.lines().find_map(|it| it.strip_prefix(name)?.strip_prefix(':')).unwrap().into()
}

#[test]
fn only_the_group_of_a_pin_answers_it() {
    let machine = Machine::new();
    let [first, _second] = machine.two_clusters();
    let [mut a, mut b] = [1, 2].map(|it| machine.client(it));
    let early = format!("ONCEAT {} 0 0 0-1 1 INCR foo", info(&mut a, "cluster_id"));
    let at_newcomer = format!("ONCEAT {} 0 0 0-2 1 INCR bar", info(&mut b, "cluster_id"));
    assert!(wait_for(60, || a.ask(&early) == "1"));
    assert!(b.ask(&early).starts_with("NOTSENT"));
    succeeds(&format!("{} --split", machine.join(2, 1)), "");
    let [old, new] = [&mut a, &mut b].map(|it| info(it, "group_id"));
    let routes = format!("0-8191 0 {old}\n8192-16383 1 {new}");
    assert!(wait_for(60, || b.ask("ROUTES").trim() == routes));

    assert_eq!(a.ask(&early), "1");
    assert_eq!(b.ask(&at_newcomer), format!("REROUTE 5061-5061 0 {old}"));
    let repeat = format!("ONCEAT {old} 12182 0 0-1 1 INCR foo");
    for client in [&mut a, &mut b] {
        assert_eq!(client.ask(&repeat), "1");
        let refusal = client.ask(&format!("ONCEAT {old} 12182 0 0-1 2 INCR foo"));
        assert!(refusal.starts_with("REROUTE") && refusal.ends_with(&format!(" 1 {new}")));
        assert_eq!(client.ask(&format!("ONCEAT {new} 9000 1 0-1 3 INCR foo")), "WRONGSLOT 12182");
        assert_eq!(client.ask(&format!("ONCEAT {new} 12182 1 0-1 4 INCR foo")), "2");
    }
    for pin in ["g 1 1", "ga 16384 1", "ga 1 -1", "7 0 1"] {
        assert!(b.ask(&format!("ONCEAT {pin} 0-1 5 INCR foo")).starts_with("ERR invalid pin"));
    }
    assert_eq!(b.ask("CLIENT CAPA unknown"), "OK");
    drop(first);
    assert!(wait_for(60, || b.ask(&repeat).starts_with("NOTSENT")));
}
