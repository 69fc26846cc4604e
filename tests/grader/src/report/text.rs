//! Functions that several of the report's files use.

use crate::grade::{Grade, Reason, RunFailure, ScenarioGrade, Stage};
use crate::score::Score;
use std::fmt::Write;

/// At most this many failing seeds of a scenario are shown.
const SHOWN: usize = 5;

/// Formats hundredths of points: `12.50`.
pub(crate) fn points(hundredths: u64) -> String {
    format!("{}.{:02}", hundredths / 100, hundredths % 100)
}

/// Formats hundredths without needless decimals: `12.5`, `100`.
pub(crate) fn short(hundredths: u64) -> String {
    points(hundredths).trim_end_matches('0').trim_end_matches('.').to_string()
}

/// Formats a whole number of points: `1 point`, `5 points`.
pub(crate) fn of_points(points: u32) -> String {
    format!("{points} point{}", if points == 1 { "" } else { "s" })
}

/// Converts hundredths of points to points, which JSON shows with at most two decimals.
pub(crate) fn number(hundredths: u64) -> f64 {
    hundredths as f64 / 100.0
}

/// Removes control characters, which XML 1.0 can't represent.
pub(crate) fn clean(text: &str) -> String {
    let is_valid = |c: char| match c {
        '\t' | '\n' => true,
        '\u{fffe}' | '\u{ffff}' => false,
        c => !c.is_control(),
    };
    text.chars().filter(|c| is_valid(*c)).collect()
}

/// The result of a scenario.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verdict {
    /// Every seed passed.
    Passed,
    /// A seed failed.
    Failed,
    /// No seed was run.
    NotRun,
}

impl Verdict {
    /// Returns the result of a scenario.
    pub(crate) fn of(scenario: &ScenarioGrade) -> Self {
        if scenario.passed == 0 && scenario.failures.is_empty() {
            Self::NotRun
        } else if scenario.passed == scenario.seeds() {
            Self::Passed
        } else {
            Self::Failed
        }
    }
}

/// Returns the name of a grading step.
pub(crate) fn stage(stage: Stage) -> &'static str {
    match stage {
        Stage::Reading => "reading",
        Stage::Inspection => "inspection",
        Stage::Compilation => "compilation",
    }
}

/// Returns all scenarios, in order.
pub(crate) fn scenarios(grade: &Grade) -> impl Iterator<Item = &ScenarioGrade> {
    grade.labs.iter().flat_map(|lab| &lab.scenarios)
}

/// Whether any scenario was run.
pub(crate) fn was_run(grade: &Grade) -> bool {
    scenarios(grade).any(|scenario| Verdict::of(scenario) != Verdict::NotRun)
}

/// Describes how many seeds passed.
pub(crate) fn seeds(scenario: &ScenarioGrade) -> String {
    let all = scenario.seeds();
    let plural = if all == 1 { "" } else { "s" };
    match (Verdict::of(scenario), scenario.not_run) {
        (Verdict::NotRun, _) => "not run".to_string(),
        (_, 0) => format!("{} of {all} seed{plural} passed", scenario.passed),
        (_, skipped) => format!("{} of {all} seeds passed, {skipped} skipped", scenario.passed),
    }
}

/// Returns the failing seeds to show, those with details first.
pub(crate) fn shown_failures(scenario: &ScenarioGrade) -> impl Iterator<Item = &RunFailure> {
    let (with, without): (Vec<_>, Vec<_>) =
        scenario.failures.iter().partition(|failure| failure.facts.is_some());
    with.into_iter().chain(without).take(SHOWN)
}

/// Returns `… and 12 more` if not all failing seeds are shown.
pub(crate) fn more(scenario: &ScenarioGrade) -> Option<String> {
    let rest = scenario.failures.len().checked_sub(SHOWN).filter(|rest| *rest > 0)?;
    Some(format!("… and {rest} more"))
}

/// Returns the scenarios whose runs all reach code that isn't written yet.
pub(crate) fn unwritten(grade: &Grade) -> Vec<&ScenarioGrade> {
    scenarios(grade).filter(|scenario| scenario.is_unwritten()).collect()
}

/// Counts scenarios by part: `3 scenarios (2B 1, 2C 2)`.
pub(crate) fn by_part(scenarios: &[&ScenarioGrade]) -> String {
    let parts: Vec<String> = scenarios
        .chunk_by(|a, b| a.part == b.part)
        .map(|some| format!("{} {}", some[0].part.to_uppercase(), some.len()))
        .collect();
    let plural = if scenarios.len() == 1 { "" } else { "s" };
    format!("{} scenario{plural} ({})", scenarios.len(), parts.join(", "))
}

/// Describes a scenario and its failures in plain text.
pub(crate) fn describe(scenario: &ScenarioGrade) -> String {
    let mut text = format!("{}\n{}\n", scenario.about, seeds(scenario));
    if scenario.is_unwritten() {
        let _ = writeln!(text, "\n{}", Reason::NotWritten);
        return clean(&text);
    }
    for failure in shown_failures(scenario) {
        text += &describe_failure(failure);
    }
    if let Some(more) = more(scenario) {
        let _ = writeln!(text, "\n{more}");
    }
    if let Some(command) = search_command(scenario) {
        let _ = writeln!(text, "\n{SEARCH} {command}");
    }
    clean(&text)
}

/// The words before a [`search_command`].
pub(crate) const SEARCH: &str = "Only hidden seeds fail. To find such a failure, try more seeds:";

/// Returns a command with which the student can look for a failure, if only hidden seeds fail.
pub(crate) fn search_command(scenario: &ScenarioGrade) -> Option<String> {
    let ScenarioGrade { name, failures, .. } = scenario;
    if failures.is_empty() || failures.iter().any(|it| it.seed.visible().is_some()) {
        return None;
    }
    Some(format!("cargo run -- run {name} --graded --seeds 200"))
}

/// Returns the paragraphs about a whole submission. Without a `score`, they have no points.
pub(crate) fn overview(grade: &Grade, score: Option<&Score>) -> Vec<String> {
    let mut paragraphs = Vec::new();
    if let Some(stopped) = &grade.stopped {
        paragraphs.push(format!("{}:\n{}", stopped.at, stopped.why.join("\n")));
    }
    if let Some(score) = score {
        for lab in &grade.labs {
            let (title, credit) = (lab.lab.title(), points(lab.credit()));
            paragraphs.push(format!("lab {title}: {credit} of {}", of_points(lab.points())));
        }
        paragraphs.extend(score.explanation());
    }
    paragraphs.extend_from_slice(&grade.remarks);
    let unwritten = unwritten(grade);
    if let Some(first) = unwritten.first() {
        let facts = shown_failures(first).find_map(|failure| failure.facts.as_ref());
        let facts = facts.map_or_default(|it| format!("\n{}: {}", first.name, it.text));
        paragraphs.push(format!("not written yet: {}{facts}", by_part(&unwritten)));
    }
    paragraphs
}

/// Returns the points and the failures of a submission as plain text.
pub(crate) fn report(grade: &Grade, score: &Score) -> String {
    let (credit, of) = (points(score.credit()), short(score.points()));
    let mut paragraphs = vec![format!("{}: {credit} of {of} points", grade.submission)];
    paragraphs.extend(overview(grade, Some(score)));
    for scenario in scenarios(grade) {
        if Verdict::of(scenario) == Verdict::Failed && !scenario.is_unwritten() {
            paragraphs.push(format!("{}: {}", scenario.name, describe(scenario).trim_end()));
        }
    }
    paragraphs.push(scoring(grade, score));
    clean(&paragraphs.join("\n\n")) + "\n"
}

/// Describes a failed run in plain text.
pub(crate) fn describe_failure(failure: &RunFailure) -> String {
    let mut text = format!("\n{}: {}\n", failure.seed, failure.reason);
    let Some(facts) = &failure.facts else { return text };
    for line in facts.text.lines() {
        let _ = writeln!(text, "  {line}");
    }
    if !facts.replay.is_empty() {
        let _ = writeln!(text, "  replay: {}", facts.replay);
    }
    if !facts.output.is_empty() {
        text += "  output:\n";
    }
    for line in facts.output.lines() {
        let _ = writeln!(text, "    {line}");
    }
    text
}

/// Explains how points are counted.
pub(crate) fn scoring(grade: &Grade, score: &Score) -> String {
    let Grade { visible, hidden, .. } = grade;
    let only = grade.parts.titles().map(|it| format!("Only these parts are graded: {it}. "));
    let only = only.unwrap_or_default();
    let public = match visible {
        0 => "0 public seeds".to_string(),
        1 => "1 public seed (0)".to_string(),
        _ => format!("{visible} public seeds (0 to {})", visible - 1),
    };
    let plural = if *hidden == 1 { "" } else { "s" };
    let mut text = format!(
        "{only}Each scenario is run on {public} and {hidden} hidden seed{plural}. Each seed has an equal share of the \
         points, and a failing seed costs several shares: at × 5, all points are lost when a fifth of the seeds fail; \
         at × 2, when half of them fail. Points are rounded down to hundredths. Seeds are skipped, and count as \
         failed, when no points are left to win or runs take too long."
    );
    if let Some(percent) = score.safety_cap {
        let _ = write!(
            text,
            " A lab that violates safety on any seed gets at most {percent}% of its points. A \
             timeout never counts as a violation."
        );
        if scenarios(grade).any(|it| it.points == 0) {
            text += " Scenarios without points count only for this cap.";
        }
    }
    if *hidden > 0 {
        text += " For hidden seeds, only the reason of a failure is shown.";
    }
    text
}
