//! The process of one life of a node. It runs only between an event and its answers.
//!
//! The facts of its failures begin with a verb, because the caller adds the node's name.

use crate::record::Record;
use crate::results::wait_for_signal;
use crate::shown::is_of_scheduler;
use crate::stacks;
use ::process::child::wait;
use harness::panics::PANIC;
use harness::{ENDLESS, Failure, Outcome};
use rustix::process::{Pid, Signal, kill_process};
use std::fmt::Display;
use std::fs::File;
use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{self, Command};
use std::time::Duration;

/// A process may use this much CPU time. The course gives each test as long by the clock.
pub(crate) const MAX_CPU: Duration = Duration::from_secs(120);

/// A process that has stopped answering gets this much time to end.
const END_TIMEOUT: Duration = Duration::from_secs(30);

/// A step that takes this much CPU time counts as an endless loop.
const STEP_CPU: Duration = Duration::from_secs(3);

/// How often a step that hasn't ended is looked at.
const PATIENCE: Duration = Duration::from_millis(250);

/// After this many looks in a row at a process that uses no CPU time, it counts as blocked.
const MAX_IDLE_LOOKS: u32 = 60;

/// A step may have this many answers.
const MAX_ANSWERS: usize = 1_000_000;

/// How much of the output is read, for a step or for a failure.
const MAX_PRINTED: u64 = 256 << 10;

pub(crate) struct Child {
    process: process::Child,
    input: BufReader<Connection>,
    /// The standard error. A pipe would block a step that prints much.
    printed: File,
    /// How many bytes of `printed` have been taken.
    taken: u64,
    buffer: Vec<u8>,
    /// The folder of the solution's code.
    sources: PathBuf,
    /// The CPU time of a process that has been waited for. Its clock is gone by then.
    final_cpu: Option<Duration>,
}

/// Reads and writes for as long as the process works within its limit.
struct Connection {
    socket: UnixStream,
    pid: u32,
    /// The CPU time at the first look in this step, and at the latest one.
    cpu: Option<(Duration, Duration)>,
    idle_looks: u32,
}

impl Connection {
    fn retry(
        &mut self,
        mut io: impl FnMut(&mut UnixStream) -> io::Result<usize>,
    ) -> io::Result<usize> {
        loop {
            match io(&mut self.socket) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                result => return result,
            }
            let now = cpu_time(self.pid);
            let (first, latest) = self.cpu.unwrap_or((now, now));
            self.cpu = Some((first, now));
            self.idle_looks = if now == latest { self.idle_looks + 1 } else { 0 };
            if now.saturating_sub(first) > STEP_CPU || self.idle_looks > MAX_IDLE_LOOKS {
                return Err(ErrorKind::TimedOut.into());
            }
        }
    }
}

impl Read for Connection {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.retry(|socket| socket.read(buffer))
    }
}

impl Write for Connection {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        self.retry(|socket| socket.write(buffer))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns the failure of a program that doesn't keep to the protocol.
pub(crate) fn broken_protocol(why: impl Display) -> Failure {
    Failure::new("protocol", format!("breaks the protocol: {why}"))
}

/// Returns the CPU time of a process that hasn't been waited for, with that of its ended threads.
#[cfg(target_os = "linux")]
pub(crate) fn cpu_time(pid: u32) -> Duration {
    let clock = nix::time::clock_getcpuclockid(nix::unistd::Pid::from_raw(pid.cast_signed()));
    clock.and_then(nix::time::clock_gettime).map_or(Duration::ZERO, Duration::from)
}

/// Only Linux tells the CPU time of another process.
#[cfg(not(target_os = "linux"))]
pub(crate) fn cpu_time(_pid: u32) -> Duration {
    Duration::ZERO
}

/// Has the kernel kill a process soon after [`MAX_CPU`]. Otherwise an endless loop would go on if
/// golab is killed first.
#[cfg(target_os = "linux")]
fn limit_cpu_time(process: &process::Child) {
    use rustix::process::{Resource, Rlimit, prlimit};
    let seconds = Some(MAX_CPU.as_secs() + 10);
    let limit = Rlimit { current: seconds, maximum: seconds };
    // This fails if the process has inherited a lower limit.
    let _ = prlimit(Some(Pid::from_child(process)), Resource::Cpu, limit);
}

impl Child {
    pub(crate) fn start(mut command: Command, sources: &Path) -> io::Result<Self> {
        let (socket, theirs) = UnixStream::pair()?;
        socket.set_read_timeout(Some(PATIENCE))?;
        socket.set_write_timeout(Some(PATIENCE))?;
        let printed = tempfile::Builder::new().append(true).tempfile()?.into_file();
        command.stdin(OwnedFd::from(theirs.try_clone()?)).stdout(OwnedFd::from(theirs));
        let process = command.stderr(printed.try_clone()?).spawn()?;
        #[cfg(target_os = "linux")]
        limit_cpu_time(&process);
        let connection = Connection { socket, pid: process.id(), cpu: None, idle_looks: 0 };
        let input = BufReader::with_capacity(16 << 10, connection);
        Ok(Self {
            process,
            input,
            printed,
            taken: 0,
            buffer: Vec::new(),
            sources: sources.into(),
            final_cpu: None,
        })
    }

    /// Adds a record that has no answer. It leaves with the next event.
    pub(crate) fn tell(&mut self, record: &Record) {
        record.write(0, &mut self.buffer);
    }

    /// Sends an event, and returns the answers. The last one is `done`.
    pub(crate) fn step(&mut self, time: u64, event: &Record) -> Outcome<Vec<Record>> {
        self.exchange(time, event).map_err(|error| self.explain(&error))
    }

    /// Returns the stacks of all goroutines.
    pub(crate) fn stacks(&mut self) -> String {
        let answers = self.step(0, &Record::new("stacks")).unwrap_or_default();
        let dump = answers.first().and_then(|it| it.bytes(0).ok());
        String::from_utf8_lossy(dump.unwrap_or_default()).into_owned()
    }

    fn exchange(&mut self, time: u64, event: &Record) -> io::Result<Vec<Record>> {
        event.write(time, &mut self.buffer);
        let connection = self.input.get_mut();
        (connection.cpu, connection.idle_looks) = (None, 0);
        connection.write_all(&self.buffer)?;
        self.buffer.clear();
        let mut answers: Vec<Record> = Vec::new();
        while answers.last().is_none_or(|it| it.name != "done") {
            if answers.len() == MAX_ANSWERS {
                let why = format!("a step has more than {MAX_ANSWERS} answers");
                return Err(io::Error::new(ErrorKind::InvalidData, why));
            }
            answers.push(Record::read(&mut self.input)?);
        }
        Ok(answers)
    }

    /// Ends the process, and says what it has done wrong.
    fn explain(&mut self, error: &io::Error) -> Failure {
        if error.kind() == ErrorKind::InvalidData {
            return broken_protocol(error);
        }
        let hangs = error.kind() == ErrorKind::TimedOut;
        if hangs {
            self.forget_printed();
            // Go answers this signal with its stacks.
            let _ = kill_process(Pid::from_child(&self.process), Signal::QUIT);
        }
        let status = self.wait_for_end();
        let printed = self.read_printed(0);
        if hangs && self.input.get_ref().idle_looks > MAX_IDLE_LOOKS {
            let facts = "doesn't answer, and uses no CPU time: it waits for something outside the \
                         simulator, or hasn't flushed its output";
            Failure::new(ENDLESS, facts)
        } else if hangs {
            let facts = "has computed for seconds without blocking";
            Failure::new(ENDLESS, facts.to_string() + &stacks::running(&printed, &self.sources))
        } else if let Some(panic) = stacks::panic(&printed, &self.sources) {
            Failure::new(PANIC, format!("panics: {panic}"))
        } else {
            let lines: Vec<&str> = printed.lines().filter(|it| !is_of_scheduler(it)).collect();
            let last = lines[lines.len().saturating_sub(6)..].join("\n");
            let mut facts = format!("has ended ({status}). Its last output:\n{last:.2000}");
            facts.extend(stacks::exit(&printed).map(|it| format!("\n{it}")));
            Failure::new(PANIC, facts)
        }
    }

    /// Waits for the process, and describes how it has ended.
    fn wait_for_end(&mut self) -> String {
        self.final_cpu = Some(self.cpu_time());
        let _ = wait(&mut self.process, END_TIMEOUT, || None);
        match self.process.try_wait() {
            Ok(Some(status)) => {
                let to_end = [Signal::INT, Signal::TERM, Signal::HUP];
                if to_end.iter().any(|it| status.signal() == Some(it.as_raw())) {
                    wait_for_signal();
                }
                status.to_string()
            }
            _ => "it has closed its output".to_string(),
        }
    }

    /// Returns what the process has printed since the last call, or the end of that.
    pub(crate) fn take_printed(&mut self) -> String {
        let text = self.read_printed(self.taken);
        self.taken = self.printed.metadata().map_or(0, |it| it.len());
        text
    }

    fn read_printed(&self, from: u64) -> String {
        let end = self.printed.metadata().map_or(0, |it| it.len());
        let start = from.max(end.saturating_sub(MAX_PRINTED));
        let mut bytes = vec![0; end.saturating_sub(start) as usize];
        let _ = self.printed.read_exact_at(&mut bytes, start);
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Frees the space of all that the process has printed.
    pub(crate) fn forget_printed(&mut self) {
        let _ = self.printed.set_len(0);
        self.taken = 0;
    }

    pub(crate) fn cpu_time(&self) -> Duration {
        self.final_cpu.unwrap_or_else(|| cpu_time(self.process.id()))
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use rustix::time::{ClockId, clock_gettime};

    /// Runs a script that ends in its first step.
    fn run(script: &str) -> (Child, Failure) {
        let mut command = Command::new("/bin/sh");
        command.args(["-c", &format!("read event; {script}")]);
        let mut child = Child::start(command, Path::new("")).unwrap();
        let failure = child.step(0, &Record::new("boot")).unwrap_err();
        (child, failure)
    }

    #[test]
    fn the_kernel_limits_the_cpu_time() {
        let (_, failure) = run("ulimit -H -t >&2; exit 3");
        assert_eq!(failure.facts, "has ended (exit status: 3). Its last output:\n130");
    }

    #[test]
    fn the_cpu_time_of_an_ended_process_counts() {
        assert!(run("exit").0.cpu_time() > Duration::ZERO);
    }

    #[test]
    fn the_cpu_time_of_an_ended_thread_counts() {
        const WORK: Duration = Duration::from_millis(100);
        let used = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).unwrap();
        std::thread::scope(|scope| scope.spawn(|| while used() < WORK {}).join().unwrap());
        assert!(cpu_time(process::id()) >= WORK);
    }
}
