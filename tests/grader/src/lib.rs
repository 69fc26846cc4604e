//! Grades submissions: runs students' crates in a sandbox, on public and hidden seeds.
//!
//! | module | contents |
//! |---|---|
//! | [`cli`] | the program `grader` |
//! | [`submission`] | reads the labs' crates from a folder or an archive |
//! | [`shared_state`] | finds global variables, which the sandbox can't prevent |
//! | [`sandboxed_build`] | compiles a submission into a program that makes single runs |
//! | [`judge_process`] | runs that program with limits |
//! | [`scenario_grader`], [`submission_grader`] | grade one scenario, and a whole submission |
//! | [`rules`], [`parts`], [`seeds`] | what a teacher can choose |
//! | [`grade`], [`report`] | a grade, and the files that are written about it |
//! | [`saved_grades`] | continues an interrupted batch |

pub mod cli;
pub mod grade;
pub mod judge_process;
pub mod lab;
mod numbered;
pub mod parts;
pub mod report;
pub mod rules;
pub mod sandboxed_build;
pub mod saved_grades;
pub mod scenario_grader;
pub mod seeds;
pub mod shared_state;
pub mod submission;
pub mod submission_grader;

#[allow(clippy::disallowed_types, reason = "compilers and submissions take real time")]
type Stopwatch = std::time::Instant;
