//! A server of 0.6.0 with limited databases, users and a Sentinel port, which was killed.

use super::{EVICTION_SAMPLE, reserve, start_restored, unpack};
use crate::groups::expect_soon;
use crate::machine::{Client, start, stop, succeeds, wait_for};
use std::fs;
use support::ports::free_port;

const SAMPLE: &str = "eviction-0.6.0.tar.xz";

/// Checks that a database has the 10 of the 25 pages that weren't evicted.
fn check_cache(client: &mut Client, database: u8) {
    assert_eq!(client.ask(&format!("SELECT {database}")), "OK");
    assert_eq!(client.ask("DBSIZE"), "10");
    for page in 25..35 {
        assert_eq!(client.ask(&format!("GET page:{page}")), format!("{page:0900}"));
    }
}

fn check_contents(client: &mut Client) {
    for place in ["saved", "logged"] {
        assert_eq!(client.ask(&format!("LRANGE {place}:jobs 0 -1")), "d c b a 1 2 3 4 5 6 7 8");
        for (key, value) in [("rate", "3"), ("lock", "owner")] {
            assert_eq!(client.ask(&format!("GET {place}:{key}")), value);
            let seconds: i64 = client.ask(&format!("TTL {place}:{key}")).parse().unwrap();
            assert!((999_000..=1_000_000).contains(&seconds), "{place}:{key} has {seconds} s");
        }
    }
    check_cache(client, 1);
}

#[test]
fn limits_users_and_a_sentinel_port() {
    let (folder, _lock) = (unpack(SAMPLE), reserve(EVICTION_SAMPLE));
    let port = EVICTION_SAMPLE.start;
    let before = format!("cd '{}'", folder.path().display());
    let more = ["--config=server.toml", "--log-limit=65536"];
    let server =
        start(&folder.path().join("data"), &before, 1, &format!("127.0.0.1:{port}"), &more);
    // With `disconnect-when-cut-off`, a server without a leader closes its clients' connections.
    let log = || fs::read_to_string(folder.path().join("data/log")).unwrap();
    assert!(wait_for(60, || log().contains("server 1 leads")), "{}", log());
    let master = format!("127.0.0.1 {port}");
    expect_soon(port + 1, "SENTINEL GET-MASTER-ADDR-BY-NAME mymaster", &master);

    let mut client = Client::new(port);
    client.expect(&[("AUTH shop 'also only for tests'", "OK"), ("DBSIZE", "6")]);
    check_contents(&mut client);

    let page = "x".repeat(900);
    client.expect(&[
        ("FLUSHDB", "NOPERM"),
        (&format!("SET page:35 {page}"), "OK"),
        ("EXISTS page:25", "0"),
        ("DBSIZE", "10"),
        ("AUTH ops 'only for tests'", "OK"),
        ("SELECT 2", "OK"),
        (&format!("MSET a {page} b {page}"), "OK"),
        (&format!("SET c {page}"), "OOM"),
        ("SELECT 3", "OK"),
        (&format!("MSET a {page} b {page}"), "OK"),
        (&format!("SET c {page} EX 1000"), "OK"),
        (&format!("SET d {page}"), "OK"),
        ("EXISTS c", "0"),
    ]);
    stop(server);
}

#[test]
fn backups_with_a_limited_database() {
    let (folder, port) = (unpack(SAMPLE), free_port());
    let backup = folder.path().join("eviction.backup");
    let servers = start_restored(&backup, &[port]);
    expect_soon(port, "DBSIZE", "6");
    let mut client = Client::new(port);
    check_contents(&mut client);

    let backup = backup.display();
    succeeds(&format!("restore {backup} --database 1 --into 9 --cluster 127.0.0.1:{port}"), "");
    check_cache(&mut client, 9);
    servers.into_iter().for_each(stop);
}
