//! Tests of the reader alone. The package `kvraft-server` tests it with many kinds of damage.

use super::{Damage, JournalReader, untouched};
use crate::journal::tests::{SMALL, commit, new_journal};
use crate::journal::{Journal, JournalError};
use std::fs;
use std::io::{self, Cursor, Read, Seek, SeekFrom};

#[test]
fn a_reader_and_a_server_exclude_each_other() {
    let (folder, mut journal) = new_journal();
    commit(&mut journal, b"x");
    assert!(matches!(JournalReader::open(folder.path()), Err(JournalError::InUse(_))));
    drop(journal);
    let disk = JournalReader::open(folder.path()).unwrap().into_disk(&[], 1..2);
    assert!(JournalReader::open(folder.path()).is_ok());
    assert!(matches!(Journal::open(folder.path(), SMALL), Err(JournalError::InUse(_))));
    drop(disk);
}

#[test]
fn the_records_after_a_damaged_batch_are_told_from_those_before() {
    let (folder, mut journal) = new_journal();
    commit(&mut journal, b"first");
    let offset = journal.writer().current.used;
    commit(&mut journal, b"second");
    commit(&mut journal, b"third");
    drop(journal);
    let file = folder.path().join("segment-00000001");
    let mut bytes = fs::read(&file).unwrap();
    bytes[offset as usize + 30] ^= 1;
    fs::write(&file, bytes).unwrap();

    let reader = JournalReader::open(folder.path()).unwrap();
    let confirmed = [1, 2, 3].map(|index| reader.record(index).map(|it| it.confirmed_by));
    assert_eq!(confirmed, [Some(1), None, Some(3)]);
    assert!(reader.has_end());
    assert_eq!(reader.damage(Some(2)), [Damage::Corrupt { file, offset }]);
}

#[test]
fn a_later_format_is_not_taken_for_damage() {
    let (folder, journal) = new_journal();
    drop(journal);
    fs::write(folder.path().join("format"), "journal format 2, id 1\n").unwrap();
    assert!(matches!(JournalReader::open(folder.path()), Err(JournalError::Format { .. })));
}

/// A file whose second page can't be read.
struct BadSector(Cursor<Vec<u8>>);

impl Read for BadSector {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.0.position() == 4096 { Err(io::Error::other("bad")) } else { self.0.read(buffer) }
    }
}

impl Seek for BadSector {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.0.seek(to)
    }
}

#[test]
fn a_bad_sector_costs_only_its_page() {
    let bytes = untouched::read_pages(BadSector(Cursor::new(vec![1; 9000]))).unwrap();
    assert!(bytes == [vec![1; 4096], vec![0xff; 4096], vec![1; 808]].concat());
}
