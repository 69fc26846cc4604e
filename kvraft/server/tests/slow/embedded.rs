//! Servers that run in the program that calls them.

#![allow(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "real servers need real time and sockets"
)]

#[path = "../../examples/embedded.rs"]
#[expect(dead_code, reason = "the tests don't call `main`")]
mod example;

use clap::Parser;
use example::{Op, Tickets};
use kvraft::rsm::{Outcome, Sessions};
use kvraft_server::serve::{Serve, run_service};
use kvraft_server::store::{Command, Response, Store};
use kvraft_server::{CallError, Hosted, Running, TextProtocol};
use signal_hook::consts::SIGTERM;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;
use support::deadline;
use support::ports::free_port;

/// Returns the options of server 1. Its log is short, which makes the start cheap.
fn server_options(peers: &str, folder: &Path, more: &[&str]) -> Serve {
    let data = folder.to_str().unwrap();
    let options = ["tickets", "--id=1", "--log-limit=1MiB", "--peers", peers, "--data", data];
    Serve::parse_from(options.iter().chain(more))
}

/// Starts a server that is a cluster of its own.
fn start_alone(folder: &tempfile::TempDir, port: u16) -> Result<Running<Tickets>, String> {
    let options = server_options(&format!("127.0.0.1:{port}"), folder.path(), &[]);
    Running::start(&options, Tickets::default())
}

#[test]
fn the_example_runs() {
    let folder = tempfile::tempdir().unwrap();
    example::run(folder.path(), free_port()).unwrap();
}

#[test]
fn calls_do_not_wait_for_each_other() {
    let folder = tempfile::tempdir().unwrap();
    let server = start_alone(&folder, free_port()).unwrap();
    server.call(Op::Look).unwrap();
    let answers: Vec<_> = (0..5_000).map(|_| server.begin(Op::Take)).collect();
    let mut tickets: Vec<u64> =
        deadline::run(|| answers.into_iter().map(|it| it.wait().unwrap()).collect());
    tickets.sort_unstable();
    assert!(tickets.into_iter().eq(1..=5_000));
    thread::scope(|scope| {
        for _ in 0..8 {
            scope.spawn(|| (0..100).for_each(|_| assert!(server.call(Op::Take).is_ok())));
        }
    });
    assert_eq!(server.call(Op::Look), Ok(5_800));
}

#[test]
fn a_server_that_has_stopped_does_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let port = free_port();
    let server = start_alone(&folder, port).unwrap();
    let why = start_alone(&folder, port).err().unwrap();
    assert!(why.contains("another server is using"), "{why}");
    assert_eq!(server.call(Op::Take), Ok(1));
    let answers: Vec<_> = (0..100).map(|_| server.begin(Op::Take)).collect();
    server.begin(Op::Take).detach();
    server.stop().unwrap();
    let is_done = deadline::run(|| answers.into_iter().all(|it| it.wait().is_ok()));
    assert!(is_done, "what has begun is done");
    assert_eq!(server.call(Op::Take), Err(CallError::Stopped));
    assert!(!server.is_running());
    assert_eq!(start_alone(&folder, port).unwrap().call(Op::Look), Ok(102));
}

#[test]
fn a_dropped_call_never_begins_and_a_detached_one_does() {
    let (folder, port) = (tempfile::tempdir().unwrap(), free_port());
    let peers = [port, port + 1].map(|port| format!("127.0.0.1:{port}"));
    let start = |id: usize| {
        let data = folder.path().join(id.to_string());
        Running::start(&Serve::new(id, &[&peers[0], &peers[1]], data), Tickets::default()).unwrap()
    };
    let server = start(1);
    drop(server.begin(Op::Take));
    server.begin(Op::Take).detach();
    let _other = start(2);
    deadline::until(|| server.call(Op::Look).is_ok_and(|it| it > 0));
    assert_eq!(server.call(Op::Look), Ok(1));
}

/// The example's service, with a method that only `Hosted` has.
#[derive(Clone, Debug, Default)]
struct HostedTickets(Tickets);

impl Hosted for HostedTickets {
    type Op = Op;
    type Reply = u64;

    fn apply(&mut self, op: &Op) -> Outcome<u64> {
        self.0.apply(op)
    }

    fn sessions(&mut self, op: &Op) -> Option<&mut Sessions<u64>> {
        self.0.sessions(op)
    }

    fn is_read(op: &Op) -> bool {
        Tickets::is_read(op)
    }

    fn save(&self) -> Vec<u8> {
        self.0.save()
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        self.0.load(state)
    }

    fn without_room(&self, _: &Op) -> Option<u64> {
        Some(0)
    }
}

#[test]
fn a_service_that_becomes_hosted_keeps_its_data() {
    let (folder, port) = (tempfile::tempdir().unwrap(), free_port());
    assert_eq!(start_alone(&folder, port).unwrap().call(Op::Take), Ok(1));
    let options = server_options(&format!("127.0.0.1:{port}"), folder.path(), &[]);
    let server = Running::start(&options, HostedTickets::default()).unwrap();
    assert_eq!(server.call(Op::Take), Ok(2));
}

#[test]
fn the_store_is_applied_through_hosted() {
    let put = Command::Put { key: "a".into(), value: "1".into() };
    assert_eq!(Store::default().apply(&put), Outcome::Done(Response::Stored));
}

/// The first start of a new cluster needs all servers.
#[test]
fn a_new_cluster_waits_for_all_servers() {
    let folder = tempfile::tempdir().unwrap();
    let port = free_port();
    let peers = [port, port + 1].map(|port| format!("127.0.0.1:{port}")).join(",");
    let server =
        Running::start(&server_options(&peers, folder.path(), &[]), Tickets::default()).unwrap();
    let answer = server.begin(Op::Take);
    assert_eq!(answer.wait_for(Duration::from_millis(100)), None);
    deadline::run(move || {
        thread::scope(|scope| {
            let waiting = scope.spawn(|| server.call(Op::Take));
            server.stop().unwrap();
            assert_eq!(waiting.join().unwrap(), Err(CallError::Stopped));
        });
        assert_eq!(answer.wait(), Err(CallError::Stopped));
    });
}

#[test]
fn a_service_shows_the_addresses_of_its_clients() {
    let (folder, port) = (tempfile::tempdir().unwrap(), free_port());
    let server = start_alone(&folder, port).unwrap();
    server.call(Op::Look).unwrap();
    let mut socket = deadline::socket(TcpStream::connect(("127.0.0.1", port)).unwrap());
    socket.write_all(b"CLIENT LIST\r\n").unwrap();
    let client = BufReader::new(&socket).lines().nth(1).unwrap().unwrap();
    assert!(client.contains(&format!(" addr={} ", socket.local_addr().unwrap())), "{client}");
}

/// A program may have a logger and a handler for signals before it calls `run_service`, even twice.
#[test]
fn services_share_a_process() {
    let _ = env_logger::Builder::new().filter_level(log::LevelFilter::Off).try_init();
    let is_told = Arc::<AtomicBool>::default();
    signal_hook::flag::register(SIGTERM, Arc::clone(&is_told)).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let port = free_port();
    let addresses = [port, port + 1].map(|port| format!("127.0.0.1:{port}"));
    let servers = addresses.clone().map(|address| {
        let arguments = server_options(&address, &folder.path().join(&address), &[]);
        let parse = |line: &str| if line == "take" { Ok(Op::Take) } else { Err("take".into()) };
        let connect = move || TextProtocol::new(parse, u64::to_string);
        thread::spawn(move || run_service(&arguments, Tickets::default(), connect))
    });
    for address in addresses {
        deadline::until(|| TcpStream::connect(&address).is_ok());
        let mut socket = BufReader::new(deadline::socket(TcpStream::connect(&address).unwrap()));
        socket.get_mut().write_all(b"take\n").unwrap();
        let mut answer = String::new();
        socket.read_line(&mut answer).unwrap();
        assert_eq!(answer, "1\n");
    }
    signal_hook::low_level::raise(SIGTERM).unwrap();
    assert_eq!(deadline::run(|| servers.map(|it| it.join().unwrap())), [Ok(()), Ok(())]);
    assert!(is_told.load(Ordering::Acquire));
}

/// A program can start a server again, with the same ports.
#[test]
fn a_server_frees_its_ports() {
    let folder = tempfile::tempdir().unwrap();
    let port = free_port();
    let [address, metrics] = [port, port + 1].map(|port| format!("127.0.0.1:{port}"));
    let arguments = server_options(&address, folder.path(), &["--metrics", &metrics]);
    for ticket in 1..=3 {
        let server = Running::start(&arguments, Tickets::default()).unwrap();
        assert_eq!(server.call(Op::Take), Ok(ticket));
    }
}

#[test]
fn a_server_does_not_begin_empty_beside_data() {
    let (folder, peers) = (tempfile::tempdir().unwrap(), format!("127.0.0.1:{}", free_port()));
    let start =
        |data: &Path| Running::start(&server_options(&peers, data, &[]), Tickets::default());
    assert_eq!(start(&folder.path().join("1")).unwrap().call(Op::Take), Ok(1));
    let why = start(folder.path()).err().unwrap();
    assert!(why.contains("would begin empty"), "{why}");
}
