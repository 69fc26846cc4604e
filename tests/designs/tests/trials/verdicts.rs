//! A failure says what it proves, and a safe design is never called unsafe.

use crate::designs;
use lab::cli::{Console, main_with};
use lab::harness::property::FailureKind;
use lab::harness::run::{Options, Report};
use lab::kvsrv::{Clerk, Op, Reply, Rpc, StateMachine, Submitted, reference};
use lab::labrpc::{Context, Instant, NodeId, Process};
use lab::raft::Raft;
use lab::scenarios::catalogue::Case;
use lab::{Catalogue, KvClerk, Lab3, RecordingRaft, ReferenceRsm, RsmLab, kvraft};
use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, thread};

/// Checks that the program prints all these texts, and returns its output.
#[track_caller]
pub fn says(arguments: &str, texts: &[&str]) -> String {
    let (_, output) = designs(arguments);
    assert!(texts.iter().all(|text| output.contains(text)), "{output}");
    output
}

#[test]
fn directed_scripts_accept_safe_designs() {
    for arguments in [
        "lab3_forward run cut_from_leader_3x",
        "lab3_register run lost_answer_3x missed_append_3x",
        "lab3_random run quiet_leader_3x",
        "lab3_random run promised_index_3x --seed 22",
    ] {
        says(arguments, &["all passed"]);
    }
}

#[test]
fn a_clerk_that_invents_a_success_is_unsafe() {
    says(
        "lab3_forward --mistake kv_success_after_100_tries run cut_from_leader_3x --graded",
        &["while no server led", "violates safety"],
    );
}

#[test]
fn a_delete_before_its_install_loses_a_shard() {
    says(
        "moves --mistake moves_delete_before_install run recovery --graded --seeds 2",
        &["violates safety (no shard is lost"],
    );
}

#[test]
fn a_hash_map_in_a_snapshot_is_only_not_deterministic() {
    let output = says(
        "moves --mistake moves_snapshot_in_hash_order run recovery --graded --seeds 2",
        &["reason:    not deterministic"],
    );
    assert!(!output.contains("violates safety"), "{output}");
}

#[test]
fn a_wrong_reply_comes_before_the_check_of_the_script() {
    says(
        "lab4b --mistake read_without_log run cut_off_4x --seed 0",
        &["reason:    linearizability: ", "the run ended with get: "],
    );
}

/// The report shows an operation that fits into no order, the operations that it conflicts with,
/// and a valid order of the operations before it.
#[test]
fn a_violation_of_linearizability_is_explained() {
    let lines = [
        "\n  reason:    linearizability: not linearizable (stale read) \
         in the operations on \"x\"\n",
        "\n             does not fit into any order:\n               #",
        "\n             conflicts with:\n               #",
        "\n             valid order before it",
    ];
    says("lab3_cache --mistake kv_trusts_index run paused_leader_3x --seed 0", &lines);
}

#[test]
fn a_stale_read_is_not_called_a_missing_append() {
    says(
        "lab3_cache --mistake kv_leader_reads_alone run late_replies_3x --seed 0",
        &["reason:    linearizability: not linearizable (stale read)"],
    );
}

#[test]
fn a_panic_is_reported_with_its_file_and_message() {
    says(
        "lab3_cache --mistake kv_panics_at_repeat run many_partitions_one_client_3a --seed 1",
        &["reason:    panic: ", "store.rs", "was executed before"],
    );
    says(
        "lab3_cache --mistake kv_snapshot_index_too_high run snapshot_size_3b --seed 0",
        &["reason:    panic: ", "snapshot up to ", " is applied"],
    );
}

#[test]
fn an_unserved_retry_names_one_client() {
    says(
        "lab3_single --mistake kv_proposes_once run promised_index_3x --seed 0",
        &["reason:    retry served: client ", "replied to it"],
    );
}

#[test]
fn a_skipped_run_is_reported_with_its_reason() {
    let run = "lab3_random run lost_entries_3x --seed 70";
    says(run, &["skipped seed 70: situation not reached", "none failed, 1 skipped"]);
    says(&run.replace("run", "replay"), &["seed 70: skipped (situation not reached)"]);
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("runs.json");
    let design = designs::DESIGNS.iter().find(|it| it.name == "lab3_random").unwrap();
    let words = run.split(' ').chain(["--json", path.to_str().unwrap()]);
    let mut console = Console { out: &mut Vec::new(), err: &mut Vec::new(), progress: false };
    assert_eq!(main_with(&(design.catalogue)(), words, &mut console), 0);
    assert!(fs::read_to_string(path).unwrap().contains(r#""skipped":"situation not reached""#));
}

#[test]
fn the_cpu_time_includes_repeated_runs() {
    let scenario = Catalogue::reference().cases()[0].scenario;
    let run = move |seed, _: &Options| Report {
        cpu: Duration::from_secs(1),
        ..Report::empty(scenario, seed)
    };
    let catalogue =
        Catalogue::new(vec![Case::new(scenario, Arc::new(|_| ().into()), Arc::new(run))]);
    for (words, time) in [("lab --seeds 1", "3.00 s"), ("lab --seeds 1 --graded", "2.00 s")] {
        let mut out = Vec::new();
        let mut console = Console { out: &mut out, err: &mut Vec::new(), progress: false };
        main_with(&catalogue, words.split(' '), &mut console);
        let out = String::from_utf8(out).unwrap();
        assert!(out.contains(&format!("{time} of CPU time")), "{out}");
    }
}

/// The textbook solution, with clerks whose gets return a wrong value. It hangs the first
/// time that a run is repeated on a thread, as in shrinking.
struct LiesAndHangs {
    clerk: kvraft::client::Clerk,
    lies: bool,
    hangs: bool,
}

thread_local! {
    /// A random number of each clerk that has started on this thread.
    static CLERKS: RefCell<Vec<u64>> = const { RefCell::new(Vec::new()) };
    static HAS_HUNG: Cell<bool> = const { Cell::new(false) };
}

type Cx<'a> = Context<'a, kvraft::server::Message>;

impl Lab3 for LiesAndHangs {
    type Message = kvraft::server::Message;
    type Server = kvraft::server::Server<RecordingRaft<Raft>>;
    type Clerk = Self;

    fn server(cx: &mut Cx<'_>, servers: &[NodeId], config: &kvraft::rsm::Config) -> Self::Server {
        Self::Server::boot(cx, servers, kvraft::server::Store::default(), config.clone())
    }

    fn clerk(cx: &mut Cx<'_>, servers: &[NodeId]) -> Self {
        let number = cx.rng.next_u64();
        let hangs = CLERKS.with_borrow(|all| all.contains(&number)) && !HAS_HUNG.get();
        CLERKS.with_borrow_mut(|all| all.push(number));
        Self { clerk: kvraft::client::Clerk::new(cx, servers), lies: false, hangs }
    }
}

impl KvClerk for LiesAndHangs {
    fn start(&mut self, cx: &mut Cx<'_>, op: kvraft::kv::Op) {
        HAS_HUNG.set(HAS_HUNG.get() || self.hangs);
        self.lies = matches!(op, kvraft::kv::Op::Get { .. });
        KvClerk::start(&mut self.clerk, cx, op);
    }

    fn reply(&self) -> Option<&str> {
        KvClerk::reply(&self.clerk).map(|reply| if self.lies { "wrong" } else { reply })
    }
}

impl Process for LiesAndHangs {
    type Message = kvraft::server::Message;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Self::Message) {
        if self.hangs {
            loop {
                thread::park();
            }
        }
        self.clerk.on_message(cx, from, message);
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.clerk.on_wakeup(cx);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.clerk.next_wakeup()
    }
}

#[test]
fn a_hang_while_a_violation_is_shrunk_does_not_replace_it() {
    let words = "lab replay adversary_3x --seed 0 --step-timeout 1 --until 0.001".split(' ');
    let mut out = Vec::new();
    let mut console = Console { out: &mut out, err: &mut Vec::new(), progress: false };
    main_with(&Catalogue::of_kv::<LiesAndHangs>(), words, &mut console);
    let out = String::from_utf8(out).unwrap();
    assert!(out.contains("reason:    linearizability: "), "{out}");
    // The grader's run has no trace, and never gets to the hang.
    let catalogue = Catalogue::of_kv::<LiesAndHangs>();
    let report = catalogue.find("adversary_3x").unwrap().run(0, &Options::default());
    assert_eq!(report.outcome.unwrap_err().kind(), FailureKind::Unsafe);
}

#[test]
fn a_grade_says_how_many_runs_the_adversary_has_decided() {
    says(
        "lab4a run adversary_4ax --graded --seeds 2",
        &["adversary_4ax decided 12 of the 12 runs of its passing seeds."],
    );
}

/// A clerk that gives a put up after one round, with `Maybe`. If it `LIES`, its gets also return a
/// wrong value.
struct Impatient<const LIES: bool>(Rpc<Op, Submitted<Reply>>, Vec<NodeId>);

impl<const LIES: bool> Clerk for Impatient<LIES> {
    async fn call(&mut self, op: Op) -> Reply {
        loop {
            for &server in &self.1 {
                match self.0.call(server, op.clone(), Duration::from_millis(150)).await {
                    Some(Ok(Reply::WrongVersion)) => return Reply::Maybe,
                    Some(Ok(Reply::Value { version, .. })) if LIES => {
                        return Reply::Value { value: "wrong".into(), version };
                    }
                    Some(Ok(reply)) => return reply,
                    _ => {}
                }
            }
            if matches!(op, Op::Put { .. }) {
                return Reply::Maybe;
            }
        }
    }
}

impl<const LIES: bool> RsmLab for Impatient<LIES> {
    type Rsm<M: StateMachine> = ReferenceRsm<M>;
    type Store = reference::Store;
    type Clerk = Self;

    fn clerk(rpc: Rpc<Op, Submitted<Reply>>, servers: &[NodeId]) -> Self {
        Self(rpc, servers.to_vec())
    }
}

#[test]
fn a_needless_maybe_is_not_unsafe() {
    let mut failures = 0;
    for case in Catalogue::of_rsm::<Impatient<false>>().cases() {
        let Err(failure) = case.run(0, &Options::default()).outcome else { continue };
        assert_ne!(failure.kind(), FailureKind::Unsafe, "{}: {failure}", case.name());
        failures += 1;
    }
    assert!(failures > 0);
}

#[test]
fn a_harmless_failure_does_not_hide_a_wrong_reply() {
    let catalogue = Catalogue::of_rsm::<Impatient<true>>();
    let report = catalogue.find("basic_replicas").unwrap().run(0, &Options::default());
    let failure = report.outcome.unwrap_err();
    assert_eq!(failure.kind(), FailureKind::Unsafe, "{failure}");
    assert!(failure.facts.contains("the run ended with expected reply"), "{failure}");
}
