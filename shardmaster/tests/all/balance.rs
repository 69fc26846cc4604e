//! Checks each of the rules that `src/balance.rs` lists. For small cases, an exhaustive search
//! finds the least number of moves.

use proptest::collection::vec;
use proptest::prelude::*;
use shardmaster::{Gid, balance};
use std::collections::BTreeSet;
use support::properties;

type Shards = Vec<Option<Gid>>;

/// Generates an assignment of shards, and the set of current groups. Some shards may be assigned to
/// a group that isn't in the set, because it has left.
fn case(shards: usize, gids: u64) -> impl Strategy<Value = (Shards, BTreeSet<Gid>)> {
    let owner = prop::option::weighted(0.9, (1..=gids).prop_map(Gid::new));
    let groups = prop::collection::btree_set((1..=gids).prop_map(Gid::new), 0..=gids as usize);
    (vec(owner, 1..=shards), groups)
}

fn load(shards: &[Option<Gid>], gid: Gid) -> usize {
    shards.iter().filter(|owner| **owner == Some(gid)).count()
}

fn is_balanced(shards: &[Option<Gid>], groups: &BTreeSet<Gid>) -> bool {
    let loads = || groups.iter().map(|&gid| load(shards, gid));
    shards.iter().all(|owner| owner.is_some_and(|gid| groups.contains(&gid)))
        && loads().max() <= loads().min().map(|least| least + 1)
}

fn moves(before: &[Option<Gid>], after: &[Option<Gid>]) -> usize {
    before.iter().zip(after).filter(|(before, after)| before != after).count()
}

/// Computes the least number of moves to a balanced assignment: each group keeps shards up to its
/// share, and the larger shares go to groups that already have that many shards.
fn least_moves(before: &[Option<Gid>], groups: &BTreeSet<Gid>) -> usize {
    let (share, remainder) = (before.len() / groups.len(), before.len() % groups.len());
    let loads = || groups.iter().map(|&gid| load(before, gid));
    let kept: usize = loads().map(|load| load.min(share)).sum();
    before.len() - kept - loads().filter(|load| *load > share).count().min(remainder)
}

/// Finds the least number of moves by trying all assignments.
fn least_moves_by_search(before: &[Option<Gid>], groups: &BTreeSet<Gid>) -> usize {
    let gids: Vec<Gid> = groups.iter().copied().collect();
    let total = gids.len().pow(before.len() as u32);
    let assignment = |number: usize| -> Shards {
        let digit = |place: usize| number / gids.len().pow(place as u32) % gids.len();
        (0..before.len()).map(|place| Some(gids[digit(place)])).collect()
    };
    let balanced = (0..total).map(assignment).filter(|after| is_balanced(after, groups));
    balanced.map(|after| moves(before, &after)).min().expect("there is a balanced assignment")
}

properties! {
    #![proptest_config(ProptestConfig::with_cases(1_000))]

    #[test]
    fn rule_1_the_result_is_balanced((before, groups) in case(40, 12)) {
        let after = balance(&before, groups.iter().copied());
        prop_assert_eq!(after.len(), before.len());
        prop_assert!(groups.is_empty() || is_balanced(&after, &groups), "{:?}", after);
    }

    #[test]
    fn rule_2_without_groups_no_shard_has_an_owner((before, _) in case(40, 12)) {
        prop_assert_eq!(balance(&before, []), vec![None; before.len()]);
    }

    #[test]
    fn rule_3_as_few_shards_as_possible_move((before, groups) in case(40, 12)) {
        prop_assume!(!groups.is_empty());
        let after = balance(&before, groups.iter().copied());
        prop_assert_eq!(moves(&before, &after), least_moves(&before, &groups));
    }

    #[test]
    fn rule_4_the_order_of_groups_does_not_matter(
        (before, groups) in case(40, 12), swaps in vec((0..12_usize, 0..12_usize), 0..20),
    ) {
        let mut shuffled: Vec<Gid> = groups.iter().copied().collect();
        for (one, other) in swaps {
            if one.max(other) < shuffled.len() {
                shuffled.swap(one, other);
            }
        }
        // A group that is listed twice counts once.
        shuffled.extend(groups.first());
        prop_assert_eq!(balance(&before, shuffled), balance(&before, groups));
    }

    #[test]
    fn rule_5_a_balanced_assignment_does_not_change((before, groups) in case(40, 12)) {
        let after = balance(&before, groups.iter().copied());
        prop_assert_eq!(balance(&after, groups.iter().copied()), after.clone());
        // An assignment that is balanced from the start doesn't change.
        let was_balanced = !groups.is_empty() && is_balanced(&before, &groups);
        prop_assert!(!was_balanced || after == before);
    }

    #[test]
    fn no_group_both_loses_and_gains_shards((before, groups) in case(40, 12)) {
        let after = balance(&before, groups.iter().copied());
        for gid in groups {
            let loses = before.iter().zip(&after).any(|(b, a)| *b == Some(gid) && b != a);
            let gains = before.iter().zip(&after).any(|(b, a)| *a == Some(gid) && b != a);
            prop_assert!(!(loses && gains), "{} loses and gains shards: {:?}", gid, after);
        }
    }
}

properties! {
    #![proptest_config(ProptestConfig::with_cases(300))]

    #[test]
    fn an_exhaustive_search_finds_no_better_assignment((before, groups) in case(6, 4)) {
        prop_assume!(!groups.is_empty());
        let after = balance(&before, groups.iter().copied());
        let least = least_moves_by_search(&before, &groups);
        prop_assert_eq!(moves(&before, &after), least);
        prop_assert_eq!(least_moves(&before, &groups), least, "the formula is wrong");
    }
}

fn gids(numbers: &[u64]) -> Shards {
    numbers.iter().map(|&number| (number != 0).then_some(Gid::new(number))).collect()
}

fn balanced(before: &[u64], groups: &[u64]) -> Shards {
    balance(&gids(before), groups.iter().copied().map(Gid::new))
}

#[test]
fn with_more_groups_than_shards_some_groups_get_none() {
    assert_eq!(balanced(&[0, 0, 0], &[5, 4, 3, 2, 1]), gids(&[1, 2, 3]));
    // A group that has a shard keeps it, whatever its gid.
    assert_eq!(balanced(&[5, 5, 4], &[1, 2, 3, 4, 5]), gids(&[5, 1, 4]));
}

/// Checks which shards a group keeps, and which groups get the larger shares.
#[test]
fn groups_keep_their_first_shards_and_the_fullest_get_the_larger_shares() {
    assert_eq!(balanced(&[1, 2, 1, 2, 1], &[1, 2, 3]), gids(&[1, 2, 1, 2, 3]));
    assert_eq!(balanced(&[2, 2, 2, 1, 0], &[1, 2]), gids(&[2, 2, 2, 1, 1]));
    assert_eq!(balanced(&[0; 5], &[7, 8]), gids(&[7, 7, 7, 8, 8]));
}

#[test]
fn shards_of_a_group_that_has_left_are_reassigned() {
    assert_eq!(balanced(&[9, 1, 9, 2, 9, 9], &[1, 2]), gids(&[1, 1, 1, 2, 2, 2]));
}

/// The result must be the same in later versions and on other machines.
#[test]
fn results_never_change() {
    let mut shards = vec![None; 10];
    let mut rows = String::new();
    for groups in [&[100][..], &[100, 101], &[100, 101, 102], &[101, 102], &[101, 102, 7, 8, 9]] {
        shards = balance(&shards, groups.iter().copied().map(Gid::new));
        let row: Vec<String> = shards.iter().flatten().map(|gid| gid.get().to_string()).collect();
        rows += &(row.join(" ") + "\n");
    }
    assert_eq!(
        rows,
        "\
        100 100 100 100 100 100 100 100 100 100\n\
        100 100 100 100 100 101 101 101 101 101\n\
        100 100 100 100 102 101 101 101 102 102\n\
        101 101 102 102 102 101 101 101 102 102\n\
        101 101 102 102 7 7 8 8 9 9\n"
    );
}
