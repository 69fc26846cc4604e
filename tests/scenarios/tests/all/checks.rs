//! Checks that scenarios share.

use harness::ensure;
use harness::raft_cluster::{RaftImpl, RaftLab, Setup};
use labrpc::Trace;
use scenarios::internal::has_pre_vote;
use scenarios::internal::{check_appends, token};

#[test]
fn value_must_contain_each_append_once_and_in_order() {
    let value = |numbers: &[u64]| numbers.iter().map(|n| token(1, *n)).collect::<String>();
    let property = |value: &str| check_appends(value, 1, 1..4).map_err(|it| it.property);
    assert_eq!(property(&(value(&[0, 1, 2]) + &token(2, 1) + &value(&[3, 4]))), Ok(()));
    for broken in [&[1, 2][..], &[1, 2, 2, 3], &[]] {
        assert_eq!(property(&value(broken)), Err("exactly once".to_string()), "{broken:?}");
    }
    assert_eq!(property(&value(&[1, 3, 2])), Err("order of appends".to_string()));
    assert_eq!(property("x 1 11 y"), Err("exactly once".to_string()));
}

/// Otherwise, the scenarios would skip most of their checks.
#[test]
fn the_reference_has_pre_vote() {
    let names = ["flapping_link_2x", "unanswered_leader_2x", "one_way_links_2x", "mended_link_2x"];
    for name in names {
        let scripts = scenarios::suites::lab2x();
        let script = scripts.iter().find(|script| script.scenario.name == name).unwrap();
        for seed in 0..20 {
            let setup = Setup::of(&script.scenario);
            let lab = RaftLab::new(RaftImpl::reference(), setup, seed, Trace::off());
            let outcome = lab.run(|lab| async move {
                ensure!(has_pre_vote(&lab).await?, "pre-vote", "a follower raised its term");
                Ok(())
            });
            assert_eq!(outcome, Ok(()), "{name}, seed {seed}");
        }
    }
}
