//! Ports on which a node accepts connections.

use crate::error::{Cause, Error};
use crate::logging::warn;
use crate::shortage::lacks_descriptors;
use labrpc::Instant;
use mio::net::{TcpListener, TcpStream};
use mio::{Interest, Poll, Registry, Token};
use std::io;
use std::net::SocketAddr;
use std::time::Duration;

/// How long a connection may be idle before the system asks whether the other side is still there.
#[cfg(target_os = "linux")]
const IDLE_LIMIT: Duration = Duration::from_secs(60);

/// How many connections can wait at a port, if the system allows it. With mio's 128, the further
/// clients of a burst would try again only after a second.
#[cfg(unix)]
const BACKLOG: i32 = 4096;

/// The pause after an error, for example because the process has too many open files.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// An error is logged again only after this much time without errors.
const WARNING_PAUSE: Duration = Duration::from_secs(60);

/// Lets the system check whether the other side of an idle connection is still there. Otherwise
/// connections of crashed machines would stay open, until there is no room for new ones.
#[cfg(unix)]
fn notice_loss(socket: &TcpStream) -> rustix::io::Result<()> {
    use rustix::net::sockopt;
    sockopt::set_socket_keepalive(socket, true)?;
    #[cfg(target_os = "linux")]
    {
        sockopt::set_tcp_keepidle(socket, IDLE_LIMIT)?;
        sockopt::set_tcp_keepintvl(socket, IDLE_LIMIT / 4)?;
        sockopt::set_tcp_keepcnt(socket, 4)?;
    }
    Ok(())
}

fn cannot_listen(address: SocketAddr, error: &io::Error) -> Error {
    let hint = match error.kind() {
        io::ErrorKind::AddrInUse => ": another program, perhaps an earlier server, uses it",
        io::ErrorKind::AddrNotAvailable => ": it is not an address of this machine",
        _ => "",
    };
    let is_in_use = error.kind() == io::ErrorKind::AddrInUse;
    let error = Error::from(format!("can't listen on {address}: {error}{hint}"));
    if is_in_use { error.because(Cause::AddressInUse) } else { error }
}

/// Checks that a port could be opened now.
pub(crate) fn check_free(address: SocketAddr) -> Result<(), Error> {
    bind(address).map_err(|error| cannot_listen(address, &error))
}

/// Doesn't listen, because a client that waits for the server would connect.
#[cfg(unix)]
fn bind(address: SocketAddr) -> io::Result<()> {
    use rustix::net::{self, AddressFamily, SocketType};
    let family = if address.is_ipv4() { AddressFamily::INET } else { AddressFamily::INET6 };
    let socket = net::socket(family, SocketType::STREAM, None)?;
    net::sockopt::set_socket_reuseaddr(&socket, true)?;
    Ok(net::bind(&socket, &address)?)
}

#[cfg(not(unix))]
fn bind(address: SocketAddr) -> io::Result<()> {
    TcpListener::bind(address).map(drop)
}

/// The ports on which a node accepts other servers, or clients.
pub(crate) struct Listeners {
    sockets: Vec<TcpListener>,
    /// The ports that have got no descriptor yet.
    delayed: Vec<SocketAddr>,
    token: Token,
    /// What connects to these ports, for the log.
    what: &'static str,
    /// When to accept the connections that still wait, as after an error. The system reports each
    /// only once.
    pub retry_at: Option<Instant>,
    /// Until then, errors are not logged: see [`WARNING_PAUSE`].
    next_warning: Instant,
}

impl Listeners {
    pub(crate) fn new(token: Token, what: &'static str) -> Self {
        Self {
            sockets: Vec::new(),
            delayed: Vec::new(),
            token,
            what,
            retry_at: None,
            next_warning: Instant::ZERO,
        }
    }

    /// Opens a port.
    pub(crate) fn open(&mut self, poll: &Poll, address: SocketAddr) -> Result<(), Error> {
        self.listen(poll.registry(), address).map_err(|error| cannot_listen(address, &error))
    }

    /// Opens a port whose events go to this registry. If the process has no free descriptor, leaves
    /// that to [`open_delayed`](Self::open_delayed).
    pub(crate) fn open_soon(
        &mut self,
        registry: &Registry,
        address: SocketAddr,
    ) -> Result<(), Error> {
        match self.listen(registry, address) {
            Err(error) if lacks_descriptors(&error) => {
                warn!("{}. This server tries again", cannot_listen(address, &error));
                self.delayed.push(address);
                self.retry_at = Some(Instant::ZERO);
                Ok(())
            }
            result => result.map_err(|error| cannot_listen(address, &error)),
        }
    }

    /// Tries again to open ports. Call this before [`accept`](Self::accept).
    pub(crate) fn open_delayed(&mut self, registry: &Registry, now: Instant) {
        for address in std::mem::take(&mut self.delayed) {
            if let Err(error) = self.listen(registry, address) {
                if !lacks_descriptors(&error) && now >= self.next_warning {
                    warn!("{}", cannot_listen(address, &error));
                    self.next_warning = now + WARNING_PAUSE;
                }
                self.delayed.push(address);
            }
        }
    }

    fn listen(&mut self, registry: &Registry, address: SocketAddr) -> io::Result<()> {
        let mut socket = TcpListener::bind(address)?;
        #[cfg(unix)]
        rustix::net::listen(&socket, BACKLOG)?;
        registry.register(&mut socket, self.token, Interest::READABLE)?;
        self.sockets.push(socket);
        Ok(())
    }

    /// Opens those of several ports that no other program uses, and logs the others.
    pub(crate) fn open_if_free(&mut self, poll: &Poll, addresses: &[SocketAddr]) {
        for address in addresses {
            if let Err(why) = self.open_soon(poll.registry(), *address) {
                warn!("{why}");
            }
        }
    }

    /// Closes all ports.
    pub(crate) fn close(&mut self) {
        *self = Self::new(self.token, self.what);
    }

    /// Returns whether to [`accept`](Self::accept) now without an event.
    pub(crate) fn is_due(&self, now: Instant) -> bool {
        self.retry_at.is_some_and(|at| at <= now)
    }

    /// Accepts the next connection that waits, if there is one. Also returns the address of the
    /// other side, which a socket forgets at a reset.
    pub(crate) fn accept(&mut self, now: Instant) -> Option<(TcpStream, SocketAddr)> {
        self.retry_at = if self.delayed.is_empty() { None } else { Some(now + RETRY_PAUSE) };
        for socket in &self.sockets {
            match accept(socket) {
                Ok(accepted) => return Some(accepted),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => {
                    if now >= self.next_warning {
                        warn!("can't accept a connection from a {}: {error}", self.what);
                    }
                    self.next_warning = now + WARNING_PAUSE;
                    self.retry_at = Some(now + RETRY_PAUSE);
                }
            }
        }
        None
    }
}

fn accept(listener: &TcpListener) -> io::Result<(TcpStream, SocketAddr)> {
    loop {
        match listener.accept() {
            Ok((socket, address)) => {
                let _ = socket.set_nodelay(true);
                #[cfg(unix)]
                let _ = notice_loss(&socket);
                return Ok((socket, address));
            }
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(error) => return Err(error),
        }
    }
}
