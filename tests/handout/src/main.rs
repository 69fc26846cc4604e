//! The program `handout`.

use clap::{Parser, value_parser};
use handout::{Course, Record, SafetyCap, labs_of_year};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

/// Write a repository for students: chapters, skeletons and tests, without solutions
#[derive(Parser)]
#[command(name = "handout", version, max_term_width = 100)]
struct Arguments {
    /// A new folder, or an earlier hand-out. Nothing that a person has edited there is overwritten
    folder: PathBuf,
    /// All labs of the course in this year
    #[arg(long, value_parser = value_parser!(u16).range(2000..))]
    year: Option<u16>,
    /// These labs, beside those in the folder: lab0, once, versions, lab2, lab3, rsm, lab4a, lab4b, moves
    #[arg(long, value_delimiter = ',')]
    labs: Vec<String>,
    /// The solutions of these labs, so that later labs don't need the student's own: lab2 (or raft), rsm, lab4a
    #[arg(long, value_name = "LABS", value_delimiter = ',')]
    give: Vec<String>,
    /// Highest percentage of a lab's points after a violation of safety; 100 is no cap [default:
    /// that of the folder, otherwise 70]
    #[arg(long, value_name = "PERCENT")]
    safety_cap: Option<SafetyCap>,
}

fn main() -> ExitCode {
    match run(Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::from(2)
        }
    }
}

fn run(Arguments { folder, year, mut labs, give, safety_cap }: Arguments) -> Result<(), String> {
    labs.extend(year.into_iter().flat_map(labs_of_year).map(ToString::to_string));
    // Students can edit the record, and `moves` comes with parts of other labs.
    let has_moves = folder.join("tests/harness/src/kvsrv_cluster/moves.rs").exists()
        && folder.join("shardmaster/src/balance.rs").exists();
    let earlier = Record::read(&folder)?.into_iter().flat_map(|it| it.course.labs);
    labs.extend(earlier.filter(|lab| has_moves || !lab.to_lowercase().contains("moves")));
    let mut course = Course::new(&labs, &give)?;
    if course.labs.is_empty() {
        return Err("name the labs, as in --year 2025 or --labs versions,lab2".into());
    }
    if year.is_some() && course.gives("lab2") && !course.has("lab0") {
        course.labs.insert(0, "lab0".into());
    }
    let root = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."));
    let written = handout::write(root, &course, &folder, safety_cap)?;
    println!(
        "{} has the labs {}; files written: {}",
        folder.display(),
        course.labs.join(", "),
        written.files
    );
    for solution in course.reveals() {
        println!("It reveals {solution}.");
    }
    if course.reveals().is_empty() {
        println!(
            "It has no solution. Of lab0, it has only the chapter, because the crate would reveal Raft."
        );
    }
    if let Some(percent) = Record::read(&folder)?.and_then(|it| it.safety_cap()) {
        println!(
            "A lab that violates safety gets at most {percent}% of its points. --safety-cap \
             changes that."
        );
    }
    if !written.kept_labs.is_empty() {
        println!("The folders of these labs stay as they are: {}", written.kept_labs.join(", "));
    }
    for file in written.kept_files {
        eprintln!(
            "warning: {file} has been edited, so it isn't updated. To get the new one, delete it and run this again"
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_manual_has_valid_command_lines() {
        support::manual::check::<super::Arguments>("handout");
    }
}
