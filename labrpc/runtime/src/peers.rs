//! The connections between servers.
//!
//! Each server opens one connection to every other server and sends all its messages there; it
//! reads from the connections that the others open. A message that can't be sent is dropped, as a
//! network may do, and the process repeats it if it still matters.

mod outgoing;
mod proofs;

use crate::cluster::{Cluster, Hello};
use crate::frame::{FrameReader, Kind, Messages, PREAMBLE, write_frame};
use crate::keepalive::SharedStream;
use crate::logging::{info, warn};
use crate::lookup::{Lookup, choose};
use crate::options::Options;
use crate::stream::Stream;
use crate::tls::Certificates;
use labrpc::{Codec, Instant};
use mio::net::TcpStream;
use mio::{Registry, Token};
use outgoing::{Outgoing, RETRY, State};
use proofs::Proofs;
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

/// How long the other side may take to open a connection. The operating system would try for
/// minutes, in ever longer intervals, and miss the moment when a network works again.
pub(crate) const CONNECT_LIMIT: Duration = Duration::from_secs(3);

/// A connection breaks when the other side acknowledges nothing for this long. The operating system
/// would wait for minutes.
#[cfg(target_os = "linux")]
const SILENCE_LIMIT: Duration = Duration::from_secs(5);

/// How many bytes the operating system takes before the other side acknowledges them (Linux takes
/// twice as many). Heartbeats can't overtake these bytes, so even a slow link must send them
/// quickly.
#[cfg(unix)]
const SEND_BUFFER: usize = 200 << 10;

/// Lets an open connection send at once, and break when the other side is silent for long.
pub(crate) fn notice_silence(stream: &mut Stream) {
    let _ = stream.socket().set_nodelay(true);
    limit_silence(stream, true);
}

/// Turns the limit on silence on or off. Linux also counts it as silence if the other side reads
/// nothing, as a busy server does.
#[cfg(target_os = "linux")]
pub(crate) fn limit_silence(stream: &mut Stream, is_limited: bool) {
    let ms = if is_limited { SILENCE_LIMIT.as_millis() as u32 } else { 0 };
    let _ = rustix::net::sockopt::set_tcp_user_timeout(stream.socket(), ms);
}

#[cfg(not(target_os = "linux"))]
pub(crate) fn limit_silence(_: &mut Stream, _: bool) {}

fn is_host_name(name: &str) -> bool {
    name.parse::<SocketAddr>().is_err()
}

/// What must be durable before a message leaves.
#[derive(Clone, Copy)]
pub(crate) enum WaitsFor {
    Nothing,
    /// The writes that are being synced.
    RunningBatch,
    /// The later writes too.
    OpenBatch,
}

/// The connections that this server has opened to the others.
pub(crate) struct Peers {
    me: u16,
    /// The first servers of the cluster, each with its address if that is known.
    founders: Vec<(String, Option<SocketAddr>)>,
    /// The servers in the latest list.
    members: Vec<(u16, String)>,
    /// By the server's number.
    outgoing: BTreeMap<usize, Outgoing>,
    /// The keys of `outgoing`.
    numbers: Rc<[usize]>,
    certificates: Option<Certificates>,
    /// Where this server accepts the others.
    listen: SocketAddr,
    /// The connections that have opened since they were last [taken](Self::take_new_connections).
    new_connections: Vec<(u16, u64)>,
}

impl Peers {
    pub(crate) fn new(options: &Options) -> Self {
        let founders = options.servers.iter().zip(&options.names).map(|(address, name)| {
            let is_known = !(address.ip().is_unspecified() && is_host_name(name));
            (name.clone(), is_known.then_some(*address))
        });
        let mut peers = Self {
            me: options.me,
            founders: founders.collect(),
            members: Vec::new(),
            outgoing: BTreeMap::new(),
            numbers: Rc::default(),
            certificates: options.certificates.clone(),
            listen: options.listen,
            new_connections: Vec::new(),
        };
        peers.set_members((0..).zip(options.names.clone()).collect());
        peers
    }

    /// Connects to these servers from now on.
    pub(crate) fn set_members(&mut self, members: Vec<(u16, String)>) {
        for (number, name) in &members {
            self.add(*number, name);
        }
        self.members = members;
    }

    fn add(&mut self, number: u16, name: &str) {
        let founder = self
            .founders
            .get(usize::from(number))
            .or_else(|| self.founders.iter().find(|it| it.0 == name));
        let (name, address) = match founder {
            Some((name, address)) => (name.as_str(), *address),
            None => (
                name,
                name.parse()
                    .ok()
                    .and_then(|it| choose(vec![it], None, self.certificates.is_some()).ok()),
            ),
        };
        // The number of a list that was overwritten can come back with another address.
        if number != self.me && self.outgoing.get(&number.into()).is_none_or(|it| it.name != name) {
            self.outgoing.insert(number.into(), Outgoing::new(name, address));
            self.numbers = self.outgoing.keys().copied().collect();
        }
    }

    fn is_member(&self, number: usize) -> bool {
        self.members.iter().any(|it| usize::from(it.0) == number)
    }

    /// Returns whether a server is a member, and its address isn't only that of a claim.
    fn leads_to_member(&self, number: usize) -> bool {
        let Some(peer) = self.outgoing.get(&number) else { return false };
        let member = self.members.iter().find(|it| usize::from(it.0) == number);
        member.is_some_and(|it| number < self.founders.len() || it.1 == peer.name)
    }

    /// Forgets the servers that aren't members, once they have no connection in either direction.
    pub(crate) fn drop_strangers(&mut self, is_greeting: impl Fn(usize) -> bool) {
        // Each other member has an entry, so none of these few is a stranger's.
        if self.outgoing.len() < self.members.len() {
            return;
        }
        for number in self.others() {
            if matches!(self.outgoing[&number].state, State::Waiting(_))
                && !self.is_member(number)
                && !is_greeting(number)
            {
                self.outgoing.remove(&number);
                self.numbers = self.outgoing.keys().copied().collect();
            }
        }
    }

    fn others(&self) -> impl Iterator<Item = usize> + use<> {
        let numbers = Rc::clone(&self.numbers);
        (0..numbers.len()).map(move |at| numbers[at])
    }

    /// Returns the number of members to which there is a connection.
    pub(crate) fn connected(&self) -> usize {
        self.outgoing
            .iter()
            .filter(|(number, peer)| {
                matches!(peer.state, State::Open { .. }) && self.is_member(**number)
            })
            .count()
    }

    /// Returns when to call [`connect`](Peers::connect) next.
    pub(crate) fn next_attempt(&self) -> Option<Instant> {
        let waiting = self.outgoing.values().filter_map(|peer| match peer.state {
            State::Waiting(until) | State::Connecting { until, .. } => Some(until),
            State::Open { .. } => None,
        });
        waiting.min()
    }

    /// Opens the connections that are due, and gives up those that take too long. `token` returns
    /// the token of each.
    pub(crate) fn connect(
        &mut self,
        now: Instant,
        registry: &Registry,
        token: impl Fn(usize) -> Token,
    ) {
        for number in self.others() {
            let Some(peer) = self.outgoing.get_mut(&number) else { continue };
            match peer.state {
                State::Waiting(until) if until <= now => {}
                State::Connecting { until, .. } if until <= now => {
                    self.on_trouble(number, now, "it doesn't answer");
                    continue;
                }
                _ => continue,
            }
            let stream = peer.next_address(self.certificates.is_some()).and_then(|address| {
                peer.id = getrandom::u64()
                    .map_err(|error| io::Error::other(format!("no random numbers: {error}")))?;
                let socket = TcpStream::connect(address)?;
                let tls = self.certificates.as_ref().map(Certificates::connect);
                Stream::register(socket, tls.transpose()?, registry, token(number))
            });
            match stream {
                Ok(stream) => {
                    peer.state = State::Connecting { stream, until: now + CONNECT_LIMIT };
                }
                Err(error) => self.on_trouble(number, now, &error.to_string()),
            }
        }
    }

    /// Connects at once to a server that has just shown that it runs.
    pub(crate) fn on_alive(&mut self, hello: &Hello) {
        self.add(hello.from, hello.address.as_deref().unwrap_or_default());
        self.connect_soon(hello.from);
    }

    /// Connects at once to the server that must confirm a hello. The hello says where that is,
    /// unless this server knows better.
    pub(crate) fn on_claim(&mut self, hello: &Hello, is_address_known: bool) {
        if is_address_known && self.outgoing.contains_key(&hello.from.into()) {
            self.connect_soon(hello.from);
        } else {
            self.on_alive(hello);
        }
    }

    /// Returns whether a hello comes from the process at its sender's address.
    pub(crate) fn has_confirmed(&self, hello: &Hello) -> bool {
        let confirmation = self.outgoing.get(&hello.from.into()).and_then(|it| it.confirmation);
        confirmation.is_some_and(|it| it.connection == hello.details.connection)
    }

    /// Returns whether a confirmation has come from a server's address since this time.
    pub(crate) fn has_answered_since(&self, server: u16, since: Instant) -> bool {
        let confirmation = self.outgoing.get(&server.into()).and_then(|it| it.confirmation);
        confirmation.is_some_and(|it| it.at >= since)
    }

    /// Returns the id of the connection to a server, if that is open.
    pub(crate) fn connection_id(&self, server: u16) -> Option<u64> {
        let peer = self.outgoing.get(&server.into())?;
        matches!(peer.state, State::Open { .. }).then_some(peer.id)
    }

    /// Returns the server and the id of each connection that has opened since the last call.
    pub(crate) fn take_new_connections(&mut self) -> Vec<(u16, u64)> {
        std::mem::take(&mut self.new_connections)
    }

    /// Returns where a server is, for the log.
    pub(crate) fn place(&self, server: u16) -> String {
        self.outgoing.get(&server.into()).map_or_default(Outgoing::place)
    }

    fn connect_soon(&mut self, server: u16) {
        let Some(peer) = self.outgoing.get_mut(&server.into()) else { return };
        if let State::Waiting(until) = &mut peer.state
            && !peer.is_unstable
        {
            *until = Instant::ZERO;
        }
    }

    /// Handles an event of the connection to a server. Returns whether an open connection broke.
    pub(crate) fn on_outgoing_event(
        &mut self,
        number: usize,
        event: &mio::event::Event,
        now: Instant,
        cluster: &Cluster,
    ) -> bool {
        let Some(peer) = self.outgoing.get_mut(&number) else { return false };
        let result = match &mut peer.state {
            State::Waiting(_) => return false,
            State::Connecting { stream, .. } => {
                stream.on_event(event);
                match stream.connect() {
                    Ok(true) => {
                        self.introduce(number, now, cluster);
                        return false;
                    }
                    Ok(false) => return false,
                    Err(error) => Err(error.to_string()),
                }
            }
            State::Open { stream, .. } => {
                stream.lock().on_event(event);
                peer.read_replies(now, &cluster.guard)
            }
        };
        let Err(why) = result else { return false };
        let was_open = matches!(self.outgoing[&number].state, State::Open { .. });
        self.on_trouble(number, now, &why);
        was_open
    }

    /// Sends the first frame on a connection that has just opened.
    fn introduce(&mut self, number: usize, now: Instant, cluster: &Cluster) {
        let Some(peer) = self.outgoing.get_mut(&number) else { return };
        let State::Connecting { mut stream, .. } =
            std::mem::replace(&mut peer.state, State::Waiting(Instant::ZERO))
        else {
            unreachable!("only a new connection is introduced");
        };
        notice_silence(&mut stream);
        #[cfg(unix)]
        let _ = rustix::net::sockopt::set_socket_send_buffer_size(stream.socket(), SEND_BUFFER);
        stream.queue(PREAMBLE);
        peer.state = State::Open {
            since: now,
            stream: SharedStream::new(stream),
            replies: FrameReader::default(),
            ready: Messages::default(),
            held: Box::default(),
        };
        peer.proofs = Proofs::new(cluster.challenge(number as u16, peer.id), &cluster.guard);
        if !peer.is_unstable {
            info!("connected to server {} at {}", number + 1, peer.place());
            peer.trouble.clear();
        }
        self.new_connections.push((number as u16, peer.id));
        self.say_hello(number, cluster);
    }

    /// Tells all connected servers what this server now knows of the cluster.
    pub(crate) fn say_hello_to_all(&mut self, cluster: &Cluster) {
        for number in self.others() {
            self.say_hello(number, cluster);
        }
    }

    /// Tells a server what this server knows of the cluster, if there is a connection.
    pub(crate) fn say_hello(&mut self, number: usize, cluster: &Cluster) {
        let may_see_password = cluster.shows_checksum() && self.leads_to_member(number);
        if let Some(Outgoing { state: State::Open { stream, .. }, id, .. }) =
            self.outgoing.get_mut(&number)
        {
            let mut hello = cluster.hello(number as u16);
            hello.details.connection = *id;
            hello.details.listen = Some(self.listen);
            if !may_see_password {
                hello.details.hide_password();
            }
            let mut bytes = Vec::new();
            write_frame(Kind::Hello, &mut bytes, |bytes| hello.encode_into(bytes));
            stream.lock().queue(&bytes);
        }
    }

    /// Closes the connection to a server, and plans the next attempt.
    fn on_trouble(&mut self, number: usize, now: Instant, why: &str) {
        let Some(peer) = self.outgoing.get_mut(&number) else { return };
        if let State::Open { since, .. } = peer.state {
            peer.is_unstable = now.since(since) < RETRY.end;
            if !peer.is_unstable {
                peer.pause = RETRY.start;
            }
        }
        let name = &peer.name;
        if peer.trouble != why {
            warn!("no connection to server {} at {}: {why}", number + 1, peer.place());
            peer.trouble = why.to_string();
        }
        if is_host_name(name) || peer.address.is_none() {
            peer.lookups.ask(now, || Lookup::start(name));
        }
        peer.state = State::Waiting(now + peer.pause);
        peer.pause = (peer.pause * 2).min(RETRY.end);
    }

    /// Queues a message. A [`flush`](Peers::flush) sends it when it has waited.
    pub(crate) fn send<M>(&mut self, to: usize, message: &M, codec: Codec<M>, waits_for: WaitsFor) {
        let Some(peer) = self.outgoing.get_mut(&to) else { return };
        let State::Open { ready, held, .. } = &mut peer.state else {
            peer.has_dropped = true;
            return;
        };
        let encode = |bytes: &mut Vec<u8>| (codec.encode)(message, bytes);
        // Held messages have a limit of their own. While a disk hangs, they would otherwise crowd
        // out the requests that this server passes on.
        match waits_for {
            WaitsFor::Nothing => ready.add(&[], encode),
            WaitsFor::RunningBatch => held.running.add(&[ready, &held.open], encode),
            WaitsFor::OpenBatch => held.open.add(&[ready, &held.running], encode),
        }
    }

    /// Returns true once for a connection that has opened after messages were dropped.
    pub(crate) fn take_gap(&mut self, number: usize) -> bool {
        let Some(peer) = self.outgoing.get_mut(&number) else { return false };
        matches!(peer.state, State::Open { .. }) && std::mem::take(&mut peer.has_dropped)
    }

    /// Iterates over the connections that carry messages, each with its server and its id.
    pub(crate) fn open_streams(&self) -> impl Iterator<Item = (usize, u64, &SharedStream)> {
        self.outgoing.iter().filter_map(|(number, peer)| match &peer.state {
            State::Open { stream, .. } if !peer.proofs.is_awaited => {
                Some((*number, peer.id, stream))
            }
            _ => None,
        })
    }

    /// Returns whether a message is on its way that delays others for long.
    pub(crate) fn is_sending_huge(&self) -> bool {
        let has_huge = |peer: &Outgoing| match &peer.state {
            State::Open { ready, .. } => ready.is_sending_huge(),
            _ => false,
        };
        self.outgoing.values().any(has_huge)
    }

    /// Notes that a sync of all writes so far begins.
    pub(crate) fn begin_sync(&mut self) {
        for peer in self.outgoing.values_mut() {
            if let State::Open { held, .. } = &mut peer.state {
                held.open.move_to(&mut held.running);
            }
        }
    }

    /// Releases the messages that waited for that sync.
    pub(crate) fn end_sync(&mut self) {
        for peer in self.outgoing.values_mut() {
            if let State::Open { ready, held, .. } = &mut peer.state {
                held.running.move_to(ready);
            }
        }
    }

    /// Sends what is queued. Returns the servers whose connection broke.
    pub(crate) fn flush(&mut self, now: Instant) -> Vec<usize> {
        let mut lost = Vec::new();
        for number in self.others() {
            let Some(Outgoing { state: State::Open { stream, ready, .. }, proofs, .. }) =
                self.outgoing.get_mut(&number)
            else {
                continue;
            };
            let mut stream = stream.lock();
            if ready.is_empty() && stream.is_flushed() {
                continue;
            }
            ready.expire(now);
            let mut result = stream.flush();
            // Heartbeats can't overtake what the stream has, so it gets more only when it is empty.
            while result.is_ok()
                && stream.is_flushed()
                && !proofs.is_awaited
                && ready.take(stream.output())
            {
                result = stream.flush();
            }
            drop(stream);
            if let Err(error) = result {
                self.on_trouble(number, now, &error.to_string());
                lost.push(number);
            }
        }
        lost
    }
}
