//! Outgoing connections, real or simulated.

use labrpc::Instant;
use runtime::Links;

/// Takes the bytes that have arrived at a link, or why it has ended.
type Take<'a> = &'a mut dyn FnMut(usize, Result<&[u8], String>);

/// Connections to servers, with the functions of [`Links`]. A simulator has its own.
pub trait Sockets {
    fn open(&mut self, now: Instant, address: &str, greeting: Vec<u8>) -> usize;
    fn close(&mut self, link: usize);
    fn send(&mut self, link: usize, bytes: &[u8]);
    fn unsent(&self, link: usize) -> usize;
    fn read(&mut self, now: Instant, take: Take<'_>);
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
