//! What differs for solutions in another language, which the program `golab` tests.

use super::toolkit::{Stop, bad};
use clap::{Arg, Command};
use scenarios::catalogue::{Case, Catalogue};
use scenarios::internal::foreign_compiler;
use std::ffi::OsString;

/// The commands and options that only solutions in Rust have.
const COMMANDS: [&str; 6] = ["play", "fuzz", "search", "merge", "scale", "check-history"];
const OPTIONS: [&str; 4] = ["graded", "reads", "year", "hide-data"];

const ABOUT: &str = "Run your Go solution of the 6.824 or 6.5840 labs in a deterministic simulation

Start this program in the folder of your course repository. It changes none of your files. The seed
of a run determines every delay, lost message and crash, and the order of your goroutines. So any
failure can be replayed exactly.

To test a Raft in another language, name its command: golab --program 'python3 raft.py' run";

pub fn is_foreign(catalogue: &Catalogue) -> bool {
    foreign_compiler(catalogue).is_some()
}

/// Compiles the solutions that these cases test.
pub fn compile(catalogue: &Catalogue, cases: &[&Case]) -> Result<(), Stop> {
    let Some(compile) = foreign_compiler(catalogue) else { return Ok(()) };
    cases.iter().try_for_each(|case| compile(case)).map_err(bad)
}

/// Hides all that doesn't apply.
pub fn adapt_grammar(grammar: Command) -> Command {
    let hide = |option: Arg| {
        let is_for_rust = option.get_long().is_some_and(|it| OPTIONS.contains(&it));
        if is_for_rust { option.hide(true) } else { option }
    };
    let summary = ABOUT.lines().next().unwrap_or_default();
    let grammar = grammar.name("golab").about(summary).long_about(ABOUT).mut_args(hide);
    grammar.mut_subcommands(|command| {
        let is_for_rust = COMMANDS.contains(&command.get_name());
        command.hide(is_for_rust).mut_args(hide)
    })
}

/// Refuses the commands and options that [`adapt_grammar`] hides.
pub fn check_words(words: &[OsString]) -> Result<(), Stop> {
    for (at, word) in words.iter().enumerate() {
        let word = word.to_string_lossy();
        let name = word.split('=').next().unwrap_or_default();
        let is_option = name.strip_prefix("--").is_some_and(|it| OPTIONS.contains(&it));
        if is_option || at == 1 && COMMANDS.contains(&name) {
            return Err(bad(format!("`{name}` is only for solutions in Rust; see --help")));
        }
    }
    Ok(())
}
