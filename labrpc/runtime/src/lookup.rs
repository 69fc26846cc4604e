//! Looks up host names, and compares them.

use std::io::{self, ErrorKind};
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread::Builder;
use std::time::Duration;

/// A host name that is looked up in a thread, because the resolver of the system may hang for
/// minutes.
#[derive(Debug)]
pub struct Lookup(Receiver<io::Result<Vec<SocketAddr>>>);

impl Lookup {
    /// Starts to look up a host and port, such as `db1:7001`.
    pub fn start(name: &str) -> Self {
        let (send, found) = mpsc::channel();
        let name = name.to_string();
        // If there is no thread, `wait` returns an error.
        let _ = Builder::new().name("lookup".into()).spawn(move || {
            // The result may not matter any more.
            let _ = send.send(name.to_socket_addrs().map(Iterator::collect));
        });
        Self(found)
    }

    /// Returns the addresses, at least one. Returns `None` if the system needs longer than `limit`.
    /// After another result, call this no more.
    pub fn wait(&self, limit: Duration) -> Option<io::Result<Vec<SocketAddr>>> {
        match self.0.recv_timeout(limit) {
            Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => Some(Err(io::Error::other("no thread"))),
            Ok(Ok(found)) if found.is_empty() => Some(Err(ErrorKind::NotFound.into())),
            Ok(result) => Some(result),
        }
    }
}

/// Returns a host name in the form in which names are compared: in lower case, and without a dot at
/// its end.
pub fn plain_host(host: &str) -> String {
    host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase()
}

/// Returns whether two lists have the same hosts and ports, in the same order.
pub(crate) fn are_same_servers(a: &[impl AsRef<str>], b: &[String]) -> bool {
    fn plain(server: &str) -> (String, &str) {
        let (host, port) = server.rsplit_once(':').unwrap_or((server, ""));
        (plain_host(host), port)
    }
    a.iter().map(|it| plain(it.as_ref())).eq(b.iter().map(|it| plain(it)))
}
