//! Runs a program with limits on time, memory and output.

use std::collections::VecDeque;
use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

#[allow(clippy::disallowed_types, reason = "a real program takes real time")]
type Stopwatch = std::time::Instant;

/// The resources that a program may use. On Unix, each file that it writes is also limited to 1
/// GiB.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// CPU time. Has an effect only on Unix.
    pub cpu: Duration,
    /// Wall-clock time. Choose it long enough for a busy machine.
    pub real: Duration,
    /// Address space in bytes. Has an effect only on Unix systems that support this limit.
    pub memory: u64,
}

/// A program to run.
#[derive(Clone, Debug)]
pub struct Program {
    /// The executable.
    pub file: PathBuf,
    /// Its arguments.
    pub arguments: Vec<OsString>,
    /// Its working directory.
    pub folder: PathBuf,
    /// The file for its standard output. If this is `None`, the output is discarded.
    pub out: Option<PathBuf>,
    /// The file for its standard error.
    pub err: PathBuf,
}

/// How a program ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The program exited with this status.
    Exited(i32),
    /// The program was killed by this signal.
    Signaled(i32),
    /// The program was killed at the limit on CPU time.
    OutOfCpuTime,
    /// The program was killed at the limit on wall-clock time.
    OutOfTime,
    /// The program was killed because it was blocked and used no CPU time, as in a deadlock. This
    /// is detected on Linux only.
    Idle,
    /// The program was killed because it printed too much.
    TooMuchOutput,
}

/// How a program ended, and what it printed.
#[derive(Clone, Debug)]
pub struct Output {
    /// How the program ended.
    pub end: End,
    /// Its standard output, up to the `max_output` of [`communicate`].
    pub stdout: Vec<u8>,
    /// Its standard error, up to the `max_output` of [`communicate`].
    pub stderr: Vec<u8>,
}

/// Environment variables that change how tests run. [`Program::run`] removes them.
const VARIABLES: [&str; 5] =
    ["LAB_SEED", "LAB_SEEDS", "UPDATE_GOLDENFILES", "RUST_BACKTRACE", "RUST_TEST_THREADS"];

/// The largest file that a program may write, in bytes.
const FILE_SIZE: u64 = 1 << 30;

/// How long to wait between two checks whether a program has ended: at first, and at most.
const POLL: (Duration, Duration) = (Duration::from_millis(1), Duration::from_millis(50));

impl Program {
    /// Runs the program until it ends or reaches a limit.
    pub fn run(&self, limits: Limits) -> io::Result<End> {
        let mut command = limited(&self.file, limits);
        command.args(&self.arguments).current_dir(&self.folder).stdin(Stdio::null());
        command.stdout(match &self.out {
            Some(path) => File::create(path)?.into(),
            None => Stdio::null(),
        });
        command.stderr(File::create(&self.err)?);
        for variable in VARIABLES {
            command.env_remove(variable);
        }
        let child = command.spawn().map_err(|error| {
            io::Error::new(error.kind(), format!("cannot run {}: {error}", self.file.display()))
        })?;
        let mut guard = Guard { child, is_group: false };
        wait(&mut guard.child, limits.real, || None)
    }
}

/// Runs a program with `input` as its standard input. Collects up to `max_output` bytes each of its
/// standard output and standard error.
///
/// If `single_process` is true, the program must not start others, and is killed when it is
/// [idle](End::Idle). Otherwise it runs in a process group of its own, and the processes that it
/// started are killed together with it.
///
/// # Errors
/// If the program can't be started.
pub fn communicate(
    command: Command,
    input: &[u8],
    limits: Limits,
    max_output: usize,
    single_process: bool,
) -> io::Result<Output> {
    let read = |pipe: &mut dyn Read, too_much: &AtomicBool| read_up_to(pipe, max_output, too_much);
    run_and_read(command, input, limits, &read, single_process)
}

/// Does what [`communicate`] does for a single process, which may print any amount. Keeps the first
/// `head` and the last `tail` bytes of each output.
///
/// # Errors
/// If the program can't be started.
pub fn communicate_and_cut(
    command: Command,
    input: &[u8],
    limits: Limits,
    (head, tail): (usize, usize),
) -> io::Result<Output> {
    run_and_read(command, input, limits, &|pipe, _| read_ends(pipe, head, tail), true)
}

/// Reads a pipe, and may set the flag to have the program killed.
type Reader<'a> = dyn Fn(&mut dyn Read, &AtomicBool) -> Vec<u8> + Sync + 'a;

fn run_and_read(
    mut command: Command,
    input: &[u8],
    limits: Limits,
    read: &Reader<'_>,
    single_process: bool,
) -> io::Result<Output> {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    #[cfg(unix)]
    if !single_process {
        std::os::unix::process::CommandExt::process_group(&mut command, 0);
    }
    let mut child = Guard { child: command.spawn()?, is_group: !single_process };
    let pipes = (child.child.stdin.take(), child.child.stdout.take(), child.child.stderr.take());
    let (Some(mut stdin), Some(mut stdout), Some(mut stderr)) = pipes else {
        return Err(io::Error::other("the program has no pipes"));
    };
    let too_much = &AtomicBool::new(false);
    thread::scope(|scope| {
        let stdout = scope.spawn(move || read(&mut stdout, too_much));
        let stderr = scope.spawn(move || read(&mut stderr, too_much));
        // This fails if the program doesn't read its input, which is not an error.
        let _ = stdin.write_all(input);
        drop(stdin);
        let mut idle = IdleDetector::of(&child.child);
        let end = wait(&mut child.child, limits.real, || {
            let too_much = too_much.load(Ordering::Relaxed).then_some(End::TooMuchOutput);
            too_much.or_else(|| (single_process && idle.is_idle()).then_some(End::Idle))
        });
        drop(child); // Kills the program. That closes its pipes, so the threads end.
        let join =
            |reader: thread::ScopedJoinHandle<'_, Vec<u8>>| reader.join().unwrap_or_default();
        let (stdout, stderr) = (join(stdout), join(stderr));
        let end = if too_much.load(Ordering::Relaxed) { End::TooMuchOutput } else { end? };
        Ok(Output { end, stdout, stderr })
    })
}

/// Reads a pipe to its end, or up to `max` bytes, and sets `too_much` if there was more.
fn read_up_to(mut pipe: impl Read, max: usize, too_much: &AtomicBool) -> Vec<u8> {
    let mut bytes = Vec::new();
    // If reading fails, the bytes read so far are returned.
    let _ = pipe.by_ref().take(max as u64).read_to_end(&mut bytes);
    if bytes.len() == max && matches!(pipe.read(&mut [0]), Ok(1)) {
        too_much.store(true, Ordering::Relaxed);
    }
    bytes
}

/// Reads a pipe to its end, and returns its first `head` and its last `tail` bytes.
fn read_ends(pipe: &mut dyn Read, head: usize, tail: usize) -> Vec<u8> {
    let (mut bytes, mut rest, mut buffer) = (Vec::new(), VecDeque::<u8>::new(), [0; 8192]);
    // If reading fails, the bytes read so far are returned.
    let _ = pipe.take(head as u64).read_to_end(&mut bytes);
    while let Ok(count @ 1..) = pipe.read(&mut buffer) {
        rest.drain(..(rest.len() + count).saturating_sub(tail).min(rest.len()));
        rest.extend(&buffer[count.saturating_sub(tail)..count]);
    }
    bytes.extend(rest);
    bytes
}

/// A process that is blocked for this long without using CPU time counts as idle.
const IDLE: Duration = Duration::from_secs(3);

/// Detects a blocked process. A process that is ready to run, but gets no CPU on a busy machine,
/// isn't blocked.
struct IdleDetector {
    stat: PathBuf,
    ticks: String,
    since: Stopwatch,
}

impl IdleDetector {
    fn of(child: &Child) -> Self {
        let stat = format!("/proc/{}/stat", child.id()).into();
        Self { stat, ticks: String::new(), since: Stopwatch::now() }
    }

    fn is_idle(&mut self) -> bool {
        let stat = fs::read_to_string(&self.stat).unwrap_or_default();
        // The text is "pid (name) state …". The name can contain brackets, so it ends at the last
        // closing bracket.
        let mut fields = stat.rsplit(") ").next().unwrap_or_default().split(' ');
        let is_blocked = fields.next() == Some("S");
        // The CPU time of the process, as user time and system time.
        let ticks: Vec<&str> = fields.skip(10).take(2).collect();
        let ticks = ticks.join(" ");
        if !is_blocked || ticks != self.ticks {
            (self.ticks, self.since) = (ticks, Stopwatch::now());
        }
        self.since.elapsed() > IDLE
    }
}

/// Waits until a program ends, `timeout` has passed, or `stop` returns a reason to kill it. It
/// doesn't kill the program.
pub fn wait(
    child: &mut Child,
    timeout: Duration,
    mut stop: impl FnMut() -> Option<End>,
) -> io::Result<End> {
    let (began, mut pause) = (Stopwatch::now(), POLL.0);
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(end(status));
        }
        if let Some(end) = stop() {
            return Ok(end);
        }
        if began.elapsed() > timeout {
            return Ok(End::OutOfTime);
        }
        #[allow(clippy::disallowed_methods, reason = "a real program takes real time")]
        thread::sleep(pause);
        pause = (2 * pause).min(POLL.1);
    }
}

/// Kills the program when dropped, together with its process group if it leads one.
struct Guard {
    child: Child,
    is_group: bool,
}

impl Drop for Guard {
    fn drop(&mut self) {
        // Even if the program has ended, other processes of its group may still run.
        if cfg!(unix) && self.is_group {
            let kill = ["-c", "kill -s KILL -- -$0 2>/dev/null", &self.child.id().to_string()];
            let _ = Command::new("/bin/sh").args(kill).status();
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Returns a command that runs a program with limits on CPU time, memory, stack and file size.
///
/// A shell sets the limits and then `exec`s the program, so both have the same process id. Limits
/// that the system doesn't support are skipped. Only Unix supports any.
pub fn limited(file: &Path, limits: Limits) -> Command {
    if !cfg!(unix) {
        return Command::new(file);
    }
    let (seconds, kilobytes) = (limits.cpu.as_secs().max(1), limits.memory / 1024);
    let blocks = FILE_SIZE / 512;
    let script = format!(
        "ulimit -c 0; ulimit -s 8192; ulimit -S -t {seconds}; ulimit -v {kilobytes} 2>/dev/null; \
         ulimit -f {blocks}; exec \"$0\" \"$@\""
    );
    let mut command = Command::new("/bin/sh");
    command.arg("-c").arg(script).arg(file);
    command
}

#[cfg(unix)]
fn end(status: ExitStatus) -> End {
    use std::os::unix::process::ExitStatusExt;
    /// The signal for a program that reaches its limit on CPU time. The number is the same on every
    /// Unix.
    const SIGXCPU: i32 = 24;
    match (status.code(), status.signal()) {
        (Some(code), _) => End::Exited(code),
        (None, Some(SIGXCPU)) => End::OutOfCpuTime,
        (None, signal) => End::Signaled(signal.unwrap_or_default()),
    }
}

#[cfg(not(unix))]
fn end(status: ExitStatus) -> End {
    status.code().map_or(End::Signaled(0), End::Exited)
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;
    use std::assert_matches;

    /// Tests run on busy machines too, so the real time is limited by far more than the CPU time.
    const LIMITS: Limits =
        Limits { cpu: Duration::from_secs(1), real: Duration::from_secs(600), memory: 1 << 30 };

    fn sh(script: &str, limits: Limits) -> (End, String, String) {
        let folder = tempfile::tempdir().unwrap();
        let (out, err) = (folder.path().join("out"), folder.path().join("err"));
        let program = Program {
            file: "/bin/sh".into(),
            arguments: vec!["-c".into(), script.into()],
            folder: folder.path().into(),
            out: Some(out.clone()),
            err: err.clone(),
        };
        let end = program.run(limits).unwrap();
        let read = |path| fs::read_to_string(path).unwrap();
        (end, read(out), read(err))
    }

    fn communicate_with(script: &str, input: &[u8], limits: Limits, is_single: bool) -> Output {
        let mut command = limited(Path::new("/bin/sh"), limits);
        command.args(["-c", script]);
        communicate(command, input, limits, 1_000, is_single).unwrap()
    }

    #[test]
    fn limits_end_a_program() {
        let (end, out, err) = sh("echo out; echo err >&2; exit 3", LIMITS);
        assert_eq!((end, &*out, &*err), (End::Exited(3), "out\n", "err\n"));
        assert_eq!(sh("kill -6 $$", LIMITS).0, End::Signaled(6));
        let short = Limits { real: Duration::from_millis(50), ..LIMITS };
        assert_eq!(sh("sleep 600", short).0, End::OutOfTime);
        assert_eq!(sh("while :; do :; done", LIMITS).0, End::OutOfCpuTime);
    }

    #[test]
    fn file_size_is_limited() {
        const SIGXFSZ: i32 = 25;
        let last_byte = |at: u64| format!("exec dd if=/dev/zero of=it bs=1 count=1 seek={at}");
        assert_eq!(sh(&last_byte(FILE_SIZE - 1), LIMITS).0, End::Exited(0));
        assert_eq!(sh(&last_byte(FILE_SIZE), LIMITS).0, End::Signaled(SIGXFSZ));
    }

    #[test]
    fn long_output_keeps_its_beginning_and_its_end() {
        let ends = |text: &str| String::from_utf8(read_ends(&mut text.as_bytes(), 2, 3)).unwrap();
        assert_eq!(ends("a") + &ends("bcdef"), "abcdef");
        assert_eq!(ends(&format!("ab{}xyz", "-".repeat(3 * 8192 - 2))), "abxyz");
    }

    #[test]
    fn communicate_limits_the_output() {
        let run = |script: &str, input: &str| {
            let it = communicate_with(script, input.as_bytes(), LIMITS, false);
            let text = |bytes| String::from_utf8(bytes).unwrap();
            (it.end, text(it.stdout), text(it.stderr))
        };
        let expected = (End::Exited(0), "in\n".to_string(), "err\n".to_string());
        assert_eq!(run("read it; echo $it; echo err >&2", "in\n"), expected);
        assert_eq!(run("exit 3", &"never read".repeat(100_000)).0, End::Exited(3));
        let (end, stdout, _) = run("while :; do echo more; done", "");
        assert_eq!((end, stdout.len()), (End::TooMuchOutput, 1_000));
        assert_eq!(run("while :; do echo more >&2; done", "").0, End::TooMuchOutput);
    }

    #[test]
    fn child_processes_are_killed_too() {
        let short = Limits { real: Duration::from_millis(200), ..LIMITS };
        // This returns only when both `sleep`s have closed the pipes, so both must be killed.
        let output = communicate_with("sleep 600 & sleep 600", &[], short, false);
        assert_eq!(output.end, End::OutOfTime);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn a_blocked_program_is_idle_and_a_busy_one_is_not() {
        let end = |script| communicate_with(script, &[], LIMITS, true).end;
        assert_eq!(end("exec sleep 600"), End::Idle);
        assert_eq!(end("while :; do :; done"), End::OutOfCpuTime);
    }

    #[test]
    fn a_missing_program_fails() {
        let folder = tempfile::tempdir().unwrap();
        let program = Program {
            file: folder.path().join("nothing"),
            arguments: Vec::new(),
            folder: folder.path().into(),
            out: None,
            err: folder.path().join("err"),
        };
        assert_matches!(program.run(LIMITS), Ok(End::Exited(126 | 127)) | Err(_));
    }
}
