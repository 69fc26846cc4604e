//! What a server counts for `INFO` and `SLOWLOG`.

use kvraft_host::metrics::{Metric, redis};
use kvraft_host::resp::Writer;
use kvraft_store::{Command, Response};
use labgob::Bytes;
use std::array;
use std::cell::Cell;
use std::collections::VecDeque;
use std::time::Duration;

/// A command that keeps the leader busy for this long is slow. The numbers are those of Redis.
pub(crate) const SLOW: Duration = Duration::from_millis(10);
pub(crate) const MAX_SLOW_COMMANDS: usize = 128;
const MAX_WORDS: usize = 32;
const MAX_WORD_BYTES: usize = 128;

/// How many commands have counters. The command table doesn't compile if it has more.
pub(crate) const MAX_COMMANDS: usize = 256;

#[derive(Default)]
struct CommandStats {
    calls: Cell<u64>,
    nanos: Cell<u64>,
}

pub(crate) struct Stats {
    /// By the index of the command in the table.
    commands: Box<[CommandStats; MAX_COMMANDS]>,
    pub hits: Cell<u64>,
    pub misses: Cell<u64>,
}

#[inline]
fn add(counter: &Cell<u64>, amount: u64) {
    counter.set(counter.get().wrapping_add(amount));
}

impl Stats {
    pub(crate) fn new() -> Self {
        let commands = Box::new(array::from_fn(|_| CommandStats::default()));
        Self { commands, hits: Cell::new(0), misses: Cell::new(0) }
    }

    #[inline]
    pub(crate) fn on_call(&self, index: u16) {
        add(&self.commands[usize::from(index)].calls, 1);
    }

    /// Divides the time that a pipeline has waited for the store among its commands.
    #[inline]
    pub(crate) fn on_answered(&self, commands: &[u16], time: Duration) {
        let share = time.as_nanos() as u64 / commands.len() as u64;
        for &index in commands {
            add(&self.commands[usize::from(index)].nanos, share);
        }
    }

    #[inline]
    pub(crate) fn on_lookup(&self, is_hit: bool) {
        add(if is_hit { &self.hits } else { &self.misses }, 1);
    }

    /// Counts the keys that plain reads have looked up.
    #[inline]
    pub(crate) fn on_reads(&self, commands: &[Command], responses: &[Response]) {
        for pair in commands.iter().zip(responses) {
            match pair {
                (Command::Get { .. }, Response::Value(value)) => self.on_lookup(value.is_some()),
                (Command::Exists { .. }, Response::Integer(count)) => self.on_lookup(*count > 0),
                _ => {}
            }
        }
    }

    /// Returns the section `Commandstats` of `INFO`, for commands with these indexes and names.
    pub(crate) fn by_command(
        &self,
        commands: impl Iterator<Item = (u16, &'static str)>,
    ) -> Vec<Metric> {
        let mut figures = Vec::new();
        for (index, name) in commands {
            let stats = &self.commands[usize::from(index)];
            let (calls, micros) = (stats.calls.get(), stats.nanos.get() / 1_000);
            if calls > 0 {
                let mean = micros as f64 / calls as f64;
                let line = format!("calls={calls},usec={micros},usec_per_call={mean:.2}");
                figures.push(redis(format!("cmdstat_{name}"), line));
            }
        }
        figures
    }
}

struct SlowCommand {
    id: usize,
    time_of_day: Duration,
    duration: Duration,
    words: Vec<Vec<u8>>,
}

/// The latest slow commands that this server has run as the leader. The newest comes first.
#[derive(Default)]
pub(crate) struct SlowLog {
    commands: VecDeque<SlowCommand>,
    next_id: usize,
}

impl SlowLog {
    pub(crate) fn add(&mut self, words: &[Bytes], time_of_day: Duration, duration: Duration) {
        let shown = if words.len() > MAX_WORDS { MAX_WORDS - 1 } else { words.len() };
        let mut kept: Vec<_> = words[..shown].iter().map(|word| shorten(word)).collect();
        if shown < words.len() {
            kept.push(format!("... ({} more arguments)", words.len() - shown).into());
        }
        self.commands.truncate(MAX_SLOW_COMMANDS - 1);
        let command = SlowCommand { id: self.next_id, time_of_day, duration, words: kept };
        self.commands.push_front(command);
        self.next_id += 1;
    }

    pub(crate) fn len(&self) -> usize {
        self.commands.len()
    }

    pub(crate) fn clear(&mut self) {
        self.commands.clear();
    }

    /// Writes the answer to `SLOWLOG GET`.
    pub(crate) fn write(&self, count: usize, writer: &mut Writer) {
        writer.array(count.min(self.len()));
        for command in self.commands.iter().take(count) {
            writer.array(6);
            writer.count(command.id);
            writer.integer(command.time_of_day.as_secs() as i64);
            writer.integer(command.duration.as_micros() as i64);
            writer.bulks(&command.words);
            // The leader knows neither the address nor the name of the client.
            writer.bulk(b"");
            writer.bulk(b"");
        }
    }
}

fn shorten(word: &[u8]) -> Vec<u8> {
    match word.split_at_checked(MAX_WORD_BYTES) {
        Some((start, rest @ [_, ..])) => {
            [start, format!("... ({} more bytes)", rest.len()).as_bytes()].concat()
        }
        _ => word.into(),
    }
}
