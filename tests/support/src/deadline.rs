//! Waits with a deadline, so that a test fails instead of hanging.

use std::io::{BufRead, BufReader, Read};
use std::net::TcpStream;
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

/// The longest wait. It exceeds each `--wait` that a test gives to a program, so that the program
/// reports its own timeout first.
pub const LIMIT: Duration = Duration::from_mins(6);

/// The longest wait for a program that compiles or computes for minutes.
const LONG_LIMIT: Duration = Duration::from_hours(2);

const PAUSE: Duration = Duration::from_millis(5);

/// Repeats a check until it succeeds. Panics at the deadline.
#[track_caller]
pub fn until(mut is_done: impl FnMut() -> bool) {
    until_some(|| is_done().then_some(()));
}

/// Repeats an attempt until it has a result. Panics at the deadline.
#[track_caller]
pub fn until_some<T>(mut attempt: impl FnMut() -> Option<T>) -> T {
    let start = Instant::now();
    loop {
        if let Some(result) = attempt() {
            return result;
        }
        assert!(start.elapsed() < LIMIT, "the condition is still false after {LIMIT:?}");
        thread::sleep(PAUSE);
    }
}

/// Runs work that has no timeout of its own. Panics at the deadline, and leaves its thread behind.
#[track_caller]
pub fn run<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    let (sender, receiver) = mpsc::channel();
    let worker = thread::spawn(move || drop(sender.send(work())));
    match receiver.recv_timeout(LIMIT) {
        Ok(result) => result,
        Err(RecvTimeoutError::Timeout) => panic!("the work hasn't ended after {LIMIT:?}"),
        Err(RecvTimeoutError::Disconnected) => {
            std::panic::resume_unwind(worker.join().unwrap_err())
        }
    }
}

/// Like [`Child::wait`]. At the deadline, kills the process and panics.
#[track_caller]
pub fn wait(process: &mut Child) -> ExitStatus {
    wait_within(LIMIT, process)
}

#[track_caller]
fn wait_within(limit: Duration, process: &mut Child) -> ExitStatus {
    drop(process.stdin.take());
    let start = Instant::now();
    while start.elapsed() < limit {
        if let Some(status) = process.try_wait().unwrap() {
            return status;
        }
        thread::sleep(PAUSE);
    }
    process.kill().unwrap();
    panic!("process {} hasn't ended after {limit:?}", process.id());
}

/// Like [`Child::wait_with_output`]. At the deadline, kills the process and panics.
#[track_caller]
pub fn wait_with_output(process: Child) -> Output {
    output_within(LIMIT, process)
}

#[track_caller]
fn output_within(limit: Duration, mut process: Child) -> Output {
    let stdout = collect(process.stdout.take());
    let stderr = collect(process.stderr.take());
    let status = wait_within(limit, &mut process);
    // Children of the process may still have the pipes.
    run(move || Output { status, stdout: stdout.join().unwrap(), stderr: stderr.join().unwrap() })
}

fn collect(pipe: Option<impl Read + Send + 'static>) -> thread::JoinHandle<Vec<u8>> {
    thread::spawn(|| {
        let mut bytes = Vec::new();
        if let Some(mut pipe) = pipe {
            pipe.read_to_end(&mut bytes).unwrap();
        }
        bytes
    })
}

/// Runs a program without input, and collects its output. At the deadline, kills it and panics.
#[track_caller]
pub fn output(command: &mut Command) -> Output {
    output_within(LIMIT, start_piped(command))
}

/// Like [`output`], for a program that compiles or computes for minutes.
#[track_caller]
pub fn long_output(command: &mut Command) -> Output {
    output_within(LONG_LIMIT, start_piped(command))
}

#[track_caller]
fn start_piped(command: &mut Command) -> Child {
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
}

/// Returns the lines of a process's piped output. Panics if the next line misses the deadline.
pub fn lines(process: &mut Child) -> impl Iterator<Item = String> + use<> {
    let mut lines = BufReader::new(process.stdout.take().unwrap()).lines();
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || lines.try_for_each(|line| sender.send(line.unwrap())));
    std::iter::from_fn(move || match receiver.recv_timeout(LIMIT) {
        Ok(line) => Some(line),
        Err(RecvTimeoutError::Disconnected) => None,
        Err(RecvTimeoutError::Timeout) => panic!("the process has printed no line for {LIMIT:?}"),
    })
}

/// Makes each read and write on a socket fail at the deadline.
pub fn socket(socket: TcpStream) -> TcpStream {
    socket.set_read_timeout(Some(LIMIT)).unwrap();
    socket.set_write_timeout(Some(LIMIT)).unwrap();
    socket
}
