//! Starts the [program](judge) that contains a submission, once for each run, and classifies how it
//! ended.

use crate::grade::Reason;
use judge::protocol::{Request, Response, Task};
use process::child::{self, End, Limits, Output};
use scenarios::catalogue::is_adversary;
use scenarios::internal::ADVERSARY_FACTOR;
use std::hash::BuildHasher;
use std::io;
use std::path::PathBuf;

/// The longest response, in bytes. It comes last in a run's output, whose middle is dropped.
const MAX_RESPONSE: usize = 1 << 20;

/// The longest response with a trace or a page, in bytes.
const MAX_TRACE: usize = 1 << 28;

/// A run's output is cut after this many bytes before it is shown.
const MAX_SHOWN: usize = 4_000;

/// The program that contains a submission.
#[derive(Clone, Debug)]
pub(crate) struct JudgeProcess {
    /// The executable.
    pub program: PathBuf,
    /// The program's working directory.
    pub folder: PathBuf,
    /// The limits of each run on time and memory.
    pub limits: Limits,
    /// Whether the submission may start threads.
    pub threads: bool,
}

/// The outcome of one process.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RunOutput {
    /// The response, or why there is none.
    pub response: Result<Response, Reason>,
    /// What the submission printed, shortened.
    pub printed: String,
}

impl JudgeProcess {
    /// Runs a scenario on a seed, in a process of its own.
    ///
    /// # Errors
    /// If the program can't be started, which isn't the submission's fault.
    pub(crate) fn run(&self, scenario: &str, seed: u64, task: Task) -> io::Result<RunOutput> {
        let times = if is_adversary(scenario) { ADVERSARY_FACTOR } else { 1 };
        let Limits { cpu, real, memory } = self.limits;
        let limits =
            Limits { cpu: cpu.saturating_mul(times), real: real.saturating_mul(times), memory };
        let tail = if task == Task::Verdict { MAX_RESPONSE } else { MAX_TRACE };
        let (scenario, threads, secret) = (scenario.to_string(), self.threads, secret());
        let request = Request { secret, scenario, seed, task, threads };
        let mut command = child::limited(&self.program, limits);
        command.current_dir(&self.folder).env_clear();
        let input = serde_json::to_vec(&request)?;
        let output = child::communicate_and_cut(command, &input, limits, (2 * MAX_SHOWN, tail))?;
        read_output(&output, &request.secret)
    }
}

/// Returns a random text that marks the judge's response, so that a submission can't fake one. The text doesn't
/// influence the run.
#[allow(clippy::disallowed_types, reason = "a secret has to be random")]
fn secret() -> String {
    let word = || std::collections::hash_map::RandomState::new().hash_one(0);
    format!("{:016x}{:016x}", word(), word())
}

fn read_output(output: &Output, secret: &str) -> io::Result<RunOutput> {
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    let mut responses = stdout.lines().filter_map(|line| line.strip_prefix(secret));
    let (response, second) = (responses.next(), responses.next());
    let printed = stdout.lines().filter(|line| !line.starts_with(secret)).map(str::to_string);
    let printed = shorten(printed.chain(stderr.lines().map(without_thread_id)));
    let response = match (output.end, response) {
        // The judge responds only once, so the submission knows the secret and has faked a response.
        _ if second.is_some() => Err(Reason::Forbidden),
        (End::Exited(0), Some(json)) => Ok(serde_json::from_str(json)?),
        (End::Exited(126 | 127), None) if stdout.is_empty() => {
            return Err(io::Error::other(format!("cannot start a run: {stderr}")));
        }
        (end, _) => Err(reason(end, &stderr)),
    };
    Ok(RunOutput { response, printed })
}

/// Classifies a process that ended without a response.
fn reason(end: End, stderr: &str) -> Reason {
    /// The signal for a forbidden system call on Linux.
    const SIGSYS: i32 = 31;
    match end {
        End::OutOfCpuTime | End::OutOfTime => Reason::Time,
        End::Idle => Reason::Deadlock,
        End::TooMuchOutput => Reason::Output,
        End::Signaled(SIGSYS) => Reason::Forbidden,
        _ if stderr.contains("memory allocation of") => Reason::Memory,
        _ if stderr.contains("has overflowed its stack") => Reason::StackOverflow,
        End::Signaled(_) | End::Exited(_) => Reason::Exited,
    }
}

/// Removes the thread id from Rust's messages about a panic, since it differs in each run.
fn without_thread_id(line: &str) -> String {
    const MAIN: &str = "thread 'main' (";
    let parts =
        line.split_once(MAIN).and_then(|(before, rest)| Some((before, rest.split_once(')')?)));
    match parts {
        Some((before, (id, rest))) if id.bytes().all(|it| it.is_ascii_digit()) => {
            format!("{before}thread 'main'{rest}")
        }
        _ => line.to_string(),
    }
}

fn shorten(lines: impl Iterator<Item = String>) -> String {
    let mut text = String::new();
    for line in lines.filter(|line| !line.is_empty()) {
        let room = MAX_SHOWN - text.len().min(MAX_SHOWN);
        if line.len() > room {
            let end = line.floor_char_boundary(room);
            return text + &line[..end] + "…\n";
        }
        text += &line;
        text += "\n";
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn output(end: End, stdout: &str, stderr: &str) -> Output {
        Output { end, stdout: stdout.into(), stderr: stderr.into() }
    }

    #[test]
    fn only_a_line_with_the_secret_is_a_response() {
        let response = Response { digest: (1, 2, 3), ..Response::default() };
        let json = serde_json::to_string(&response).unwrap();
        let stdout = format!("hello\nguess {json}\nhalf a line\n5ec4e7 {json}\n");
        let it = read_output(&output(End::Exited(0), &stdout, "oh\n"), "5ec4e7").unwrap();
        assert_eq!(it.response, Ok(response));
        assert_eq!(it.printed, format!("hello\nguess {json}\nhalf a line\noh\n"));
        let twice = stdout.clone() + &format!("5ec4e7 {json}\n");
        let it = read_output(&output(End::Exited(0), &twice, ""), "5ec4e7").unwrap();
        assert_eq!(it.response, Err(Reason::Forbidden));
        let it = read_output(&output(End::Exited(0), &stdout, ""), "another").unwrap();
        assert_eq!(it.response, Err(Reason::Exited));
    }

    #[test]
    fn each_end_has_its_reason() {
        let reason = |end, stderr| {
            read_output(&output(end, "x", stderr), "5ec4e7").unwrap().response.unwrap_err()
        };
        assert_eq!(reason(End::OutOfCpuTime, ""), Reason::Time);
        assert_eq!(reason(End::OutOfTime, ""), Reason::Time);
        assert_eq!(reason(End::Idle, ""), Reason::Deadlock);
        assert_eq!(reason(End::TooMuchOutput, ""), Reason::Output);
        assert_eq!(reason(End::Signaled(31), ""), Reason::Forbidden);
        assert_eq!(reason(End::Signaled(9), ""), Reason::Exited);
        assert_eq!(reason(End::Exited(0), ""), Reason::Exited);
        assert_eq!(
            reason(End::Signaled(6), "memory allocation of 99 bytes failed"),
            Reason::Memory
        );
        let stderr = "\nthread 'main' (7) has overflowed its stack\nfatal runtime error";
        assert_eq!(reason(End::Signaled(6), stderr), Reason::StackOverflow);
    }

    #[test]
    fn thread_ids_are_removed() {
        let line = without_thread_id("thread 'main' (4711) has overflowed its stack");
        assert_eq!(line, "thread 'main' has overflowed its stack");
        for line in ["thread 'main' has (7)", "thread 'main' (x) panicked", "thread 'main' (7", ""]
        {
            assert_eq!(without_thread_id(line), line);
        }
    }

    #[test]
    fn long_output_is_shortened() {
        let long = "é".repeat(MAX_SHOWN);
        let text = shorten(["short", "", &long].into_iter().map(str::to_string));
        assert!(text.len() <= MAX_SHOWN + 10, "{}", text.len());
        assert!(text.starts_with("short\né") && text.ends_with("é…\n"));
    }
}
