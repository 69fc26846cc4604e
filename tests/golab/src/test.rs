//! `golab test`: runs the course's own tests, each with each seed in a process of its own.
//!
//! | module | its job |
//! |---|---|
//! | `arguments` | the command line |
//! | `build` | compiles a package's tests, with the edits that their tester needs |
//! | `batch` | runs all tests with all seeds |
//! | `runner` | runs one test with one seed |
//! | `verdict` | reads what that has printed |
//! | `gap` | finds the park that a failure needs |
//! | `results` | the table, and the JSON |

mod arguments;
mod batch;
mod build;
mod gap;
mod results;
mod runner;
mod verdict;

use crate::course::Course;
use crate::results::{INTERRUPTED, is_stream};
use crate::toolchain::Toolchain;
use arguments::Arguments;
use batch::Batch;
use lab::cli::{BAD_USE, FAILED, WELL};
use results::{Ending, Results};
use runner::Runner;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::{env, io};

/// The packages that are tested unless the user names some, in the course's order.
const LABS: [&str; 12] = [
    "kvsrv",
    "kvsrv1",
    "kvsrv1/lock",
    "raft",
    "raft1",
    "kvraft",
    "kvraft1/rsm",
    "kvraft1",
    "shardmaster",
    "shardctrler",
    "shardkv",
    "shardkv1",
];

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// A test of a package that is compiled.
struct Test {
    package: String,
    name: String,
    program: PathBuf,
}

/// Takes the words after `test`, and returns the exit status.
pub(crate) fn main(words: Vec<OsString>) -> u8 {
    let (json, arguments) = Arguments::read(words);
    if let Err(help) = &arguments
        && !help.use_stderr()
    {
        help.exit();
    }
    let _ = ctrlc::set_handler(|| IS_INTERRUPTED.store(true, Relaxed));
    let mut results = Results::default();
    // Even after `kill -9`, the file must not have the results of an earlier run.
    if let Err(why) = results.save(json.as_deref().filter(|it| !is_stream(it))) {
        results.add_error(why);
        return BAD_USE;
    }
    let outcome = match arguments {
        Ok(arguments) => run(&arguments, &mut results),
        Err(error) => Err(error.to_string().trim_start_matches("error: ").trim_end().into()),
    };
    if IS_INTERRUPTED.load(Relaxed) {
        // The signal has also ended `go`, whose error means nothing.
        results.ending = Ending::Interrupted;
    } else if let Err(why) = outcome {
        results.add_error(why);
    }
    if let Err(why) = results.save(json.as_deref()) {
        results.add_error(why);
    }
    match results.ending {
        Ending::Interrupted => INTERRUPTED,
        _ if !results.errors.is_empty() => BAD_USE,
        Ending::Finished if !results.has_failures() => WELL,
        _ => FAILED,
    }
}

fn run(arguments: &Arguments, results: &mut Results) -> Result<(), String> {
    let scratch = tempfile::Builder::new().prefix("golab-").tempdir();
    let scratch = scratch.map_err(|it| format!("cannot create a temporary folder: {it}"))?;
    let here = env::current_dir().map_err(|it| format!("cannot read this folder: {it}"))?;
    let course = Course::find(&here, scratch.path(), &arguments.choices())?;
    let runner = Runner::new(&course, arguments, scratch.path());
    results.year = Some(course.year);
    results.go = Some(Toolchain::find(&course.sources)?.version);
    results.seeds = arguments.seeds().collect();
    let (mut tests, is_ended) = (Vec::new(), || runner.ending().is_some());
    for package in packages(&course, &here, &arguments.packages)? {
        let found = build::compile(&course, &package, arguments, scratch.path(), &is_ended)
            .and_then(|program| runner.list(&package, &program));
        match found {
            _ if is_ended() => break,
            Ok(found) => tests.extend(found),
            Err(why) => results.add_error(why),
        }
    }
    if tests.is_empty() && results.errors.is_empty() && runner.ending().is_none() {
        return Err(format!("no test has a name that matches `{}`", arguments.run));
    }
    results.plan(&tests);
    let written = Batch::new(&runner, &tests).run(results);
    results.ending = runner.ending().unwrap_or(Ending::Finished);
    match written.and_then(|()| results.print_summary()) {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(format!("cannot write to standard output: {error}"))
        }
        _ => Ok(()),
    }
}

/// Returns the packages that some words name, as `go test` takes them or by their place in `src`.
fn packages(course: &Course, here: &Path, words: &[String]) -> Result<Vec<String>, String> {
    let has_tests = |package: &Path| course.tests.keys().any(|it| it.parent() == Some(package));
    let labs_in = |folder: &Path| -> Vec<String> {
        let is_wanted =
            |lab: &&str| Path::new(lab).starts_with(folder) && has_tests(Path::new(lab));
        LABS.into_iter().filter(is_wanted).map(str::to_string).collect()
    };
    let all = labs_in(Path::new(""));
    let mut chosen = Vec::new();
    let default = [".".to_string()];
    for word in if words.is_empty() { &default } else { words } {
        let name = word.trim_end_matches("...");
        let name = name.strip_prefix(&course.import_prefix).unwrap_or(name);
        let sources = course.sources.canonicalize().unwrap_or_default();
        // A package may be a link to a folder elsewhere.
        let folder = if has_tests(Path::new(name)) {
            Ok(sources.join(name.trim_end_matches('/')))
        } else {
            here.join(name).canonicalize().or(sources.join(name).canonicalize())
        };
        let found = match folder.as_deref().map(|it| (it, it.strip_prefix(&sources))) {
            Ok((_, Ok(package))) if package.starts_with("mr") => {
                return Err("the tests of MapReduce start real processes; use `go test`".into());
            }
            Ok((_, Ok(package))) if has_tests(package) && !word.ends_with("...") => {
                vec![package.to_string_lossy().into_owned()]
            }
            Ok((_, Ok(package))) => labs_in(package),
            Ok((folder, Err(_))) if sources.starts_with(folder) => all.clone(),
            _ => Vec::new(),
        };
        if found.is_empty() {
            return Err(format!(
                "`{word}` is no folder with tests. The labs are: {}. To choose tests by their \
                 names, use -run",
                all.join(", ")
            ));
        }
        for package in found {
            if !chosen.contains(&package) {
                chosen.push(package);
            }
        }
    }
    Ok(chosen)
}
