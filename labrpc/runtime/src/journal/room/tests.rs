//! One test for each rule, on a disk of a given size.

use crate::journal::power_cuts::{Recorded, Recorder, new_folder};
use crate::journal::tests::{SMALL, commit, recorded_journal};
use crate::journal::{Journal, Options};
use crate::tests::wait_until;
use labrpc::{Persister, Rng};
use std::fs;

const SEGMENT: u64 = 1 << 20;

/// The size of the parts and of the records in these tests. Ten of them fill a segment.
const UNIT: usize = 100_000;

fn new_journal() -> (Recorded, Journal) {
    let disk = Recorded::new(new_folder(), Options { segment_bytes: SEGMENT }, Rng::new(1));
    disk.with_recorder(|recorder| recorder.cuts_power = false);
    let mut journal = disk.open();
    journal.writer_mut().spare.wait().unwrap();
    (disk, journal)
}

fn append(journal: &mut Journal, records: u8) {
    for number in 0..records {
        commit(journal, &vec![number; UNIT]);
        journal.writer_mut().spare.wait().unwrap();
    }
}

fn add_parts(journal: &mut Journal, set: u64, parts: u32) {
    for number in 0..parts {
        journal.save_part(set, number, &vec![1; UNIT]);
    }
}

/// Saves a state, and forgets the last one.
fn save(journal: &mut Journal, set: u64, parts: u32) {
    add_parts(journal, set, parts);
    journal.save_snapshot(b"names the set");
    journal.keep_parts(&[set]);
    journal.sync().unwrap();
    journal.parts.wait_for_all().unwrap();
}

/// Lets another program take the space of the next segment, and all other space but `free` bytes.
fn lose_next_segment(disk: &Recorded, journal: &mut Journal, free: usize) {
    while journal.writer_mut().spare.make_room(SEGMENT).unwrap() {}
    disk.leave_free(free);
    assert!(!journal.has_room());
}

/// Does what a node without clients does in ten seconds.
fn idle(journal: &mut Journal) {
    for _ in 0..10 {
        journal.check_room().unwrap();
        journal.sync().unwrap();
        journal.writer_mut().spare.wait().unwrap();
        journal.parts.wait_for_all().unwrap();
    }
}

/// Checks the room once while parts wait for space. Returns how many bytes the log has given them.
fn give_to_parts(journal: &mut Journal) -> u64 {
    wait_until(|| journal.parts.is_stuck());
    let room = |journal: &Journal| journal.writer().current.room() + journal.writer().spare.room();
    let before = room(journal);
    journal.check_room().unwrap();
    before - room(journal)
}

#[test]
#[ignore = "long"]
fn a_smaller_state_makes_room_for_the_next_segment() {
    // In the second case, the files are only a little too large.
    for (parts, free) in [(21, 0), (36, 400_000)] {
        let (disk, mut journal) = new_journal();
        save(&mut journal, 1, 40);
        save(&mut journal, 2, 40);
        lose_next_segment(&disk, &mut journal, free);
        idle(&mut journal);
        assert!(!journal.has_room());
        save(&mut journal, 3, parts);
        idle(&mut journal);
        assert!(journal.has_room(), "with {parts} parts");
        drop(journal);
        assert_eq!(disk.open().part(3, parts - 1).unwrap().len(), UNIT);
    }
}

#[test]
fn the_last_records_of_a_segment_do_not_keep_the_disk_full() {
    let (disk, mut journal) = new_journal();
    append(&mut journal, 11);
    journal.trim(9);
    journal.sync().unwrap();
    lose_next_segment(&disk, &mut journal, 4 * UNIT);
    idle(&mut journal);
    assert!(journal.has_room() && !journal.is_dirty());
    let contents = journal.disk.clone();
    drop(journal);
    assert!(disk.open().disk == contents);
}

#[test]
fn parts_get_the_reserve_only_if_all_of_them_fit() {
    // The second set needs a part of both segments. The third would leave too little for deletions.
    for (parts, fits) in [(5, true), (15, true), (19, false), (30, false)] {
        let (disk, mut journal) = new_journal();
        save(&mut journal, 1, 40);
        disk.leave_free(0);
        journal.expect_parts(2, u64::from(parts) * UNIT as u64);
        add_parts(&mut journal, 2, 1);
        assert_eq!(give_to_parts(&mut journal) > 0, fits, "{parts} parts");
        if fits {
            add_parts(&mut journal, 2, parts);
            wait_until(|| journal.parts_in_progress() == 0);
        }
        assert!(journal.space() > UNIT, "deletions are still possible");
    }
}

/// The log counts only once, although the incomplete set has most of it already.
#[test]
fn a_state_that_has_grown_gets_the_reserve() {
    let (disk, mut journal) = new_journal();
    save(&mut journal, 1, 1);
    append(&mut journal, 29);
    disk.leave_free(25 * UNIT);
    add_parts(&mut journal, 2, 29);
    assert!(give_to_parts(&mut journal) > 0);
    wait_until(|| journal.parts_in_progress() == 0);
}

#[test]
fn deletions_get_the_space_of_the_next_snapshot_when_the_reserve_is_used_up() {
    let (disk, mut journal) = new_journal();
    save(&mut journal, 1, 5);
    save(&mut journal, 2, 5);
    append(&mut journal, 10);
    lose_next_segment(&disk, &mut journal, 0);
    assert_eq!(journal.space(), 0);
    idle(&mut journal);
    assert!(!journal.has_room() && journal.space() > UNIT, "{} bytes", journal.space());
    append(&mut journal, 1);
}

#[test]
fn the_folder_shrinks_with_the_state() {
    let (disk, mut journal) = new_journal();
    save(&mut journal, 1, 40);
    save(&mut journal, 2, 40);
    append(&mut journal, 25);
    journal.trim(journal.log().end);
    save(&mut journal, 3, 25);
    let expected = 2 * SEGMENT as usize + 2 * 25 * UNIT;
    let used = disk.with_recorder(|recorder| recorder.used_bytes());
    assert!((expected..expected + UNIT).contains(&used), "{used} bytes");
}

#[test]
fn a_full_disk_can_be_marked_with_a_level() {
    let (disk, mut journal) = recorded_journal(SMALL);
    commit(&mut journal, b"record");
    journal.writer_mut().spare.wait().unwrap();
    disk.after_power_cuts().for_each(drop);
    disk.leave_free(0);
    let id = journal.folder.id;
    for (old, level) in [(0, 1), (1, 2), (2, 10)] {
        journal.raise_level(level);
        assert_eq!(journal.level(), level);
        // The same bytes as on a disk with room, so earlier versions read them in the same way.
        let format = fs::read_to_string(disk.path().join("format")).unwrap();
        assert_eq!(format, format!("journal format 1, id {id:016x}, level {level}\n"));
        for folder in disk.after_power_cuts() {
            let found = Journal::open(folder.path(), SMALL).unwrap().level();
            assert!([old, level].contains(&found), "{found} after {old}");
        }
        for _ in 0..20 {
            disk.with_recorder(Recorder::cut_power);
        }
        for folder in disk.after_power_cuts() {
            assert_eq!(Journal::open(folder.path(), SMALL).unwrap().level(), level);
        }
    }
}

/// The process ends at each sync of the mark. Then the power fails, at once or after the next
/// start.
#[test]
fn an_interrupted_mark_leaves_a_folder_that_opens() {
    for syncs in 0..3 {
        let (disk, mut journal) = recorded_journal(SMALL);
        disk.leave_free(0);
        disk.with_recorder(|recorder| recorder.syncs_left = syncs);
        journal.raise_level(1);
        assert_eq!(journal.level(), 0);
        drop(journal);
        let levels = || {
            disk.after_power_cuts().for_each(drop);
            for _ in 0..40 {
                disk.with_recorder(Recorder::cut_power);
            }
            disk.after_power_cuts().map(|it| Journal::open(it.path(), SMALL).unwrap().level())
        };
        assert!(levels().all(|level| level <= 1));
        disk.with_recorder(|recorder| recorder.syncs_left = u64::MAX);
        let read = disk.open().level();
        assert_eq!(read, u16::from(syncs == 2));
        assert!(levels().all(|level| level == read), "what a start has read is durable");
    }
}

#[test]
fn a_file_system_without_a_size_is_not_full() {
    use crate::journal::files::system_free_bytes;
    #[cfg(target_os = "linux")]
    assert_eq!(system_free_bytes("/proc".as_ref()), u64::MAX);
    assert!(system_free_bytes(new_folder().path()) > 0);
}
