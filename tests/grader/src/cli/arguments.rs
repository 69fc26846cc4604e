//! The options of the program `grader`.

use crate::late::LocalTime;
use crate::report::Visibility;
use crate::rules::Allow;
use crate::{score, table};
use clap::{Parser, value_parser};
use handout::SafetyCap;
use scenarios::internal::{GRADER_CPU, GRADER_MEMORY};
use std::path::PathBuf;

const POINTS: &str = "Final points";
const PLATFORMS: &str = "Platforms and other tools";

/// Grade submissions: run students' labs in a sandbox, on public and hidden seeds
#[derive(Debug, Parser)]
#[command(name = "grader", version, max_term_width = 100)]
pub(crate) struct Arguments {
    /// Submissions: folders or archives (.zip, .tar, .tar.gz, .tgz) with a repository, a lab's
    /// folder or its `src`. Or one folder or zip with the submissions of all students
    #[arg(value_name = "PATH", required = true)]
    pub submissions: Vec<PathBuf>,
    /// Whether each PATH has the submissions of many students [default: with --sheet, or if there
    /// is one PATH, and several of its entries have the same lab or are named by Moodle, Canvas or
    /// Blackboard]
    #[arg(long, value_name = "yes|no", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "yes")]
    #[arg(value_parser = clap::builder::BoolishValueParser::new(), hide_possible_values = true)]
    pub class: Option<bool>,
    /// Your own copy of the hand-out. Submissions can then use only the solutions that it gives,
    /// and its safety cap applies
    #[arg(long, value_name = "DIR")]
    pub handout: Option<PathBuf>,
    /// Number of hidden seeds to draw if there is no --seeds-file. Later runs with the same --out
    /// reuse them
    #[arg(long, value_name = "N", default_value_t = 20)]
    pub hidden: u16,
    /// File with hidden seeds of your own, one number per line; `-` reads standard input
    #[arg(long, value_name = "FILE")]
    pub seeds_file: Option<PathBuf>,
    /// Number of public seeds, which are 0 to N-1
    #[arg(long, value_name = "N", default_value_t = 10)]
    pub visible: u64,
    /// Folder for the results
    #[arg(long, value_name = "DIR", default_value = "grades")]
    pub out: PathBuf,
    /// Grade only these parts, such as 2a,2b. A part that no submission has is an error, except
    /// with --class=no
    #[arg(long, value_name = "PARTS", value_delimiter = ',')]
    pub parts: Option<Vec<String>>,
    /// Number of threads [default: one per core]
    #[arg(long, value_name = "N", value_parser = value_parser!(u16).range(1..=1024))]
    pub jobs: Option<u16>,
    /// Permit something that is forbidden by default; can be repeated
    #[arg(long, value_name = "WHAT", value_enum)]
    pub allow: Vec<Allow>,
    /// CPU time limit of a run in seconds
    #[arg(long, value_name = "S", default_value_t = GRADER_CPU.as_secs() as u32)]
    #[arg(value_parser = value_parser!(u32).range(1..=3600))]
    pub cpu: u32,
    /// Memory limit of a run in megabytes
    #[arg(long, value_name = "MB", default_value_t = GRADER_MEMORY as u32)]
    #[arg(value_parser = value_parser!(u32).range(64..))]
    pub memory: u32,
    /// Time limit of a submission in minutes; after it, the remaining runs are skipped
    #[arg(long, value_name = "MIN", default_value_t = 60)]
    #[arg(value_parser = value_parser!(u32).range(1..))]
    pub budget: u32,
    /// Grade everything again, including submissions that already have a grade
    #[arg(long)]
    pub fresh: bool,
    /// Root of this repository, if it was moved since the grader was compiled
    #[arg(long, value_name = "DIR")]
    pub tree: Option<PathBuf>,
    /// Points of parts, such as 2a=20,2b=30. Without --parts, only these parts are graded
    #[arg(long, value_name = "PART=POINTS", value_delimiter = ',', value_parser = weight)]
    #[arg(help_heading = POINTS)]
    pub weights: Vec<Weight>,
    /// Highest percentage of a lab's points after a violation of safety; 100 is no cap [default:
    /// that of --handout, otherwise 70]
    #[arg(long, value_name = "PERCENT", help_heading = POINTS)]
    pub safety_cap: Option<SafetyCap>,
    /// Percentage of its points that a late submission loses for each begun day
    #[arg(long, value_name = "PERCENT", value_parser = percent, help_heading = POINTS)]
    pub late_penalty: Option<u64>,
    /// Highest late penalty [default: 100]
    #[arg(long, value_name = "PERCENT", value_parser = percent, help_heading = POINTS)]
    #[arg(requires = "late_penalty")]
    pub max_late_penalty: Option<u64>,
    /// Deadline for the attempts in an export of Blackboard, such as "2026-01-31 23:59"
    #[arg(long, value_name = "TIME", value_parser = LocalTime::parse, help_heading = POINTS)]
    pub deadline: Option<LocalTime>,
    /// CSV file with a student and the days late in each row. It overrides the platform
    #[arg(long, value_name = "FILE", help_heading = POINTS)]
    pub late_days: Option<PathBuf>,
    /// Grade sheet from Moodle, Canvas or Blackboard. A copy with the points is written to --out
    #[arg(long, value_name = "FILE", help_heading = PLATFORMS)]
    pub sheet: Option<PathBuf>,
    /// Title or number of the assignment, if the sheet has several
    #[arg(long, value_name = "TITLE", requires = "sheet", help_heading = PLATFORMS)]
    pub column: Option<String>,
    /// When Gradescope shows students their points and the results of hidden seeds
    #[arg(long, value_name = "WHEN", value_enum, default_value = "visible")]
    #[arg(help_heading = PLATFORMS)]
    pub hidden_results: Visibility,
    /// Also write only each student's own sources into this folder, for a plagiarism checker
    #[arg(long, value_name = "DIR", help_heading = PLATFORMS)]
    pub sources: Option<PathBuf>,
}

/// The points that a teacher gives a part.
#[derive(Clone, Debug)]
pub(crate) struct Weight {
    /// The part's name in lower case.
    pub part: String,
    pub hundredths: u64,
}

fn weight(text: &str) -> Result<Weight, String> {
    let Some((part, points)) = text.split_once('=') else {
        return Err("write a part and its points, with a point for decimals: 2a=12.5".into());
    };
    Ok(Weight { part: part.trim().to_lowercase(), hundredths: table::hundredths(points)? })
}

/// Parses `10` or `10%`, and returns hundredths of a percent.
fn percent(text: &str) -> Result<u64, String> {
    let hundredths = table::hundredths(text.trim().trim_end_matches('%'))?;
    if hundredths > score::ALL {
        return Err("write a percentage from 0 to 100".into());
    }
    Ok(hundredths)
}

#[cfg(test)]
mod tests {
    use super::Arguments;
    use clap::Parser;

    #[test]
    fn version_names_the_release() {
        let output = Arguments::try_parse_from(["grader", "--version"]).map(drop).unwrap_err();
        assert_eq!(output.to_string(), format!("grader {}\n", env!("CARGO_PKG_VERSION")));
    }

    #[test]
    fn the_manual_has_valid_command_lines() {
        support::manual::check::<Arguments>("grader");
    }
}
