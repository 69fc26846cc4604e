//! The command line: finds the solution, and hands its scenarios to the commands of `lab`.

use crate::cases::cases;
use crate::course::{Choices, Course, Lab};
use crate::solution::{Solution, Source};
use lab::cli::{BAD_USE, Console, main_with};
use scenarios::catalogue::Case;
use scenarios::catalogue::{Catalogue, Origin};
use std::ffi::OsString;
use std::io::{self, BufWriter, IsTerminal};
use std::sync::OnceLock;
use std::{env, fs, process};

/// The exit status with which shells report Ctrl-C.
const INTERRUPTED: i32 = 130;

static SOLUTION: OnceLock<Solution> = OnceLock::new();

/// Returns the exit status.
pub(crate) fn main() -> u8 {
    let mut console = Console {
        out: &mut BufWriter::new(io::stdout()),
        err: &mut io::stderr(),
        progress: io::stderr().is_terminal(),
    };
    run(env::args_os().collect(), &mut console).unwrap_or_else(|why| {
        console.say(format_args!("error: {why}"));
        BAD_USE
    })
}

fn run(mut words: Vec<OsString>, console: &mut Console<'_>) -> Result<u8, String> {
    let mut program = "golab".to_string();
    let wants_help = words
        .iter()
        .any(|it| ["help", "-h", "--help", "-V", "--version"].iter().any(|word| it == word));
    let scratch = tempfile::Builder::new().prefix("golab-").tempdir();
    let scratch = scratch.map_err(|it| format!("cannot create a temporary folder: {it}"))?;
    let folder = scratch.path().to_path_buf();
    // The processes of the nodes end when their input does, or at their limit on CPU time.
    let _ = ctrlc::set_handler(move || {
        let _ = fs::remove_dir_all(&folder);
        process::exit(INTERRUPTED);
    });
    let source = if let Some(command) = take_program(&mut words)? {
        program = format!("golab --program {}", shlex::try_quote(&command).unwrap_or_default());
        let invalid = || format!("the command of --program has an open quote: {command}");
        Source::Command(shlex::split(&command).ok_or_else(invalid)?)
    } else {
        let folder = env::current_dir().map_err(|it| format!("cannot read this folder: {it}"))?;
        match Course::find(&folder, scratch.path(), &Choices::default()) {
            Ok(course) => Source::Go(course),
            Err(_) if wants_help => Source::Command(Vec::new()),
            Err(why) => return Err(why),
        }
    };
    let solution = SOLUTION.get_or_init(|| Solution::new(source, scratch.path()));
    let (cases, obstacles) = cases(solution);
    if cases.is_empty() && !wants_help {
        return Err(obstacles.concat());
    }
    let mut catalogue = Catalogue::new(cases);
    catalogue.origin = Origin::Foreign(|case| {
        let solution = SOLUTION.get().expect("it is set before its cases");
        solution.program(Lab::of_part(case.default_part)).map(drop)
    });
    // A user who has named one part or scenario doesn't ask for the others.
    let named = words.iter().skip(1).take_while(|it| !it.to_string_lossy().starts_with('-'));
    let named: Vec<_> = named.map(|it| it.to_string_lossy()).collect();
    let selected = named.last().and_then(|it| catalogue.resolve(&[it]).ok());
    let is_one_part =
        |cases: &[&Case]| cases.iter().all(|it| it.scenario.part == cases[0].scenario.part);
    if !wants_help && !selected.is_some_and(|it| is_one_part(&it.cases)) {
        for obstacle in obstacles {
            console.say(format_args!("Left out: {obstacle}."));
        }
    }
    Ok(main_with(&catalogue.with_program(program), words, console))
}

/// Removes `--program COMMAND` from the command line, and returns the command.
fn take_program(words: &mut Vec<OsString>) -> Result<Option<String>, String> {
    let is_option = |word: &OsString| word.to_string_lossy().split('=').next() == Some("--program");
    let Some(at) = words.iter().position(is_option) else { return Ok(None) };
    if let Some((_, command)) = words.remove(at).to_string_lossy().split_once('=') {
        return Ok(Some(command.to_string()));
    }
    if at == words.len() {
        return Err("--program needs a command, as in --program 'python3 raft.py'".to_string());
    }
    Ok(Some(words.remove(at).to_string_lossy().into_owned()))
}
