//! Gives the command lines in the manual and the examples to the programs' parsers.
//!
//! A parser is private to its program, so each program has a unit test that calls [`check`]. The
//! tests of this package make sure that no program is left out.

mod lines;
mod pages;
#[cfg(test)]
mod tests;

use clap::Parser;
use clap::error::{ContextKind, ErrorKind};
use lines::CommandLine;

/// Parses each command line of a program, and runs none.
///
/// # Panics
/// If the parser refuses a line, or if the manual has no line for the program.
pub fn check<Arguments: Parser>(program: &str) {
    check_with(program, |words| Arguments::try_parse_from(words).map(drop));
}

/// Like [`check`], for a program that does more than clap to parse its arguments. The first word
/// that `parse` gets is the program's name.
///
/// # Panics
/// As `check` does.
pub fn check_with(program: &str, parse: impl Fn(&[String]) -> Result<(), clap::Error>) {
    let mut lines = pages::command_lines();
    lines.retain(|line| line.words[0] == program);
    assert!(!lines.is_empty(), "the manual has no command line for {program}");
    let mut refused = Vec::new();
    for line in lines {
        if let Err(error) = parse(&line.words)
            && is_mistake(&line, &error)
        {
            refused.push(format!("{}: {}\n{error}", line.page, line.words.join(" ")));
        }
    }
    assert!(refused.is_empty(), "{program} refuses these command lines:\n\n{}", refused.join("\n"));
}

fn is_mistake(line: &CommandLine, error: &clap::Error) -> bool {
    let has_no_value =
        error.get(ContextKind::InvalidValue).is_some_and(|value| value.to_string().is_empty());
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => false,
        // A sentence may name only a command or an option, as in `kvraft status --wait`.
        ErrorKind::MissingRequiredArgument
        | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => !line.is_in_sentence,
        ErrorKind::InvalidValue if has_no_value => !line.is_in_sentence,
        _ => true,
    }
}
