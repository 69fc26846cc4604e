use super::*;
use kvraft::rsm::Service;
use labrpc::Rng;
use linearizability::{Operation, Verdict, check};
use shardmaster::{Master, Problem};

const SHARDS: u16 = 10;

fn gid(number: u64) -> Gid {
    Gid::new(number)
}

fn join(gids: &[u64]) -> Op {
    let servers = |number: u64| vec![NodeId::new(number as u16), NodeId::new(7)];
    Op::Join { groups: gids.iter().map(|&number| (gid(number), servers(number))).collect() }
}

fn leave(gids: &[u64]) -> Op {
    Op::Leave { gids: gids.iter().copied().map(Gid::new).collect() }
}

fn give(shard: u16, to: u64) -> Op {
    Op::Move { shard: Shard::new(shard), gid: gid(to) }
}

fn query(num: u64) -> Op {
    Op::Query { num: Some(ConfigNum::new(num)) }
}

const LATEST: Op = Op::Query { num: None };

/// Returns a sequence of requests, each with the master's reply.
fn replies(ops: &[Op], mut master: impl FnMut(&Op) -> Reply) -> Vec<(Op, Reply)> {
    ops.iter().map(|op| (op.clone(), master(op))).collect()
}

fn reference() -> impl FnMut(&Op) -> Reply {
    let mut master = Master::new(SHARDS);
    move |op| master.apply(op).reply().clone()
}

/// A correct master that differs from the reference: it numbers the shards in reverse order,
/// and its configurations have no [`holders`](Config::holders).
fn mirrored() -> impl FnMut(&Op) -> Reply {
    let mut master = reference();
    move |op| {
        let op = match op {
            Op::Move { shard, gid } if shard.get() < SHARDS => {
                Op::Move { shard: Shard::new(SHARDS - 1 - shard.get()), gid: *gid }
            }
            other => other.clone(),
        };
        let mut reply = master(&op);
        if let Reply::Config(config) = &mut reply {
            config.shards.reverse();
            config.holders.clear();
        }
        reply
    }
}

fn is_accepted(history: &[(Op, Reply)]) -> bool {
    is_accepted_by(&MasterModel { shards: SHARDS }, history)
}

fn is_accepted_by(model: &impl Model<Op = Op, Ret = Reply>, history: &[(Op, Reply)]) -> bool {
    let operation = |(place, (op, reply)): (usize, &(Op, Reply))| {
        let at = 2 * place as u64;
        Operation::completed(0, op.clone(), at, at + 1, reply.clone())
    };
    let history: Vec<_> = history.iter().enumerate().map(operation).collect();
    let report = check(model, &history, 1_000_000);
    report.verdict == Verdict::Linearizable
}

/// A sequence with requests of all kinds.
fn requests() -> Vec<Op> {
    let mut ops = vec![LATEST, join(&[1]), LATEST, join(&[2, 3]), LATEST, give(0, 3), LATEST];
    ops.extend([give(9, 1), give(9, 1), give(9, 9), give(10, 1), query(2), query(99)]);
    ops.extend([leave(&[2]), join(&[1]), leave(&[7]), join(&[4, 5]), LATEST, leave(&[1, 3])]);
    ops.extend([LATEST, query(3), leave(&[4, 5]), LATEST, join(&[2, 1]), query(0), LATEST]);
    ops
}

#[test]
fn any_master_that_balances_is_accepted() {
    assert!(is_accepted(&replies(&requests(), reference())));
    assert!(is_accepted(&replies(&requests(), mirrored())));
}

#[test]
fn an_invalid_request_may_be_refused_for_any_reason() {
    let is_accepted_as = |refusal: Reply| {
        let mut history = replies(&requests(), reference());
        for (_, reply) in history.iter_mut().filter(|it| matches!(it.1, Reply::Invalid(_))) {
            reply.clone_from(&refusal);
        }
        is_accepted(&history)
    };
    assert!(is_accepted_as(Reply::Invalid(Problem::GroupZero)));
    assert!(!is_accepted_as(Reply::Unchanged(ConfigNum::new(4))));
}

#[test]
fn random_requests_are_accepted() {
    for seed in 0..300 {
        let mut rng = Rng::new(seed);
        let mut ops = Vec::new();
        for _ in 0..30 {
            let gids: Vec<u64> = (0..rng.below(3)).map(|_| rng.below(6)).collect();
            ops.push(match rng.below(6) {
                0 | 1 => join(&gids),
                2 => leave(&gids),
                3 => give(rng.below(11) as u16, rng.below(6)),
                4 => query(rng.below(20)),
                _ => LATEST,
            });
        }
        assert!(is_accepted(&replies(&ops, reference())), "{ops:?}");
        assert!(is_accepted(&replies(&ops, mirrored())), "{ops:?}");
    }
}

/// Returns whether the history is accepted after `change` has changed the reply to the query at
/// `place`.
fn is_accepted_with(place: usize, change: impl Fn(&mut Config)) -> bool {
    let mut history = replies(&requests(), reference());
    change(config_of(&mut history[place]));
    is_accepted(&history)
}

#[test]
fn shards_are_spread_evenly() {
    let ops = [join(&[1, 2]), LATEST];
    let mut history = replies(&ops, reference());
    assert!(is_accepted(&history));
    config_of(&mut history[1]).shards[9] = Some(gid(1));
    assert!(!is_accepted(&history), "six and four");
    config_of(&mut history[1]).shards = vec![Some(gid(1)); 10];
    assert!(!is_accepted(&history));
    config_of(&mut history[1]).shards[0] = None;
    assert!(!is_accepted(&history), "a shard has no group");
    config_of(&mut history[1]).shards = vec![Some(gid(3)); 10];
    assert!(!is_accepted(&history), "the group has not joined");
    config_of(&mut history[1]).shards.pop();
    assert!(!is_accepted(&history), "a shard is missing");
}

fn config_of(entry: &mut (Op, Reply)) -> &mut Config {
    let Reply::Config(config) = &mut entry.1 else { panic!("not a reply to a query") };
    config
}

#[test]
fn no_more_shards_move_than_necessary() {
    for ops in [
        vec![join(&[1, 2]), LATEST, join(&[3]), LATEST],
        vec![join(&[1, 2]), LATEST, give(9, 1), give(8, 1), join(&[3]), LATEST],
        // The last query is for an earlier configuration.
        vec![join(&[1, 2]), join(&[3]), LATEST, query(1)],
        vec![join(&[1, 2]), join(&[3]), give(0, 2), query(2), query(1)],
    ] {
        let mut history = replies(&ops, reference());
        assert!(is_accepted(&history));
        // After a swap of two shards, the groups are still balanced, but more shards than
        // necessary have moved.
        let late = ops.iter().rposition(|op| *op == LATEST || *op == query(2)).unwrap();
        let config = config_of(&mut history[late]);
        assert_ne!(config.shards[1], config.shards[6]);
        config.shards.swap(1, 6);
        assert!(!is_accepted(&history), "{ops:?}");
    }
}

#[test]
fn later_replies_must_not_contradict_earlier_ones() {
    // An earlier configuration is shown again, with other shards, groups or servers.
    let swap = |config: &mut Config| config.shards.swap(1, 9);
    let earlier = requests().iter().position(|op| *op == query(2)).unwrap();
    assert!(is_accepted_with(earlier, |_| ()));
    assert!(!is_accepted_with(earlier, swap));
    assert!(!is_accepted_with(earlier, |config| drop(config.groups.remove(&gid(2)))));
    assert!(!is_accepted_with(earlier, |config| config.groups.values_mut().for_each(Vec::clear)));
    assert!(!is_accepted_with(earlier, |config| config.num = config.num.next()));
    // Configuration 1 is shown for the first time. It can't have shard 0 in group 2, because a
    // later move brought the shard to this group.
    let ops = [join(&[1, 2]), give(0, 2), query(1), LATEST];
    let mut history = replies(&ops, reference());
    assert!(is_accepted(&history));
    config_of(&mut history[2]).shards.swap(0, 9);
    assert!(!is_accepted(&history), "the move would have had no effect");
}

#[test]
fn configurations_are_numbered_without_gaps() {
    let ops = [join(&[1]), join(&[2]), LATEST];
    let mut history = replies(&ops, reference());
    assert!(is_accepted(&history));
    history[1].1 = Reply::Made(ConfigNum::new(3));
    assert!(!is_accepted(&history));
    config_of(&mut history[2]).num = ConfigNum::new(3);
    assert!(!is_accepted(&history), "number 2 is missing");
}

#[test]
fn a_query_must_show_the_latest_change() {
    let mut history = replies(&[join(&[1]), join(&[2]), LATEST], reference());
    history[2].1 = reference_after(&[join(&[1])]);
    assert!(!is_accepted(&history), "the second join is missing");
    config_of(&mut history[2]).num = ConfigNum::new(2);
    assert!(!is_accepted(&history));
}

fn reference_after(ops: &[Op]) -> Reply {
    replies(&[ops, &[LATEST]].concat(), reference()).pop().unwrap().1
}

#[test]
fn a_move_to_the_current_group_has_no_effect() {
    let num = ConfigNum::new;
    let (made, unchanged) = (Reply::Made(num(2)), Reply::Unchanged(num(1)));
    let after = |ops: &[Op], reply: &Reply, more: &[(Op, Reply)]| {
        let mut history = replies(ops, reference());
        history.last_mut().unwrap().1 = reply.clone();
        history.extend_from_slice(more);
        is_accepted(&history)
    };
    // The shard's group is known.
    assert!(after(&[join(&[1]), give(0, 1)], &unchanged, &[]));
    assert!(!after(&[join(&[1]), give(0, 1)], &made, &[]));
    let seen = [join(&[1, 2]), LATEST, give(0, 1)];
    assert!(after(&seen, &unchanged, &[]));
    assert!(!after(&seen, &made, &[]));
    // The shard's group is unknown, and the reply shows it.
    let unseen = [join(&[1, 2]), give(0, 1)];
    let first = |number: u64| {
        let mut shown = (query(1), reference_after(&[join(&[1, 2])]));
        if number != 1 {
            config_of(&mut shown).shards.swap(0, 9);
        }
        shown
    };
    assert!(after(&unseen, &unchanged, &[first(1)]));
    assert!(!after(&unseen, &unchanged, &[first(2)]));
    assert!(after(&unseen, &made, &[first(2)]));
    assert!(!after(&unseen, &made, &[first(1)]));
}

#[test]
fn a_request_without_a_reply_may_have_taken_effect_or_not() {
    let model = MasterModel { shards: SHARDS };
    let (known, latest) = (reference_after(&[join(&[1])]), reference_after(&[]));
    for reply in [known, latest] {
        let history =
            [Operation::open(0, join(&[1]), 1), Operation::completed(1, LATEST, 2, 3, reply)];
        assert_eq!(check(&model, &history, 1_000).verdict, Verdict::Linearizable);
    }
}

#[test]
fn a_group_that_returns_with_other_servers_may_be_refused() {
    let servers = vec![NodeId::new(99)];
    let back = Op::Join { groups: [(gid(1), servers)].into() };
    for (reply, is_right) in [
        (Reply::Made(ConfigNum::new(3)), true),
        (Reply::Invalid(Problem::NoServers), true),
        (Reply::Unchanged(ConfigNum::new(2)), false),
    ] {
        let mut history = replies(&[join(&[1]), leave(&[1])], reference());
        history.push((back.clone(), reply));
        assert_eq!(is_accepted(&history), is_right);
    }
}

#[test]
fn a_move_that_swaps_breaks_a_rule_but_a_lost_move_is_unsafe() {
    let safety = Rules { model: MasterModel { shards: SHARDS }, is_strict: false };
    let ops = [join(&[1]), join(&[2]), give(0, 2), give(0, 1), LATEST, give(0, 2), LATEST];
    for is_lost in [false, true] {
        let mut history = replies(&ops, reference());
        let Some((_, Reply::Config(last))) = history.last_mut() else { panic!("no configuration") };
        let other = last.shards.iter().rposition(|it| *it == Some(gid(2))).unwrap();
        last.shards[if is_lost { 0 } else { other }] = Some(gid(1));
        assert!(!is_accepted(&history));
        assert_eq!(is_accepted_by(&safety, &history), !is_lost);
    }
}

#[test]
fn unknown_owners_are_shown_as_question_marks() {
    let model = MasterModel { shards: 3 };
    let step = |state: &Configs, op: &Op| model.step(state, op, None).unwrap();
    let first = model.initial();
    assert_eq!(model.describe_state(&first), "#0 [- - -] {}");
    let two = step(&step(&first, &join(&[1, 2])), &give(1, 2));
    assert_eq!(model.describe_state(&two), "#2 [? 2 ?] {g1: [n1, n7], g2: [n2, n7]}");
}

#[test]
fn the_smallest_number_of_moves() {
    let before: Vec<Option<Gid>> = [1, 1, 1, 1, 2, 9].map(|it| Some(gid(it))).to_vec();
    let least = |gids: &[u64]| fewest_moves(&before, gids.iter().copied().map(Gid::new));
    assert_eq!((least(&[1, 2]), least(&[1]), least(&[3, 4]), least(&[])), (2, 2, 6, 6));
    assert_eq!(least(&[1, 2, 3, 4, 5, 6, 7]), 4);
}
