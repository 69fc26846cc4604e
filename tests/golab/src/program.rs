//! The command line: finds the solution, and hands its scenarios to the commands of `lab`.

use crate::cases::cases;
use crate::course::{Choices, Course, Lab};
use crate::results::results;
use crate::solution::{Solution, Source};
use harness::run::Report;
use lab::cli::{BAD_USE, Console, main_with};
use scenarios::catalogue::{Case, Catalogue, ForeignSolution, Origin};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fmt::Write as _;
use std::io::{self, BufWriter, IsTerminal, Write};
use std::path::Path;
use std::sync::OnceLock;
use std::{env, fs};

static SOLUTION: OnceLock<Solution> = OnceLock::new();

/// The solution, as the commands of `lab` see it.
#[derive(Debug)]
struct Labs {
    /// Why scenarios can't run yet, by their names.
    unwritten: BTreeMap<&'static str, String>,
    /// What a command for this solution begins with.
    program: String,
}

impl ForeignSolution for Labs {
    fn unwritten(&self, case: &Case) -> Option<&str> {
        self.unwritten.get(case.name()).map(String::as_str)
    }

    fn compile(&self, case: &Case) -> Result<(), String> {
        if let Some(why) = self.unwritten(case) {
            return Err(why.to_string());
        }
        let solution = SOLUTION.get().expect("it is set before its cases");
        solution.program(Lab::of_part(case.default_part)).map(drop)
    }

    fn on_left_out(&self, case: &Case, why: &str) {
        results().leave_out(case, why);
    }

    fn on_run(&self, case: &Case, run: &Report) {
        results().add(case, run, &self.program);
    }
}

/// The standard error, and a copy of what was written to it.
struct CopiedErrors(Vec<u8>);

impl Write for CopiedErrors {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.extend(bytes);
        io::stderr().write_all(bytes).map(|()| bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns the exit status.
pub(crate) fn main() -> u8 {
    let mut errors = CopiedErrors(Vec::new());
    let mut console = Console {
        out: &mut BufWriter::new(io::stdout()),
        err: &mut errors,
        progress: io::stderr().is_terminal(),
    };
    let status = run(env::args_os().collect(), &mut console).unwrap_or_else(|why| {
        console.say(format_args!("error: {why}"));
        BAD_USE
    });
    if let Err(why) = results().finish(status, &String::from_utf8_lossy(&errors.0)) {
        let _ = writeln!(errors, "error: {why}");
        return BAD_USE;
    }
    status
}

fn run(mut words: Vec<OsString>, console: &mut Console<'_>) -> Result<u8, String> {
    let has = |names: &[&str]| words.iter().any(|it| names.iter().any(|name| it == name));
    let needs_solution = !has(&["help", "-h", "--help", "-V", "--version", "diff"]);
    // In `list`, this option has no value.
    if needs_solution
        && !has(&["list"])
        && let Some(file) = take_option(&mut words.clone(), "--json", "results.json")?
    {
        results().write_to(file.into())?;
    }
    let scratch = tempfile::Builder::new().prefix("golab-").tempdir();
    let scratch = scratch.map_err(|it| format!("cannot create a temporary folder: {it}"))?;
    let folder = scratch.path().to_path_buf();
    // The processes of the nodes end when their input does, or at their limit on CPU time.
    let _ = ctrlc::set_handler(move || {
        // With this lock, no run is reported that fails for lack of the folder.
        let results = results();
        let _ = fs::remove_dir_all(&folder);
        results.interrupt();
    });
    let mut program = "golab".to_string();
    let source = match find_source(&mut words, scratch.path(), &mut program) {
        Err(_) if !needs_solution => Source::Command(Vec::new()),
        source => source?,
    };
    let cases = cases(SOLUTION.get_or_init(|| Solution::new(source, scratch.path())));
    let mut catalogue = Catalogue::new(cases.all).with_program(&program);
    let labs = Box::new(Labs { unwritten: cases.unwritten, program });
    catalogue.origin = Origin::Foreign(Box::leak(labs));
    // A user who has named one part or scenario doesn't ask for the others.
    let named = words.iter().skip(1).take_while(|it| !it.to_string_lossy().starts_with('-'));
    let named: Vec<_> = named.map(|it| it.to_string_lossy()).collect();
    let selected = named.last().and_then(|it| catalogue.resolve(&[it]).ok());
    let is_one_part =
        |cases: &[&Case]| cases.iter().all(|it| it.scenario.part == cases[0].scenario.part);
    if needs_solution && !selected.is_some_and(|it| is_one_part(&it.cases)) {
        for why in cases.missing {
            console.say(format_args!("Left out: {why}."));
        }
    }
    Ok(main_with(&catalogue, words, console))
}

/// Finds the solution. Moves the options that choose it from `words` to the end of `program`.
fn find_source(
    words: &mut Vec<OsString>,
    scratch: &Path,
    program: &mut String,
) -> Result<Source, String> {
    if let Some(command) = take_option(words, "--program", "'python3 raft.py'")? {
        let command = command.to_string_lossy();
        let _ = write!(program, " --program {}", shlex::try_quote(&command).unwrap_or_default());
        if take_option(words, "--year", "2024")?.is_some() {
            return Err("--year is only for solutions in Go; omit it".to_string());
        }
        let invalid = || format!("the command of --program has an open quote: {command}");
        return Ok(Source::Command(shlex::split(&command).ok_or_else(invalid)?));
    }
    let mut choices = Choices::default();
    if let Some(text) = take_option(words, "--year", "2024")? {
        let text = text.to_string_lossy();
        let Ok(year @ 2020..=2026) = text.parse() else {
            return Err(format!("--year is {text}, but golab knows only 2020 to 2026"));
        };
        choices.year = Some(year);
        let _ = write!(program, " --year {year}");
    }
    let folder = env::current_dir().map_err(|it| format!("cannot read this folder: {it}"))?;
    let course = Course::find(&folder, scratch, &choices)?;
    results().year = Some(course.year);
    Ok(Source::Go(course))
}

/// Removes an option from the command line, and returns its value.
pub(crate) fn take_option(
    words: &mut Vec<OsString>,
    name: &str,
    example: &str,
) -> Result<Option<OsString>, String> {
    let is_option = |word: &OsString| word.to_string_lossy().split('=').next() == Some(name);
    let Some(at) = words.iter().position(is_option) else { return Ok(None) };
    if let Some((_, value)) = words.remove(at).to_string_lossy().split_once('=') {
        return Ok(Some(value.into()));
    }
    if words.get(at).is_none_or(|it| it.as_encoded_bytes().starts_with(b"--")) {
        return Err(format!("{name} needs a value, as in {name} {example}"));
    }
    Ok(Some(words.remove(at)))
}
