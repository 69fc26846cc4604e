//! Starts the example `lock_server` as three processes, and kills the leader.

#![expect(clippy::disallowed_types, clippy::disallowed_methods, reason = "the processes are real")]

#[path = "../../examples/lock_server.rs"]
#[expect(dead_code, reason = "the tests don't call `main`")]
mod example;

use clap::Parser;
use kvraft_server::serve::Serve;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;
use support::deadline;
use support::ports::free_ports;
use support::servers::KillOnDrop;

/// How long to wait for something that normally takes a second: the machine may be busy.
const ATTEMPTS: usize = 600;
const PAUSE: Duration = Duration::from_millis(100);

/// The variable with the arguments of a server, one per line.
const ARGUMENTS: &str = "LOCK_SERVER_ARGUMENTS";

/// Runs a server.
#[test]
#[ignore = "another test runs it in child processes"]
fn child() {
    let Ok(arguments) = std::env::var(ARGUMENTS) else { return };
    example::serve(&Serve::parse_from(arguments.lines())).unwrap();
}

struct Server {
    clients: u16,
    metrics: u16,
    _process: KillOnDrop,
}

/// Starts one of three servers. `first` is the first of six ports.
fn start(id: u16, first: u16, folder: &Path) -> Server {
    let (clients, metrics) = (first + id - 1, first + id + 2);
    let peers = [0, 1, 2].map(|it| format!("127.0.0.1:{}", first + it)).join(",");
    let folder = folder.join(id.to_string());
    let arguments = format!(
        "lock_server\n--stop-with-input\n--id={id}\n--peers={peers}\n--metrics=127.0.0.1:{metrics}\n\
         --data={}",
        folder.display()
    );
    let process = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "lock_server::child", "--ignored", "--quiet"])
        .env(ARGUMENTS, arguments)
        .env("RUST_LOG", "error")
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn();
    Server { clients, metrics, _process: KillOnDrop(process.unwrap()) }
}

/// Sends a line, and returns the line that answers it.
fn ask(server: &Server, request: &str) -> String {
    for _ in 0..ATTEMPTS {
        let mut socket =
            deadline::socket(TcpStream::connect(("127.0.0.1", server.clients)).unwrap());
        writeln!(socket, "{request}").unwrap();
        let mut answer = String::new();
        BufReader::new(socket).read_line(&mut answer).unwrap();
        // On a busy machine, an election may take longer than a server waits for it.
        if !answer.contains("unknown outcome") {
            return answer.trim_end().into();
        }
    }
    panic!("no answer to '{request}'");
}

fn get(server: &Server, request: &str) -> std::io::Result<String> {
    let mut socket = deadline::socket(TcpStream::connect(("127.0.0.1", server.metrics))?);
    socket.write_all(request.as_bytes())?;
    let mut answer = String::new();
    socket.read_to_string(&mut answer)?;
    Ok(answer)
}

/// Returns the names of the metrics that the manual tells people to watch.
fn metrics_of_the_guide() -> Vec<String> {
    let guide = concat!(
        include_str!("../../../../docs/operate/MONITORING.md"),
        include_str!("../../deploy/chart/monitoring/alerts.yml")
    );
    let is_in_name = |it: char| it.is_ascii_lowercase() || it == '_';
    let names = guide.split("kvraft_").skip(1).map(|text| {
        format!("kvraft_{}", text.split(|it| !is_in_name(it)).next().unwrap_or_default())
    });
    // Only the key/value store has a limit for its data, and groups. Only a `Machine` is compared.
    let ends = ["_data_bytes", "_group", "_groups", "_slots", "_differing_servers"];
    // These appear only with a change of the membership, after a backup, and while a server
    // catches up. Users, databases and Sentinel ports exist only in the store.
    let passing = [
        "kvraft_learner",
        "kvraft_backup_",
        "kvraft_catch_up_",
        "kvraft_users_",
        "kvraft_database_",
        "kvraft_sentinel_",
    ];
    let is_passing = |name: &str| passing.iter().any(|start| name.starts_with(start));
    names.filter(|name| !ends.iter().any(|end| name.ends_with(end)) && !is_passing(name)).collect()
}

/// Waits until a metric of a server is valid, and returns it.
fn metric(server: &Server, name: &str, is_valid: impl Fn(u64) -> bool) -> u64 {
    let mut answer = Ok(String::new());
    for _ in 0..ATTEMPTS {
        answer = get(server, "GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n");
        let lines = answer.as_deref().unwrap_or_default().lines();
        let value = lines.filter_map(|line| line.strip_prefix(name)).next_back();
        if let Some(value) = value.and_then(|value| value.trim().parse().ok())
            && is_valid(value)
        {
            return value;
        }
        sleep(PAUSE);
    }
    panic!("{name} doesn't become valid: {answer:?}");
}

#[test]
fn a_lock_outlives_the_leader() {
    let folder = tempfile::tempdir().unwrap();
    let first = free_ports(6);
    let mut servers = Vec::from([1, 2, 3].map(|id| start(id, first, folder.path())));

    let leader = metric(&servers[0], "kvraft_leader_id", |id| id > 0) as usize;
    assert_eq!(ask(&servers[0], "acquire seven"), "error: 'seven' is not a number");
    assert_eq!(ask(&servers[leader % 3], "acquire 7"), "client 7 token 1");

    drop(servers.remove(leader - 1)); // kills it
    assert_eq!(ask(&servers[0], "acquire 8"), "client 7 token 1", "client 7 still has the lock");
    assert_eq!(ask(&servers[1], "release 1"), "client 7 token 1");
    assert_eq!(ask(&servers[0], "acquire 8"), "client 8 token 2");

    metric(&servers[0], "kvraft_leader_id", |id| id > 0 && id != leader as u64);
    metric(&servers[0], "kvraft_leader_changes_total", |count| count >= 2);
    metric(&servers[0], "kvraft_latency_seconds_count", |count| count >= 2);
    let metrics = get(&servers[0], "GET /metrics HTTP/1.1\r\n\r\n").unwrap();
    for name in metrics_of_the_guide() {
        assert!(metrics.contains(&format!("\n{name}")), "there is no {name} in {metrics}");
    }
    // The service has no read for this, so it is enough that the server knows a leader.
    let is_healthy = |_| {
        sleep(PAUSE);
        get(&servers[0], "GET /health HTTP/1.1\r\n\r\n").unwrap().starts_with("HTTP/1.1 200 ")
    };
    assert!((0..ATTEMPTS).any(is_healthy));
    let bad = [("GET / HTTP/1.1\r\n\r\n", "404"), ("GET /metrics HTTP/1.1\r\n", "400")];
    for (request, status) in bad {
        let answer = get(&servers[0], request).unwrap();
        assert!(answer.starts_with(&format!("HTTP/1.1 {status} ")), "{request}{answer}");
    }
}
