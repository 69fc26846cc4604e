//! No two tests get the same port.

#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "the ports are real")]

use std::collections::BTreeSet;
use std::net::TcpListener;
use support::ports::{Block, PORTS, SERVER_PORT_OFFSET, free_addresses, free_port, is_free};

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

/// These scripts may run at the same time as the tests.
#[test]
fn scripts_stay_below_the_ports_of_the_tests() {
    const MOST_PORTS_OF_A_SCRIPT: u16 = 32;
    for script in ["kvraft/server/redis/tests/compare.py", "tests/benches/queues/run"] {
        let text =
            std::fs::read_to_string(format!("{}/../../{script}", env!("CARGO_MANIFEST_DIR")))
                .unwrap();
        let (_, rest) = text.split_once(r#""--port", type=int, default="#).expect(script);
        let first: u16 = rest.split_once(',').unwrap().0.parse().unwrap();
        assert!(first + MOST_PORTS_OF_A_SCRIPT <= PORTS.start, "{script} begins at port {first}");
    }
}
