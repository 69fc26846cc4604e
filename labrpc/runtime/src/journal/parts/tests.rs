//! One test for each rule. `power_cuts.rs` combines them at random.

use super::super::power_cuts::{new_folder, part_contents, sync_around};
use super::super::tests::{SMALL, new_journal, recorded_journal};
use super::super::{Journal, Options};
use super::HEADER_BYTES;
use crate::tests::wait_until;
use labrpc::Persister;
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

fn open(folder: &TempDir) -> Journal {
    Journal::open(folder.path(), SMALL).unwrap()
}

fn file(folder: &Path, set: u64) -> PathBuf {
    folder.join(format!("parts-{set:08}"))
}

fn save(journal: &mut Journal, set: u64, parts: u32) {
    for number in 0..parts {
        journal.save_part(set, number, &part_contents(set, number));
    }
    journal.parts.wait_for_all().unwrap();
}

/// Makes the parts of these sets durable, and forgets all others.
fn keep(journal: &mut Journal, sets: &[u64]) {
    journal.save_snapshot(b"names them");
    journal.keep_parts(sets);
    journal.sync().unwrap();
    journal.parts.wait_for_all().unwrap();
}

/// Returns how many parts can be read, all of which must be right.
fn readable(journal: &Journal, set: u64) -> usize {
    let parts = (0..20).filter_map(|number| Some((number, journal.part(set, number)?)));
    parts.inspect(|(number, part)| assert_eq!(**part, part_contents(set, *number))).count()
}

#[test]
fn parts_are_read_back() {
    let (folder, mut journal) = new_journal();
    save(&mut journal, 1, 3);
    save(&mut journal, 2, 5);
    keep(&mut journal, &[1, 2]);
    save(&mut journal, 3, 1);
    for _ in 0..2 {
        assert_eq!([0, 1, 2, 3].map(|set| readable(&journal, set)), [0, 3, 5, 1]);
        drop(journal);
        journal = open(&folder);
    }
    keep(&mut journal, &[2]);
    assert_eq!([1, 2, 3].map(|set| readable(&journal, set)), [0, 5, 0]);
}

#[test]
fn forgotten_parts_stay_until_the_snapshot_that_replaces_them_is_durable() {
    for is_snapshot_running in [false, true] {
        let (folder, mut journal) = new_journal();
        save(&mut journal, 1, 3);
        keep(&mut journal, &[1]);
        save(&mut journal, 2, 3);
        journal.save_state(b"any write");
        if is_snapshot_running {
            journal.save_snapshot(b"names set 2");
        }
        // The next set takes the file of a forgotten one, if that is free.
        let is_first_kept = |journal: &mut Journal, next| {
            save(journal, next, 1);
            file(folder.path(), 1).exists()
        };
        let meanwhile = |journal: &mut Journal| {
            if !is_snapshot_running {
                journal.save_snapshot(b"names set 2");
            }
            journal.keep_parts(&[2]);
            assert!(is_first_kept(journal, 3));
        };
        sync_around(&mut journal, meanwhile).unwrap();
        assert_eq!(is_first_kept(&mut journal, 4), !is_snapshot_running);
        journal.sync().unwrap();
        assert!(!is_first_kept(&mut journal, 5));
    }
}

#[test]
fn a_damaged_or_cut_part_is_missing() {
    let (folder, mut journal) = new_journal();
    save(&mut journal, 1, 4);
    let ends = journal.parts.files[&1].ends.clone();
    drop(journal);
    let path = file(folder.path(), 1);
    let complete = fs::read(&path).unwrap();
    for at in 0..ends[3] as usize {
        let part = ends.iter().position(|&end| at < end as usize).unwrap();
        let mut damaged = complete.clone();
        damaged[at] ^= 1;
        for bytes in [&damaged, &complete[..at]] {
            fs::write(&path, bytes).unwrap();
            let mut journal = open(&folder);
            assert_eq!(journal.part(1, part as u32), None, "byte {at}");
            assert!(readable(&journal, 1) >= part, "byte {at}");
            // It can be written again.
            for number in part as u32..4 {
                journal.save_part(1, number, &part_contents(1, number));
            }
            journal.parts.wait_for_all().unwrap();
            assert_eq!(readable(&journal, 1), 4);
        }
    }
}

/// The next start writes the last part again, so that must be the newest.
#[test]
fn a_part_that_is_written_again_is_the_last() {
    let (folder, mut journal) = new_journal();
    save(&mut journal, 1, 4);
    save(&mut journal, 1, 2);
    drop(journal);
    assert_eq!(readable(&open(&folder), 1), 2);
}

#[test]
fn a_reused_file_shows_no_old_parts() {
    let (folder, mut journal) = new_journal();
    save(&mut journal, 1, 9);
    keep(&mut journal, &[1]);
    save(&mut journal, 2, 9);
    keep(&mut journal, &[2]);
    let old = fs::metadata(file(folder.path(), 1)).unwrap().len();
    for parts in 1..9 {
        save(&mut journal, 3, parts);
        assert!(!file(folder.path(), 1).exists(), "the file isn't reused");
        assert!(fs::metadata(file(folder.path(), 3)).unwrap().len() >= old);
        drop(journal);
        journal = open(&folder);
        assert_eq!([1, 2, 3].map(|set| readable(&journal, set)), [0, 9, parts as usize]);
    }
}

/// A server can give up a set before any snapshot names it.
#[test]
fn the_file_of_an_incomplete_set_is_reused_at_once() {
    let (folder, mut journal) = new_journal();
    save(&mut journal, 1, 9);
    keep(&mut journal, &[1]);
    save(&mut journal, 2, 3);
    journal.keep_parts(&[1]);
    save(&mut journal, 3, 1);
    assert_eq!([1, 2, 3].map(|set| file(folder.path(), set).exists()), [true, false, true]);
    assert_eq!([1, 3].map(|set| readable(&journal, set)), [9, 1]);
}

/// The journal reads the next part before anybody asks for it.
#[test]
fn a_part_that_was_written_again_is_read_anew() {
    let (_folder, mut journal) = new_journal();
    save(&mut journal, 1, 2);
    assert!(journal.part(1, 0).is_some());
    let new = vec![7; part_contents(1, 1).len()];
    journal.save_part(1, 1, &new);
    journal.parts.wait_for_all().unwrap();
    assert_eq!(journal.part(1, 1).as_deref(), Some(&new[..]));
}

#[test]
fn a_forgotten_set_can_be_saved_again() {
    let (_folder, mut journal) = new_journal();
    save(&mut journal, 1, 9);
    journal.keep_parts(&[]);
    assert_eq!(readable(&journal, 1), 0);
    save(&mut journal, 1, 3);
    keep(&mut journal, &[1]);
    save(&mut journal, 2, 3);
    assert_eq!([1, 2].map(|set| readable(&journal, set)), [3, 3]);
}

#[test]
fn the_next_sync_reports_a_failed_write() {
    let (recorded, mut journal) = recorded_journal(SMALL);
    recorded.with_recorder(|recorder| recorder.syncs_left = 0);
    for number in 0..3 {
        journal.save_part(1, number, b"a part");
    }
    wait_until(|| journal.parts.thread.as_ref().unwrap().is_finished());
    recorded.with_recorder(|recorder| recorder.syncs_left = u64::MAX);
    journal.append(1, b"a");
    let error = journal.sync().unwrap_err().to_string();
    assert!(error.ends_with("parts-00000001: this sync fails"), "{error}");
    let error = journal.sync().unwrap_err().to_string();
    assert!(error.ends_with("restart the server"), "{error}");
}

/// After a crash of the process, a part may be in memory only.
#[test]
#[expect(clippy::disallowed_types, reason = "the time of the last write to a file")]
fn the_last_part_is_written_again_at_the_start() {
    use std::time::SystemTime;
    let folder = new_folder();
    save(&mut open(&folder), 1, 3);
    let file = fs::OpenOptions::new().write(true).open(file(folder.path(), 1)).unwrap();
    file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    assert_eq!(readable(&open(&folder), 1), 3);
    assert!(file.metadata().unwrap().modified().unwrap() > SystemTime::UNIX_EPOCH);
}

#[test]
fn the_files_shrink_with_the_state() {
    let (folder, mut journal) = new_journal();
    for (set, parts) in [20, 19, 18, 1, 1, 1, 2, 3].into_iter().enumerate() {
        let set = set as u64;
        save(&mut journal, set, parts);
        keep(&mut journal, &[set]);
        let sizes = (0..=set).filter_map(|set| fs::metadata(file(folder.path(), set)).ok());
        let sizes: Vec<_> = sizes.map(|it| it.len()).collect();
        assert!(sizes.len() <= 2);
        assert_eq!(journal.parts.bytes_on_disk(), sizes.iter().sum::<u64>(), "set {set}");
        if set == 5 {
            let size = HEADER_BYTES + part_contents(5, 0).len();
            assert!(sizes.iter().all(|&it| it < 3 * size as u64), "{sizes:?}");
        }
    }
}

#[test]
fn says_when_the_next_set_has_no_room() {
    let (recorded, mut journal) = recorded_journal(SMALL);
    let set_free = |journal: &mut Journal, free: u64| {
        recorded.leave_free(free as usize);
        journal.check_room().unwrap();
    };
    save(&mut journal, 1, 9);
    keep(&mut journal, &[1]);
    let size = journal.parts.files[&1].end() + journal.snapshot().len() as u64;
    for (free, has_room) in [(size - 1, false), (size, true), (0, false)] {
        set_free(&mut journal, free);
        assert_eq!(journal.has_room(), has_room, "{free} bytes are free");
    }

    // A part waits until there is space.
    journal.save_part(2, 0, &part_contents(2, 0));
    wait_until(|| journal.parts.is_stuck());
    set_free(&mut journal, 0);
    assert_eq!((journal.has_room(), journal.parts_in_progress()), (false, 1));
    set_free(&mut journal, 10 * size);
    wait_until(|| journal.parts_in_progress() == 0);
    save(&mut journal, 2, 7);
    keep(&mut journal, &[2]);
    journal.writer_mut().spare.wait().unwrap();
    journal.check_room().unwrap();
    journal.writer_mut().spare.wait().unwrap();
    assert!(journal.has_room());

    // Two files are enough for ever.
    set_free(&mut journal, 0);
    assert!(journal.has_room());
    save(&mut journal, 3, 7);
    keep(&mut journal, &[3]);
    assert_eq!([2, 3].map(|set| readable(&journal, set)), [0, 7]);

    // A batch that needs a part waits until the caller has made room.
    set_free(&mut journal, 0);
    journal.save_part(4, 0, &part_contents(4, 0));
    // More than the unused end of the file that set 4 has got.
    for number in 0..12 {
        journal.save_part(5, number, &part_contents(5, number));
    }
    journal.save_snapshot(b"names both");
    for _ in 0..2 {
        assert_eq!(journal.sync().unwrap_err().kind(), ErrorKind::StorageFull);
    }
    set_free(&mut journal, 10 * size);
    while journal.sync().is_err() {}
    assert_eq!([4, 5].map(|set| readable(&journal, set)), [1, 12]);
}

#[test]
fn a_part_gets_the_space_of_the_next_segment_although_free_space_is_unknown() {
    let (recorded, mut journal) = recorded_journal(Options { segment_bytes: 1 << 18 });
    recorded.leave_free(0);
    recorded.with_recorder(|recorder| recorder.hides_free_space = true);
    journal.save_part(1, 0, &vec![1; 100_000]);
    wait_until(|| journal.needs_room_check());
    journal.check_room().unwrap();
    wait_until(|| journal.parts_in_progress() == 0);
}

/// A server begins to save its next state in the step in which it names the parts of the last one.
#[test]
fn a_snapshot_does_not_wait_for_later_parts() {
    let (recorded, mut journal) = recorded_journal(SMALL);
    save(&mut journal, 1, 1);
    keep(&mut journal, &[1]);
    save(&mut journal, 2, 1);
    // The snapshot fits, and the part doesn't.
    recorded.leave_free(40);
    journal.save_snapshot(b"names 2");
    journal.keep_parts(&[1, 2]);
    journal.save_part(3, 0, &part_contents(3, 0));
    journal.sync().expect("it doesn't wait for set 3");
    assert_eq!(readable(&journal, 2), 1);
}

#[test]
fn a_folder_on_a_full_disk_opens() {
    let (folder, mut journal) = new_journal();
    // The file ends with the last part, or in the middle of one that was being written.
    for (set, more) in [(1, 0), (2, 50)] {
        save(&mut journal, set, 3);
        let end = journal.parts.files[&set].end();
        let path = file(folder.path(), set);
        fs::OpenOptions::new().write(true).open(path).unwrap().set_len(end + more).unwrap();
    }
    let sizes = || [1, 2].map(|set| fs::metadata(file(folder.path(), set)).unwrap().len());
    let before = sizes();
    drop(journal);
    drop(open(&folder));
    assert_eq!(sizes(), before, "the disk may have no space for more");
}
