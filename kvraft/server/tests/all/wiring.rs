//! One quick test with real servers for each kind of wiring: processes, disks, the clerk, HTTP and
//! groups. `plain_clients` has TLS, and `recorded_replies` has Lua. `../slow` has all other tests.

use crate::machine::{
    Client, KillOnDrop, Machine, connect, converse, program, start_new, stop, succeeds,
};
use replicated::Clerk;
use std::io::{Read, Write};
use std::process::{Command, Stdio};
use support::deadline;

/// Does what the first session in the README does, and checks that it prints the same. Only ports and
/// process ids may differ.
#[test]
fn the_readme_shows_what_happens() {
    const README: &str = include_str!("../../../../README.md");
    let start = "$ cargo run --release --bin kvraft\n";
    let session = README.split(start).nth(1).and_then(|it| it.split("\n```").next()).unwrap();
    let (printed, commands) = session.split_once("\n\n").unwrap();

    let machine = Machine::new();
    let (port, mut command) = (machine.port(1), program());
    command
        .args(["--port", &port.to_string()])
        .current_dir(machine.path(""))
        .stdout(Stdio::piped());
    // Its servers stop with it, because their input ends.
    let mut cluster = KillOnDrop(command.spawn().unwrap());
    let mut output = deadline::lines(&mut cluster.0);
    let mut pids = Vec::new();
    for (expected, line) in printed.lines().zip(output.by_ref()) {
        let mut line = (0..3).fold(line, |line, server| {
            line.replace(&(port + server).to_string(), &(7001 + server).to_string())
        });
        if let Some(pid) = line.split("pid ").nth(1).and_then(|it| it.split(' ').next()) {
            pids.push(pid.to_string());
            line = line.replace(pid, &(4241 + pids.len()).to_string());
        }
        assert_eq!(line, expected);
    }
    for command in commands.split("$ ").skip(1) {
        let (mut command, answer) = command.split_once('\n').unwrap();
        if let Some(rest) = command.strip_prefix("kill -9 4242; ") {
            assert!(deadline::output(Command::new("kill").args(["-9", &pids[0]])).status.success());
            command = rest;
        }
        let command = command.strip_prefix("redis-cli -p 700").unwrap();
        let server: u16 = command[..1].parse().unwrap();
        // As `redis-cli` shows them.
        let answer = match answer.trim_end() {
            "OK" => "+OK\r\n".to_string(),
            text if text.starts_with('"') => {
                format!("${}\r\n{}\r\n", text.len() - 2, &text[1..text.len() - 1])
            }
            number => number.replace("(integer) ", ":") + "\r\n",
        };
        converse(connect(port + server - 1), &format!("{}\r\n", &command[2..]), &answer);
    }
}

#[test]
fn a_numbered_write_is_done_once_although_the_server_is_killed() {
    let more = ["--log-limit", "65536"];
    let (machine, port, mut server) = start_new(&more);
    let start = || machine.start_alone(1, &more);
    let mut client = Client::new(port);
    let name = client.ask("SESSION");
    let once = |number, command: &str| format!("ONCE {name} {number} {command}\r\n");
    converse(client.0.get_mut(), &once(1, "INCR n"), ":1\r\n");
    converse(client.0.get_mut(), &once(2, "INCR n"), ":2\r\n");

    server.kill().unwrap();
    deadline::wait(&mut server);
    let mut server = start();
    converse(connect(port), &once(2, "INCR n"), ":2\r\n");
    // The server takes a snapshot.
    let set = format!("SET x {}\r\n", "x".repeat(3000));
    for _ in 0..30 {
        converse(connect(port), &set, "+OK\r\n");
    }

    server.kill().unwrap();
    deadline::wait(&mut server);
    let server = start();
    converse(connect(port), &once(2, "INCR n"), ":2\r\n");
    converse(connect(port), &once(1, "INCR n"), "-ERR the session has already done");
    converse(connect(port), &once(3, "INCR n"), ":3\r\n");
    stop(server);
}

#[test]
fn appends_take_effect_once_although_their_server_is_killed() {
    let machine = Machine::new();
    let mut servers = machine.start_three(&[]);
    let clerk = Clerk::builder([machine.address(1)]).timeout(deadline::LIMIT).connect().unwrap();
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
fn a_client_that_sends_a_body_gets_its_answer() {
    let machine = Machine::new();
    let server = machine.start_alone(1, &["--metrics", &machine.address(2)]);
    let (mut client, body, mut answer) =
        (connect(machine.port(2)), vec![0; 100_000], String::new());
    let head = format!("POST /health HTTP/1.1\r\nContent-Length: {}\r\n\r\n", body.len());
    client.write_all(&[head.as_bytes(), &body].concat()).unwrap();
    client.read_to_string(&mut answer).expect("the connection isn't reset");
    assert!(answer.starts_with("HTTP/1.1 405 "), "{answer}");
    connect(machine.port(1));
    stop(server);
}

#[test]
fn two_servers_become_the_groups_of_one_store_and_have_one_backup() {
    let machine = Machine::new();
    let servers = [1, 2].map(|number| machine.start_alone(number, &[]));
    let mut clients = [1, 2].map(|number| machine.client(number));
    let (first, second) = (machine.address(1), machine.address(2));
    succeeds(&format!("join {second} --split --store {first} --wait"), "slots 8192-16383");
    // Each key is in the other server's group.
    clients[0].expect(&[("SET foo 2", "OK")]);
    clients[1].expect(&[("SET bar 1", "OK"), ("MGET bar foo", "1 2")]);

    let [file, one, other] = ["file", "one", "other"].map(|name| machine.path(name));
    succeeds(&format!("backup {file} {second}"), "MB");
    succeeds(&format!("restore {file} {one} {other}"), "group 2 restored");
    servers.into_iter().for_each(stop);
}
