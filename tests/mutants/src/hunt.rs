//! Looks for a run that fails with a bug and passes without it.

use crate::AnyError;
use crate::bug::{Bug, level};
use crate::run::{Outcome, Runs, Subject, catalogue};
use crate::tree::{PackageTests, TEST_LIMITS, Tree};
use process::child::{End, Limits, communicate, limited};
use scenarios::fuzz::{self, System};
use scenarios::store::suites::groups;
use scenarios::suites::kvsrv;
use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

/// What to run for each bug.
#[derive(Debug)]
pub(crate) struct Hunt {
    /// How many seeds each scenario runs with.
    pub seeds: u64,
    /// Whether to run scenarios, and the `#[test]`s that the bug's file names.
    pub scenarios: bool,
    /// The CPU time for random cases, or `None` to run no random cases.
    pub fuzz_time: Option<Duration>,
    /// Whether to run all tests of the package that the bug changes.
    pub package_tests: bool,
}

/// The result for a bug.
#[derive(Debug, Default)]
pub(crate) struct Examined {
    /// The compiler's errors, if the patched code doesn't compile.
    pub build_errors: Option<String>,
    /// What scenarios and directed tests found, if they ran.
    pub scenarios: Option<Finding>,
    /// What random cases found, if they ran.
    pub fuzz: Option<Finding>,
    /// How the tests of the package ended, if they ran.
    pub package_tests: Option<PackageTests>,
}

impl Examined {
    fn not_built(errors: String) -> Self {
        Self { build_errors: Some(errors), ..Self::default() }
    }
}

/// What one kind of search found: scenarios and directed tests, or random cases.
#[derive(Debug, Default)]
pub(crate) struct Finding {
    /// The first expected failure, or else the first unexpected one. `None` if nothing failed.
    pub caught: Option<Catch>,
    /// The CPU time of all runs.
    pub cpu: Duration,
    /// Remarks for the user, for example about runs that timed out.
    pub notes: Vec<String>,
}

/// A failure that the bug causes: without the bug, the same run passes.
#[derive(Debug)]
pub(crate) struct Catch {
    /// What failed: a scenario, a test, or a random case such as `fuzz raft`.
    pub by: String,
    /// The seed of the run that failed, or `None` for a test.
    pub seed: Option<u64>,
    /// The property that failed.
    pub property: String,
    /// The details of the failure.
    pub facts: String,
    /// Whether the bug's file expects this property to fail.
    pub is_expected: bool,
    /// The CPU time of all runs up to and including the one that failed. `None` for a test, whose
    /// time isn't measured.
    pub cpu: Option<Duration>,
}

impl Catch {
    fn by_test(name: &str, is_expected: bool) -> Self {
        let (by, property) = (name.to_string(), "directed test".to_string());
        Self { by, seed: None, property, facts: String::new(), is_expected, cpu: None }
    }
}

impl Finding {
    /// Whether an expected failure was found.
    pub(crate) fn is_expected(&self) -> bool {
        self.caught.as_ref().is_some_and(|caught| caught.is_expected)
    }

    /// Records a failure if the same run passes without the bug. An expected failure replaces an unexpected
    /// one.
    fn consider(&mut self, bug: &Bug, subject: &Subject, seed: u64, failure: (String, String)) {
        let (property, facts) = failure;
        let is_expected = bug.expects.contains(&property);
        if self.is_expected() || (self.caught.is_some() && !is_expected) {
            return;
        }
        if subject.run(seed, bug.needs_engine()).failure.is_some() {
            self.notes.push(format!("the original fails {subject} with seed {seed} too"));
            return;
        }
        let (by, seed, cpu) = (subject.to_string(), Some(seed), Some(self.cpu));
        self.caught = Some(Catch { by, seed, property, facts, is_expected, cpu });
    }
}

/// After this many [notes](Finding::notes), no more scenarios run: most notes report a timeout, and
/// each timeout takes long.
const MAX_NOTES: usize = 3;

impl Hunt {
    /// Checks that the tests which the bugs name pass without them.
    pub(crate) fn check_tests(&self, bugs: &[Bug], tree: &Tree) -> Result<(), AnyError> {
        if !self.scenarios {
            return Ok(());
        }
        let mut failed = Vec::new();
        for test in bugs.iter().flat_map(|bug| &bug.tests).collect::<BTreeSet<_>>() {
            match tree.run_test(test)? {
                PackageTests::Pass => {}
                PackageTests::Fail(name) => failed.push(name),
                PackageTests::NotBuilt(errors) => return Err(errors.into()),
            }
        }
        if failed.is_empty() {
            return Ok(());
        }
        Err(format!("these tests already fail without a bug: {}", failed.join(", ")).into())
    }

    /// Plants a bug, tries to catch it, and removes it.
    pub(crate) fn examine(&self, bug: &Bug, tree: &Tree) -> Result<Examined, AnyError> {
        tree.plant(&bug.path)?;
        let examined = self.examine_planted(bug, tree);
        tree.restore(&bug.path)?;
        examined
    }

    fn examine_planted(&self, bug: &Bug, tree: &Tree) -> Result<Examined, AnyError> {
        if bug.needs_tests() {
            return self.run_tests(bug, tree);
        }
        let program = match tree.build()? {
            Ok(program) => program,
            Err(errors) => return Ok(Examined::not_built(errors)),
        };
        let mut scenarios = None;
        if self.scenarios {
            match self.run_scenarios(bug, tree, &program)? {
                Ok(finding) => scenarios = Some(finding),
                Err(errors) => return Ok(Examined::not_built(errors)),
            }
        }
        let fuzz = self.fuzz_time.map(|time| self.fuzz(bug, &program, time)).transpose()?;
        let package_tests = self
            .package_tests
            .then(|| tree.test_packages(&bug.tested_packages(), &[], TEST_LIMITS))
            .transpose()?;
        Ok(Examined { build_errors: None, scenarios, fuzz, package_tests })
    }

    /// Runs the scenarios and tests that the bug's file names, then all other scenarios that reach
    /// the changed code. Stops at the first expected failure, or at the compiler's errors.
    fn run_scenarios(
        &self,
        bug: &Bug,
        tree: &Tree,
        program: &Path,
    ) -> Result<Result<Finding, String>, AnyError> {
        let mut finding = Finding::default();
        let mut scenario = |subject: &Subject, until: &[String]| {
            let (subjects, until) = (vec![subject.clone()], until.to_vec());
            let (on_engine, count) = (bug.needs_engine(), self.seeds as usize);
            let runs = Runs { subjects, on_engine, count, cpu: Duration::MAX, until };
            run(bug, program, &runs, self.limits(), &mut finding)?;
            Ok::<_, AnyError>(finding.is_expected() || finding.notes.len() >= MAX_NOTES)
        };
        for subject in &bug.scenarios {
            if scenario(subject, &bug.expects)? {
                return Ok(Ok(finding));
            }
        }
        match run_directed_tests(bug, tree)? {
            PackageTests::Pass => {}
            PackageTests::Fail(name) => {
                finding.caught = Some(Catch::by_test(&name, true));
                return Ok(Ok(finding));
            }
            PackageTests::NotBuilt(errors) => return Ok(Err(errors)),
        }
        for subject in other_scenarios(bug) {
            // Any failure ends the scenario, even an unexpected one: more seeds would rarely cause
            // an expected failure.
            if scenario(&subject, &[])? {
                break;
            }
        }
        Ok(Ok(finding))
    }

    /// Runs the tests that the bug's file names, and if they pass, all others of the package. Reports the first that
    /// fails.
    fn run_tests(&self, bug: &Bug, tree: &Tree) -> Result<Examined, AnyError> {
        if !self.scenarios {
            return Ok(Examined::default());
        }
        let run = |tests| tree.test_packages(&bug.tested_packages(), tests, TEST_LIMITS);
        match run_directed_tests(bug, tree)? {
            PackageTests::Pass => {}
            PackageTests::Fail(name) => {
                let caught = Some(Catch::by_test(&name, true));
                let scenarios = Some(Finding { caught, ..Finding::default() });
                let package_tests = self.package_tests.then(|| run(&[])).transpose()?;
                return Ok(Examined { scenarios, package_tests, ..Examined::default() });
            }
            PackageTests::NotBuilt(errors) => return Ok(Examined::not_built(errors)),
        }
        if bug.is_for_named_tests() && !self.package_tests {
            return Ok(Examined { scenarios: Some(Finding::default()), ..Examined::default() });
        }
        let mut tests = run(&bug.expects)?;
        if tests == PackageTests::Pass || self.package_tests {
            tests = run(&[])?;
        }
        let caught = match &tests {
            PackageTests::Pass => None,
            PackageTests::Fail(test) => Some(Catch::by_test(test, bug.expects.contains(test))),
            PackageTests::NotBuilt(errors) => return Ok(Examined::not_built(errors.clone())),
        };
        let scenarios = Some(Finding { caught, ..Finding::default() });
        let package_tests = self.package_tests.then_some(tests);
        Ok(Examined { scenarios, package_tests, ..Examined::default() })
    }

    /// Runs random cases of everything that contains the changed code.
    fn fuzz(&self, bug: &Bug, program: &Path, cpu: Duration) -> Result<Finding, AnyError> {
        let mut finding = Finding::default();
        let on_engine = bug.needs_engine();
        let labs = if on_engine { &[System::Kv] } else { &System::ALL[lowest(bug)..] };
        let mut subjects: Vec<_> =
            labs.iter().map(|it| Subject::Fuzz(fuzz::Subject::Lab(*it))).collect();
        if reaches_server(bug) {
            subjects.extend([fuzz::Subject::Server, fuzz::Subject::Groups].map(Subject::Fuzz));
        }
        if let Some(only) = bug.fuzz.or(bug.only_groups.then_some(fuzz::Subject::Groups)) {
            subjects = vec![Subject::Fuzz(only)];
        }
        if is_in_kvsrv(bug) {
            subjects.extend(fuzz::Topic::all().map(|it| Subject::Fuzz(fuzz::Subject::Kvsrv(it))));
        }
        let runs = Runs { subjects, on_engine, count: usize::MAX, cpu, until: bug.expects.clone() };
        let limits = Limits {
            cpu: cpu + Duration::from_secs(20),
            real: 5 * cpu + Duration::from_secs(100),
            ..self.limits()
        };
        run(bug, program, &runs, limits, &mut finding)?;
        Ok(finding)
    }

    /// Returns limits that are many times higher than what a scenario needs.
    fn limits(&self) -> Limits {
        let cpu = Duration::from_secs(40.max(2 * self.seeds));
        Limits { cpu, real: 5 * cpu, memory: 4 << 30 }
    }
}

/// Runs the tests that the bug's file names with their packages, until one doesn't pass.
fn run_directed_tests(bug: &Bug, tree: &Tree) -> Result<PackageTests, AnyError> {
    for test in &bug.tests {
        let result = tree.run_test(test)?;
        if result != PackageTests::Pass {
            return Ok(result);
        }
    }
    Ok(PackageTests::Pass)
}

/// Returns the scenarios that reach the changed code, without those that the bug's file names.
fn other_scenarios(bug: &Bug) -> Vec<Subject> {
    let mut subjects = Vec::new();
    let first_lab = ["2", "3", "4", "4", "4"][lowest(bug)];
    let with_groups: Vec<_> = groups::scenarios().iter().map(|it| it.scenario.name).collect();
    for read_index in [false, true] {
        for case in catalogue(bug.needs_engine()).cases() {
            let part = case.scenario.part;
            let subject = Subject::Scenario(case.name().to_string(), read_index);
            let is_relevant = match part {
                _ if kvsrv::has_part(part) => is_in_kvsrv(bug) && !read_index,
                _ if is_in_kvsrv(bug) => false,
                _ if with_groups.contains(&case.name()) => reaches_server(bug) && !read_index,
                _ if bug.only_groups => false,
                // The real server always uses ReadIndex.
                "server" => reaches_server(bug) && !read_index,
                // Lab 2 has no reads.
                _ => part >= first_lab && (part >= "3" || !read_index),
            };
            if is_relevant && !bug.scenarios.contains(&subject) {
                subjects.push(subject);
            }
        }
    }
    subjects
}

/// Returns whether the bug is in the labs of `kvsrv`. No other code contains them, and they add nothing to the tests of Raft.
fn is_in_kvsrv(bug: &Bug) -> bool {
    bug.package == "kvsrv"
}

/// Returns whether the real server contains the changed code. It has Raft, the engine, the store,
/// and lab 3's clerk and sessions.
fn reaches_server(bug: &Bug) -> bool {
    lowest(bug) <= 1 && !bug.is_in_lab_server()
}

/// Returns the lowest [layer](level) whose scenarios reach the changed code.
fn lowest(bug: &Bug) -> usize {
    if bug.only_reads { 1 } else { level(&bug.package) }
}

/// Starts `program`, which was built with the bug, to do the runs, and adds their failures to
/// `finding`.
fn run(
    bug: &Bug,
    program: &Path,
    runs: &Runs,
    limits: Limits,
    finding: &mut Finding,
) -> Result<(), AnyError> {
    let mut command = limited(program, limits);
    command.arg("--run").arg(serde_json::to_string(runs)?);
    let said = communicate(command, &[], limits, 1 << 28, true)?;
    let mut all = runs.all();
    for line in
        said.stdout.split_inclusive(|byte| *byte == b'\n').filter(|line| line.ends_with(b"\n"))
    {
        let outcome: Outcome = serde_json::from_slice(line)?;
        let (subject, seed) = all.next().ok_or("the program did more runs than it should")?;
        finding.cpu += outcome.cpu;
        if let Some(failure) = outcome.failure {
            finding.consider(bug, subject, seed, failure);
        }
    }
    match (said.end, all.next()) {
        (End::Exited(0), _) | (_, None) => {}
        (End::Exited(101) | End::Signaled(_), Some((subject, seed))) => {
            let facts = String::from_utf8_lossy(&said.stderr).into_owned();
            finding.consider(bug, subject, seed, ("crash".to_string(), facts));
        }
        (End::Exited(_), _) => return Err(String::from_utf8_lossy(&said.stderr).into()),
        (_, Some((subject, seed))) => {
            finding.notes.push(format!("{subject} timed out with seed {seed}"));
        }
    }
    Ok(())
}
