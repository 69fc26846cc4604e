//! The encoding of messages, log entries and snapshots. Each value must always have the same bytes.
//! Invalid snapshots are refused.

use kvraft::rsm::{ClientId, Lookup, Outcome, Seq, Service, Sessions};
use labgob::encode;
use labrpc::NodeId;
use proptest::collection::vec;
use proptest::prelude::*;
use shardmaster::{Config, ConfigNum, Gid, Master, Op, Problem, Reply, Shard};
use std::collections::BTreeMap;
use support::encoding::golden;
use support::properties;

fn groups() -> BTreeMap<Gid, Vec<NodeId>> {
    [(Gid::new(9), vec![NodeId::new(3), NodeId::new(1)]), (Gid::new(300), vec![NodeId::new(4)])]
        .into()
}

#[test]
fn operations() {
    golden(&Op::Join { groups: groups() }, &[0, 2, 9, 2, 3, 1, 251, 44, 1, 1, 4]);
    golden(&Op::Leave { gids: vec![Gid::new(9), Gid::new(3)] }, &[1, 2, 9, 3]);
    golden(&Op::Move { shard: Shard::new(5), gid: Gid::new(9) }, &[2, 5, 9]);
    golden(&Op::Query { num: None }, &[3, 0]);
    golden(&Op::Query { num: Some(ConfigNum::new(7)) }, &[3, 1, 7]);
}

#[test]
fn replies() {
    golden(&Reply::Made(ConfigNum::new(7)), &[0, 7]);
    golden(&Reply::Unchanged(ConfigNum::new(7)), &[1, 7]);
    golden(&Reply::Config(Config::first(2)), &[2, 0, 2, 0, 0, 2, 0, 0, 0]);
    let problems = [
        Problem::GroupZero,
        Problem::AlreadyJoined,
        Problem::NoServers,
        Problem::NoSuchGroup,
        Problem::NoSuchShard,
        Problem::OtherServers,
    ];
    for (number, problem) in (0..).zip(problems) {
        golden(&Reply::Invalid(problem), &[3, number]);
    }
}

#[test]
fn configurations() {
    let gid = Gid::new(9);
    let config = Config {
        num: ConfigNum::new(2),
        shards: vec![Some(gid), None],
        holders: vec![Some(gid), Some(Gid::new(1))],
        groups: [(gid, vec![NodeId::new(3)])].into(),
    };
    golden(&config, &[2, 2, 1, 9, 0, 2, 1, 9, 1, 1, 1, 9, 1, 3]);
}

/// Returns a master with several configurations and a session.
fn used_master() -> Master {
    let mut master = Master::new(2);
    let ops = [
        Op::Join { groups: groups() },
        Op::Move { shard: Shard::new(1), gid: Gid::new(9) },
        Op::Leave { gids: vec![Gid::new(9), Gid::new(300)] },
    ];
    for (seq, op) in (1..).zip(ops) {
        let Outcome::Done(reply) = master.apply(&op) else { unreachable!() };
        let sessions = master.sessions(&op).expect("every operation has a session");
        sessions.remember(ClientId::new(5), Seq::new(seq), reply);
    }
    assert_eq!(master.configs().len(), 4);
    master
}

#[test]
fn a_snapshot_contains_all_configurations_and_sessions() {
    assert_eq!(Master::new(2).save(), [1, 0, 2, 0, 0, 2, 0, 0, 0, 0]);
    let (master, mut other) = (used_master(), Master::new(2));
    assert_eq!(other.load(&master.save()), Ok(()));
    assert_eq!(other, master);
    let query = Op::Query { num: None };
    let sessions = other.sessions(&query).expect("every operation has a session");
    let lookup = sessions.lookup(ClientId::new(5), Seq::new(3));
    assert_eq!(lookup, Lookup::Done(&Reply::Made(ConfigNum::new(3))));
}

/// Encodes a master's state with these configurations.
fn state(configs: &[Config]) -> Vec<u8> {
    encode(&(configs, Sessions::<Reply>::default()))
}

/// Each state in `cases` would cause a panic later if it were loaded.
#[test]
fn an_impossible_state_is_refused() {
    let valid = used_master().configs().to_vec();
    let mut fresh = Master::new(2);
    assert_eq!(fresh.load(&state(&valid)), Ok(()), "`state` must encode like a master");
    let change = |which: usize, change: &dyn Fn(&mut Config)| {
        let mut configs = valid.clone();
        change(&mut configs[which]);
        configs
    };
    let nine = Some(Gid::new(9));
    let cases: [(&str, Vec<Config>); 13] = [
        ("no configuration", Vec::new()),
        ("no first configuration", valid[1..].to_vec()),
        ("a missing configuration", [&valid[..1], &valid[2..]].concat()),
        ("a duplicate configuration", [&valid[..2], &valid[1..]].concat()),
        ("a different number of shards", vec![Config::first(3)]),
        ("too few owners", change(1, &|it| it.shards.truncate(1))),
        ("too few holders", change(3, &|it| it.holders.truncate(1))),
        ("fewer shards", change(3, &|it| (it.shards, it.holders) = (vec![None], vec![None]))),
        ("an owner that has left", change(3, &|it| it.shards[0] = nine)),
        ("an owner that is not the holder", change(2, &|it| it.holders[0] = Some(Gid::new(300)))),
        ("a missing holder", change(3, &|it| it.holders[1] = None)),
        ("a group without servers", change(1, &|it| drop(it.groups.insert(Gid::new(4), vec![])))),
        ("group 0", change(1, &|it| drop(it.groups.insert(Gid::new(0), vec![NodeId::new(1)])))),
    ];
    for (what, configs) in cases {
        let mut master = used_master();
        master.load(&state(&configs)).expect_err(what);
        assert_eq!(master, used_master(), "{what}");
    }
}

properties! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    /// Loading corrupted bytes either fails or gives a state that works.
    #[test]
    fn invalid_bytes_never_cause_a_panic(
        changes in vec((any::<prop::sample::Index>(), any::<u8>()), 0..4),
        cut in prop::option::of(any::<prop::sample::Index>()),
        query in any::<u64>(),
    ) {
        let mut bytes = used_master().save();
        for (at, byte) in changes {
            let at = at.index(bytes.len());
            bytes[at] = byte;
        }
        bytes.truncate(cut.map_or(bytes.len(), |cut| cut.index(bytes.len())));
        let mut master = Master::new(2);
        let before = master.clone();
        if master.load(&bytes).is_err() {
            prop_assert_eq!(&master, &before);
        }
        prop_assert!(master.latest().is_valid());
        let gid = Gid::new(7);
        master.apply(&Op::Join { groups: [(gid, vec![NodeId::new(1)])].into() });
        master.apply(&Op::Move { shard: Shard::new(1), gid });
        master.apply(&Op::Leave { gids: vec![gid] });
        master.apply(&Op::Query { num: Some(ConfigNum::new(query)) });
    }
}
