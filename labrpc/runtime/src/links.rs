//! Connections that a node opens as a client of other clusters.

mod names;
pub(crate) mod poller;
#[cfg(test)]
mod tests;

use crate::lookup::{Lookup, NO_ANSWER_YET};
use crate::peers::{CONNECT_LIMIT, notice_silence};
use crate::stream::Stream;
use crate::tls::to_any_server;
use labrpc::Instant;
use mio::event::Event;
use mio::net::TcpStream;
use mio::{Registry, Token};
use names::{Name, Resolver};
use slab::Slab;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

/// The token of the first link. The node's own connections have lower ones.
pub(crate) const FIRST_TOKEN: usize = usize::MAX / 2;

/// How often to look whether a host name has been found.
const LOOKUP_INTERVAL: Duration = Duration::from_millis(5);

/// New links avoid an address that owes an answer and sends nothing for this long. The owners of
/// links must wait longer before they close one as dead, or the next link gets the same address.
const ANSWER_LIMIT: Duration = Duration::from_secs(2);

/// Beyond this number of names, a new name replaces one that has no links.
const MAX_NAMES: usize = 1024;

/// A link breaks if more bytes than this wait for the other side.
const MAX_UNSENT: usize = 256 << 20;

/// How many bytes are read from a link before others get their turn.
const READ_AT_ONCE: usize = 1 << 20;

/// Connections to the ports for clients of other servers. Each has a small number, which is used
/// again when it has ended.
///
/// Nothing blocks. When a link has news, the node calls
/// [`Frontend::advance`](crate::Frontend::advance), which calls [`read`](Links::read). Without
/// certificates, links reach only this machine.
///
/// A link uses the last known addresses of its host, while the name is looked up again in the
/// background. It begins with the address that has last answered, unless that has failed or fallen
/// silent since, and tries the others until one accepts. Only that address gets the greeting.
pub struct Links {
    registry: Registry,
    events: Receiver<Event>,
    certificates: Option<PathBuf>,
    /// Whether links without certificates may reach other machines.
    allows_plain: bool,
    all: Slab<Link>,
    /// They outlive their links, so that a late lookup serves the next link.
    names: BTreeMap<String, Name>,
    resolver: Resolver,
    /// The time of the last [`read`](Links::read).
    read_at: Instant,
    buffer: Vec<u8>,
}

struct Link {
    state: State,
    /// Its key in [`Links::names`].
    name: String,
    /// The addresses that it has tried, the present one last.
    tried: Vec<SocketAddr>,
    /// What to send first.
    greeting: Vec<u8>,
    /// When to give up the lookup or the present address, unless the link is open.
    until: Instant,
    /// Since when the other side owes an answer.
    waits_since: Option<Instant>,
    /// Whether its socket has news. Asking a connecting socket costs system calls.
    has_event: bool,
}

enum State {
    New,
    /// No address of the host is known yet.
    LooksUp,
    Connecting(Stream),
    Open(Stream),
    Broken(io::Error),
}

impl Links {
    pub(crate) fn new(registry: Registry, certificates: Option<PathBuf>) -> (Self, Sender<Event>) {
        let (sender, events) = channel();
        let links = Self {
            registry,
            events,
            certificates,
            allows_plain: false,
            all: Slab::new(),
            names: BTreeMap::new(),
            resolver: Lookup::start,
            read_at: Instant::ZERO,
            buffer: vec![0; 64 << 10],
        };
        (links, sender)
    }

    /// Begins to connect to a host and port, and returns the number of the link. It first sends
    /// `greeting`.
    pub fn open(&mut self, now: Instant, address: &str, greeting: Vec<u8>) -> usize {
        if self.names.len() >= MAX_NAMES && !self.names.contains_key(address) {
            self.forget_oldest_name();
        }
        let allows_remote = self.certificates.is_some() || self.allows_plain;
        let new_name = || Name::new(address, self.resolver, allows_remote);
        self.names.entry(address.into()).or_insert_with(new_name).refresh(now);
        self.all.insert(Link {
            state: State::New,
            name: address.into(),
            tried: Vec::new(),
            greeting,
            until: now + CONNECT_LIMIT,
            waits_since: None,
            has_event: false,
        })
    }

    fn forget_oldest_name(&mut self) {
        let used: BTreeSet<_> = self.all.iter().map(|(_, link)| &link.name).collect();
        let unused = self.names.iter().filter(|(text, _)| !used.contains(text));
        if let Some((text, _)) = unused.min_by_key(|(_, name)| name.next_lookup) {
            self.names.remove(&text.clone());
        }
    }

    /// Ends a link.
    pub fn close(&mut self, link: usize) {
        self.all.try_remove(link);
    }

    /// Sends bytes over a link from which something has been read. [`read`](Links::read) reports a
    /// failure.
    pub fn send(&mut self, link: usize, bytes: &[u8]) {
        let Some(Link { state, waits_since, .. }) = self.all.get_mut(link) else { return };
        let State::Open(stream) = state else { return };
        waits_since.get_or_insert(self.read_at);
        stream.queue(bytes);
        if let Err(error) = stream.flush() {
            *state = State::Broken(error);
        } else if stream.unsent() > MAX_UNSENT {
            *state = State::Broken(io::Error::other("it reads nothing"));
        }
    }

    /// Returns how many bytes wait until a link takes them, or 0 if the link isn't open. While
    /// that number falls, the other side still reads.
    pub fn unsent(&self, link: usize) -> usize {
        match self.all.get(link) {
            Some(Link { state: State::Open(stream), .. }) => stream.unsent(),
            _ => 0,
        }
    }

    /// Passes on what has arrived at each link, or why it has ended.
    pub fn read(&mut self, now: Instant, mut take: impl FnMut(usize, Result<&[u8], String>)) {
        if self.all.is_empty() {
            return;
        }
        self.read_at = now;
        // An event of a link that has ended only makes the next one try in vain.
        for event in self.events.try_iter() {
            if let Some(link) = self.all.get_mut(event.token().0 - FIRST_TOKEN)
                && let State::Connecting(stream) | State::Open(stream) = &mut link.state
            {
                stream.on_event(&event);
                link.has_event = true;
            }
        }
        let Self { registry, certificates, names, buffer, .. } = self;
        self.all.retain(|number, link| {
            if link.is_idle(now) {
                return true;
            }
            let name = names.get_mut(&link.name).expect("a name outlives its links");
            let connect = |address: SocketAddr| {
                // The file is read each time, so that a server needs no restart to trust another
                // cluster.
                let tls = certificates.as_deref().map(to_any_server).transpose();
                let tls = tls.map_err(io::Error::other)?.map(Into::into);
                let token = Token(FIRST_TOKEN + number);
                Stream::register(TcpStream::connect(address)?, tls, registry, token)
            };
            let result = link
                .connect(now, name, connect)
                .and_then(|()| link.read(now, name, buffer, |bytes| take(number, Ok(bytes))));
            link.has_event = false;
            if let Err(error) = result {
                link.blame_address(now, name);
                take(number, Err(error.to_string()));
                return false;
            }
            link.check_silence(now, name);
            true
        });
    }

    /// Returns when to call [`read`](Links::read) even without news.
    pub fn next_wakeup(&self, now: Instant) -> Option<Instant> {
        let due = |link: &Link| match &link.state {
            State::LooksUp => Some(now + LOOKUP_INTERVAL),
            State::Connecting(_) => Some(link.until),
            State::Open(stream) => stream.readable.then_some(now),
            State::New | State::Broken(_) => Some(now),
        };
        self.all.iter().filter_map(|(_, link)| due(link)).min()
    }
}

impl Link {
    /// Returns whether the link has nothing to do until its socket has an event.
    fn is_idle(&self, now: Instant) -> bool {
        if self.has_event || self.is_overdue(now) {
            return false;
        }
        match &self.state {
            State::Connecting(_) => now < self.until,
            State::Open(stream) => !stream.readable && stream.is_flushed(),
            State::New | State::LooksUp | State::Broken(_) => false,
        }
    }

    fn is_overdue(&self, now: Instant) -> bool {
        self.waits_since.is_some_and(|since| now.since(since) >= ANSWER_LIMIT)
    }

    /// Leads new links away from a silent address. This link stays, since a call may take long.
    fn check_silence(&mut self, now: Instant, name: &mut Name) {
        // An answer on another link shows that the preferred address works.
        self.waits_since = self.waits_since.map(|since| since.max(name.answered_at));
        if self.is_overdue(now) {
            self.waits_since = None;
            self.blame_address(now, name);
        }
    }

    fn blame_address(&self, now: Instant, name: &mut Name) {
        if let Some(address) = self.tried.last() {
            name.on_failure(now, *address);
        }
    }

    /// Goes on with opening the link.
    fn connect(
        &mut self,
        now: Instant,
        name: &mut Name,
        connect: impl Fn(SocketAddr) -> io::Result<Stream>,
    ) -> io::Result<()> {
        self.state = match std::mem::replace(&mut self.state, State::New) {
            open @ State::Open(_) => open,
            State::Broken(error) => return Err(error),
            State::New | State::LooksUp => self.try_next_address(now, name, None, connect)?,
            State::Connecting(stream) => match self.finish_connecting(now, stream) {
                Ok(state) => state,
                Err(error) => self.try_next_address(now, name, Some(error), connect)?,
            },
        };
        Ok(())
    }

    /// Begins to connect to an untried address. `failure` is the error of the previous address.
    fn try_next_address(
        &mut self,
        now: Instant,
        name: &mut Name,
        mut failure: Option<io::Error>,
        connect: impl Fn(SocketAddr) -> io::Result<Stream>,
    ) -> io::Result<State> {
        while let Some(address) = name.next_address(&self.tried)? {
            self.blame_address(now, name);
            self.tried.push(address);
            self.until = now + CONNECT_LIMIT;
            self.waits_since = Some(now);
            match connect(address) {
                Ok(stream) => return Ok(State::Connecting(stream)),
                Err(error) => failure = Some(error),
            }
        }
        if let Some(error) = failure {
            return Err(error);
        }
        if now >= self.until {
            return Err(io::Error::other(NO_ANSWER_YET));
        }
        name.refresh(now);
        Ok(State::LooksUp)
    }

    fn finish_connecting(&mut self, now: Instant, mut stream: Stream) -> io::Result<State> {
        if self.has_event && stream.connect()? {
            notice_silence(&mut stream);
            stream.queue(&std::mem::take(&mut self.greeting));
            Ok(State::Open(stream))
        } else if now < self.until {
            Ok(State::Connecting(stream))
        } else {
            Err(io::Error::other("it doesn't answer"))
        }
    }

    fn read(
        &mut self,
        now: Instant,
        name: &mut Name,
        buffer: &mut [u8],
        mut take: impl FnMut(&[u8]),
    ) -> io::Result<()> {
        let State::Open(stream) = &mut self.state else { return Ok(()) };
        stream.flush()?;
        for _ in 0..READ_AT_ONCE / buffer.len() {
            match stream.read(buffer)? {
                None => break,
                Some(0) => return Err(io::Error::other("it has closed the connection")),
                Some(length) => take(&buffer[..length]),
            }
            self.waits_since = None;
            name.on_answer(now, *self.tried.last().expect("an open link has an address"));
        }
        Ok(())
    }
}
