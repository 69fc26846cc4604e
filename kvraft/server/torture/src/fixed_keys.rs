//! Keys that no client writes. They give the moves something to carry, and must always be there, each once.

use crate::clients::{LIMITS, Round, Trouble};
use crate::connection::{Address, Connection, Reply};
use crate::record::check_error;
use labrpc::Rng;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::sleep;
use std::time::Duration;

/// The hash tag of the large keys. They have about 3 MB together, so their slot moves in several parcels.
pub(crate) const TAG: &str = "ballast";
const LARGE_KEYS: u64 = 100;
const LARGE_VALUE: u64 = 64 << 10;

/// The small keys are spread over all slots.
const SMALL_KEYS: u64 = 500;
const SMALL_VALUE: u64 = 2 << 10;

/// How many keys one command or pipeline reads or writes.
const BATCH: usize = 20;

pub(crate) struct FixedKeys {
    values: BTreeMap<String, String>,
    /// How many scans have ended while clients worked.
    scans: AtomicU64,
}

impl FixedKeys {
    pub(crate) fn new(seed: u64) -> Self {
        let mut rng = Rng::stream(seed, [5, 0, 0]);
        let large = (0..LARGE_KEYS).map(|it| (format!("{{{TAG}}}large-{it}"), LARGE_VALUE));
        let small = (0..SMALL_KEYS).map(|it| (format!("ballast-{it}"), SMALL_VALUE));
        let values = large.chain(small).map(|(key, limit)| {
            let value = key.repeat(1 + rng.below(limit) as usize / key.len());
            (key, value)
        });
        Self { values: values.collect(), scans: AtomicU64::new(0) }
    }

    /// Writes all keys through one server. Returns whether it has answered.
    pub(crate) fn fill(&self, server: &Address) -> Result<bool, Trouble> {
        let mut connection = Connection::open(server, LIMITS.end)?;
        let commands: Vec<_> =
            self.values.iter().map(|(key, value)| vec!["SET", key, value]).collect();
        for batch in commands.chunks(BATCH) {
            connection.send(batch)?;
            for _ in batch {
                answered(connection.receive()?)?;
            }
        }
        Ok(true)
    }

    /// Checks all values through one server. Returns whether it has answered.
    pub(crate) fn read_all(&self, server: &Address) -> Result<bool, Trouble> {
        let mut connection = Connection::open(server, LIMITS.end)?;
        let keys: Vec<_> = self.values.keys().map(|key| &**key).collect();
        keys.chunks(BATCH).try_for_each(|keys| self.read(&mut connection, keys))?;
        Ok(true)
    }

    fn read(&self, connection: &mut Connection, keys: &[&str]) -> Result<(), Trouble> {
        let values = match answered(connection.ask(&[&["MGET"], keys].concat())?)? {
            Reply::Array(values) if values.len() == keys.len() => values,
            reply => return Err(format!("MGET was answered with {reply:?}").into()),
        };
        for (key, value) in keys.iter().zip(values) {
            match value {
                Reply::Value(Some(value)) if value == self.values[*key] => {}
                Reply::Value(Some(_)) => return Err(format!("{key} has another value").into()),
                reply => return Err(format!("{key} is lost: MGET returns {reply:?}").into()),
            }
        }
        Ok(())
    }

    /// Returns all keys of the store, from a scan with pages of this size. Checks that none comes twice, and that the
    /// fixed keys are among them.
    pub(crate) fn scan(
        &self,
        connection: &mut Connection,
        page: u64,
    ) -> Result<BTreeSet<String>, Trouble> {
        let (mut cursor, mut found) = ("0".to_string(), BTreeSet::new());
        loop {
            let reply =
                answered(connection.ask(&["SCAN", &cursor, "COUNT", &page.to_string()])?)?;
            let invalid = || Trouble::Wrong(format!("SCAN was answered with {reply:?}"));
            let Reply::Array(parts) = &reply else { return Err(invalid()) };
            let [Reply::Value(Some(next)), Reply::Array(keys)] = &parts[..] else {
                return Err(invalid());
            };
            for key in keys {
                let Reply::Value(Some(key)) = key else { return Err(invalid()) };
                if !found.insert(key.clone()) {
                    return Err(format!("a scan returns {key} twice").into());
                }
            }
            if next == "0" {
                break;
            }
            cursor.clone_from(next);
        }
        match self.values.keys().find(|key| !found.contains(*key)) {
            Some(key) => Err(format!("a scan misses {key}").into()),
            None => Ok(found),
        }
    }

    /// Counts, scans and reads keys through random servers until the round is over.
    pub(crate) fn watch(&self, round: &Round) {
        let mut rng = Rng::stream(round.seed, [5, round.number, 0]);
        while !round.is_over() {
            let server = rng.pick(&round.servers).expect("there are servers");
            if let Err(Trouble::Wrong(why)) = self.check(server, &mut rng) {
                round.fail(format!("{why}, at {}", server.socket));
            }
            sleep(rng.duration(&(Duration::ZERO..Duration::from_millis(400))));
        }
    }

    fn check(&self, server: &Address, rng: &mut Rng) -> Result<(), Trouble> {
        let connection = &mut Connection::open(server, LIMITS.end)?;
        let before = count(connection)?;
        let found = self.scan(connection, rng.between(20..400))?.len();
        let after = count(connection)?;
        // During a round, the only key that vanishes is the lock.
        if before < self.values.len() || before > found + 1 || found > after + 1 {
            return Err(Trouble::Wrong(format!(
                "DBSIZE returns {before}, then a scan finds {found} keys, then DBSIZE returns {after}"
            )));
        }
        self.scans.fetch_add(1, Ordering::Relaxed);
        let keys: Vec<_> = self.values.keys().map(|key| &**key).collect();
        let some: Vec<_> = (0..BATCH).filter_map(|_| rng.pick(&keys).copied()).collect();
        self.read(connection, &some)
    }
}

impl fmt::Display for FixedKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} scans", self.scans.load(Ordering::Relaxed))
    }
}

fn count(connection: &mut Connection) -> Result<usize, Trouble> {
    match answered(connection.ask(&["DBSIZE"])?)? {
        Reply::Integer(count @ 0..) => Ok(count.unsigned_abs() as usize),
        reply => Err(format!("DBSIZE was answered with {reply:?}").into()),
    }
}

/// Returns a reply unless it is an error. An error that faults can cause counts as a lost answer.
pub(crate) fn answered(reply: Reply) -> Result<Reply, Trouble> {
    let Reply::Error(error) = reply else { return Ok(reply) };
    check_error(&error)?;
    Err(Trouble::Lost)
}
