//! Backups that a timer makes: series, pipes, their verification and their age.

use crate::machine::{KillOnDrop, Machine, fails, program, start_new, stop, succeeds, wait_for};
use kvraft_host::operator::backup::BackupWriter;
use std::fs::{self, File};
use std::process::Stdio;

const CATALOG: &str = ".kvraft-backups.json";

fn backup_age(machine: &Machine) -> Option<u64> {
    let info = machine.client(1).ask("INFO disk");
    info.lines().find_map(|line| line.strip_prefix("backup_age_seconds:")?.parse().ok())
}

fn names_in(folder: &str) -> Vec<String> {
    let entries = fs::read_dir(folder).unwrap();
    let mut names: Vec<_> =
        entries.map(|it| it.unwrap().file_name().into_string().unwrap()).collect();
    names.retain(|name| name != CATALOG);
    names.sort();
    names
}

#[test]
fn a_series_keeps_the_latest_backups_and_all_other_files() {
    let (machine, _, server) = start_new(&[]);
    let folder = machine.path("series");
    fs::create_dir(&folder).unwrap();
    let [oldest, old, future] =
        ["2001", "2002", "2999"].map(|year| format!("kvraft-{year}0101T000000Z.backup"));
    let (unfinished, other) = (format!("{old}.unfinished"), "kvraft-monday.backup".to_string());
    for name in [&oldest, &old, &future, &unfinished, &other] {
        File::create(format!("{folder}/{name}")).unwrap();
    }
    let mut before = names_in(&folder);
    before.retain(|name| *name != unfinished);
    fails(&format!("backup {folder} {}", machine.address(1)), "add --keep N");
    fails(&format!("backup {folder} --keep 1 --wait 1s {}", machine.address(2)), "is not finished");
    assert_eq!(names_in(&folder), before);

    succeeds(&format!("backup {folder} --keep 3 --verify {}", machine.address(1)), "deleted");
    let mut names = names_in(&folder);
    succeeds(&format!("verify {folder}/{}", names.remove(1)), "good, with 0 keys");
    assert_eq!(names, [old, future, other]);
    stop(server);
}

#[test]
fn the_age_of_the_last_backup_outlasts_a_restart() {
    let (machine, _, server) = start_new(&[]);
    let address = machine.address(1);
    fails(&format!("backup {} {address}", machine.path("missing/file")), "is not finished");
    assert_eq!(backup_age(&machine), None);
    succeeds(&format!("backup {} {address}", machine.path("file")), "");
    assert!(backup_age(&machine).is_some());
    stop(server);

    let file = machine.path(1) + "/backed-up";
    let time: u64 = fs::read_to_string(&file).unwrap().trim().parse().unwrap();
    fs::write(&file, (time - 86_400).to_string()).unwrap();
    let server = machine.start_alone(1, &[]);
    assert!(backup_age(&machine).is_some_and(|age| age >= 86_400));
    machine.client(1).expect(&[("BACKUPDONE", "OK")]);
    assert!(backup_age(&machine).is_some_and(|age| age < 86_400));
    stop(server);
}

#[test]
fn a_backup_goes_through_pipes() {
    let (machine, _, server) = start_new(&[]);
    machine.client(1).expect(&[("SET a 1", "OK")]);
    let temporary = machine.path("temporary");
    fs::create_dir(&temporary).unwrap();
    let kvraft = |arguments: &[&str]| {
        let mut command = program();
        command.args(arguments).env("TMPDIR", &temporary);
        command
    };
    let backup = || {
        let mut command = kvraft(&["backup", "-", &machine.address(1)]);
        command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap()
    };

    let mut unread = backup();
    drop(unread.stdout.take());
    assert!(!unread.wait().unwrap().success());
    assert_eq!(backup_age(&machine), None);

    let folders = [machine.path(2), machine.path(3)];
    for (arguments, expected) in [
        (vec!["verify", "-"], "good, with 1 key"),
        (vec!["restore", "-", &folders[0], &folders[1]], "3: restored"),
    ] {
        let mut writer = backup();
        let output = kvraft(&arguments).stdin(writer.stdout.take().unwrap()).output().unwrap();
        assert!(String::from_utf8_lossy(&output.stdout).contains(expected), "{output:?}");
        assert!(writer.wait().unwrap().success());
    }
    let output = kvraft(&["restore", "-", &machine.path(4)]).stdin(Stdio::null()).output().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(error.contains("can't restore standard input: it is damaged or incomplete"), "{error}");
    assert!(names_in(&temporary).is_empty());
    stop(server);

    let restored = machine.start_alone(3, &[]);
    assert!(wait_for(60, || machine.client(3).ask("GET a") == "1"));
    stop(restored);
}

#[test]
fn verify_refuses_each_changed_byte_and_each_cut() {
    let (machine, _, server) = start_new(&[]);
    machine.client(1).expect(&[("MSET a 1 b 2", "OK")]);
    let (file, damaged) = (machine.path("file"), machine.path("damaged"));
    succeeds(&format!("backup {file} {}", machine.address(1)), "");
    stop(server);
    assert_eq!(kvraft_server::verify_backup(file.as_ref()), Ok(2));
    let bytes = fs::read(&file).unwrap();
    for at in 0..bytes.len() {
        let mut changed = bytes.clone();
        changed[at] ^= 0x40;
        for variant in [&changed[..], &bytes[..at]] {
            fs::write(&damaged, variant).unwrap();
            let error = kvraft_server::verify_backup(damaged.as_ref()).unwrap_err();
            assert!(!error.contains("checksum is right"), "byte {at}: {error}");
        }
    }

    let mut writer = BackupWriter::new(File::create(&damaged).unwrap(), 7).unwrap();
    writer.add(b"the state of another service").unwrap();
    writer.finish().unwrap();
    fails(&format!("verify {damaged}"), "its checksum is right, but");
}

#[test]
fn a_series_keeps_the_last_backup_from_before_a_flush() {
    let (machine, _, server) = start_new(&[]);
    let folder = machine.path("series");
    let backup = format!("backup {folder} --keep 1 {}", machine.address(1));
    machine.client(1).expect(&[("SETRANGE a 100000 x", "100001")]);
    succeeds(&backup, "");
    machine.client(1).expect(&[("FLUSHDB", "OK")]);
    succeeds(&backup, "kept, because the next backup has shrunk");
    machine.client(1).expect(&[("SETRANGE b 100000 x", "100001"), ("SET c 1", "OK")]);
    succeeds(&backup, "");
    let names = names_in(&folder);
    assert_eq!(names.len(), 2);
    succeeds(&format!("verify {folder}/{}", names[0]), "with 1 key");
    stop(server);
}

#[test]
fn a_flushed_database_stays_in_the_series_while_a_queue_keeps_draining() {
    let (machine, _, server) = start_new(&[]);
    let (folder, mut client) = (machine.path("series"), machine.client(1));
    let backup = format!("backup {folder} --keep 1 {}", machine.address(1));
    client.expect(&[("SETRANGE a 100000 x", "100001"), ("SELECT 1", "OK"), ("MSET b 1 c 2", "OK")]);
    succeeds(&backup, "");
    client.expect(&[("FLUSHDB", "OK"), ("SELECT 2", "OK")]);
    for _ in 0..2 {
        client.expect(&[("RPUSH jobs a", "1")]);
        succeeds(&backup, "");
        client.expect(&[("LPOP jobs", "a")]);
        succeeds(&backup, "from 1 to 0 keys in database 2");
    }
    let names = names_in(&folder);
    assert_eq!(names.len(), 3);
    succeeds(&format!("verify {folder}/{}", names[0]), "with 3 keys");
    stop(server);
}

#[test]
fn a_series_deletes_only_the_backups_of_its_own_store() {
    let machine = Machine::new();
    let _servers = [1, 2, 3].map(|it| KillOnDrop(machine.start_group(it, &[])));
    for number in 1..=3 {
        crate::groups::expect_soon(machine.port(number), "DEL nothing", "0");
    }
    let folder = machine.path("series");
    let backup = |number| format!("backup {folder} --keep 1 {}", machine.address(number));
    succeeds(&backup(1), "");
    let first = names_in(&folder).remove(0);
    for _ in 0..2 {
        succeeds(&backup(2), "may be of another store");
    }
    assert_eq!(names_in(&folder).len(), 2);
    succeeds(&machine.split(3, 1), "");
    succeeds(&backup(3), &format!("{first}: deleted"));

    fs::write(format!("{folder}/{CATALOG}"), "{").unwrap();
    fails(&backup(1), "No old backup was deleted");
    assert_eq!(names_in(&folder).len(), 3);
}

#[test]
fn a_series_without_a_catalog_goes_on_only_if_this_job_can_have_written_it() {
    let (machine, _, server) = start_new(&[]);
    for (name, years, count) in [
        ("never-backed-up", &[2001][..], 2),
        ("upgraded", &[2001], 1),
        ("newer-than-the-last-backup", &[2999], 2),
        ("more-than-it-keeps", &[2001, 2002], 3),
    ] {
        let folder = machine.path(name);
        fs::create_dir(&folder).unwrap();
        for year in years {
            fs::write(format!("{folder}/kvraft-{year}0101T000000Z.backup"), "old").unwrap();
        }
        succeeds(&format!("backup {folder} --keep 1 {}", machine.address(1)), "");
        assert_eq!(names_in(&folder).len(), count, "{name}");
    }
    stop(server);
}

#[test]
fn queues_that_drain_together_and_then_alone_keep_one_backup_each() {
    let (machine, _, server) = start_new(&[]);
    let (folder, mut client) = (machine.path("series"), machine.client(1));
    client.expect(&[("SETRANGE a 100000 x", "100001")]);
    for databases_with_jobs in [&[1, 2][..], &[], &[1], &[2], &[]] {
        for database in [1, 2] {
            client.expect(&[(&format!("SELECT {database}"), "OK"), ("FLUSHDB", "OK")]);
            if databases_with_jobs.contains(&database) {
                client.expect(&[("RPUSH jobs a", "1")]);
            }
        }
        succeeds(&format!("backup {folder} --keep 1 {}", machine.address(1)), "");
    }
    assert_eq!(names_in(&folder).len(), 3);
    stop(server);
}
