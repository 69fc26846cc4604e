//! Finds ports that no other test gets, in this process or in another one.
//!
//! The ports are divided into blocks. A process owns a block while it listens on the block's first
//! port, so the system releases the block even if the process is killed.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

/// A server's port for other servers is higher by this than its port for clients.
pub const SERVER_PORT_OFFSET: u16 = 10_000;

/// With and without the offset, these avoid the ports in the logs of released samples, and those of
/// outgoing connections, which could take the port of a server that is down. Scripts that run
/// beside the tests use lower ports.
pub const PORTS: Range<u16> = 11_500..20_000;

/// Each block takes an open file, and macOS allows only 256 by default.
const BLOCK_SIZE: u16 = 100;

/// Ports that no other test gets until this value is dropped.
pub struct Block {
    _lock: TcpListener,
    unused: Range<u16>,
}

impl Block {
    /// Reserves a block with `count` free ports in a row. Also returns the first of these ports.
    pub fn reserve(count: u16) -> Result<(Self, u16), String> {
        let blocks = (PORTS.end - PORTS.start) / BLOCK_SIZE;
        // Servers of the previous test program may still try to connect to its ports.
        let begin = (std::process::id() % u32::from(blocks)) as u16;
        for number in (begin..blocks).chain(0..begin) {
            let start = PORTS.start + number * BLOCK_SIZE;
            let Ok(lock) = TcpListener::bind((Ipv4Addr::LOCALHOST, start)) else { continue };
            let mut block = Self { _lock: lock, unused: start + 1..start + BLOCK_SIZE };
            if let Some(first) = block.take(count) {
                return Ok((block, first));
            }
        }
        Err(format!("no {count} ports in a row are free between {} and {}", PORTS.start, PORTS.end))
    }

    fn take(&mut self, count: u16) -> Option<u16> {
        while self.unused.len() >= count.into() {
            let first = self.unused.start;
            self.unused.start += count;
            if (first..first + count).all(is_free) {
                return Some(first);
            }
        }
        None
    }
}

/// Returns whether a server can listen on a port, and on the port [`SERVER_PORT_OFFSET`] above it.
pub fn is_free(port: u16) -> bool {
    let can_bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).is_ok();
    can_bind(port) && can_bind(port + SERVER_PORT_OFFSET)
}

/// Returns the first of `count` free ports in a row. They stay reserved until this process ends.
pub fn free_ports(count: u16) -> u16 {
    static BLOCKS: Mutex<Vec<Block>> = Mutex::new(Vec::new());
    let mut blocks = BLOCKS.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(first) = blocks.last_mut().and_then(|block| block.take(count)) {
        return first;
    }
    let (block, first) = Block::reserve(count).unwrap();
    blocks.push(block);
    first
}

/// Returns the first of five [`free_ports`], which are enough for most clusters.
pub fn free_port() -> u16 {
    free_ports(5)
}

/// Returns loopback addresses with [`free_ports`].
pub fn free_addresses(count: u16) -> Vec<SocketAddr> {
    let first = free_ports(count);
    (first..first + count).map(|port| (Ipv4Addr::LOCALHOST, port).into()).collect()
}
