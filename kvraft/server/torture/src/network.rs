//! The network between the servers: a proxy that can cut each direction, or slow it down.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

/// A slow link carries this many bytes at a time.
const PIECE: usize = 16 << 10;

/// A link with a limited speed makes up for pauses of this length, because a thread sleeps longer
/// than it asks for.
const BURST: Duration = Duration::from_millis(20);

/// Lets bytes pass at a steady rate.
pub(crate) struct Pacer {
    bytes_per_second: u64,
    /// When all bytes so far have passed.
    free_at: Instant,
}

impl Pacer {
    pub(crate) fn new(bytes_per_second: u64) -> Self {
        Self { bytes_per_second, free_at: Instant::now() }
    }

    /// Returns how long these bytes must wait.
    pub(crate) fn add(&mut self, bytes: usize) -> Duration {
        let now = Instant::now();
        let time = Duration::from_secs_f64(bytes as f64 / self.bytes_per_second as f64);
        self.free_at = self.free_at.max(now.checked_sub(BURST).unwrap_or(now)) + time;
        self.free_at.saturating_duration_since(now)
    }
}

/// The state of a link.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LinkState {
    Open,
    /// Nothing arrives until the link is open again. Like TCP, it then delivers what was sent
    /// meanwhile, unless the connection is closed.
    Cut,
    /// Requests arrive, but for answers the link is cut.
    Unanswered,
    /// Each piece takes this many milliseconds.
    Slow(u32),
}

/// The way from one server to another. A server sends all its messages on the connections that it
/// opened itself.
struct Link {
    to: SocketAddr,
    state: Mutex<LinkState>,
    /// Limits the speed in every state.
    pacer: Mutex<Option<Pacer>>,
    sockets: Mutex<Vec<Weak<TcpStream>>>,
}

impl Link {
    /// Starts a link from a port of this machine, or from any if that is 0. Returns it with its address.
    fn start(port: u16, to: SocketAddr) -> io::Result<(SocketAddr, Arc<Self>)> {
        // Linux gives no outgoing connection this port while the listener is there.
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))?;
        let address = listener.local_addr()?;
        let state = Mutex::new(LinkState::Open);
        let link = Arc::new(Self { to, state, pacer: Mutex::default(), sockets: Mutex::default() });
        let running = Arc::clone(&link);
        thread::spawn(move || running.run(&listener));
        Ok((address, link))
    }

    fn set(&self, state: LinkState) {
        *self.state.lock().unwrap_or_else(PoisonError::into_inner) = state;
    }

    /// Waits as long as a piece needs.
    fn delay(&self, is_answer: bool) {
        loop {
            let state = *self.state.lock().unwrap_or_else(PoisonError::into_inner);
            match state {
                LinkState::Open => return,
                LinkState::Unanswered if !is_answer => return,
                LinkState::Cut | LinkState::Unanswered => sleep(Duration::from_millis(5)),
                LinkState::Slow(delay) => return sleep(Duration::from_millis(delay.into())),
            }
        }
    }

    fn time_for(&self, bytes: usize) -> Duration {
        let mut pacer = self.pacer.lock().unwrap_or_else(PoisonError::into_inner);
        pacer.as_mut().map_or(Duration::ZERO, |pacer| pacer.add(bytes))
    }

    /// Accepts connections for ever.
    fn run(self: &Arc<Self>, listener: &TcpListener) {
        for socket in listener.incoming().flatten() {
            self.delay(false);
            let Ok(other) = TcpStream::connect(self.to) else { continue };
            let [socket, other] = [socket, other].map(|socket| {
                let _ = socket.set_nodelay(true);
                Arc::new(socket)
            });
            let mut sockets = self.sockets.lock().unwrap_or_else(PoisonError::into_inner);
            sockets.retain(|socket| socket.strong_count() > 0);
            sockets.extend([&socket, &other].map(Arc::downgrade));
            let requests = (Arc::clone(&socket), Arc::clone(&other), false);
            for (from, to, is_answer) in [requests, (other, socket, true)] {
                let link = Arc::clone(self);
                thread::spawn(move || {
                    let _ = link.forward(&from, &to, is_answer);
                    let _ = from.shutdown(Shutdown::Both);
                    let _ = to.shutdown(Shutdown::Both);
                });
            }
        }
    }

    fn forward(&self, mut from: &TcpStream, mut to: &TcpStream, is_answer: bool) -> io::Result<()> {
        let mut piece = vec![0; PIECE];
        loop {
            let length = from.read(&mut piece);
            // While a link is cut, the end of a connection doesn't arrive either.
            self.delay(is_answer);
            match length? {
                0 => return Ok(()),
                length => {
                    sleep(self.time_for(length));
                    to.write_all(&piece[..length])?;
                }
            }
        }
    }
}

/// All links to the servers of a group.
pub(crate) struct Network {
    /// By sender and receiver, with the address that the sender uses.
    links: Vec<Vec<(SocketAddr, Arc<Link>)>>,
    /// The links by which other groups reach each server. They all use the same address, so they share its link.
    entrances: Vec<(SocketAddr, Arc<Link>)>,
}

impl Network {
    /// Starts a proxy for servers with these addresses.
    pub(crate) fn new(servers: &[SocketAddr]) -> io::Result<Self> {
        let link = |&to| Link::start(0, to);
        let links = servers.iter().map(|_| servers.iter().map(link).collect());
        Ok(Self { links: links.collect::<io::Result<_>>()?, entrances: Vec::new() })
    }

    /// Adds the link by which other groups reach the next server: from `port` to its address for clients.
    pub(crate) fn add_entrance(&mut self, port: u16, to: SocketAddr) -> io::Result<()> {
        self.entrances.push(Link::start(port, to)?);
        Ok(())
    }

    /// Returns the address at which other groups reach a server, if it has an entrance.
    pub(crate) fn entrance(&self, server: usize) -> Option<SocketAddr> {
        self.entrances.get(server).map(|(address, _)| *address)
    }

    /// Returns the addresses at which a server reaches the others.
    pub(crate) fn addresses(&self, server: usize) -> impl Iterator<Item = SocketAddr> {
        self.links[server].iter().map(|(address, _)| *address)
    }

    /// Gives each link the state that `state` returns for its sender and receiver.
    pub(crate) fn set(&self, mut state: impl FnMut(usize, usize) -> LinkState) {
        for (from, links) in self.links.iter().enumerate() {
            for (to, (_, link)) in links.iter().enumerate() {
                link.set(state(from, to));
            }
        }
    }

    /// Limits the speed of each link between two servers for the rest of the run.
    pub(crate) fn limit_speed(&self, bytes_per_second: u64) {
        for (_, link) in self.links.iter().flatten() {
            let pacer = Some(Pacer::new(bytes_per_second));
            *link.pacer.lock().unwrap_or_else(PoisonError::into_inner) = pacer;
        }
    }

    /// Gives each entrance the state that `state` returns for its server.
    pub(crate) fn set_entrances(&self, state: impl Fn(usize) -> LinkState) {
        for (server, (_, link)) in self.entrances.iter().enumerate() {
            link.set(state(server));
        }
    }

    /// Closes all connections.
    pub(crate) fn disconnect(&self) {
        for (_, link) in self.links.iter().flatten().chain(&self.entrances) {
            let mut sockets = link.sockets.lock().unwrap_or_else(PoisonError::into_inner);
            for socket in sockets.drain(..).filter_map(|socket| socket.upgrade()) {
                let _ = socket.shutdown(Shutdown::Both);
            }
        }
    }
}
