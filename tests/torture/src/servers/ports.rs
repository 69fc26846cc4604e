//! The ports of the servers.

use std::net::{Ipv4Addr, TcpListener};

/// Ports for clients. Those for servers are higher by 10000. Linux gives none of them to outgoing
/// connections, which could otherwise take the port of a server that is down.
const PORTS: std::ops::Range<u16> = 20_000..22_700;
pub const SERVER_PORT_OFFSET: u16 = 10_000;

/// A cluster takes this many ports. The first is only a lock.
const PORTS_EACH: u16 = 10;

/// Finds free ports. Returns a lock on them, and the port before the first server's.
pub fn reserve_ports(count: u16) -> Result<(TcpListener, u16), String> {
    let listen = |port: u16| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok();
    let groups = (PORTS.end - PORTS.start) / PORTS_EACH;
    // Runs that start at the same time begin to search at different places.
    let begin = (std::process::id() % u32::from(groups)) as u16;
    let found = (0..groups).find_map(|group| {
        let first = PORTS.start + (begin + group) % groups * PORTS_EACH;
        let lock = listen(first)?;
        let mut all = (1..=count).flat_map(|it| [first + it, first + it + SERVER_PORT_OFFSET]);
        all.all(|port| listen(port).is_some()).then_some((lock, first))
    });
    found.ok_or_else(|| {
        format!("no {count} ports in a row are free between {} and {}", PORTS.start, PORTS.end)
    })
}
