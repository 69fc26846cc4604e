//! The program `grader`.
//!
//! | exit status | meaning |
//! |---|---|
//! | 0 | every submission has a grade |
//! | 1 | a submission couldn't be graded, for example because the disk is full |
//! | 2 | wrong arguments, or nothing can be graded on this machine |

mod arguments;
mod assignment;
mod batch;
mod checks;
mod drawn_seeds;

use crate::Stopwatch;
use crate::lab::Lab;
use crate::own_sources::OwnSources;
use crate::parts::Parts;
use crate::platform::{feedback, sheet};
use crate::rules::Rules;
use crate::sandboxed_build::SandboxedBuild;
use crate::saved_grades::SavedGrades;
use crate::seeds::Seeds;
use crate::submission::{Selection, Source, Submission, class};
use crate::table;
use arguments::Arguments;
use assignment::Assignment;
use batch::Batch;
use checks::{check_kernel, check_overwriting, check_sandbox, check_secrecy};
use clap::Parser;
use indicatif::{ProgressBar, ProgressStyle};
use process::child::Limits;
use std::fmt::Display;
use std::io::{self, Read};
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

/// If cargo takes longer than this for the shared code, it is compiling and not just checking.
const CHECK_TIME: Duration = Duration::from_secs(10);

/// The wall-clock limit of a run, as a multiple of its CPU limit. It is high because the machine may be busy.
const REAL_PER_CPU: u32 = 20;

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
    let assignment = Assignment::new(arguments, &sources, &names, &rules, &selection)?;
    check_kernel(arguments)?;
    let cores = || thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let jobs = arguments.jobs.map_or_else(cores, usize::from);
    let build = SandboxedBuild::new(&root, &target(&root)?.join("grader"), jobs, &rules.allowed);
    let mut build = build.map_err(|error| error.to_string())?;
    if let Some(handout) = &assignment.handout {
        build.restrict_to(&handout.course);
    }
    check_secrecy(arguments, &build)?;
    check_overwriting(arguments, &names)?;
    if let Some(folder) = &arguments.sources {
        let mut given = handout::solutions().to_vec();
        given.retain(|it| !build.withheld().contains(it));
        let own = OwnSources::create(folder, &root, &given, rules.parts.clone())?;
        write_sources(own, &sources, &names, &selection).map_err(cannot_use(folder))?;
    }
    build_base(&build).map_err(|error| error.to_string())?;
    check_sandbox(arguments, &build, &rules)?;
    let saved = SavedGrades::open(&arguments.out, &build.base_program(), arguments.fresh);
    let saved = saved.map_err(cannot_use(&arguments.out))?;
    if arguments.seeds_file.is_none() {
        drawn_seeds::keep(&arguments.out, &rules.seeds).map_err(cannot_use(&arguments.out))?;
    }
    println!(
        "submissions: {}, public seeds: {}, hidden seeds: {}{}{}",
        names.len(),
        rules.seeds.visible(),
        rules.seeds.hidden(),
        rules.parts.titles().map_or_default(|it| format!(", parts: {it}")),
        assignment.scoring.safety_cap.map_or_default(|it| format!(", safety cap: {it}%")),
    );
    let batch = Batch {
        arguments,
        sources: &sources,
        selection: &selection,
        names: &names,
        rules: &rules,
        assignment: &assignment,
        build: &build,
        saved: &saved,
        jobs,
    };
    batch.run().map_err(cannot_use(&arguments.out))
}

fn write_sources(
    mut own: OwnSources,
    sources: &[Source],
    names: &[String],
    selection: &Selection,
) -> io::Result<()> {
    for (source, name) in sources.iter().zip(names) {
        match Submission::read_from(source, selection) {
            Ok(submission) => own.add(name, &submission)?,
            Err(_) => eprintln!("note: `{name}` can't be graded, so --sources leaves it out"),
        }
    }
    own.finish()
}

fn cannot_use<E: Display>(path: &Path) -> impl Fn(E) -> String {
    move |error| format!("can't use {}: {error}", path.display())
}

/// Compiles the code that all submissions share, and shows how far it is.
fn build_base(build: &SandboxedBuild) -> io::Result<()> {
    let is_first = !build.base_program().exists();
    let (began, mut is_announced) = (Stopwatch::now(), false);
    let style = ProgressStyle::with_template("{elapsed:>4} {pos} packages are compiled");
    let bar = ProgressBar::no_length().with_style(style.expect("the template is valid"));
    let (done, wait) = mpsc::channel();
    thread::scope(|scope| {
        scope.spawn(move || done.send(build.build_base()));
        loop {
            if !is_announced && (is_first || began.elapsed() > CHECK_TIME) {
                is_announced = true;
                bar.suspend(|| {
                    eprintln!("compiling the code that all submissions share, which takes minutes");
                });
            }
            match wait.recv_timeout(Duration::from_millis(500)) {
                Err(RecvTimeoutError::Timeout) if is_announced => {
                    bar.set_position(build.base_progress() as u64);
                }
                Err(RecvTimeoutError::Timeout) => {}
                result => {
                    bar.finish_and_clear();
                    return result.map_err(io::Error::other)?;
                }
            }
        }
    })
}

/// Returns where the submissions are.
fn sources(arguments: &Arguments) -> Result<Vec<Source>, String> {
    let Arguments { submissions, class, out, sheet, .. } = arguments;
    if let Some(path) = submissions.iter().find(|it| !it.exists()) {
        return Err(format!("{} doesn't exist", path.display()));
    }
    if class.unwrap_or(sheet.is_some()) {
        let students = if sheet.is_some() { class::students_of_export } else { class::students };
        let all = submissions.iter().map(|path| students(path, out));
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
    let is_taken = ["grades.csv", "summary.html", sheet::FILE, feedback::FILE].contains(&&*name);
    if name.starts_with(char::is_alphanumeric) && !is_taken {
        name
    } else {
        format!("submission{name}")
    }
}

fn rules(arguments: &Arguments, sources: &[Source]) -> Result<Rules, String> {
    let hidden = match &arguments.seeds_file {
        Some(path) => hidden_seeds(path)?,
        None => drawn_seeds::load_or_draw(&arguments.out, arguments.hidden.into())?,
    };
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
    let weighted: Vec<&String> = arguments.weights.iter().map(|it| &it.part).collect();
    let parts = match &arguments.parts {
        Some(names) => Parts::named(&part_names(names)?)?,
        None if weighted.is_empty() => return Ok(Parts::all()),
        None => Parts::named(&weighted)?,
    };
    // One student's upload of the wrong lab isn't a mistake in the arguments.
    if arguments.class == Some(false) {
        return Ok(parts);
    }
    let mut labs: Vec<Lab> = Vec::new();
    for source in sources {
        let submission = Submission::read_from(source, &Selection::default());
        labs.extend(submission.into_iter().flat_map(|it| it.crates).map(|it| it.lab));
        if parts.check(&labs).is_ok() {
            break;
        }
    }
    if !labs.is_empty() {
        parts.check(&labs)?;
    }
    Ok(parts)
}

/// Splits the values of `--parts`, which a script may have taken from a file, into names.
fn part_names(values: &[String]) -> Result<Vec<&str>, String> {
    let is_gap = |it: char| it.is_whitespace() || "\u{feff};\"'".contains(it);
    let names = values.iter().flat_map(|it| it.split(is_gap));
    let names: Vec<&str> = names.filter(|it| !it.is_empty()).collect();
    if names.is_empty() {
        return Err("--parts names no part: write them as in 2a,2b".into());
    }
    Ok(names)
}

fn hidden_seeds(path: &Path) -> Result<Vec<u64>, String> {
    const ADVICE: &str = "write one large random number in each line";
    const NO_TEXT: &str =
        "this may be a workbook, or UTF-16 without a byte order mark: save it as UTF-8";
    let mut bytes = Vec::new();
    if path == Path::new("-") {
        io::stdin().read_to_end(&mut bytes).map_err(cannot_use(path))?;
    } else {
        bytes = std::fs::read(path).map_err(cannot_use(path))?;
    }
    // A comment may be in any encoding. Elsewhere, a damaged character makes its line invalid.
    let text = table::with_plain_line_ends(&encoding_rs::UTF_8.decode(&bytes).0);
    let name = path.display();
    let advice = if text.contains('\0') { NO_TEXT } else { ADVICE };
    let seeds = Seeds::parse(&text).map_err(|why| format!("{name}: {why}; {advice}"))?;
    if seeds.is_empty() {
        return Err(format!("--seeds-file {name} has no seed: {ADVICE}"));
    }
    Ok(seeds)
}

/// Returns the root of this repository.
fn root(given: Option<&Path>) -> Result<PathBuf, String> {
    let root = given.unwrap_or(Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../..")));
    if !["Cargo.toml", "Cargo.lock", "tests/grader/judge"].iter().all(|it| root.join(it).exists()) {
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
}
