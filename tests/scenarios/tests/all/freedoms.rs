//! Scenarios adapt to a Raft from outside the lab, and still catch its mistakes.

use crate::paper_raft::variants::{DECLARED, USED, outside};
use crate::paper_raft::{Design, Mistake, PaperRaft, catalogue};
use crate::situations::DEFAULT_SEEDS;
use crate::wrong_rafts::MISTAKES;
use harness::property::{FailureKind, Rule, Skipped};
use harness::run::{Monitors, Options, Report};
use kvsrv::{Rsm, reference};
use labrpc::{ManualDriver, NodeId, Process};
use raft::Freedom::{self, DropsStaleRequests, NoOp, PreVote, RequestsVotesOnce};
use raft::{Consensus, Raft};
use scenarios::catalogue::Catalogue;

const ALL: &[Freedom] = &[NoOp, PreVote, DropsStaleRequests, RequestsVotesOnce];

/// Runs each scenario of a correct Raft. `LAB_SEEDS=300` makes this long.
fn run_all(catalogue: &Catalogue, monitors: Monitors) -> Vec<Report> {
    let seeds = std::env::var("LAB_SEEDS").map_or(1, |it| it.parse().unwrap());
    let options = Options { monitors, ..Options::default() };
    let mut reports = Vec::new();
    for case in catalogue.cases() {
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

fn skipped(reports: &[Report], reason: Skipped) -> Vec<&str> {
    let skipped = reports.iter().filter(|it| it.skipped() == Some(reason.name()));
    let mut names: Vec<_> = skipped.map(|it| it.scenario.name).collect();
    names.dedup();
    names
}

#[test]
fn harmless_freedoms_need_no_declaration() {
    USED.set(&[NoOp, DropsStaleRequests, RequestsVotesOnce]);
    let reports = run_all(&outside(Design::Figure2, None), Monitors::On);
    assert_eq!(failures(&reports), [""; 0]);
    assert_eq!(skipped(&reports, Skipped::PreVote), [""; 0]);
    assert_eq!(skipped(&reports, Skipped::Figure2), ["deaf_leader_2x", "repeated_vote_2x"]);
    assert_eq!(skipped(&reports, Skipped::NoPreVote).len(), 4);
}

#[test]
fn an_outside_raft_needs_no_view_and_may_repair_logs_slowly() {
    assert_eq!(failures(&run_all(&outside(Design::HasNoView, None), Monitors::On)), [""; 0]);
    let reports = run_all(&outside(Design::BacksUpByOne, None), Monitors::On);
    assert_eq!(failures(&reports), [""; 0]);
    assert_eq!(skipped(&reports, Skipped::SlowRepair), ["back_up_2x"]);
}

#[test]
fn a_raft_whose_terms_have_owners_needs_no_saved_vote() {
    assert_eq!(failures(&run_all(&outside(Design::OwnsTerms, None), Monitors::On)), [""; 0]);
}

#[test]
fn a_declared_lack_of_a_disk_or_of_snapshots_skips_scenarios_but_none_in_grading() {
    DECLARED.set(&[Freedom::NoDisk, Freedom::NoSnapshots]);
    let lacking = catalogue(Design::Figure2, None);
    for (name, reason) in [
        ("many_elections_2a", None),
        ("persist1_2c", Some(Skipped::NoDisk.name())),
        ("any_order_2x", Some(Skipped::NoDisk.name())),
        ("snapshot_basic_2d", Some(Skipped::NoSnapshots.name())),
        ("stale_snapshot_2x", Some(Skipped::NoSnapshots.name())),
    ] {
        for (monitors, reason) in [(Monitors::On, reason), (Monitors::Graded, None)] {
            let report =
                lacking.find(name).unwrap().run(0, &Options { monitors, ..Options::default() });
            assert_eq!((report.skipped(), report.outcome), (reason, Ok(())), "{name}");
        }
    }
}

#[test]
fn a_raft_without_a_disk_is_not_accused_when_a_server_restarts() {
    DECLARED.set(&[Freedom::NoDisk, Freedom::NoSnapshots]);
    assert_eq!(failures(&run_all(&catalogue(Design::HasNoDisk, None), Monitors::On)), [""; 0]);
}

#[test]
fn pre_vote_skips_three_scenarios_but_none_in_grading() {
    USED.set(ALL);
    DECLARED.set(ALL);
    let reports = run_all(&catalogue(Design::Figure2, None), Monitors::On);
    assert_eq!(failures(&reports), [""; 0]);
    let names = ["deaf_leader_2x", "repeated_vote_2x", "unsynced_2x"];
    assert_eq!(skipped(&reports, Skipped::PreVote), names);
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
        let mut reports = run_all(&catalogue(design, None), monitors);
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
    let fails_in = |design, name, seeds| {
        let wrong = outside(design, Some(mistake));
        let run = |seed| wrong.find(name).unwrap().run(seed, &Options::default()).outcome;
        (0..seeds).any(|seed| run(seed).is_err_and(|it| it.kind() == FailureKind::Unsafe))
    };
    let fails = |design, name| fails_in(design, name, DEFAULT_SEEDS);
    let has_no_op = USED.get().contains(&NoOp);
    match mistake {
        // These do harm only if an append can end before the leader's log does.
        Mistake::CommitsUnverifiedEntries => fails(Design::OneEntry, scenario),
        Mistake::CommitsEntryOfEarlierTerm if has_no_op => fails(Design::OneEntry, scenario),
        Mistake::AcknowledgesWholeLog if has_no_op => {
            fails(Design::OneEntry, "figure_8_unreliable_2c")
        }
        // A second candidate of a term is rare with pre-vote and these freedoms.
        Mistake::FollowerForgetsVoteWhenItHearsLeader if USED.get() == ALL => {
            fails_in(Design::Figure2, scenario, 60)
        }
        Mistake::CountsVoteTwice => fails(Design::Figure2, "stale_votes_2x"),
        _ => fails(Design::Figure2, scenario) || fails(Design::Figure2, "any_order_2x"),
    }
}

#[test]
fn each_unsafe_mistake_is_caught_with_and_without_freedoms() {
    let mut missed = Vec::new();
    for used in [&[], &[NoOp][..], &[PreVote], ALL] {
        USED.set(used);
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
    let (store, config) = (kvraft::server::Store::default(), kvraft::rsm::Config::default());
    let mut server = kvraft::server::Server::<Raft>::boot(&mut driver.cx(), &[ME], store, config);
    elect_alone(&mut server, &mut driver);
    assert_eq!(server.raft().status().commit.get(), 2);
}
