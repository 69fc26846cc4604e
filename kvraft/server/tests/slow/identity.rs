//! Copies of servers, and servers with other secrets.

use crate::machine::{
    KillOnDrop, Machine, connect, exchange, fails, start_from, stop, succeeds, wait_for,
};
use std::fs;
use std::process::{Child, Command};
use support::deadline;

/// Starts a server that knows all from its data directory.
fn serve(machine: &Machine, number: u16, more: &[&str]) -> Child {
    start_from(machine.path(number).as_ref(), more)
}

/// Prepares a server that replaces another. `access` are options for TLS and the password.
fn replace(machine: &Machine, old: u16, new: u16, access: &str) {
    let (address, folder, cluster) = (machine.address(new), machine.path(new), machine.peers());
    let options = format!("--replaces {old} --wait 2m --cluster {cluster} {access}");
    succeeds(format!("add {address} {folder} {options}").trim_end(), "is the directory of server");
}

/// Waits until these servers serve, and no change of the membership is under way.
fn settle(machine: &Machine, numbers: &[u16], access: &str) {
    let addresses: Vec<_> = numbers.iter().map(|it| machine.address(*it)).collect();
    succeeds(format!("status --wait 2m {} {access}", addresses.join(",")).trim_end(), "");
}

fn copy(from: &str, to: &str) {
    let output = deadline::output(Command::new("cp").args(["-r", from, to]));
    assert!(output.status.success(), "{output:?}");
}

#[track_caller]
fn expect_log(machine: &Machine, number: u16, text: &str) {
    assert!(wait_for(120, || machine.log(number).contains(text)), "{}", machine.log(number));
}

#[track_caller]
fn expect_answer(machine: &Machine, number: u16, command: &str, expected: &str) {
    assert!(wait_for(60, || machine.client(number).ask(command) == expected), "{command}");
}

#[test]
#[ignore = "long"]
fn a_cluster_goes_on_beside_copies_of_its_servers_and_names_them() {
    let machine = Machine::new();
    let servers = [1, 2, 3].map(|id| machine.start(id, &[]));
    expect_answer(&machine, 3, "SET a 1", "OK");
    servers.into_iter().for_each(stop);
    // The copies start first, so they meet the third server while their originals are down.
    let third = machine.start(3, &[]);
    let copies = [(1, 4), (2, 5)].map(|(original, number)| {
        copy(&machine.path(original), &machine.path(number));
        serve(&machine, number, &["--listen", &machine.address(number)])
    });
    expect_log(&machine, 3, "server 1 doesn't confirm that");

    let [first, second] = [1, 2].map(|id| machine.start(id, &[]));
    let [real, copied] = [1, 4].map(|it| format!("127.0.0.1:{}", machine.port(it) + 10_000));
    let both = format!("the one at {real}. The one at {copied} is a copy");
    expect_log(&machine, 3, &both);
    expect_log(&machine, 4, &both);
    expect_answer(&machine, 3, "SET a 2", "OK");

    // The cluster needs the first server after its restart.
    drop([first, second].map(KillOnDrop));
    let first = machine.start(1, &[]);
    expect_answer(&machine, 1, "GET a", "2");
    copies.into_iter().chain([first, third]).for_each(stop);
}

#[test]
#[ignore = "long"]
fn all_servers_remember_that_an_added_server_ran_with_an_old_copy() {
    let machine = Machine::new();
    // The leader notices an old copy only by the acknowledgements that it has got itself.
    let patient = ["--election-timeout", "2s"];
    let [first, second, third] = [1, 2, 3].map(|id| machine.start(id, &patient));
    settle(&machine, &[1, 2, 3], "");
    replace(&machine, 3, 4, "");
    let fourth = serve(&machine, 4, &patient);
    settle(&machine, &[4], "");
    succeeds(&format!("lead 1 --wait 2m --cluster {}", machine.address(1)), "");
    [third, fourth].into_iter().for_each(stop);
    copy(&machine.path(4), &machine.path("image"));
    let set_back = || {
        fs::remove_dir_all(machine.path(4)).unwrap();
        copy(&machine.path("image"), &machine.path(4));
        machine.expect_failure(4, serve(&machine, 4, &patient), "is an old copy");
    };

    let fourth = serve(&machine, 4, &patient);
    settle(&machine, &[4], "");
    // Without the second server, the write needs the acknowledgement of the fourth.
    stop(second);
    expect_answer(&machine, 1, "SET a 1", "OK");
    let second = machine.start(2, &patient);
    settle(&machine, &[2], "");
    stop(fourth);
    set_back();
    expect_log(&machine, 2, "server 4 has forgotten writes");

    drop([first, second].map(KillOnDrop));
    let second = machine.start(2, &[]);
    set_back();
    let first = machine.start(1, &[]);
    replace(&machine, 4, 5, "");
    let fifth = serve(&machine, 5, &[]);
    settle(&machine, &[5], "");
    expect_answer(&machine, 5, "GET a", "1");
    [first, second, fifth].into_iter().for_each(stop);
}

#[test]
fn a_replacement_waits_until_it_has_the_password() {
    let machine = Machine::new();
    let [right, wrong] = ["right", "wrong"].map(|word| {
        fs::write(machine.path(word), word).unwrap();
        machine.path(word)
    });
    let (options, access) = (["--password-file", &right], format!("--password-file {right}"));
    let [first, second, third] = [1, 2, 3].map(|id| machine.start(id, &options));
    let client = |number, password: &str| {
        let mut client = machine.client(number);
        client.ask(&format!("AUTH {password}"));
        client
    };
    assert!(wait_for(60, || client(1, "right").ask("SET a secret") == "OK"));
    replace(&machine, 3, 4, &access);

    let other = ["--password-file", &wrong];
    for (options, why) in [(&[][..], "server 4 has no password"), (&other, "different passwords")] {
        let fourth = serve(&machine, 4, options);
        expect_log(&machine, 1, why);
        expect_log(&machine, 4, why);
        fails(&format!("status --wait 1s {} {access}", machine.address(4)), "password");
        client(4, "wrong").expect(&[("GET a", "LOADING")]);
        assert!(client(1, "right").ask("MEMBERS").contains("voter 3 "));
        stop(fourth);
    }
    let fourth = serve(&machine, 4, &options);
    settle(&machine, &[4], &access);

    // The password of a voter can change, and the cluster needs this voter.
    [second, third, fourth].into_iter().for_each(stop);
    let fourth = serve(&machine, 4, &other);
    assert!(wait_for(60, || client(4, "wrong").ask("GET a") == "secret"));
    expect_log(&machine, 4, "Unless you are changing the password");
    [first, fourth].into_iter().for_each(stop);
}

/// A cluster with TLS whose first server was replaced. Each server has a folder with only its own
/// certificate files, and so have the clients.
struct Encrypted {
    machine: Machine,
    /// Servers 2, 3 and 4.
    servers: Vec<Child>,
}

impl Encrypted {
    fn start() -> Self {
        let mut cluster = Self { machine: Machine::new(), servers: Vec::new() };
        let (old, peers) = (cluster.machine.path("old"), cluster.machine.peers());
        succeeds(&format!("certificates --peers {peers} --out {old}"), "");
        for (server, files) in [(1, 1), (2, 2), (3, 3), (4, 1)] {
            cluster.give_key(server, "old", files);
        }
        cluster.trust(&["old"]);
        let [first, second, third] =
            [1, 2, 3].map(|id| cluster.machine.start(id, &["--certificates", &cluster.files(id)]));
        settle(&cluster.machine, &[1, 2, 3], &cluster.access());
        replace(&cluster.machine, 1, 4, &cluster.access());
        cluster.servers = vec![second, third, cluster.serve(4)];
        settle(&cluster.machine, &[2, 3, 4], &cluster.access());
        stop(first);
        cluster
    }

    /// Returns the folder with a server's certificate files. The clients have the number 0.
    fn files(&self, server: u16) -> String {
        let folder = self.machine.path(&format!("files-{server}"));
        fs::create_dir_all(&folder).unwrap();
        folder
    }

    fn access(&self) -> String {
        format!("--certificates {}", self.files(0))
    }

    fn serve(&self, server: u16) -> Child {
        serve(&self.machine, server, &["--certificates", &self.files(server)])
    }

    /// Replaces a server's certificate and key with those that have this number in `source`.
    fn give_key(&self, server: u16, source: &str, number: u16) {
        for file in fs::read_dir(self.files(server)).unwrap().flatten() {
            if file.file_name() != "authority.crt" {
                fs::remove_file(file.path()).unwrap();
            }
        }
        for ending in ["crt", "key"] {
            let file = format!("{}/server-{number}.{ending}", self.machine.path(source));
            copy(&file, &self.files(server));
        }
    }

    /// Gives all servers and clients an `authority.crt` with the CAs in these folders.
    fn trust(&self, sources: &[&str]) {
        let read = |source: &&str| fs::read(self.machine.path(source) + "/authority.crt").unwrap();
        let authorities: Vec<_> = sources.iter().flat_map(read).collect();
        for server in 0..=4 {
            fs::write(self.files(server) + "/authority.crt", &authorities).unwrap();
        }
    }

    /// Restarts one server at a time. The other two must take a write meanwhile.
    fn restart_each(&mut self) {
        for (server, other) in [(2, 3), (3, 4), (4, 2)] {
            stop(self.servers.remove(0));
            let writes = || {
                let socket = connect(self.machine.port(other));
                let client = runtime::connect_client(self.files(0).as_ref(), socket).unwrap();
                exchange(client, "SET a 1\r\n", 3).unwrap() == b"+OK"
            };
            assert!(wait_for(60, writes), "{}", self.machine.log(other));
            self.servers.push(self.serve(server));
            settle(&self.machine, &[2, 3, 4], &self.access());
        }
    }
}

/// These are the steps in the manual.
#[test]
fn the_present_members_get_a_new_authority_without_an_outage() {
    let mut cluster = Encrypted::start();
    let (new, member) = (cluster.machine.path("new"), cluster.machine.address(2));
    let renew = format!("certificates --cluster {member} --out {new}");
    fails(&renew, "add --certificates");
    succeeds(&format!("{renew} {}", cluster.access()), "server 4  authority.crt server-4.crt");
    cluster.trust(&["old", "new"]);
    for server in [2, 3, 4] {
        cluster.give_key(server, "new", server);
    }
    cluster.restart_each();
    cluster.trust(&["new"]);
    cluster.restart_each();

    // The key of the removed server has leaked. It trusts both CAs, but no member trusts it.
    let authority = cluster.files(1) + "/authority.crt";
    let old = fs::read(cluster.machine.path("old") + "/authority.crt").unwrap();
    fs::write(&authority, [old, fs::read(&authority).unwrap()].concat()).unwrap();
    cluster.servers.push(cluster.serve(1));
    expect_log(&cluster.machine, 2, "signed by another authority");
    cluster.servers.into_iter().for_each(stop);
}

#[test]
#[ignore = "long"]
fn certificates_may_be_numbered_by_the_places_of_the_present_members() {
    let mut cluster = Encrypted::start();
    let peers = [2, 3, 4].map(|it| cluster.machine.address(it)).join(",");
    succeeds(&format!("certificates --peers {peers} --out {}", cluster.machine.path("new")), "");
    cluster.trust(&["old", "new"]);
    for (server, place) in [(2, 1), (3, 2), (4, 3)] {
        cluster.give_key(server, "new", place);
    }
    cluster.restart_each();
    cluster.servers.into_iter().for_each(stop);
}
