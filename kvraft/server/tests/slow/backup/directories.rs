//! What the offline commands and the starts do with the directories that they are given.

use crate::groups::expect_soon;
use crate::machine::{Machine, fails, program, program_after, start, start_new, stop, succeeds};
use kvraft_host::operator::backup::BackupWriter;
use std::fs;
use std::process::Command;
use support::deadline;

/// Returns a machine whose server 1 has stopped, and two backups that differ.
fn backups() -> (Machine, [String; 2]) {
    let (machine, port, server) = start_new(&[]);
    let files = ["monday", "tuesday"].map(|it| machine.path(it));
    for file in &files {
        expect_soon(port, &format!("SET key{} 1", file.len()), "OK");
        succeeds(&format!("backup {file} {}", machine.address(1)), "");
    }
    stop(server);
    (machine, files)
}

/// Returns what a command that must fail prints as its error.
fn error_of(command: &mut Command) -> String {
    let output = deadline::output(command);
    assert!(!output.status.success(), "{output:?}");
    String::from_utf8(output.stderr).unwrap()
}

#[test]
fn a_restore_reports_a_disk_that_refuses_its_parts() {
    let (machine, [file, _]) = backups();
    let (bytes, large) = (fs::read(file).unwrap(), machine.path("large"));
    let length = u64::from_le_bytes(bytes[24..32].try_into().unwrap()) as usize;
    let mut writer = BackupWriter::new(Vec::new(), 1).unwrap();
    writer.add(&bytes[32..32 + length]).unwrap();
    for _ in 0..80 {
        writer.add(&vec![0; 256 << 10]).unwrap();
    }
    fs::write(&large, writer.finish().unwrap()).unwrap();
    // Shells count in blocks of 512 or 1024 bytes.
    let mut restore = program_after("trap '' XFSZ; ulimit -f 10000");
    let error = error_of(restore.args(["restore", &large, &machine.path("new")]));
    assert!(error.contains("can't write to") && error.contains("too large"), "{error}");
}

#[test]
fn a_restore_can_be_repeated_until_a_server_has_used_its_directory() {
    let (machine, [monday, tuesday]) = backups();
    let [first, second] = ["a", "b"].map(|it| machine.path(it));
    succeeds(&format!("restore {monday} {first}"), "");
    let both = format!("restore {monday} {first} {second}");
    succeeds(&both, "b: restored");
    fails(&format!("restore {tuesday} {first}"), "has another backup");
    fails(&format!("{both} {first}/"), "named twice");
    fails(&format!("{both} {second}/../a"), "named twice");
    let mut relative = program();
    relative.current_dir(&machine.0).args(["restore", &monday, "c", "./c"]);
    assert!(error_of(&mut relative).contains("named twice"));

    let server = start(first.as_ref(), ":", 1, &machine.address(1), &[]);
    expect_soon(machine.port(1), "INCR later", "1");
    stop(server);
    fails(&both, "isn't empty");
    fs::remove_file(format!("{first}/cluster")).unwrap();
    fails(&both, "has lost some files");
}

#[test]
fn rejoin_and_certificates_can_be_repeated() {
    let machine = Machine::new();
    for _ in 0..2 {
        succeeds(&format!("rejoin {}", machine.path(1)), "Start the server");
    }
    let out = machine.path("out");
    let make = format!("certificates --servers 2 --out {out}");
    let mut without_space = program_after("ulimit -c 0; ulimit -f 0");
    error_of(without_space.args(["certificates", "--servers=2", "--out", &out]));
    fs::write(format!("{out}/server-1.key"), "half a key").unwrap();
    succeeds(&make, "");
    assert_eq!(fs::read_dir(&out).unwrap().count(), 5);
    fs::remove_file(format!("{out}/authority.crt")).unwrap();
    fails(&make, "server-1.crt exists already");
}

#[test]
fn no_start_ignores_the_data_in_its_directory() {
    let (machine, [file, _]) = backups();
    let (port, address) = (machine.port(1), machine.address(1));
    let [own, named, local, files] = ["own", "named", "local", "files"].map(|it| machine.path(it));
    succeeds(&format!("restore {file} {own} {named}/a {local}/1 {local}/2"), "");
    fs::create_dir(&files).unwrap();
    fs::copy(&file, format!("{files}/x")).unwrap();
    let serve = format!("serve --id 1 --peers {address}");
    let start = format!("start --id 1 --peers {address}");
    let cluster = format!("--port {port}");
    for command in [&serve, &start, &cluster] {
        fails(&format!("{command} --data {named}"), &format!("'kvraft serve --data {named}/a'"));
        fails(&format!("{command} --data {files}"), &format!("'kvraft restore {files}/x "));
    }
    fails(&format!("{serve} --data {local}"), &format!("'kvraft --data {local}'"));
    fails(&format!("{cluster} --data {own}"), &format!("'kvraft serve --data {own}'"));
    fails(&format!("{cluster} --data {local}"), "--groups 1 --servers 2");
    fails(&format!("{cluster} --data {}", machine.0.path().display()), "--groups 1 --servers 1");
    assert_eq!(fs::read_dir(&local).unwrap().count(), 2, "a refusal creates nothing");
}

#[test]
fn a_local_cluster_begins_no_empty_servers_before_a_restored_one() {
    let (machine, [file, _]) = backups();
    let data = machine.path("data");
    succeeds(&format!("restore {file} {data}/3"), "");
    fails(&format!("--port {} --data {data}", machine.port(1)), "data/1 has none");
    assert_eq!(fs::read_dir(&data).unwrap().count(), 1, "a refusal creates nothing");
}

#[test]
fn the_groups_of_a_backup_are_listed_and_all_started() {
    let machine = Machine::new();
    let servers = machine.whole_groups(&[]);
    machine.client(1).expect(&[("SET a 1", "OK"), ("SELECT 3", "OK"), ("MSET a 1 b 2", "OK")]);
    let [file, new] = ["file", "new"].map(|it| machine.path(it));
    succeeds(&format!("backup {file} {}", machine.address(1)), "");
    drop(servers);
    let list = "with 3 keys.\ngroup 1\n  database 0: 1 key\ngroup 2\n  database 3: 2 keys\n";
    succeeds(&format!("verify {file}"), list);
    succeeds(&format!("restore {file} --group 1 {new}/1"), "");
    succeeds(&format!("restore {file} {new}/1 {new}/2"), "group 2 restored");
    fails(&format!("restore {file} {new}/2 {new}/1"), "another group");
    let port = machine.port(1);
    fails(&format!("--port {port} --servers 1 --data {new}"), "--groups 2 --servers 1");
}

#[test]
fn a_path_is_expanded_or_refused() {
    let machine = Machine::new();
    let (here, home) = (machine.0.path(), machine.0.path().join("home"));
    let command = |line: &str| {
        let mut command = program();
        command.current_dir(here).env("HOME", &home).args(line.split(' '));
        command
    };
    for line in ["rejoin ~/a/", "rejoin $HOME/b", "certificates --servers=1 --out=${HOME}/c"] {
        assert!(deadline::output(&mut command(line)).status.success(), "{line}");
    }
    fs::write(home.join("config"), "data = '~/a'\npassword-file = '~/none'").unwrap();
    let missing = format!("can't read {}/none", home.display());
    for (line, why) in [
        (&*format!("serve --config=~/config --id=1 --peers={}", machine.address(1)), &*missing),
        ("rejoin ~other/a", "write the full path"),
        ("rejoin data-$NUMBER", "write the full path"),
        ("rejoin -", "can't be a directory"),
        ("rejoin ~/config", "isn't a directory"),
        ("restore home new", "home is a directory"),
        ("backup missing/file --folder ~/a", "a directory that exists"),
        ("backup missing/ --folder ~/a", "a directory that exists"),
    ] {
        let error = error_of(&mut command(line));
        assert!(error.contains(why), "{line}: {error}");
    }
    assert_eq!([here, &home].map(|it| fs::read_dir(it).unwrap().count()), [1, 4]);

    fs::create_dir_all(here.join("~/old")).unwrap();
    assert!(deadline::output(&mut command("rejoin ~/old")).status.success());
    assert!(here.join("~/old/format").exists(), "a literal path that exists stays in use");
}
