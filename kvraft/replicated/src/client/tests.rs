//! The core of a clerk, with scripted servers.

use super::calls::Calls;
use super::connection::Connection;
use super::internal::{Caller, Service, Settings, request_of};
use super::protocol::Verdict;
use super::{Error, ErrorKind, Value};
use kvraft_host::Sockets;
use kvraft_resp::ErrorReply;
use labrpc::Instant;
use std::sync::mpsc::channel;
use std::time::Duration;

#[derive(Clone, Default)]
struct Server {
    /// It is down if this is empty.
    login: String,
    info: String,
    reply: String,
    /// For how long each call keeps it from answering anything.
    work: Duration,
    busy_until: Duration,
    calls: usize,
}

/// Server 1 leads. `more` are further lines of `INFO`.
fn server(cluster: u64, id: usize, more: &str) -> Server {
    let info = format!("cluster_id:{cluster}\nserver_id:{id}\nleader_id:1\nterm:1\n{more}");
    Server { login: "+OK".into(), info, reply: ":7".into(), ..Server::default() }
}

#[derive(Default)]
struct Network {
    servers: Vec<Server>,
    /// The server of each link.
    links: Vec<usize>,
    /// When each reply arrives, and at which link.
    replies: Vec<(Duration, usize, String)>,
    now: Duration,
}

impl Sockets for Network {
    fn open(&mut self, _: Instant, address: &str, greeting: Vec<u8>) -> usize {
        self.links.push(address[2..].parse().unwrap());
        self.send(self.links.len() - 1, &greeting);
        self.links.len() - 1
    }

    fn send(&mut self, link: usize, bytes: &[u8]) {
        let server = &mut self.servers[self.links[link]];
        server.busy_until = server.busy_until.max(self.now);
        for word in str::from_utf8(bytes).unwrap().lines() {
            let reply = match word {
                "SELECT" => server.login.clone(),
                "INFO" => format!("${}\r\n{}", server.info.len(), server.info),
                "SESSION" => "+0-0".into(),
                "GET" | "GETEX" | "EVAL" => {
                    server.calls += 1;
                    server.busy_until += server.work;
                    server.reply.clone()
                }
                _ => continue,
            };
            self.replies.push((server.busy_until, link, reply + "\r\n"));
        }
    }

    fn read(&mut self, _: Instant, take: &mut dyn FnMut(usize, Result<&[u8], String>)) {
        for (_, link, reply) in self.replies.extract_if(.., |it| it.0 <= self.now) {
            let is_down = self.servers[self.links[link]].login.is_empty();
            take(link, if is_down { Err("it is down".into()) } else { Ok(reply.as_bytes()) });
        }
    }

    fn close(&mut self, _: usize) {}

    fn unsent(&self, _: usize) -> usize {
        0
    }

    fn next_wakeup(&self, _: Instant) -> Option<Instant> {
        None
    }
}

struct Test {
    network: Network,
    caller: Caller,
}

impl Test {
    fn new(servers: impl Into<Vec<Server>>) -> Self {
        let network = Network { servers: servers.into(), ..Network::default() };
        let addresses = (0..network.servers.len()).map(|it| format!("s:{it}")).collect();
        let settings = Settings::new(Service::Store { database: 0 }, addresses);
        Self { network, caller: Caller::new(settings, 0, Instant::ZERO) }
    }

    fn call(&mut self, name: &str) -> Result<Value, Error> {
        let (sender, result) = channel();
        let on_result = Box::new(move |it| sender.send(it).unwrap());
        self.caller.call(request_of(&[name]).unwrap(), on_result, Instant::ZERO + self.network.now);
        while !self.caller.is_idle() {
            self.network.now += Duration::from_millis(50);
            let now = Instant::ZERO + self.network.now;
            self.caller.advance(&mut self.network, now);
        }
        result.recv().unwrap()
    }
}

#[test]
fn a_call_that_silences_its_server_gets_its_reply() {
    for (count, seconds) in [(3, 2), (3, 25), (1, 25)] {
        let slow = |id| Server { work: Duration::from_secs(seconds), ..server(1, id, "") };
        let mut test = Test::new((1..=count).map(slow).collect::<Vec<_>>());
        assert_eq!(test.call("GET"), Ok(Value::Integer(7)));
    }
}

#[test]
fn a_reply_that_is_too_long_to_remember_comes_from_the_first_server() {
    let leader = Server { work: Duration::from_secs(3), ..server(1, 1, "") };
    let follower =
        Server { reply: format!("-{}", ErrorReply::CallForgotten.text()), ..server(1, 2, "") };
    assert_eq!(Test::new([leader, follower]).call("EVAL"), Ok(Value::Integer(7)));
}

#[test]
fn a_write_that_fails_halfway_may_be_done_and_is_not_repeated() {
    for (command, error) in [
        ("EVAL", "-ERR with groups, this script fails"),
        ("EVAL", "-NOSCRIPT says this script"),
        ("GETEX", "-ERR too large. The key has its new TTL"),
    ] {
        let mut test = Test::new([Server { reply: error.into(), ..server(1, 1, "") }]);
        assert!(test.call(command).unwrap_err().may_be_done(), "{error}");
        assert_eq!(test.network.servers[0].calls, 1);
    }
}

#[test]
fn an_open_stranger_does_not_outvote_servers_that_need_a_password() {
    let locked = Server { login: "-NOAUTH".into(), ..server(1, 1, "") };
    let result = Test::new([locked.clone(), locked, server(2, 1, "")]).call("GET");
    assert_eq!(result.unwrap_err().kind(), ErrorKind::Denied);
}

#[test]
fn a_wrong_address_does_not_end_the_wait_for_the_right_ones() {
    let web = Server { login: "HTTP/1.1 400".into(), ..Server::default() };
    let late = Server { busy_until: Duration::from_secs(3), ..server(1, 1, "") };
    assert!(Test::new([web, late, Server::default()]).call("GET").is_ok());
}

#[test]
fn a_group_that_is_restored_at_its_address_is_a_stranger() {
    let group = |cluster, id, place| {
        let more = format!("group_id:{place}\nmembers:1=s:{place}\ngroup_servers:0=s:0,1=s:1");
        Server { reply: format!(":{cluster}"), ..server(cluster, id, &more) }
    };
    let mut test = Test::new([group(1, 2, 0), group(2, 1, 1)]);
    assert_eq!(test.call("GET"), Ok(Value::Integer(2)));
    test.network.servers[1] = group(3, 1, 1);
    test.network.now += Duration::from_secs(2);
    assert_eq!(test.call("GET"), Ok(Value::Integer(1)));
}

#[test]
fn an_endless_greeting_is_refused() {
    let login = format!("*999999999{}", "\r\n+".repeat(100_000));
    let result = Test::new([Server { login, ..Server::default() }]).call("GET");
    assert_eq!(result.unwrap_err().kind(), ErrorKind::WrongServer);
}

#[test]
fn a_command_without_a_session_goes_out_once_although_it_had_two_copies() {
    let mut network = Network { servers: vec![server(1, 1, "")], ..Network::default() };
    let settings = Settings::new(Service::Store { database: 0 }, Vec::new());
    let now = Instant::ZERO;
    let later = now + Duration::from_secs(1);
    let mut connection = Connection::open("s:0", &settings, &mut network, now);
    let mut calls = Calls::new(0);
    calls.add(request_of(&["FLUSHALL"]).unwrap(), Box::new(drop), later);
    calls.send_next(&mut connection, 0, now);
    calls.add_copy(1);
    calls.on_error(1, Verdict::NoSession, "ERR with groups, it has no session", now);
    calls.send_next(&mut connection, 0, now);
    calls.resume(later);
    assert_eq!((connection.calls.len(), calls.queued()), (2, 0));
}
