//! Prints the list of bugs, or the results.

use crate::bug::Bug;
use crate::hunt::{Examined, Finding, Hunt};
use crate::tree::PackageTests;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::File;
use std::io::{self, Write};
use std::time::Duration;

/// The cell of a stage that was left out.
pub(crate) const NOT_RUN: &str = "not run";

/// The cell of a bug whose patch is out of date.
pub(crate) const NOT_BUILT: &str = "doesn't compile";

/// Prints the bugs, what they break, and which failures are expected.
pub(crate) fn list(bugs: &[Bug]) {
    let mut out = io::stdout().lock();
    for Bug { package, id, title, breaks, expects, equivalent, .. } in bugs {
        let expected = match equivalent {
            Some(why) => format!("equivalent: {why}"),
            None => format!("expected to fail: {}", expects.join(", ")),
        };
        // Writing fails if the reader closes the pipe early, as `--list | head` does. Ignore that.
        let _ = writeln!(out, "{package}/{id}\n  {title}\n  breaks: {breaks}\n  {expected}");
    }
}

/// Prints the result for each bug as soon as it is known, and at the end the totals.
#[derive(Debug)]
pub(crate) struct Report {
    /// The head and the rows of the Markdown table by the number of the bug, if there is one. It is
    /// printed at the end, because the bugs don't finish in order.
    table: Option<(String, BTreeMap<usize, String>)>,
    /// Gets the results as JSON, one line per bug.
    json: Option<File>,
    /// Whether a bug that random cases miss counts as an error.
    must_fuzz: bool,
    /// Whether random cases run.
    has_fuzz: bool,
    bugs: usize,
    /// How many bugs were caught as expected: by scenarios, by directed tests, by random cases, and
    /// by the tests of the package.
    caught: [usize; 4],
    equivalent: usize,
    wrong: Vec<String>,
}

impl Report {
    /// Starts a report.
    pub(crate) fn new(hunt: &Hunt, is_markdown: bool, json: Option<File>) -> Self {
        let table = is_markdown.then(|| (head(hunt), BTreeMap::new()));
        let (must_fuzz, wrong) = (!hunt.scenarios, Vec::new());
        let has_fuzz = hunt.fuzz_time.is_some();
        Self { table, json, must_fuzz, has_fuzz, bugs: 0, caught: [0; 4], equivalent: 0, wrong }
    }

    /// Reports the result for the bug with this number.
    pub(crate) fn add(&mut self, number: usize, bug: &Bug, examined: &Examined) -> io::Result<()> {
        let name = bug.name();
        self.bugs += 1;
        self.equivalent += usize::from(bug.equivalent.is_some());
        if let Some(file) = &mut self.json {
            writeln!(file, "{}", json_line(&name, examined))?;
        }
        let Examined { build_errors, scenarios, fuzz, package_tests } = examined;
        if let Some(errors) = build_errors {
            eprintln!("{name} doesn't compile:\n{errors}");
            self.wrong.push(name);
            return Ok(());
        }
        let (mut text, mut is_wrong) = (String::new(), false);
        for (finding, column) in [(scenarios, 0), (fuzz, 2)] {
            let Some(finding) = finding else { continue };
            let is_test = finding.caught.as_ref().is_some_and(|caught| caught.seed.is_none());
            if finding.is_expected() {
                self.caught[if column == 0 && is_test { 1 } else { column }] += 1;
            }
            is_wrong |= match bug.equivalent {
                Some(_) => finding.caught.is_some(),
                None => !finding.is_expected() && (column == 0 || self.must_fuzz),
            };
            finding.notes.iter().for_each(|note| eprintln!("{name}: {note}"));
            let title = if text.is_empty() { &name } else { "  random cases" };
            let _ = writeln!(text, "{title:40} {}", sentence(bug, finding));
        }
        if let Some(tests) = package_tests {
            let sentence = match (tests, &bug.equivalent) {
                (PackageTests::Pass, Some(_)) => "equivalent, not caught".to_string(),
                (PackageTests::Pass, None) => format!("MISSED: {}", bug.title),
                (PackageTests::Fail(test), Some(_)) => format!("NOT EQUIVALENT: {test}"),
                (PackageTests::Fail(test), None) => format!("caught by {test}"),
                (PackageTests::NotBuilt(errors), _) => {
                    eprintln!("{name}: the tests of {} don't compile:\n{errors}", bug.package);
                    "unclear: the tests don't compile".to_string()
                }
            };
            let _ = writeln!(text, "{:40} {sentence}", "  tests");
            if let PackageTests::Fail(_) = tests {
                self.caught[3] += 1;
                is_wrong |= bug.equivalent.is_some();
            }
        }
        self.wrong.extend(is_wrong.then(|| name.clone()));
        if let Some((_, rows)) = &mut self.table {
            eprint!("{text}");
            rows.insert(number, row(bug, examined));
        } else {
            print!("{text}");
        }
        Ok(())
    }

    /// Prints the table and the totals. Returns whether every bug was caught as its file says.
    pub(crate) fn finish(self) -> bool {
        if let Some((head, rows)) = &self.table {
            println!("{head}");
            for row in rows.values() {
                println!("{row}");
            }
            println!();
        }
        let Self { bugs, caught: [scenarios, directed, fuzz, package], equivalent, .. } = self;
        let mut stages = Vec::new();
        if !self.must_fuzz {
            stages.push(format!("by scenarios: {scenarios}, by directed tests: {directed}"));
        }
        if self.has_fuzz {
            stages.push(format!("by random cases: {fuzz}"));
        }
        if package > 0 {
            stages.push(format!("by tests of the package: {package}"));
        }
        let stages = stages.join(", ");
        println!(
            "Bugs: {bugs}, equivalent to the original: {equivalent}. Caught as expected {stages}."
        );
        if !self.wrong.is_empty() {
            println!("Not as expected: {}", self.wrong.join(", "));
        }
        self.wrong.is_empty()
    }
}

/// Returns the text before the table, and its head.
fn head(hunt: &Hunt) -> String {
    let mut limits = Vec::new();
    if hunt.scenarios {
        limits.push(format!("{} seeds per scenario", hunt.seeds));
    }
    if let Some(time) = hunt.fuzz_time {
        limits.push(format!("{} s of CPU time for random cases per bug", time.as_secs()));
    }
    format!(
        "# What catches each planted bug\n\n\
         `cargo run --release -p mutants -- --markdown` wrote this page, with {}. \
         [README.md](README.md) explains it.\n\n{}",
        limits.join("\nand "),
        table_head(hunt.package_tests),
    )
}

/// Returns the first two lines of the Markdown table.
pub(crate) fn table_head(has_package_tests: bool) -> String {
    let (test, line) =
        if has_package_tests { (" test of the package |", "---|") } else { ("", "") };
    format!(
        "| bug | scenario or test | property | CPU s | random case | property | CPU s |{test}\n\
         |---|---|---|---|---|---|---|{line}"
    )
}

/// Returns a bug's row of the Markdown table.
pub(crate) fn row(bug: &Bug, examined: &Examined) -> String {
    let scenarios = match &examined.scenarios {
        Some(finding) => cells(bug, finding),
        None if examined.build_errors.is_some() => format!("{NOT_BUILT} | | "),
        None => format!("{NOT_RUN} | | "),
    };
    let fuzz = match &examined.fuzz {
        Some(finding) => cells(bug, finding),
        // Such a bug has no random cases, whatever the options are.
        None if bug.needs_tests() => " | | ".to_string(),
        None => format!("{NOT_RUN} | | "),
    };
    let test = examined.package_tests.as_ref().map(|it| format!(" {} |", test_cell(bug, it)));
    let test = test.unwrap_or_default();
    let name = bug.name();
    format!("| [{name}](bugs/{name}.patch) | {scenarios} | {fuzz} |{test}")
}

/// Returns a bug's result as JSON.
fn json_line(name: &str, examined: &Examined) -> Value {
    let finding = |finding: &Finding| {
        let caught = finding.caught.as_ref().map(|it| {
            json!({
                "by": it.by, "seed": it.seed, "property": it.property, "facts": it.facts,
                "expected": it.is_expected, "cpu_seconds": it.cpu.map(|cpu| cpu.as_secs_f64()),
            })
        });
        json!({ "caught": caught, "cpu_seconds": finding.cpu.as_secs_f64(), "notes": finding.notes })
    };
    let Examined { build_errors, scenarios, fuzz, package_tests } = examined;
    json!({
        "bug": name, "build_errors": build_errors, "scenarios": scenarios.as_ref().map(finding),
        "fuzz": fuzz.as_ref().map(finding), "package_tests": package_tests,
    })
}

fn seconds(time: Duration) -> String {
    format!("{:.3}", time.as_secs_f64())
}

fn test_cell(bug: &Bug, tests: &PackageTests) -> String {
    match tests {
        PackageTests::Pass if bug.equivalent.is_some() => "equivalent".to_string(),
        PackageTests::Pass => "–".to_string(),
        PackageTests::Fail(test) => format!("`{test}`"),
        PackageTests::NotBuilt(_) => "unclear".to_string(),
    }
}

fn cells(bug: &Bug, finding: &Finding) -> String {
    let Some(caught) = &finding.caught else {
        return format!("{} | | ", if bug.equivalent.is_some() { "equivalent" } else { "–" });
    };
    let by = caught
        .seed
        .map_or(format!("`{}`", caught.by), |seed| format!("{}, seed {seed}", caught.by));
    let property = &caught.property;
    let property = if caught.is_expected { property.clone() } else { format!("({property})") };
    format!("{by} | {property} | {}", caught.cpu.map_or_default(seconds))
}

fn sentence(bug: &Bug, finding: &Finding) -> String {
    let Some(caught) = &finding.caught else {
        if bug.equivalent.is_some() {
            return "equivalent, not caught".to_string();
        }
        return format!("MISSED in {} CPU s: {}", seconds(finding.cpu), bug.title);
    };
    let verdict = match (&bug.equivalent, caught.is_expected) {
        (Some(_), _) => "NOT EQUIVALENT:",
        (None, true) => "caught by",
        (None, false) => "NOT AS EXPECTED:",
    };
    let seed = caught.seed.map_or_default(|seed| format!(", seed {seed}"));
    let facts = if caught.is_expected { String::new() } else { format!(": {}", caught.facts) };
    let (by, property) = (&caught.by, &caught.property);
    let after = caught.cpu.map_or_default(|cpu| format!(" after {} CPU s", seconds(cpu)));
    format!("{verdict} {by}{seed} ({property}){after}{facts}")
}
