//! What the store does with the time of day. `kvraft/server/fuzz` has the servers that provide it.

use kvraft::rsm::Stamp;
use kvraft_engine::Hosted;
use kvraft_store::TimeOfDay;
use kvraft_store::{Command, Expires, Response, Store};
use raft::Term;
use std::time::Duration;

/// A time of day, in seconds since 1970.
const NOON: u64 = 1_800_000_000;

fn at(term: u64, secs: u64) -> Stamp {
    Stamp::new(Term::new(term), Duration::from_secs(secs))
}

fn apply(store: &mut Store, database: u8, command: Command) -> Response {
    store.apply(&command.in_database(database)).reply().clone()
}

fn tell(store: &mut Store, stamp: Stamp, earliest: u64, latest: u64) {
    let [earliest, latest] = [earliest, latest].map(Duration::from_secs);
    apply(store, 0, Command::TimeOfDay { time: TimeOfDay { earliest, latest }, stamp });
}

/// Returns the command that sets a key, which lives for this many seconds.
fn set(secs: u64, stamp: Stamp) -> Command {
    let (key, value, expires) = ("k".into(), "1".into(), Expires::In(Duration::from_secs(secs)));
    Command::SetFor { key, value, only_if: None, returns_old: false, expires, stamp }
}

fn seconds_left(store: &mut Store, database: u8, stamp: Stamp) -> i64 {
    match apply(store, database, Command::TimeLeft { key: "k".into(), stamp }) {
        Response::Integer(millis) => millis / 1_000,
        other => panic!("{other:?}"),
    }
}

/// Returns a store whose databases 0 and 2 have a key that ends 1,000 s after noon.
fn store_at_noon() -> Store {
    let mut store = Store::large(usize::MAX);
    tell(&mut store, at(1, 0), NOON, NOON);
    apply(&mut store, 0, set(990, at(1, 10)));
    apply(&mut store, 2, set(970, at(1, 30)));
    store
}

fn restored(store: &mut Store) -> Store {
    let mut new = Store::large(usize::MAX);
    new.load_part(&Store::for_new_cluster(&store.first_part()).unwrap(), true).unwrap();
    while let Some(part) = store.next_part(1) {
        new.load_part(&part, false).unwrap();
    }
    new
}

#[test]
fn each_database_catches_up_from_its_own_last_stamp() {
    let mut loaded = Store::large(usize::MAX);
    loaded.load(&store_at_noon().save()).unwrap();
    let restored_twice = restored(&mut restored(&mut store_at_noon()));
    for (mut store, term) in [(store_at_noon(), 2), (loaded, 2), (restored_twice, 1)] {
        tell(&mut store, at(term, 1), NOON + 400, NOON + 400);
        assert_eq!([0, 2].map(|it| seconds_left(&mut store, it, at(term, 1))), [600, 600]);
    }
}

#[test]
fn one_database_of_a_backup_keeps_its_deadlines() {
    let mut store = store_at_noon();
    store.keep_only(2);
    let mut store = restored(&mut store);
    tell(&mut store, at(1, 0), NOON + 400, NOON + 400);
    assert_eq!(seconds_left(&mut store, 0, at(1, 0)), 600);
}

#[test]
fn data_without_a_time_of_day_keeps_its_remaining_ttls() {
    let mut store = Store::large(usize::MAX);
    apply(&mut store, 0, set(100, at(1, 10)));
    let mut store = restored(&mut store);
    tell(&mut store, at(1, 2), NOON, NOON);
    assert_eq!(seconds_left(&mut store, 0, at(1, 2)), 98);
    tell(&mut store, at(2, 0), NOON + 50, NOON + 50);
    assert_eq!(seconds_left(&mut store, 0, at(2, 0)), 48);
}

#[test]
fn a_boot_in_1970_costs_the_keys_only_the_time_that_has_passed() {
    let mut store = store_at_noon();
    tell(&mut store, at(2, 0), 5, 5);
    tell(&mut store, at(2, 10), NOON + 400, NOON + 400);
    assert_eq!(seconds_left(&mut store, 2, at(2, 10)), 600);
}

#[test]
fn one_slow_clock_of_two_does_not_set_the_time_back() {
    let mut store = store_at_noon();
    tell(&mut store, at(2, 0), NOON - 3_600, NOON + 35);
    assert_eq!(store.time_of_day(at(2, 0)), Some(Duration::from_secs(NOON + 30)));
}

#[test]
fn a_leader_counts_a_time_of_day_from_its_own_stamp() {
    let store = store_at_noon();
    // The client's server is behind, right or ahead.
    for (from, left) in [(NOON - 500, 600), (NOON + 40, 60), (NOON + 100, 0)] {
        let from = kvraft_store::counting_from(Duration::from_secs(from));
        let mut command = Command::All(vec![set(left, from)]);
        store.stamp(&mut command, at(1, 50));
        assert_eq!(command, Command::All(vec![set(50, at(1, 50))]));
    }
}

#[test]
fn only_entries_after_the_first_time_of_day_add_exactly() {
    let mut old = Store::large(usize::MAX);
    let mut new = restored(&mut store_at_noon());
    for (store, sum) in [(&mut old, "9007199254740992"), (&mut new, "9007199254740993")] {
        let add = Command::AddFloat { key: "n".into(), amount: "9007199254740993".into() };
        assert_eq!(apply(store, 7, add), Response::Value(Some(sum.into())));
    }
}
