//! Values and jobs of megabytes, and scripts that take seconds.
//!
//! A value is a number that repeats. The checks get only that number, and only from a whole value.

use super::ledger::JobFigures;
use super::{Kind, Queue, Queues, answered};
use crate::clients::{Round, Trouble};
use crate::connection::{Connection, Reply};
use labrpc::Rng;
use linearizability::KvOp;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::sleep;
use std::time::Duration;

/// Servers remember replies up to 6 MiB, and treat commands above 8 MiB as large.
const SIZES: [usize; 3] = [3 << 20, 7 << 20, 9 << 20];

/// How long this client waits for an answer.
const LIMIT: Duration = Duration::from_secs(30);

/// This client's number in the history.
const CLIENT: u64 = 1000;

const SLOW_APPEND: &str = "
    for i = 1, tonumber(ARGV[2]) do end
    return redis.call('APPEND', KEYS[1], ARGV[1])";

/// The keys of one round, and how many of their commands were answered.
pub(crate) struct LargeWork {
    queue: Queue,
    string: String,
    /// The string to which slow scripts append.
    runs: String,
    values: AtomicU64,
    scripts: AtomicU64,
}

impl LargeWork {
    pub(crate) fn new(round: u64) -> Self {
        Self {
            queue: Queue::new(Kind::Pop, format!("{round}-long-jobs")),
            string: format!("{round}-long-string"),
            runs: format!("{round}-slow-runs"),
            values: AtomicU64::new(0),
            scripts: AtomicU64::new(0),
        }
    }

    pub(crate) fn keys(&self) -> [&str; 3] {
        [&self.queue.key, &self.string, &self.runs]
    }

    pub(crate) fn run(&self, queues: &Queues, round: &Round, mut rng: Rng) {
        let mut number = 0;
        while !round.is_over() {
            if let Err(Trouble::Wrong(why)) = self.write_and_read(queues, round, &mut rng, number) {
                round.fail(why);
            }
            number += 1;
            sleep(rng.duration(&(Duration::ZERO..Duration::from_secs(1))));
        }
    }

    /// Writes at one random server, and reads at another.
    fn write_and_read(
        &self,
        queues: &Queues,
        round: &Round,
        rng: &mut Rng,
        number: usize,
    ) -> Result<(), Trouble> {
        let servers = [(); 2].map(|()| rng.pick(&round.servers).expect("there are servers"));
        let [Ok(writer), Ok(reader)] = &mut servers.map(|it| queues.connect(it, LIMIT)) else {
            return Err(Trouble::Lost);
        };
        match rng.below(5) {
            0 => {
                self.run_script(round, writer, number, rng.between(1..400_000_000))?;
                get(round, reader, &self.runs, |it| Ok(it))
            }
            1 | 2 => {
                self.set(round, writer, number)?;
                get(round, reader, &self.string, number_of)
            }
            _ => {
                self.push(writer)?;
                self.pop(reader)
            }
        }
    }

    fn run_script(
        &self,
        round: &Round,
        connection: &mut Connection,
        number: usize,
        loops: u64,
    ) -> Result<(), Trouble> {
        let mark = format!("{number}|");
        let command = ["EVAL", SLOW_APPEND, "1", &self.runs, &mark, &loops.to_string()];
        record(round, KvOp::append(&self.runs, &mark), || answered(connection.ask(&command)?))?;
        self.scripts.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    fn set(
        &self,
        round: &Round,
        connection: &mut Connection,
        number: usize,
    ) -> Result<(), Trouble> {
        let command = ["SET", &self.string, &value_of(number)];
        let put = KvOp::put(&self.string, number.to_string());
        record(round, put, || answered(connection.ask(&command)?))?;
        self.values.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    fn push(&self, connection: &mut Connection) -> Result<(), Trouble> {
        let job = self.queue.ledger().new_job();
        answered(connection.ask(&["LPUSH", &self.queue.key, &value_of(job)])?)?;
        self.queue.ledger().on_accepted(job);
        self.values.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    fn pop(&self, connection: &mut Connection) -> Result<(), Trouble> {
        let reply = connection.ask(&["BRPOP", &self.queue.key, "1"]);
        let mut ledger = self.queue.ledger();
        if reply.is_err() || matches!(&reply, Ok(Reply::Error(it)) if it.starts_with("UNKNOWN ")) {
            ledger.unknown_takes += 1;
        }
        if let [_, value] = answered(reply?)?.texts()[..] {
            let job = ledger.on_taken(number_of(value)?)?;
            ledger.on_finished(job);
        }
        Ok(())
    }

    /// Checks the remaining jobs.
    pub(crate) fn check(&self, connection: &mut Connection) -> Result<(), Trouble> {
        let key = &self.queue.key;
        let reply = answered(connection.ask(&["LRANGE", key, "0", "-1"])?)?;
        let jobs: Vec<_> = reply.texts().into_iter().map(number_of).collect::<Result<_, _>>()?;
        self.queue.ledger().check(&jobs, &[], true).map_err(|why| format!("{key}: {why}").into())
    }

    pub(crate) fn add_figures(&self, sum: &mut JobFigures) {
        self.queue.ledger().add_figures(sum);
        sum.large_values += self.values.load(Ordering::Relaxed);
        sum.slow_scripts += self.scripts.load(Ordering::Relaxed);
    }
}

/// Adds an operation to the history, with the reply that `ask` gets.
fn record(
    round: &Round,
    operation: KvOp,
    ask: impl FnOnce() -> Result<Reply, Trouble>,
) -> Result<(), Trouble> {
    let operations = [operation];
    let id = round.record.call(CLIENT, &operations)[0];
    let reply = ask().inspect_err(|_| round.record.on_lost(1))?;
    round.record.finish(id, &operations[0], reply)?;
    Ok(())
}

fn get(
    round: &Round,
    connection: &mut Connection,
    key: &str,
    shorten: fn(&str) -> Result<&str, String>,
) -> Result<(), Trouble> {
    record(round, KvOp::get(key), || match answered(connection.ask(&["GET", key])?)? {
        Reply::Value(Some(value)) => Ok(Reply::Value(Some(shorten(&value)?.into()))),
        other => Ok(other),
    })
}

fn value_of(number: usize) -> String {
    let word = format!("{number}|");
    word.repeat(SIZES[number % SIZES.len()] / word.len())
}

fn number_of(value: &str) -> Result<&str, String> {
    match value.split_once('|') {
        Some((number, _)) if number.parse().is_ok_and(|it| value_of(it) == value) => Ok(number),
        _ => Err(format!("no client wrote the value {value:.20}… of {} bytes", value.len())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_whole_value_has_a_number() {
        let (old, new) = (value_of(1), value_of(4));
        assert_eq!(number_of(&new), Ok("4"));
        number_of(&new[..1 << 20]).unwrap_err();
        number_of(&[&new[..1 << 20], &old[1 << 20..]].concat()).unwrap_err();
    }
}
