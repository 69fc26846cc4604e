//! A large store, and writes at a steady rate. A server then needs long to catch up, and the leader
//! takes several snapshots meanwhile.

use crate::clients::{LIMITS, Trouble};
use crate::connection::{Address, Connection, Reply};
use crate::fixed_keys::answered;
use crate::network::Pacer;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};

const VALUE_BYTES: usize = 100_000;

/// How many connections write. A single one would be limited by its round trips.
const WRITERS: usize = 4;

/// How many keys one command checks.
const BATCH: usize = 1_000;

pub(crate) struct Load {
    keys: u64,
    value: String,
    /// Paces the writes after the store is filled. `None` if there are none.
    pacer: Option<Mutex<Pacer>>,
    /// How many keys are filled.
    filled: AtomicU64,
    /// How many later writes were answered, and when these writes began.
    written: AtomicU64,
    began_at: OnceLock<Instant>,
    is_over: AtomicBool,
}

/// Ends the writes, also after a panic.
struct StopOnDrop<'a>(&'a Load);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.is_over.store(true, Ordering::Relaxed);
    }
}

fn key(number: u64) -> String {
    format!("load-{number}")
}

impl Load {
    pub(crate) fn new(bytes: u64, bytes_per_second: Option<u64>) -> Self {
        Self {
            keys: bytes.div_ceil(VALUE_BYTES as u64),
            value: "x".repeat(VALUE_BYTES),
            pacer: bytes_per_second.map(|rate| Mutex::new(Pacer::new(rate))),
            filled: AtomicU64::new(0),
            written: AtomicU64::new(0),
            began_at: OnceLock::new(),
            is_over: AtomicBool::new(false),
        }
    }

    /// Writes the keys that are still missing through one server. Returns whether it has answered.
    pub(crate) fn fill(&self, server: &Address) -> Result<bool, Trouble> {
        let mut connection = Connection::open(server, LIMITS.end)?;
        for number in self.filled.load(Ordering::Relaxed)..self.keys {
            answered(connection.ask(&["SET", &key(number), &self.value])?)?;
            self.filled.store(number + 1, Ordering::Relaxed);
        }
        Ok(true)
    }

    /// Checks through one server that all keys exist. Returns whether it has answered.
    pub(crate) fn check(&self, server: &Address) -> Result<bool, Trouble> {
        let mut connection = Connection::open(server, LIMITS.end)?;
        let keys: Vec<_> = (0..self.keys).map(key).collect();
        for batch in keys.chunks(BATCH) {
            let mut command = vec!["EXISTS"];
            command.extend(batch.iter().map(String::as_str));
            let (reply, count) = (answered(connection.ask(&command)?)?, batch.len());
            if !matches!(reply, Reply::Integer(found) if usize::try_from(found) == Ok(count)) {
                return Err(format!("EXISTS of {count} keys of --data returns {reply:?}").into());
            }
        }
        Ok(true)
    }

    /// Overwrites keys at a steady rate while `work` runs.
    ///
    /// # Errors
    /// If `work` fails, or a write gets a wrong answer.
    pub(crate) fn write_during(
        &self,
        servers: &[Address],
        work: impl FnOnce() -> Result<(), String>,
    ) -> Result<(), String> {
        let Some(pacer) = &self.pacer else { return work() };
        self.began_at.get_or_init(Instant::now);
        thread::scope(|scope| {
            let stop = StopOnDrop(self);
            let spawn = |first| scope.spawn(move || self.write(servers, first, pacer));
            let writers: Vec<_> = (0..WRITERS).map(spawn).collect();
            work()?;
            drop(stop);
            for writer in writers {
                writer.join().map_err(|_| "a writer has panicked")??;
            }
            Ok(())
        })
    }

    /// Writes until the run is over. Goes on to the next server whenever one doesn't answer.
    fn write(&self, servers: &[Address], first: usize, pacer: &Mutex<Pacer>) -> Result<(), String> {
        for server in servers.iter().cycle().skip(first) {
            match self.write_through(server, pacer) {
                Ok(()) => break,
                Err(Trouble::Wrong(why)) => return Err(why),
                Err(Trouble::Lost) if self.is_over.load(Ordering::Relaxed) => break,
                Err(Trouble::Lost) => sleep(Duration::from_millis(20)),
            }
        }
        Ok(())
    }

    fn write_through(&self, server: &Address, pacer: &Mutex<Pacer>) -> Result<(), Trouble> {
        let mut connection = Connection::open(server, LIMITS.end)?;
        while !self.is_over.load(Ordering::Relaxed) {
            let pause = pacer.lock().unwrap_or_else(PoisonError::into_inner).add(VALUE_BYTES);
            sleep(pause);
            let number = self.written.load(Ordering::Relaxed) % self.keys;
            answered(connection.ask(&["SET", &key(number), &self.value])?)?;
            self.written.fetch_add(1, Ordering::Relaxed);
        }
        Ok(())
    }
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let megabytes = |values: u64| values as f64 * VALUE_BYTES as f64 / 1e6;
        write!(f, "{:.0} MB of data", megabytes(self.filled.load(Ordering::Relaxed)))?;
        if let Some(began_at) = self.began_at.get() {
            let written = megabytes(self.written.load(Ordering::Relaxed));
            write!(f, ", overwritten at {:.1} MB/s", written / began_at.elapsed().as_secs_f64())?;
        }
        Ok(())
    }
}
