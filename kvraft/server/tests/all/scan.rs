//! Several clients that scan at the same time.

use crate::server::{Node, Server};
use kvraft_redis::Shared;
use kvraft_server::Protocol;

/// Returns the cursor of an answer such as `*["7", *["a", "b"]]`.
fn cursor(answer: &str) -> &str {
    answer.split('"').nth(1).expect("a cursor")
}

#[test]
#[ignore = "long"]
fn a_slow_client_finishes_its_scan() {
    let shared = Shared::new(None, 0);
    let mut clients = [(); 2].map(|()| Server::with(&shared));
    for client in &mut clients {
        for key in 0..2_000 {
            client.ask(&format!("SET user:{key:04} x"));
        }
    }
    let [slow, fast] = &mut clients;
    let first = slow.ask("SCAN 0");
    for _ in 0..100 {
        let mut answer = fast.ask("SCAN 0");
        while cursor(&answer) != "0" {
            answer = fast.ask(&format!("SCAN {}", cursor(&answer)));
        }
    }
    let second = slow.ask(&format!("SCAN {}", cursor(&first)));
    assert!(second.ends_with("\"user:0019\"]]"), "{second}");
}

#[test]
fn keys_is_refused_if_a_server_without_types_needs_several_pages() {
    let mut server = Server::new(None);
    for key in 0..8 {
        server.ask(&format!("SET {key}{} x", "a".repeat(5_000)));
    }
    server.client.receive(format!("KEYS [27]{}*\r\n", "a".repeat(1_000)).as_bytes());
    let mut pages = 0;
    assert!(server.run(|_| pages += 1).starts_with(b"-ERR too many keys"));
    assert_eq!(pages, 1);
}

#[test]
fn clients_that_ask_at_the_same_time_all_get_a_random_key() {
    let shared = Shared::new(None, 0);
    let mut clients = [(); 2].map(|()| Server::with(&shared));
    let responses = clients.each_mut().map(|it| {
        it.ask("SET a 1\r\nRANDOMKEY");
        it.client.receive(b"RANDOMKEY\r\n");
        it.store.apply(&it.client.next_command(&Node).unwrap())
    });
    for (it, response) in clients.iter_mut().zip(responses) {
        it.client.finish(Ok(response));
    }
    assert_eq!(clients.map(|mut it| it.run(|_| ())), [b"$1\r\na\r\n"; 2]);
}
