//! Grades one scenario: runs it on every seed, twice.

use crate::Stopwatch;
use crate::grade::{Facts, Reason, RunFailure, ScenarioGrade, SeedName};
use crate::judge_process::JudgeProcess;
use crate::safety;
use crate::seeds::Seeds;
use judge::protocol::{Response, Task};
use labrpc::first_difference;
use scenarios::catalogue::base_of;
use scenarios::internal::tell_decided;
use scenarios::points;
use scenarios::suites::Scenario;
use std::fmt::Write;
use std::io;

/// After this many timeouts, the remaining seeds of a scenario are skipped, because they would take hours.
const MAX_TIMEOUTS: usize = 2;

/// How many traced runs to make to find where two runs with the same seed differ.
const TRACED_RUNS: usize = 10;

/// How many equal records are shown before a difference.
const CONTEXT: usize = 5;

/// Records are cut after this many characters.
const MAX_RECORD: usize = 1_000;

/// Begins the remarks that the teacher's summary shows too.
pub(crate) const TESTED_LESS: &str = "Tested less than planned: ";

/// Grades single scenarios of a submission.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ScenarioGrader<'a> {
    /// Makes the runs.
    pub process: &'a JudgeProcess,
    /// The seeds.
    pub seeds: &'a Seeds,
    /// After this time, the remaining seeds are skipped.
    pub deadline: Stopwatch,
}

impl ScenarioGrader<'_> {
    /// Runs a scenario on all seeds. Skips the remaining seeds when no points are left to win or
    /// runs take too long. Calls `finished` for each seed, run or skipped. Also returns a remark on
    /// how much the passing seeds have tested, if that isn't plain.
    pub(crate) fn grade(
        &self,
        scenario: &Scenario,
        finished: &dyn Fn(),
    ) -> io::Result<(ScenarioGrade, Option<String>)> {
        let (mut grade, mut passed) = (ungraded(scenario), Vec::new());
        let points = points::of(scenario.name);
        for (name, seed) in self.seeds.iter() {
            let most_passed = self.seeds.count() - grade.failures.len() as u64;
            let is_lost = points.is_some_and(|it| it.credit(most_passed, self.seeds.count()) == 0);
            let is_late = Stopwatch::now() > self.deadline;
            if is_lost || is_late || grade.timeouts() >= MAX_TIMEOUTS {
                grade.not_run += 1;
            } else {
                let is_explained =
                    grade.failures.iter().any(|it| it.reason == Reason::NotDeterministic);
                match self.run_twice(scenario.name, name, seed, !is_explained)? {
                    Ok(response) => passed.push(response),
                    Err(failure) => grade.failures.push(failure),
                }
            }
            finished();
        }
        grade.passed = passed.len() as u64;
        Ok((grade, tell_extent(scenario.name, &passed)))
    }

    /// Runs a scenario twice on the same seed. With `explain`, looks for the first difference if the runs differ.
    /// Returns the response if both runs pass.
    fn run_twice(
        &self,
        scenario: &str,
        name: SeedName,
        seed: u64,
        explain: bool,
    ) -> io::Result<Result<Response, RunFailure>> {
        let first = self.process.run(scenario, seed, Task::Verdict)?;
        let (reason, text) = match &first.response {
            Err(reason) => {
                let is_endless = matches!(reason, Reason::Time | Reason::Deadlock);
                let hint = "run the command below: after 20 s it names the call that hangs";
                (reason.clone(), if is_endless { hint.to_string() } else { String::new() })
            }
            Ok(response) => {
                let second = self.process.run(scenario, seed, Task::Verdict)?.response;
                let failure = response.failure.as_ref();
                let is_unsafe = failure.is_some_and(|(name, _)| safety::is_property(name));
                if second.as_ref() != Ok(response) && !is_unsafe {
                    let text = if explain {
                        self.explain(scenario, seed, response, &second)?
                    } else {
                        String::new()
                    };
                    (Reason::NotDeterministic, text)
                } else if let Some((property, text)) = &response.failure {
                    (Reason::of_property(property), text.clone())
                } else {
                    return Ok(Ok(response.clone()));
                }
            }
        };
        let reason = if name.visible().is_some() { reason } else { reason.without_details() };
        let replay = replay_command(scenario, seed, &reason);
        let facts = Facts { text, output: first.printed, replay, picture: None };
        Ok(Err(RunFailure { seed: name, reason, facts: Some(facts) }))
    }

    /// Describes where two runs on the same seed differ. To find the difference, makes more runs with traces.
    fn explain(
        &self,
        scenario: &str,
        seed: u64,
        first: &Response,
        second: &Result<Response, Reason>,
    ) -> io::Result<String> {
        let second = match second {
            Ok(second) => second,
            Err(reason) => return Ok(format!("only the second run failed: {reason}")),
        };
        let trace = || {
            let response = self.process.run(scenario, seed, Task::Trace)?.response;
            io::Result::Ok(response.map_or_else(|it| format!("(no trace: {it})"), |it| it.text))
        };
        let one = trace()?;
        for _ in 1..TRACED_RUNS {
            if let Some(text) = difference(&one, &trace()?) {
                return Ok(text);
            }
        }
        Ok(format!("{}; {TRACED_RUNS} more runs with traces were equal", outcomes(first, second)))
    }
}

/// Says how many runs an adversary has decided, or how many seeds of a script have no verdict.
fn tell_extent(scenario: &str, passed: &[Response]) -> Option<String> {
    let runs = passed.iter().filter_map(|it| it.runs);
    let (decided, planned) = runs.fold((0, 0), |sum, it| (sum.0 + it.0, sum.1 + it.1));
    if planned > 0 {
        let start = if decided < planned { TESTED_LESS } else { "" };
        return Some(format!("{start}{}.", tell_decided(scenario, decided, planned)));
    }
    let skipped: Vec<&String> = passed.iter().filter_map(|it| it.skipped.as_ref()).collect();
    let (reason, count, all) = (skipped.first()?, skipped.len(), passed.len());
    Some(format!("{TESTED_LESS}{scenario} skipped {count} of its {all} passing seeds: {reason}."))
}

/// Describes the first difference between two traces. Returns `None` if they are equal.
fn difference(one: &str, other: &str) -> Option<String> {
    let found = first_difference(one.lines(), other.lines())?;
    let shown = |line: &str| line.chars().take(MAX_RECORD).collect::<String>();
    let mut text = format!("two runs on this seed differ after {} equal events:\n", found.common);
    let start = found.common.saturating_sub(CONTEXT);
    for line in one.lines().take(found.common).skip(start) {
        let _ = writeln!(text, "  {}", shown(line));
    }
    let _ = writeln!(text, "- {}", shown(found.left.unwrap_or("(end)")));
    let _ = write!(text, "+ {}", shown(found.right.unwrap_or("(end)")));
    Some(text)
}

/// Describes how the results of two runs differ.
fn outcomes(first: &Response, second: &Response) -> String {
    let outcome = |it: &Response| it.failure.as_ref().map_or("passed".into(), |it| it.1.clone());
    let (one, other) = (first.digest.0, second.digest.0);
    if one == other {
        format!("first run: {}; second run: {}", outcome(first), outcome(second))
    } else {
        format!("the runs have the fingerprints {one:016x} and {other:016x}")
    }
}

/// Returns the command that shows a failure again. It uses the build of the student's tests.
fn replay_command(scenario: &str, seed: u64, reason: &Reason) -> String {
    if *reason == Reason::NotDeterministic {
        format!("cargo run -- determinism {scenario} --seed {seed}")
    } else {
        format!("cargo run -- replay {scenario} --seed {seed} --graded")
    }
}

/// Returns the grade of a scenario before its first run.
pub(crate) fn ungraded(scenario: &Scenario) -> ScenarioGrade {
    let points = points::of(scenario.name);
    ScenarioGrade {
        name: scenario.name.to_string(),
        part: base_of(scenario.part).to_string(),
        about: scenario.about.to_string(),
        points: points.map_or_default(|it| it.points),
        cost: points.map_or_default(|it| it.cost),
        passed: 0,
        not_run: 0,
        failures: Vec::new(),
        lost_to_cap: 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_replay_command_depends_on_the_reason() {
        let command = |reason| replay_command("re_election_2a", 3, &reason);
        let replay = "cargo run -- replay re_election_2a --seed 3 --graded";
        assert_eq!(command(Reason::Panic), replay);
        let determinism = "cargo run -- determinism re_election_2a --seed 3";
        assert_eq!(command(Reason::NotDeterministic), determinism);
    }

    #[test]
    fn a_remark_says_how_much_the_passing_seeds_have_tested() {
        let seed = |runs, skipped: Option<&str>| Response {
            runs,
            skipped: skipped.map(str::to_string),
            ..Response::default()
        };
        let tell = |seeds: &[Response]| tell_extent("it", seeds).unwrap_or_default();
        let [whole, part] = [140, 28].map(|decided| seed(Some((decided, 140)), None));
        assert_eq!(tell(&[seed(None, None)]), "");
        assert_eq!(
            tell(std::slice::from_ref(&whole)),
            "it decided 140 of the 140 runs of its passing seeds."
        );
        assert!(
            tell(&[whole, part])
                .starts_with("Tested less than planned: it decided 168 of the 280 ")
        );
        assert!(
            tell(&[seed(None, None), seed(None, Some("why"))])
                .ends_with("1 of its 2 passing seeds: why.")
        );
    }

    #[test]
    fn the_first_difference_has_context() {
        assert_eq!(difference("a\nb", "a\nb"), None);
        let text = difference("1\n2\n3\n4\n5\n6\nx", "1\n2\n3\n4\n5\n6").unwrap();
        let expected = "two runs on this seed differ after 6 equal events:\n  2\n  3\n  4\n  5\n  6\n- x\n+ (end)";
        assert_eq!(text, expected);
    }

    #[test]
    fn outcomes_differ_in_fingerprint_or_failure() {
        let response = |digest, text: &str| {
            let failure = Some(("get".to_string(), text.to_string()));
            Response { digest: (digest, 0, 0), failure, ..Response::default() }
        };
        assert_eq!(
            outcomes(&response(1, "a"), &response(2, "a")),
            "the runs have the fingerprints 0000000000000001 and 0000000000000002"
        );
        let passed = Response { failure: None, ..response(1, "") };
        assert_eq!(
            outcomes(&response(1, "a at 0x7f"), &passed),
            "first run: a at 0x7f; second run: passed"
        );
    }
}
