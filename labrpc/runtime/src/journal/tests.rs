//! One test for each rule, on real files that are cut, changed or removed.

use super::files::Kind;
use super::power_cuts::{Recorded, new_folder};
use super::{Journal, JournalError, Options};
use labrpc::{Disk, Persister, Rng};
use std::assert_matches;
use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

pub(crate) const SMALL: Options = Options { segment_bytes: 1024 };

fn open(folder: &Path) -> Result<Journal, JournalError> {
    Journal::open(folder, SMALL)
}

pub(crate) fn new_journal() -> (TempDir, Journal) {
    let folder = new_folder();
    let journal = open(folder.path()).unwrap();
    (folder, journal)
}

/// Returns a new journal in a recorded folder, when its spare segment is ready.
pub(crate) fn recorded_journal(options: Options) -> (Recorded, Journal) {
    let recorded = Recorded::new(new_folder(), options, Rng::new(1));
    let mut journal = recorded.open();
    journal.writer_mut().spare.wait().unwrap();
    (recorded, journal)
}

/// Appends a record, and makes it durable.
pub(crate) fn commit(journal: &mut Journal, record: &[u8]) {
    journal.append(journal.log().end, record);
    journal.sync().unwrap();
}

/// Changes the contents of a file.
fn change(path: &Path, change: impl FnOnce(&mut [u8])) {
    let mut bytes = fs::read(path).unwrap();
    change(&mut bytes);
    fs::write(path, bytes).unwrap();
}

/// Returns the disks after each of four small batches, the positions between these batches, and the
/// folder.
fn four_batches() -> (Vec<Disk>, Vec<usize>, TempDir) {
    let (folder, mut journal) = new_journal();
    let (mut disks, mut ends) = (vec![journal.disk.clone()], vec![0]);
    for index in 1..5 {
        journal.save_state(&[index]);
        commit(&mut journal, b"some bytes");
        disks.push(journal.disk.clone());
        ends.push(journal.writer().current.used as usize);
    }
    (disks, ends, folder)
}

fn segment(folder: &TempDir, number: u64) -> PathBuf {
    folder.path().join(format!("segment-{number:08}"))
}

/// Returns where the file is damaged.
fn damaged_at(result: Result<Journal, JournalError>, path: &Path) -> u64 {
    match result.map(|journal| journal.disk) {
        Err(JournalError::Damaged { file, offset, .. }) if file == path => offset,
        other => panic!("expected damage in {}, found {other:?}", path.display()),
    }
}

#[test]
fn an_incomplete_last_batch_is_dropped_and_overwritten() {
    let (disks, ends, folder) = four_batches();
    let path = segment(&folder, 1);
    let complete = fs::read(&path).unwrap();
    for cut in ends[3]..ends[4] {
        let mut bytes = complete.clone();
        bytes[cut..].fill(0);
        fs::write(&path, &bytes).unwrap();
        fs::remove_file(folder.path().join("synced")).unwrap();
        let journal = open(folder.path()).unwrap();
        assert_eq!(journal.disk, disks[3], "cut at {cut}");
        drop(journal);
        assert!(fs::read(&path).unwrap()[ends[3]..].iter().all(|&byte| byte == 0), "cut at {cut}");
    }
}

#[test]
fn a_damaged_batch_before_a_valid_one_is_refused() {
    let (_, ends, folder) = four_batches();
    let path = segment(&folder, 1);
    let complete = fs::read(&path).unwrap();
    for at in 0..ends[3] {
        let mut bytes = complete.clone();
        bytes[at] ^= 1;
        fs::write(&path, &bytes).unwrap();
        let _ = fs::remove_file(folder.path().join("synced"));
        let batch = ends.iter().rposition(|&end| end <= at).unwrap();
        assert_eq!(damaged_at(open(folder.path()), &path), ends[batch] as u64);
    }
    fs::write(&path, &complete).unwrap();
    open(folder.path()).unwrap();
}

/// Without the second batch, the log would have the old record again.
#[test]
fn a_damaged_batch_at_the_end_of_a_segment_is_refused() {
    let (folder, mut journal) = new_journal();
    commit(&mut journal, b"old");
    let end = journal.writer().current.used;
    journal.truncate(1);
    commit(&mut journal, b"new");
    commit(&mut journal, &[0; 1000]);
    assert_eq!(journal.writer().current.number, 2);
    drop(journal);
    let path = segment(&folder, 1);
    change(&path, |bytes| bytes[end as usize] ^= 1);
    assert_eq!(damaged_at(open(folder.path()), &path), end);
}

/// Otherwise a client could keep a server from starting after a power cut.
#[test]
fn a_record_that_looks_like_batches_is_not_taken_for_them() {
    let (_, _, other) = four_batches();
    let (folder, mut journal) = new_journal();
    commit(&mut journal, &fs::read(segment(&other, 1)).unwrap());
    drop(journal);
    change(&segment(&folder, 1), |bytes| bytes[..8].fill(0));
    fs::remove_file(folder.path().join("synced")).unwrap();
    assert_eq!(open(folder.path()).unwrap().disk, Disk::default());
}

#[test]
fn a_lost_durable_batch_is_refused() {
    let (disks, ends, folder) = four_batches();
    let path = segment(&folder, 1);
    let mut bytes = fs::read(&path).unwrap();
    bytes[ends[3]..].fill(0);
    fs::write(&path, &bytes).unwrap();
    assert_eq!(damaged_at(open(folder.path()), &path), ends[3] as u64);
    fs::remove_file(&path).unwrap();
    assert_eq!(damaged_at(open(folder.path()), &segment(&folder, 2)), 0);

    // A missing or invalid number means nothing.
    fs::write(&path, &bytes).unwrap();
    fs::write(folder.path().join("synced"), [9; 16]).unwrap();
    assert_eq!(open(folder.path()).unwrap().disk, disks[3]);
}

#[test]
#[expect(clippy::disallowed_types, reason = "the time of the last write to a file")]
fn the_last_batch_is_written_again_at_the_start() {
    use std::time::SystemTime;
    let (disks, _, folder) = four_batches();
    let file = OpenOptions::new().write(true).open(segment(&folder, 1)).unwrap();
    file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
    assert_eq!(open(folder.path()).unwrap().disk, disks[4]);
    assert!(file.metadata().unwrap().modified().unwrap() > SystemTime::UNIX_EPOCH);
}

#[test]
fn a_missing_segment_or_snapshot_is_refused() {
    let (folder, mut journal) = new_journal();
    journal.save_snapshot(b"everything before 1");
    for _ in 1..50 {
        commit(&mut journal, &[0; 100]);
    }
    let number = journal.writer().current.number;
    drop(journal);

    let hidden = folder.path().join("hidden");
    for missing in 1..number {
        let path = segment(&folder, missing);
        fs::rename(&path, &hidden).unwrap();
        damaged_at(open(folder.path()), &segment(&folder, missing + 1));
        fs::rename(&hidden, &path).unwrap();
    }
    let snapshot = folder.path().join("snapshot-00000001");
    change(&snapshot, |bytes| *bytes.last_mut().unwrap() ^= 1);
    damaged_at(open(folder.path()), &snapshot);
    fs::remove_file(&snapshot).unwrap();
    damaged_at(open(folder.path()), &snapshot);
}

#[test]
fn deleted_files_that_come_back_are_ignored() {
    let (folder, mut journal) = new_journal();
    let mut old = BTreeMap::new();
    for index in 1..60 {
        journal.append(index, &[0; 100]);
        journal.trim(index.saturating_sub(3));
        if index % 10 == 0 {
            journal.save_snapshot(&[index as u8]);
        }
        journal.sync().unwrap();
        let snapshot = journal.folder.file(Kind::Snapshot, journal.writer().snapshot);
        for path in [segment(&folder, journal.writer().current.number), snapshot] {
            old.extend(fs::read(&path).ok().map(|bytes| (path, bytes)));
        }
    }
    let disk = journal.disk.clone();
    drop(journal);
    // This deletes old segments that were kept for new ones.
    drop(open(folder.path()).unwrap());
    let names = || fs::read_dir(folder.path()).unwrap().count();
    // These are `lock`, `format`, `synced`, a snapshot, one or two segments in use, and the next.
    let expected = names();
    assert_matches!(expected, 6 | 7, "{expected} files");
    let mut rng = Rng::new(1);
    for _ in 0..20 {
        for (path, bytes) in &old {
            if !path.exists() && rng.chance(1, 2) {
                fs::write(path, bytes).unwrap();
            }
        }
        assert_eq!(open(folder.path()).unwrap().disk, disk);
        assert_eq!(names(), expected);
    }
}

#[test]
fn only_one_server_can_use_a_folder() {
    let (folder, journal) = new_journal();
    let error = open(folder.path()).err().unwrap();
    assert_matches!(error, JournalError::InUse(_));
    assert!(error.to_string().contains("stop it, or choose another directory"), "{error}");
    drop(journal);
    open(folder.path()).unwrap();
}

#[cfg(unix)]
#[test]
fn other_users_cannot_look_into_a_new_folder() {
    let folder = new_folder();
    let path = folder.path().join("new");
    open(&path).unwrap();
    let mode = std::os::unix::fs::PermissionsExt::mode(&fs::metadata(path).unwrap().permissions());
    assert_eq!(mode & 0o777, 0o700);
}

#[test]
fn an_unknown_format_is_refused() {
    let (_, _, folder) = four_batches();
    let path = folder.path().join("format");
    let format = fs::read_to_string(&path).unwrap();
    for other in [&*format.replace("format 1", "format 2"), "", "\0\0\0"] {
        fs::write(&path, other).unwrap();
        let error = open(folder.path()).err().unwrap();
        assert_matches!(&error, JournalError::Format { found, .. } if found == other, "{error}");
    }
    fs::write(&path, format).unwrap();
    open(folder.path()).unwrap();
}

/// Versions without levels take what follows the id for a part of it, and refuse the folder.
#[test]
fn a_folder_keeps_its_level() {
    let (_, _, folder) = four_batches();
    for level in [0, 1, 3] {
        let mut journal = open(folder.path()).unwrap();
        assert_eq!(journal.level(), u16::from(level == 3));
        journal.raise_level(level);
        journal.raise_level(level / 2);
        assert_eq!(journal.level(), level);
        let format = fs::read_to_string(folder.path().join("format")).unwrap();
        assert_eq!(format.ends_with(&format!(", level {level}\n")), level > 0, "{format}");
    }
}

#[test]
fn an_interrupted_creation_is_finished() {
    let folder = new_folder();
    let path = folder.path().join("a/b/c");
    drop(open(&path).unwrap());
    File::create(path.join("format")).unwrap();
    fs::remove_file(path.join("segment-00000002")).unwrap();
    fs::remove_file(path.join("segment-00000001")).unwrap();
    assert_eq!(open(&path).unwrap().disk, Disk::default());
}

/// Otherwise a power cut could remove the folder, with everything in it.
#[test]
fn each_start_syncs_the_parent_of_the_folder() {
    let folder = new_folder();
    open(&folder.path().join("old")).unwrap();
    let recorded = Recorded::new(folder, SMALL, Rng::new(1));
    recorded.with_recorder(|recorder| recorder.syncs_left = 0);
    for name in ["old", "new"] {
        let error = open(&recorded.path().join(name)).err().unwrap().to_string();
        assert!(error.starts_with(&format!("{}: ", recorded.path().display())), "{error}");
    }
}

#[test]
fn a_failed_sync_is_final() {
    let (recorded, mut journal) = recorded_journal(SMALL);
    recorded.with_recorder(|recorder| recorder.syncs_left = 0);
    journal.append(1, b"a");
    let error = journal.sync().unwrap_err().to_string();
    assert!(error.ends_with("segment-00000001: this sync fails"), "{error}");
    recorded.with_recorder(|recorder| recorder.syncs_left = u64::MAX);
    let error = journal.sync().unwrap_err().to_string();
    assert!(error.ends_with("restart the server"), "{error}");
    assert!(journal.is_dirty());
}

#[test]
fn the_next_segment_is_created_ahead_of_time() {
    let folder = new_folder();
    let options = Options { segment_bytes: 1 << 14 };
    let mut journal = Journal::open(folder.path(), options).unwrap();
    journal.writer_mut().spare.wait().unwrap();
    let path = segment(&folder, 2);
    change(&path, |bytes| *bytes.last_mut().unwrap() = 1);
    while journal.writer().current.number == 1 {
        commit(&mut journal, &[0; 100]);
    }
    assert_eq!(fs::read(&path).unwrap().last(), Some(&1), "the file was created again");
}

#[test]
fn old_segments_become_new_ones() {
    let (folder, mut journal) = new_journal();
    #[cfg(unix)]
    let (mut old, mut reused) = (BTreeMap::new(), 0);
    for index in 1..200 {
        journal.append(index, &[index as u8; 100]);
        journal.trim(index);
        journal.sync().unwrap();
        journal.writer_mut().spare.wait().unwrap();
        let next = segment(&folder, journal.writer().current.number + 1);
        assert!(fs::read(&next).unwrap().iter().all(|&byte| byte == 0), "{}", next.display());
        #[cfg(unix)]
        if let Some(name) = old.insert(
            std::os::unix::fs::MetadataExt::ino(&fs::metadata(&next).unwrap()),
            next.clone(),
        ) {
            reused += usize::from(name != next && !name.exists());
        }
    }
    #[cfg(unix)]
    assert!(reused > 10, "{reused} segments were reused");
    #[cfg(not(unix))]
    support::skip("recognising a reused file needs Unix");
    let files = journal.folder.list(Kind::Segment).unwrap().len();
    assert!(files <= 5, "{files} segments");
}

#[test]
fn a_snapshot_and_a_trim_make_room_on_a_full_disk() {
    let options = Options { segment_bytes: 4096 };
    let recorded = Recorded::new(new_folder(), options, Rng::new(1));
    let mut journal = recorded.open();
    let append = |journal: &mut Journal| {
        journal.append(journal.log().end, &[0; 100]);
        journal.sync()?;
        journal.writer_mut().spare.wait()
    };
    // First the log fills the disk, then something else, while there is a spare segment.
    for is_full_of_segments in [true, false] {
        let capacity = if is_full_of_segments { 20_000 } else { journal.bytes_on_disk() + 200 };
        recorded.with_recorder(|recorder| recorder.capacity = capacity as usize);
        while is_full_of_segments && journal.has_room() {
            append(&mut journal).unwrap();
        }
        journal.save_snapshot(&[is_full_of_segments.into(); 3000]);
        journal.sync().unwrap();
        assert!(!journal.has_room());
        journal.trim(journal.log().end);
        journal.sync().unwrap();
        recorded.with_recorder(|recorder| recorder.capacity = 20_000);
        journal.check_room().unwrap();
        journal.writer_mut().spare.wait().unwrap();
        assert!(journal.has_room());
    }
    // The snapshot takes the spare segment when the current one is full too.
    while journal.writer().current.room() > 200 {
        append(&mut journal).unwrap();
    }
    let capacity = journal.bytes_on_disk() as usize + 200;
    recorded.with_recorder(|recorder| recorder.capacity = capacity);
    journal.save_snapshot(&[2; 3000]);
    journal.trim(journal.log().end);
    journal.append(journal.log().end, &[0; 300]);
    journal.sync().unwrap();
    journal.writer_mut().spare.wait().unwrap();

    let error = std::iter::from_fn(|| Some(append(&mut journal))).find_map(Result::err).unwrap();
    assert_eq!(error.kind(), ErrorKind::StorageFull);
    let log = journal.log();
    drop(journal);
    assert_eq!(recorded.open().log(), log.start..log.end - 1);
}

#[test]
fn a_batch_that_waits_for_space_is_in_the_last_segment() {
    let (recorded, mut journal) = recorded_journal(SMALL);
    commit(&mut journal, &[1; 20]);
    journal.writer_mut().spare.wait().unwrap();
    recorded.leave_free(0);
    journal.append(2, &[2; 2000]);
    for free in [0, 1000] {
        assert_eq!(journal.sync().unwrap_err().kind(), ErrorKind::StorageFull);
        recorded.leave_free(free);
        journal.check_room().unwrap();
        journal.writer_mut().spare.wait().unwrap();
        assert_eq!(journal.folder.list(Kind::Segment).unwrap(), [1, 2]);
    }
    recorded.leave_free(10_000);
    journal.sync().unwrap();
    journal.writer_mut().spare.wait().unwrap();
    assert_eq!(journal.folder.list(Kind::Segment).unwrap(), [1, 2, 3]);
    assert!(journal.has_room());
}

/// Otherwise, a small disk would stay full for ever.
#[test]
fn a_segment_that_was_cut_is_filled_again_when_there_is_room_for_it() {
    let (recorded, mut journal) = recorded_journal(Options { segment_bytes: 1 << 18 });
    recorded.leave_free(0);
    journal.save_snapshot(&vec![1; 150_000]);
    journal.sync().unwrap();
    recorded.leave_free(300_000);
    journal.check_room().unwrap();
    journal.writer_mut().spare.wait().unwrap();
    journal.check_room().unwrap();
    assert!(!journal.writer().spare.is_disk_full);
}

#[test]
fn an_empty_snapshot_gets_room_on_a_full_disk() {
    let (recorded, mut journal) = recorded_journal(SMALL);
    recorded.leave_free(0);
    journal.save_snapshot(b"");
    journal.sync().unwrap();
}

/// Runs `write` and a sync many times. Checks that the segments exceed three times the live data by
/// less than three segments.
fn check_disk_use(case: &str, mut write: impl FnMut(&mut Journal, u64)) {
    let (folder, mut journal) = new_journal();
    for step in 0..3000 {
        write(&mut journal, step);
        journal.sync().unwrap();
        let live = journal.disk.raft_state_bytes() as u64 + 8 * journal.log().count() as u64;
        let bytes = journal.writer().segments_bytes();
        assert!(bytes < 3 * (live + SMALL.segment_bytes), "{case}: {bytes} bytes for {live}");
    }
    let disk = journal.disk.clone();
    drop(journal);
    assert_eq!(open(folder.path()).unwrap().disk, disk);
}

#[test]
#[ignore = "long"]
fn the_disk_use_is_bounded() {
    let append = |journal: &mut Journal, bytes| journal.append(journal.log().end, &vec![0; bytes]);
    check_disk_use("never trimmed", |journal, _| append(journal, 20));
    check_disk_use("trimmed at once", |journal, step| {
        append(journal, 50);
        journal.trim(step);
    });
    check_disk_use("trimmed rarely", |journal, step| {
        append(journal, 50);
        if step % 500 == 499 {
            journal.trim(step - 10);
        }
    });
    for (case, records, bytes) in [("one record", 1, 10), ("a long log", 500, 100)] {
        check_disk_use(&format!("{case} and many states"), |journal, step| {
            if step < records {
                append(journal, bytes);
            }
            journal.save_state(&[0; 20]);
        });
    }
    check_disk_use("the end is replaced", |journal, step| {
        append(journal, 100);
        if step > 300 {
            journal.truncate(300);
        }
    });
}
