//! The time that passes while no server runs counts towards TTLs.

use crate::machine::{Client, start, start_new, stop, succeeds, wait_for};
use std::time::Duration;

/// Checks the first answers of a server that has the keys of the backup.
fn check_keys(mut client: Client) {
    assert_eq!(client.ask("EXISTS short"), "0");
    let left: u32 = client.ask("TTL long").parse().unwrap();
    assert!((4_000..=4_998).contains(&left), "the TTL is {left}");
}

#[test]
fn keys_end_on_time_after_an_outage_and_after_each_kind_of_restore() {
    let (machine, _, server) = start_new(&[]);
    let (file, address, restored) = (machine.path("file"), machine.address(1), machine.path("new"));
    machine.client(1).expect(&[("SET long 1 EX 5000", "OK"), ("SET short 1 EX 2", "OK")]);
    succeeds(&format!("backup {file} {address}"), "");
    stop(server);
    std::thread::sleep(Duration::from_millis(2_500));

    let server = machine.start_alone(1, &[]);
    assert!(wait_for(60, || machine.client(1).ask("EXISTS missing") == "0"));
    check_keys(machine.client(1));
    succeeds(&format!("restore {file} --cluster {address} --database 0 --into 5"), "");
    let mut client = machine.client(1);
    client.expect(&[("SELECT 5", "OK")]);
    check_keys(client);
    stop(server);

    succeeds(&format!("restore {file} {restored}"), "");
    let server = start(restored.as_ref(), ":", 1, &address, &[]);
    assert!(wait_for(60, || machine.client(1).ask("EXISTS missing") == "0"));
    check_keys(machine.client(1));
    stop(server);
}
