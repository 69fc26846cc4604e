//! Servers that catch up while clients write. The simulator tests the rules on slow links: see
//! `parts/catch_up.rs` in the tests of `kvraft`.

use crate::machine::{Machine, stop, wait_for};
use crate::program::replay;
use std::path::Path;

/// The snapshot is so large that the server requests several parts at a time.
#[test]
fn a_server_logs_its_progress_and_the_run_can_be_repeated() {
    let machine = Machine::new();
    let more = ["--log-limit", "65536", "--part-bytes", "30000", "--record"];
    let [first, second, third] = [1, 2, 3].map(|id| machine.start(id, &more));
    let (mut client, value) = (machine.client(1), "x".repeat(20_000));
    assert!(wait_for(60, || machine.log(3).contains(" leads")), "{}", machine.log(3));
    stop(third);
    let mut write = |key: u32| client.ask(&format!("SET {} {value}", key % 100)) == "OK";
    for key in 0..300 {
        assert!(wait_for(60, || write(key)));
    }

    let third = machine.start(3, &more);
    let has_ended = || write(0) && machine.log(3).contains("the catch-up has ended");
    assert!(wait_for(60, has_ended), "{}", machine.log(3));
    let log = machine.log(3);
    assert!(log.contains("catches up, and fetches a snapshot from server "), "{log}");
    assert!(log.contains(" MB done, ") && log.contains(" MB left; "), "{log}");

    for server in [first, second, third] {
        stop(server);
    }
    for (id, recording) in [(1, "recording-1"), (2, "recording-1"), (3, "recording-2")] {
        let (_, difference) = replay(&Path::new(&machine.path(id)).join(recording));
        assert_eq!(difference, None, "server {id}");
    }
}
