//! Looks up host names, compares them, and chooses among their addresses.

use crate::shortage::{lacks_descriptors, no_thread};
use labrpc::Instant;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, ToSocketAddrs};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::thread::Builder;
use std::time::Duration;

/// After this time without an answer, a name is looked up once more.
pub(crate) const REPEAT_AFTER: Duration = Duration::from_secs(1);

/// The most lookups of one name at a time. Each has a thread.
const MAX_PENDING: usize = 16;

pub(crate) const NO_ANSWER_YET: &str = "the name server has not answered yet";

pub(crate) const OTHER_MACHINE: &str = "it is on another machine, so all servers need certificates";

/// A host name that is looked up in a thread, because the resolver of the system may hang for
/// minutes.
#[derive(Debug)]
pub struct Lookup(Receiver<io::Result<Vec<SocketAddr>>>);

impl Lookup {
    /// Starts to look up a host and port, such as `db1:7001`.
    pub fn start(name: &str) -> Self {
        let (send, found) = mpsc::channel();
        let (name, from_thread) = (name.to_string(), send.clone());
        // The result may not matter any more.
        let work = move || drop(from_thread.send(resolve(&name)));
        if let Err(error) = Builder::new().name("lookup".into()).spawn(work) {
            let _ = send.send(Err(no_thread(error)));
        }
        Self(found)
    }

    /// Returns a lookup, and the sender with which a test answers it.
    #[cfg(test)]
    pub(crate) fn mock() -> (mpsc::Sender<io::Result<Vec<SocketAddr>>>, Self) {
        let (send, found) = mpsc::channel();
        (send, Self(found))
    }

    /// Returns the addresses, at least one. Returns `None` if the system needs longer than `limit`.
    /// After another result, call this no more.
    pub fn wait(&self, limit: Duration) -> Option<io::Result<Vec<SocketAddr>>> {
        match self.0.recv_timeout(limit) {
            Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => Some(Err(io::Error::other("no answer"))),
            Ok(Ok(found)) if found.is_empty() => Some(Err(ErrorKind::NotFound.into())),
            Ok(result) => Some(result),
        }
    }
}

fn resolve(name: &str) -> io::Result<Vec<SocketAddr>> {
    // A resolver that can't open its files may say that the name is unknown.
    let explain = |error| File::open("/").err().filter(lacks_descriptors).unwrap_or(error);
    name.to_socket_addrs().map(Iterator::collect).map_err(explain)
}

/// The lookups of one name that have no answer yet, the oldest first.
///
/// One lookup must not hold up the next:
///
/// 1. A container ends, and a server looks up its name.
/// 2. The name server doesn't know it, and asks another one, which never answers.
/// 3. The container is back with a new address, but the lookup hangs for half a minute.
#[derive(Default)]
pub(crate) struct Lookups(Vec<(Instant, Lookup)>);

impl Lookups {
    /// Starts a lookup, unless a recent one may still answer.
    pub(crate) fn ask(&mut self, now: Instant, start: impl FnOnce() -> Lookup) {
        let is_due = self.0.last().is_none_or(|(began, _)| now.since(*began) >= REPEAT_AFTER);
        if is_due && self.0.len() < MAX_PENDING {
            self.0.push((now, start()));
        }
    }

    /// Returns the addresses from the latest lookup that has found some, and forgets the earlier
    /// lookups, whose results would be out of date. Otherwise returns the latest error, if any.
    pub(crate) fn take(&mut self) -> Option<io::Result<Vec<SocketAddr>>> {
        let mut failure = None;
        for at in (0..self.0.len()).rev() {
            let Some(result) = self.0[at].1.wait(Duration::ZERO) else { continue };
            if result.is_ok() {
                self.0.drain(..=at);
                return Some(result);
            }
            // An earlier lookup may still succeed.
            self.0.remove(at);
            failure.get_or_insert(result);
        }
        failure
    }
}

/// Returns the addresses that a connection may use, at least one.
pub(crate) fn reachable(
    mut found: Vec<SocketAddr>,
    allows_remote: bool,
) -> io::Result<Vec<SocketAddr>> {
    found.retain(|address| allows_remote || address.ip().is_loopback());
    if found.is_empty() { Err(io::Error::other(OTHER_MACHINE)) } else { Ok(found) }
}

/// Chooses one of the addresses of a host, if possible the one after the address that has just
/// failed.
pub(crate) fn choose(
    found: Vec<SocketAddr>,
    failed: Option<SocketAddr>,
    allows_remote: bool,
) -> io::Result<SocketAddr> {
    let found = reachable(found, allows_remote)?;
    let next = found.iter().position(|it| Some(*it) == failed).map_or(0, |at| at + 1);
    Ok(found[next % found.len()])
}

/// Returns a host name in the form in which names are compared: in lower case, and without a dot at
/// its end.
pub fn plain_host(host: &str) -> String {
    host.strip_suffix('.').unwrap_or(host).to_ascii_lowercase()
}

/// Returns whether two lists have the same hosts and ports, in the same order.
pub(crate) fn are_same_servers(a: &[impl AsRef<str>], b: &[String]) -> bool {
    a.iter().map(|it| plain_server(it.as_ref())).eq(b.iter().map(|it| plain_server(it)))
}

/// Returns the [plain host](plain_host) and the port of an address.
pub(crate) fn plain_server(server: &str) -> (String, &str) {
    let (host, port) = server.rsplit_once(':').unwrap_or((server, ""));
    (plain_host(host), port)
}

#[test]
fn a_lookup_that_hangs_does_not_hold_up_the_next() {
    let (mut lookups, mut answerers) = (Lookups::default(), Vec::new());
    for tenths in 0..1000 {
        lookups.ask(Instant::ZERO + Duration::from_millis(100 * tenths), || {
            let (send, found) = mpsc::channel();
            answerers.push(send);
            Lookup(found)
        });
        assert_eq!(answerers.len(), (1 + tenths as usize / 10).min(MAX_PENDING));
        assert!(lookups.take().is_none());
    }
    let [old, new] = ["192.0.2.1:1", "192.0.2.2:1"].map(|it| it.parse().unwrap());
    answerers[0].send(Ok(vec![old])).unwrap();
    answerers[1].send(Ok(vec![new])).unwrap();
    assert_eq!(lookups.take().unwrap().unwrap(), [new]);
    assert!(lookups.take().is_none());
}

#[test]
fn a_lookup_that_fails_does_not_discard_a_slower_one() {
    let mut lookups = Lookups::default();
    let [slow, failing] = [0, 1].map(|number| {
        let (send, lookup) = Lookup::mock();
        lookups.ask(Instant::ZERO + REPEAT_AFTER * number, || lookup);
        send
    });
    failing.send(Err(ErrorKind::TimedOut.into())).unwrap();
    assert!(lookups.take().unwrap().is_err());
    let address = "192.0.2.1:1".parse().unwrap();
    slow.send(Ok(vec![address])).unwrap();
    assert_eq!(lookups.take().unwrap().unwrap(), [address]);
}
