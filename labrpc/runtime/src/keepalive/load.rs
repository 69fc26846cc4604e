//! Tells a thread that computes from one that is blocked.

use crate::shortage::lacks_descriptors;
use std::fs::File;
use std::io::{self, Read, Seek};

/// Watches one thread from another.
pub(crate) struct Load {
    /// The thread's file `stat`, on Linux. Elsewhere, only the time of the whole process is known.
    stat: Option<File>,
    /// The CPU time at the last look, in hundredths of a second.
    used: Option<u64>,
}

impl Load {
    /// Fails if the process has no free descriptor.
    pub(crate) fn of_this_thread() -> io::Result<Self> {
        match File::open("/proc/thread-self/stat") {
            Err(error) if lacks_descriptors(&error) => Err(error),
            stat => Ok(Self { stat: stat.ok(), used: None }),
        }
    }

    /// Returns whether the thread wants the CPU now, or has used it since the last call. Returns
    /// true if the system doesn't tell.
    pub(crate) fn is_working(&mut self) -> bool {
        let (is_runnable, used) = match self.stat.as_mut().and_then(read_stat) {
            Some((is_runnable, used)) => (is_runnable, Some(used)),
            None => (false, process_time()),
        };
        let before = std::mem::replace(&mut self.used, used);
        is_runnable || used.is_none() || used != before
    }
}

/// Returns whether a thread is runnable, and its CPU time. `man 5 proc_pid_stat` has the format.
fn read_stat(file: &mut File) -> Option<(bool, u64)> {
    let mut text = String::new();
    file.rewind().ok()?;
    file.read_to_string(&mut text).ok()?;
    let (_name, fields) = text.rsplit_once(") ")?;
    let mut fields = fields.split(' ');
    let is_runnable = fields.next()? == "R";
    let user: u64 = fields.nth(10)?.parse().ok()?;
    let system: u64 = fields.next()?.parse().ok()?;
    Some((is_runnable, user + system))
}

#[cfg(unix)]
fn process_time() -> Option<u64> {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::ProcessCPUTime);
    u64::try_from(time.tv_sec * 100 + time.tv_nsec / 10_000_000).ok()
}

#[cfg(not(unix))]
fn process_time() -> Option<u64> {
    None
}

#[cfg(target_os = "linux")]
#[test]
fn a_blocked_thread_is_not_working_while_others_compute() {
    assert!(Load::of_this_thread().unwrap().is_working());
    let (send_load, load) = std::sync::mpsc::channel();
    let (_keep_blocked, end) = std::sync::mpsc::channel::<()>();
    #[expect(clippy::disallowed_methods, reason = "the test is about threads")]
    std::thread::spawn(move || {
        send_load.send(Load::of_this_thread().unwrap()).unwrap();
        let _ = end.recv();
    });
    let mut load = load.recv_timeout(std::time::Duration::from_secs(60)).unwrap();
    let is_blocked = |_| {
        let before = process_time().unwrap();
        while process_time().unwrap() < before + 2 {}
        !load.is_working()
    };
    assert!((0..500).any(is_blocked));
}
