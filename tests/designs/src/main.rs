//! The program `designs`: runs `lab` on a solution, or tries the scenarios on its mistakes.

use clap::error::ErrorKind;
use clap::{CommandFactory, Parser, Subcommand};
use designs::mistake::{self, Mistake};
use designs::trial::{Catch, Runs, Trial, most_frequent};
use designs::{DESIGNS, Design};
use lab::cli::{BAD_USE, CLOSED, Console, FAILED, WELL, main_with};
use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;

/// Test the scenarios with solutions that are unlike the reference
#[derive(Parser)]
#[command(name = "designs", after_help = format!("Designs: {}", design_names()))]
#[command(override_usage = "designs <DESIGN> [--mistake NAME] [ARGUMENTS OF lab]...\n       \
                            designs <COMMAND>")]
struct CommandLine {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Count the seeds on which the graded scenarios catch each mistake
    Trial {
        /// Designs or mistakes; all if omitted
        names: Vec<String>,
        /// The number of seeds, from seed 0 on
        #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..))]
        seeds: u64,
        /// Use only the adversary, and no script
        #[arg(long)]
        adversary: bool,
    },
    /// List the mistakes and their sources
    List,
    #[command(external_subcommand)]
    Lab(Vec<String>),
}

fn main() -> ExitCode {
    let result = match CommandLine::parse().command {
        Command::Trial { names, seeds, adversary } => trial(&names, seeds, adversary),
        Command::List => list(),
        Command::Lab(words) => Ok(run_lab(&words[0], &words[1..])),
    };
    ExitCode::from(match result {
        Ok(status) => status,
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => CLOSED,
        Err(error) => {
            eprintln!("error: can't write to standard output: {error}");
            BAD_USE
        }
    })
}

fn design_names() -> String {
    DESIGNS.iter().map(|design| design.name).collect::<Vec<_>>().join(", ")
}

fn find(design: &Design, name: &str) -> Option<&'static Mistake> {
    design.mistakes.iter().find(|mistake| mistake.name == name)
}

/// Ends the program because of a wrong name.
fn refuse(why: &str) -> ! {
    let message =
        format!("{why}; `designs --help` shows the designs, and `designs list` the mistakes");
    CommandLine::command().error(ErrorKind::InvalidValue, message).exit()
}

fn run_lab(design_name: &str, mut arguments: &[String]) -> u8 {
    let Some(design) = DESIGNS.iter().find(|design| design.name == design_name) else {
        refuse(&format!("unknown design `{design_name}`"))
    };
    let mut program = format!("cargo run -p designs -- {design_name}");
    if arguments.first().is_some_and(|word| word == "--mistake") {
        let Some(name) = arguments.get(1) else { refuse("--mistake needs a name") };
        let Some(mistake) = find(design, name) else {
            refuse(&format!("{design_name} has no mistake `{name}`"))
        };
        mistake::set_default(mistake);
        program = format!("{program} --mistake {name}");
        arguments = &arguments[2..];
    }
    let mut console = Console {
        out: &mut io::stdout(),
        err: &mut io::stderr(),
        progress: io::stderr().is_terminal(),
    };
    let words = ["designs"].into_iter().chain(arguments.iter().map(String::as_str));
    main_with(&(design.catalogue)().with_program(program), words, &mut console)
}

fn list() -> io::Result<u8> {
    let mut out = io::stdout();
    writeln!(out, "| design | mistake | what is wrong | source |\n|---|---|---|---|")?;
    for Design { name: design_name, mistakes, .. } in DESIGNS {
        for Mistake { name, about, source } in *mistakes {
            writeln!(out, "| {design_name} | `{name}` | {about} | {source} |")?;
        }
    }
    Ok(WELL)
}

fn trial(names: &[String], seeds: u64, only_adversary: bool) -> io::Result<u8> {
    for name in names {
        if !DESIGNS.iter().any(|design| design.name == name || find(design, name).is_some()) {
            refuse(&format!("unknown design or mistake `{name}`"));
        }
    }
    let is_chosen = |name: &str| names.is_empty() || names.iter().any(|it| it == name);
    let mut out = io::stdout();
    writeln!(out, "| design | mistake | failing seeds | scenario | property |")?;
    writeln!(out, "|---|---|---:|---|---|")?;
    for design in DESIGNS {
        let design_name = design.name;
        let mistakes: Vec<&Mistake> = design
            .mistakes
            .iter()
            .filter(|it| is_chosen(design_name) || is_chosen(it.name))
            .collect();
        if mistakes.is_empty() {
            continue;
        }
        let trial =
            if only_adversary { Ok(Trial::of_adversary(design)) } else { Trial::new(design) };
        let trial = match trial {
            Ok(trial) => trial,
            Err(catch) => {
                let Catch { scenario, seed, failure } = *catch;
                eprintln!("error: {design_name} fails without a mistake: {failure}");
                eprintln!(
                    "To see why: designs {design_name} replay {scenario} --seed {seed} --graded"
                );
                return Ok(FAILED);
            }
        };
        for mistake in mistakes {
            let catches = trial.catches(mistake, 0..seeds, Runs::Twice, usize::MAX);
            write!(out, "| {design_name} | `{}` | {} of {seeds} ", mistake.name, catches.len())?;
            match most_frequent(&catches) {
                Some(it) => writeln!(out, "| `{}` | {} |", it.scenario, it.failure.property)?,
                None => writeln!(out, "| | |")?,
            }
        }
    }
    Ok(WELL)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_manual_has_valid_command_lines() {
        support::manual::check::<super::CommandLine>("designs");
    }
}
