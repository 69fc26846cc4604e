//! Scans, counts and moves while many keys have expired and aren't freed yet.

use crate::groups::{apply, give, parcel, two_groups};
use crate::short_forms::{expire, load, parts, put, set, tick};
use kvraft_engine::Hosted;
use kvraft_engine::slots::{SLOTS, slot_of};
use kvraft_store::Walked;
use kvraft_store::group::{GroupOp, Route};
use kvraft_store::{Command, Response, Store};
use labgob::Bytes;
use labrpc::Rng;
use std::assert_matches;
use std::collections::BTreeSet;

const KEYS: u64 = 30_000;

/// Writes keys in a random order, changes them in all ways, and lets nearly all expire. Returns the others.
fn fill(store: &mut Store, prefix: &str) -> BTreeSet<Bytes> {
    let (mut numbers, mut rng): (Vec<_>, _) = ((0..KEYS).collect(), Rng::new(1));
    rng.shuffle(&mut numbers);
    let mut staying = BTreeSet::new();
    let mut commands = Vec::new();
    for number in numbers {
        let key = format!("{prefix}{number:05}");
        commands.push(if rng.chance(1, 2) { put(&key, "1") } else { set(0, &key, "1", 9_000) });
        if number % 100 == 0 && (10_000..20_000).contains(&number) {
            staying.insert(key.as_str().into());
        } else if rng.chance(1, 10) {
            commands.push(Command::Delete { key: key.as_str().into() });
        } else {
            commands.push(expire(0, &key, 1 + rng.below(50)));
        }
    }
    for command in commands.iter().chain([&tick(100)]) {
        store.apply(command);
    }
    staying
}

/// Returns the pages of a scan. `ask` does one command.
fn pages(mut ask: impl FnMut(Command) -> Response) -> Vec<Vec<Bytes>> {
    let mut pages: Vec<Vec<Bytes>> = Vec::new();
    loop {
        let after =
            pages.last().map(|page| page.last().expect("only the last page is empty").clone());
        let Response::Keys { keys, is_last } = ask(Command::Scan { after, limit: u32::MAX }) else {
            panic!()
        };
        pages.push(keys);
        if is_last {
            return pages;
        }
    }
}

fn walk(store: &mut Store, first: u16, command: Command) -> Walked {
    let route = Route { slots: vec![(first, 0)], own_since: None };
    Walked::of(apply(store, GroupOp::Client { route, command }).unwrap()).unwrap()
}

#[test]
fn a_scan_ends_its_pages_early_and_misses_no_key() {
    let mut store = Store::large(usize::MAX);
    let staying = fill(&mut store, "");
    let found = pages(|scan| store.apply(&scan).reply().clone());
    assert!(found.concat().iter().eq(&staying) && store.values().keys().eq(&staying));
    assert!(found.iter().all(|page| page.len() <= 17), "each key is followed by expired ones");

    let mut whole = Store::large(usize::MAX);
    whole.load(&store.save()).unwrap();
    for mut other in [whole, load(&parts(&mut store))] {
        assert_eq!(
            pages(|scan| other.apply(&scan).reply().clone()),
            found,
            "its blocks begin elsewhere"
        );
    }
    // Replicas remember this response, and those of earlier versions have all keys in it.
    let all = Command::All(vec![put("00000", ""), Command::Scan { after: None, limit: u32::MAX }]);
    let Response::All(both) = store.apply(&all).reply().clone() else { panic!() };
    assert_matches!(&both[1], Response::Keys { keys, is_last: true } if keys.len() == 101);
}

#[test]
#[ignore = "long"]
fn a_group_counts_and_scans_its_slots() {
    for prefix in ["", "{foo}"] {
        let (mut store, _) = two_groups(0);
        let mut staying: Vec<_> = fill(&mut store, prefix).into_iter().collect();
        staying.sort_by_key(|key| slot_of(key));
        for mut store in [load(&parts(&mut store)), store] {
            let count = Walked { result: Response::Integer(100), next: SLOTS };
            assert_eq!(walk(&mut store, 0, Command::Count), count);
            assert_eq!(pages(|scan| walk(&mut store, 0, scan).result).concat(), staying);
        }
    }
}

#[test]
fn a_slot_moves_in_short_parcels_without_its_expired_keys() {
    let (mut from, mut to) = two_groups(0);
    let staying = fill(&mut from, "{foo}");
    give(&mut from, &mut to, 0);
    let (mut after, mut parcels) = (None, 1);
    while let Response::Value(next) =
        apply(&mut to, GroupOp::Take(parcel(&from, after, 1 << 20))).unwrap()
    {
        (after, parcels) = (next, parcels + 1);
    }
    assert!(to.values().keys().eq(&staying));
    assert_eq!(parcels, 6);
}
