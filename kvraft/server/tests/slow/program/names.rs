//! Servers with host names.

use super::*;
use std::net::ToSocketAddrs;

#[test]
fn servers_may_spell_a_host_name_differently() {
    let machine = Machine::new();
    let port = machine.port(1);
    let start =
        |id, host| machine.start_after(":", id, &format!("{host}:{port},{host}:{}", port + 1), &[]);
    for [first, second] in [["localhost", "LOCALHOST"], ["LocalHost", "localhost"]] {
        let servers = [start(1, first), start(2, second)];
        let is_stored = || exchange(connect(port), "SET a 1\r\n", 5).unwrap() == b"+OK\r\n";
        assert!((0..20).any(|_| is_stored()));
        servers.into_iter().for_each(stop);
    }
}

/// For example, its machine was removed from the network with its name.
#[test]
fn a_cluster_goes_on_although_a_host_name_is_gone() {
    let machine = Machine::new();
    let port = machine.port(1);
    let peers =
        |third: &str| format!("localhost:{port},localhost:{},{third}:{}", port + 1, port + 2);
    let start = |id, third| machine.start_after(":", id, &peers(third), &[]);
    let servers = [1, 2, 3].map(|id| start(id, "localhost"));
    converse(connect(port), "SET a 1\r\n", "+OK\r\n");
    servers.into_iter().for_each(stop);

    let name = |host: &str| format!("{host}:{}", port + 10_002);
    for file in [1, 2, 3].map(|id| machine.path(id) + "/cluster") {
        let text = fs::read_to_string(&file).unwrap();
        assert!(text.contains(&name("localhost")), "{text}");
        fs::write(file, text.replace(&name("localhost"), &name("gone.invalid"))).unwrap();
    }
    let servers = [1, 2].map(|id| start(id, "gone.invalid"));
    converse(connect(port), "APPEND a 2\r\n", ":2\r\n");
    let named = format!("localhost:{port}, localhost:{}", port + 1);
    let status = deadline::output(program().args(["status", &named]));
    let table = String::from_utf8_lossy(&status.stdout);
    assert!(status.status.success() && table.contains("leader"), "{status:?}");
    // `localhost` can also be `::1`.
    for address in ("localhost", port).to_socket_addrs().unwrap() {
        if TcpListener::bind((address.ip(), 0)).is_ok() {
            let client = deadline::socket(TcpStream::connect(address).unwrap());
            converse(client, "GET a\r\n", "$2\r\n12\r\n");
        }
    }
    servers.into_iter().for_each(stop);
    let (log, gone) = (machine.log(1), name("gone.invalid"));
    assert!(log.contains(&format!("no connection to server 3 at {gone}: ")), "{log}");
}
