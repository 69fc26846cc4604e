//! Tests `lab fuzz`, `lab merge` and fuzz cases.

use crate::plain_raft::{ForgetfulRaft, RandomRaft};
use crate::{assert_contains, expect, lab, lab_with, path_in, succeed};
use harness::run::Options;
use lab::Catalogue;
use lab::cli::{BAD_USE, FAILED, WELL};
use scenarios::fuzz::shrink::shrink;
use scenarios::fuzz::{FuzzCase, Subject, System};
use serde_json::Value;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use support::deadline;

/// Removes from an output the number of threads, and the lines that depend on the speed of the machine.
fn without_times(out: &str) -> String {
    let is_timed = |line: &&str| line.contains("CPU") || line.ends_with(" s");
    let lines = out.lines().filter(|line| !is_timed(line)).collect::<Vec<_>>().join("\n");
    lines.replace("1 thread", "").replace("3 threads", "")
}

fn read_json(path: &str) -> Value {
    serde_json::from_str(&fs::read_to_string(path).unwrap()).unwrap()
}

/// Two seeds show that the catalogue finds each system. The tests of `scenarios` run the same check with thirty.
#[test]
fn the_reference_passes_and_a_case_is_deterministic() {
    let catalogue = Catalogue::reference();
    let run = |case: &FuzzCase, options| case.runner(&catalogue).unwrap()(&options);
    for system in System::ALL {
        for seed in 0..2 {
            let case = FuzzCase::draw(system, seed);
            let first = run(&case, Options::default());
            let second = run(&case, Options { count_events: true, ..Options::default() });
            assert_eq!(first.outcome, Ok(()), "{system} with seed {seed}");
            assert_eq!(first.fingerprint, second.fingerprint, "{system} with seed {seed}");
            assert!(!second.events.is_empty(), "{system} with seed {seed} has no events");
        }
    }
}

/// The tests of `scenarios` run the same check with two hundred seeds.
#[test]
fn a_case_can_be_written_and_read() {
    for system in System::ALL {
        for seed in 0..2 {
            let case = FuzzCase::draw(system, seed);
            let text = case.to_json();
            assert_eq!(FuzzCase::from_json(&text), Ok(case), "{text}");
        }
    }
}

#[test]
#[ignore = "long"]
fn any_number_of_threads_gives_the_same_results() {
    let run = |jobs| lab(&["fuzz", "--seeds", "25", "--jobs", jobs]);
    let ((status, one, _), (_, three, _)) = (run("1"), run("3"));
    assert_eq!(status, WELL, "{one}");
    assert_eq!(without_times(&one), without_times(&three));
}

#[test]
fn the_parts_of_a_campaign_add_up() {
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str| path_in(&folder, name);
    let campaign = ["fuzz", "raft", "kv", "--seed-range", "3..40"];
    for part in ["0/3", "1/3", "2/3"] {
        let json = file(&part.replace('/', "-"));
        assert_eq!(lab(&[&campaign[..], &["--shard", part, "--json", &json]].concat()).0, WELL);
    }
    let (whole, merged) = (file("whole"), file("merged"));
    assert_eq!(lab(&[&campaign[..], &["--json", &whole]].concat()).0, WELL);
    let parts = ["2-3", "0-3", "1-3"].map(file);
    succeed(&["merge", &parts[0], &parts[1], &parts[2], "--json", &merged]);
    let figures = |path: &str| {
        let report = read_json(path);
        ["raft", "kv"].map(|system| {
            let fields = ["trials", "messages", "events", "fingerprint"];
            fields.map(|name| report["systems"][system][name].clone())
        })
    };
    assert_eq!(figures(&whole), figures(&merged));

    for (words, expected) in [
        (&["merge", &parts[0], &parts[1]][..], "these parts are missing: 1/3"),
        (&["merge", &parts[0], &parts[0]], "contains part 2/3, which an earlier file already has"),
        (&["merge", &parts[0], &whole], "belongs to another campaign"),
        (&["merge", "no-such-file"], "cannot read no-such-file"),
    ] {
        let (status, _, err) = lab(words);
        assert_eq!(status, BAD_USE, "{words:?}");
        assert!(err.contains(expected), "{words:?}: {err}");
    }
}

#[test]
fn an_interrupted_campaign_leaves_an_incomplete_report() {
    let folder = tempfile::tempdir().unwrap();
    let file = path_in(&folder, "part.json");
    let mut campaign = Command::new(env!("CARGO_BIN_EXE_lab"));
    campaign.args(["fuzz", "raft", "--for", "600s", "--jobs", "1", "--json", &file]);
    let mut campaign = campaign.stdout(Stdio::null()).spawn().unwrap();
    deadline::until(|| {
        assert_eq!(campaign.try_wait().unwrap(), None, "it ended without a report");
        Path::new(&file).exists()
    });
    campaign.kill().unwrap();
    campaign.wait().unwrap();
    assert_eq!(read_json(&file)["complete"], false);
    let (status, _, err) = lab(&["merge", &file]);
    assert_eq!(status, BAD_USE, "{err}");
    assert!(err.contains("part.json is incomplete"), "{err}");
}

#[test]
#[ignore = "long"]
fn determinism_runs_scenarios_and_fuzz_cases() {
    let run = |words: &[&str]| succeed(&[&["determinism", "--seeds", "2"], words].concat());
    let last = |out: &str| out.lines().last().unwrap().to_string();
    let (scenarios, all) = (run(&["2a"]), run(&["2a", "fuzz"]));
    assert!(scenarios.contains("\n6 runs: the same both times\n"), "{scenarios}");
    assert!(!scenarios.contains("fuzz"), "{scenarios}");
    assert!(all.contains("\n32 runs: the same both times\n"), "{all}");
    assert_eq!(last(&scenarios), last(&all), "the last line is about the scenarios alone");
    let fuzz = run(&["fuzz", "--jobs", "1"]);
    for system in System::ALL {
        assert!(fuzz.contains(&format!("fuzz/{system} ")), "{fuzz}");
    }
    assert_eq!(last(&fuzz), last(&run(&["fuzz", "--jobs", "3"])));
    assert!(all.contains(&last(&fuzz)), "{all}{fuzz}");
    assert_ne!(last(&fuzz), last(&run(&["fuzz/kv"])));
}

#[test]
fn wrong_arguments_are_explained() {
    for (words, expected) in [
        (&["fuzz", "rafft"][..], "unknown system `rafft`; try raft"),
        (&["fuzz", "--shard", "3/3"], "expected I/N such as 0/4"),
        (&["fuzz", "--for", "soon"], "expected a number of seconds"),
        (&["fuzz", "--seeds", "3", "--for", "3s"], "cannot be used with"),
        (&["fuzz", "--out", "no/such/folder"], "there is no such folder"),
        (&["fuzz", "--json", "no/such/folder/file"], "cannot write"),
        (&["replay", "figure_8_2c"], "add --seed N"),
        (&["determinism", "fuzz/rafts"], "this program has: fuzz/raft, fuzz/kv"),
    ] {
        let (status, _, err) = lab(words);
        assert_eq!(status, BAD_USE, "{words:?}: {err}");
        assert!(err.contains(expected), "{words:?}: {err}");
    }
}

#[test]
fn determinism_finds_cases_that_are_not_deterministic() {
    let words = ["determinism", "fuzz/raft", "--seeds", "5"];
    let out = expect(FAILED, lab_with(&Catalogue::of_raft::<RandomRaft>(), &words));
    assert!(out.starts_with("1 fuzzed system, seeds 0 to 4: first on "), "{out}");
    assert!(out.contains(" DIFFER\n  seeds "), "{out}");
    assert_contains(&out, &["  - first run, record ", "  + second run, record "]);
}

#[test]
fn a_failing_case_is_shrunk_and_can_be_replayed() {
    let (catalogue, folder) = (Catalogue::of_raft::<ForgetfulRaft>(), tempfile::tempdir().unwrap());
    let out = folder.path().display().to_string();
    let (status, report, err) =
        lab_with(&catalogue, &["fuzz", "raft", "--seeds", "3000", "--out", &out]);
    assert_eq!(status, FAILED, "the bug was not found\n{report}{err}");
    let files: Vec<_> = fs::read_dir(folder.path()).unwrap().map(|it| it.unwrap().path()).collect();
    let [file] = &files[..] else { panic!("expected one file, not {files:?}") };
    let text = fs::read_to_string(file).unwrap();
    let (page, file) = (file.with_extension("html"), file.display().to_string());
    assert!(FuzzCase::from_json(&text).unwrap().faults.0.len() <= 5, "{text}");
    assert!(report.contains(&format!("replay {file}\n")), "{report}");
    assert!(report.contains(&format!("replay {file} --html {}\n", page.display())), "{report}");

    let (status, again, _) = lab_with(&catalogue, &["replay", &file]);
    assert_eq!(status, FAILED, "{again}");
    let reason = again.lines().find_map(|line| line.strip_prefix("  reason:    ")).unwrap();
    let property = reason.split(':').next().unwrap();
    assert!(text.contains(property), "{text}\n{again}");
    assert_eq!(lab(&["replay", &file]).0, WELL, "the reference fails too");
}

/// The case fails because its clients get no time to recover.
#[test]
fn a_failing_case_of_the_server_can_be_replayed() {
    let case = FuzzCase::draw(Subject::Server, 3);
    let hasty = |case: &FuzzCase| FuzzCase { recovery_limit_ms: 0, ..case.clone() };
    let folder = tempfile::tempdir().unwrap();
    let file = path_in(&folder, "case.json");
    fs::write(&file, case.to_json()).unwrap();
    assert_eq!(lab(&["replay", &file]).0, WELL);
    fs::write(&file, hasty(&case).to_json()).unwrap();
    let (status, out, _) = lab(&["replay", &file]);
    assert_eq!(status, FAILED, "{out}");
    assert!(out.contains("server with seed 3: FAILED") && out.contains("progress"), "{out}");

    let run = |case: &FuzzCase| {
        case.runner(&Catalogue::reference()).unwrap()(&Options::default()).outcome.err()
    };
    let case = hasty(&case);
    let shrunk = shrink(&case, &run(&case).unwrap(), 200, run);
    assert!(shrunk.case.faults.0.is_empty(), "{}", shrunk.case.to_json());
}

/// Cases after the first failing one don't count, even if other threads have run them.
#[test]
fn a_campaign_ends_at_the_lowest_failing_seed() {
    let (catalogue, folder) = (Catalogue::of_raft::<ForgetfulRaft>(), tempfile::tempdir().unwrap());
    let out = folder.path().display().to_string();
    let json = path_in(&folder, "report.json");
    let run = |jobs| {
        let words = ["fuzz", "--seeds", "3000", "--no-shrink", "--out", &out, "--json", &json];
        let text = expect(FAILED, lab_with(&catalogue, &[&words[..], &["--jobs", jobs]].concat()));
        let report = read_json(&json);
        let raft = &report["systems"]["raft"];
        assert_eq!((&report["complete"], &raft["failed"]), (&true.into(), &1.into()), "{report}");
        let seed = report["failures"][0]["seed"].as_u64().unwrap();
        assert_eq!(raft["trials"].as_u64(), Some(seed + 1), "{report}");
        without_times(&text)
    };
    let one = run("1");
    for _ in 0..3 {
        assert_eq!(one, run("3"));
    }
    assert_eq!(one.matches("event ").count(), 1, "the reason is printed twice\n{one}");
}

#[test]
fn shrinking_keeps_the_failure() {
    let catalogue = Catalogue::of_raft::<ForgetfulRaft>();
    let run = |case: &FuzzCase| case.runner(&catalogue).unwrap()(&Options::default()).outcome.err();
    let mut cases = (0..3_000).map(|seed| FuzzCase::draw(System::Raft, seed));
    let found = cases.find_map(|case| run(&case).map(|failure| (case, failure)));
    let (case, failure) = found.expect("the bug was not found");
    let mut attempts = 0;
    let shrunk = shrink(&case, &failure, 300, |case| {
        attempts += 1;
        run(case)
    });
    assert_eq!((shrunk.attempts, &shrunk.failure.property), (attempts, &failure.property));
    assert!(attempts <= 300);
    assert_eq!(run(&shrunk.case).unwrap(), shrunk.failure, "the reported failure is another one");
    let unchanged = shrink(&case, &failure, 0, run);
    assert_eq!((unchanged.case, unchanged.attempts), (case, 0));
}
