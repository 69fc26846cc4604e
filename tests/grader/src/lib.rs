//! Grades submissions: runs students' crates in a sandbox, on public and hidden seeds.
//!
//! | module | contents |
//! |---|---|
//! | [`cli`] | the program `grader` |
//! | [`submission`] | reads the labs' crates from a folder or an archive |
//! | `shared_state` | finds global variables, which the sandbox can't prevent |
//! | [`sandboxed_build`] | compiles a submission into a program that makes single runs |
//! | `judge_process` | runs that program with limits |
//! | `scenario_grader`, `submission_grader` | grade one scenario, and a whole submission |
//! | `rules`, [`parts`], `seeds` | what a teacher can choose |
//! | [`grade`], `report` | a grade, and the files that are written about it |
//! | `saved_grades` | continues an interrupted batch |
//! | `score`, `late` | the final points, after the weights, the safety cap and the late penalty |
//! | `safety` | the failures that violate a safety property |
//! | `platform`, `table` | the exports, grade sheets and feedback of learning platforms |
//! | `own_sources` | the folder for a plagiarism checker |
//! | `private` | files that other users can't read |

pub mod cli;
pub mod grade;
mod judge_process;
pub mod lab;
mod late;
mod own_sources;
pub mod parts;
mod platform;
mod private;
mod report;
mod rules;
mod safety;
pub mod sandboxed_build;
mod saved_grades;
mod scenario_grader;
mod score;
mod seeds;
mod shared_state;
pub mod submission;
mod submission_grader;
mod table;

// The manifest says why.
use log as _;

#[allow(clippy::disallowed_types, reason = "compilers and submissions take real time")]
type Stopwatch = std::time::Instant;
