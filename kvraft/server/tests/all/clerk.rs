//! `replicated::Clerk` with real servers.

use crate::machine::{KillOnDrop, Machine, succeeds, wait_for};
use replicated::Clerk;
use replicated::client::internal::{Effect, request_of};
use replicated::client::{Builder, ErrorKind, Value};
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
fn appends_take_effect_once_although_their_server_is_killed() {
    let machine = Machine::new();
    let mut servers = machine.start_three(&[]);
    let clerk = clerk(&machine, &[1]).connect().unwrap();
    assert_eq!(clerk.get("log").wait(), Ok(None));
    let calls: Vec<_> = (0..1_000).map(|_| clerk.append("log", "x")).collect();
    let mut lengths = Vec::new();
    for call in calls {
        lengths.push(call.wait().unwrap());
        if lengths.len() == 200 {
            servers.remove(0);
        }
    }
    lengths.sort_unstable();
    assert_eq!(lengths, (1..=1_000).collect::<Vec<_>>());
}

#[test]
fn users_send_any_single_command() {
    let machine = Machine::new();
    std::fs::write(machine.path("users"), USERS).unwrap();
    let _server = KillOnDrop(machine.start_alone(1, &["--users-file", &machine.path("users")]));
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
}

/// Checks that the clerk knows each read of the store, and takes no write for one.
fn check_table(clerk: &Clerk) {
    let Ok(Value::Array(commands)) = clerk.command(["COMMAND"]).wait() else { panic!("no table") };
    for command in commands {
        let Value::Array(fields) = command else { panic!("{command:?}") };
        let (name, flags) = (fields[0].as_str().unwrap(), format!("{:?}", fields[2]));
        let is_read = request_of(&[name]).is_ok_and(|it| it.effect == Effect::Read);
        assert!(!flags.contains(if is_read { "write" } else { "readonly" }), "{name}");
    }
}

#[test]
fn two_clusters_are_refused_until_they_are_one_store() {
    let machine = Machine::new();
    let [first, _second] = machine.two_clusters();
    let is_refused = |it: replicated::client::Error| it.message().contains("different clusters");
    assert!(wait_for(60, || clerk(&machine, &[1, 2]).connect().is_err_and(is_refused)));
    succeeds(&format!("{} --whole", machine.join(2, 1)), "");
    let clerk = clerk(&machine, &[1, 2]).database(1).connect().unwrap();
    assert_eq!(ask(&clerk, "FLUSHALL"), r#"Status("OK")"#);
    succeeds(&format!("move --database 1 --to 2 --wait --store {}", machine.address(1)), "");
    drop(first);
    assert_eq!(clerk.append("log", "x").wait(), Ok(1));
}
