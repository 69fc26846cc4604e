//! Scripted servers, and a clerk's core that calls them.

use crate::client::internal::{Caller, Service, Settings, request_of};
use crate::client::{Error, Value};
use kvraft_host::Sockets;
use labrpc::Instant;
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

#[derive(Clone, Default)]
pub(crate) struct Server {
    /// It is down if this is empty.
    pub login: String,
    /// Of two lines with the same name, the first counts.
    pub info: String,
    pub routes: String,
    pub writes: u64,
    pub reply: String,
    /// The reply to calls with the word `stuck`.
    pub stuck_reply: String,
    /// For how long each call keeps it from answering anything.
    pub work: Duration,
    pub busy_until: Duration,
    pub calls: Vec<String>,
    pub reports: usize,
}

/// Returns a server without groups. Server 1 leads. `more` are further lines of `INFO`.
pub(crate) fn server(cluster: u64, id: usize, more: &str) -> Server {
    let info = format!(
        "cluster_id:{cluster}\nserver_id:{id}\nleader_id:1\nterm:1\n{more}\nroutes_version:0"
    );
    Server { login: "+OK".into(), info, reply: ":7".into(), ..Server::default() }
}

/// Returns a split store. The group `ga` has the key `bar`, and `gb` has `foo`.
pub(crate) fn two_groups() -> [Server; 2] {
    [(0, "ga"), (1, "gb")].map(|(place, name)| {
        let more = format!(
            "group_id:{name}\nmembers:1=s:{place}\ngroup_servers:ga=s:0,gb=s:1\nstore_id:9\n\
             plan_version:1\nroutes_version:1"
        );
        Server { routes: "0-8191 0 ga\n8192-16383 1 gb\n".into(), ..server(place + 1, 1, &more) }
    })
}

impl Server {
    pub(crate) fn report(&mut self, lines: &str) {
        self.info = format!("{lines}\n{}", self.info);
    }

    fn answer(&mut self, words: &[&str]) -> String {
        let bulk = |text: &str| format!("${}\r\n{text}", text.len());
        match words[0] {
            "SELECT" | "CLIENT" => self.login.clone(),
            "INFO" => {
                self.reports += 1;
                bulk(&self.info)
            }
            "SESSION" => format!("+{}-0", self.writes),
            "ROUTES" => bulk(&self.routes),
            _ => {
                self.calls.push(words.join(" "));
                self.busy_until += self.work;
                if words.contains(&"stuck") { self.stuck_reply.clone() } else { self.reply.clone() }
            }
        }
    }
}

#[derive(Default)]
pub(crate) struct Network {
    pub servers: Vec<Server>,
    /// Whether the address `balancer:0` leads to each server in turn, and no other one works.
    pub has_balancer: bool,
    /// The server of each link.
    links: Vec<Option<usize>>,
    /// How many links the client has opened, and not closed.
    pub open_links: usize,
    /// When each reply arrives, and at which link.
    replies: Vec<(Duration, usize, String)>,
    pub now: Duration,
}

impl Sockets for Network {
    fn open(&mut self, _: Instant, address: &str, greeting: Vec<u8>) -> usize {
        let server = match address.strip_prefix("s:") {
            Some(_) if self.has_balancer => None,
            Some(place) => place.parse().ok(),
            None => Some(self.links.iter().flatten().count() % self.servers.len()),
        };
        self.links.push(server);
        self.open_links += 1;
        self.send(self.links.len() - 1, &greeting);
        self.links.len() - 1
    }

    fn send(&mut self, link: usize, bytes: &[u8]) {
        let Some(place) = self.links[link] else { return };
        let server = &mut self.servers[place];
        server.busy_until = server.busy_until.max(self.now);
        for request in str::from_utf8(bytes).unwrap().split('*').skip(1) {
            let words: Vec<_> = request.lines().skip(2).step_by(2).collect();
            let reply = server.answer(&words);
            self.replies.push((server.busy_until, link, reply + "\r\n"));
        }
    }

    fn read(&mut self, _: Instant, take: &mut dyn FnMut(usize, Result<&[u8], String>)) {
        for (_, link, reply) in self.replies.extract_if(.., |it| it.0 <= self.now) {
            let server = &self.servers[self.links[link].unwrap()];
            let is_down = server.login.is_empty() || reply.trim().is_empty();
            take(link, if is_down { Err("it is down".into()) } else { Ok(reply.as_bytes()) });
        }
    }

    fn close(&mut self, _: usize) {
        self.open_links -= 1;
    }

    fn unsent(&self, _: usize) -> usize {
        0
    }

    fn next_wakeup(&self, _: Instant) -> Option<Instant> {
        None
    }
}

pub(crate) type Outcome = Receiver<Result<Value, Error>>;

pub(crate) struct Test {
    pub network: Network,
    pub caller: Caller,
    pub timeout: Duration,
    pub last_tag: u64,
}

impl Test {
    pub(crate) fn new(servers: impl Into<Vec<Server>>) -> Self {
        Self::with_settings(servers, |_| {})
    }

    pub(crate) fn with_settings(
        servers: impl Into<Vec<Server>>,
        change: fn(&mut Settings),
    ) -> Self {
        let network = Network { servers: servers.into(), ..Network::default() };
        let addresses = (0..network.servers.len()).map(|it| format!("s:{it}")).collect();
        let mut settings = Settings::new(Service::Store { database: 0 }, addresses);
        change(&mut settings);
        let timeout = settings.timeout;
        Self { network, caller: Caller::new(settings, 0, Instant::ZERO), timeout, last_tag: 0 }
    }

    pub(crate) fn server(&mut self, place: usize) -> &mut Server {
        &mut self.network.servers[place]
    }

    /// Returns the calls that a server has got, without repeats. Sessions are named `S`.
    pub(crate) fn calls_at(&self, place: usize) -> Vec<String> {
        let shorten = |call: &String| match call.split_once('-') {
            Some((before, rest)) => format!("{before}-S {}", rest.split_once(' ').unwrap().1),
            None => call.clone(),
        };
        let mut calls = self.network.servers[place].calls.clone();
        calls.dedup();
        calls.iter().map(shorten).collect()
    }

    fn now(&self) -> Instant {
        Instant::ZERO + self.network.now
    }

    pub(crate) fn step(&mut self) {
        self.network.now += Duration::from_millis(50);
        let now = self.now();
        self.caller.advance(&mut self.network, now);
    }

    pub(crate) fn run_for(&mut self, seconds: u64) {
        for _ in 0..20 * seconds {
            self.step();
        }
    }

    pub(crate) fn begin(&mut self, command: &str) -> Outcome {
        let (sender, outcome) = channel();
        let request = request_of(&command.split(' ').collect::<Vec<_>>()).unwrap();
        let on_result = Box::new(move |it| drop(sender.send(it)));
        self.last_tag += 1;
        self.caller.call(self.last_tag, request, self.timeout, on_result, self.now());
        outcome
    }

    pub(crate) fn wait(&mut self, outcome: &Outcome) -> Result<Value, Error> {
        loop {
            if let Ok(result) = outcome.try_recv() {
                return result;
            }
            assert!(!self.caller.is_idle(), "the call has ended without a result");
            self.step();
        }
    }

    pub(crate) fn call(&mut self, command: &str) -> Result<Value, Error> {
        let outcome = self.begin(command);
        self.wait(&outcome)
    }

    pub(crate) fn resume(&mut self, tag: u64) -> Result<Value, Error> {
        let (sender, outcome) = channel();
        self.caller.resume(tag, Box::new(move |it| drop(sender.send(it))), self.now());
        self.wait(&outcome)
    }
}
