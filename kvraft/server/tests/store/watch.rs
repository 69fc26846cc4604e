//! Commands that are done only if watched keys haven't changed.

use crate::short_forms::{add, append, at, expire, get, load, parts, put, set, store, tick};
use kvraft_engine::Hosted;
use kvraft_store::{Command, MIN_WATCHED, OVERHEAD, Response, Store};

/// Watches a key, and returns a command that depends on it.
fn watch(store: &mut Store, key: &str) -> Command {
    let Response::Integer(version) = *store.apply(&Command::Watch { key: key.into() }).reply()
    else {
        panic!("{key} has no version");
    };
    let versions = vec![(key.into(), version)];
    Command::When { expected: Vec::new(), versions, then: Vec::new(), stamp: at(0) }
}

fn is_done(store: &mut Store, command: &Command) -> bool {
    *store.apply(command).reply() == Response::All(Vec::new())
}

#[test]
fn every_write_is_a_change_also_if_the_value_stays() {
    let delete = Command::Delete { key: "k".into() };
    for (command, is_change) in [
        (Command::All(vec![add("k", 1), add("k", -1)]), true),
        (put("k", "1"), true),
        (append("k", ""), true),
        (expire(0, "k", 500), true),
        (delete, true),
        (tick(100), true),
        (Command::Clear, true),
        (tick(99), false),
        (get("k"), false),
        (put("other", "1"), false),
    ] {
        let mut store = store([set(0, "k", "1", 100)]);
        let first = watch(&mut store, "k");
        store.apply(&command);
        let second = watch(&mut store, "k");
        assert_eq!(is_done(&mut store, &first), !is_change, "{command:?}");
        assert!(is_done(&mut store, &second), "{command:?}");
    }
}

#[test]
fn a_key_has_changed_when_it_has_expired_but_is_not_freed_yet() {
    let mut store = store(["a", "b", "k"].map(|key| set(0, key, "1", 100)));
    let command = watch(&mut store, "k");
    assert!(store.sees_expired(&command, at(100)));
    store.apply(&set(100, "other", "1", 1));
    assert!(!is_done(&mut store, &command));
}

#[test]
fn a_snapshot_has_the_versions() {
    let mut store = store([]);
    let [changed, kept] = ["a", "b"].map(|key| watch(&mut store, key));
    store.apply(&put("a", "1"));
    let mut whole = Store::default();
    whole.load(&store.save()).unwrap();
    for mut copy in [whole, load(&parts(&mut store))] {
        assert_eq!(copy, store);
        watch(&mut copy, "a");
        assert!(is_done(&mut copy, &kept) && !is_done(&mut copy, &changed));
    }
}

#[test]
fn only_recent_versions_are_kept() {
    let mut store = store([]);
    let command = watch(&mut store, "k");
    let many = MIN_WATCHED / (OVERHEAD + 1_000);
    for number in 0..10 * many {
        watch(&mut store, &format!("{number:1000}"));
        assert!(number >= many || is_done(&mut store, &command), "after {number} others");
    }
    assert!(!is_done(&mut store, &command));
    assert!(store.save().len() < 2 * MIN_WATCHED);
}
