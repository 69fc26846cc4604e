//! Who can read the files of a journal.

use super::Journal;
use super::tests::{SMALL, commit, new_journal};
use labrpc::Persister;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

#[test]
fn other_users_cannot_read_new_or_old_files() {
    let (folder, mut journal) = new_journal();
    journal.save_part(1, 0, b"a part");
    journal.save_snapshot(b"a manifest");
    commit(&mut journal, b"a record");
    drop(journal);
    let paths = || fs::read_dir(folder.path()).unwrap().map(|it| it.unwrap().path());
    let is_shared = |path: &PathBuf| fs::metadata(path).unwrap().permissions().mode() & 0o77 != 0;
    assert_eq!(paths().find(is_shared), None);

    for name in ["recording-1", "authority.crt"] {
        fs::write(folder.path().join(name), "").unwrap();
    }
    for path in paths() {
        fs::set_permissions(path, PermissionsExt::from_mode(0o644)).unwrap();
    }
    Journal::open(folder.path(), SMALL).unwrap();
    let shared: Vec<_> = paths().filter(is_shared).collect();
    assert_eq!(shared, [folder.path().join("authority.crt")]);
}
