//! Tests a Go solution of the labs, unchanged, in simulated time. `docs/learn/GO.md` is its manual.
//!
//! In `golab run`, each life of each node is a process, in lock step with the simulator: it gets
//! one event, runs until all its goroutines are blocked, and answers with what it has sent, saved
//! and applied.
//!
//! | modules | their job |
//! |---|---|
//! | `test` | runs the course's own tests, and needs no simulator |
//! | `program`, `cases` | the command line, and the scenarios that are fair to the course's rules |
//! | `course`, `syntax` | recognise the repository, and parse its code |
//! | `overlay`, `edits`, `toolchain`, `folders` | compile and run Go with the files in `go` |
//! | `compile`, `solution` | the programs of the nodes |
//! | `raft_server`, `services`, `admin` | the roles of nodes, as the scenarios see them |
//! | `remote`, `child`, `record`, `message`, `disk` | a node in another process, and the protocol |
//! | `run`, `commands`, `configs`, `affinity` | what the nodes of a run share |
//! | `hints`, `shown`, `kill`, `results` | the end of a run: its causes, its words, and `--json` |
//! | `gob`, `stacks` | read what Go writes, for the trace and for failures |

#[cfg(not(unix))]
compile_error!("Go's simulated clock doesn't work on Windows; install golab in WSL");

mod admin;
#[cfg(target_os = "linux")]
mod affinity;
mod cases;
mod child;
mod commands;
mod compile;
mod configs;
mod course;
mod disk;
mod edits;
mod folders;
mod gob;
mod hints;
mod kill;
mod message;
mod overlay;
mod places;
mod program;
mod raft_server;
mod record;
mod remote;
mod results;
mod run;
mod services;
mod shown;
mod solution;
mod stacks;
mod syntax;
mod test;
mod toolchain;

use std::process::ExitCode;

fn main() -> ExitCode {
    let words: Vec<_> = std::env::args_os().skip(1).collect();
    match words.split_first() {
        Some((command, rest)) if command == "test" => test::main(rest.to_vec()).into(),
        Some((command, rest)) if command == "help" && rest == ["test"] => {
            test::main(vec!["--help".into()]).into()
        }
        _ => program::main().into(),
    }
}
