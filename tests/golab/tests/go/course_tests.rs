//! `golab test`, on the tests in `tests/course` and on the small testers in `tests/testers`.

use crate::common::*;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};
use support::or_skip;
use tempfile::TempDir;

/// Returns a repository with the tester of this year, and our network.
fn repository_of(year: &str) -> Result<TempDir, String> {
    let copy = copy_of_course()?;
    let sources = copy.path().join("src");
    for package in ["raft", "rsm", "kvraft", "shardctrler", "shardkv"] {
        fs::remove_dir_all(sources.join(package)).unwrap();
    }
    let tester = package().join("tests/testers").join(year).join(".");
    assert!(Command::new("cp").arg("-R").arg(tester).arg(sources).status().unwrap().success());
    Ok(copy)
}

fn read_json(folder: &Path) -> Value {
    serde_json::from_slice(&fs::read(folder.join("results.json")).unwrap()).unwrap()
}

/// Returns the report of `TestBasicAgree2B` after a change of the solution.
fn failure_after(file: &str, old: &str, new: &str) -> Result<String, String> {
    let copy = copy_of_course()?;
    edit(&copy, file, old, new);
    Ok(golab(copy.path(), &[], "test raft -run Basic -seed 3", 1))
}

#[test]
fn a_printed_pointer_changes_no_fingerprint() {
    let course = or_skip!(copy_of_course());
    add(
        &course,
        "raft/pointer.go",
        "package raft\nimport \"log\"\nfunc init() { log.Print(new(int)) }",
    );
    let fingerprint = |padding: &str| {
        let arguments = "test raft -run Basic -seed 0 -json results.json";
        golab(course.path(), &[("PADDING", padding)], arguments, 0);
        let results = fs::read_to_string(course.path().join("results.json")).unwrap();
        results.lines().find(|it| it.contains("fingerprint")).unwrap().to_string()
    };
    assert_eq!(fingerprint(""), fingerprint(&"x".repeat(100_000)));
}

#[test]
fn runs_repeat_with_any_number_of_jobs_and_with_printing() {
    let course = or_skip!(course());
    let run = |debug, jobs| {
        golab(&course, &[("DEBUG", debug)], &format!("test -v -parks -count=3 -jobs {jobs}"), 0)
    };
    let (quiet, chatty) = (run("0", 1), run("1", 3));
    assert_has(
        &quiet,
        &["ok    kvraft TestPartitions", "golab: parked for", "3 tests, 3 seeds: 3 passed"],
    );
    assert_has(&chatty, &[" becomes leader in term 1\n"]);
    assert!(quiet.lines().eq(chatty.lines().filter(|it| !it.starts_with("2026/"))));
}

#[test]
fn the_oldest_go_runs_the_tests_too() {
    let (copy, path) = (or_skip!(repository_of("2026")), or_skip!(path_with_oldest_go()));
    assert_has(&golab(copy.path(), &[("PATH", &path)], "test", 0), &["1 test, 4 seeds: 1 passed"]);
}

#[test]
fn the_layout_of_2020_runs_from_a_folder_of_any_name() {
    let copy = or_skip!(copy_of_course());
    rename(&copy, "go.mod", "unused");
    rename(&copy, "raft/raft.go", "raft/node.go");
    for package in ["codec", "labrpc", "raft"] {
        // Without a module, only this constraint allows the newer features of the language.
        edit_package(&copy, package, |it| format!("//go:build go1.24\n\n{it}"));
        edit_package(&copy, package, |it| it.replace("6.5840/", "../"));
    }
    let logs = "package raft\nimport \"os\"\nfunc init() {
        if _, err := os.Create(\"../logs/raft.log\"); err != nil { panic(err) }
        if _, err := os.ReadFile(\"data/settings.json\"); err != nil { panic(err) }
        print(\"Testing\\nno end of line \") }";
    add(&copy, "raft/logs.go", logs);
    add(&copy, "raft/data/settings.json", "{}");
    add(&copy, "logs/.keep", "");
    add(&copy, "raft/old.go", "//go:build ignore\n\npackage raft\nfunc (rf *Raft) Start() {}");
    let labs = copy.path().join("my labs");
    fs::rename(copy.path().join("src"), &labs).unwrap();
    assert_has(&golab(&labs.join("raft"), &[], "test -run 2B", 0), &["1 test, 4 seeds: 1 passed"]);
    assert!(!labs.join("logs/raft.log").exists());
}

#[test]
fn work_takes_time_and_a_checker_that_gives_up_is_named() {
    let copy = or_skip!(repository_of("2025"));
    assert_has(
        &golab(copy.path(), &[], "test ./... -seeds 1", 0),
        &["1 of 1 not checked for linearizability", "8 tests, 1 seed: 7 passed, 1 skipped"],
    );
    edit(&copy, "tester1/config.go", "Op()", "Count()");
    let text = golab(copy.path(), &[], "test", 2);
    assert_has(&text, &["golab must change `op` or `Op` or `OpInc` in tester1/config.go"]);
}

#[test]
fn daemons_run_as_they_do_in_real_processes() {
    let copy = or_skip!(repository_of("2026"));
    assert_has(&golab(copy.path(), &[], "test", 0), &["1 test, 4 seeds: 1 passed"]);
    for words in ["vet ./...", "build -o main/raft1d main/raft1d.go", "test ./raft1"] {
        let mut go = Command::new("go");
        let output =
            go.current_dir(copy.path().join("src")).args(words.split(' ')).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    edit(&copy, "raft1/raft.go", "\ttick()\n", "\tselect {}\n");
    edit(&copy, "raft1/raft.go", "name string) {", "name string) { if name == \"a\" { return }");
    assert_has(&golab(copy.path(), &[], "test", 1), &["`Make` hasn't returned", "raft1/raft.go:"]);
    edit(&copy, "tester1/daemonclnt.go", "exec.Command(", "exec.CommandContext(nil, ");
    let text = golab(copy.path(), &[], "test", 2);
    assert_has(&text, &["golab must change `exec.Command(` in tester1/daemonclnt.go"]);
}

#[test]
fn a_race_shows_its_gap_and_the_command_repeats_it() {
    let (course, mistake) = (or_skip!(course()), [("MISTAKE", "two_appliers")]);
    let text = golab(&course, &mistake, "test raft -run Churn -seeds 20 -failfast", 1);
    assert_has(&text, &["applied index", "a goroutine was parked for", " ms at raft/apply.go:"]);
    let (report, command) = text.split_once("repeat: golab ").unwrap();
    let again = golab(&course, &mistake, command.lines().next().unwrap(), 1);
    assert_has(&again, &[&report[report.find("      seed ").unwrap()..]]);
}

#[test]
fn a_loop_that_waits_without_a_lock_passes() {
    let copy = or_skip!(copy_of_course());
    edit(
        &copy,
        "raft/raft.go",
        "go rf.applier()",
        "go rf.applier(); go func() { for !rf.dead.Load() {} }()",
    );
    assert_has(&golab(copy.path(), &[], "test raft -run Basic", 0), &["1 passed"]);
    assert_passes(&copy, "basic_agree_2b --seeds 1");
}

#[test]
fn a_lock_from_another_module_parks_too() {
    let copy = or_skip!(copy_of_course());
    let locks = "package locks\nimport \"sync\"\ntype Mutex struct{ inner sync.Mutex }
        func (m *Mutex) Lock() { m.inner.Lock() }\nfunc (m *Mutex) Unlock() { m.inner.Unlock() }";
    add(&copy, "../locks/locks.go", locks);
    add(&copy, "../locks/go.mod", "module example.org/locks");
    let module = "require example.org/locks v0.0.0\nreplace example.org/locks => ../locks\ngo 1";
    edit(&copy, "go.mod", "go 1", module);
    edit(&copy, "raft/raft.go", "mu        sync.Mutex", "mu locks.Mutex");
    edit(&copy, "raft/raft.go", "\"6.5840/codec\"", "\"6.5840/codec\"; \"example.org/locks\"");
    let text = golab(copy.path(), &[], "test raft -run Basic -seed 2 -v -parks", 0);
    assert_has(&text, &[" ms at raft/follower.go:"]);
}

#[test]
fn a_deadlock_shows_who_holds_the_lock() {
    let text = golab(
        &or_skip!(course()),
        &[("MISTAKE", "holds_lock")],
        "test raft -run Churn -seed 3 -timeout 20s",
        1,
    );
    assert_has(&text, &["a lock was taken at raft/apply.go:", "now waits [chan send] at"]);

    let text = or_skip!(failure_after(
        "raft/raft.go",
        "\tif rf.role != leader {",
        "rf.GetState(); if false {"
    ));
    assert_has(
        &text,
        &["test timed out", "(*Raft).Start, by a goroutine that now waits for the same lock"],
    );

    let text = or_skip!(failure_after(
        "raft/leader.go",
        "\tif !rf.leads(term) {",
        "if true { return }; if false {"
    ));
    assert_has(&text, &["a lock was taken at raft/leader.go:", "has ended without unlocking it"]);
}

#[test]
fn a_beginner_gets_a_beginners_reason() {
    let warning = "println(\"labgob warning: a reply is used again\")\n";
    for (file, old, new, reason) in [
        ("raft.go", "go rf.ticker()", "rf.ticker()", "`Make` hasn't returned"),
        (
            "raft.go",
            "return rf.log.lastIndex(), rf.term, true",
            "return rf.log.lastIndex() - 1, rf.term, true",
            "`Start` returned index 0 for the command 100, but it was applied at index 1",
        ),
        ("apply.go", "CommandValid: true, ", "", "no message on `applyCh` had `CommandValid`"),
        ("raft.go", "go rf.applier()\n", warning, "- labgob warning: a reply"),
        (
            "raft.go",
            "go rf.applier()",
            "rf.progress[9].isBusy = true",
            "panic: runtime error: index out of range",
        ),
        (
            "raft.go",
            "go rf.applier()",
            "log.Fatal(\"invalid\")",
            "your code has ended the process at raft/raft.go:80: Make",
        ),
        (
            "raft.go",
            "go rf.applier()",
            "go func() { for at := 0; ; at++ {} }()",
            "without blocking",
        ),
    ] {
        assert_has(&or_skip!(failure_after(&format!("raft/{file}"), old, new)), &[reason]);
    }
}

#[test]
fn a_reason_is_explained_once_and_a_hang_ends_its_test() {
    let copy = or_skip!(copy_of_course());
    edit(&copy, "raft/raft.go", "go rf.ticker()", "rf.ticker()");
    let text = golab(copy.path(), &[], "test raft -timeout 5s", 1);
    assert_eq!(text.matches("`Make` hasn't returned").count(), 1, "{text}");
    assert_has(
        &text,
        &[
            "1 of 1 failed (seed 0), 3 not run",
            "looks like the failure of TestBasicAgree2B",
            "-timeout 5s -v",
        ],
    );
}

#[test]
fn each_reason_of_a_test_is_shown_and_its_files_can_be_kept() {
    let copy = or_skip!(copy_of_course());
    let test = r#"package raft
        import ("math/rand"; "os"; "testing")
        func TestCoin(t *testing.T) {
            os.Mkdir("logs", 0o755); os.WriteFile("logs/a.log", []byte("kept"), 0o644)
            if rand.Intn(2) == 0 { t.Fatal("heads") }
            panic("tails")
        }"#;
    add(&copy, "raft/coin_test.go", test);
    let text = golab(copy.path(), &[], "test raft -run Coin -seeds 16 -keep kept", 1);
    assert_has(&text, &["coin_test.go:5: heads", "panic: tails"]);
    assert_eq!(text.matches("repeat:").count(), 2, "{text}");
    assert_eq!(fs::read(copy.path().join("kept/raft/TestCoin-3/logs/a.log")).unwrap(), b"kept");
}

#[test]
fn a_teacher_has_own_tests_and_always_this_runs_results() {
    let (copy, course) = (or_skip!(copy_of_course()), or_skip!(course()));
    let command = format!(
        "test -tests '{}' -year 2023 -seeds 2 -run 'Basic|Own' -json results.json",
        course.display()
    );
    add(&copy, "raft/own_test.go", "package raft\nfunc TestOwn(");
    edit(&copy, "raft/raft_test.go", "t.Fatal(\"no agreement\")", "");
    add(&copy, "labrpc/own.go", "package labrpc\nfunc init() { panic(1) }");
    edit(&copy, "raft/apply.go", "CommandValid: true, ", "");
    edit(&copy, "kvraft/server.go", "command.(Op)", "command.(Opp)");
    assert_has(
        &golab(copy.path(), &[], &command, 2),
        &["kvraft doesn't compile:\n", "Not all tests have run"],
    );
    let results = read_json(copy.path());
    assert_eq!((&results["ending"], &results["year"]), (&"finished".into(), &2023.into()));
    assert_has(results["errors"][0].as_str().unwrap(), &["kvraft/server.go:"]);
    let [test] = &results["tests"].as_array().unwrap()[..] else { panic!("{results}") };
    assert_eq!((&test["name"], &test["result"]), (&"TestBasicAgree2B".into(), &"failed".into()));
    assert_has(test["runs"][1]["message"].as_str().unwrap(), &["no agreement"]);

    golab(copy.path(), &[], "test -year 1999 -json results.json", 2);
    assert_eq!(read_json(copy.path())["tests"], Value::Array(Vec::new()));
    golab(copy.path(), &[], "test raft -time-limit 1ms -tests . -json results.json", 1);
    assert_eq!(read_json(copy.path())["ending"], "time_limit");
}

#[test]
fn the_time_limit_ends_a_compiler_too() {
    let (copy, folder) = (or_skip!(copy_of_course()), tempfile::tempdir().unwrap());
    let script = "if [ $1 = test ]; then sleep 600; touch finished; fi; exec go \"$@\"";
    let path = fake_go(&folder, script);
    golab(copy.path(), &[("PATH", &path)], "test raft -time-limit 3s -json results.json", 1);
    assert_eq!(read_json(copy.path())["ending"], "time_limit");
    assert!(!copy.path().join("src/finished").exists());
}

#[test]
fn the_race_detector_names_both_accesses() {
    let copy = or_skip!(copy_of_course());
    let compiler = [("CC", "cc")];
    assert_has(&golab(copy.path(), &compiler, "test raft -run Basic -race", 0), &["1 passed"]);
    edit(&copy, "raft/raft.go", "go rf.applier()", "go rf.applier(); go func() { rf.term += 0 }()");
    let text = golab(copy.path(), &compiler, "test raft -run Basic -race -seed 0", 1);
    assert_has(&text, &["data race", "raft/raft.go:80: Make.func1"]);
}

/// The tests change logs at random, also through their pointers, and decode each encoding.
#[test]
fn what_gob_keeps_changes_no_message() {
    let copy = or_skip!(copy_of_course());
    add(&copy, "raft/gob_test.go", include_str!("../gob/gob_test.go"));
    for path in [std::env::var("PATH").unwrap(), or_skip!(path_with_oldest_go())] {
        let text = golab(copy.path(), &[("PATH", &path)], "test raft -run Gob", 0);
        assert_has(&text, &["4 tests, 4 seeds: 4 passed"]);
    }
}

#[test]
fn a_signal_keeps_what_was_found() {
    let copy = or_skip!(copy_of_course());
    edit(&copy, "raft/apply.go", "CommandValid: true, ", "");
    edit(&copy, "raft/raft_test.go", "for range 20 {", "for range 1 << 40 {");
    let mut command = Command::new(env!("CARGO_BIN_EXE_golab"));
    command.args("test raft -seeds 1 -timeout 100h -json results.json".split(' '));
    let mut child = command.current_dir(copy.path()).stdout(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|it| it.contains("repeat: golab test")));
    kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
    assert_eq!(lines.last().unwrap(), "2 tests, 1 seed: 1 failed, 1 not finished");
    assert_eq!(child.wait().unwrap().code(), Some(130));
    let results = read_json(copy.path());
    assert_eq!(
        (&results["ending"], &results["tests"][0]["result"]),
        (&"interrupted".into(), &"failed".into())
    );
}

#[test]
fn a_wrong_choice_of_tests_is_an_error() {
    let course = or_skip!(course());
    for (arguments, error) in [
        ("raft -run Missing", "no test has a name that matches `Missing`"),
        ("raft -run (", "invalid regexp"),
        ("2b", "`2b` is no folder with tests. The labs are: raft, kvraft."),
        ("-run 'A/a|B'", "put alternatives in brackets"),
        ("-json raft", "it needs the name of a file"),
        ("-year 2025", "has no package raft1, as in 2025"),
        ("-tests src/codec", "has no tests"),
    ] {
        assert_has(&golab(&course, &[], &format!("test {arguments}"), 2), &[error]);
    }
}
