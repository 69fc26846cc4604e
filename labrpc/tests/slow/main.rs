//! Checks that `Simulation` finds ten known mistakes in three protocols. Plain `cargo test` leaves
//! this out: run `cargo test --test slow`.

#![allow(unreachable_pub, reason = "nothing depends on this program")]

#[path = "../../examples/paxos/main.rs"]
#[expect(dead_code, reason = "the tests don't call `main`")]
mod paxos;
mod primary_backup;
#[path = "../simulation/two_phase.rs"]
mod two_phase;

use labrpc::{Process, Simulation};

/// Checks that random runs find a mistake and that its case replays. Returns the number of
/// deviations in the search's failure, if a short search finds one.
fn find<P: Process>(test: impl Fn() -> Simulation<'static, P>) -> Option<usize> {
    let random = test().run().unwrap_err();
    assert!(random.reason.starts_with("always") || random.reason.starts_with("eventually"));
    let replayed = test().replay(random.case.as_ref().unwrap()).run().unwrap_err();
    assert_eq!((&replayed.reason, replayed.story_lines), (&random.reason, random.story_lines));
    let searched = test().search(2, 50_000).run().err()?;
    assert_eq!(searched.property, random.property);
    Some(searched.deviations)
}

#[test]
#[ignore = "long"]
fn four_mistakes_in_paxos() {
    use paxos::protocol::Mistake::{
        AdoptsFirstValue, CountsOldPromise, ForgetsPromise, ForgetsValue,
    };
    let all = [ForgetsValue, ForgetsPromise, AdoptsFirstValue, CountsOldPromise];
    assert_eq!(all.map(|it| find(|| paxos::simulation(Some(it)))), [Some(2), None, Some(1), None]);
}

#[test]
fn three_mistakes_in_two_phase_commit() {
    use two_phase::Mistake::{AbortsAlone, CountsVoteTwice, ForgetsDecision};
    let all = [ForgetsDecision, AbortsAlone, CountsVoteTwice];
    assert_eq!(all.map(|it| find(|| two_phase::simulation(Some(it)))), [Some(1); 3]);
}

#[test]
fn three_mistakes_in_primary_backup() {
    use primary_backup::Mistake::{
        IgnoresBrokenConnection, SavesSessionApart, TrustsBackupAfterRestart,
    };
    let all = [SavesSessionApart, TrustsBackupAfterRestart, IgnoresBrokenConnection];
    assert_eq!(all.map(|it| find(|| primary_backup::simulation(Some(it)))), [Some(1); 3]);
}

fn raise_no_alarm(runs: u64) {
    fn check<P: Process>(test: Simulation<'_, P>, runs: u64) {
        let test = test.seeds(0..runs);
        assert!(test.check().runs() >= runs);
        assert_eq!(test.seeds(0..1).search(9, runs).check().runs(), runs);
    }
    check(paxos::simulation(None), runs);
    check(two_phase::simulation(None), runs);
    check(primary_backup::simulation(None), runs);
}

#[test]
fn correct_protocols_raise_no_alarm() {
    raise_no_alarm(2_000);
}

#[test]
#[ignore = "long"]
fn correct_protocols_raise_no_alarm_in_many_runs() {
    raise_no_alarm(100_000);
}
