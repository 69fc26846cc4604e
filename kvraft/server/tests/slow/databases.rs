//! Numbered databases on real servers.

use crate::machine::{KillOnDrop, Machine, start_new, stop, succeeds, wait_for};
use kvraft_engine::{Hosted, Once};
use kvraft_host::operator::backup::BackupWriter;
use kvraft_store::Store;
use std::fs::File;
use std::process::Child;

#[test]
fn a_new_store_has_databases_that_survive_a_restart_and_a_backup() {
    let (machine, _, server) = start_new(&[]);
    machine.client(1).expect(&[
        ("CONFIG GET databases", "databases 64"),
        ("SET a zero", "OK"),
        ("SELECT 63", "OK"),
        ("SET a last EX 8999", "OK"),
        ("RPUSH b 1 2", "2"),
    ]);
    let (address, backup) = (machine.address(1), machine.path("backup"));
    let keyspace = machine.client(1).ask("INFO keyspace");
    assert!(keyspace.contains("db0:keys=1,") && keyspace.contains("db63:keys=2,expires=1,"));
    succeeds(&format!("status {address}"), "63                  2            1");
    succeeds(&format!("backup {backup} {address}"), "");
    stop(server);
    succeeds(&format!("restore {backup} {}", machine.path(2)), "");

    for number in [1, 2] {
        let _server = KillOnDrop(machine.start_alone(number, &[]));
        assert!(wait_for(60, || machine.client(number).ask("GET a") == "zero"));
        machine.client(number).expect(&[
            ("SELECT 63", "OK"),
            ("GET a", "last"),
            ("TTL a", "8"),
            ("LRANGE b 0 -1", "1 2"),
        ]);
    }
}

#[test]
#[ignore = "long"]
fn a_restored_store_keeps_the_databases_that_it_has_never_used() {
    let (machine, _, server) = start_new(&[]);
    machine.client(1).expect(&[("SET a 1 EX 8999", "OK")]);
    succeeds(&format!("backup {} {}", machine.path("running"), machine.address(1)), "");
    stop(server);
    succeeds(&format!("backup {} --folder {}", machine.path("stopped"), machine.path(1)), "");
    for (number, file) in [(2, "running"), (3, "stopped")] {
        succeeds(&format!("restore {} {}", machine.path(file), machine.path(number)), "");
        let _server = KillOnDrop(machine.start_alone(number, &[]));
        assert!(wait_for(60, || machine.client(number).ask("GET a") == "1"));
        machine.client(number).expect(&[("TTL a", "8"), ("SELECT 9", "OK"), ("SET b 1", "OK")]);
    }
}

impl Machine {
    /// Starts a store with only database 0, as version 0.4.0 has left it, and sets `a` to 1.
    pub fn start_without_databases(&self, number: u16) -> Child {
        let mut writer = BackupWriter::new(File::create(self.path("old")).unwrap(), 1).unwrap();
        writer.add(&Once::new(Store::default()).first_part()).unwrap();
        writer.finish().unwrap();
        succeeds(&format!("restore {} {}", self.path("old"), self.path(number)), "");
        let server = self.start_group(number, &[]);
        assert!(wait_for(60, || self.client(number).ask("SET a 1") == "OK"));
        server
    }
}

#[test]
fn a_restored_store_without_databases_gets_them_from_its_operator() {
    let machine = Machine::new();
    let server = machine.start_without_databases(1);
    let backup = machine.path("backup");
    succeeds(&format!("backup {backup} {}", machine.address(1)), "");
    stop(server);
    succeeds(&format!("restore {backup} {}", machine.path(2)), "");
    let _server = KillOnDrop(machine.start_alone(2, &[]));
    assert!(wait_for(60, || machine.client(2).ask("GET a") == "1"));
    let mut client = machine.client(2);
    assert!(client.ask("SELECT 1").contains("DATABASES ENABLE"));
    assert!(client.ask("INFO server").contains("folder_level:0"));
    client.expect(&[
        ("GET a", "1"),
        ("CONFIG GET databases", "databases 1"),
        ("DATABASES ENABLE", "OK"),
        ("SELECT 1", "OK"),
        ("GET a", "nil"),
    ]);
}
