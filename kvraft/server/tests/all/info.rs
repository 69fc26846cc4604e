//! The lines of `INFO` that tools for Redis read.

use crate::{answers::show, frontend::start};
use allocation_counter::measure;
use labrpc::NodeId;
use runtime::{Frontend, Status};
use std::collections::BTreeSet;
use std::time::Duration;

/// Lines that are the same in Redis with one key.
pub const LINES: &[&str] = &[
    "redis_mode:standalone",
    "maxmemory_policy:noeviction",
    "loading:0",
    "role:master",
    "connected_slaves:0",
    "cluster_enabled:0",
    "db0:keys=1,expires=0,avg_ttl=0",
];

#[test]
fn tools_for_redis_find_their_lines() {
    let id = NodeId::new(0);
    let (mut world, mut frontend) = start(&[id]);
    world.run_for(Duration::from_secs(2)); // it becomes the leader
    let mut ask = |command: &str| {
        frontend.receive(0, format!("{command}\r\n").as_bytes());
        for _ in 0..2 {
            world
                .poke(id, |gateway, cx| frontend.advance(gateway, cx, &Status::default()))
                .unwrap();
            world.run_for(Duration::from_secs(1));
        }
        show(&std::mem::take(frontend.next_output().unwrap().bytes)).concat()
    };
    assert!(
        ask("INFO keyspace").ends_with("# Keyspace\\r\\n\\r\\n\""),
        "tools divide by the number of keys"
    );
    ask("SET a 1");
    let info = ask("INFO ALL keyspace");
    let lines: Vec<&str> = info.split("\\r\\n").collect();
    for line in LINES.iter().chain(&["total_commands_processed:0", "master_repl_offset:1"]) {
        assert!(lines.contains(line), "{line} is missing in {info}");
    }
    let version = concat!("kvraft_version:", env!("CARGO_PKG_VERSION"));
    assert!(lines.contains(&version), "the package `kvraft-host` needs this version too");
    let mut names = BTreeSet::new();
    for (name, _) in lines.iter().filter_map(|line| line.split_once(':')) {
        assert!(names.insert(name), "{name} is there twice, which redis_exporter can't read");
    }
    assert!(ask("INFO REPLICATION").contains("role:master"));
}

/// A client can send thousands of these commands at a time, and the server does nothing else meanwhile.
#[test]
fn info_makes_only_what_the_client_wants() {
    let id = NodeId::new(0);
    let (mut world, mut frontend) = start(&[id]);
    let mut cost = |section: &str| {
        frontend.receive(0, format!("INFO {section}\r\n").repeat(1000).as_bytes());
        world
            .poke(id, |gateway, cx| measure(|| frontend.advance(gateway, cx, &Status::default())))
            .unwrap()
    };
    cost(""); // also makes the metrics
    let unknown = cost("x").count_total;
    assert!(unknown < 20_000, "{unknown} allocations");
    // It would be 1,200 bytes more for each command if each asked the system.
    let memory = cost("memory").bytes_total;
    assert!(memory < 2_900_000, "{memory} bytes");
}
