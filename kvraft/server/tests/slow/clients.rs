//! What an operator sees of the clients of all servers, and of their commands.

use crate::machine::{Client, KillOnDrop, Machine, connect, start_new, wait_for};
use std::io::{self, Write};
use std::net::Shutdown;

/// Returns a field of the client with this name in `CLIENT LIST`.
fn field(list: &str, client: &str, name: &str) -> String {
    let line = list.lines().find(|it| it.contains(&format!(" name={client} "))).expect(list);
    let mut fields = line.split(' ').filter_map(|it| it.split_once('='));
    fields.find(|it| it.0 == name).expect(line).1.into()
}

fn named(machine: &Machine, number: u16, name: &str) -> Client {
    let mut client = machine.client(number);
    client.expect(&[(&format!("CLIENT SETNAME {name}"), "OK")]);
    client
}

#[test]
fn any_server_lists_and_kills_the_clients_of_all() {
    let machine = Machine::new();
    let _servers = machine.start_three(&[]);
    let mut operator = named(&machine, 1, "operator");
    let mut worker = named(&machine, 2, "worker");
    worker.expect(&[("SELECT 4", "OK")]);
    worker.send("BLPOP jobs 0");
    let mut listener = named(&machine, 3, "listener");
    listener.expect(&[("SUBSCRIBE a", "subscribe a 1")]);
    let mut writer = named(&machine, 3, "writer");
    writer.expect(&[("MULTI", "OK"), ("SET a 1", "QUEUED")]);

    // A server that takes more than half a second is left out.
    let mut list = String::new();
    assert!(wait_for(60, || {
        list = operator.ask("CLIENT LIST");
        list.contains(" flags=b ") && list.contains("name=writer")
    }));
    for (client, name, expected) in [
        ("operator", "cmd", "client|list"),
        ("worker", "cmd", "blpop"),
        ("worker", "db", "4"),
        ("worker", "server", "2"),
        ("listener", "flags", "P"),
        ("listener", "sub", "1"),
        ("writer", "flags", "x"),
        ("writer", "multi", "1"),
    ] {
        assert_eq!(field(&list, client, name), expected, "{list}");
    }

    operator.ask(&format!("CLIENT KILL ID {}", field(&list, "worker", "id")));
    worker.expect_end();
    operator.ask("CLIENT KILL TYPE pubsub");
    listener.expect_end();
    writer.expect(&[("EXEC", "OK")]);
    let address = field(&list, "operator", "addr");
    operator.expect(&[("CLIENT KILL ID 999999", "0"), (&format!("CLIENT KILL {address}"), "OK")]);
    operator.expect_end();
}

#[test]
fn a_client_that_has_closed_its_input_gets_the_list() {
    let machine = Machine::new();
    let _servers = machine.start_three(&[]);
    for _ in 0..20 {
        let mut socket = connect(machine.port(2));
        socket.write_all(b"CLIENT LIST\r\nPING\r\n").unwrap();
        socket.shutdown(Shutdown::Write).unwrap();
        let answers = io::read_to_string(socket).unwrap();
        assert!(answers.contains(" server=2\n") && answers.ends_with("+PONG\r\n"), "{answers}");
    }
}

#[test]
#[ignore = "long"]
fn a_server_that_applies_its_log_again_kills_no_new_client() {
    let machine = Machine::new();
    let mut servers = machine.start_three(&[]);
    machine.client(1).ask("CLIENT KILL USER default").parse::<u32>().unwrap();
    machine.client(1).expect(&[("SET a 1", "OK")]);
    servers.clear();
    // A client counts as older than the command if their times differ by less than a second.
    let _ = wait_for(2, || false);
    servers.push(KillOnDrop(machine.start(2, &[])));
    let mut client = named(&machine, 2, "early");
    servers.extend([1, 3].map(|id| KillOnDrop(machine.start(id, &[]))));
    assert!(wait_for(60, || client.ask("INFO keyspace").contains("db0")));
    client.expect(&[("PING", "PONG")]);
}

#[test]
fn info_counts_calls_hits_misses_bytes_and_expired_keys() {
    let (machine, _, server) = start_new(&[]);
    let (_server, mut client) = (KillOnDrop(server), machine.client(1));
    for command in ["SET a 1", "SET b 1 PX 1", "GET a", "MGET a c", "LLEN q", "SELECT 1", "GET a"] {
        client.ask(command);
    }
    assert!(wait_for(60, || client.ask("INFO stats").contains("expired_keys:1\r")));
    let info = client.ask("INFO all");
    for line in ["keyspace_hits:2\r", "keyspace_misses:3\r", "cmdstat_get:calls=2,", "_human:"] {
        assert!(info.contains(line), "{line}: {info}");
    }
    for line in ["net_input_bytes:0\r", "net_output_bytes:0\r", "cmdstat_set:calls=2,usec=0,"] {
        assert!(!info.contains(line), "{line}: {info}");
    }
    assert!(!client.text("INFO").contains("cmdstat_"));
    client.expect(&[("MEMORY USAGE a", "nil"), ("SELECT 0", "OK"), ("MEMORY USAGE a", "66")]);
}

#[test]
fn the_slow_log_has_what_kept_the_leader_busy() {
    let (machine, _, server) = start_new(&["--max-run-time", "50ms"]);
    let (_server, mut client) = (KillOnDrop(server), machine.client(1));
    let long = "x".repeat(200);
    client.ask(&format!("EVAL_RO 'while true do end' 0 {long}{}", " y".repeat(40)));
    let log = client.ask("SLOWLOG GET 1");
    for part in ["EVAL_RO while true do end 0 x", "x... (72 more bytes) y", "(13 more arguments)"] {
        assert!(log.contains(part), "{log}");
    }
    client.expect(&[("SLOWLOG RESET", "OK"), ("SLOWLOG LEN", "0")]);
}
