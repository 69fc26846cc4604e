//! Serves a server's figures and its health to monitoring: `GET /metrics`, in the text format of
//! Prometheus, and `GET /health`.
//!
//! Each connection has a thread of its own, so it never delays clients. For the figures, it reads a
//! text that the server [publishes](Published) once a second.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "monitoring reaches a real server beside the state machines"
)]

mod http;
mod pages;
pub(crate) mod ports;

pub(crate) use pages::Pages;
pub use pages::{Published, end_metrics, latest_metrics};

use crate::log_target::LOG;
use http::answer;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr, TcpListener, TcpStream};
use std::sync::{Arc, Weak};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// How long a client may take to send its request.
const REQUEST_LIMIT: Duration = Duration::from_secs(3);

/// How long a connection may take in all.
const LIMIT: Duration = Duration::from_secs(10);

/// How many bytes are read after the answer.
const MAX_IGNORED: u64 = 16 << 20;

/// The number of connections at a time. Others wait, because the server needs open files for its
/// journal.
const MAX_CONNECTIONS: usize = 16;

/// How long each client has for its request while others wait. Otherwise, clients that send nothing
/// could keep out the others.
const MIN_TIME: Duration = Duration::from_millis(250);

/// Answers requests at an address until it is dropped.
pub(crate) struct Monitoring {
    address: SocketAddr,
    figures: Published,
    thread: JoinHandle<()>,
}

impl Monitoring {
    /// Begins to answer.
    ///
    /// # Errors
    /// If the address is taken, or isn't one of this machine.
    pub(crate) fn start(address: SocketAddr, pages: Pages) -> io::Result<Self> {
        let listener = TcpListener::bind(address)?;
        let address = listener.local_addr()?;
        let figures = pages.figures.clone();
        let thread = thread::Builder::new().name("metrics".into());
        let thread = thread.spawn(move || accept(&listener, &Arc::new(pages)))?;
        Ok(Self { address, figures, thread })
    }
}

impl Drop for Monitoring {
    fn drop(&mut self) {
        *self.figures.lock() = None;
        // The thread waits for a connection, and closes the port when it ends.
        let mut address = self.address;
        match address.ip() {
            IpAddr::V4(Ipv4Addr::UNSPECIFIED) => address.set_ip(Ipv4Addr::LOCALHOST.into()),
            IpAddr::V6(Ipv6Addr::UNSPECIFIED) => address.set_ip(Ipv6Addr::LOCALHOST.into()),
            _ => {}
        }
        let _ = TcpStream::connect_timeout(&address, Duration::from_secs(1));
        for _ in 0..100 {
            if self.thread.is_finished() {
                return;
            }
            thread::sleep(Duration::from_millis(10));
        }
    }
}

/// Accepts connections until the server has ended.
fn accept(listener: &TcpListener, pages: &Arc<Pages>) {
    let mut open = Vec::new();
    for socket in listener.incoming() {
        if pages.figures.lock().is_none() {
            return;
        }
        match socket {
            Ok(socket) => {
                wait_for_capacity(&mut open);
                let socket = Arc::new(socket);
                open.push((Arc::downgrade(&socket), Instant::now()));
                let pages = Arc::clone(pages);
                // Errors are ignored, because they affect only this client.
                let _ = thread::Builder::new()
                    .name("metrics".into())
                    .spawn(move || drop(serve(socket, &pages)));
            }
            Err(error) => {
                log::warn!(target: LOG, "can't accept a connection for metrics: {error}");
                thread::sleep(Duration::from_secs(1));
            }
        }
    }
}

/// Waits until there are fewer than [`MAX_CONNECTIONS`].
fn wait_for_capacity(open: &mut Vec<(Weak<TcpStream>, Instant)>) {
    loop {
        open.retain(|(socket, _)| socket.strong_count() > 0);
        if open.len() < MAX_CONNECTIONS {
            return;
        }
        let late = open.iter().filter(|(_, since)| since.elapsed() >= MIN_TIME);
        for socket in late.filter_map(|(socket, _)| socket.upgrade()) {
            // What the client has sent can still be read, and is answered.
            let _ = socket.shutdown(Shutdown::Read);
        }
        thread::sleep(Duration::from_millis(1));
    }
}

fn serve(socket: Arc<TcpStream>, pages: &Pages) -> io::Result<()> {
    /// The first byte of a TLS connection.
    const HANDSHAKE: u8 = 22;

    let mut client = Client { socket, since: Instant::now() };
    let mut first = [0];
    client.limit_reading()?;
    client.socket.peek(&mut first)?;
    match &pages.certificates {
        Some(certificates) if first == [HANDSHAKE] => {
            answer(&mut certificates.serve_client(&mut client)?, pages, true)?;
        }
        _ => answer(&mut client, pages, false)?,
    }
    // To close a connection with unread input, such as a body, would reset it, and the client could
    // lose the answer.
    client.socket.shutdown(Shutdown::Write)?;
    client.since = Instant::now();
    io::copy(&mut client.take(MAX_IGNORED), &mut io::sink()).map(drop)
}

/// A connection with a time limit.
struct Client {
    socket: Arc<TcpStream>,
    since: Instant,
}

impl Client {
    fn left(&self, limit: Duration) -> io::Result<Option<Duration>> {
        let left = limit.saturating_sub(self.since.elapsed());
        if left.is_zero() { Err(ErrorKind::TimedOut.into()) } else { Ok(Some(left)) }
    }

    fn limit_reading(&self) -> io::Result<()> {
        self.socket.set_read_timeout(self.left(REQUEST_LIMIT)?)
    }
}

impl Read for Client {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.limit_reading()?;
        (&*self.socket).read(buffer)
    }
}

impl Write for Client {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.socket.set_write_timeout(self.left(LIMIT)?)?;
        (&*self.socket).write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
