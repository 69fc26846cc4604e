//! What the commands for collections see of a store: the conditions of a transaction in a draft,
//! and the notifications for waiters and subscribers.

use crate::short_forms::{DONE, append, at, expire, get, parts, put, set, store, zeros};
use kvraft_engine::Hosted;
use kvraft_store::calls::{Draft, Effect, MAX_NOTIFICATION_BYTES, Message};
use kvraft_store::{Command, Response, Store};
use labgob::Bytes;
use labrpc::Rng;
use std::collections::BTreeSet;

/// Returns a store whose key `k` expires at 100 ms, and the version of that key.
fn watched_store() -> (Store, [(Bytes, i64); 1]) {
    let mut store = store([set(0, "k", "1", 100)]);
    let Response::Integer(version) = *store.apply(&Command::Watch { key: "k".into() }).reply()
    else {
        panic!("the key has no version");
    };
    (store, [("k".into(), version)])
}

#[test]
fn a_watched_key_has_changed_when_it_has_expired_by_the_time_of_the_draft() {
    let (store, versions) = watched_store();
    assert!(Draft::for_writes(store.values(), at(99)).is_met(&[], &versions));
    assert!(!Draft::for_writes(store.values(), at(100)).is_met(&[], &versions));
}

#[test]
fn a_watched_key_has_changed_after_a_write_to_the_draft_or_the_store() {
    for (command, is_change) in [
        (put("k", "1"), true),
        (Command::Delete { key: "k".into() }, true),
        (Command::Clear, true),
        (put("other", "1"), false),
    ] {
        let (mut store, versions) = watched_store();
        let mut draft = Draft::for_writes(store.values(), at(0));
        draft.run(&command);
        assert_eq!(draft.is_met(&[], &versions), !is_change, "{command:?} in the draft");
        draft.truncate(0);
        assert!(draft.is_met(&[], &versions), "{command:?} is undone");

        store.apply(&command);
        // A later client gives the key a new version.
        store.apply(&Command::Watch { key: "k".into() });
        let draft = Draft::for_writes(store.values(), at(0));
        assert_eq!(draft.is_met(&[], &versions), !is_change, "{command:?} in the store");
    }
}

#[test]
fn a_draft_compares_expected_values() {
    let (store, versions) = watched_store();
    let draft = Draft::for_writes(store.values(), at(0));
    assert!(draft.is_met(&[("k".into(), Some("1".into()))], &versions));
    assert!(!draft.is_met(&[("k".into(), Some("2".into()))], &versions));
}

fn apply_effect(store: &mut Store, effect: Effect) {
    store.apply(&Command::Done { effects: vec![effect], reply: DONE, stamp: at(0) });
}

fn publish(store: &mut Store, payload: Bytes) {
    apply_effect(store, Effect::Message(Message { space: 0, channel: "c".into(), payload }));
}

/// Checks that the notifications have a gap, and only the message that is published after it.
#[track_caller]
fn assert_gap(store: &mut Store) {
    publish(store, "after".into());
    let notifications = store.take_notifications(false).expect("there are some");
    assert!(notifications.has_gap);
    assert_eq!(notifications.messages.len(), 1);
    assert_eq!(notifications.messages[0].message.payload, "after".into());
}

#[test]
fn a_snapshot_leaves_a_gap_in_the_notifications_and_no_earlier_message() {
    let mut other = store([put("k", "1")]);
    let mut store = Store::with_executor(1 << 20);
    publish(&mut store, "before".into());
    store.load(&other.save()).unwrap();
    assert_gap(&mut store);

    publish(&mut store, "before".into());
    for (number, part) in parts(&mut other).iter().enumerate() {
        store.load_part(part, number == 0).unwrap();
    }
    assert_gap(&mut store);
}

#[test]
fn notifications_that_are_not_taken_have_a_limit() {
    let mut store = Store::with_executor(1 << 20);
    for _ in 0..8 {
        publish(&mut store, zeros(MAX_NOTIFICATION_BYTES / 8));
    }
    assert_gap(&mut store);
}

#[test]
fn a_draft_changes_parts_of_a_long_string_as_the_store_does() {
    let mut rng = Rng::new(1);
    let mut below = |limit: u64| rng.next_u64() % limit;
    for _ in 0..200 {
        let old: Vec<u8> = (0..below(5_000)).map(|at| at as u8).collect();
        let base = store([put("k", old)]);
        let (mut expected, mut draft) = (base.clone(), Draft::for_writes(base.values(), at(0)));
        for step in 1..8 {
            let part = Bytes::from(vec![step; below(2_500) as usize]);
            let command = match below(8) {
                0 => get("k"),
                1 => Command::Length { key: "k".into() },
                2 => append("k", part),
                _ => Command::Write { key: "k".into(), offset: below(9_000) as u32, value: part },
            };
            assert_eq!(draft.run(&command), *expected.apply(&command).reply());
            assert_eq!(draft.size(), expected.values().size());

            let (offset, mut part) = (below(12_000) as usize, vec![9; below(2_500) as usize]);
            draft.read_part(b"k", offset, &mut part);
            let padded = [expected.values().get(b"k").unwrap(), &vec![0; 15_000]].concat();
            assert_eq!(part, padded[offset..][..part.len()]);
        }
    }
}

#[test]
fn a_draft_copies_no_long_string_to_change_a_part() {
    let store = store([put("k", zeros(1 << 20))]);
    let allocated = allocation_counter::measure(|| {
        let mut draft = Draft::for_writes(store.values(), at(0));
        draft.run(&Command::Write { key: "k".into(), offset: 500_000, value: "a".into() });
        draft.run(&append("k", "b"));
        draft.run(&expire(0, "k", 100));
        draft.run(&Command::Length { key: "k".into() });
        draft.read_part(b"k", 500_000, &mut [0]);
    });
    assert!(allocated.bytes_total < 1 << 16, "{allocated:?}");
}

#[test]
fn each_live_key_can_be_drawn_also_among_expired_ones() {
    let expiring = (0..3_000).map(|it| set(0, &format!("e{it}"), "1", 100));
    let store = store(expiring.chain(["a", "y", "z"].map(|key| put(key, "1"))));
    let (mut draft, mut rng) = (Draft::for_writes(store.values(), at(100)), Rng::new(1));
    let mut drawn = |draft: &Draft<'_>| -> BTreeSet<Bytes> {
        (0..40).map(|_| draft.random_key(&mut rng).unwrap().clone()).collect()
    };
    assert_eq!(drawn(&draft), ["a", "y", "z"].map(Bytes::from).into());
    draft.run(&put("b", "1"));
    draft.run(&Command::Delete { key: "y".into() });
    assert_eq!(drawn(&draft), ["a", "b", "z"].map(Bytes::from).into());
}
