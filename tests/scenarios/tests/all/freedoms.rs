//! Scenarios adapt to the freedoms that a Raft declares, and still catch its mistakes.

use crate::paper_raft::variants::{DECLARED, USED};
use crate::paper_raft::{Design, Mistake, PaperRaft, catalogue};
use crate::situations::DEFAULT_SEEDS;
use crate::wrong_rafts::MISTAKES;
use harness::property::{FailureKind, Rule, Skipped};
use harness::run::{Monitors, Options, Report};
use kvsrv::{Rsm, reference};
use labrpc::{ManualDriver, NodeId, Process};
use raft::Freedom::{self, DropsStaleRequests, NoOp, PreVote, RequestsVotesOnce};
use raft::{Consensus, Raft};

const ALL: &[Freedom] = &[NoOp, PreVote, DropsStaleRequests, RequestsVotesOnce];

/// Runs each scenario of a correct Raft. `LAB_SEEDS=300` makes this long.
fn run_all(design: Design, monitors: Monitors) -> Vec<Report> {
    let seeds = std::env::var("LAB_SEEDS").map_or(1, |it| it.parse().unwrap());
    let options = Options { monitors, ..Options::default() };
    let mut reports = Vec::new();
    for case in catalogue(design, None).cases() {
        reports.extend((0..seeds).map(|seed| case.run(seed, &options)));
    }
    reports
}

fn failures(reports: &[Report]) -> Vec<String> {
    let describe = |it: &Report| {
        Some(format!("{}, seed {}: {}", it.scenario.name, it.seed, it.outcome.as_ref().err()?))
    };
    reports.iter().filter_map(describe).collect()
}

fn skipped(reports: &[Report]) -> Vec<&str> {
    let skipped = reports.iter().filter(|it| it.skipped() == Some(Skipped::PreVote.name()));
    let mut names: Vec<_> = skipped.map(|it| it.scenario.name).collect();
    names.dedup();
    names
}

#[test]
fn all_scenarios_apply_to_a_raft_that_only_declares_pre_vote() {
    USED.set(&[NoOp, DropsStaleRequests, RequestsVotesOnce]);
    DECLARED.set(ALL);
    let reports = run_all(Design::Figure2, Monitors::On);
    assert_eq!(failures(&reports), [""; 0]);
    assert_eq!(skipped(&reports), [""; 0]);
}

#[test]
fn pre_vote_skips_three_scenarios_but_none_in_grading() {
    USED.set(ALL);
    DECLARED.set(ALL);
    let reports = run_all(Design::Figure2, Monitors::On);
    assert_eq!(failures(&reports), [""; 0]);
    let names = ["deaf_leader_2x", "repeated_vote_2x", "unsynced_2x"];
    assert_eq!(skipped(&reports), names);
    let graded = catalogue(Design::Figure2, None).graded();
    for name in names {
        let failure = graded.find(name).unwrap().run(0, &Options::default()).outcome.unwrap_err();
        assert!(failure.facts.contains("as with pre-vote"), "{name}: {failure}");
    }
}

#[test]
fn a_forbidden_no_op_breaks_only_a_rule_and_is_named() {
    USED.set(&[NoOp]);
    for (design, declared, monitors) in [
        (Design::Figure2, ALL, Monitors::Graded),
        (Design::NoOpIfNeeded, &[], Monitors::On),
        (Design::HidesNoOps, &[], Monitors::Graded),
    ] {
        DECLARED.set(declared);
        let mut reports = run_all(design, monitors);
        assert!(!failures(&reports).is_empty(), "{design:?}");
        let rules = [Rule::Index.name(), Rule::NoEntriesOfItsOwn.name()];
        reports.retain(|report| {
            let Err(failure) = &report.outcome else { return false };
            !(rules.contains(&&*failure.property) && failure.facts.contains("a no-op"))
        });
        assert_eq!(failures(&reports), [""; 0], "{design:?}");
    }
}

fn is_caught(mistake: Mistake, scenario: &str) -> bool {
    let fails = |design, name| {
        let wrong = catalogue(design, Some(mistake));
        let run = |seed| wrong.find(name).unwrap().run(seed, &Options::default()).outcome;
        (0..DEFAULT_SEEDS).any(|seed| run(seed).is_err_and(|it| it.kind() == FailureKind::Unsafe))
    };
    let has_no_op = USED.get().contains(&NoOp);
    match mistake {
        // These do harm only if an append can end before the leader's log does.
        Mistake::CommitsUnverifiedEntries => fails(Design::OneEntry, scenario),
        Mistake::CommitsEntryOfEarlierTerm if has_no_op => fails(Design::OneEntry, scenario),
        Mistake::AcknowledgesWholeLog if has_no_op => {
            fails(Design::OneEntry, "figure_8_unreliable_2c")
        }
        Mistake::CountsVoteTwice if DECLARED.get().contains(&PreVote) => {
            fails(Design::Figure2, "stale_votes_2x")
        }
        _ => fails(Design::Figure2, scenario) || fails(Design::Figure2, "any_order_2x"),
    }
}

#[test]
fn each_unsafe_mistake_is_caught_under_each_declaration() {
    let mut missed = Vec::new();
    for (used, declared) in ALL.chunks(1).map(|it| (it, it)).chain([(ALL, ALL), (&[][..], ALL)]) {
        USED.set(used);
        DECLARED.set(declared);
        for &(mistake, scenario, property) in MISTAKES {
            if FailureKind::of(property) == FailureKind::Unsafe && !is_caught(mistake, scenario) {
                missed.push((mistake, used));
            }
        }
    }
    assert_eq!(missed, []);
}

const ME: NodeId = NodeId::new(0);

fn elect_alone<P: Process>(server: &mut P, driver: &mut ManualDriver<P::Message>) {
    driver.now = server.next_wakeup().unwrap();
    server.on_wakeup(&mut driver.cx());
}

#[test]
fn the_solution_of_rsm_skips_a_no_op() {
    USED.set(&[NoOp]);
    DECLARED.set(&[NoOp]);
    let mut driver = ManualDriver::new(ME);
    let (store, config) = (reference::Store::default(), kvraft::rsm::Config::default());
    let mut rsm = reference::Rsm::<_, PaperRaft>::boot(&mut driver.cx(), &[ME], store, &config);
    elect_alone(&mut rsm, &mut driver);
    assert_eq!(rsm.raft().status().commit.get(), 1);
}

#[test]
fn the_textbook_server_skips_a_no_op() {
    let mut earlier = ManualDriver::new(ME);
    let mut raft = Raft::boot(&mut earlier.cx(), &[ME], raft::Config::default());
    earlier.now = Consensus::next_wakeup(&raft).unwrap();
    Consensus::on_wakeup(&mut raft, &mut earlier.cx());
    raft.propose(&mut earlier.cx(), &[]).unwrap();
    let mut driver = ManualDriver::new(ME);
    driver.disk = earlier.disk;
    let config = kvraft::rsm::Config::default();
    let mut server = kvraft::server::Server::<Raft>::boot(&mut driver.cx(), &[ME], &config);
    elect_alone(&mut server, &mut driver);
    assert_eq!(server.raft().status().commit.get(), 2);
}
