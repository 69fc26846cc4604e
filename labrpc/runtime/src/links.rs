//! Connections that a node opens as a client of other clusters.

pub mod poller;

use crate::lookup::Lookup;
use crate::peers::{CONNECT_LIMIT, OTHER_MACHINE, notice_silence};
use crate::stream::Stream;
use crate::tls::to_any_server;
use labrpc::Instant;
use mio::event::Event;
use mio::net::TcpStream;
use mio::{Registry, Token};
use slab::Slab;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

/// The token of the first link. The node's own connections have lower ones.
pub(crate) const FIRST_TOKEN: usize = usize::MAX / 2;

/// How often to look whether a host name has been found.
const LOOKUP_INTERVAL: Duration = Duration::from_millis(5);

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
pub struct Links {
    registry: Registry,
    events: Receiver<Event>,
    certificates: Option<PathBuf>,
    /// Whether links without certificates may reach other machines.
    allows_plain: bool,
    all: Slab<Link>,
    buffer: Vec<u8>,
}

struct Link {
    state: State,
    /// The addresses of the host that haven't been tried yet, the next one last.
    untried: Vec<SocketAddr>,
    /// What to send first.
    greeting: Vec<u8>,
    /// When to give up, unless the link is open.
    until: Instant,
}

enum State {
    LooksUp(Lookup),
    /// The next address is due.
    Idle,
    Connecting(Stream),
    Open(Stream),
    Broken(io::Error),
}

impl Links {
    pub(crate) fn new(registry: Registry, certificates: Option<PathBuf>) -> (Self, Sender<Event>) {
        let (sender, events) = channel();
        let (all, buffer) = (Slab::new(), vec![0; 64 << 10]);
        (Self { registry, events, certificates, allows_plain: false, all, buffer }, sender)
    }

    /// Begins to connect to a host and port, and returns the number of the link. It first sends
    /// `greeting`.
    pub fn open(&mut self, now: Instant, address: &str, greeting: Vec<u8>) -> usize {
        let (state, untried) = match address.parse() {
            Ok(address) => (State::Idle, vec![address]),
            Err(_) => (State::LooksUp(Lookup::start(address)), Vec::new()),
        };
        self.all.insert(Link { state, untried, greeting, until: now + CONNECT_LIMIT })
    }

    /// Ends a link.
    pub fn close(&mut self, link: usize) {
        self.all.try_remove(link);
    }

    /// Sends bytes over a link from which something has been read. [`read`](Links::read) reports a
    /// failure.
    pub fn send(&mut self, link: usize, bytes: &[u8]) {
        let Some(Link { state, .. }) = self.all.get_mut(link) else { return };
        let State::Open(stream) = state else { return };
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
        // An event of a link that has ended only makes the next one try in vain.
        for event in self.events.try_iter() {
            let link = self.all.get_mut(event.token().0 - FIRST_TOKEN).map(|link| &mut link.state);
            if let Some(State::Connecting(stream) | State::Open(stream)) = link {
                stream.on_event(&event);
            }
        }
        let is_local_only = self.certificates.is_none() && !self.allows_plain;
        let Self { registry, certificates, buffer, .. } = self;
        self.all.retain(|number, link| {
            let connect = |address: SocketAddr| {
                if is_local_only && !address.ip().is_loopback() {
                    return Err(io::Error::other(OTHER_MACHINE));
                }
                // The file is read each time, so that a server needs no restart to trust another
                // cluster.
                let tls = certificates.as_deref().map(to_any_server).transpose();
                let tls = tls.map_err(io::Error::other)?.map(Into::into);
                let token = Token(FIRST_TOKEN + number);
                Stream::register(TcpStream::connect(address)?, tls, registry, token)
            };
            let result = link.connect(now, connect);
            let result = result.and_then(|()| link.read(buffer, |bytes| take(number, Ok(bytes))));
            result.map_err(|error| take(number, Err(error.to_string()))).is_ok()
        });
    }

    /// Returns when to call [`read`](Links::read) even without news.
    pub fn next_wakeup(&self, now: Instant) -> Option<Instant> {
        let due = |link: &Link| match &link.state {
            State::LooksUp(_) => Some(now + LOOKUP_INTERVAL),
            State::Connecting(_) => Some(link.until),
            State::Open(stream) => stream.readable.then_some(now),
            State::Idle | State::Broken(_) => Some(now),
        };
        self.all.iter().filter_map(|(_, link)| due(link)).min()
    }
}

impl Link {
    /// Goes on with opening the link.
    fn connect(
        &mut self,
        now: Instant,
        connect: impl Fn(SocketAddr) -> io::Result<Stream>,
    ) -> io::Result<()> {
        let next = match std::mem::replace(&mut self.state, State::Idle) {
            open @ State::Open(_) => Ok(open),
            State::Broken(error) => return Err(error),
            _ if now >= self.until => return Err(io::Error::other("it doesn't answer")),
            State::LooksUp(lookup) => match lookup.wait(Duration::ZERO) {
                None => Ok(State::LooksUp(lookup)),
                Some(found) => {
                    self.untried = found?.into_iter().rev().collect();
                    Ok(State::Idle)
                }
            },
            State::Idle => {
                connect(self.untried.pop().expect("an address is left")).map(State::Connecting)
            }
            State::Connecting(mut stream) => stream.connect().map(|is_open| {
                if !is_open {
                    return State::Connecting(stream);
                }
                notice_silence(&mut stream);
                stream.queue(&std::mem::take(&mut self.greeting));
                State::Open(stream)
            }),
        };
        self.state = next
            .or_else(|error| if self.untried.is_empty() { Err(error) } else { Ok(State::Idle) })?;
        Ok(())
    }

    fn read(&mut self, buffer: &mut [u8], mut take: impl FnMut(&[u8])) -> io::Result<()> {
        let State::Open(stream) = &mut self.state else { return Ok(()) };
        stream.flush()?;
        for _ in 0..READ_AT_ONCE / buffer.len() {
            match stream.read(buffer)? {
                None => break,
                Some(0) => return Err(io::Error::other("it has closed the connection")),
                Some(length) => take(&buffer[..length]),
            }
        }
        Ok(())
    }
}
