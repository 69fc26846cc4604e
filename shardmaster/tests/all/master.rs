//! Sends requests to one master, and checks its replies and configurations.

use kvraft::rsm::{Outcome, Service};
use labrpc::NodeId;
use proptest::collection::vec;
use proptest::prelude::*;
use shardmaster::{Config, ConfigNum, Gid, Master, Op, Problem, Reply, SHARDS, Shard};
use std::collections::BTreeMap;
use support::{one_of, properties};

fn servers(numbers: &[u16]) -> Vec<NodeId> {
    numbers.iter().copied().map(NodeId::new).collect()
}

/// Returns a request to add groups with these gids and three servers each.
fn join(gids: &[u64]) -> Op {
    let group = |&gid: &u64| (Gid::new(gid), servers(&[gid as u16, 1, 2]));
    Op::Join { groups: gids.iter().map(group).collect() }
}

fn leave(gids: &[u64]) -> Op {
    Op::Leave { gids: gids.iter().copied().map(Gid::new).collect() }
}

fn move_shard(shard: u16, gid: u64) -> Op {
    Op::Move { shard: Shard::new(shard), gid: Gid::new(gid) }
}

fn apply(master: &mut Master, op: &Op) -> Reply {
    match master.apply(op) {
        Outcome::Done(reply) => reply,
        Outcome::Refused(reply) => panic!("{op:?} was refused: {reply:?}"),
    }
}

fn query(master: &mut Master, num: Option<u64>) -> Config {
    match apply(master, &Op::Query { num: num.map(ConfigNum::new) }) {
        Reply::Config(config) => config,
        reply => panic!("{reply:?}"),
    }
}

fn made(num: u64) -> Reply {
    Reply::Made(ConfigNum::new(num))
}

fn unchanged(num: u64) -> Reply {
    Reply::Unchanged(ConfigNum::new(num))
}

/// Returns the gid of each shard's owner, and the gid of each shard's holder. 0 means none.
fn rows(config: &Config) -> (Vec<u64>, Vec<u64>) {
    let row = |row: &[Option<Gid>]| row.iter().map(|gid| gid.map_or(0, Gid::get)).collect();
    (row(&config.shards), row(&config.holders))
}

fn with_groups(gids: &[u64]) -> Master {
    let mut master = Master::new(4);
    assert_eq!(apply(&mut master, &join(gids)), made(1));
    master
}

// ---- changes -----------------------------------------------------------------------------------

#[test]
fn a_new_master_has_no_groups() {
    let mut master = Master::default();
    let config = query(&mut master, None);
    assert_eq!((config.num, config.groups.len()), (ConfigNum::FIRST, 0));
    assert_eq!(config.shards, vec![None; usize::from(SHARDS)]);
    assert_eq!(config.shards, config.holders);
}

#[test]
fn groups_join_with_their_servers() {
    let mut master = Master::new(4);
    let groups = BTreeMap::from([(Gid::new(7), servers(&[3, 1, 2])), (Gid::new(5), servers(&[4]))]);
    assert_eq!(apply(&mut master, &Op::Join { groups: groups.clone() }), made(1));
    assert_eq!(master.latest().groups, groups, "servers keep their order");
    assert_eq!(rows(master.latest()).0, [5, 5, 7, 7]);
    assert_eq!(apply(&mut master, &join(&[6])), made(2));
    assert_eq!(rows(master.latest()).0, [5, 5, 7, 6]);
}

#[test]
fn several_groups_can_leave_at_once() {
    let mut master = with_groups(&[1, 2, 3, 4]);
    assert_eq!(apply(&mut master, &leave(&[1, 3, 1])), made(2), "duplicates are allowed");
    assert_eq!(rows(master.latest()).0, [2, 2, 4, 4]);
    assert_eq!(master.latest().groups.keys().map(|gid| gid.get()).collect::<Vec<_>>(), [2, 4]);
}

#[test]
fn a_group_can_join_again() {
    let mut master = with_groups(&[1]);
    assert_eq!(apply(&mut master, &leave(&[1])), made(2));
    assert_eq!(apply(&mut master, &join(&[1])), made(3));
    assert_eq!(rows(master.latest()).0, [1; 4]);
}

#[test]
fn a_move_ignores_the_balance_until_the_next_join() {
    let mut master = with_groups(&[1, 2]);
    assert_eq!(rows(master.latest()).0, [1, 1, 2, 2]);
    assert_eq!(apply(&mut master, &move_shard(3, 1)), made(2));
    assert_eq!(apply(&mut master, &move_shard(2, 1)), made(3));
    assert_eq!(rows(master.latest()).0, [1; 4]);
    // Two of the four shards have to move.
    assert_eq!(apply(&mut master, &join(&[3])), made(4));
    assert_eq!(rows(master.latest()).0, [1, 1, 2, 3]);

    // A shard that a `Move` has assigned stays where it is if the balance allows it.
    let mut master = with_groups(&[1, 2, 3]);
    assert_eq!(rows(master.latest()).0, [1, 1, 2, 3]);
    assert_eq!(apply(&mut master, &move_shard(0, 3)), made(2));
    assert_eq!(apply(&mut master, &join(&[4])), made(3));
    assert_eq!(rows(master.latest()).0, [3, 1, 2, 4]);
}

// ---- requests that change nothing --------------------------------------------------------------

#[test]
fn without_a_change_there_is_no_new_configuration() {
    let mut master = with_groups(&[1, 2]);
    assert_eq!(apply(&mut master, &move_shard(3, 2)), unchanged(1));
    assert_eq!(apply(&mut master, &join(&[])), unchanged(1));
    assert_eq!(apply(&mut master, &leave(&[])), unchanged(1));
    assert_eq!(master.configs().len(), 2);
}

#[test]
fn an_empty_join_or_leave_does_not_undo_a_move() {
    let mut master = with_groups(&[1, 2]);
    assert_eq!(apply(&mut master, &move_shard(3, 1)), made(2));
    for op in [join(&[]), leave(&[])] {
        assert_eq!(apply(&mut master, &op), unchanged(2));
    }
    assert_eq!(rows(master.latest()).0, [1, 1, 2, 1]);
}

#[test]
fn an_invalid_request_changes_nothing_and_returns_the_problem() {
    let no_servers = || Op::Join { groups: [(Gid::new(9), Vec::new())].into() };
    let partly_valid = || {
        let groups = [(Gid::new(8), servers(&[1])), (Gid::new(9), Vec::new())];
        Op::Join { groups: groups.into() }
    };
    let cases = [
        (join(&[0]), Problem::GroupZero),
        (join(&[0, 9]), Problem::GroupZero),
        (leave(&[0]), Problem::GroupZero),
        (leave(&[1, 0]), Problem::GroupZero),
        (move_shard(0, 0), Problem::GroupZero),
        (join(&[1]), Problem::AlreadyJoined),
        (join(&[2, 3]), Problem::AlreadyJoined),
        (no_servers(), Problem::NoServers),
        (partly_valid(), Problem::NoServers),
        (leave(&[3]), Problem::NoSuchGroup),
        (leave(&[1, 3]), Problem::NoSuchGroup),
        (leave(&[3, 1]), Problem::NoSuchGroup),
        (move_shard(0, 3), Problem::NoSuchGroup),
        (move_shard(4, 1), Problem::NoSuchShard),
        (move_shard(u16::MAX, 3), Problem::NoSuchShard),
    ];
    for (op, problem) in cases {
        let mut master = with_groups(&[1, 2]);
        let before = master.clone();
        assert_eq!(apply(&mut master, &op), Reply::Invalid(problem), "{op:?}");
        assert_eq!(master, before, "{op:?}");
    }
}

#[test]
fn a_returning_group_must_have_the_same_servers() {
    let mut master = Master::new(4);
    let join = |of: &[u16]| Op::Join { groups: [(Gid::new(1), servers(of))].into() };
    assert_eq!(apply(&mut master, &join(&[7])), made(1));
    assert_eq!(apply(&mut master, &leave(&[1])), made(2));
    assert_eq!(apply(&mut master, &join(&[8])), Reply::Invalid(Problem::OtherServers));
    assert_eq!(apply(&mut master, &join(&[7])), made(3));
}

#[test]
fn a_second_join_does_not_replace_the_servers() {
    let mut master = with_groups(&[1]);
    let groups = [(Gid::new(1), servers(&[77]))].into();
    assert_eq!(apply(&mut master, &Op::Join { groups }), Reply::Invalid(Problem::AlreadyJoined));
    assert_eq!(master.latest().groups[&Gid::new(1)], servers(&[1, 1, 2]));
}

// ---- queries -----------------------------------------------------------------------------------

#[test]
fn a_query_returns_the_configuration_with_that_number_or_the_latest() {
    let mut master = with_groups(&[1]);
    apply(&mut master, &join(&[2]));
    let all = master.configs().to_vec();
    for (num, config) in (0..).zip(&all) {
        assert_eq!(query(&mut master, Some(num)), *config);
        assert_eq!(config.num, ConfigNum::new(num));
    }
    for num in [None, Some(3), Some(999), Some(u64::MAX)] {
        assert_eq!(query(&mut master, num), all[2], "{num:?}");
    }
}

#[test]
fn only_queries_are_reads() {
    assert!(Master::is_read(&Op::Query { num: None }));
    for op in [join(&[1]), leave(&[1]), move_shard(0, 1)] {
        assert!(!Master::is_read(&op));
        assert!(Master::new(4).sessions(&op).is_some());
    }
}

// ---- holders -----------------------------------------------------------------------------------

#[test]
fn the_holder_of_a_shard_is_its_owner_or_last_owner() {
    let mut master = with_groups(&[1, 2]);
    assert_eq!(rows(master.latest()), (vec![1, 1, 2, 2], vec![1, 1, 2, 2]));
    apply(&mut master, &leave(&[1, 2]));
    assert_eq!(rows(master.latest()), (vec![0; 4], vec![1, 1, 2, 2]));
    apply(&mut master, &join(&[3]));
    assert_eq!(rows(master.latest()), (vec![3; 4], vec![3; 4]));
    apply(&mut master, &leave(&[3]));
    assert_eq!(rows(master.latest()), (vec![0; 4], vec![3; 4]));
}

// ---- random requests ---------------------------------------------------------------------------

fn op() -> impl Strategy<Value = Op> {
    let gids = || vec(0..6_u64, 0..4);
    let groups = vec((0..6_u64, vec(0..9_u16, 0..3)), 0..4);
    one_of![
        3 => gids().prop_map(|gids| join(&gids)),
        1 => groups.prop_map(|groups| Op::Join {
            groups: groups.into_iter().map(|(gid, ids)| (Gid::new(gid), servers(&ids))).collect(),
        }),
        3 => gids().prop_map(|gids| leave(&gids)),
        3 => (0..6_u16, 0..6_u64).prop_map(|(shard, gid)| move_shard(shard, gid)),
        1 => prop::option::of(0..20_u64)
            .prop_map(|num| Op::Query { num: num.map(ConfigNum::new) }),
    ]
}

fn is_balanced(config: &Config) -> bool {
    let loads = || config.groups.keys().map(|&gid| config.shards_of(gid).count());
    loads().max() <= loads().min().map(|least| least + 1)
        && config.shards.iter().all(|owner| owner.is_none() == config.groups.is_empty())
}

properties! {
    #![proptest_config(ProptestConfig::with_cases(500))]

    #[test]
    fn every_request_keeps_the_rules(shards in 1..6_u16, ops in vec(op(), 1..30)) {
        let mut master = Master::new(shards);
        for op in &ops {
            let before = master.clone();
            let reply = apply(&mut master, op);
            // Old configurations don't change. `Made` means exactly one new configuration.
            let known = before.configs().len();
            prop_assert_eq!(&master.configs()[..known], before.configs());
            let is_new = matches!(reply, Reply::Made(_));
            prop_assert_eq!(master.configs().len(), known + usize::from(is_new));
            let latest = master.latest();
            match (&reply, op) {
                (Reply::Made(num), _) => {
                    prop_assert_eq!((*num, latest.num), (before.latest().num.next(), *num));
                    prop_assert!(latest.follows(before.latest()), "{:?}", latest);
                    let is_move = matches!(op, Op::Move { .. });
                    prop_assert!(is_move || is_balanced(latest), "{:?}", latest);
                    let content = (&latest.shards, &latest.groups);
                    prop_assert!(content != (&before.latest().shards, &before.latest().groups));
                }
                (Reply::Unchanged(num), _) => prop_assert_eq!(*num, latest.num),
                (Reply::Config(_), Op::Query { .. }) | (Reply::Invalid(_), _) => {}
                _ => prop_assert!(false, "{:?}: {:?}", op, reply),
            }
            if !is_new {
                prop_assert_eq!(&master, &before);
            }
            for config in master.configs() {
                prop_assert!(config.is_valid());
                let loads = config.groups.keys().map(|&gid| config.shards_of(gid).count());
                let all: usize = loads.sum();
                let served = config.all_shards().filter(|&it| config.owner(it).is_some()).count();
                prop_assert_eq!(all, served);
            }
            // A server that has restored the previous state gives the same reply.
            let mut other = Master::new(shards);
            prop_assert_eq!(other.load(&before.save()), Ok(()));
            prop_assert_eq!(apply(&mut other, op), reply);
            prop_assert_eq!(other.save(), master.save());
        }
    }
}

// ---- texts -------------------------------------------------------------------------------------

#[test]
fn configurations_and_problems_are_readable() {
    let mut master = with_groups(&[1, 2]);
    apply(&mut master, &leave(&[1]));
    let groups = "{g2: [n2, n1, n2]}";
    assert_eq!(format!("{:?}", master.latest()), format!("#2 [2 2 2 2] {groups}"));
    assert_eq!(format!("{:?}", Config::first(3)), "#0 [- - -] {}");
    let problems = [
        (Problem::GroupZero, "gid 0 means no group"),
        (Problem::AlreadyJoined, "the group has already joined"),
        (Problem::OtherServers, "the group must join with the same servers as before"),
        (Problem::NoServers, "a group needs servers"),
        (Problem::NoSuchGroup, "there is no such group"),
        (Problem::NoSuchShard, "there is no such shard"),
    ];
    for (problem, text) in problems {
        assert_eq!(problem.to_string(), text);
    }
}

#[test]
#[should_panic(expected = "a master needs shards")]
fn a_master_without_shards_panics() {
    let _ = Master::new(0);
}
