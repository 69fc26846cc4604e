//! Each solution passes, each mistake is caught, and the tools explain the mistakes.

#![allow(unreachable_pub, reason = "nothing depends on this program")]

#[path = "trials/compression.rs"]
mod compression;
#[path = "trials/losses.rs"]
mod losses;
#[path = "trials/scripts.rs"]
mod scripts;
#[path = "trials/verdicts.rs"]
mod verdicts;

use designs::DESIGNS;
use designs::mistake::Mistake;
use designs::trial::{Runs, Trial};
use scripts::WITHOUT_TRIAL;
use std::fs;
use std::process::Command;
use support::deadline;

/// No script catches these, and the adversary only in a few of a seed's runs. Two failing seeds of
/// ten cost all its points.
const RARELY_HARMFUL: [&str; 4] = [
    "kv_table_of_32",
    "moves_refusal_leaves_no_doubt",
    "moves_publish_rereads_version",
    "moves_frozen_obeys_any_delete",
];

/// Saves the second run of a seed, except for the mistake that only a comparison shows.
fn runs_for(mistake: &Mistake) -> Runs {
    if mistake.name == "moves_snapshot_in_hash_order" { Runs::Twice } else { Runs::Once }
}

/// Runs the program, and returns its exit status and its output.
fn designs(arguments: &str) -> (i32, String) {
    output_of(Command::new(env!("CARGO_BIN_EXE_designs")).args(arguments.split(' ')))
}

fn output_of(command: &mut Command) -> (i32, String) {
    let output = deadline::long_output(command);
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code().unwrap(), text)
}

#[test]
fn each_solution_passes_and_each_mistake_fails_on_most_seeds() {
    for design in DESIGNS {
        let trial = Trial::new(design).unwrap();
        if WITHOUT_TRIAL.contains(&design.name) {
            continue;
        }
        for mistake in design.mistakes {
            let least = if RARELY_HARMFUL.contains(&mistake.name) { 5 } else { 9 };
            let seeds = trial.catches(mistake, 0..10, runs_for(mistake), least).len();
            assert!(seeds >= least, "{} fails on {seeds} of 10 seeds", mistake.name);
        }
    }
}

#[test]
fn the_adversary_alone_catches_nine_in_ten_mistakes() {
    let (mut all, mut missed) = (0, Vec::new());
    for design in DESIGNS.iter().filter(|it| !WITHOUT_TRIAL.contains(&it.name)) {
        let trial = Trial::of_adversary(design);
        for mistake in design.mistakes {
            all += 1;
            if trial.catches(mistake, 0..10, runs_for(mistake), 1).is_empty() {
                missed.push(mistake.name);
            }
        }
    }
    println!("of {all} mistakes, the adversary misses {missed:?}");
    assert!(missed.len() * 10 <= all);
}

#[test]
fn the_chapter_quotes_a_story_of_the_adversary() {
    let chapter = include_str!("../../../docs/labs/TESTS.md");
    let quoted = chapter.lines().skip_while(|it| !it.starts_with("What happened"));
    let quoted: Vec<_> = quoted.take_while(|it| *it != "```").collect();
    let (status, text) =
        designs("lab3_single --mistake kv_leader_trusts_index run adversary_3x --seed 9");
    let story = quoted.join("\n             ");
    assert!(status == 1 && quoted.len() > 5 && text.contains(&story), "{text}");
}

#[test]
fn a_search_goes_on_with_the_adversary() {
    let (status, text) = designs("lab3_single --mistake kv_followers_keep_no_table search");
    assert!(status == 1 && text.contains("adversary_3x: seed 0 fails"), "{text}");
    let (_, command) = text.split_once("replay:    cargo run -p designs -- ").unwrap();
    let (status, again) = designs(command.lines().next().unwrap());
    let reason = &text[text.find("reason:").unwrap()..text.find("replay:").unwrap()];
    assert!(status == 1 && again.contains(reason), "{again}");

    let (status, text) = designs("lab4a search --seeds 2");
    assert!(status == 0 && text.contains("adversary_4ax: 2 of 2 seeds pass"), "{text}");
}

/// With these seeds, the reference's Raft sends one entry in each round trip.
#[test]
fn fuzzing_accepts_a_master_that_proposes_each_copy_of_a_request() {
    for seed in [4, 406, 856] {
        let (status, text) = designs(&format!("lab4b fuzz --seed {seed} --no-shrink"));
        assert_eq!(status, 0, "{text}");
    }
}

#[test]
fn a_search_finds_mistakes_with_one_deviation_and_replays_them() {
    for (lab, mistake, kind) in [
        ("lab3", "kv_skips_only_last_number", "repeat"),
        ("lab4a", "master_reads_without_log", "cut"),
        ("lab4b", "install_old_config", "repeat"),
    ] {
        let (status, text) = designs(&format!("{lab} --mistake {mistake} search"));
        assert_eq!(status, 1, "{text}");
        assert!(text.contains("with 1 deviation: run "), "{text}");
        assert!(text.contains(&format!("--replay {kind}:")), "{text}");
        let (_, command) = text.split_once("replay:    cargo run -p designs -- ").unwrap();
        let (status, again) = designs(command.lines().next().unwrap());
        assert!(status == 1 && again.starts_with("  1. At ") && text.ends_with(&again), "{again}");
    }
}

#[test]
fn a_search_does_not_depend_on_the_number_of_threads() {
    let search =
        |jobs| designs(&format!("lab4a --mistake master_skips_only_last search --jobs {jobs}"));
    assert_eq!(search(1), search(4));
}

#[test]
fn a_search_says_what_it_has_left_out() {
    let (status, text) = designs("lab4a search --deviations 2 --runs 200");
    assert_eq!(status, 0, "{text}");
    assert!(
        text.contains("with 1 deviation: 180 of 180 pass\n  with 2 deviations: 19 of "),
        "{text}"
    );
    assert!(text.contains("The other runs weren't made") && !text.contains("No failure"), "{text}");
    for wrong in ["lab3 search shardkv", "lab3 search --replay cut:9,lose:2", "rsm search"] {
        assert_eq!(designs(wrong).0, 2, "{wrong}");
    }
    assert_eq!(designs("lab3 search --replay lose:9999").0, 2, "no message has this number");
}

#[test]
fn a_stuck_move_names_its_group_shard_configuration_and_time() {
    let folder = tempfile::tempdir().unwrap();
    let page = folder.path().join("stuck.html");
    let mut command = Command::new(env!("CARGO_BIN_EXE_designs"));
    command.args("lab4b --mistake confirm_once replay old_messages_4x --seed 0 --html".split(' '));
    let (status, text) = output_of(command.arg(&page));
    assert_eq!(status, 1, "{text}");
    let (_, rest) = text.split_once(" and has waited to hand over s8 since ").expect(&text);
    assert!(text.contains("progress: g100 is in #") && rest.contains(" s; g101 is in #"), "{text}");
    let page = fs::read_to_string(page).unwrap();
    assert!(page.contains(r#""property":"a move is stuck""#));
}

#[test]
fn a_master_that_breaks_harmless_rules_does_not_violate_safety() {
    for mistake in ["master_deals_anew", "master_never_unchanged"] {
        let (_, text) = designs(&format!("lab4a --mistake {mistake} run 4a --graded --seeds 3"));
        assert!(text.contains("reason:    rules of the master: "), "{text}");
        assert!(text.contains(" of 20") && !text.contains("violates safety"), "{text}");
    }
}

#[test]
fn lost_data_violates_safety_and_a_stuck_move_does_not() {
    for (lab, mistake, scenario, is_unsafe) in [
        ("lab4a", "master_repeats", "4a", true),
        ("lab4a", "master_reads_without_log", "4a", true),
        ("lab4a", "master_forgets_holders", "4a", true),
        ("lab4b", "install_twice", "old_messages_4x", true),
        ("lab4b", "install_old_config", "old_messages_4x", true),
        ("lab4b", "delete_old_config", "old_messages_4x", true),
        ("lab4b", "confirm_before_commit", "cut_off_4x", true),
        ("lab4b", "read_without_log", "cut_off_4x", true),
        ("lab4b", "confirm_once", "old_messages_4x", false),
        ("lab4b", "serve_after_delete", "cut_off_4x", false),
    ] {
        let (status, text) =
            designs(&format!("{lab} --mistake {mistake} run {scenario} --graded --seeds 2"));
        assert_eq!((status, text.contains("violates safety")), (1, is_unsafe), "{text}");
    }
}
