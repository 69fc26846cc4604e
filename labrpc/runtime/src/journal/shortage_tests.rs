//! A journal that gets no descriptor and no thread. `power_cuts.rs` has random shortages.

use super::files::Kind;
use super::power_cuts::{Recorded, new_folder};
use super::tests::{SMALL, commit, recorded_journal};
use super::{Journal, JournalReader};
use crate::durable;
use crate::stopper::Stopper;
use crate::tests::wait_until;
use labrpc::{Persister, Rng};
use std::io::ErrorKind;

fn refuse(recorded: &Recorded, refusals: u64) {
    recorded.with_recorder(|recorder| recorder.refusals = refusals);
}

fn save_part(journal: &mut Journal, set: u64, number: u32) {
    journal.save_part(set, number, b"a part");
    wait_until(|| journal.parts_in_progress() == 0);
}

#[test]
fn the_segment_grows_until_there_is_a_next_one() {
    let (recorded, mut journal) = recorded_journal(SMALL);
    refuse(&recorded, u64::MAX);
    for _ in 0..40 {
        commit(&mut journal, &[1; 100]);
    }
    assert_eq!(journal.folder.list(Kind::Segment).unwrap(), [1, 2]);
    assert!(journal.has_room());
    refuse(&recorded, 0);
    commit(&mut journal, &[1; 100]);
    journal.writer_mut().spare.wait().unwrap();
    assert_eq!(journal.folder.list(Kind::Segment).unwrap(), [1, 2, 3, 4]);
    drop(journal);
    assert_eq!(recorded.open().log(), 1..42);
}

#[test]
fn a_power_cut_while_the_segment_grows_does_not_look_like_damage() {
    for seed in 0..100 {
        let recorded = Recorded::new(new_folder(), SMALL, Rng::new(seed));
        let mut journal = recorded.open();
        journal.writer_mut().spare.wait().unwrap();
        refuse(&recorded, u64::MAX);
        for _ in 0..2 {
            commit(&mut journal, &[1; 700]);
        }
        drop(recorded.after_power_cuts());
        // This batch finds the second segment full, and no third one.
        commit(&mut journal, &[1; 700]);
        assert!(journal.writer_mut().current.bytes > SMALL.segment_bytes);
        let folders: Vec<_> = recorded.after_power_cuts().collect();
        assert!(!folders.is_empty());
        for folder in folders {
            let reader = JournalReader::open(folder.path()).unwrap();
            assert!(reader.has_end(), "seed {seed}: {:?}", reader.damage(None));
        }
    }
}

#[test]
fn the_next_batch_replaces_a_missing_spare_segment() {
    // First the thread is refused, and then its file.
    for refusals in [0b01, 0b10] {
        let (recorded, mut journal) = recorded_journal(SMALL);
        commit(&mut journal, &[1; 900]);
        refuse(&recorded, refusals);
        for expected in [&[1, 2][..], &[1, 2, 3]] {
            commit(&mut journal, &[1; 200]);
            journal.writer_mut().spare.wait().unwrap();
            assert_eq!(journal.folder.list(Kind::Segment).unwrap(), expected);
        }
    }
}

#[test]
fn parts_are_read_while_others_wait() {
    let (recorded, mut journal) = recorded_journal(SMALL);
    save_part(&mut journal, 1, 0);
    drop(journal);
    let mut journal = recorded.open();
    save_part(&mut journal, 2, 0);
    refuse(&recorded, u64::MAX);
    journal.save_part(3, 0, b"a part");
    commit(&mut journal, b"a record");
    assert!(journal.part(1, 0).is_some() && journal.part(2, 0).is_some());
    journal.save_snapshot(b"names set 3");
    assert_eq!(journal.sync().unwrap_err().kind(), ErrorKind::ResourceBusy);
    assert_eq!((journal.parts_in_progress(), journal.has_room()), (1, true));
    refuse(&recorded, 0);
    wait_until(|| journal.parts_in_progress() == 0);
    journal.sync().unwrap();
    assert!(journal.part(3, 0).is_some());
}

#[test]
fn a_snapshot_takes_the_reserve_or_waits_until_the_node_stops() {
    let (recorded, mut journal) = recorded_journal(SMALL);
    let poll = mio::Poll::new().unwrap();
    let stopper = Stopper::new(poll.registry(), mio::Token(0)).unwrap();
    for (snapshot, refusals) in [(b"first", 0b1), (b"other", 0b1111_1111)] {
        refuse(&recorded, refusals);
        journal.save_snapshot(snapshot);
        if refusals == 1 {
            journal.sync().unwrap();
        }
        assert!(durable::sync(&mut journal, &stopper).unwrap());
    }
    refuse(&recorded, u64::MAX);
    journal.save_snapshot(b"third");
    stopper.stop();
    assert!(!durable::sync(&mut journal, &stopper).unwrap());
    drop(journal);
    refuse(&recorded, 0);
    assert_eq!(recorded.open().snapshot(), b"other");
}
