//! What differs for solutions in another language, which the program `golab` tests.

use super::arguments::{DEFAULT_DETERMINISM_SEEDS, DEFAULT_SEEDS};
use super::toolkit::{Stop, bad};
use clap::{Arg, Command};
use scenarios::catalogue::{Case, Catalogue, Origin};
use std::ffi::OsString;

/// The commands and options that only solutions in Rust have.
const COMMANDS: [&str; 6] = ["play", "fuzz", "search", "merge", "scale", "check-history"];
const OPTIONS: [&str; 4] = ["graded", "reads", "hide-data", "history"];

const ABOUT: &str = "Run your Go solution of the 6.824 or 6.5840 labs in a deterministic simulation

Start this program in the folder of your course repository. It changes none of your files. The seed
of a run determines every delay, lost message and crash, and the order of your goroutines. So any
failure can be replayed exactly.

To test a Raft in another language, name its command: golab --program 'python3 raft.py' run";

pub(crate) fn is_foreign(catalogue: &Catalogue) -> bool {
    matches!(catalogue.origin, Origin::Foreign(_))
}

/// Compiles the solutions that these cases test.
pub(crate) fn compile(catalogue: &Catalogue, cases: &[&Case]) -> Result<(), Stop> {
    let Origin::Foreign(solution) = catalogue.origin else { return Ok(()) };
    cases.iter().try_for_each(|case| solution.compile(case)).map_err(bad)
}

/// Hides or rewords all that doesn't apply.
pub(crate) fn adapt_grammar(grammar: Command) -> Command {
    let summary = ABOUT.lines().next().unwrap_or_default();
    let grammar = grammar.name("golab").about(summary).long_about(ABOUT).mut_args(adapt_argument);
    // `golab` itself handles this command.
    let test = Command::new("test").display_order(0);
    let test = test.about("Run the course's own tests in simulated time, in place of `go test`");
    grammar.subcommand(test).mut_subcommands(|command| {
        let command = match command.get_name() {
            "list" => command.about("List all scenarios, with the Go tests that they replace"),
            "determinism" => {
                command.about("Run scenarios twice, and report runs that differ").long_about(None)
            }
            name if COMMANDS.contains(&name) => command.hide(true),
            _ => command,
        };
        command.mut_args(adapt_argument)
    })
}

fn adapt_argument(argument: Arg) -> Arg {
    let is_scenario = argument.get_value_names().is_some_and(|it| it[0] == "SCENARIO");
    match argument.get_long() {
        Some(name) if OPTIONS.contains(&name) => argument.hide(true),
        Some("year") => argument.long_help(None).help(
            "Apply the names and rules of this year's course, 2020 to 2026 [default: the year that \
             the repository's tests show]",
        ),
        Some("json") if argument.get_action().takes_values() => argument
            .help("Write the result to FILE as a JSON object, also after an error or a signal"),
        Some("seeds") => argument.help(format!(
            "Run the seeds 0 to N-1 [default: {DEFAULT_SEEDS}, or {DEFAULT_DETERMINISM_SEEDS} for \
             `determinism`]"
        )),
        None if is_scenario && argument.is_required_set() => {
            argument.help("A scenario or a Go test")
        }
        None if is_scenario => argument.help(
            "A package (raft), a part (3a), a scenario, a Go test, or a piece of a name (Figure8); \
             all scenarios if omitted",
        ),
        _ => argument,
    }
}

/// Refuses the commands and options that [`adapt_grammar`] hides.
pub(crate) fn check_words(words: &[OsString]) -> Result<(), Stop> {
    for (at, word) in words.iter().enumerate() {
        let word = word.to_string_lossy();
        let name = word.split('=').next().unwrap_or_default();
        if name == "-race" || name == "--race" {
            let why = "the simulator's scenarios don't detect data races; use `golab test -race` \
                       or `go test -race`";
            return Err(bad(why.to_string()));
        }
        let is_option = name.strip_prefix("--").is_some_and(|it| OPTIONS.contains(&it));
        if is_option || name == "fuzz" || at == 1 && COMMANDS.contains(&name) {
            return Err(bad(format!("`{name}` is only for solutions in Rust")));
        }
    }
    Ok(())
}
