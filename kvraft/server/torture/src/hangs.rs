//! Counts the disks that hang, and measures how long the clients of the other servers wait.

use crate::clients::{Round, Trouble};
use crate::connection::Address;
use std::fmt;
use std::ops::Range;
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

/// How long a disk hangs. A leader hands over after 1 s, and steps down after 2 s.
pub(crate) const TIMES: Range<Duration> = Duration::from_secs(2)..Duration::from_secs(8);

/// After this time, a hang ends even if this program was killed.
pub(crate) const LIMIT: Duration = Duration::from_secs(20);

/// How a disk hangs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Hang {
    /// Syncs wait, and writes go on.
    Syncs,
    /// The file system is frozen, so each write waits, also one of the recording.
    Writes,
}

/// The hangs of a run.
#[derive(Default)]
pub(crate) struct HangFigures {
    pub at_leader: u64,
    pub power_cuts: u64,
    /// For each [`Hang`], the longest wait during each hang that was the only fault.
    waits: [Vec<Duration>; 2],
}

impl HangFigures {
    pub(crate) fn add_wait(&mut self, hang: Hang, wait: Duration) {
        self.waits[hang as usize].push(wait);
    }
}

impl fmt::Display for HangFigures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { at_leader, power_cuts, waits } = self;
        write!(f, "{at_leader} hangs hit the leader, {power_cuts} ended with a power cut")?;
        for (waits, name) in waits.iter().zip(["syncs", "all writes"]) {
            if let Some(longest) = waits.iter().max() {
                write!(
                    f,
                    "; in {} hangs of {name} without another fault, a client of a healthy server \
                     waited at most {} ms",
                    waits.len(),
                    longest.as_millis()
                )?;
            }
        }
        Ok(())
    }
}

/// Writes and reads through each server until `end`. Returns the longest wait for both answers,
/// with all attempts. Call this at most once in a round, because its values must be unique.
pub(crate) fn longest_wait(round: &Round, servers: &[Address], end: Instant) -> Duration {
    thread::scope(|scope| {
        let start = |server| scope.spawn(move || longest_wait_at(round, server, end));
        let clients: Vec<_> = servers.iter().map(start).collect();
        let waits = clients.into_iter().map(|it| it.join().expect("the client doesn't panic"));
        waits.max().unwrap_or_default()
    })
}

fn longest_wait_at(round: &Round, server: &Address, end: Instant) -> Duration {
    let (mut longest, mut began) = (Duration::ZERO, Instant::now());
    for attempt in 1_u64.. {
        let result = round.write(server, format!("hang.{}.{attempt}|", server.socket.port()));
        longest = longest.max(began.elapsed());
        sleep(Duration::from_millis(10));
        match result {
            Ok(true) => began = Instant::now(),
            Ok(false) | Err(Trouble::Lost) => {}
            Err(Trouble::Wrong(why)) => round.fail(why),
        }
        if Instant::now() >= end || round.is_over() {
            break;
        }
    }
    longest
}
