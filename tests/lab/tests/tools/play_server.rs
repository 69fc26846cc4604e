//! Talks to the server of `lab play`. The package `handout` tests its page in a browser.

#![allow(clippy::disallowed_types, reason = "the server is real")]

use labrpc::Rng;
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use support::deadline;

struct Server {
    process: Child,
    host: String,
}

impl Server {
    fn start(more: &[&str]) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_lab"));
        command.args(["play", "--port", "0", "--until-eof"]).args(more);
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let line = deadline::lines(&mut process).find(|it| it.contains("http://")).unwrap();
        Self { process, host: line.split('/').nth(2).unwrap().into() }
    }

    fn ask(&self, request: &str) -> String {
        let mut socket = deadline::socket(TcpStream::connect(&self.host).unwrap());
        socket.write_all(request.as_bytes()).unwrap();
        let mut response = String::new();
        socket.read_to_string(&mut response).unwrap();
        response
    }

    fn json(&self, route: &str, body: &Value) -> Value {
        let (host, length) = (&self.host, body.to_string().len());
        let head = format!("{route} HTTP/1.1\r\nHost: {host}\r\nContent-Length: {length}");
        let response = self.ask(&format!("{head}\r\n\r\n{body}"));
        serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).expect(&response)
    }

    fn frame(&self, servers: &str, steps: &str) -> Value {
        let steps: Vec<_> = steps.split_whitespace().collect();
        self.json("POST /frame", &json!({ "servers": servers, "seed": "0", "steps": steps }))
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        deadline::wait(&mut self.process);
    }
}

#[test]
fn other_sites_and_invalid_requests_are_refused() {
    let server = Server::start(&[]);
    assert!(server.host.starts_with("127.0.0.1:"));
    let own = format!("Host: {}\r\n", server.host);
    let _idle = TcpStream::connect(&server.host).unwrap();
    for (route, headers, status) in [
        ("GET /", String::new(), 403),
        ("GET /", "Host: localhost.invalid\r\n".into(), 403),
        ("POST /frame", format!("{own}Origin: http://other.invalid\r\n"), 403),
        ("POST /frame", format!("{own}Origin: null\r\n"), 403),
        ("GET /", format!("{own}{own}"), 400),
        ("GET /", format!("{own}Long: {}\r\n", "x".repeat(40_000)), 400),
        ("\0\n", own.clone(), 400),
        ("POST /frame", own.clone(), 400),
        ("POST /frame", format!("{own}Content-Length: 0\r\n"), 400),
        ("POST /frame", format!("{own}Content-Length: 999999999\r\n"), 413),
        ("GET /../Cargo.toml", own.clone(), 404),
        ("GET /?id=1", format!("{own}Accept: text/html\r\nAccept: */*\r\n"), 200),
        ("HEAD /", own.clone(), 200),
        ("HEAD /none", own.clone(), 404),
        ("GET /", format!("{own}Origin: http://{}\r\n", server.host), 200),
    ] {
        let response = server.ask(&format!("{route} HTTP/1.1\r\n{headers}\r\n"));
        assert!(response.starts_with(&format!("HTTP/1.1 {status} ")), "{headers}: {response}");
        assert_eq!(response.ends_with("\r\n\r\n"), route.starts_with("HEAD"), "{route}");
    }
}

#[test]
fn an_impossible_step_is_explained() {
    let server = Server::start(&[]);
    for (servers, steps, why) in [
        ("0", "", "1 to 7 servers, not `0`"),
        ("3", "timer:3", "`timer:3` isn't a step for 3 servers"),
        ("3", "elect:1:1", "isn't a step"),
        ("3", "wait:0:99999999", "isn't a step"),
        ("3", "deliver:0", "its message hasn't been sent"),
        ("3", "propose:0", "n0 doesn't lead"),
        ("3", "timer:0 crash:1 deliver:0", "Step 3 (deliver:0) is impossible: n1 is down"),
        ("3", "release timer:0", "the run has ended"),
    ] {
        let frame = server.frame(servers, steps);
        assert!(frame["refusal"].as_str().is_some_and(|it| it.contains(why)), "{steps}: {frame}");
    }
}

#[test]
fn a_run_that_ends_early_has_its_last_two_states() {
    let server = Server::start(&[]);
    let whole = server.frame("3", "elect:0:1 propose:0");
    let refused = server.frame("3", "elect:0:1 propose:0 propose:1 timer:0 timer:0");
    for state in ["before", "servers"] {
        assert!(whole[state][0]["debug"].is_string() && whole[state][0]["entries"].is_array());
        assert_eq!(refused[state], whole[state]);
    }
}

#[test]
fn only_the_links_of_stopped_servers_are_removed() {
    let running = Server::start(&[]);
    let stale = Path::new(env!("CARGO_BIN_EXE_lab")).with_file_name(".play-0");
    std::fs::write(&stale, "").unwrap();
    let _next = Server::start(&[]);
    assert!(!stale.exists());
    assert!(running.frame("3", "")["servers"].is_array());
}

#[test]
fn a_whole_scenario_can_be_played() {
    let server = Server::start(&["deposed_leader_2x", "--seed", "1"]);
    let frame = server.json("POST /frame", &server.json("GET /start", &Value::Null));
    assert_eq!([&frame["failure"], &frame["refusal"]], [&Value::Null; 2]);
    assert!(frame["steps"].as_array().unwrap().len() > 100);
}

#[test]
fn random_clicks_never_blame_the_reference() {
    let (server, mut rng) = (Server::start(&[]), Rng::new(1));
    let (mut steps, mut messages) = ("elect:0:1 commit:0:1".to_string(), 1_u64);
    for _ in 0..100 {
        let verbs =
            ["timer", "timer", "campaign", "propose", "snapshot", "crash", "restart", "restart"];
        let longer = match verbs.get(rng.below(16) as usize) {
            Some(verb) => format!("{steps} {verb}:{}", rng.below(3)),
            None => format!("{steps} deliver:{}", messages.saturating_sub(1 + rng.below(4))),
        };
        let frame = server.frame("3", &longer);
        assert_eq!(frame["failure"], Value::Null, "{longer}");
        if frame["refusal"].is_null() {
            (steps, messages) = (longer, frame["messages"].as_array().unwrap().len() as u64);
        }
    }
    assert!(messages > 20, "{steps}");
}
