//! Tests of one store: late, repeated and unexpected configurations, shards without an owner, and
//! snapshots.
//!
//! The phase of each shard is written as a letter: see `CheckedStore::phases`.

use crate::fixtures::{
    CheckedStore, append, contents, history, moving, next, pair, stored, value, with_values,
    wrong_group,
};
use kvraft::rsm::{Outcome, Service};
use shardkv::{Contents, State, Store, StoreReply};
use shardmaster::{Config, ConfigNum, Gid, Shard};
use std::collections::BTreeMap;

// ---- late, repeated and unexpected configurations ----------------------------------------------

#[test]
fn configurations_are_applied_once_and_in_order() {
    let (mut one, _, all) = pair(&["1 1 1 2", "1 1 - 2", "1 - - 2"]);
    let before = one.clone();
    for num in [0, 1, 3] {
        one.configure(&all[num]);
        assert_eq!(one, before, "configuration {num} after 1");
    }
    one.configure(&all[2]);
    one.configure(&all[2]);
    assert_eq!((one.num(), one.phases().as_str()), (2, "SSP."));
    one.configure(&all[1]);
    assert_eq!(one.num(), 2);
}

#[test]
fn a_group_with_a_moving_shard_keeps_its_configuration() {
    let (mut one, mut two, all) = moving(&["1 1 2 2", "2 1 2 2", "2 1 1 2"]);
    for store in [&mut one, &mut two] {
        let before = store.clone();
        store.configure(&all[3]);
        assert_eq!(*store, before);
    }
    two.install(2, 0, &one.leaving(0));
    two.configure(&all[3]);
    one.configure(&all[3]);
    assert_eq!((one.num(), two.num()), (2, 3), "group 2 doesn't wait for the drop");
    one.drop_shard(2, 0);
    one.configure(&all[3]);
    assert_eq!((one.num(), one.phases().as_str()), (3, ".SA."));
}

/// Servers skip an invalid configuration in the log. A correct master never creates one.
#[test]
fn an_invalid_configuration_changes_nothing() {
    let (mut one, _, all) = moving(&["1 1 1 2", "1 1 - 2", "1 1 1 2"]);
    let good = all[3].clone();
    let changes: [&dyn Fn(&mut Config); 7] = [
        &|it| it.shards.truncate(3),
        &|it| it.holders.truncate(3),
        &|it| (it.shards, it.holders) = (vec![], vec![]),
        &|it| it.shards.push(None),
        &|it| it.groups.clear(),
        &|it| (it.shards[2], it.holders[2]) = (None, Some(Gid::new(2))),
        &|it| it.num = ConfigNum::new(u64::MAX),
    ];
    let before = one.clone();
    for change in changes {
        let mut config = good.clone();
        change(&mut config);
        one.configure(&config);
        assert_eq!(one, before, "{config:?}");
    }
    one.configure(&good);
    assert_eq!(one.num(), 3);
}

// ---- shards without an owner -------------------------------------------------------------------

#[test]
fn a_shard_without_an_owner_is_kept_for_the_next_one() {
    let (mut one, mut two, all) = pair(&["1 1 1 2", "- - - -", "- - - -", "2 2 2 2"]);
    for config in &all[2..4] {
        one.configure(config);
        two.configure(config);
        assert_eq!((one.phases().as_str(), two.phases().as_str()), ("PPP.", "...P"));
        assert!(one.0.is_settled() && two.0.is_settled());
        assert_eq!(one.get("0"), wrong_group(config.num.get()), "kept, but not served");
    }
    one.configure(&all[4]);
    two.configure(&all[4]);
    assert_eq!((one.phases().as_str(), two.phases().as_str()), ("LLL.", "AAAS"));
    for (shard, text) in [(0, "a"), (1, "b"), (2, "c")] {
        assert_eq!(
            two.install(4, shard, &one.leaving(shard)),
            Outcome::Done(StoreReply::Installed)
        );
        assert_eq!(two.get(&shard.to_string()), value(text));
    }
    assert_eq!(two.request(7, 1, append("0", "a")), stored());
    assert_eq!(two.get("0"), value("a"), "a repeated request");
    assert_eq!(two.get("3"), value("d"));
}

#[test]
fn a_group_can_get_its_parked_shards_back() {
    let (mut one, _, all) = moving(&["1 1 1 1", "- - - -", "1 - - -"]);
    one.configure(&all[3]);
    assert_eq!(one.phases(), "SPPP");
    assert_eq!(one.get("0"), value("a"));
}

/// A group that joins while a shard has no owner can't know which group has the shard's contents.
/// So the configuration names that group.
#[test]
fn the_holder_of_a_parked_shard_is_known_to_new_groups() {
    let all = history(&["1 1 1 1", "2 2 2 2", "- - - -", "3 3 3 3"]);
    let mut three = CheckedStore::new(3);
    all[1..].iter().for_each(|config| three.configure(config));
    assert_eq!(three.phases(), "AAAA");
    let awaited = three.0.shards().values().next().expect("the group awaits all shards");
    assert_eq!(*awaited, State::Awaited { from: Gid::new(2) });
}

// ---- snapshots ---------------------------------------------------------------------------------

#[test]
fn a_state_of_another_group_or_another_store_is_not_loaded() {
    let (one, _, _) = pair(&["1 1 1 2"]);
    let state = one.0.save();
    let mut fresh = Store::new(Gid::new(1), 4);
    assert_eq!(fresh.load(&state), Ok(()));
    for (gid, shards) in [(2, 4), (1, 5), (1, 3)] {
        let mut other = Store::new(Gid::new(gid), shards);
        let before = other.clone();
        other.load(&state).expect_err("a state of another store");
        assert_eq!(other, before);
    }
    for cut in 0..state.len() {
        fresh.load(&state[..cut]).expect_err("bytes are missing");
    }
    fresh.load(&[&state[..], &[0]].concat()).expect_err("there is an extra byte");
    assert_eq!(fresh, one.0);
}

/// If a server loaded a state that no log can lead to, it could later panic or lose a shard.
#[test]
fn a_state_that_contradicts_its_configuration_is_not_loaded() {
    let all = history(&["1 1 2 1", "1 2 1 -"]);
    let (one, two) = (Gid::new(1), Gid::new(2));
    let with_b = || with_values([("1", "b")]);
    let leaving =
        |to, num: u64, contents| State::Leaving { to, since: ConfigNum::new(num), contents };
    let good: BTreeMap<Shard, State> = [
        (Shard::new(0), State::Serving(Contents::default())),
        (Shard::new(1), leaving(two, 2, contents(&[("1", "b")]))),
        (Shard::new(2), State::Awaited { from: two }),
        (Shard::new(3), State::Parked(Contents::default())),
    ]
    .into();
    let load = |config: &Config, shards: &BTreeMap<Shard, State>| {
        Store::new(one, 4).load(&labgob::encode(&(one, config, shards)))
    };
    assert_eq!(load(&all[2], &good), Ok(()), "the encoding is right");
    let parked = || State::Parked(Contents::default());
    let contradictions = [
        (0, State::Serving(with_b())),
        (0, State::Awaited { from: one }),
        (0, parked()),
        (1, State::Serving(with_b())),
        (1, leaving(two, 1, contents(&[("1", "b")]))),
        (1, leaving(one, 2, contents(&[("1", "b")]))),
        (1, leaving(Gid::new(3), 2, contents(&[("1", "b")]))),
        (1, leaving(two, 2, contents(&[("0", "a")]))),
        (1, leaving(two, 2, b"\x01".into())),
        (1, parked()),
        (3, State::Serving(Contents::default())),
        (3, State::Parked(with_b())),
        (4, parked()),
    ];
    for (shard, state) in contradictions {
        let mut shards = good.clone();
        shards.insert(Shard::new(shard), state.clone());
        load(&all[2], &shards).expect_err(&format!("s{shard} {state:?}"));
    }
    for shard in [0, 2, 3] {
        let mut shards = good.clone();
        shards.remove(&Shard::new(shard));
        load(&all[2], &shards).expect_err(&format!("s{shard} is missing"));
    }
    let mut config = all[2].clone();
    config.holders.pop();
    load(&config, &good).expect_err("a holder is missing");
}

#[test]
fn a_group_without_shards_follows_the_configurations() {
    let all = history(&["1 1 1 1", "1 1 - -", "1 1 1 1"]);
    let mut three = CheckedStore::new(3);
    for config in &all[1..] {
        three.configure(config);
        assert_eq!((three.phases().as_str(), three.num()), ("....", config.num.get()));
    }
    let last = next(&all[3], "3 1 1 1");
    three.configure(&last);
    assert_eq!(three.phases(), "A...");
}

#[test]
#[should_panic(expected = "a store needs at least one shard")]
fn a_store_without_shards_panics() {
    let _ = Store::new(Gid::new(1), 0);
}
