//! Backups, and what stays in the files.

use crate::cluster::{Cluster, get, until};
use crate::flags::{Flags, Op};
use kvraft_host::operator::backup::create_backup;
use serde_json::Value;
use std::fs::{self, File};
use std::io::Write;
use std::time::UNIX_EPOCH;

#[test]
fn of_two_overlapping_backups_one_is_whole_and_the_other_fails() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("backup");
    let slow = create_backup(&path, |file, _| {
        file.write_all(b"slow")?;
        create_backup(&path, |file, _| Ok(file.write_all(b"the fast one")?)).unwrap();
        Ok(file.write_all(b"slow")?)
    });
    assert_eq!(fs::read_to_string(&path).unwrap(), "the fast one");
    assert!(slow.unwrap_err().to_string().contains("exists: choose another file"));
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
}

#[test]
fn a_backup_keeps_a_file_that_has_appeared_meanwhile() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("backup");
    let result = create_backup(&path, |_, _| Ok(fs::write(&path, "other")?));
    assert_eq!(fs::read_to_string(&path).unwrap(), "other");
    assert!(result.is_err());
}

#[test]
fn a_backup_deletes_only_what_killed_backups_of_its_name_have_left() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| folder.path().join(name);
    let left = ["b1.unfinished", "b1.unfinished-0123456789"];
    let others = ["b2.unfinished-0123456789", "b1.unfinished-notes", "b1.1"];
    for name in left.iter().chain(&others) {
        File::create(path(name)).unwrap().set_modified(UNIX_EPOCH).unwrap();
    }
    let were_there = create_backup(&path("b1"), |_, _| Ok(left.map(|it| path(it).exists())));
    assert_eq!(were_there.unwrap(), [false; 2], "their space is free for the new backup");
    assert_eq!(others.map(|it| path(it).exists()), [true; 3]);
}

#[test]
fn a_replaced_value_leaves_the_files_of_all_servers() {
    const SECRET: &str = "12 Example Street";
    let cluster = Cluster::new(3);
    let servers = [1, 2, 3].map(|id| cluster.start(id));
    let has_secret = |id| {
        // A server may rename a file meanwhile.
        let mut files = fs::read_dir(cluster.path(id)).unwrap().map(|it| fs::read(it?.path()));
        files.any(|file| file.map_or(true, |it| String::from_utf8_lossy(&it).contains(SECRET)))
    };
    let set =
        |value| until(|| servers[0].call(Op::Set("a".into(), Value::clone(value))).wait().ok());
    let secret = Value::from(SECRET);
    set(&secret);
    until(|| (1..=3).all(has_secret).then_some(()));
    // The reply is the old value.
    set(&Value::Null);
    until(|| (!(1..=3).any(has_secret)).then_some(()));
}

#[test]
fn a_backup_from_a_minority_is_only_salvaged() {
    let cluster = Cluster::new(3);
    let servers = [1, 2, 3].map(|id| cluster.start(id));
    until(|| servers[0].call(Op::Count).wait().ok());
    get(servers[0].read(|_| ()));
    drop(servers);
    let (file, folders) = (cluster.path(9), [cluster.path(1)]);
    let error = replicated::backup_folders(&file, &folders, Flags::default()).unwrap_err();
    assert!(error.to_string().contains("not a majority") && !file.exists(), "{error}");
    let report = replicated::salvage_folders(&file, &folders, Flags::default()).unwrap();
    assert!(!report.has_majority && report.losses.len() == 1, "{report:?}");
}
