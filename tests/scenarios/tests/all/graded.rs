//! Tests that graded runs check every submission in the same way. Also tests that a failing run
//! reports the first step that wasn't durable, although it checks only a sample of the steps.

use crate::wrapped_raft::{IS_FORGETFUL, SHOWS, Shows, WrappedRaft};
use harness::kv_cluster::ReferenceKv;
use harness::run::{Monitors, Options, Report};
use labrpc::Trace;
use scenarios::catalogue::Catalogue;

const NOT_DURABLE: &str = "persist before sending";

fn graded() -> Options {
    Options { monitors: Monitors::Graded, ..Options::default() }
}

fn run(shows: Shows, scenario: &str, seed: u64, options: &Options) -> Report {
    SHOWS.set(shows);
    Catalogue::of_raft::<WrappedRaft>().find(scenario).expect("a scenario").run(seed, options)
}

/// Returns the property that a run violated, or `None` if the run passed.
fn violated(report: &Report) -> Option<&str> {
    report.outcome.as_ref().err().map(|failure| failure.property.as_str())
}

#[test]
fn sampled_run_reports_the_first_step_that_is_not_durable() {
    IS_FORGETFUL.set(true);
    let mut found = 0;
    for seed in 0..40 {
        let options = Options { trace: Trace::all(), ..Options::default() };
        let sampled = run(Shows::All, "initial_election_2a", seed, &options);
        let options = Options { check_durability_every_step: true, ..options };
        let checked = run(Shows::All, "initial_election_2a", seed, &options);
        assert_eq!(violated(&checked), Some(NOT_DURABLE), "seed {seed}");
        let last_event = checked.trace.last().map(|record| record.number);
        let failed_at = checked.outcome.as_ref().unwrap_err().event;
        assert_eq!(Some(failed_at), last_event, "the run must end at the failure");
        if violated(&sampled) == Some(NOT_DURABLE) {
            found += 1;
            assert_eq!(sampled.outcome, checked.outcome, "seed {seed}");
            assert_eq!(sampled.fingerprint, checked.fingerprint, "seed {seed}");
        }
    }
    assert!((5..40).contains(&found), "a sample must find some of 40 failures, not {found}");
}

#[test]
fn grades_check_disks_only_where_servers_crash() {
    IS_FORGETFUL.set(true);
    let failures = |scenario: &str, options: &Options| {
        let runs = (0..20).map(|seed| run(Shows::All, scenario, seed, options));
        runs.filter(|report| violated(report).is_some()).count()
    };
    for scenario in ["initial_election_2a", "basic_agree_2b"] {
        assert!(failures(scenario, &Options::default()) > 0, "{scenario}");
        assert_eq!(failures(scenario, &graded()), 0, "{scenario}");
    }
    assert!(failures("persist2_2c", &graded()) > 0);
}

#[test]
fn grades_require_a_correct_view() {
    fn check(shows: Shows, scenario: &str, expected: &str) {
        let plain = run(shows, scenario, 3, &Options::default());
        let graded = run(shows, scenario, 3, &graded());
        assert_eq!(plain.fingerprint, graded.fingerprint, "{scenario}");
        assert_eq!(violated(&graded), Some("view"), "{scenario}");
        let facts = graded.outcome.unwrap_err().facts;
        assert!(facts.contains(expected), "{scenario}: {facts}");
    }
    for scenario in ["initial_election_2a", "basic_agree_2b", "persist1_2c"] {
        let shown = run(Shows::All, scenario, 3, &graded());
        assert_eq!(violated(&shown), None, "{scenario}");
        let hidden = run(Shows::Nothing, scenario, 3, &Options::default());
        assert_eq!(violated(&hidden), None, "{scenario}");
        check(Shows::Nothing, scenario, "Consensus::view");
        check(Shows::Late, scenario, "Consensus::view");
        // A wrong view fails every run that the grader would fail, at the first step that shows it.
        let options = Options { trace: Trace::all(), ..Options::default() };
        let wrong = run(Shows::Wrong, scenario, 3, &options);
        assert_eq!(violated(&wrong), Some("view"), "{scenario}");
        let last_event = wrong.trace.last().map(|record| record.number);
        assert_eq!(wrong.outcome.as_ref().err().map(|why| why.event), last_event, "{scenario}");
        assert_eq!(run(Shows::Wrong, scenario, 3, &graded()).outcome, wrong.outcome, "{scenario}");
    }
}

#[test]
fn grades_require_a_view_below_a_service_too() {
    let catalogue = Catalogue::of_kv::<ReferenceKv<WrappedRaft>>();
    let run = |shows: Shows, name: &str, options: &Options| {
        SHOWS.set(shows);
        catalogue.find(name).unwrap().run(2, options)
    };
    for name in ["basic_3a", "snapshot_recover_3b"] {
        assert_eq!(violated(&run(Shows::Nothing, name, &Options::default())), None, "{name}");
        assert_eq!(violated(&run(Shows::Nothing, name, &graded())), Some("view"), "{name}");
        assert_eq!(violated(&run(Shows::All, name, &graded())), None, "{name}");
    }
}

#[test]
fn reference_passes_all_scenarios_as_graded() {
    for case in Catalogue::reference().graded().cases() {
        let report = case.run(5, &Options::default());
        assert_eq!((report.skipped(), report.outcome), (None, Ok(())), "{}", case.name());
    }
}

#[test]
fn grades_ignore_the_status_of_groups() {
    let events = |monitors| {
        let options = Options { count_events: true, monitors, ..Options::default() };
        let report = Catalogue::reference().find("join_leave_4b").unwrap().run(1, &options);
        assert_eq!(report.outcome, Ok(()));
        report.events
    };
    let (all, graded) = (events(Monitors::On), events(Monitors::Graded));
    assert!(all.keys().any(|event| !graded.contains_key(event)), "{all:?}");
}
