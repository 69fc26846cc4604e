//! Two groups of 0.5.0 with whole databases, which were killed while database 2 was copied.

use super::{DATABASES_SAMPLE, reserve, start_restored, unpack};
use crate::groups::expect_soon;
use crate::machine::{Client, run, start, stop, wait_for};
use support::ports::free_port;

const SAMPLE: &str = "databases-0.5.0.tar.xz";

fn check_contents(port: u16) {
    expect_soon(port, "HGET hash field", "zero");
    let mut client = Client::new(port);
    client.expect(&[
        ("SELECT 1", "OK"),
        ("ZRANGE scores 0 -1 WITHSCORES", "a 1 b 2"),
        ("STRLEN long", "9000000"),
        ("TTL lock", "999"),
        ("SELECT 2", "OK"),
        ("XRANGE events - +", "1-0 kind start"),
    ]);
    let jobs: Vec<_> = (1..=2_000).map(|it| format!("{it:01000}")).collect();
    assert!(client.ask("LRANGE jobs 0 -1") == jobs.join(" "));
}

#[test]
fn groups_in_the_middle_of_a_copy() {
    let (folder, _lock) = (unpack(SAMPLE), reserve(DATABASES_SAMPLE));
    let port = DATABASES_SAMPLE.start;
    let servers = [("1", port), ("2", port + 1)].map(|(name, port)| {
        start(&folder.path().join(name), ":", 1, &format!("127.0.0.1:{port}"), &[])
    });
    // The same wish as before, only faster.
    let hurry = format!("move --database 2 --to 2 --speed 32MB --wait --store 127.0.0.1:{port}");
    assert!(wait_for(60, || run(&hurry).0));
    check_contents(port);
    // A store that was sharded before 0.9.0 keeps its independent databases.
    Client::new(port).expect(&[("SELECT 1", "OK"), ("PUBLISH news a", "0"), ("FLUSHALL", "OK")]);
    servers.into_iter().for_each(stop);
}

#[test]
fn backups_with_whole_databases() {
    let (folder, port) = (unpack(SAMPLE), free_port());
    let servers = start_restored(&folder.path().join("databases.backup"), &[port, port + 1]);
    expect_soon(port, "HGET hash field", "zero");
    let join = format!("join 127.0.0.1:{} --store 127.0.0.1:{port} --wait", port + 1);
    assert!(wait_for(60, || run(&join).0));
    check_contents(port + 1);
    servers.into_iter().for_each(stop);
}
