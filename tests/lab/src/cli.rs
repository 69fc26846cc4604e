//! The program `lab` as a library. It runs the scenarios of any [`Catalogue`].
//!
//! A crate with its own Raft gets the whole program with one line:
//!
//! ```no_run
//! # use lab::raft::Raft as MyRaft;
//! fn main() -> std::process::ExitCode {
//!     lab::main(&lab::raft_catalogue!(MyRaft))
//! }
//! ```
//!
//! | exit status | meaning |
//! |---|---|
//! | 0 | success |
//! | 1 | a run failed, or two runs or traces differ |
//! | 2 | wrong arguments, or a file that can't be read or written |
//! | 3 | `check-history` reached its limit without an answer, or a rare event that `fuzz` expects never occurred |
//! | 141 | standard output was closed early, as by `head` |

mod admission;
mod arguments;
mod check_history;
mod determinism;
mod diff;
mod explain;
mod foreign;
mod fuzz;
mod grade;
mod limits;
mod list;
mod parts;
mod play;
mod pool;
#[cfg(unix)]
mod printed;
mod replay;
mod results;
mod run;
mod scale;
#[cfg(any(feature = "lab3", feature = "lab4a", feature = "lab4b"))]
mod search;
pub mod testing;
mod text;
mod toolkit;
mod verdicts;
mod watchdog;

pub use arguments::{DEFAULT_DETERMINISM_SEEDS, DEFAULT_SEEDS};
use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use play::Caller;
use scenarios::catalogue::{Catalogue, Origin, PROGRAM, nearest};
use scenarios::internal::explain_other_year;
use std::ffi::OsString;
use std::fmt::Write as _;
use std::io::{self, IsTerminal};
use std::process::ExitCode;
pub use toolkit::{BAD_USE, CLOSED, Console, FAILED, UNDECIDED, WELL};
use toolkit::{Stop, bad};

/// Run the tests of the labs in a deterministic simulation
///
/// A test is called a scenario. The seed of a run determines every delay, lost message and crash, so any failure can be
/// replayed exactly.
#[derive(Debug, Parser)]
#[command(name = "lab", version)]
#[command(args_conflicts_with_subcommands = true)]
struct CommandLine {
    #[command(subcommand)]
    command: Option<Command>,
    #[command(flatten)]
    run: run::Arguments,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run scenarios with many seeds, on all cores (the default command)
    #[command(after_help = run::COLUMNS)]
    Run(run::Arguments),
    /// Run one scenario with one seed, and show what happened
    Replay(replay::Arguments),
    /// Debug a Raft in a browser: choose each delivery, timeout and crash, and go back
    Play(play::Arguments),
    /// List all scenarios, with their points and the Go tests that they replace
    List(list::Arguments),
    /// Run random clusters, workloads and faults
    Fuzz(fuzz::Arguments),
    /// Let the messages of a short run go wrong, one at a time, and then in pairs
    ///
    /// Clients run a short workload on your solution of lab 3, 4A or 4B. A deviation loses, delays
    /// or repeats a message of a clerk or between groups, cuts its server off, or restarts all
    /// servers of that Raft. The first failure has the fewest deviations. If there is none, the
    /// lab's adversary tries its larger moves.
    #[cfg(any(feature = "lab3", feature = "lab4a", feature = "lab4b"))]
    Search(search::Arguments),
    /// Combine the results of several `fuzz --shard` commands
    Merge(fuzz::MergeArguments),
    /// Show the first difference between two traces
    Diff(diff::Arguments),
    /// Run scenarios and fuzz cases twice, and report runs that differ
    ///
    /// The second time, the seeds are run in reverse order and on a different number of threads. If the two runs of a
    /// seed differ, the first difference between their traces is shown, and the exit status is 1. A run that fails in
    /// the same way both times doesn't count as a difference.
    Determinism(determinism::Arguments),
    /// Check whether the recorded history of a key/value store is linearizable
    CheckHistory(check_history::Arguments),
    /// Measure how the throughput and latency of a sharded store change with the number of groups
    Scale(scale::Arguments),
}

/// The other programs of this workspace: words that users may try as commands of `lab`, the arguments of `cargo run`,
/// and the help text.
const PROGRAMS: [(&[&str], &str, &str); 5] = [
    (&["grade", "grader"], "-p grader", "grade submissions"),
    (&["mutants"], "-p mutants", "plant known bugs, and report which scenarios catch them"),
    (
        &["explore", "exhaustive"],
        "-p exhaustive",
        "explore every order of events in a small Raft cluster",
    ),
    (&["torture"], "-p torture", "test real servers with crashes and broken networks"),
    (&["kvraft"], "--bin kvraft", "run the key/value store"),
];

/// Runs the program `lab` with the arguments of this process. The commands that it prints start the program in the same
/// way as this process: with `cargo run`, or with its path.
pub fn main(catalogue: &Catalogue) -> ExitCode {
    // Cargo sets this variable for the programs that it runs.
    let is_started_by_cargo = std::env::var_os("CARGO_MANIFEST_DIR").is_some();
    let path = std::env::args_os().next().map(|path| path.to_string_lossy().into_owned());
    let catalogue = match path {
        Some(path) if catalogue.program() == PROGRAM && !is_started_by_cargo => {
            let is_one_word = !path.contains(char::is_whitespace);
            let program = if is_one_word { path } else { format!("\"{path}\"") };
            &catalogue.clone().with_program(program)
        }
        _ => catalogue,
    };
    // The streams aren't locked, because the code under test may print too.
    let mut console = Console {
        out: &mut io::BufWriter::new(io::stdout()),
        err: &mut io::stderr(),
        progress: io::stderr().is_terminal(),
    };
    let result = dispatch(catalogue, std::env::args_os().collect(), Caller::Main, &mut console);
    ExitCode::from(toolkit::exit_status(result, &mut console))
}

/// Runs the program `lab` with the given command line, which starts with the name of the program.
/// Returns the exit status. Unlike [`main`], it starts no process: `replay` doesn't shorten a
/// failure, and `play` serves no page. Both print the command that does.
///
/// ```
/// use lab::Catalogue;
/// use lab::cli::{Console, main_with};
/// let (mut out, mut err) = (Vec::new(), Vec::new());
/// let mut console = Console { out: &mut out, err: &mut err, progress: false };
/// let status = main_with(&Catalogue::reference(), ["lab", "run", "2a", "--seeds", "3"], &mut console);
/// assert_eq!(status, 0);
/// assert!(String::from_utf8(out).unwrap().contains("3 scenarios, 9 runs: all passed"));
/// ```
pub fn main_with(
    catalogue: &Catalogue,
    command_line: impl IntoIterator<Item = impl Into<OsString>>,
    console: &mut Console<'_>,
) -> u8 {
    let words = command_line.into_iter().map(Into::into).collect();
    toolkit::exit_status(dispatch(catalogue, words, Caller::Library, console), console)
}

/// Returns the grammar of the command line, with examples for this catalogue.
fn grammar(catalogue: &Catalogue) -> clap::Command {
    let program = catalogue.program();
    let examples = examples(catalogue);
    let mut grammar = CommandLine::command().bin_name(program).after_help(examples);
    if foreign::is_foreign(catalogue) {
        return foreign::adapt_grammar(grammar);
    }
    if play::raft_of(catalogue).is_none() {
        grammar = grammar.mut_subcommand("play", |it| it.hide(true));
    }
    if catalogue.scale().is_none() {
        grammar = grammar.mut_subcommand("scale", |it| it.hide(true));
    }
    grammar
}

fn examples(catalogue: &Catalogue) -> String {
    let Some(first) = catalogue.cases().first() else { return String::new() };
    let (program, part, name) = (catalogue.program(), first.scenario.part, first.name());
    let examples = [
        (program.trim_end_matches(" --").to_string(), "all scenarios"),
        (format!("{program} run {part} --seeds 100"), "one part with 100 seeds"),
        (format!("{program} replay {name} --seed 3"), "one run, event by event"),
    ];
    let mut text = "Examples:\n".to_string();
    let width = examples.iter().map(|(command, _)| command.len()).max().unwrap_or_default();
    for (command, about) in examples {
        let _ = writeln!(text, "  {command:width$}  {about}");
    }
    if catalogue.is_reference() {
        text += "\nOther programs in the labs' repository:\n";
        for (_, program, about) in PROGRAMS {
            let _ = writeln!(text, "  cargo run --release {program:<13}  {about}");
        }
    }
    text + "\n" + run::COLUMNS
}

/// Checks that the first argument is an option, a command, or something that `lab run` accepts. Without this check, the
/// parser would read a misspelled command as the name of a scenario, and report the command's options as errors.
fn check_first_word(
    catalogue: &Catalogue,
    grammar: &clap::Command,
    words: &[OsString],
) -> Result<(), Stop> {
    let word_at = |at: usize| words.get(at).and_then(|word| word.to_str()).unwrap_or_default();
    let word = word_at(1);
    let is_option = word.is_empty() || word.starts_with('-');
    if is_option || word == "help" || grammar.find_subcommand(word).is_some() {
        return Ok(());
    }
    let selects =
        |word| catalogue.resolve(&[word]).is_ok() || explain_other_year(catalogue, word).is_some();
    // `kvraft` is also a program, which `kvraft serve` means.
    let next = word_at(2);
    let has_subcommand = !next.is_empty() && !next.starts_with('-') && !selects(next);
    if selects(word) && !(word == "kvraft" && has_subcommand) {
        return Ok(());
    }
    if let Some((_, program, _)) = PROGRAMS.iter().find(|(words, ..)| words.contains(&word))
        && !foreign::is_foreign(catalogue)
    {
        let is_here = catalogue.is_reference() && catalogue.program() == PROGRAM;
        let place = if is_here { "" } else { " in the labs' repository" };
        return Err(bad(format!(
            "`{word}` is a program of its own{place}: cargo run --release {program} -- …"
        )));
    }
    let Err(unknown) = catalogue.resolve(&[word]) else { return Ok(()) };
    let commands = grammar.get_subcommands().map(clap::Command::get_name);
    let mut similar = nearest(&word.to_lowercase(), commands);
    similar.extend(unknown.nearest);
    let hint = match similar.iter().map(|it| format!("`{it}`")).collect::<Vec<_>>() {
        none if none.is_empty() => "`list` shows all scenarios, `--help` all commands".to_string(),
        names => format!("did you mean {}?", names.join(" or ")),
    };
    Err(bad(format!("unknown command or scenario `{word}`; {hint}")))
}

/// Parses the command line, and runs its command.
fn dispatch(
    catalogue: &Catalogue,
    words: Vec<OsString>,
    caller: Caller,
    console: &mut Console<'_>,
) -> Result<u8, Stop> {
    if foreign::is_foreign(catalogue) {
        foreign::check_words(&words)?;
    }
    let grammar = grammar(catalogue);
    check_first_word(catalogue, &grammar, &words)?;
    let matches = grammar.try_get_matches_from(words);
    let arguments = match matches.and_then(|it| CommandLine::from_arg_matches(&it)) {
        Ok(arguments) => arguments,
        Err(error) if error.use_stderr() => {
            let _ = write!(console.err, "{}", error.render());
            return Ok(BAD_USE);
        }
        Err(help) => {
            write!(console.out, "{}", help.render())?;
            return Ok(WELL);
        }
    };
    let run = |arguments, console: &mut Console<'_>| match catalogue.origin {
        Origin::Foreign(solution) => run::foreign::run(catalogue, solution, arguments, console),
        _ => run::run(catalogue, arguments, caller, console),
    };
    match &arguments.command {
        None => run(&arguments.run, console),
        Some(Command::Run(it)) => run(it, console),
        Some(Command::Replay(it)) => replay::replay(catalogue, it, caller, console),
        Some(Command::Play(it)) => play::play(catalogue, it, caller, console),
        Some(Command::List(it)) => list::list(catalogue, it, console),
        Some(Command::Fuzz(it)) => fuzz::fuzz(catalogue, it, console),
        #[cfg(any(feature = "lab3", feature = "lab4a", feature = "lab4b"))]
        Some(Command::Search(it)) => search::search(catalogue, it, console),
        Some(Command::Merge(it)) => fuzz::merge(it, console),
        Some(Command::Diff(it)) => diff::diff(it, console),
        Some(Command::Determinism(it)) => determinism::determinism(catalogue, it, console),
        Some(Command::CheckHistory(it)) => check_history::check_history(it, console),
        Some(Command::Scale(it)) => scale::scale(catalogue, it, console),
    }
}

#[cfg(test)]
mod tests {
    use super::{Catalogue, check_first_word, grammar};

    #[test]
    fn the_manual_has_valid_command_lines() {
        let catalogue = Catalogue::reference();
        support::manual::check_with("lab", |words| {
            let grammar = grammar(&catalogue);
            let words: Vec<_> = words.iter().map(Into::into).collect();
            if check_first_word(&catalogue, &grammar, &words).is_err() {
                return Err(clap::Error::new(clap::error::ErrorKind::InvalidSubcommand));
            }
            grammar.try_get_matches_from(words).map(drop)
        });
    }
}
