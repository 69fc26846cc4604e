//! The rows of a single replica.

use kvraft::rsm::Stamp;
use kvraft_store::calls::Effect;
use kvraft_store::{Command, Response, Values};

fn splice(values: &mut Values, at: usize, remove: usize, rows: &[&str]) {
    let rows = rows.iter().map(|row| (*row).into()).collect();
    let effects = vec![Effect::Splice { key: "q".into(), kind: 1, at, remove, rows }];
    values.apply(&Command::Done { effects, reply: Response::Stored, stamp: Stamp::default() });
}

#[test]
fn a_list_changes_between_its_parts() {
    let (mut values, mut loaded) = (Values::default(), Values::default());
    splice(&mut values, 0, 0, &["a", "b", "c", "d"]);
    let saved = values.clone();
    values.freeze();
    while let Some(part) = values.next_part(1) {
        loaded.load_part(&part).unwrap();
        splice(&mut values, 0, 1, &[]);
        // These places are beyond the end.
        splice(&mut values, 9, 9, &["e"]);
    }
    assert_eq!((loaded.size(), &loaded), (saved.size(), &saved));
}
