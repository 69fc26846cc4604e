//! Checks that the scenarios find bugs in broken Rafts.
//!
//! [`BrokenRaft`] wraps the reference Raft and breaks one rule. The scenarios treat it like a student's Raft: they know
//! only that it implements [`Consensus`].

use crate::{assert_contains, expect, first_violation, lab_with, run_seeds, with_preparation};
use lab::Catalogue;
use lab::cli::{FAILED, WELL};
use labrpc::{Context, Instant, NodeId, Persister};
use raft::{
    AppendEntries, AppendOutcome, Applied, Config, Consensus, Entries, Index, LogId, Message,
    NotLeader, Raft, Status, Term, View,
};
use std::cell::Cell;
use std::env;
use std::process::Command;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread;
use std::time::Duration;

type Cx<'a> = Context<'a, Message>;

/// What is wrong with a Raft.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bug {
    /// The Raft is correct.
    None,
    /// A server forgets its vote when it restarts.
    ForgetsVote,
    /// A candidate saves its term, but not the vote for itself.
    ForgetsOwnVote,
    /// Each server applies entry 3 twice.
    AppliesTwice,
    /// One server applies another command as entry 3.
    AppliesOther,
    /// Each server grants every vote.
    VotesForAll,
    /// A candidate says that it is the leader.
    LeadsTooSoon,
    /// A follower acknowledges appends that don't fit its log.
    AcceptsEverything,
    /// A leader answers each reply to an append with two more appends.
    SendsTooMuch,
    /// A server panics when it sends a message in term 3 or later.
    Panics,
    /// Every eighth vote is refused, counted over all runs of this process.
    RefusesSomeVotes,
    /// The server that sends the first message of this process panics.
    PanicsOnce,
    /// A server hangs when it starts.
    HangsAtStart,
    /// A server hangs when it receives entry 3.
    HangsAtEntry3,
    /// A server hangs in `status` after entry 3 is committed.
    HangsInStatus,
    /// The first server that receives entry 3 hangs. From then on, every server in this process panics at each message.
    HangsOnce,
    /// Each message takes two milliseconds, and the one with entry 3 takes 150.
    Slow,
}

thread_local! {
    /// The bug of servers that start on this thread.
    static BUG: Cell<Bug> = Cell::new(from_environment());
}

/// Returns the bug that the environment variable `BROKEN` names.
fn from_environment() -> Bug {
    let Ok(name) = env::var("BROKEN") else { return Bug::None };
    let bugs = [Bug::AppliesTwice, Bug::VotesForAll];
    let bug = bugs.into_iter().find(|bug| format!("{bug:?}") == name);
    bug.unwrap_or_else(|| panic!("BROKEN={name}: expected one of {bugs:?}"))
}

/// Two of the tests that `raft_tests!` would create. They pass unless `BROKEN` is set: see
/// [`tests_of_a_broken_raft_fail`].
mod students_tests {
    lab::scenario_tests! {
        (lab::Catalogue::of_raft::<super::BrokenRaft>()) many_elections_2a basic_agree_2b
    }
}

/// Never returns, but leaves the processor to other tests.
pub fn hang() -> ! {
    loop {
        thread::park();
    }
}

/// The reference Raft with a bug.
#[derive(Clone)]
struct BrokenRaft {
    raft: Raft,
    bug: Bug,
    me: NodeId,
    /// The id of the entry to apply a second time, if there is one.
    again: Option<LogId>,
    /// The command that [`Bug::AppliesTwice`] or [`Bug::AppliesOther`] applies.
    command: Vec<u8>,
}

impl BrokenRaft {
    fn step<T>(&mut self, cx: &mut Cx<'_>, f: impl FnOnce(&mut Raft, &mut Cx<'_>) -> T) -> T {
        let mut outbox = Vec::new();
        let result = f(&mut self.raft, &mut cx.nested(&mut outbox));
        if self.bug == Bug::ForgetsOwnVote && self.raft.voted_for() == Some(self.me) {
            let term = self.raft.status().term;
            cx.disk.save_state(&labgob::encode(&(term, None::<NodeId>)));
        }
        for (to, mut message) in outbox {
            self.corrupt(&mut message);
            cx.send(to, message);
        }
        result
    }

    fn corrupt(&self, message: &mut Message) {
        static VOTES: AtomicU64 = AtomicU64::new(0);
        static IS_FIRST: AtomicBool = AtomicBool::new(true);
        let term = message.term();
        match (self.bug, message) {
            (Bug::VotesForAll, Message::RequestVoteReply(reply)) => reply.granted = true,
            (Bug::RefusesSomeVotes, Message::RequestVoteReply(reply)) => {
                reply.granted &= !VOTES.fetch_add(1, Ordering::Relaxed).is_multiple_of(8);
            }
            (Bug::AcceptsEverything, Message::AppendEntriesReply(reply)) => {
                if let AppendOutcome::Conflict { .. } = reply.outcome {
                    reply.outcome = AppendOutcome::Matched(reply.prev);
                }
            }
            (Bug::Panics, _) => assert!(term < Term::new(3), "no idea what to do in {term}"),
            (Bug::PanicsOnce, _) => {
                assert!(!IS_FIRST.swap(false, Ordering::Relaxed), "just this once");
            }
            _ => {}
        }
    }

    /// Hangs or panics if the bug demands it for this message.
    fn maybe_hang(&self, message: &Message) {
        static HAS_HUNG: AtomicBool = AtomicBool::new(false);
        let has_entry_3 = matches!(message, Message::AppendEntries(append)
            if append.prev.index.get() == 2 && !append.entries.is_empty());
        match self.bug {
            Bug::HangsAtEntry3 if has_entry_3 => hang(),
            Bug::Slow => {
                thread::park_timeout(Duration::from_millis(if has_entry_3 { 150 } else { 2 }));
            }
            Bug::HangsOnce if HAS_HUNG.load(Ordering::Relaxed) => panic!("not again"),
            Bug::HangsOnce if has_entry_3 => {
                HAS_HUNG.store(true, Ordering::Relaxed);
                hang()
            }
            _ => {}
        }
    }
}

impl Consensus for BrokenRaft {
    type Message = Message;

    fn boot(cx: &mut Cx<'_>, peers: &[NodeId], config: Config) -> Self {
        let (bug, me) = (BUG.get(), cx.me);
        if bug == Bug::HangsAtStart {
            hang();
        }
        let saved = labgob::decode::<(Term, Option<NodeId>)>(cx.disk.state());
        if let (Bug::ForgetsVote, Ok((term, Some(_)))) = (bug, saved) {
            cx.disk.save_state(&labgob::encode(&(term, None::<NodeId>)));
        }
        let raft = Raft::boot(cx, peers, config);
        Self { raft, bug, me, again: None, command: Vec::new() }
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        self.maybe_hang(&message);
        let is_append_reply = matches!(message, Message::AppendEntriesReply(_));
        self.step(cx, |raft, cx| raft.on_message(cx, from, message));
        let Status { term, is_leader, .. } = self.raft.status();
        if self.bug == Bug::SendsTooMuch && is_append_reply && is_leader {
            let (prev, commit) = (LogId::BEFORE_FIRST, Index::BEFORE_FIRST);
            for _ in 0..2 {
                let (entries, round) = (Entries::default(), 0);
                let append = AppendEntries { term, prev, entries, commit, round };
                cx.send(from, Message::AppendEntries(append));
            }
        }
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.step(cx, Raft::on_wakeup);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.raft.next_wakeup()
    }

    fn propose(&mut self, cx: &mut Cx<'_>, command: &[u8]) -> Result<LogId, NotLeader> {
        self.step(cx, |raft, cx| raft.propose(cx, command))
    }

    fn next_applied<'a>(&'a mut self, disk: &'a dyn Persister) -> Option<Applied<'a>> {
        if let Some(id) = self.again.take() {
            return Some(Applied::Command { id, command: &self.command });
        }
        let applied = self.raft.next_applied(disk)?;
        match (self.bug, applied) {
            (Bug::AppliesTwice, Applied::Command { id, command }) if id.index.get() == 3 => {
                (self.again, self.command) = (Some(id), command.to_vec());
            }
            (Bug::AppliesOther, Applied::Command { id, .. })
                if id.index.get() == 3 && self.me == NodeId::new(2) =>
            {
                self.command = b"something else".to_vec();
                return Some(Applied::Command { id, command: &self.command });
            }
            _ => {}
        }
        Some(applied)
    }

    fn snapshot(&mut self, cx: &mut Cx<'_>, upto: Index, state: &[u8]) {
        self.step(cx, |raft, cx| raft.snapshot(cx, upto, state));
    }

    fn status(&self) -> Status {
        let mut status = self.raft.status();
        if self.bug == Bug::HangsInStatus && status.commit.get() == 3 {
            hang();
        }
        if self.bug == Bug::LeadsTooSoon {
            status.is_leader |= self.raft.voted_for() == Some(self.me);
        }
        status
    }

    fn view(&self) -> Option<&dyn View> {
        self.raft.view()
    }
}

/// Returns the scenarios of lab 2 for a Raft with this bug.
pub fn catalogue(bug: Bug) -> Catalogue {
    with_preparation(&Catalogue::of_raft::<BrokenRaft>(), move || BUG.set(bug))
}

/// Runs a scenario with a few seeds, and checks that it finds a violation of `property`. Returns the first seed with
/// such a failure, and the description of the failure.
fn finds(bug: Bug, scenario: &str, property: &str) -> (u64, String) {
    let (seed, text) = first_violation(&catalogue(bug), scenario, property, 20);
    let expected = [
        format!("replay:    cargo run --release -- replay {scenario} --seed {seed}\n"),
        format!("replay {scenario} --seed {seed} --trace {scenario}-{seed}.txt\n"),
        format!("replay {scenario} --seed {seed} --html {scenario}-{seed}.html\n"),
        "the last 12 records of the trace:\n".to_string(),
    ];
    assert_contains(&text, &expected.each_ref().map(String::as_str));
    (seed, text)
}

#[test]
fn the_layer_alone_breaks_nothing() {
    for scenario in ["many_elections_2a", "backup_2b", "persist2_2c", "snapshot_install_crash_2d"] {
        assert_eq!(run_seeds(&catalogue(Bug::None), scenario, 0..2), Ok(()));
    }
}

#[test]
fn finds_an_unsaved_vote() {
    finds(Bug::ForgetsVote, "double_vote_2x", "persist before sending");
    finds(Bug::ForgetsVote, "persist2_2c", "persist before sending");
}

#[test]
fn finds_an_unsaved_vote_for_oneself() {
    finds(Bug::ForgetsOwnVote, "double_vote_2x", "persist before sending");
}

#[test]
fn finds_an_entry_that_is_applied_twice() {
    let (seed, text) = finds(Bug::AppliesTwice, "basic_agree_2b", "in-order apply");
    assert_eq!(seed, 0);
    assert!(text.contains("entry 3 after entry 3"), "{text}");
}

#[test]
fn finds_an_entry_that_differs_on_one_server() {
    finds(Bug::AppliesOther, "basic_agree_2b", "state machine safety");
}

#[test]
fn finds_votes_for_everyone() {
    finds(Bug::VotesForAll, "many_elections_2a", "election safety");
    finds(Bug::VotesForAll, "persist3_2c", "leader completeness");
}

#[test]
fn finds_a_leader_that_is_not_elected() {
    finds(Bug::LeadsTooSoon, "re_election_2a", "election safety");
    finds(Bug::LeadsTooSoon, "fail_agree_2b", "leader completeness");
}

#[test]
fn finds_acknowledged_entries_that_are_missing() {
    finds(Bug::AcceptsEverything, "rejoin_2b", "committed on a majority");
}

/// The traffic doubles with each round trip, so simulated time almost stops.
#[test]
fn a_flood_of_messages_ends_the_run() {
    let (_, text) = finds(Bug::SendsTooMuch, "initial_election_2a", "step limit");
    assert!(text.contains("more than 100000 steps per simulated second"), "{text}");
}

#[test]
fn a_panic_is_a_failure_with_its_place() {
    let (_, text) = finds(Bug::Panics, "many_elections_2a", "panic");
    assert!(text.contains("broken_raft.rs"), "{text}");
    assert!(text.contains("no idea what to do in t3"), "{text}");
}

/// Runs a test of [`students_tests`] in its own process, like `cargo test`. Returns whether it passed, and its output.
fn students_test(scenario: &str, variables: &[(&str, &str)]) -> (bool, String) {
    let test = format!("broken_raft::students_tests::{scenario}");
    let mut command = Command::new(env::current_exe().expect("this program"));
    command.args(["--exact", &test, "--nocapture"]);
    command.env_remove("LAB_SEED").env_remove("LAB_SEEDS").envs(variables.iter().copied());
    let output = support::deadline::long_output(&mut command);
    let text = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
    assert!(text.contains(&format!("test {test} ... ")), "{text}");
    (output.status.success(), text.into_owned())
}

#[test]
fn tests_of_a_broken_raft_fail() {
    for (bug, scenario, property) in [
        ("AppliesTwice", "basic_agree_2b", "in-order apply"),
        ("VotesForAll", "many_elections_2a", "election safety"),
    ] {
        let (passed, text) = students_test(scenario, &[("LAB_SEEDS", "20"), ("BROKEN", bug)]);
        assert!(!passed, "{scenario} passes:\n{text}");
        let seed = text.lines().find_map(|line| line.strip_prefix("  seed:      "));
        let seed = seed.unwrap_or_else(|| panic!("the seed is missing in:\n{text}"));
        for line in [
            format!("\n{scenario} failed "),
            format!("\n  {property}: seed"),
            format!("\n  scenario:  {scenario}\n"),
            format!("\n  reason:    {property}: "),
            format!("\n  replay:    cargo run --release -- replay {scenario} --seed {seed}\n"),
            "test result: FAILED. 0 passed; 1 failed; ".to_string(),
        ] {
            assert!(text.contains(&line), "`{line}` is missing in:\n{text}");
        }
    }
}

#[test]
fn the_environment_selects_the_seeds_of_a_test() {
    assert!(students_test("many_elections_2a", &[("LAB_SEED", "17")]).0);
    for (name, value) in [("LAB_SEED", "seventeen"), ("LAB_SEEDS", "0")] {
        let (passed, text) = students_test("many_elections_2a", &[(name, value)]);
        assert!(!passed && text.contains(&format!("{name}={value}: expected a ")), "{text}");
    }
}

/// Runs `lab` for a broken Raft.
fn lab(bug: Bug, command_line: &str) -> (u8, String, String) {
    let words: Vec<&str> = command_line.split(' ').collect();
    lab_with(&catalogue(bug).with_program("my-lab"), &words)
}

#[test]
fn run_shows_the_failing_seeds_and_the_first_failure() {
    let out = expect(FAILED, lab(Bug::AppliesTwice, "run 2a basic_agree_2b --seeds 4"));
    let lines = [
        "  FAILED 4 of 4\n",
        "\nbasic_agree_2b failed 4 of 4 runs\n  in-order apply: seeds 0-3\n",
        "  seed:      0\n",
        "  replay:    my-lab replay basic_agree_2b --seed 0\n",
        "\n4 scenarios, 16 runs: 4 FAILED in 1 scenario\n",
    ];
    assert_contains(&out, &lines);
    assert_eq!(out.matches("  passed\n").count(), 3, "{out}");

    let out = expect(FAILED, lab(Bug::AppliesTwice, "replay basic_agree_2b --seed 2"));
    assert!(out.contains("boot    life 0\n") && out.contains("basic_agree_2b with seed 2: FAILED"));
    assert!(out.contains("  reason:    in-order apply: "), "{out}");
}

#[test]
fn fail_fast_ends_at_the_first_failure() {
    for jobs in ["1", "3"] {
        let command_line = format!("run 2a basic_agree_2b 2c --seeds 50 --fail-fast --jobs {jobs}");
        let out = expect(FAILED, lab(Bug::AppliesTwice, &command_line));
        assert!(out.contains("  FAILED 1 of 1\n"), "{out}");
        assert!(out.contains("\n4 scenarios, 151 runs: 1 FAILED in 1 scenario\n"), "{out}");
    }
}

#[test]
fn determinism_shows_the_first_difference() {
    let out = expect(FAILED, lab(Bug::RefusesSomeVotes, "determinism many_elections_2a --seeds 4"));
    assert!(out.contains(" DIFFER\n  seeds "), "{out}");
    assert!(out.contains("records are the same in both\n"), "{out}");
    assert_contains(&out, &["  - first run, record ", "  + second run, record "]);
    assert!(out.lines().last().is_some_and(|line| line.starts_with("fingerprint: ")), "{out}");
}

#[test]
fn determinism_accepts_runs_that_fail_twice_in_the_same_way() {
    let out = expect(WELL, lab(Bug::AppliesTwice, "determinism basic_agree_2b --seeds 4"));
    assert!(out.contains("\n4 runs FAILED; `run` and `fuzz` show why\n"), "{out}");
    assert!(out.contains("\n4 runs: the same both times\n"), "{out}");
}

#[test]
fn a_test_fails_if_its_runs_are_not_deterministic() {
    let catalogue = catalogue(Bug::RefusesSomeVotes);
    let text = run_seeds(&catalogue, "many_elections_2a", 0..4).unwrap_err();
    assert!(text.starts_with("many_elections_2a is not deterministic: seed 0 had "), "{text}");
    assert!(text.contains("`cargo run --release -- determinism many_elections_2a`"), "{text}");
}

#[test]
fn a_failure_that_does_not_repeat_is_reported_as_such() {
    let text = run_seeds(&catalogue(Bug::PanicsOnce), "initial_election_2a", [7]).unwrap_err();
    assert!(text.contains("reason:    panic: at "), "{text}");
    assert!(text.contains("This run is not deterministic"), "{text}");
    assert!(text.contains("and when it was run again, ") && text.contains(" (passed)"), "{text}");
}
