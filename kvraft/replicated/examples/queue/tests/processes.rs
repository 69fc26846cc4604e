//! Runs the queue as three processes, and kills and freezes its leaders.

#![cfg(unix)]
#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "real servers need real time and sockets"
)]

use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{LazyLock, Mutex};
use std::thread::{self, sleep};
use std::time::Duration;
use support::deadline::{until_some, wait};
use support::ports;
use support::servers::KillOnDrop;

/// The first port for the servers, and for HTTP.
static PORTS: LazyLock<[u16; 2]> = LazyLock::new(|| [ports::free_port(), ports::free_port()]);

/// The jobs for which `Finish` has succeeded.
static FINISHED: Mutex<Vec<Value>> = Mutex::new(Vec::new());

struct Server(KillOnDrop);

impl Server {
    fn start(folder: &tempfile::TempDir, index: usize) -> Self {
        let peers = [0, 1, 2].map(|it| format!("127.0.0.1:{}", PORTS[0] + it)).join(",");
        let arguments = [(index + 1).to_string(), peers, (PORTS[1] + index as u16).to_string()];
        Self(KillOnDrop(
            Command::new(env!("CARGO_BIN_EXE_queue"))
                .current_dir(folder)
                .args(arguments)
                .spawn()
                .unwrap(),
        ))
    }

    fn signal(&self, name: &str) {
        let command = format!("kill -{name} {}", self.0.0.id());
        assert!(wait(&mut Command::new("sh").args(["-c", &command]).spawn().unwrap()).success());
    }
}

/// Sends a request to the next server.
fn ask(request: &str, body: &Value) -> Option<Value> {
    static TURN: AtomicUsize = AtomicUsize::new(0);
    let port = PORTS[1] + (TURN.fetch_add(1, Relaxed) % 3) as u16;
    let mut socket = TcpStream::connect(("127.0.0.1", port)).ok()?;
    socket.set_read_timeout(Some(Duration::from_secs(1))).unwrap();
    let length = body.to_string().len();
    let request = format!(
        "{request} HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: {length}\r\n\r\n{body}"
    );
    socket.write_all(request.as_bytes()).ok()?;
    let mut answer = String::new();
    socket.read_to_string(&mut answer).ok()?;
    serde_json::from_str(answer.strip_prefix("HTTP/1.0 200")?.split_once("\r\n\r\n")?.1).ok()
}

/// Sends each call twice, as if the first answer were lost.
fn call(op: &Value) -> Value {
    let id = until_some(|| ask("POST /calls", &Value::Null));
    let request = format!("POST /calls/{}", id.as_str().unwrap());
    let reply = until_some(|| ask(&request, op));
    assert_eq!(until_some(|| ask(&request, op)), reply);
    reply
}

fn work(goes_on: impl Fn() -> bool) {
    for turn in (1..).take_while(|_| goes_on()) {
        let job = ask("POST /take", &Value::Null).filter(|it| !it.is_null());
        // Now and then, a worker dies with its job.
        if let Some(job) = job.filter(|_| turn % 100 != 0) {
            let job = call(&json!({ "Finish": { "lease": job["lease"] } }));
            FINISHED.lock().unwrap().extend(Some(job).filter(|it| !it.is_null()));
        }
    }
}

/// Returns the terms of the finished jobs of the leaders' tasks, in the order in which they were added.
fn reports() -> Vec<u64> {
    let report = |job: &Value| job["id"].as_u64().zip(job["body"]["report"].as_u64());
    FINISHED
        .lock()
        .unwrap()
        .iter()
        .filter_map(report)
        .collect::<BTreeMap<_, _>>()
        .into_values()
        .collect()
}

fn disturb(folder: &tempfile::TempDir, servers: &mut [Server; 3]) {
    for round in 0..8 {
        sleep(Duration::from_millis(1500));
        let term = until_some(|| reports().into_iter().max());
        let leader = until_some(|| ask("GET /leader", &Value::Null)?.as_u64()) as usize - 1;
        servers[leader].signal(if round % 2 == 0 { "STOP" } else { "KILL" });
        // Another server may have led already.
        let enough = reports().len() + 10;
        until_some(|| Some(reports()).filter(|it| it.last() > Some(&term) || it.len() > enough));
        if round % 2 == 0 {
            servers[leader].signal("CONT");
        } else {
            wait(&mut servers[leader].0.0);
            servers[leader] = Server::start(folder, leader);
        }
    }
}

#[test]
fn no_job_is_lost_or_finished_twice_and_old_leaders_add_none() {
    let folder = tempfile::tempdir().unwrap();
    let mut servers = [0, 1, 2].map(|index| Server::start(&folder, index));
    let pushed = thread::scope(|scope| {
        let faults = scope.spawn(|| disturb(&folder, &mut servers));
        let producer = scope.spawn(move || {
            let numbers = (0_u64..).take_while(|_| !faults.is_finished());
            let push = |number| {
                sleep(Duration::from_millis(5));
                call(&json!({ "Push": number }))
            };
            let pushed: Vec<Value> = numbers.map(push).collect();
            until_some(|| ask("GET /count", &Value::Null).filter(|it| *it == 0));
            pushed
        });
        thread::scope(|workers| {
            for _ in 0..4 {
                workers.spawn(|| work(|| !producer.is_finished()));
            }
        });
        producer.join().unwrap()
    });
    let terms = reports();
    assert!(terms.is_sorted(), "an old leader's task has added a job after a new one: {terms:?}");
    let mut finished = FINISHED.lock().unwrap();
    finished.sort_by_key(|job| job["id"].as_u64());
    assert_eq!(finished.len(), pushed.len() + terms.len());
    assert!(finished.iter().filter(|job| job["body"].is_u64()).eq(&pushed));
    println!("{} jobs, and reports of the terms {terms:?}", pushed.len());
}

#[test]
fn an_address_beyond_loopback_names_the_feature() {
    let mut queue = Command::new(env!("CARGO_BIN_EXE_queue"));
    queue.args(["1", "0.0.0.0:7001", "0"]).stderr(Stdio::piped());
    let mut server = Server(KillOnDrop(queue.spawn().unwrap()));
    let status = wait(&mut server.0.0);
    let why = std::io::read_to_string(server.0.0.stderr.take().unwrap()).unwrap();
    assert!(!status.success() && why.contains("the feature `tls`"), "{why}");
}
