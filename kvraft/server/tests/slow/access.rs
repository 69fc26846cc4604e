//! Restarts and restores with other passwords or certificates than before.

use crate::machine::{KillOnDrop, Machine, fails, start_from, stop, succeeds, wait_for};
use std::fs;

const ALLOW: &str = "--allow-weaker-access";

fn write(machine: &Machine, name: &str, text: &str) -> String {
    fs::write(machine.path(name), text).unwrap();
    machine.path(name)
}

fn admin(password: &str) -> String {
    format!("[root]\npasswords = ['{password}']\nrole = 'admin'\n")
}

/// Waits until a server has done a write for a client with this password.
#[track_caller]
fn expect_write(machine: &Machine, server: u16, password: &str) {
    let writes = || {
        let mut client = machine.client(server);
        client.ask(&format!("AUTH {password}"));
        client.ask("SET a 1") == "OK"
    };
    assert!(wait_for(60, writes), "{}", machine.log(server));
}

/// Returns how many keys a server's data directory has for the proofs of passwords.
fn keys(machine: &Machine, server: u16) -> usize {
    let text = fs::read_to_string(machine.path(server) + "/cluster").unwrap();
    let line = text.lines().find(|it| it.starts_with("secret-keys "));
    line.map_or(0, |it| it.matches(' ').count())
}

#[test]
fn a_restart_needs_the_option_to_lose_a_protection() {
    let machine = Machine::new();
    let tls = machine.path("tls");
    succeeds(&format!("certificates --servers 1 --out {tls}"), "");
    let (users, password) = (write(&machine, "u", &admin("a")), write(&machine, "p", "a"));
    let serve = |options: &[&str]| {
        let server = machine.start_alone(1, options);
        assert!(wait_for(60, || machine.log(1).contains("ready for")), "{}", machine.log(1));
        stop(server);
    };
    serve(&["--users-file", &users, "--certificates", &tls]);
    for (options, why) in [
        (&["--users-file", &users][..], "with certificates, and now has none"),
        (&["--password-file", &password], "with a users file, and now has a password"),
        (&[], "with a password, and now has no password"),
    ] {
        machine.expect_failure(1, machine.start_alone(1, options), why);
        assert!(machine.log(1).contains(ALLOW));
        serve(&[options, &[ALLOW]].concat());
        serve(options);
    }
}

#[test]
fn a_new_cluster_waits_until_all_servers_have_the_password() {
    let machine = Machine::new();
    let options = ["--password-file", &write(&machine, "password", "secret")];
    let _servers = [1, 2].map(|id| KillOnDrop(machine.start(id, &options)));
    let open = machine.start(3, &[]);
    assert!(wait_for(60, || machine.log(1).contains("server 3 has no password")));
    fails(&format!("status {}", machine.address(3)), "");
    stop(open);
    let _third = KillOnDrop(machine.start(3, &options));
    expect_write(&machine, 3, "secret");
}

/// These are the steps in the manual.
#[test]
fn rolling_restarts_set_change_and_remove_the_password() {
    let machine = Machine::new();
    let (old, new) = (write(&machine, "old", "old"), write(&machine, "new", "new"));
    let users = write(&machine, "users", &admin("new"));
    let mut servers = machine.start_three(&[]);
    let mut restart_each = |options: &[&str], password: &str, count| {
        for id in 1..=3 {
            drop(servers.remove(0));
            servers.push(KillOnDrop(machine.start(id, options)));
            expect_write(&machine, id, password);
        }
        assert!(wait_for(60, || (1..=3).all(|id| keys(&machine, id) == count)));
    };
    restart_each(&["--password-file", &old], "old", 1);
    restart_each(&["--password-file", &new], "new", 1);
    restart_each(&["--users-file", &users], "new", 1);

    // The servers follow the file while they run.
    let before = fs::read(machine.path(1) + "/cluster").unwrap();
    write(&machine, "users", &admin("newest"));
    let has_changed = || fs::read(machine.path(1) + "/cluster").unwrap() != before;
    assert!(wait_for(60, || has_changed() && (1..=3).all(|id| keys(&machine, id) == 1)));
    restart_each(&[ALLOW], "none", 0);
}

/// Servers 1 and 2 were replaced before the backup.
#[test]
fn a_restored_cluster_accepts_certificates_with_other_numbers() {
    let machine = Machine::new();
    let (all, backup) = (machine.path("all"), machine.path("backup"));
    let first = machine.start_alone(4, &[]);
    expect_write(&machine, 4, "none");
    succeeds(&format!("backup {backup} {}", machine.address(4)), "");
    stop(first);
    succeeds(&format!("certificates --servers 5 --out {all}"), "");
    let _servers = [(1, 4), (2, 5), (3, 3)].map(|(id, number)| {
        let files = machine.path(&format!("files-{id}"));
        fs::create_dir(&files).unwrap();
        for name in
            ["authority.crt", &format!("server-{number}.crt"), &format!("server-{number}.key")]
        {
            fs::copy(format!("{all}/{name}"), format!("{files}/{name}")).unwrap();
        }
        succeeds(&format!("restore {backup} {}", machine.path(id)), "");
        KillOnDrop(machine.start(id, &["--certificates", &files]))
    });
    succeeds(&format!("status --wait 2m {} --certificates {all}", machine.peers()), "leader");
}

#[test]
fn a_founder_that_has_begun_anew_stops_when_its_cluster_returns() {
    let machine = Machine::new();
    let password = write(&machine, "password", "secret");
    let (options, access) = (["--password-file", &password], format!("--password-file {password}"));
    let first = machine.start_alone(1, &options);
    expect_write(&machine, 1, "secret");
    let (cluster, address, folder) = (machine.address(1), machine.address(2), machine.path(2));
    succeeds(&format!("add {address} {folder} --cluster {cluster} {access}"), "");
    let second = start_from(folder.as_ref(), &options);
    succeeds(&format!("status --wait 2m {address} {access}"), "");
    drop([first, second].map(KillOnDrop));

    fs::remove_dir_all(machine.path(1)).unwrap();
    let first = machine.start_alone(1, &options);
    expect_write(&machine, 1, "secret");
    let second = KillOnDrop(start_from(folder.as_ref(), &options));
    machine.expect_failure(1, first, "has begun a new one");
    drop(second);
    machine.expect_failure(1, machine.start_alone(1, &options), "has begun a new one");
}
