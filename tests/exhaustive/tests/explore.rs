//! Checks that the search is complete, finds planted flaws, and visits the expected number of states.

use clap::ValueEnum;
use exhaustive::groups::{Rule, clerk};
use exhaustive::{Bounds, Counterexample, Explorable, MAX_STATES, Report, Verdict, explore};
use labrpc::{Context, Instant, NodeId, Persister};
use raft::{
    Applied, Config, Consensus, Index, LogId, Message, NotLeader, Raft, Status, Term, View,
};
use std::assert_matches;
use std::fs;
use std::path::Path;
use std::process::Command;
use support::deadline;

type Cx<'a> = Context<'a, Message>;

/// Bounds with few enough states for a search without any reduction.
const SMALL: Bounds = Bounds {
    servers: 3,
    terms: 1,
    commands: 1,
    crashes: 0,
    lost_disk: false,
    snapshots: 0,
    elections: None,
    heartbeats: Some(0),
    in_flight: None,
    symmetry: true,
    covering: true,
};

fn report<C: Explorable>(bounds: Bounds) -> Report {
    explore::<C>(bounds, MAX_STATES, &mut |_| {}).expect("the servers start")
}

/// Checks that the Raft of this workspace is correct within `bounds`, and returns the number of states.
fn states(bounds: Bounds) -> usize {
    let Report { verdict, progress, .. } = report::<Raft>(bounds);
    assert_matches!(verdict, Verdict::Holds, "{bounds}: {verdict:?}");
    progress.states
}

fn counterexample<C: Explorable>(bounds: Bounds) -> Counterexample {
    match report::<C>(bounds).verdict {
        Verdict::Violated(found) => found,
        other => panic!("expected a failure with {bounds}, not {other:?}"),
    }
}

/// Returns the bounds with and without each reduction.
fn all_reductions(bounds: Bounds) -> [Bounds; 4] {
    [(true, true), (true, false), (false, true), (false, false)]
        .map(|(symmetry, covering)| Bounds { symmetry, covering, ..bounds })
}

/// The expected numbers change if the behaviour of Raft or the set of possible events changes.
#[test]
fn the_number_of_states_is_known() {
    assert_eq!(all_reductions(SMALL).map(states), [368, 2_599, 881, 4_873]);
    let in_flight = Some(1);
    assert_eq!(states(Bounds { in_flight, ..SMALL }), 811);
    assert_eq!(states(Bounds { terms: 2, commands: 0, ..SMALL }), 5_189);
    assert_eq!(states(Bounds { crashes: 1, ..SMALL }), 1_286);
    assert_eq!(states(Bounds { snapshots: 1, ..SMALL }), 502);
    assert_eq!(states(Bounds { lost_disk: true, ..SMALL }), 5_320);
    assert_eq!(states(Bounds { heartbeats: None, ..SMALL }), 2_326);
    assert_eq!(states(Bounds { terms: 2, elections: Some(2), ..SMALL }), 3_077);
}

/// An independent search engine, stateright 0.31, has found the same numbers of states and the same
/// depths.
#[test]
fn the_number_of_states_agrees_with_another_engine() {
    let expected = [
        (None, true, 4_141, 16),
        (None, false, 5_801, 16),
        (Some(1), true, 1_482, 11),
        (Some(1), false, 2_529, 11),
        (Some(2), true, 6_670, 16),
        (Some(2), false, 10_640, 16),
    ];
    for (in_flight, symmetry, states, depth) in expected {
        let bounds = Bounds { symmetry, in_flight, crashes: 1, commands: 0, ..SMALL };
        let Report { progress, .. } = report::<Raft>(Bounds { covering: false, ..bounds });
        assert_eq!((progress.states, progress.depth), (states, depth), "{bounds}");
    }
}

#[test]
fn too_many_states_leave_the_search_undecided() {
    let report = explore::<Raft>(SMALL, 50, &mut |_| {}).expect("the servers start");
    assert_matches!(report.verdict, Verdict::Undecided, "{report:?}");
}

/// The server loses its vote when it restarts.
const FORGETS_VOTE: u8 = 0;
/// The server claims to be leader as soon as it has voted for any server.
const LEADS_TOO_SOON: u8 = 1;
/// The server panics when it receives a vote in term 2 or later.
const PANICS: u8 = 2;
/// The server applies a command before it is committed.
const APPLIES_TOO_SOON: u8 = 3;
/// The server writes an invalid state to its disk, then the valid one.
const WRITES_INVALID_STATE: u8 = 4;
/// The server writes an invalid snapshot while it restarts, then the valid one.
const REPAIRS_BADLY: u8 = 5;
/// The server panics on a heartbeat of an earlier term from the server that it voted for in its current
/// term.
const PANICS_ON_LATE_HEARTBEAT: u8 = 6;
/// The server has entries in memory that are not on its disk.
const LOSES_ENTRIES: u8 = 7;

/// The Raft of this workspace with one of the flaws above.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Broken<const FLAW: u8> {
    raft: Raft,
    applied: u64,
}

impl<const FLAW: u8> Consensus for Broken<FLAW> {
    type Message = Message;

    fn boot(cx: &mut Cx<'_>, peers: &[NodeId], config: Config) -> Self {
        let saved = labgob::decode::<(Term, Option<NodeId>)>(cx.disk.state());
        if let (FORGETS_VOTE, Ok((term, Some(_)))) = (FLAW, saved) {
            cx.disk.save_state(&labgob::encode(&(term, None::<NodeId>)));
        }
        if FLAW == REPAIRS_BADLY && !cx.disk.state().is_empty() {
            assert!(cx.disk.snapshot() != b"half", "the disk has half a repair");
            let old = cx.disk.snapshot().to_vec();
            cx.disk.save_snapshot(b"half");
            cx.disk.save_snapshot(&old);
        }
        Self { raft: Raft::boot(cx, peers, config), applied: 0 }
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        if let (PANICS, Message::RequestVoteReply(reply)) = (FLAW, &message) {
            assert!(reply.term < Term::new(2), "unexpected vote in {}", reply.term);
        }
        if let (PANICS_ON_LATE_HEARTBEAT, Message::AppendEntries(append)) = (FLAW, &message) {
            let is_old = append.term < self.raft.status().term;
            let is_late = is_old && self.raft.voted_for() == Some(from);
            let is_heartbeat = append.entries.is_empty() && append.commit > Index::BEFORE_FIRST;
            assert!(!(is_late && is_heartbeat), "unexpected late heartbeat");
        }
        self.raft.on_message(cx, from, message);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.raft.on_wakeup(cx);
        if FLAW == WRITES_INVALID_STATE {
            let state = cx.disk.state().to_vec();
            cx.disk.save_state(b"invalid");
            cx.disk.save_state(&state);
        }
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.raft.next_wakeup()
    }

    fn propose(&mut self, cx: &mut Cx<'_>, command: &[u8]) -> Result<LogId, NotLeader> {
        let id = self.raft.propose(cx, command)?;
        if FLAW == LOSES_ENTRIES {
            cx.disk.truncate(id.index.get());
        }
        Ok(id)
    }

    fn next_applied<'a>(&'a mut self, disk: &'a dyn Persister) -> Option<Applied<'a>> {
        if FLAW != APPLIES_TOO_SOON {
            return self.raft.next_applied(disk);
        }
        let index = Index::new(self.applied + 1);
        let (term, command) = self.raft.entry(disk, index)?;
        self.applied += 1;
        Some(Applied::Command { id: LogId { term, index }, command })
    }

    fn snapshot(&mut self, cx: &mut Cx<'_>, upto: Index, state: &[u8]) {
        self.raft.snapshot(cx, upto, state);
    }

    fn status(&self) -> Status {
        let status = self.raft.status();
        let has_voted = self.raft.voted_for().is_some();
        let is_leader = status.is_leader || (FLAW == LEADS_TOO_SOON && has_voted);
        Status { is_leader, ..status }
    }

    fn view(&self) -> Option<&dyn View> {
        Some(&self.raft)
    }
}

#[test]
fn a_forgotten_vote_is_found_with_and_without_each_reduction() {
    let bounds = Bounds { commands: 0, crashes: 1, ..SMALL };
    for bounds in all_reductions(bounds) {
        assert!(states(bounds) > 100, "the correct Raft passes");
        let found = counterexample::<Broken<FORGETS_VOTE>>(bounds);
        assert_eq!(found.failure.property, "election safety", "{bounds}");
        let path = found.to_string();
        assert_eq!(path.matches("became leader: t1").count(), 2, "{path}");
        assert_eq!(path.matches("crashes and restarts").count(), 1, "{path}");
        assert_eq!(found.steps.len(), 7, "{path}");
    }
}

#[test]
fn a_counterexample_shows_each_step() {
    let bounds = Bounds { commands: 0, crashes: 1, ..SMALL };
    let expected = "   1 n0   election timeout
     n0   ** became candidate: t1, last entry 0@t0
   2 n1   election timeout
     n1   ** became candidate: t1, last entry 0@t0
   3 n2   <- n0   RequestVote { term: t1, last: 0@t0 }
     n2   ** voted: for n0 in t1
   4 n0   <- n2   RequestVoteReply { term: t1, granted: true }
     n0   ** became leader: t1, last entry 0@t0
   5 n0   crashes and restarts
   6 n0   <- n1   RequestVote { term: t1, last: 0@t0 }
     n0   ** voted: for n1 in t1
   7 n1   <- n0   RequestVoteReply { term: t1, granted: true }
     n1   ** became leader: t1, last entry 0@t0
election safety: n0 and n1 are both leaders of term 1";
    assert_eq!(counterexample::<Broken<FORGETS_VOTE>>(bounds).to_string(), expected);
}

#[test]
fn each_flaw_violates_its_property() {
    let bounds = Bounds { terms: 2, ..SMALL };
    let found = counterexample::<Broken<LEADS_TOO_SOON>>(bounds);
    assert_eq!(found.failure.property, "election safety", "{found}");
    let found = counterexample::<Broken<PANICS>>(bounds);
    assert_eq!(found.failure.property, "panic", "{found}");
    assert!(found.failure.facts.contains("unexpected vote in t2"), "{found}");
    let found = counterexample::<Broken<APPLIES_TOO_SOON>>(bounds);
    assert_eq!(found.failure.property, "leader completeness", "{found}");
}

#[test]
fn a_crash_can_interrupt_a_step_between_two_writes() {
    assert_matches!(report::<Broken<WRITES_INVALID_STATE>>(SMALL).verdict, Verdict::Holds);
    let found = counterexample::<Broken<WRITES_INVALID_STATE>>(Bounds { crashes: 1, ..SMALL });
    assert_eq!((&*found.failure.property, found.steps.len()), ("panic", 1), "{found}");
    assert!(found.to_string().contains("n0   crashes after write 2 of this step"), "{found}");
}

#[test]
fn a_crash_can_interrupt_a_restart() {
    let bounds = Bounds { commands: 0, ..SMALL };
    let once = Bounds { crashes: 1, ..bounds };
    assert_matches!(report::<Broken<REPAIRS_BADLY>>(once).verdict, Verdict::Holds);
    let found = counterexample::<Broken<REPAIRS_BADLY>>(Bounds { crashes: 2, ..bounds });
    assert_eq!((&*found.failure.property, found.steps.len()), ("panic", 2), "{found}");
    assert!(found.to_string().contains("crashes after write 1 of this step"), "{found}");
}

/// This failure occurs only if the leader crashes after it has sent a heartbeat and before the heartbeat
/// arrives.
#[test]
fn messages_of_silent_steps_are_sent_before_a_crash() {
    let bounds = Bounds { terms: 2, crashes: 1, elections: Some(2), ..Bounds::default() };
    let found = counterexample::<Broken<PANICS_ON_LATE_HEARTBEAT>>(bounds);
    assert_eq!(found.failure.property, "panic", "{found}");
    let path = found.to_string();
    let (sent, crash) = (path.find("heartbeat timeout"), path.find("crashes and restarts"));
    assert!(sent.is_some() && sent < crash, "{path}");
}

#[test]
fn a_panic_while_a_server_is_observed_is_found() {
    let found = counterexample::<Broken<LOSES_ENTRIES>>(SMALL);
    assert_eq!(found.failure.property, "panic", "{found}");
    assert!(found.to_string().contains("gets command a"), "{found}");
}

/// Runs the program and returns its exit status, standard output and standard error.
fn run(arguments: &str) -> (Option<i32>, String, String) {
    let mut program = Command::new(env!("CARGO_BIN_EXE_exhaustive"));
    let output = deadline::long_output(program.args(arguments.split_whitespace()));
    let text = |bytes| String::from_utf8(bytes).expect("UTF-8");
    (output.status.code(), text(output.stdout), text(output.stderr))
}

#[test]
fn the_program_prints_a_report() {
    let (status, out, err) = run("--terms 1 --heartbeats 0");
    assert_eq!((status, err.as_str()), (Some(0), ""), "{out}");
    assert!(out.starts_with("3 servers, terms up to 1, 1 command"), "{out}");
    assert!(out.contains("\n368 states") && out.contains("all properties hold"), "{out}");
    let (status, out, _) = run("--terms 1 --heartbeats 0 --states 50");
    assert!(status == Some(3) && out.contains("undecided"), "{out}");
    let (status, out, err) = run("--servers 6");
    assert_eq!((status, out.as_str()), (Some(2), ""));
    assert!(err.contains("--servers"), "{err}");
}

/// Copies a folder without build results and hidden files.
fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("the folder can be created");
    for entry in fs::read_dir(from).expect("the folder can be read") {
        let path = entry.expect("the folder can be read").path();
        let name = path.file_name().expect("entries have names");
        if path.is_file() {
            fs::copy(&path, to.join(name)).expect("the file can be copied");
        } else if name != "target" && !name.to_string_lossy().starts_with('.') {
            copy(&path, &to.join(name));
        }
    }
}

/// Plants a bug in the copy of the workspace with this name, runs `exhaustive` there, and returns its output.
fn explore_planted_bug(name: &str, id: &str, arguments: &str) -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("planted-bugs").join(name);
    let tree = folder.join("tree");
    // A copy from an earlier run may have files that the sources no longer have.
    let _ = fs::remove_dir_all(&tree);
    copy(&root, &tree);
    let mut git = Command::new("git");
    git.args(["apply", &format!("tests/mutants/bugs/raft/{id}.patch")]).current_dir(&tree);
    // This hides the repository that contains the copy.
    let applied = deadline::output(git.env("GIT_CEILING_DIRECTORIES", &folder));
    assert!(applied.status.success(), "{applied:?}");
    let mut cargo = Command::new(env!("CARGO"));
    cargo.args(["run", "--release", "--offline", "--package", "exhaustive", "--target-dir"]);
    // The packages in which the search spends its time keep their own levels.
    cargo.env("CARGO_PROFILE_RELEASE_OPT_LEVEL", "0");
    cargo.arg(folder.join("target")).arg("--").args(arguments.split(' '));
    let output = deadline::long_output(cargo.current_dir(&tree));
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    String::from_utf8(output.stdout).expect("UTF-8")
}

#[test]
#[ignore = "builds the workspace and searches for a minute; run it with --release -- --ignored"]
fn planted_bugs_are_found_in_the_sources() {
    let out = explore_planted_bug("fixed", "forgotten_vote", "--terms 1 --commands 0 --crashes 1");
    assert!(out.contains("election safety: "), "{out}");
    assert!(out.contains("crashes and restarts"), "{out}");

    let arguments = "--terms 4 --elections 4 --commands 2 --heartbeats 0 --in-flight 1";
    let out = explore_planted_bug("fixed", "figure_8", arguments);
    assert!(out.contains("leader completeness: "), "{out}");
    assert!(out.contains("without entry 1 (a), which was applied in term 3"), "{out}");
}

const GUIDE: &str = include_str!("../README.md");

// ---- members -----------------------------------------------------------------------------------

/// Returns the cells of the guide's table with this head.
fn table(head: &str) -> Vec<Vec<&'static str>> {
    let rows =
        GUIDE.split_once(head).expect(head).1.lines().skip(2).take_while(|it| !it.is_empty());
    rows.map(|row| row.split('|').skip(1).map(|it| it.trim_matches([' ', '`'])).collect()).collect()
}

fn check_states_of_members(rows: usize) {
    for row in table("| `exhaustive members` | states |").iter().take(rows) {
        let (status, out, _) = run(&format!("members {}", row[0]));
        let states = format!("{} states", row[1].replace(',', ""));
        assert!(status == Some(0) && out.starts_with(&states), "{row:?}: {out}");
    }
}

#[test]
fn with_all_rules_members_change_safely() {
    check_states_of_members(2);
    for options in ["--voters 5", "--only add", "--only promote-0", "--only remove-3", "--only x"] {
        assert_eq!(run(&format!("members {options}")).0, Some(2), "{options}");
    }
}

#[test]
#[ignore = "builds the workspace for each rule; run it with --release -- --ignored"]
fn the_rules_for_members_are_needed_as_the_guide_says() {
    check_states_of_members(usize::MAX);
    for row in table("| rule | planted bug | `exhaustive members` |") {
        let out = explore_planted_bug("members", row[1], &format!("members {}", row[2]));
        assert!(out.contains(&format!("\n{}: ", row[3])), "{row:?}\n{out}");
    }
}

// ---- groups ------------------------------------------------------------------------------------

#[test]
fn with_all_rules_groups_do_each_write_once() {
    for (options, states) in [
        ("", 163_510),
        ("--once --groups 3", 22_167),
        ("--slots 2 --moves 2 --writes 1", 71_210),
        ("--old-leader --writes 1", 158_042),
    ] {
        let (status, out, _) = run(&format!("groups {options}"));
        assert!(
            status == Some(0) && out.starts_with(&format!("{states} states")),
            "{options}: {out}"
        );
    }
    assert_eq!(run("groups --states 50").0, Some(3));
    assert_eq!(run("groups --slots 3").0, Some(2));
}

#[test]
fn each_rule_of_groups_is_needed_as_the_guide_says() {
    for rule in Rule::value_variants() {
        let start = format!("| `{}", rule.to_possible_value().unwrap().get_name());
        let row = GUIDE.lines().find(|line| line.starts_with(&start)).expect(&start);
        let cells: Vec<&str> = row.split('|').map(|cell| cell.trim_matches([' ', '`'])).collect();
        let (status, out, _) = run(&format!("groups --without {}", cells[1]));
        assert!(status == Some(1) && out.contains(&format!("\n{}: ", cells[3])), "{row}\n{out}");
    }
    let (_, quoted) = GUIDE.split_once("groups --without session-first\n").unwrap();
    let (_, out, _) = run("groups --without session-first");
    assert!(out.starts_with(quoted.split("...").next().unwrap()), "{out}");
}

// ---- the routing clerk -------------------------------------------------------------------------

fn check_states_of_the_clerk(rows: usize) {
    for row in table("| `exhaustive groups clerk` | states |").iter().take(rows) {
        let (status, out, _) = run(&format!("groups clerk {}", row[0]));
        let states = format!("{} states", row[1].replace(',', ""));
        assert!(status == Some(0) && out.starts_with(&states), "{row:?}: {out}");
    }
}

#[test]
fn with_all_rules_the_clerk_does_each_write_once() {
    check_states_of_the_clerk(3);
    assert_eq!(run("groups clerk --states 50").0, Some(3));
    for options in ["clerk --copies 8", "clerk --groups 4", "--once clerk"] {
        assert_eq!(run(&format!("groups {options}")).0, Some(2), "{options}");
    }
}

#[test]
#[ignore = "searches for a minute; run it with --release -- --ignored"]
fn the_clerk_does_each_write_once_within_larger_bounds() {
    check_states_of_the_clerk(usize::MAX);
}

#[test]
fn each_rule_of_the_clerk_is_needed_as_the_guide_says() {
    let rows = table("| `clerk --without` |");
    for rule in clerk::Rule::value_variants() {
        let value = rule.to_possible_value().unwrap();
        let has_row = rows.iter().any(|row| row[0].split(' ').next() == Some(value.get_name()));
        assert!(has_row, "{rule:?}");
    }
    for row in rows {
        let (status, out, _) = run(&format!("groups clerk --without {}", row[0]));
        assert!(status == Some(1) && out.contains(&format!("\n{}: ", row[2])), "{row:?}\n{out}");
    }
}

#[test]
fn an_unrouted_write_with_the_count_of_another_group_is_done_twice() {
    let (_, quoted) = GUIDE.split_once("$ exhaustive groups clerk ").unwrap();
    let quoted = quoted.split("...").next().unwrap().replace("\\\n", "");
    let (options, steps) = quoted.split_once('\n').unwrap();
    let (_, out, _) = run(&format!("groups clerk {options}"));
    assert!(out.starts_with(steps) && out.contains("is done twice"), "{out}");
}
