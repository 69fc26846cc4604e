//! Wrong Rafts fail graded scenarios with the default seeds, and correct ones pass.

use crate::paper_raft::variants::outside;
use crate::paper_raft::{Design, Mistake, catalogue};
use crate::situations::DEFAULT_SEEDS;
use harness::Failure;
use harness::run::{Monitors, Options};
use labrpc::{Context, Instant, NodeId, Persister};
use raft::{Applied, Config, Consensus, Index, LogId, Message, NotLeader, Raft, Status, View};
use scenarios::catalogue::Catalogue;
use scenarios::points;

/// Returns the failure of the first default seed with which a scenario fails.
fn first_failure(catalogue: &Catalogue, scenario: &str) -> Option<Failure> {
    let options = Options { monitors: Monitors::Graded, ..Options::default() };
    let case = catalogue.find(scenario).expect("the scenario exists");
    (0..DEFAULT_SEEDS).find_map(|seed| case.run(seed, &options).outcome.err())
}

/// Each mistake, a scenario that catches it, and the violated property.
pub const MISTAKES: &[(Mistake, &str, &str)] = {
    #[allow(clippy::enum_glob_use, reason = "the list names each variant")]
    use Mistake::*;
    &[
        (CountsVotesOnlyInReplies, "single_server_2x", "one leader"),
        (CountsVoteOfEarlierTerm, "stale_votes_2x", "election safety"),
        (CountsVoteTwice, "any_order_2x", "leader completeness"),
        (IgnoresTermOfVote, "any_order_2x", "later term"),
        (VotesInEarlierTerm, "any_order_2x", "election timer"),
        (VotesForLongerLogOfEarlierTerm, "any_order_2x", "election restriction"),
        (VoteForgetsTermOfSnapshot, "any_order_2x", "election restriction"),
        (FollowerForgetsVoteWhenItHearsLeader, "any_order_2x", "one vote per term"),
        (HeartbeatTruncates, "any_order_2x", "follower keeps entries"),
        (CommitsUnverifiedEntries, "any_order_2x", "state machine safety"),
        (AcknowledgesWholeLog, "late_messages_2x", "committed on a majority"),
        (PutsEntryOneAfterSnapshot, "stale_snapshot_2x", "log matching"),
        (PutsCoveredEntriesAfterSnapshot, "stale_snapshot_2x", "log matching"),
        (KeepsMatchIndex, "kept_match_index_2x", "committed on a majority"),
        (CountsAppendOfEarlierTerm, "stale_replies_2x", "committed on a majority"),
        (UsesHintOfEarlierTerm, "deposed_leader_2x", "panic"),
        (RefusalRaisesMatchIndex, "figure_8_committed_2x", "agreement"),
        (CommitsEntryOfEarlierTerm, "figure_8_2x", "commit rule"),
        (CommitsOnlyInReplies, "single_server_2x", "agreement"),
        (SnapshotKeepsConflictingEntries, "deposed_leader_2x", "log matching"),
        (SnapshotDropsMatchingEntries, "stale_snapshot_2x", "follower keeps entries"),
        (InstallsSnapshotBeforeCommit, "stale_snapshot_2x", "in-order apply"),
        (FollowsSnapshotOfEarlierTerm, "stale_snapshot_2x", "election timer"),
        (SnapshotOfEarlierTermResetsTimer, "stale_snapshot_2x", "election timer"),
        (TermOfSnapshotIsNotSaved, "deposed_leader_2x", "persist before sending"),
        (IgnoresTermOfSnapshotReply, "any_order_2x", "later term"),
        (SnapshotReplyAcknowledgesWholeLog, "any_order_2x", "committed on a majority"),
        (SnapshotGetsCurrentTerm, "deposed_leader_2x", "log matching"),
        (RewritesLogAfterSnapshot, "stale_snapshot_2x", "crash between writes"),
        (BootKeepsConflictingEntries, "deposed_leader_2x", "crash between writes"),
        (RefusalDropsWholeTerm, "any_order_2x", "follower keeps entries"),
        (RefusedAppendKeepsTimer, "stale_snapshot_2x", "stable leader"),
        (SnapshotKeepsTimer, "deposed_leader_2x", "stable leader"),
        (CandidateIgnoresLeader, "deposed_leader_2x", "stable leader"),
        (BootRepairsOnlyMemory, "deposed_leader_2x", "persist before sending"),
    ]
};

#[test]
fn a_graded_scenario_catches_each_mistake() {
    let mut wrong = Vec::new();
    for &(mistake, scenario, property) in MISTAKES {
        assert!(points::of(scenario).is_some(), "{scenario} isn't graded");
        // This mistake does harm only if an append can end before the leader's commit index.
        let is_short = mistake == Mistake::CommitsUnverifiedEntries;
        let design = if is_short { Design::OneEntry } else { Design::Figure2 };
        let failure = first_failure(&catalogue(design, Some(mistake)), scenario);
        let found = failure.map(|it| it.property);
        if found.as_deref() != Some(property) {
            wrong.push((mistake, found));
        }
    }
    assert_eq!(wrong, []);
}

/// Runs all scenarios except some. `LAB_SEEDS=300` makes this a long test.
fn assert_passes(catalogue: &Catalogue, except: &[&str]) {
    let seeds = std::env::var("LAB_SEEDS").map_or(2, |it| it.parse().unwrap());
    let options = Options { monitors: Monitors::Graded, ..Options::default() };
    for case in catalogue.cases().iter().filter(|case| !except.contains(&case.name())) {
        for seed in 0..seeds {
            assert_eq!(case.run(seed, &options).outcome, Ok(()), "{}, seed {seed}", case.name());
        }
    }
}

#[test]
fn a_raft_may_ignore_vote_requests_while_it_hears_a_leader() {
    assert_passes(&catalogue(Design::IgnoresVoteRequests, None), &[]);
}

#[test]
fn scenarios_that_choose_each_delivery_accept_other_correct_designs() {
    for design in [Design::Polling, Design::DropsLogFirst] {
        let correct = catalogue(design, None);
        for scenario in ["stale_snapshot_2x", "deposed_leader_2x", "any_order_2x"] {
            assert_eq!(first_failure(&correct, scenario), None, "{design:?}, {scenario}");
        }
    }
}

#[test]
fn monitors_accept_a_memory_and_a_disk_that_differ_harmlessly() {
    for design in [
        Design::VoteNamesLeader,
        Design::YieldingCandidateForgetsVote,
        Design::SavesTermLate,
        Design::DropsConflictsInMemory,
        Design::BootsWithoutCommit,
        Design::SavesVoteLate,
        Design::AbstainsAfterRestart,
    ] {
        // The scripts of the lab expect a vote at once.
        let is_slow = design == Design::SavesVoteLate;
        let correct = if is_slow { outside(design, None) } else { catalogue(design, None) };
        let scenarios = [
            "persist2_2c",
            "double_vote_2x",
            "stale_votes_2x",
            "deposed_leader_2x",
            "any_order_2x",
        ];
        for scenario in scenarios {
            let outcome = correct.find(scenario).unwrap().run(0, &Options::default()).outcome;
            assert_eq!(outcome, Ok(()), "{design:?}, {scenario}");
        }
    }
}

#[test]
fn section_6_does_not_hide_a_candidate_that_ignores_its_leader() {
    let wrong = catalogue(Design::IgnoresVoteRequests, Some(Mistake::CandidateIgnoresLeader));
    assert_eq!(first_failure(&wrong, "deposed_leader_2x").unwrap().property, "stable leader");
}

#[test]
fn a_slow_back_up_is_named_as_the_cause() {
    let failure = first_failure(&catalogue(Design::BacksUpByOne, None), "back_up_2x").unwrap();
    assert!(failure.facts.contains("backs up by one entry for each round trip"), "{failure}");
}

#[test]
fn one_entry_in_each_append_fails_only_the_scenarios_that_the_chapter_names() {
    let chapter = include_str!("../../../../docs/labs/lab2.md");
    let (_, limits) = chapter.split_once("**How fast.**").expect("the chapter has the limits");
    let limits = limits.split("\n## ").next().unwrap();
    let named: Vec<&str> = limits.split('`').skip(1).step_by(2).collect();
    assert_passes(&catalogue(Design::OneEntry, None), &named);
    assert_passes(&Catalogue::of_raft::<Tuned<ONE_ENTRY>>(), &named);
}

#[test]
fn a_failure_names_a_forbidden_design() {
    let failure =
        first_failure(&Catalogue::of_raft::<Tuned<PRE_VOTE>>(), "deaf_leader_2x").unwrap();
    assert!(failure.facts.contains("Likely cause: a server sent requests before"), "{failure}");
}

#[test]
fn a_failure_of_progress_shows_each_server() {
    let wrong = catalogue(Design::Figure2, Some(Mistake::CountsVotesOnlyInReplies));
    let facts = first_failure(&wrong, "single_server_2x").unwrap().facts;
    assert!(facts.contains("within five seconds: n0 has campaigned in t"), "{facts}");
    assert!(facts.ends_with(" (commit index 0, last entry 0@t0)"), "{facts}");
}

#[test]
fn a_server_that_contradicts_itself_is_named_once() {
    let wrong = catalogue(Design::Figure2, Some(Mistake::PutsEntryOneAfterSnapshot));
    let facts = first_failure(&wrong, "stale_snapshot_2x").unwrap().facts;
    assert_eq!(facts.matches("n1").count(), 1, "{facts}");
}

const ONE_ENTRY: u8 = 0;
const PRE_VOTE: u8 = 1;

/// The reference, with one setting that no scenario can change.
#[derive(Clone)]
struct Tuned<const SETTING: u8>(Raft);

type Cx<'a> = Context<'a, Message>;

impl<const SETTING: u8> Consensus for Tuned<SETTING> {
    type Message = Message;

    fn boot(cx: &mut Cx<'_>, peers: &[NodeId], mut config: Config) -> Self {
        if SETTING == ONE_ENTRY {
            config.max_entries = 1;
        } else {
            (config.pre_vote, config.check_quorum) = (true, true);
        }
        Self(Raft::boot(cx, peers, config))
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        self.0.on_message(cx, from, message);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.0.on_wakeup(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.0.next_wakeup()
    }

    fn propose(&mut self, cx: &mut Cx<'_>, command: &[u8]) -> Result<LogId, NotLeader> {
        self.0.propose(cx, command)
    }

    fn next_applied<'a>(&'a mut self, disk: &'a dyn Persister) -> Option<Applied<'a>> {
        self.0.next_applied(disk)
    }

    fn snapshot(&mut self, cx: &mut Cx<'_>, up_to: Index, state: &[u8]) {
        self.0.snapshot(cx, up_to, state);
    }

    fn status(&self) -> Status {
        self.0.status()
    }

    fn view(&self) -> Option<&dyn View> {
        self.0.view()
    }
}
