//! Runs the Raft in a new process for each job. So a stack overflow doesn't end the server, and an
//! endless loop doesn't keep a core busy.
//!
//! A worker reads its job from standard input. Its answer is the last line of its standard error,
//! where Rust also says why a process aborts.

use super::frame::Plan;
use super::story::Story;
use crate::cli::text::clip;
use crate::cli::toolkit::{Stop, bad};
use harness::raft_cluster::RaftImpl;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpListener};
use std::path::PathBuf;
use std::process::{self, Command, ExitStatus, Stdio};
use std::time::Duration;
use std::{env, fs, thread};

/// How many of a worker's last lines are kept, and the most bytes in each.
const KEPT_LINES: usize = 3;
const MAX_LINE: u64 = 64 << 20;

/// How long a worker waits for standard error, which a thread that hangs may have locked.
const LOCK_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Serialize, Deserialize)]
pub(crate) enum Job {
    Story { scenario: String, seed: u64 },
    Frame(Plan),
}

/// Does the job on standard input, and ends the process with all threads that hang.
pub(crate) fn work(raft: RaftImpl) -> ! {
    let answer = serde_json::from_reader(io::stdin().lock()).and_then(|job| match job {
        Job::Story { scenario, seed } => serde_json::to_string(&Story::of(raft, &scenario, seed)),
        Job::Frame(plan) => serde_json::to_string(&plan.play(raft)),
    });
    thread::spawn(|| {
        thread::sleep(LOCK_TIMEOUT);
        process::exit(1)
    });
    let status = i32::from(answer.is_err());
    let mut output = io::stderr().lock();
    let _ = writeln!(output, "\n{}", answer.unwrap_or_else(|it| format!("invalid job: {it}")));
    process::exit(status)
}

pub(crate) struct Workers {
    program: PathBuf,
    /// Another name for the program, if its folder allows that. The next `cargo test` replaces the
    /// program by one without the feature `play`.
    link: Option<PathBuf>,
}

impl Workers {
    pub(crate) fn new() -> Result<Self, Stop> {
        let program =
            env::current_exe().map_err(|it| bad(format!("cannot find this program: {it}")))?;
        Ok(Self { program, link: None })
    }

    /// Makes the link of the server on this port. Removes the links that Ctrl-C has left behind.
    pub(crate) fn link(&mut self, own_port: u16) {
        for file in fs::read_dir(self.program.with_file_name("")).into_iter().flatten().flatten() {
            let path = file.path();
            let name = path.file_stem().unwrap_or_default().to_string_lossy();
            let Some(Ok(port)) = name.strip_prefix(".play-").map(str::parse::<u16>) else {
                continue;
            };
            // While this holds the port, no server can need the link.
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port));
            if listener.is_ok() || own_port == port {
                let _ = fs::remove_file(&path);
            }
        }
        let link =
            self.program.with_file_name(format!(".play-{own_port}{}", env::consts::EXE_SUFFIX));
        self.link = fs::hard_link(&self.program, &link).is_ok().then_some(link);
    }

    pub(crate) fn remove_link(&self) {
        if let Some(link) = &self.link {
            let _ = fs::remove_file(link);
        }
    }

    /// Returns the answer to a job, or else how the worker has ended.
    pub(crate) fn run<T: DeserializeOwned>(&self, job: &Job) -> Result<T, String> {
        let (status, lines) = self.output(job).map_err(|error| {
            format!("cannot run {}: {error}; start `play` again", self.program.display())
        })?;
        if status.success()
            && let Some(Ok(answer)) = lines.back().map(|it| serde_json::from_str(it))
        {
            return Ok(answer);
        }
        let said: Vec<_> = lines.iter().map(|it| clip(it.trim(), 200)).collect();
        Err(format!("the process of the Raft has ended with {status}\n{}", said.join("\n").trim()))
    }

    fn output(&self, job: &Job) -> io::Result<(ExitStatus, VecDeque<String>)> {
        let mut command = Command::new(self.link.as_ref().unwrap_or(&self.program));
        command.args(["play", "--worker"]);
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;
        // If this fails, the worker has ended, and its output says why.
        let _ = child.stdin.take().expect("it is piped").write_all(&serde_json::to_vec(job)?);
        let mut output = BufReader::new(child.stderr.take().expect("it is piped"));
        let (mut lines, mut line) = (VecDeque::new(), Vec::new());
        while output.by_ref().take(MAX_LINE).read_until(b'\n', &mut line)? > 0 {
            if lines.len() == KEPT_LINES {
                lines.pop_front();
            }
            lines.push_back(String::from_utf8_lossy(&line).into_owned());
            line.clear();
        }
        Ok((child.wait()?, lines))
    }
}
