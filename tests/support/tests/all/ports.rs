//! No two tests get the same port.

#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "the ports are real")]

use std::collections::BTreeSet;
use std::net::TcpListener;
use support::ports::{Block, SERVER_PORT_OFFSET, free_addresses, free_port, is_free};

/// Blocks share no memory, so a separate block stands for another process.
#[test]
fn threads_and_blocks_get_different_ports() {
    let (_block, first) = Block::reserve(30).unwrap();
    let mut ports: BTreeSet<u16> = (first..first + 30).collect();
    for thread in [(); 8].map(|()| std::thread::spawn(|| free_addresses(30))) {
        for address in thread.join().unwrap() {
            assert!(ports.insert(address.port()), "{address}");
        }
    }
}

#[test]
fn a_port_is_not_free_if_its_port_for_servers_is_in_use() {
    let port = free_port();
    let _other = TcpListener::bind(("127.0.0.1", port + SERVER_PORT_OFFSET)).unwrap();
    assert!(!is_free(port));
}
