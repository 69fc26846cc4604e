//! What a simulation reports, beside violations of `always`.

use crate::{A, B, ms, two_phase};
use labrpc::simulation::Failure;
use labrpc::{Context, Deviation, Instant, NodeId, Process, Simulation};
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

fn idle<'a>() -> Simulation<'a, ()> {
    Simulation::new(|world| {
        world.add(|_| ());
        world.add(|_| ());
    })
}

#[track_caller]
fn assert_fails<P: Process>(test: &Simulation<'_, P>, property: &str, parts: &[&str]) {
    let failure = test.run().unwrap_err();
    assert_eq!(failure.property, property, "{failure}");
    for part in parts {
        assert!(failure.to_string().contains(part), "expected {part:?} in:\n{failure}");
    }
}

#[test]
fn a_panic_is_shrunk_and_told_with_the_notes_of_its_step() {
    let test = idle().poke_at(ms(1), A, |(), cx| {
        cx.note("looks", format_args!("at\n\x1b[2Jits disk"));
        assert!(cx.disk.state().is_empty(), "done twice");
        cx.disk.save_state(b"done");
    });
    let end = "n0 is called; poke 1; looks at\\n\\u{1b}[2Jits disk\nTo replay";
    assert_fails(&test, "no panic", &["failures.rs", "done twice", "has 1 deviation ", end]);
}

#[test]
fn progress_is_demanded_when_all_faults_have_ended() {
    let is_healed = |world: &labrpc::World<()>| {
        world.processes().count() == 2 && !world.is_paused(A) && !world.links().is_cut(A, B)
    };
    idle().during(ms(0)..ms(1)).within(ms(0)).eventually("it is healed", is_healed).check();
    let test = idle().eventually("it ends", |_| Err("n0 waits"));
    assert_fails(&test, "it ends", &["hasn't held in 10s without faults: n0 waits"]);
}

#[test]
fn an_empty_test_fails() {
    let is_down = |world: &labrpc::World<()>| world.node(B).is_none();
    idle().sometimes("n1 is down", is_down).check();
    let test = idle().faulty_nodes([A]).sometimes("n1 is down", is_down);
    assert_fails(&test, "n1 is down", &["has never held", "only the nodes [n0]"]);
    assert_fails(&idle().deviations([Deviation::Lose]), "faults are possible", &[]);
    let test = idle().deviations([Deviation::Partition]).search(3, 100);
    assert_fails(&test, "faults are possible", &["partitions, were not tried"]);
    assert_fails(&Simulation::<()>::new(|_| {}), "no panic", &["has added no node"]);
    assert_fails(&idle().faulty_nodes([NodeId::new(2)]), "no panic", &["has only 2 nodes"]);
}

#[test]
fn a_campaign_without_a_fault_fails() {
    let test = idle().deviations([Deviation::Partition, Deviation::Drift]).faulty_nodes([A]);
    assert_fails(&test, "faults happen", &["no run had a fault"]);
    assert_fails(&idle().deviations([Deviation::Lose]), "faults are possible", &["widen"]);
}

#[test]
fn state_that_runs_share_is_noticed() {
    let calls = AtomicU64::new(0);
    let test = idle().jobs(1).poke_at(ms(1), A, |(), cx| {
        cx.send(if calls.fetch_add(1, Relaxed).is_multiple_of(2) { A } else { B }, ());
    });
    assert_fails(&test, "determinism", &["two runs first differ here", "HashMap"]);
    assert_fails(&test.search(1, 100), "determinism", &[]);

    let checks = AtomicU64::new(0);
    let test = idle().always("it is flaky", |_| checks.fetch_add(1, Relaxed) > 0).search(1, 100);
    assert_fails(&test, "determinism", &["In one run, always \"it is flaky\""]);
}

/// Answers each message with this many.
struct Echo(usize);

impl Process for Echo {
    type Message = ();
    fn on_message(&mut self, cx: &mut Context<'_, ()>, from: NodeId, (): ()) {
        for _ in 0..self.0 {
            cx.send(from, ());
        }
    }
    fn on_wakeup(&mut self, _: &mut Context<'_, ()>) {}
    fn next_wakeup(&self) -> Option<Instant> {
        None
    }
}

fn echo(answers: usize) -> Simulation<'static, Echo> {
    let test = Simulation::new(move |world| {
        world.add(move |_| Echo(answers));
    });
    test.poke_at(ms(0), A, |_, cx| cx.send(A, ())).search(0, 1)
}

#[test]
#[ignore = "long"]
fn messages_that_multiply_end_the_run() {
    assert_fails(&echo(2), "the run ends", &["messages that multiply"]);
}

#[test]
fn a_long_story_is_shortened() {
    let test = echo(1).always("it is early", |world| world.totals().delivered < 200);
    for failure in [test.run(), test.replay("seed 0").run()].map(Result::unwrap_err) {
        assert!(failure.story_lines > 200 && failure.to_string().lines().count() < 40, "{failure}");
    }
}

#[test]
fn a_replay_says_which_deviations_have_happened() {
    let report = idle().replay("seed 3, crash n0#0 1s, lose n0-n7#5").run().unwrap();
    assert!(report.to_string().ends_with("had 1 of 2 deviations"), "{report}");
    let missed = "haven't happened: lose n0-n7#5.";
    assert!(report.to_string().contains(missed), "{report}");
    assert_fails(&idle().replay_exactly("seed 3, lose n0-n7#5"), "faults happen", &[missed]);
    idle().replay_exactly("seed 3, crash n0#0 1s").check();
    for text in ["", "seed x", "seed 1, lose n0#1", "seed 1, crash n0#1", "seed 1, tear n0#1 1s"] {
        assert!(std::panic::catch_unwind(|| idle().replay(text)).is_err(), "{text}");
    }
}

/// Runs itself in another process, with the variable and the arguments of the printed command.
#[test]
fn the_command_replays_only_its_own_simulation() {
    assert!(idle().check().runs() >= 1_000);
    let failure = two_phase::simulation(Some(two_phase::Mistake::AbortsAlone)).run().unwrap_err();
    if std::env::var_os("LABRPC_REPLAY").is_some() {
        println!("{failure}");
    } else {
        assert_replays(&failure);
    }
}

/// Runs itself in another process, with what versions 0.8.0 and 0.9.0 have printed for this test.
#[test]
fn a_saved_command_of_a_test_with_fewer_faults_is_replayed() {
    const NAME: &str = "failures::a_saved_command_of_a_test_with_fewer_faults_is_replayed";
    let test = idle().always("both run", |world| world.processes().count() == 2);
    if std::env::var_os("LABRPC_REPLAY").is_some() {
        assert_fails(&test, "both run", &["It is a replay."]);
    } else {
        for case in ["76e0 seed 2, crash n0#0 125ms", "a4a1 seed 13, crash n0#0 31.25ms"] {
            let output = Command::new(std::env::current_exe().unwrap())
                .env("LABRPC_REPLAY", case)
                .args(["--exact", NAME])
                .output()
                .unwrap();
            let printed = String::from_utf8(output.stdout).unwrap();
            assert!(printed.contains("1 passed"), "{printed}");
        }
    }
}

/// Runs itself in other processes, with the variable.
#[test]
#[expect(clippy::disallowed_methods, reason = "it checks which thread makes the runs")]
fn a_variable_raises_the_number_of_runs() {
    if std::env::var_os("IS_CHILD").is_some() {
        let caller = std::thread::current().id();
        let test = idle().seeds(5..25).jobs(1);
        test.finally("there is one thread", move |_| std::thread::current().id() == caller).check();
    } else {
        assert_runs_of_children();
    }
}

fn assert_runs_of_children() {
    const NAME: &str = "failures::a_variable_raises_the_number_of_runs";
    for (value, expected) in [
        ("", "seeds 5..25\n  rare bugs need more runs: set LAB_SEEDS=2000\n"),
        ("1", "no failure in 20 runs"),
        ("9000", "runs with random faults, seeds 5..9005"),
        ("many", "LAB_SEEDS=many: expected a number"),
    ] {
        let output = Command::new(std::env::current_exe().unwrap())
            .envs([("IS_CHILD", "1"), ("LAB_SEEDS", value)])
            .args(["--exact", NAME, "--nocapture"])
            .output()
            .unwrap();
        let printed = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        assert!(printed.contains(expected), "{printed}");
    }
}

fn assert_replays(failure: &Failure) {
    let command = failure.command.as_ref().unwrap();
    let arguments = command[command.find("--include-ignored").unwrap()..].split([' ', ';']).take(4);
    let output = Command::new(std::env::current_exe().unwrap())
        .env("LABRPC_REPLAY", command.split('\'').nth(1).unwrap())
        .args(arguments)
        .output()
        .unwrap();
    let text = failure.to_string();
    let story = text.splitn(3, '\n').last().unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();
    assert!(printed.contains("The whole run"), "{printed}");
    assert!(printed.contains(&format!("a replay.\n{story}")), "{printed}");
}
