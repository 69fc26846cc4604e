//! `--database-limit` on real servers.

use crate::machine::{
    Client, KillOnDrop, Machine, connect, fails, run, start_new, stop, succeeds, wait_for,
};
use crate::monitoring::get;
use crate::program::replay;
use std::fs;
use std::ops::Range;

const GUIDE: &str = include_str!("../../../../docs/operate/CAPACITY.md");

/// Returns the first block of the guide in this language.
fn quoted(language: &str) -> &'static str {
    GUIDE.split(&format!("```{language}\n")).nth(1).unwrap().split("```").next().unwrap()
}

/// Connects when the server has loaded its data. Before that, it closes connections.
fn ready_client(machine: &Machine, number: u16) -> Client {
    assert!(wait_for(60, || machine.client(number).ask("DEL ready") == "0"));
    machine.client(number)
}

/// Writes keys that count 50,000 bytes each to database 1.
fn write_pages(client: &mut Client, pages: Range<u32>) {
    client.expect(&[("SELECT 1", "OK")]);
    for page in pages {
        client.expect(&[(&format!("SETRANGE page:{page:03} 49927 x"), "49928")]);
    }
}

#[test]
fn a_cache_leaves_room_for_a_queue_as_the_guide_shows() {
    let machine = Machine::new();
    let config = machine.path("server.toml");
    fs::write(&config, quoted("toml")).unwrap();
    let options = ["--config", &config, "--metrics", &machine.address(2)];
    let _server = KillOnDrop(machine.start_alone(1, &options));
    let mut client = ready_client(&machine, 1);
    write_pages(&mut client, 0..500);
    machine.client(1).expect(&[("RPUSH jobs a", "1")]);
    succeeds(&format!("status {}", machine.address(1)), quoted("text"));

    client.expect(&[("SELECT 2", "OK")]);
    for write in ["SETRANGE a 3000000 x", "SETBIT a 24000000 1"] {
        let error = client.ask(write);
        assert!(
            error.contains("database 2 would exceed its --database-limit of 2000000"),
            "{error}"
        );
    }
    let info = client.ask("INFO");
    let line =
        "database1:bytes=5000000,limit=5000000,policy=allkeys-lru,evicted_keys=400,refusals=0";
    assert!(GUIDE.contains(line));
    assert!(info.contains(line) && info.contains("evicted_keys:400"), "{info}");
    let lines = [
        "kvraft_database_keys{database=\"0\"} 1\n",
        "kvraft_database_bytes{database=\"1\"} 5000000\n",
        "kvraft_database_limit_bytes{database=\"2\"} 2000000\n",
        "kvraft_database_evicted_keys_total{database=\"1\"} 400\n",
        "kvraft_database_refusals_total{database=\"2\"} 2\n",
    ];
    for line in lines {
        assert!(
            wait_for(60, || get(connect(machine.port(2)), "/metrics").contains(line)),
            "{line}"
        );
    }
}

#[test]
fn a_restored_database_shrinks_to_a_new_limit_in_steps_and_its_recording_replays() {
    let (machine, _, server) = start_new(&[]);
    write_pages(&mut ready_client(&machine, 1), 0..20);
    succeeds(&format!("backup {} {}", machine.path("backup"), machine.address(1)), "");
    stop(server);
    succeeds(&format!("restore {} {}", machine.path("backup"), machine.path(2)), "");
    let server = machine.start_alone(2, &["--database-limit=1=200KB:allkeys-lru", "--record"]);
    let mut client = ready_client(&machine, 2);
    for (page, keys) in [(20, "14"), (21, "8"), (22, "4"), (23, "4")] {
        write_pages(&mut client, page..page + 1);
        assert_eq!(client.ask("DBSIZE"), keys);
    }
    stop(server);
    assert_eq!(replay((machine.path(2) + "/recording-1").as_ref()).1, None);
}

#[test]
fn status_tells_of_servers_with_different_limits() {
    let machine = Machine::new();
    let start = |id| KillOnDrop(machine.start(id, &[&format!("--database-limit=0={id}MB")]));
    let _servers = [1, 2, 3].map(start);
    assert!(wait_for(60, || machine.client(1).ask("SET a 1") == "OK"));
    let status = format!("status {}", machine.peers());
    assert!(wait_for(60, || run(&status).1.contains("differ in the --database-limit")));
}

#[test]
fn a_database_is_full_if_its_keys_with_a_ttl_make_too_little_room() {
    let machine = Machine::new();
    let start = |id| KillOnDrop(machine.start(id, &["--database-limit=1=520KB:volatile-lru"]));
    let _servers = [1, 2, 3].map(start);
    assert!(wait_for(60, || machine.client(1).ask("SET a 1") == "OK"));
    let follower = machine.client(1).figure("leader_id") as u16 % 3 + 1;
    let (mut client, check) =
        (ready_client(&machine, 1), format!("status --check {}", machine.address(follower)));
    write_pages(&mut client, 0..10);
    client.expect(&[("SET lock 1 EX 1000", "OK"), ("SETRANGE more 49927 x", "OOM")]);
    assert!(wait_for(60, || run(&check).1.contains("database 1 is full")));
    fails(&check, "database 1 is full");
    client.expect(&[("EXPIRE page:000 1000", "1")]);
    assert!(wait_for(60, || run(&check).0));
}

#[test]
fn invalid_limits_are_explained() {
    for (limit, why) in [
        ("5MB", "needs a database and a size"),
        ("64=5MB", "'64' is not a database from 0 to 63"),
        ("1=much", "not a number of bytes"),
        ("1=0", "would refuse all writes"),
        ("1=5MB:lfu", "no policy 'lfu'. The policies are noeviction, allkeys-lru, volatile-lru"),
        ("1=5MB,1=6MB", "names database 1 twice"),
        ("1=5GB", "raise --max-data"),
    ] {
        fails(&format!("serve --database-limit {limit}"), why);
    }
}
