//! A cluster of 0.4.0 with all types of collections, whose server 3 was replaced by server 4.

use super::{MEMBERS_SAMPLE, hex, reserve, start_restored, unpack};
use crate::groups::expect_soon;
use crate::machine::{Client, start_from, stop, wait_for};
use ring::digest::{SHA256, digest};
use std::fs;
use std::path::Path;
use support::ports::free_port;

const SAMPLE: &str = "collections-0.4.0.tar.xz";

fn check_contents(folder: &Path, port: u16) {
    expect_soon(port, "DBSIZE", "12");
    let mut client = Client::new(port);
    for line in fs::read_to_string(folder.join("expected.txt")).unwrap().lines() {
        let (command, expected) = line.split_once(" => ").unwrap();
        let mut answer = client.ask(command);
        if command.starts_with("HGETALL") {
            let words: Vec<&str> = answer.split(' ').collect();
            let mut pairs: Vec<&[&str]> = words.chunks(2).collect();
            pairs.sort_unstable();
            answer = pairs.concat().join(" ");
        }
        let found = hex(digest(&SHA256, answer.as_bytes()).as_ref());
        assert_eq!(found, expected, "{command} is answered with {answer:.200}");
    }
    for key in ["saved:hash", "logged:hash"] {
        let seconds: i64 = client.ask(&format!("TTL {key}")).parse().unwrap();
        assert!((999_000..=1_000_000).contains(&seconds), "{key} expires in {seconds} s");
    }
}

#[test]
fn collections_and_a_replaced_server() {
    let folder = unpack(SAMPLE);
    let _lock = reserve(MEMBERS_SAMPLE);
    let port = |id: u16| MEMBERS_SAMPLE.start + id - 1;
    let [first, second, added] = ["1", "2", "4"].map(|id| start_from(&folder.path().join(id), &[]));
    check_contents(folder.path(), port(4));

    // A quorum needs server 4 from here on.
    stop(first);
    let mut client = Client::new(port(4));
    assert!(wait_for(60, || client.ask("HMSET saved:hash new 1") == "OK"));
    expect_soon(port(2), "HLEN saved:hash", "3001");
    stop(second);
    stop(added);
}

#[test]
fn backups_with_collections() {
    let folder = unpack(SAMPLE);
    let port = free_port();
    let servers = start_restored(&folder.path().join("types.backup"), &[port]);
    check_contents(folder.path(), port);
    servers.into_iter().for_each(stop);
}
