//! Grades one submission.

use crate::Stopwatch;
use crate::grade::{Grade, LabGrade, Reason, ScenarioGrade, Stage, Stopped};
use crate::judge_process::JudgeProcess;
use crate::lab::Lab;
use crate::parts::Parts;
use crate::private;
use crate::rules::{Allow, Rules};
use crate::sandboxed_build::{BuildError, COMPILE_TIME, SandboxedBuild};
use crate::scenario_grader::{ScenarioGrader, ungraded};
use crate::shared_state;
use crate::submission::Submission;
use judge::protocol::Task;
use process::workers::in_order;
use scenarios::catalogue::{base_of, is_adversary};
use scenarios::internal::scenarios_of_labs;
use scenarios::points;
use scenarios::suites::Scenario;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

/// How many scenarios of a lab are run first. If all their runs time out, the lab's other scenarios are skipped.
const FIRST: usize = 4;

/// At most this many failed runs of a lab are drawn as a timeline.
const MAX_PICTURES: usize = 8;

/// Grades one submission.
pub(crate) struct SubmissionGrader<'a> {
    pub build: &'a SandboxedBuild,
    pub rules: &'a Rules,
    pub submission: &'a Submission,
    pub name: &'a str,
    pub jobs: usize,
    pub progress: &'a (dyn Fn(Step) + Sync),
}

/// A step of grading, for a progress bar.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Step {
    Compiling(Lab),
    Running(u64),
    Finished,
}

impl SubmissionGrader<'_> {
    /// Grades the submission. Writes timelines of failed runs into `folder`. The grade has the
    /// details of runs on hidden seeds, which students must not get.
    ///
    /// # Errors
    /// If something fails that isn't the submission's fault.
    pub(crate) fn grade(&self, folder: &Path) -> io::Result<Grade> {
        let mut grade = ungraded_submission(self.rules, &self.submission.name);
        grade.remarks.clone_from(&self.submission.remarks);
        let labs = self.submission.crates.iter().filter(|it| !it.is_skeleton).map(|it| it.lab);
        let labs: Vec<Lab> = labs.filter(|lab| self.rules.parts.include(*lab)).collect();
        if labs.is_empty() {
            let parts = self.rules.parts.titles().unwrap_or_default();
            let why = vec![format!("it contains none of the graded parts, {parts}")];
            return Ok(Grade { stopped: Some(Stopped { at: Stage::Reading, why }), ..grade });
        }
        if !self.rules.allow(Allow::Statics) {
            let why = shared_state::find(self.submission);
            if !why.is_empty() {
                grade.stopped = Some(Stopped { at: Stage::Inspection, why });
                grade.labs = labs.into_iter().map(|lab| skipped_lab(self.rules, lab)).collect();
                return Ok(grade);
            }
        }
        let mut errors = Vec::new();
        let deadline = Stopwatch::now() + self.rules.budget;
        let mut compile_time = COMPILE_TIME;
        for lab in labs {
            (self.progress)(Step::Compiling(lab));
            let name = format!("{}-{}", self.name, lab.package());
            let began = Stopwatch::now();
            let result = self.build.build(self.submission, lab, &name, compile_time);
            compile_time = compile_time.saturating_sub(began.elapsed());
            grade.labs.push(match result {
                Ok(program) => self.run_lab(lab, program, deadline, folder, &mut grade.remarks)?,
                Err(BuildError::Submission(why)) => {
                    errors.extend(why);
                    skipped_lab(self.rules, lab)
                }
                Err(BuildError::Internal(error)) => return Err(error),
            });
        }
        if !errors.is_empty() {
            grade.stopped = Some(Stopped { at: Stage::Compilation, why: errors });
        }
        grade.remarks.extend(self.remarks(&grade.labs, Stopwatch::now() > deadline));
        Ok(grade)
    }

    fn run_lab(
        &self,
        lab: Lab,
        program: PathBuf,
        deadline: Stopwatch,
        folder: &Path,
        remarks: &mut Vec<String>,
    ) -> io::Result<LabGrade> {
        let process = JudgeProcess {
            program,
            folder: self.build.empty_folder(),
            limits: self.rules.limits,
            threads: self.rules.allow(Allow::Threads),
        };
        let grader = ScenarioGrader { process: &process, seeds: &self.rules.seeds, deadline };
        let all = scenarios(lab, &self.rules.parts);
        (self.progress)(Step::Running(all.len() as u64 * self.rules.seeds.count()));
        let (first, others) = all.split_at(FIRST.min(all.len()));
        let mut grades = self.run(&grader, first, remarks)?;
        if grades.iter().all(ScenarioGrade::only_timeouts) {
            grades.extend(others.iter().map(|it| skipped(self.rules, it)));
        } else {
            grades.extend(self.run(&grader, others, remarks)?);
        }
        remove_unselected_points(&mut grades, &self.rules.parts);
        draw_failures(&process, &mut grades, folder)?;
        fs::remove_file(&process.program)?;
        Ok(LabGrade { lab, scenarios: grades })
    }

    /// Runs scenarios in parallel. Returns their grades in order, and adds their remarks.
    fn run(
        &self,
        grader: &ScenarioGrader<'_>,
        scenarios: &[Scenario],
        remarks: &mut Vec<String>,
    ) -> io::Result<Vec<ScenarioGrade>> {
        let mut grades = Vec::new();
        let finished = || (self.progress)(Step::Finished);
        let work = |at: usize| grader.grade(&scenarios[at], &finished);
        in_order(self.jobs, scenarios.len(), work, |_, result| {
            let (grade, remark) = result?;
            grades.push(grade);
            remarks.extend(remark);
            io::Result::Ok(())
        })?;
        Ok(grades)
    }

    fn remarks(&self, labs: &[LabGrade], is_late: bool) -> Vec<String> {
        let mut remarks = Vec::new();
        for lab in labs {
            let has_more = lab.scenarios.len() > FIRST;
            if has_more && lab.scenarios.iter().take(FIRST).all(ScenarioGrade::only_timeouts) {
                remarks.push(format!(
                    "Lab {}: every run of the first {FIRST} scenarios reached the time limit, so the \
                     others were skipped.",
                    lab.lab.title()
                ));
            }
        }
        if is_late {
            let minutes = self.rules.budget.as_secs() / 60;
            remarks.push(format!(
                "The time for this submission was over after {minutes} minutes. The remaining runs were \
                 skipped."
            ));
        }
        let mut failures = labs.iter().flat_map(|lab| &lab.scenarios).flat_map(|it| &it.failures);
        if failures.any(|it| it.reason == Reason::NotDeterministic) {
            remarks.push(
                "Two runs on the same seed differ. Usual causes are the order of a HashMap or HashSet (use a \
                 BTreeMap or BTreeSet) and the system's clock (use `cx.now`)."
                    .to_string(),
            );
        }
        remarks
    }
}

/// For up to [`MAX_PICTURES`] scenarios, draws a timeline of the first failed run on a public seed. Adds
/// its story or its backtrace to the description. If that run hangs, the verdict stays.
fn draw_failures(
    process: &JudgeProcess,
    grades: &mut [ScenarioGrade],
    folder: &Path,
) -> io::Result<()> {
    let drawn = grades.iter_mut().filter_map(|ScenarioGrade { name, failures, .. }| {
        let first = failures.iter_mut().find_map(|failure| {
            let (Reason::Property(_) | Reason::Panic) = failure.reason else { return None };
            Some((&failure.reason, failure.facts.as_mut()?, failure.seed.visible()?))
        });
        Some((name, first?))
    });
    for (name, (reason, facts, seed)) in drawn.take(MAX_PICTURES) {
        let task = Task::Page { replay: facts.replay.clone() };
        let Ok(response) = process.run(name, seed, task)?.response else { continue };
        // To draw a run, more of the submission's code is called. If that code fails, the page shows another failure.
        let Some((property, text)) = response.failure else { continue };
        let is_same_panic = text == facts.text || is_adversary(name);
        if Reason::of_property(&property) != *reason || *reason == Reason::Panic && !is_same_panic {
            continue;
        }
        facts.text = text;
        // Omits calls in the generated program that runs the submission.
        let calls = response.backtrace.into_iter().filter(|it| !it.starts_with("judge-"));
        let calls: Vec<String> = calls.collect();
        if !calls.is_empty() {
            facts.text += "\nBacktrace, innermost call first:\n";
            facts.text += &calls.join("\n");
        }
        let file = format!("pictures/{name}-{seed}.html");
        private::create_folder(&folder.join("pictures"))?;
        private::write(&folder.join(&file), response.text)?;
        facts.picture = Some(file);
    }
    Ok(())
}

/// Returns the grade of a submission that can't be read.
pub(crate) fn unreadable(rules: &Rules, name: &str, why: Vec<String>) -> Grade {
    let stopped = Some(Stopped { at: Stage::Reading, why });
    Grade { stopped, ..ungraded_submission(rules, name) }
}

fn ungraded_submission(rules: &Rules, name: &str) -> Grade {
    Grade {
        submission: name.to_string(),
        visible: rules.seeds.visible(),
        hidden: rules.seeds.hidden(),
        parts: rules.parts.clone(),
        stopped: None,
        remarks: Vec::new(),
        labs: Vec::new(),
    }
}

fn skipped(rules: &Rules, scenario: &Scenario) -> ScenarioGrade {
    ScenarioGrade { not_run: rules.seeds.count(), ..ungraded(scenario) }
}

/// Returns the grade of a lab that isn't run.
pub(crate) fn skipped_lab(rules: &Rules, lab: Lab) -> LabGrade {
    let scenarios = scenarios(lab, &rules.parts);
    let mut scenarios: Vec<_> = scenarios.iter().map(|it| skipped(rules, it)).collect();
    remove_unselected_points(&mut scenarios, &rules.parts);
    LabGrade { lab, scenarios }
}

/// Takes the points from the scenarios that run only for the safety cap.
fn remove_unselected_points(grades: &mut [ScenarioGrade], parts: &Parts) {
    for grade in grades {
        if !parts.has(&grade.part) {
            grade.points = 0;
        }
    }
}

/// Returns the scenarios of a lab that the grader runs.
fn scenarios(lab: Lab, parts: &Parts) -> Vec<Scenario> {
    let is_graded = |scenario: &Scenario| {
        let (name, part) = (scenario.name, base_of(scenario.part));
        lab.has(part) && parts.is_run(part) && points::of(name).is_some()
    };
    scenarios_of_labs().into_iter().filter(is_graded).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::seeds::Seeds;
    use process::child::Limits;
    use std::time::Duration;

    /// Returns the parts of a lab that the grader runs, with their points.
    fn points_of(lab: Lab, names: &[&str]) -> String {
        let rules = Rules {
            seeds: Seeds::new(1, Vec::new()).unwrap(),
            parts: Parts::named(names).unwrap(),
            allowed: [].into(),
            limits: Limits { cpu: Duration::ZERO, real: Duration::ZERO, memory: 0 },
            budget: Duration::ZERO,
        };
        let mut parts = Vec::new();
        for part in skipped_lab(&rules, lab).scenarios.chunk_by(|a, b| a.part == b.part) {
            let points: u32 = part.iter().map(|it| it.points).sum();
            parts.push(format!("{}={points}", part[0].part));
        }
        parts.join(" ")
    }

    #[test]
    fn a_finished_lab_meets_its_extra_part_even_if_that_has_no_points() {
        assert_eq!(points_of(Lab::Lab2, &["2a", "2b"]), "2a=15 2b=25");
        assert_eq!(points_of(Lab::Lab2, &["2c", "2d"]), "2c=20 2d=15 2x=0");
        assert_eq!(points_of(Lab::Lab2, &["2d", "2x"]), "2d=15 2x=25");
        assert_eq!(points_of(Lab::Lab3, &["3a", "3b"]), "3a=40 3b=35 3x=0");
        assert_eq!(points_of(Lab::Lab4B, &["4b"]), "4b=55 4x=0");
    }
}
