//! Checks that the program prints the output that the docs quote.
//!
//! In a fenced block that begins with a command of the program, the lines after the command are compared
//! with its output. A line `...` stands for any number of lines, and `…` in a line for any text.

use crate::lab_with;
use lab::Catalogue;
use scenarios::fuzz::FuzzCase;
use std::fs;
use std::path::{Path, PathBuf};

/// The Raft of the chapter `lab0.md`, which has a bug. The chapter quotes what `lab` prints about this Raft.
#[path = "../../../../docs/labs/lab0/src/lib.rs"]
#[allow(unused_qualifications, reason = "written for a crate of its own")]
mod lab0;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Returns the commands on a page, each with the output that the page quotes.
fn examples(page: &str, program: &str) -> Vec<(String, Vec<String>)> {
    let mut examples = Vec::new();
    for block in page.split("\n```").skip(1).step_by(2) {
        let mut lines = block.lines().skip(1).map(str::to_string).peekable();
        while let Some(line) = lines.next() {
            let Some(arguments) = line.strip_prefix(&format!("$ {program} ")) else { continue };
            let mut output = Vec::new();
            while let Some(line) = lines.next_if(|line| !line.starts_with("$ ")) {
                output.push(line);
            }
            if !output.is_empty() {
                examples.push((arguments.to_string(), output));
            }
        }
    }
    examples
}

fn line_matches(quoted: &str, line: &str) -> bool {
    let mut parts = quoted.split('…');
    let first = parts.next().unwrap_or_default();
    let Some(mut rest) = line.strip_prefix(first) else { return false };
    let parts: Vec<&str> = parts.collect();
    let Some((last, middle)) = parts.split_last() else { return rest.is_empty() };
    for part in middle {
        match rest.split_once(part) {
            Some((_, after)) => rest = after,
            None => return false,
        }
    }
    rest.ends_with(last)
}

fn output_matches(quoted: &[String], output: &[&str]) -> bool {
    match quoted.split_first() {
        None => output.is_empty(),
        Some((line, rest)) if line == "..." => {
            (0..=output.len()).any(|skipped| output_matches(rest, &output[skipped..]))
        }
        Some((line, rest)) => output.split_first().is_some_and(|(printed, after)| {
            line_matches(line.trim_end(), printed.trim_end()) && output_matches(rest, after)
        }),
    }
}

fn check(page: &str, catalogue: &Catalogue) {
    let text = fs::read_to_string(root().join(page)).expect("the page exists");
    let examples = examples(&text, catalogue.program());
    assert!(!examples.is_empty(), "{page} quotes no output");
    for (arguments, quoted) in examples {
        let (_, out, err) = lab_with(catalogue, &arguments.split(' ').collect::<Vec<_>>());
        let printed = err + &out;
        let lines: Vec<&str> = printed.lines().collect();
        assert!(
            output_matches(&quoted, &lines),
            "{page} quotes other output of `{arguments}` than:\n{printed}"
        );
    }
}

#[test]
fn the_page_about_scenarios_quotes_real_output() {
    check("docs/learn/SCENARIOS.md", &Catalogue::reference());
}

#[test]
fn the_tour_of_raft_quotes_real_output() {
    check("docs/internals/RAFT.md", &Catalogue::reference());
}

#[test]
fn the_first_chapter_quotes_real_output() {
    check("docs/labs/lab0.md", &Catalogue::of_raft::<lab0::Raft>().with_program("cargo run --"));
}

/// Only the format is checked: this case fails only with a planted bug.
#[test]
fn the_fuzzing_guide_has_a_valid_case() {
    let page = fs::read_to_string(root().join("docs/learn/FUZZING.md")).expect("the page exists");
    let (_, case) = page.split_once("```json\n").expect("the page has a case");
    FuzzCase::from_json(case.split("```").next().unwrap()).expect("the case is valid");
}

#[test]
fn quoted_lines_can_leave_out_text() {
    assert!(line_matches("took … s of CPU time", "took 1.5 s of CPU time"));
    assert!(line_matches("a…b…c", "a1b2bc"));
    assert!(!line_matches("took … ms", "took 1.5 s"));
    let quoted = ["a", "...", "z"].map(String::from);
    assert!(output_matches(&quoted, &["a", "b", "z"]) && !output_matches(&quoted, &["a", "b"]));
}
