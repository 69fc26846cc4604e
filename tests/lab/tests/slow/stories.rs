//! Reads the shortened failures that `play` prints, and repeats them from their text alone.

#[path = "../../../scenarios/tests/all"]
#[allow(dead_code, reason = "the tests of the scenarios use the rest")]
mod shared {
    pub mod paper_raft;
}

/// The functions that `PaperRaft` calls.
pub mod situations {
    pub mod recorder {
        use crate::stories::{Design, MISTAKE, Mistake, catalogue};
        use std::cell::Cell;

        thread_local! {
            static CHOSEN: Cell<Option<Mistake>> = const { Cell::new(None) };
        }

        /// A variant is chosen for one thread, and `play` starts many.
        pub fn on_boot<C>(_: &C) {
            let mistake = *MISTAKE.lock().unwrap();
            if CHOSEN.replace(mistake) != mistake {
                catalogue(Design::Figure2, mistake);
            }
        }
        pub fn on_write<C>(_: &C, _: &str) {}
        pub fn on_call<R>(_: &R, _: &str) {}
        pub fn on_message<R, M>(_: &R, _: labrpc::NodeId, _: &M) {}
        pub fn on_own_snapshot<R>(_: &R, _: raft::Index) {}
    }
}

use harness::Outcome;
use harness::internal::{ManualCluster, Sent};
use harness::panics::catch_panic;
use harness::raft_cluster::{RaftImpl, RaftLab, Setup};
use harness::run::{Options, Report};
use lab::cli::{BAD_USE, Console, FAILED, WELL, main_with};
use labrpc::{Kind, Trace};
use shared::paper_raft::{Design, Mistake, PaperRaft, catalogue};
use std::rc::Rc;
use std::sync::Mutex;
use std::time::Duration;

static MISTAKE: Mutex<Option<Mistake>> = Mutex::new(None);

fn lab(catalogue: &lab::Catalogue, command: &str) -> (u8, String) {
    let (mut out, mut err) = (Vec::new(), Vec::new());
    let mut console = Console { out: &mut out, err: &mut err, progress: false };
    let status = main_with(catalogue, command.split(' '), &mut console);
    (status, String::from_utf8([out, err].concat()).unwrap())
}

/// Makes the steps of a story, except one. Leaves out deliveries of messages that weren't sent.
fn repeat(run: &Report, story: &str, except: Option<usize>) -> Outcome {
    let setup = Setup::of(&run.scenario);
    let lab = RaftLab::new(RaftImpl::of::<PaperRaft>(), setup, run.seed, Trace::off());
    let mut cluster = ManualCluster::new(&lab);
    // The messages for each server, with the steps that sent them.
    let mut inboxes: Vec<Vec<(usize, Rc<Sent>)>> = vec![Vec::new(); lab.servers()];
    let lines: Vec<&str> = story.lines().collect();
    for pair in lines.windows(2).filter(|it| it[0].get(4..6) == Some(". ")) {
        let says = |words| pair[0].contains(words);
        let digits = pair[0].split(|it: char| !it.is_ascii_digit());
        let numbers: Vec<usize> = digits.filter_map(|it| it.parse().ok()).collect();
        match numbers[1..] {
            _ if except == Some(numbers[0]) => {}
            [to, from, step] if says("of step") => {
                let kind = if says("request") { Kind::Request } else { Kind::Reply };
                let all = inboxes[to].iter().filter(|it| it.0 == step).map(|it| &it.1);
                let fitting = all.filter(|it| it.from() == from && it.message.kind() == kind);
                let is_quoted = |sent: &&Rc<Sent>| {
                    let message = lab.cluster().world().read_held(&sent.message).unwrap();
                    format!("{message:?}").starts_with(pair[1].trim().trim_end_matches(" ..."))
                };
                if let Some(sent) = fitting.max_by_key(is_quoted) {
                    cluster.deliver(sent)?;
                }
            }
            [a] if says("is proposed") => cluster.propose(a, 1)?,
            [a] if says("takes a snapshot") => cluster.take_snapshot(a)?,
            [a] if says("restarts") => cluster.restart(a)?,
            [a] if says("starts an election") => cluster.campaign(a)?,
            [a, writes] if says("will crash") => cluster.plan_crash(a, writes as u32),
            [a, ms] if says(" ms") => cluster.let_time_pass(a, Duration::from_millis(ms as u64))?,
            [a, b] if says("until it sends") => cluster.await_message(a, b)?,
            [b, a, _] if says("at each heartbeat") => {
                let leader = cluster.status(a);
                if leader.is_leader && leader.term >= cluster.status(b).term {
                    cluster.repeat_latest(a, b)?;
                }
            }
            [a, ref others @ ..] if says("should commit") => _ = cluster.try_commit(a, others)?,
            _ => panic!("unknown step: {}", pair[0]),
        }
        for (to, inbox) in inboxes.iter_mut().enumerate() {
            let new = &cluster.sent_to(to)[inbox.len()..];
            inbox.extend(new.iter().map(|it| (numbers[0], Rc::clone(it))));
        }
    }
    Ok(())
}

fn check_story(mistake: Mistake, scenario: &str) {
    *MISTAKE.lock().unwrap() = Some(mistake);
    let catalogue = lab::raft_catalogue!(PaperRaft).with_program("lab");
    let case = catalogue.find(scenario).unwrap();
    let mut runs = (0..10).map(|seed| case.run(seed, &Options::default()));
    let run = runs.find(|it| it.outcome.is_err()).unwrap();
    let (status, out) =
        lab(&catalogue, &format!("lab replay {scenario} --seed {} --until 0", run.seed));
    assert_eq!(status, FAILED);
    assert!(out.ends_with(&format!("  play:      lab play {scenario} --seed {}\n", run.seed)));
    let (_, out) = lab(&catalogue, &format!("lab play {scenario} --seed {} --print", run.seed));
    println!("{mistake:?}: {out}");
    let (_, story) = out.split_once("The same failure in ").unwrap();
    let length: usize = story.split(' ').next().unwrap().parse().unwrap();
    assert!(length <= 60 && story.contains("It needs each of them"));

    let violated = |except| catch_panic(|| repeat(&run, story, except)).map_err(|it| it.property);
    let expected = run.outcome.clone().map_err(|it| it.property);
    assert_eq!(violated(None), expected);
    for step in 1..=length {
        assert_ne!(violated(Some(step)), expected, "step {step} is needless");
    }
    *MISTAKE.lock().unwrap() = None;
    assert_eq!(violated(None), Ok(()), "the story blames a correct Raft");
}

/// One test, because the mistake is global.
#[test]
fn a_story_has_the_same_failure_and_no_needless_step() {
    use Mistake::*;
    let all = [
        (HeartbeatTruncates, "any_order_2x"),
        (RefusedAppendKeepsTimer, "stale_snapshot_2x"),
        (UsesHintOfEarlierTerm, "deposed_leader_2x"),
        (CountsVoteTwice, "any_order_2x"),
        (IgnoresTermOfVote, "any_order_2x"),
        (VotesInEarlierTerm, "any_order_2x"),
        (VotesForLongerLogOfEarlierTerm, "any_order_2x"),
        (VoteForgetsTermOfSnapshot, "any_order_2x"),
        (IgnoresTermOfSnapshotReply, "any_order_2x"),
        (SnapshotReplyAcknowledgesWholeLog, "any_order_2x"),
        (RefusalDropsWholeTerm, "any_order_2x"),
        (RefusalRaisesMatchIndex, "any_order_2x"),
        (SnapshotDropsMatchingEntries, "stale_snapshot_2x"),
        (InstallsSnapshotBeforeCommit, "stale_snapshot_2x"),
        (BootKeepsConflictingEntries, "deposed_leader_2x"),
        (BootRepairsOnlyMemory, "deposed_leader_2x"),
        (CandidateIgnoresLeader, "deposed_leader_2x"),
    ];
    for &(mistake, scenario) in &all[..support::long::cases(all.len()).max(3)] {
        check_story(mistake, scenario);
    }
}

#[test]
fn play_says_why_it_has_no_story() {
    for (command, expected, why) in [
        ("lab play deposed_leader_2x --seed 1 --print", WELL, "because it passes"),
        ("lab play figure_8_2c --seed 1 --print", BAD_USE, "use `replay` with --html"),
        ("lab play any_order_2x --print", BAD_USE, "--seed"),
        ("lab play --port 0", BAD_USE, "run: cargo run --release -- play --port 0"),
        ("lab play --worker", BAD_USE, "only `lab::main`"),
    ] {
        let (status, said) = lab(&lab::Catalogue::reference(), command);
        assert!(status == expected && said.contains(why), "{command}: {said}");
    }
    let (status, said) = lab(&lab::Catalogue::new(Vec::new()), "lab play");
    assert!(status == BAD_USE && said.contains("in the folder of lab 2"), "{said}");
}
