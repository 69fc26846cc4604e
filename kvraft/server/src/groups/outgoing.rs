//! The links that a server opens to servers of other groups.

use super::link::{self, Frames, MAX_LONG_FRAME, write_frame};
use super::user_requests::UserRequests;
use kvraft_host::resp::Writer;
use kvraft_host::{Sockets, host_and_port};
use kvraft_store::sharding::{Reply, Request};
use labrpc::Instant;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// After a link has failed, requests to its server fail at once for this time.
pub(crate) const PAUSE: Duration = Duration::from_millis(100);

/// How long a server may take to accept a link.
const GREETING_LIMIT: Duration = Duration::from_secs(4);

/// The longest answer to a greeting.
const MAX_ANSWER: usize = 1 << 10;

/// How many links can be tried together for `kvraft join`.
const MAX_TRIALS: usize = 64;

/// The incoming link that has asked whether a server can be reached, and the id of its request.
type Asker = (usize, u64);

pub(crate) enum LinkEvent<'a> {
    Reply(&'a str, Reply),
    /// Requests to this address may be lost.
    Lost(&'a str),
    /// The requests to this address since the last failure have never left.
    Refused(&'a str),
    /// A part of a long request or reply has passed.
    Progress(&'a str),
    Reached(Asker, Result<(), String>),
}

pub(crate) struct Outgoing {
    sockets: Box<dyn Sockets>,
    /// Returns the password for a new link. It can change, but not come or go.
    password: Box<dyn Fn() -> Option<String>>,
    /// The answers that the commands at the beginning of a link must get.
    answers: Vec<u8>,
    links: BTreeMap<usize, Link>,
    by_address: BTreeMap<String, usize>,
    /// When and why the last link to an address has failed, until another one is open.
    failures: BTreeMap<String, (Instant, String)>,
    /// Addresses to which requests were dropped.
    dropped: BTreeSet<String>,
    refused: Vec<(Asker, String)>,
    /// Addresses whose links were closed with unsent requests.
    lost: Vec<String>,
    /// These share the sockets with the links.
    pub user_requests: UserRequests,
}

struct Link {
    address: String,
    /// What the server has answered to the greeting so far, and when to give up. `None` once it has
    /// accepted the link.
    opening: Option<(Vec<u8>, Instant)>,
    asker: Option<Asker>,
    input: Frames,
    output: Vec<u8>,
    /// How many bytes its socket has not taken yet.
    unsent: usize,
}

impl Outgoing {
    pub(crate) fn new(
        sockets: Box<dyn Sockets>,
        password: Box<dyn Fn() -> Option<String>>,
    ) -> Self {
        let answers = b"+OK\r\n".repeat(if password().is_some() { 2 } else { 1 });
        let (links, by_address, failures, dropped, refused) = Default::default();
        Self {
            sockets,
            password,
            answers,
            links,
            by_address,
            failures,
            dropped,
            refused,
            lost: Vec::new(),
            user_requests: UserRequests::default(),
        }
    }

    pub(crate) fn ask_as_user(&mut self, now: Instant, id: u64, address: String, request: Vec<u8>) {
        let socket = self.sockets.open(now, &address, request);
        self.user_requests.add(now, socket, id, address);
    }

    fn open(&mut self, now: Instant, address: &str, asker: Option<Asker>) -> usize {
        let mut greeting = Writer::default();
        if let Some(password) = (self.password)() {
            greeting.bulks(&["AUTH", &password]);
        }
        greeting.bulks(&[link::COMMAND]);
        let number = self.sockets.open(now, address, greeting.output);
        let (address, opening) = (address.into(), Some((Vec::new(), now + GREETING_LIMIT)));
        let (input, output) = Default::default();
        self.links.insert(number, Link { address, opening, asker, input, output, unsent: 0 });
        number
    }

    /// Opens a link only to see whether that is possible.
    pub(crate) fn try_to_reach(&mut self, now: Instant, address: &str, asker: Asker) {
        if let Err(why) = host_and_port(address) {
            self.refused.push((asker, why));
        } else if self.links.len() >= self.by_address.len() + MAX_TRIALS {
            self.refused.push((asker, "too many connections are being tried".into()));
        } else {
            self.open(now, address, Some(asker));
        }
    }

    /// Adds a request. [`flush`](Self::flush) sends it.
    pub(crate) fn add(&mut self, now: Instant, address: String, request: &Request) {
        let number = if let Some(number) = self.by_address.get(&address) {
            *number
        } else if self.failures.get(&address).is_some_and(|(at, _)| now < *at + PAUSE) {
            self.dropped.insert(address);
            return;
        } else {
            let number = self.open(now, &address, None);
            self.by_address.insert(address, number);
            number
        };
        write_frame(request, &mut self.links.get_mut(&number).expect("it is open").output);
    }

    /// Closes the links at which requests wait, so that these never arrive.
    pub(crate) fn drop_unsent(&mut self) {
        self.links.retain(|number, link| {
            let has_requests = !link.output.is_empty() || link.unsent > 0;
            if has_requests {
                self.sockets.close(*number);
                self.by_address.remove(&link.address);
                self.lost.push(link.address.clone());
            }
            !has_requests
        });
    }

    pub(crate) fn flush(&mut self) {
        for (number, link) in &mut self.links {
            if link.opening.is_none() && !link.output.is_empty() {
                self.sockets.send(*number, &std::mem::take(&mut link.output));
                link.unsent = self.sockets.unsent(*number);
            }
        }
    }

    /// Passes on all that has happened.
    pub(crate) fn read(&mut self, now: Instant, mut take: impl FnMut(LinkEvent<'_>)) {
        for (asker, why) in self.refused.drain(..) {
            take(LinkEvent::Reached(asker, Err(why)));
        }
        while let Some(address) = self.dropped.pop_first() {
            take(LinkEvent::Refused(&address));
        }
        while let Some(address) = self.lost.pop() {
            take(LinkEvent::Lost(&address));
        }
        // Each step passes here, also in a store without groups.
        if self.links.is_empty() && self.user_requests.is_empty() {
            return;
        }
        let Self { sockets, links, answers, failures, user_requests, .. } = self;
        let mut ended = BTreeMap::new();
        sockets.read(now, &mut |number, bytes| {
            let Some(link) = links.get_mut(&number) else {
                return user_requests.receive(number, bytes);
            };
            let was_opening = link.opening.is_some();
            match bytes.and_then(|bytes| link.receive(bytes, answers, &mut take)) {
                Err(why) => drop(ended.entry(number).or_insert(Err(why))),
                Ok(()) if !was_opening || link.opening.is_some() => {}
                Ok(()) if link.asker.is_some() => drop(ended.insert(number, Ok(()))),
                Ok(()) if failures.remove(&link.address).is_some() => {
                    log::info!("reaches {} of another group again", link.address);
                }
                Ok(()) => {}
            }
        });
        user_requests.finish(now, &mut **sockets);
        for (number, link) in &mut self.links {
            if link.unsent > 0
                && std::mem::replace(&mut link.unsent, self.sockets.unsent(*number)) > link.unsent
            {
                take(LinkEvent::Progress(&link.address));
            }
            if link.opening.as_ref().is_some_and(|(_, until)| now >= *until) {
                ended.entry(*number).or_insert_with(|| Err("it doesn't answer".into()));
            }
        }
        for (number, result) in ended {
            self.sockets.close(number);
            let Link { address, asker, opening, .. } =
                self.links.remove(&number).expect("it was there");
            match (asker, result) {
                (Some(asker), result) => take(LinkEvent::Reached(asker, result)),
                (None, result) => {
                    take(if opening.is_some() {
                        LinkEvent::Refused(&address)
                    } else {
                        LinkEvent::Lost(&address)
                    });
                    self.on_failure(now, address, result.err().unwrap_or_default());
                }
            }
        }
    }

    fn on_failure(&mut self, now: Instant, address: String, why: String) {
        self.by_address.remove(&address);
        if self.failures.get(&address).is_none_or(|(_, last)| *last != why) {
            log::warn!("can't reach {address} of another group: {why}");
        }
        self.failures.insert(address, (now, why));
    }

    pub(crate) fn next_wakeup(&self, now: Instant) -> Option<Instant> {
        if !self.dropped.is_empty() || !self.refused.is_empty() {
            return Some(now);
        }
        let limits = self.links.values().filter_map(|link| Some(link.opening.as_ref()?.1));
        limits.chain(self.sockets.next_wakeup(now)).chain(self.user_requests.next_deadline()).min()
    }
}

impl Link {
    fn receive(
        &mut self,
        bytes: &[u8],
        expected: &[u8],
        take: &mut impl FnMut(LinkEvent<'_>),
    ) -> Result<(), String> {
        let Some((answers, _)) = &mut self.opening else {
            self.input.receive(bytes);
            while let Some(reply) = self.input.next(MAX_LONG_FRAME)? {
                take(LinkEvent::Reply(&self.address, reply));
            }
            if self.input.unread() > 0 {
                take(LinkEvent::Progress(&self.address));
            }
            return Ok(());
        };
        answers.extend(bytes.iter().take(MAX_ANSWER));
        if answers == expected {
            self.opening = None;
        } else if !expected.starts_with(answers) {
            let text = String::from_utf8_lossy(answers);
            return Err(link::explain(
                text.lines().find(|line| *line != "+OK").unwrap_or_default(),
            ));
        }
        Ok(())
    }
}
