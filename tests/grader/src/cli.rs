//! The program `grader`.
//!
//! | exit status | meaning |
//! |---|---|
//! | 0 | every submission has a grade |
//! | 1 | a submission couldn't be graded, for example because the disk is full |
//! | 2 | wrong arguments, or nothing can be graded on this machine |

mod checks;

use crate::Stopwatch;
use crate::grade::AnyGrade;
use crate::lab::AnyLab;
use crate::parts::Parts;
use crate::report;
use crate::rules::{Allow, Rules};
use crate::sandboxed_build::SandboxedBuild;
use crate::saved_grades::SavedGrades;
use crate::seeds::Seeds;
use crate::submission::{AnySubmission, Selection, Source, class};
use crate::submission_grader::{AnyGrader, AnyStep, unreadable_any};
use checks::{check_kernel, check_overwriting, check_sandbox, check_secrecy};
use clap::{Parser, value_parser};
use indicatif::{ProgressBar, ProgressStyle};
use labrpc::Fingerprint;
use process::child::Limits;
use process::workers::in_order;
use std::fmt::Display;
use std::fs;
use std::io::{self, Write};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

/// The wall-clock limit of a run, as a multiple of its CPU limit. It is high because the machine may be busy.
const REAL_PER_CPU: u32 = 20;

/// Grade submissions: run students' labs in a sandbox, on public and hidden seeds
#[derive(Debug, Parser)]
#[command(name = "grader", max_term_width = 100)]
struct Arguments {
    /// Submissions: folders or archives (.zip, .tar, .tar.gz, .tgz) with a repository, a lab's folder or its `src`.
    /// Or one folder or zip with the submissions of all students
    #[arg(value_name = "PATH", required = true)]
    submissions: Vec<PathBuf>,
    /// Whether each PATH has the submissions of many students [default: if there is one PATH, and several of its entries have
    /// the same lab or are named by Moodle or Blackboard]
    #[arg(long, value_name = "yes|no", num_args = 0..=1, require_equals = true, default_missing_value = "yes")]
    #[arg(value_parser = clap::builder::BoolishValueParser::new(), hide_possible_values = true)]
    class: Option<bool>,
    /// Your own copy of the hand-out. Submissions can then use only the solutions that it gives
    #[arg(long, value_name = "DIR")]
    handout: Option<PathBuf>,
    /// File with hidden seeds, one number per line; `-` reads standard input
    #[arg(long, value_name = "FILE")]
    seeds_file: Option<PathBuf>,
    /// Number of public seeds, which are 0 to N-1
    #[arg(long, value_name = "N", default_value_t = 10)]
    visible: u64,
    /// Folder for the results
    #[arg(long, value_name = "DIR", default_value = "grades")]
    out: PathBuf,
    /// Grade only these parts, such as 2a,2b. A part that no submission has is an error, except with --class=no
    #[arg(long, value_name = "PARTS", value_delimiter = ',')]
    parts: Option<Vec<String>>,
    /// Number of threads [default: one per core]
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// Permit something that is forbidden by default; can be repeated
    #[arg(long, value_name = "WHAT", value_enum)]
    allow: Vec<Allow>,
    /// CPU time limit of a run in seconds
    #[arg(long, value_name = "S", default_value_t = 5, value_parser = value_parser!(u32).range(1..=3600))]
    cpu: u32,
    /// Memory limit of a run in megabytes
    #[arg(long, value_name = "MB", default_value_t = 1024, value_parser = value_parser!(u32).range(64..))]
    memory: u32,
    /// Time limit of a submission in minutes; after it, the remaining runs are skipped
    #[arg(long, value_name = "MIN", default_value_t = 60, value_parser = value_parser!(u32).range(1..))]
    budget: u32,
    /// Grade everything again, including submissions that already have a grade
    #[arg(long)]
    fresh: bool,
    /// Root of this repository, if it was moved since the grader was compiled
    #[arg(long, value_name = "DIR")]
    tree: Option<PathBuf>,
}

/// Runs the program.
pub fn main() -> ExitCode {
    match grade(&Arguments::parse()) {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::from(1),
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::from(2)
        }
    }
}

/// Grades all submissions. Returns whether each submission has a grade.
fn grade(arguments: &Arguments) -> Result<bool, String> {
    let sources = sources(arguments)?;
    let names = names(&sources)?;
    let rules = rules(arguments, &sources)?;
    let root = root(arguments.tree.as_deref())?;
    let selection = Selection::new(&root, rules.parts.clone())?;
    check_kernel(&rules)?;
    let cores = || thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let jobs = arguments.jobs.map_or_else(cores, usize::from);
    let build = SandboxedBuild::new(&root, &target(&root)?.join("grader"), jobs, &rules.allowed);
    let mut build = build.map_err(|error| error.to_string())?;
    if let Some(folder) = &arguments.handout {
        let missing = || format!("{} isn't a hand-out: it has no handout.toml", folder.display());
        build.restrict_to(&handout::Record::read(folder)?.ok_or_else(missing)?.course);
    }
    check_secrecy(arguments, &build)?;
    check_overwriting(arguments, &names)?;
    build_base(&build).map_err(|error| error.to_string())?;
    check_sandbox(&build, &rules)?;
    let saved = SavedGrades::open(&arguments.out, &build.base_program(), arguments.fresh);
    let saved = saved.map_err(cannot_use(&arguments.out))?;
    println!(
        "submissions: {}, public seeds: {}, hidden seeds: {}{}",
        names.len(),
        rules.seeds.visible(),
        rules.seeds.hidden(),
        rules.parts.titles().map(|it| format!(", parts: {it}")).unwrap_or_default(),
    );
    let batch = Batch {
        arguments,
        sources: &sources,
        selection: &selection,
        names: &names,
        rules: &rules,
        build: &build,
        saved: &saved,
        jobs,
    };
    let is_complete = batch.run().map_err(cannot_use(&arguments.out))?;
    println!("results: {}", arguments.out.join("summary.html").display());
    Ok(is_complete)
}

fn cannot_use<E: Display>(path: &Path) -> impl Fn(E) -> String {
    move |error| format!("can't use {}: {error}", path.display())
}

/// Compiles the code that all submissions share, and shows how far it is.
fn build_base(build: &SandboxedBuild) -> io::Result<()> {
    eprintln!("compiling the code that all submissions share; the first time, that takes minutes");
    let style = ProgressStyle::with_template("{elapsed:>4} {pos} packages are compiled");
    let bar = ProgressBar::no_length().with_style(style.expect("the template is valid"));
    let (done, wait) = mpsc::channel();
    thread::scope(|scope| {
        scope.spawn(move || done.send(build.build_base()));
        loop {
            match wait.recv_timeout(Duration::from_millis(500)) {
                Err(RecvTimeoutError::Timeout) => bar.set_position(build.base_progress() as u64),
                result => {
                    bar.finish_and_clear();
                    return result.map_err(io::Error::other)?;
                }
            }
        }
    })
}

/// Returns where the submissions are.
fn sources(Arguments { submissions, class, out, .. }: &Arguments) -> Result<Vec<Source>, String> {
    if let Some(path) = submissions.iter().find(|it| !it.exists()) {
        return Err(format!("{} doesn't exist", path.display()));
    }
    if *class == Some(true) {
        let all = submissions.iter().map(|path| class::students(path, out));
        let all = all.collect::<Result<Vec<_>, _>>()?.concat();
        return if all.is_empty() {
            Err("there is no folder or archive of a student".into())
        } else {
            Ok(all)
        };
    }
    let students = match &submissions[..] {
        [path] if class.is_none() => {
            class::students(path, out).ok().filter(|it| class::is_class(it))
        }
        _ => None,
    };
    Ok(students.unwrap_or_else(|| class::named_apart(submissions)))
}

/// Returns the names of the submissions, which are also the names of their result folders.
fn names(sources: &[Source]) -> Result<Vec<String>, String> {
    let mut names: Vec<String> = Vec::new();
    for source in sources {
        let name = folder_name(&source.name);
        if let Some(first) = names.iter().position(|it| *it == name) {
            let (one, other) = (sources[first].path.display(), source.path.display());
            return Err(format!(
                "two submissions, in {one} and {other}, have the same name, `{name}`: rename one"
            ));
        }
        names.push(name);
    }
    Ok(names)
}

/// Turns a submission's name into a valid folder name that differs from the names of the result files.
fn folder_name(name: &str) -> String {
    const MAX_LENGTH: usize = 80;
    let is_valid = |it: char| it.is_alphanumeric() || "-_.".contains(it);
    let name = name.chars().map(|it| if is_valid(it) { it } else { '_' }).take(MAX_LENGTH);
    let name: String = name.collect();
    let is_taken = ["grades.csv", "summary.html"].contains(&&*name);
    if name.starts_with(char::is_alphanumeric) && !is_taken {
        name
    } else {
        format!("submission{name}")
    }
}

fn rules(arguments: &Arguments, sources: &[Source]) -> Result<Rules, String> {
    let hidden = arguments.seeds_file.as_deref().map_or(Ok(Vec::new()), hidden_seeds)?;
    let cpu = Duration::from_secs(arguments.cpu.into());
    let memory = u64::from(arguments.memory) << 20;
    Ok(Rules {
        seeds: Seeds::new(arguments.visible, hidden)?,
        parts: parts(arguments, sources)?,
        allowed: arguments.allow.iter().copied().collect(),
        limits: Limits { cpu, real: REAL_PER_CPU * cpu, memory },
        budget: Duration::from_secs(60 * u64::from(arguments.budget)),
    })
}

/// Returns the parts to grade.
///
/// # Errors
/// If a part is unknown, or missing in all submissions that can be read.
fn parts(arguments: &Arguments, sources: &[Source]) -> Result<Parts, String> {
    let Some(names) = &arguments.parts else { return Ok(Parts::all()) };
    let parts = Parts::named(names)?;
    // One student's upload of the wrong lab isn't a mistake in the arguments.
    if arguments.class == Some(false) {
        return Ok(parts);
    }
    let mut labs: Vec<AnyLab> = Vec::new();
    for source in sources {
        let submission = AnySubmission::read_from(source, &Selection::default());
        labs.extend(submission.into_iter().flat_map(|it| it.crates).map(|it| it.lab));
        if parts.check_any(&labs).is_ok() {
            break;
        }
    }
    if !labs.is_empty() {
        parts.check_any(&labs)?;
    }
    Ok(parts)
}

fn hidden_seeds(path: &Path) -> Result<Vec<u64>, String> {
    let is_stdin = path == Path::new("-");
    let text = if is_stdin { io::read_to_string(io::stdin()) } else { fs::read_to_string(path) };
    let text = text.map_err(cannot_use(path))?;
    Seeds::parse(&text).map_err(|error| format!("{}: {error}", path.display()))
}

/// Returns the root of this repository.
fn root(given: Option<&Path>) -> Result<PathBuf, String> {
    let root = given.unwrap_or(Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../..")));
    if !["Cargo.toml", "Cargo.lock", "tests/judge"].iter().all(|it| root.join(it).exists()) {
        let root = root.display();
        return Err(format!("{root} isn't the root of this repository: set it with --tree DIR"));
    }
    root.canonicalize().map_err(cannot_use(root))
}

/// Returns cargo's target folder.
fn target(root: &Path) -> Result<PathBuf, String> {
    match std::env::var_os("CARGO_TARGET_DIR") {
        Some(folder) => std::path::absolute(&folder).map_err(cannot_use(Path::new(&folder))),
        None => Ok(root.join("target")),
    }
}

struct Batch<'a> {
    arguments: &'a Arguments,
    sources: &'a [Source],
    selection: &'a Selection,
    names: &'a [String],
    rules: &'a Rules,
    build: &'a SandboxedBuild,
    saved: &'a SavedGrades,
    jobs: usize,
}

/// A graded submission.
struct Graded {
    grade: AnyGrade,
    /// Whether the grade is from an earlier run of the grader.
    is_saved: bool,
    time: Duration,
}

impl Batch<'_> {
    /// Grades submissions in parallel and prints them in order. Returns whether each submission has a grade.
    fn run(&self) -> io::Result<bool> {
        let workers = self.jobs.min(self.names.len());
        let progress = progress_bar();
        let width = self.names.iter().map(|it| it.chars().count()).max().unwrap_or(0).max(10);
        println!("{:width$} {:>8} {:>5} {:>7}  status", "submission", "points", "of", "seconds");
        let mut grades = Vec::new();
        let work = |at| self.grade(at, self.jobs / workers, &progress);
        in_order(workers, self.names.len(), work, |at, result: io::Result<Graded>| {
            let name = &self.names[at];
            let row = match &result {
                Ok(Graded { grade, is_saved, time }) => {
                    let (points, of) = (report::points(grade.credit()), grade.points());
                    let (seconds, status) = (time.as_secs_f64(), grade.status());
                    let saved = if *is_saved { " (saved)" } else { "" };
                    format!("{name:width$} {points:>8} {of:>5} {seconds:>7.1}  {status}{saved}")
                }
                Err(error) => format!("{name:width$} NO GRADE: {error}"),
            };
            grades.extend(result.map(|it| it.grade));
            progress.suspend(|| writeln!(io::stdout(), "{row}"))
        })?;
        progress.finish_and_clear();
        report::write_any_batch(&self.arguments.out, &grades)?;
        Ok(grades.len() == self.names.len())
    }

    /// Grades one submission and writes its results, or loads the grade if it was saved by an earlier run of the
    /// grader.
    fn grade(&self, at: usize, jobs: usize, progress: &ProgressBar) -> io::Result<Graded> {
        let (began, name) = (Stopwatch::now(), &self.names[at]);
        let folder = self.arguments.out.join(name);
        let submission = AnySubmission::read_from(&self.sources[at], self.selection);
        let key = submission.as_ref().ok().map(|it| {
            let mut key = Fingerprint::default();
            key.word(self.rules.digest_any(it));
            key.bytes(self.build.withheld().join(" ").as_bytes());
            key.value()
        });
        if let Some(grade) = key.and_then(|key| self.saved.load_any(name, key)) {
            return Ok(Graded { grade, is_saved: true, time: began.elapsed() });
        }
        self.saved.remove(name)?;
        clear_results(&folder)?;
        let grade = match &submission {
            Err(why) => unreadable_any(self.rules, name, why.clone()),
            Ok(submission) => {
                let progress = |step| show(progress, name, step);
                let (build, rules) = (self.build, self.rules);
                AnyGrader { build, rules, submission, name, jobs, progress: &progress }
                    .grade(&folder)?
            }
        };
        report::write_any(&folder, &grade)?;
        if let Some(key) = key {
            self.saved.save_any(name, key, &grade)?;
        }
        Ok(Graded { grade, is_saved: false, time: began.elapsed() })
    }
}

/// Creates an empty folder for a submission's results. Deletes earlier results, and nothing else.
fn clear_results(folder: &Path) -> io::Result<()> {
    let has_results = folder.join("grade.json").is_file();
    if folder.exists() && !has_results && fs::read_dir(folder)?.next().is_some() {
        let folder = folder.display();
        return Err(io::Error::other(format!("{folder} contains other files: change --out")));
    }
    if has_results {
        fs::remove_dir_all(folder)?;
    }
    fs::create_dir_all(folder)
}

/// Returns a progress bar on standard error. The bar is hidden if standard error isn't a terminal.
fn progress_bar() -> ProgressBar {
    let template = "{elapsed:>4} [{bar:30}] {human_pos} of {human_len} seeds; {msg}";
    let style = ProgressStyle::with_template(template).expect("the template is valid");
    ProgressBar::new(0).with_style(style.progress_chars("=> "))
}

fn show(bar: &ProgressBar, name: &str, step: AnyStep) {
    match step {
        AnyStep::Compiling(lab) => bar.set_message(format!("{name}: compiling {}", lab.package())),
        AnyStep::Running(seeds) => {
            bar.inc_length(seeds);
            bar.set_message(name.to_string());
        }
        AnyStep::Finished => bar.inc(1),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folder_names_are_valid_and_free() {
        assert_eq!(folder_name("ann-lee_2.tar"), "ann-lee_2.tar");
        for name in ["..", ".", "", ".kept", "-x", "grades.csv", "summary.html", "_"] {
            let name = folder_name(name);
            assert!(name.starts_with("submission") && !name.contains('/'), "{name}");
        }
        assert_eq!(folder_name("a/b\n\u{1b}c"), "a_b__c");
        assert_eq!(folder_name(&"é".repeat(300)).chars().count(), 80);
    }

    #[test]
    fn only_results_are_deleted() {
        let folder = tempfile::tempdir().unwrap();
        let (own, other) = (folder.path().join("own"), folder.path().join("other"));
        clear_results(&own).unwrap();
        fs::write(own.join("grade.json"), "{}").unwrap();
        clear_results(&own).unwrap();
        assert_eq!(fs::read_dir(&own).unwrap().count(), 0);
        fs::create_dir(&other).unwrap();
        fs::write(other.join("thesis"), "precious").unwrap();
        assert!(clear_results(&other).is_err());
        assert!(other.join("thesis").is_file());
    }
}
