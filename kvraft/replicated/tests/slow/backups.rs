//! Backups that choose the same file.

use kvraft_host::operator::backup::create_backup;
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
