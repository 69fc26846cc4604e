//! Outgoing connections, real or simulated.

use labrpc::Instant;
use runtime::Links;

/// Takes the bytes that have arrived at a link, or why it has ended.
type Take<'a> = &'a mut dyn FnMut(usize, Result<&[u8], String>);

/// Connections to servers, with the functions of [`Links`]. A simulator has its own.
pub trait Sockets {
    /// Begins to connect, and returns the number of the link. `greeting` is sent first.
    fn open(&mut self, now: Instant, address: &str, greeting: Vec<u8>) -> usize;
    /// Closes a link.
    fn close(&mut self, link: usize);
    /// Sends bytes, or queues them.
    fn send(&mut self, link: usize, bytes: &[u8]);
    /// Returns how many bytes are queued.
    fn unsent(&self, link: usize) -> usize;
    /// Passes on the bytes that have arrived at each link, or why it has ended.
    fn read(&mut self, now: Instant, take: Take<'_>);
    /// Returns when to call [`read`](Self::read) at the latest.
    fn next_wakeup(&self, now: Instant) -> Option<Instant>;
}

impl Sockets for Links {
    fn open(&mut self, now: Instant, address: &str, greeting: Vec<u8>) -> usize {
        self.open(now, address, greeting)
    }

    fn close(&mut self, link: usize) {
        self.close(link);
    }

    fn send(&mut self, link: usize, bytes: &[u8]) {
        self.send(link, bytes);
    }

    fn unsent(&self, link: usize) -> usize {
        self.unsent(link)
    }

    fn read(&mut self, now: Instant, take: Take<'_>) {
        self.read(now, take);
    }

    fn next_wakeup(&self, now: Instant) -> Option<Instant> {
        self.next_wakeup(now)
    }
}
