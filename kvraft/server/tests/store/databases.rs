//! Numbered databases in the store.

use crate::groups::apply;
use crate::short_forms::{DONE, MISSING, get, put, value};
use kvraft::rsm::{Outcome, Stamp};
use kvraft_engine::Hosted;
use kvraft_store::group::{GroupId, GroupOp, Plan, UNANSWERED};
use kvraft_store::{Command, DATABASES, Expires, Store};
use raft::Term;
use std::iter;
use std::time::Duration;

fn at(term: u64, secs: u64) -> Stamp {
    Stamp::new(Term::new(term), Duration::from_secs(secs))
}

#[track_caller]
fn run(store: &mut Store, database: u8, command: Command) -> kvraft_store::Response {
    match store.apply(&command.in_database(database)) {
        Outcome::Done(response) => response,
        refused @ Outcome::Refused(_) => panic!("{refused:?}"),
    }
}

/// Returns a store with a key in database 1 that expires at the time 10 of term 5.
fn with_lock() -> Store {
    let mut store = Store::large(usize::MAX);
    run(&mut store, 1, put("lock", "1"));
    let expires = Expires::In(Duration::from_secs(10));
    let expire = Command::Expire { key: "lock".into(), expires, only_if: None, stamp: at(5, 0) };
    run(&mut store, 1, expire);
    store
}

fn load(first: &[u8], rest: impl Iterator<Item = Vec<u8>>) -> Store {
    let mut store = Store::large(usize::MAX);
    store.load_part(first, true).unwrap();
    for part in rest {
        store.load_part(&part, false).unwrap();
    }
    store
}

#[test]
fn each_database_has_its_own_keys_and_a_read_creates_none() {
    let mut store = Store::large(usize::MAX);
    run(&mut store, 0, put("a", "zero"));
    let saved = store.save();
    assert_eq!(run(&mut store, 9, get("a")), MISSING);
    assert_eq!(store.save(), saved);

    assert_eq!(run(&mut store, 9, put("a", "nine")), DONE);
    assert_eq!(run(&mut store, 9, get("a")), value("nine"));
    run(&mut store, 9, Command::Clear);
    assert_eq!(run(&mut store, 0, get("a")), value("zero"));
    assert_eq!(store.databases().map(|(number, _)| number).collect::<Vec<_>>(), [0, 9]);
}

#[test]
fn ticks_reach_every_database_whose_time_the_leader_must_tell() {
    let mut store = with_lock();
    assert_eq!(store.time_left(at(5, 10)), Some(Duration::ZERO));
    store.apply(&Command::Tick(at(5, 10)));
    assert_eq!(store.time_left(at(5, 10)), None);
    assert_eq!((store.data_size(), store.expiries()), (0, 1));
}

#[test]
fn a_read_of_an_expired_key_waits_for_a_tick_in_any_database() {
    let (store, read) = (with_lock(), |database| get("lock").in_database(database));
    assert!(store.sees_expired(&read(1), at(5, 10)));
    assert!(!store.sees_expired(&read(1), at(5, 9)));
    assert!(!store.sees_expired(&read(2), at(5, 10)));
}

#[test]
fn a_snapshot_has_the_databases_as_they_were_when_it_began() {
    let mut store = with_lock();
    for database in [0, 1, 2, DATABASES - 1] {
        for key in ["a", "b", "c"] {
            run(&mut store, database, put(key, database.to_string().as_str()));
        }
    }
    run(&mut store, 2, Command::Watch { key: "a".into() });
    let before = store.clone();
    let first = store.first_part();
    run(&mut store, 1, Command::Clear);
    run(&mut store, 2, put("b", "changed"));
    run(&mut store, 3, put("new", "1"));
    assert_eq!(load(&first, iter::from_fn(|| store.next_part(1))), before);

    let mut whole = with_lock();
    whole.load(&store.save()).unwrap();
    assert_eq!(whole, store);
}

#[test]
fn keys_of_all_databases_expire_in_a_restored_cluster() {
    let mut store = with_lock();
    let first = Store::for_new_cluster(&store.first_part()).unwrap();
    let mut restored = load(&first, iter::from_fn(|| store.next_part(1)));
    restored.apply(&Command::Tick(at(1, 9)));
    assert_eq!(run(&mut restored, 1, get("lock")), value("1"));
    restored.apply(&Command::Tick(at(1, 10)));
    assert_eq!(run(&mut restored, 1, get("lock")), MISSING);
}

#[test]
fn invalid_commands_and_parts_are_refused() {
    let mut store = with_lock();
    let forged = Command::Done { effects: Vec::new(), reply: DONE, stamp: at(5, 0) };
    assert_eq!(store.refuses(&forged.in_database(1)), Some(UNANSWERED));
    assert_eq!(Store::default().refuses(&get("a").in_database(1)), Some(UNANSWERED));
    let beyond = put("a", "1").in_database(DATABASES);
    assert_eq!(store.apply(&beyond), Outcome::Refused(UNANSWERED));
    let nested = Command::In { database: 1, command: put("a", "1").in_database(2).into() };
    assert_eq!(*store.apply(&nested).reply(), UNANSWERED);
    assert_eq!(store, with_lock());

    for part in [&[255, 255, 2][..], &[255, 255, 2, 7, 0], &[255, 255, 2, 1]] {
        assert!(store.load_part(part, false).is_err(), "{part:?}");
    }
    assert!(store.load_part(&[255], true).is_err());
}

#[test]
fn a_store_with_keys_in_further_databases_gets_no_groups_of_earlier_versions() {
    let mut store = with_lock();
    apply(&mut store, GroupOp::Index).unwrap();
    let found = GroupOp::Found(Plan::new(GroupId::new(1), vec!["a".into()]));
    apply(&mut store, found.clone()).unwrap_err();
    run(&mut store, 1, Command::Clear);
    apply(&mut store, found).unwrap();
}
