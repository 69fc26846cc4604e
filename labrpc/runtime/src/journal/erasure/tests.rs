use crate::journal::power_cuts::new_folder;
use crate::journal::tests::{SMALL, commit, new_journal, recorded_journal};
use crate::journal::{Journal, Options};
use labrpc::Persister;
use std::fs;
use std::path::Path;

const SECRET: &[u8] = b"12 Example Street";

fn has_secret(folder: &Path) -> bool {
    let mut files = fs::read_dir(folder).unwrap().map(|it| fs::read(it.unwrap().path()).unwrap());
    files.any(|bytes| bytes.windows(SECRET.len()).any(|it| it == SECRET))
}

/// Does what an idle node does, until it has nothing left to do.
fn settle(journal: &mut Journal) {
    for _ in 0..100 {
        journal.writer_mut().spare.wait().unwrap();
        journal.parts.wait_for_all().unwrap();
        if journal.needs_room_check() {
            journal.check_room().unwrap();
        } else if !journal.is_dirty() {
            return;
        }
        journal.sync().unwrap();
    }
    panic!("the journal doesn't come to rest");
}

fn save_set(journal: &mut Journal, set: u64, part: &[u8]) {
    journal.save_part(set, 0, part);
    journal.save_snapshot(b"a manifest");
    journal.keep_parts(&[set]);
    journal.sync().unwrap();
}

#[test]
fn dropped_records_leave_all_segments_and_the_others_survive_each_power_cut() {
    for kept in [0, 1, 30] {
        let (recorded, mut journal) = recorded_journal(SMALL);
        recorded.with_recorder(|recorder| recorder.cuts_power = false);
        (0..40).for_each(|_| commit(&mut journal, SECRET));
        (0..kept).for_each(|number| commit(&mut journal, &[number; 40]));
        journal.trim(41);
        settle(&mut journal);
        assert!(has_secret(recorded.path()));
        let expected = journal.disk.clone();
        recorded.after_power_cuts().for_each(drop);
        recorded.with_recorder(|recorder| recorder.cuts_power = true);
        journal.erase();
        settle(&mut journal);
        assert!(!has_secret(recorded.path()), "with {kept} records");
        for folder in recorded.after_power_cuts() {
            assert_eq!(Journal::open(folder.path(), SMALL).unwrap().disk, expected);
        }
        drop(journal);
        assert_eq!(recorded.open().disk, expected);
    }
}

#[test]
fn old_parts_leave_the_spare_file_and_the_end_of_a_reused_one() {
    let (folder, mut journal) = new_journal();
    let with_secret = [&[1; 500][..], SECRET].concat();
    save_set(&mut journal, 1, &with_secret);
    save_set(&mut journal, 2, &with_secret);
    save_set(&mut journal, 3, &[1; 450]);
    settle(&mut journal);
    let bytes = journal.parts.bytes_on_disk();
    assert!(has_secret(folder.path()));
    journal.erase();
    settle(&mut journal);
    assert!(!has_secret(folder.path()));
    assert_eq!(journal.parts.bytes_on_disk(), bytes, "the next snapshot keeps its space");
    drop(journal);
    assert_eq!(*Journal::open(folder.path(), SMALL).unwrap().part(3, 0).unwrap(), [1; 450]);
}

#[test]
fn an_erasure_writes_only_the_used_part_of_a_segment() {
    let (folder, options) = (new_folder(), Options { segment_bytes: 1 << 16 });
    let mut journal = Journal::open(folder.path(), options).unwrap();
    commit(&mut journal, SECRET);
    settle(&mut journal);
    let path = folder.path().join("segment-00000001");
    let mut bytes = fs::read(&path).unwrap();
    bytes[1 << 15] = 1;
    fs::write(path, bytes).unwrap();
    journal.trim(2);
    journal.erase();
    settle(&mut journal);
    assert!(!has_secret(folder.path()));
    assert_eq!(fs::read(folder.path().join("segment-00000003")).unwrap()[1 << 15], 1);
}

#[test]
fn an_erasure_waits_for_room_and_holds_up_no_batch() {
    let (recorded, mut journal) = recorded_journal(SMALL);
    commit(&mut journal, &[1; 500]);
    recorded.leave_free(0);
    commit(&mut journal, &[1; 600]);
    journal.writer_mut().spare.wait().unwrap();
    assert!(!journal.has_room());
    journal.append(3, SECRET);
    journal.trim(3);
    journal.erase();
    journal.sync().unwrap();
    assert!(journal.is_erasing() && !journal.is_dirty());
    journal.trim(4);
    recorded.leave_free(1 << 20);
    settle(&mut journal);
    assert!(!has_secret(recorded.path()));
}
