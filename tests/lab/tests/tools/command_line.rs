//! Tests the command line of `lab`.

use crate::determinism::RUN_OF_ALL;
use crate::{assert_contains, lab, lab_with, path_in, refuse, succeed, texts};
use lab::Catalogue;
use lab::cli::{BAD_USE, CLOSED, FAILED, WELL};
use scenarios::catalogue::Case;
use scenarios::points;
use scenarios::suites::Scenario;
use serde_json::{Value, json};
use std::fs;
use std::io;
use std::process::{Command, Stdio};
use support::deadline;

/// Returns the scenarios in the table of `lab run`.
fn rows(out: &str) -> Vec<String> {
    let rows = out.lines().filter(|line| line.ends_with("  passed"));
    rows.filter_map(|line| line.split_whitespace().next()).map(str::to_string).collect()
}

fn names(accept: impl Fn(&Scenario) -> bool) -> Vec<String> {
    let catalogue = Catalogue::reference();
    let cases = catalogue.cases().iter().filter(|case| accept(&case.scenario));
    cases.map(|case| case.name().to_string()).collect()
}

fn json(path: &str) -> Vec<Value> {
    serde_json::from_str(&fs::read_to_string(path).expect("a file")).expect("an array")
}

#[test]
#[ignore = "long"]
fn all_scenarios_are_run_by_default() {
    let ((status, out, err), _) = &*RUN_OF_ALL;
    assert_eq!((*status, err.as_str()), (WELL, ""), "{out}");
    assert_eq!(rows(out), names(|_| true));
    let count = names(|_| true).len();
    assert!(out.contains(&format!("\n{count} scenarios, {count} runs: all passed\n")), "{out}");
    assert!(out.contains("of simulated time in") && !out.contains("For more seeds"), "{out}");
}

#[test]
fn a_run_has_ten_seeds_and_says_how_to_get_more() {
    let out = succeed(&["run", "2a"]);
    assert!(out.starts_with("3 scenarios, seeds 0 to 9, on "), "{out}");
    let hint = "\nFor more seeds: cargo run --release -- run 2a --seeds 1000\n";
    assert!(out.ends_with(hint), "{out}");
}

#[test]
fn without_cargo_hints_begin_with_the_program_itself() {
    let path = env!("CARGO_BIN_EXE_lab");
    let run = |words: &[&str]| {
        let mut lab = Command::new(path);
        texts(deadline::output(lab.args(words).env_remove("CARGO_MANIFEST_DIR")))
    };
    let (_, out, _) = run(&["run", "2a"]);
    assert!(out.ends_with(&format!("\nFor more seeds: {path} run 2a --seeds 1000\n")), "{out}");
    let (_, _, err) = run(&["grade"]);
    assert!(err.contains("in the labs' repository: cargo run --release -p grader"), "{err}");
}

#[test]
fn patterns_select_scenarios_in_the_order_of_the_catalogue() {
    let run = |patterns: &[&str]| rows(&succeed(&[&["run", "--seeds", "1"], patterns].concat()));
    assert_eq!(run(&["2"]), names(|it| ["2a", "2b", "2c", "2d"].contains(&it.part)));
    assert_eq!(run(&["count_2b", "2a"]), names(|it| it.part == "2a" || it.name == "count_2b"));
    assert_eq!(run(&["double_vote_2x"]), ["double_vote_2x"]);
    for go in ["TestPersist12C", "testpersist1", "TestPersist13C"] {
        assert_eq!(run(&[go]), ["persist1_2c"]);
    }
}

#[test]
#[ignore = "long"]
fn the_last_screen_shows_the_numbered_parts_and_the_total() {
    let ((_, out, _), _) = &*RUN_OF_ALL;
    // The hint about more seeds and the prompt take two of the 24 lines.
    let screen: Vec<&str> = out.lines().rev().take(22).collect();
    assert!(screen.iter().all(|line| line.len() <= 80) && screen[0].ends_with("all passed"));
    for part in ["2A", "2B", "2C", "2D", "3A", "3B", "4A", "4B"] {
        let line = screen.iter().find(|line| line.starts_with(&format!("{part} "))).expect(part);
        let runs = names(|it| it.part.eq_ignore_ascii_case(part)).len();
        assert!(line.ends_with(&format!(" {runs} passed")), "{line}");
    }
}

#[test]
fn crates_and_the_numbers_of_other_years_select_scenarios() {
    let list = |words| succeed(&format!("list {words}").split(' ').collect::<Vec<_>>());
    for (words, same) in [
        ("Raft", "2 2x"),
        ("kvraft", "3 3x"),
        ("shardmaster", "4a 4ax"),
        ("shardctrler", "4a 4ax"),
        ("shardkv", "4b 4x"),
        (
            "kvsrv",
            "once versions lock rsm replicas replicasx snapshots moves recovery controllers \
             controllersx",
        ),
        ("--year 2023", "2 3 4"),
        ("--year 2023 TestBasic", "basic_4a"),
        ("--year 2024 2 3C 4A", "once 2c 3a"),
        ("--year 2024 5A", "4a static_shards_4b rejection_4b"),
        ("--year 2024 5", "4"),
        ("--year 2024 TestBasic4A TestSpeed4B", "basic_3a speed_3b"),
        ("--year 2025 TestBasic4A TestSpeed4B", "basic_rsm speed_replicas"),
        ("--year 2025 4C 5b", "snapshot_rsm snapshots recovery"),
        ("--year 2026 2 2x once basic_3a", "versions lock 2x once basic_3a"),
    ] {
        assert_eq!(list(words), list(same), "{words}");
    }
    let (_, _, note) = lab(&["list", "TestBasic", "--year", "2017"]);
    assert_eq!(note, "TestBasic matches 2 scenarios: basic_3a, basic_4a\n");
    let out = succeed(&["3A", "--year", "2024"]);
    assert_contains(&out, &["\nre_election_2a ", " run 3A --year 2024 --seeds 1000\n"]);
}

#[test]
fn a_number_of_another_year_names_the_option() {
    for (words, expected) in [
        ("3C", "use --year 2024 or --year 2025"),
        ("run 5A", "use --year 2024 or --year 2025"),
        ("determinism 5C", "use --year 2025"),
        ("run 2A --year 2024", "omit --year\n  parts of 2024: 2, 3a, "),
        ("replay TestSpeed4C --seed 1 --year 2024", "use --year 2025"),
    ] {
        assert_contains(&refuse(&words.split(' ').collect::<Vec<_>>()), &[expected]);
    }
}

#[test]
fn the_table_has_aligned_columns() {
    let out = succeed(&["run", "2b", "--seed-range", "3..5"]);
    assert!(out.starts_with("10 scenarios, seeds 3 to 4, on "), "{out}");
    let table: Vec<&str> = out.lines().skip(2).take_while(|line| !line.is_empty()).collect();
    assert_eq!(table.len(), 11);
    let end = table[0].find("  result").unwrap();
    for row in &table[1..] {
        assert_eq!(&row[end..], "  passed", "{row}");
        assert_eq!(row.split_whitespace().count(), 10, "{row}");
    }
}

#[test]
fn one_seed_can_be_selected() {
    let folder = tempfile::tempdir().unwrap();
    let path = path_in(&folder, "runs.json");
    let out = succeed(&["run", "basic_agree_2b", "--seed", "3", "--json", &path]);
    assert!(out.starts_with("1 scenario, seed 3, on "), "{out}");
    let seeds: Vec<Value> = json(&path).iter().map(|run| run["seed"].clone()).collect();
    assert_eq!(seeds, [3]);
}

#[test]
fn a_go_name_of_several_scenarios_runs_them_all() {
    let reference = Catalogue::reference();
    let cases = ["initial_election_2a", "re_election_2a"].map(|name| {
        let mut case: Case = reference.find(name).expect("a scenario").clone();
        case.scenario.go = &["TestElections"];
        case
    });
    let catalogue = Catalogue::new(cases.to_vec());
    let (status, out, err) = lab_with(&catalogue, &["run", "TestElections", "--seeds", "1"]);
    assert_eq!((status, rows(&out).len()), (WELL, 2));
    assert_eq!(err, "TestElections matches 2 scenarios: initial_election_2a, re_election_2a\n");
    let (status, _, err) = lab_with(&catalogue, &["replay", "TestElections", "--seed", "1"]);
    assert_eq!(status, BAD_USE);
    assert!(err.contains("choose one: initial_election_2a, re_election_2a"), "{err}");
}

#[test]
fn a_misspelled_command_gets_suggestions() {
    for (words, expected) in [
        (&["rum"][..], "unknown command or scenario `rum`; did you mean `run` or `rsm`?"),
        (
            &["repaly", "count_2b", "--html", "x"],
            "unknown command or scenario `repaly`; did you mean `replay`",
        ),
        (&["figure_9"], "did you mean `figure_8_2c` or `figure_8_2x`?"),
        (
            &["?"],
            "unknown command or scenario `?`; `list` shows all scenarios, `--help` all commands",
        ),
        (
            &["grade", "x.zip", "--out", "y"],
            "`grade` is a program of its own: cargo run --release -p grader -- …",
        ),
        (&["grader"], "cargo run --release -p grader -- …"),
        (&["mutants", "--list"], "cargo run --release -p mutants -- …"),
        (&["explore"], "cargo run --release -p exhaustive -- …"),
        (&["kvraft", "serve"], "cargo run --release --bin kvraft -- …"),
    ] {
        assert_contains(&refuse(words), &[expected]);
    }
    let (_, _, err) = lab_with(&Catalogue::of_raft::<raft::Raft>(), &["grade"]);
    assert!(err.contains("in the labs' repository: cargo run --release -p grader"), "{err}");
}

#[test]
fn an_unknown_scenario_gets_suggestions() {
    for (words, nearest) in [
        (["run", "inital_election_2a"], "initial_election_2a"),
        (["list", "TestFigur82C"], "TestFigure82C"),
        (["determinism", "figure_8"], "figure_8_2c"),
        (["run", "2e"], "2a"),
    ] {
        assert_contains(&refuse(&words), &[nearest]);
    }
}

#[test]
fn wrong_arguments_are_reported_before_the_first_run() {
    let bad: &[&[&str]] = &[
        &["run", "--jobs", "0"],
        &["run", "--seeds", "0"],
        &["run", "--seeds", "many"],
        &["run", "--seed-range", "5..5"],
        &["run", "--seed-range", "9..5"],
        &["run", "--seed-range", "5"],
        &["run", "--seeds", "5", "--seed-range", "5..9"],
        &["run", "--seeds", "5", "--seed", "3"],
        &["run", "--sedes", "5"],
        &["run", "--json", "no/such/folder/runs.json"],
        &["run", "--json", "."],
        &["replay", "figure_8_2c"],
        &["replay", "2a", "--seed", "1"],
        &["replay", "figure_8_2c", "--seed", "-1"],
        &["replay", "figure_8_2c", "--seed", "1", "--from", "soon"],
        &["replay", "figure_8_2c", "--seed", "1", "--from", "2", "--until", "1"],
        &["replay", "figure_8_2c", "--seed", "1", "--node", "x"],
        &["replay", "figure_8_2c", "--seed", "1", "--trace", "no/such/folder/trace.txt"],
        &["diff", "only-one"],
        &["diff", "no/such/file", "no/such/file"],
        &["determinism", "--seeds", "0"],
    ];
    for words in bad {
        assert!(refuse(words).ends_with('\n'), "{words:?}");
    }
}

#[test]
fn the_json_file_is_the_same_on_any_number_of_threads() {
    let folder = tempfile::tempdir().unwrap();
    let run = |jobs: &str| {
        let (words, path) =
            (["run", "2a", "persist1_2c", "--seed-range", "2..7"], path_in(&folder, jobs));
        succeed(&[&words[..], &["--jobs", jobs, "--json", &path]].concat());
        let mut runs = json(&path);
        for run in &mut runs {
            let cpu = run.as_object_mut().unwrap().remove("cpu_seconds").unwrap();
            assert!(cpu.as_f64().is_some_and(|seconds| seconds > 0.0));
            let checking = run.as_object_mut().unwrap().remove("checking_seconds").unwrap();
            assert!(checking.as_f64().is_some_and(|seconds| seconds >= 0.0));
        }
        runs
    };
    let runs = run("1");
    for jobs in ["2", "5", "100"] {
        assert_eq!(run(jobs), runs, "--jobs {jobs}");
    }
    let order: Vec<(&str, u64)> = runs
        .iter()
        .map(|run| (run["scenario"].as_str().unwrap(), run["seed"].as_u64().unwrap()))
        .collect();
    let scenarios = ["initial_election_2a", "re_election_2a", "many_elections_2a", "persist1_2c"];
    let expected: Vec<_> =
        scenarios.iter().flat_map(|name| (2..7).map(move |seed| (*name, seed))).collect();
    assert_eq!(order, expected);

    let run = runs.last().unwrap();
    assert_eq!(json!([run["part"], run["passed"], run["reason"]]), json!(["2c", true, null]));
    assert_eq!(json!([run["config"]["servers"], run["config"]["network"]]), json!([3, "reliable"]));
    assert!(run["sim_seconds"].as_f64().unwrap() > 1.0);
    for key in ["steps", "rpcs", "bytes", "commands"] {
        assert!(run[key].as_u64().unwrap() > 0, "{key}");
    }
    let fingerprint = run["fingerprint"].as_str().unwrap();
    assert_eq!(fingerprint.len(), 16);
    assert!(u64::from_str_radix(fingerprint, 16).is_ok());
    assert_eq!(run.as_object().unwrap().len(), 14, "and two CPU times");
}

#[test]
fn a_replay_repeats_the_run_and_its_traces_can_be_compared() {
    let folder = tempfile::tempdir().unwrap();
    let path = |name: &str| path_in(&folder, name);
    succeed(&["run", "persist1_2c", "--seed-range", "7..8", "--json", &path("runs")]);
    let runs = json(&path("runs"));
    let fingerprint = format!("fingerprint {}\n", runs[0]["fingerprint"].as_str().unwrap());

    let replay = ["replay", "TestPersist12C", "--seed"];
    let shown = succeed(&[&replay[..], &["7"]].concat());
    assert!(shown.contains(&fingerprint), "{shown}");
    let (text, lines) = (path("a.txt"), path("a.jsonl"));
    let out = succeed(&[&replay[..], &["7", "--trace", &text, "--json-trace", &lines]].concat());
    assert_contains(&out, &[&fingerprint, "a.txt", "a.jsonl"]);
    let (text, lines) = (fs::read_to_string(&text).unwrap(), fs::read_to_string(&lines).unwrap());
    assert!(
        shown.starts_with(&text) && !text.is_empty(),
        "the printed trace differs from the file"
    );
    assert_eq!(text.lines().count(), lines.lines().count());
    let first: Value = serde_json::from_str(lines.lines().next().unwrap()).unwrap();
    assert_eq!(first["event"], "boot");

    succeed(&[&replay[..], &["7", "--trace", &path("again.txt")]].concat());
    succeed(&[&replay[..], &["8", "--trace", &path("b.txt")]].concat());
    assert!(
        succeed(&["diff", &path("a.txt"), &path("again.txt")]).starts_with("no difference in ")
    );
    succeed(&["diff", &path("a.jsonl"), &path("a.txt")]);
    for other in ["a.txt", "a.jsonl"] {
        let (status, out, _) = lab(&["diff", &path(other), &path("b.txt")]);
        assert_eq!(status, FAILED);
        assert!(out.contains("lines are the same in both\n"), "{out}");
        assert!(out.contains("b.txt, line "), "{out}");
    }
}

#[test]
fn a_replay_can_omit_records() {
    let show = |more: &[&str]| -> Vec<String> {
        let out = succeed(&[&["replay", "many_elections_2a", "--seed", "2"], more].concat());
        out.lines().take_while(|line| !line.is_empty()).map(str::to_string).collect()
    };
    let at = |line: &str| -> f64 {
        line.split_whitespace().nth(1).unwrap().trim_end_matches("ms").parse().unwrap()
    };
    let all = show(&[]);
    let part = show(&["--from", "0.5", "--until", "1.25"]);
    let expected: Vec<String> =
        all.iter().filter(|line| (500.0..1250.0).contains(&at(line))).cloned().collect();
    assert_eq!(part, expected);
    assert!(!part.is_empty() && part.len() < all.len());

    let of_two = show(&["--node", "1", "--node", "n4"]);
    let node = |line: &String| line.split_whitespace().nth(2).unwrap().to_string();
    assert!(of_two.iter().all(|line| ["n1", "n4", "*"].contains(&node(line).as_str())));
    assert!(of_two.iter().any(|line| node(line) == "n1"));

    let (status, _, err) = lab(&["replay", "basic_agree_2b", "--seed", "1", "--node", "9"]);
    assert_eq!((status, err.as_str()), (WELL, "n9 has no events; is there such a node?\n"));
    let (_, _, err) = lab(&["replay", "basic_agree_2b", "--seed", "1", "--from", "1000"]);
    assert!(err.starts_with("no events to show: --from takes seconds, and the run ends"), "{err}");
}

#[test]
fn a_folder_is_replayed_only_if_no_scenario_has_its_name() {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("count_2b")).unwrap();
    let replay = |words: &[&str]| {
        let mut lab = Command::new(env!("CARGO_BIN_EXE_lab"));
        texts(deadline::output(lab.arg("replay").args(words).current_dir(&folder)))
    };
    assert_eq!(replay(&["count_2b", "--seed", "1"]).0, WELL);
    for option in ["--seed=1", "--history=x", "--timeline=x", "--graded", "--reads=index"] {
        let (status, _, err) = replay(&["./count_2b", option]);
        let name = option.split('=').next().unwrap();
        let expected = format!("error: {name} can't be used with recordings of real servers\n");
        assert_eq!((status, err), (BAD_USE, expected));
    }
}

#[test]
fn a_recording_that_cannot_be_read_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let recording = path_in(&folder, "recording-1");
    fs::create_dir(&recording).unwrap();
    let err = refuse(&["replay", &folder.path().display().to_string()]);
    assert!(err.starts_with(&format!("error: cannot read {recording}: ")), "{err}");
}

/// The script of `figure_8_2x` first cuts 17 links, one by one.
#[test]
fn a_replay_summarizes_links_that_change_before_the_start() {
    let folder = tempfile::tempdir().unwrap();
    let path = path_in(&folder, "trace.txt");
    let replay = ["replay", "figure_8_2x", "--seed", "1"];
    let out = succeed(&replay);
    assert!(out.contains(" link    17 links: cut (--trace FILE lists them)\n"), "{out}");
    succeed(&[&replay[..], &["--trace", &path]].concat());
    let trace = fs::read_to_string(path).unwrap();
    let is_initial = |line: &&str| line.contains(" 0.000000ms ") && line.contains(" link    to ");
    assert_eq!(trace.lines().filter(is_initial).count(), 17, "{trace}");
    assert_eq!(out.lines().filter(is_initial).count(), 0, "{out}");
}

#[test]
fn the_list_is_complete() {
    let out = succeed(&["list"]);
    let catalogue = Catalogue::reference();
    let words = out.split_whitespace().collect::<Vec<_>>().join(" ");
    for Case { scenario, .. } in catalogue.cases() {
        let go = scenario.go.join(", ");
        let points = points::of(scenario.name).map(|it| match it.points {
            1 => " (1 point)".to_string(),
            points => format!(" ({points} points)"),
        });
        let head = format!("\n  {}{}\n", scenario.name, points.unwrap_or_default());
        assert!(out.contains(&head), "{}", scenario.name);
        assert!(words.contains(scenario.about) && words.contains(&go), "{}", scenario.name);
    }
    assert!(out.starts_with("2a: leader election (3 scenarios, 15 points)\n"), "{out}");
    let last = out.lines().last().unwrap();
    let expected = format!("{} scenarios, in place of ", catalogue.cases().len());
    assert!(last.starts_with(&expected), "{last}");
    assert!(out.lines().all(|line| line.len() <= 100));
    assert!(succeed(&["list", "2x"]).ends_with(" scenarios\n"), "this part has no Go tests");

    let list: Vec<Value> = serde_json::from_str(&succeed(&["list", "2a", "--json"])).unwrap();
    assert_eq!(list.len(), 3);
    assert_eq!(list[0]["go"][0], "TestInitialElection2A");
    assert_eq!((&list[0]["points"], &list[0]["cost"]), (&json!(5), &json!(5)));
}

#[test]
fn determinism_prints_a_fingerprint_of_all_runs() {
    let run = |jobs| succeed(&["determinism", "2a", "--seeds", "4", "--jobs", jobs]);
    let (one, three) = (run("1"), run("3"));
    assert!(one.contains("\n12 runs: the same both times\n"), "{one}");
    let last = one.lines().last().unwrap();
    assert_eq!(Some(last), three.lines().last());
    assert!(last.strip_prefix("fingerprint: ").is_some_and(|digits| digits.len() == 16), "{last}");
}

#[test]
fn a_closed_output_ends_the_program() {
    for words in [&["list"][..], &["run", "2a"], &["replay", "figure_8_2c", "--seed", "1"]] {
        let (reader, pipe) = io::pipe().unwrap();
        drop(reader);
        let mut lab = Command::new(env!("CARGO_BIN_EXE_lab"));
        lab.args(words).stdin(Stdio::null()).stdout(pipe).stderr(Stdio::piped());
        let output = deadline::wait_with_output(lab.spawn().unwrap());
        assert_eq!(output.status.code(), Some(CLOSED.into()), "{words:?}");
        assert_eq!(String::from_utf8_lossy(&output.stderr), "", "{words:?}");
    }
}

#[test]
fn help_omits_what_an_implementation_cannot_use() {
    let help = |catalogue: &Catalogue| lab_with(catalogue, &["--help"]).1;
    let reference = help(&Catalogue::reference());
    let own = help(&Catalogue::of_raft::<raft::Raft>().with_program("my-lab"));
    for text in ["\n  scale ", "-p mutants ", "-p grader "] {
        assert!(reference.contains(text) && !own.contains(text), "{text}: {own}");
    }
    let parts = ["\n  replay ", "\n  fuzz ", "Usage: my-lab ", "my-lab run 2a --seeds 100"];
    assert_contains(&own, &parts);
}

#[test]
fn help_explains_the_columns_of_the_table() {
    let table = succeed(&["run", "initial_election_2a", "--seeds", "1"]);
    let names = ["servers", "sim s", "RPCs", "bytes", "ops", "commands", "steps", "CPU ms"];
    for help in [succeed(&["--help"]), succeed(&["run", "-h"])] {
        for name in names {
            assert!(table.contains(name) && help.contains(&format!("\n  {name:<8}  ")), "{help}");
        }
    }
}

#[test]
fn help_and_version_succeed() {
    for words in [&["--help"][..], &["help", "replay"], &["run", "--help"]] {
        assert!(!succeed(words).is_empty());
    }
    assert_eq!(succeed(&["--version"]), format!("lab {}\n", env!("CARGO_PKG_VERSION")));
}
