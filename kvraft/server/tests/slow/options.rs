//! Options as people type them, and settings that are probably mistakes.

use crate::groups::expect_soon;
use crate::machine::{KillOnDrop, Machine, program, start_new, stop};
use std::fs::{self, File};
use std::io::Write;
use std::process::Stdio;
use support::deadline;

#[test]
fn limits_of_databases_can_be_written_in_several_ways() {
    let (machine, _, server) = start_new(&[
        "--database-limit=",
        "--database-limit=[]",
        "--database-limit= 1 = 5 MB : ALLKEYS-LRU, DB2=5M:allkeys_lru,",
        "--database-limit=3=5MB:allkeys-lru; 4=5MB:allkeys-lru\n5=5MB:allkeys-lru",
        "--database-limit=[\"6=5MB:allkeys-lru\", \"7=5000000:allkeys-lru\"]",
    ]);
    expect_soon(machine.port(1), "DEL nothing", "0");
    let info = machine.client(1).ask("INFO memory");
    assert_eq!(info.matches("limit=5000000,policy=allkeys-lru").count(), 7, "{info}");
    assert!(!machine.log(1).contains("--database-limit"), "{}", machine.log(1));
    stop(server);
}

#[test]
fn likely_mistakes_are_named_and_still_work() {
    let machine = Machine::new();
    let options = ["--max-data=4mb", "--max-input=0", "--database-limit=1=500,2=3MB,3=3MB"];
    let variables = "export KVRAFT_MAXCLIENTS=9 KVRAFT_SERVICE_HOST=a KVRAFT_PLAIN_CLIENTS=No";
    let _server = KillOnDrop(machine.start_after(variables, 1, &machine.address(1), &options));
    expect_soon(machine.port(1), "CONFIG GET maxmemory", "maxmemory 4000000");
    let log = machine.log(1);
    for warning in [
        "--max-data is 4000000 bytes. Unlike in redis.conf",
        "--max-input is 0 bytes",
        "--database-limit of database 1 is 500 bytes",
        "--database-limit allows 6000500 bytes in all",
        "KVRAFT_MAXCLIENTS has no effect",
    ] {
        assert!(log.contains(warning), "{warning}: {log}");
    }
    assert!(!log.contains("KVRAFT_SERVICE_HOST"), "{log}");
}

#[test]
fn a_misspelled_variable_does_not_leave_the_store_open() {
    let machine = Machine::new();
    let server = machine.start_after("export KVRAFT_PASWORD=secret", 1, &machine.address(1), &[]);
    machine.expect_failure(1, server, "KVRAFT_PASWORD has no effect, so clients might need no");
}

#[test]
fn a_local_cluster_ignores_no_variable_for_a_login() {
    let machine = Machine::new();
    let local = |variable: &str| {
        let mut command = program();
        command.args(["--servers=1", &format!("--port={}", machine.port(1))]);
        command.args(["--data", &machine.path("data")]).env(variable, machine.path("password"));
        command
    };
    fs::write(machine.path("password"), "secret\n").unwrap();
    {
        let mut command = local("KVRAFT_PASSWORD_FILE");
        command.env("KVRAFT_CERTIFICATES", "certificates").env("KVRAFT_USERS_FILE", "");
        command.stdout(Stdio::piped());
        command.stderr(File::create(machine.path("warnings")).unwrap());
        let mut cluster = KillOnDrop(command.spawn().unwrap());
        let first_line = deadline::lines(&mut cluster.0).next().unwrap();
        assert!(first_line.contains("leader"), "{first_line}");
        let mut client = machine.client(1);
        assert!(client.ask("GET a").contains("NOAUTH"));
        client.expect(&[("AUTH secret", "OK"), ("SET a 1", "OK")]);
    }
    let warnings = fs::read_to_string(machine.path("warnings")).unwrap();
    assert!(warnings.contains("KVRAFT_CERTIFICATES has no effect"), "{warnings}");
    for variable in ["KVRAFT_USERS_FILE", "KVRAFT_PASWORD", "KVRAFT_CONFIG"] {
        let error = String::from_utf8(deadline::output(&mut local(variable)).stderr).unwrap();
        assert!(error.contains(&format!("{variable} has no effect, so clients")), "{error}");
    }
}

#[test]
fn a_password_can_come_from_a_pipe() {
    let machine = Machine::new();
    let with_password = |arguments: &[&str]| {
        let mut command = program();
        command.args(arguments).env("KVRAFT_PASSWORD_FILE", "/dev/stdin");
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        process.stdin.take().unwrap().write_all(b"secret\n").unwrap();
        KillOnDrop(process)
    };
    let (port, address) = (format!("--port={}", machine.port(1)), machine.address(1));
    let mut cluster = with_password(&["--servers=1", &port, "--data", &machine.path("data")]);
    let first_line = deadline::lines(&mut cluster.0).next().unwrap();
    assert!(first_line.contains("leader"), "{first_line}");
    machine.client(1).expect(&[("GET a", "NOAUTH"), ("AUTH secret", "OK")]);
    for command in [&["status", &address][..], &["backup", &machine.path("file"), &address]] {
        assert!(deadline::wait(&mut with_password(command).0).success(), "{command:?}");
    }
}

#[test]
fn a_password_file_can_come_from_powershell() {
    let machine = Machine::new();
    let text = "\u{feff}secret\r\n".encode_utf16().flat_map(u16::to_le_bytes);
    fs::write(machine.path("password"), text.collect::<Vec<_>>()).unwrap();
    let _server =
        KillOnDrop(machine.start_alone(1, &["--password-file", &machine.path("password")]));
    expect_soon(machine.port(1), "AUTH secret", "OK");
}

/// The Compose file makes its certificates with the variables of its servers.
#[test]
fn only_a_renewal_of_certificates_uses_the_variables_for_a_login() {
    let machine = Machine::new();
    let renewal = format!("--cluster={}", machine.address(1));
    for (at, option) in ["--servers=1", "--peers=localhost:1", &renewal].into_iter().enumerate() {
        let mut command = program();
        command.args(["certificates", option, "--out", &machine.path(at)]);
        command.env("KVRAFT_CERTIFICATES", machine.path("not-yet"));
        command.env("KVRAFT_PASSWORD_FILE", machine.path("not-yet"));
        let output = deadline::output(&mut command);
        let errors = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.success(), option != renewal, "{errors}");
        assert_eq!(errors.contains("not-yet"), option == renewal, "{errors}");
    }
}
