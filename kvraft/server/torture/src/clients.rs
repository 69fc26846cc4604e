//! What clients do.

use crate::connection::{Address, Connection, Reply};
use crate::fixed_keys;
use crate::groups::Groups;
use crate::locks::Locks;
use crate::record::{Record, check_error};
use labrpc::Rng;
use linearizability::{KvOp, OperationId};
use std::io;
use std::ops::Range;
use std::slice;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{Scope, sleep};
use std::time::Duration;

/// The keys that single operations use. The twins are two more keys.
const KEYS: u64 = 5;

/// In some rounds, clients also use this many keys with long values. Then snapshots have many parts.
const LARGE_KEYS: u64 = 100;

/// The longest value of such a key.
const LARGE_VALUE: u64 = 64 << 10;

/// How long a client waits for an answer. Servers answer after 3 s at the latest, unless they are
/// paused.
pub(crate) const LIMITS: Range<Duration> = Duration::from_millis(200)..Duration::from_secs(8);

/// What all clients of a round share.
pub(crate) struct Round {
    pub seed: u64,
    /// The number of the round. Each has keys of its own, which don't exist at first.
    pub number: u64,
    pub servers: Vec<Address>,
    has_groups: bool,
    has_large_keys: bool,
    pub record: Record,
    locks: Locks,
    pub is_over: AtomicBool,
    failure: OnceLock<String>,
}

/// Why a client can't go on as before.
#[derive(Debug)]
pub(crate) enum Trouble {
    /// The connection was lost, or the answer takes too long.
    Lost,
    /// An answer is wrong.
    Wrong(String),
}

impl From<io::Error> for Trouble {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::InvalidData => Self::Wrong(error.to_string()),
            _ => Self::Lost,
        }
    }
}

impl From<String> for Trouble {
    fn from(why: String) -> Self {
        Self::Wrong(why)
    }
}

/// Operations that were sent, and have no answers yet.
pub(crate) struct Sent<'a> {
    round: &'a Round,
    operations: Vec<(OperationId, KvOp)>,
}

impl Round {
    pub(crate) fn new(seed: u64, number: u64, groups: &Groups, has_slow_links: bool) -> Self {
        // Clients write large values as fast as the links allow, so no server could catch up.
        let has_large_keys = Rng::stream(seed, [1, number, 0]).chance(1, 2) && !has_slow_links;
        Self {
            seed,
            number,
            servers: groups.addresses(),
            has_groups: groups.all.len() > 1,
            has_large_keys,
            record: Record::new(),
            locks: Locks::default(),
            is_over: AtomicBool::new(false),
            failure: OnceLock::new(),
        }
    }

    /// Ends the round because an answer is wrong, or a server has failed.
    pub(crate) fn fail(&self, why: String) {
        self.failure.get_or_init(|| why);
        self.is_over.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_over(&self) -> bool {
        self.is_over.load(Ordering::Relaxed)
    }

    /// Returns the first failure that was noticed.
    pub(crate) fn failure(&self) -> Option<String> {
        self.failure.get().cloned()
    }

    pub(crate) fn keys(&self) -> Vec<String> {
        let others = ["twin-a", "twin-b", "counter", "lock"].map(|name| self.key(name));
        self.single_keys().into_iter().chain(others).collect()
    }

    /// Returns the keys that clients use all the time.
    pub(crate) fn busy_keys(&self) -> Vec<String> {
        self.keys().into_iter().filter(|key| !key.contains("large")).collect()
    }

    /// Deletes all keys through one server. Returns whether it has answered.
    pub(crate) fn delete_all(&self, server: &Address) -> Result<bool, Trouble> {
        let keys = self.keys();
        let command: Vec<_> = ["DEL"].into_iter().chain(keys.iter().map(|key| &**key)).collect();
        Ok(matches!(Connection::open(server, LIMITS.end)?.ask(&command)?, Reply::Integer(_)))
    }

    /// Returns the keys that single operations use.
    fn single_keys(&self) -> Vec<String> {
        let large =
            (0..if self.has_large_keys { LARGE_KEYS } else { 0 }).map(|it| format!("large-{it}"));
        (0..KEYS).map(|key| key.to_string()).chain(large).map(|name| self.key(&name)).collect()
    }

    fn key(&self, name: &str) -> String {
        if !self.has_groups {
            return format!("{}-{name}", self.number);
        }
        // All rounds use the same slots. Otherwise, moves would split the slots into ever more ranges.
        let tag = match name {
            "twin-a" | "twin-b" => "twins",
            // This key is used while its slot moves in several parcels.
            "1" => fixed_keys::TAG,
            name => name,
        };
        format!("{{{tag}}}{}-{name}", self.number)
    }

    /// Sends operations, one by one or as a transaction.
    fn send(
        &self,
        client: u64,
        connection: &mut Connection,
        operations: Vec<KvOp>,
        is_transaction: bool,
    ) -> Result<Sent<'_>, Trouble> {
        let ids = self.record.call(client, &operations);
        let mut commands: Vec<_> = operations.iter().map(words).collect();
        if is_transaction {
            commands.insert(0, vec!["MULTI"]);
            commands.push(vec!["EXEC"]);
        }
        connection.send(&commands).inspect_err(|_| self.record.on_lost(ids.len()))?;
        Ok(Sent { round: self, operations: ids.into_iter().zip(operations).collect() })
    }

    /// Reads all keys from one server. Returns whether it has answered.
    pub(crate) fn read_all(&self, server: &Address) -> Result<bool, Trouble> {
        let connection = &mut Connection::open(server, LIMITS.end)?;
        let reads = self.single_keys().into_iter().map(KvOp::get).collect();
        let is_answered = self.send(0, connection, reads, false)?.receive(connection)?;
        Ok(is_answered && self.use_twins(0, connection, None)?)
    }

    /// Writes through one server, and reads. Returns whether it has answered. `value` must be unique.
    pub(crate) fn write(&self, server: &Address, value: String) -> Result<bool, Trouble> {
        let connection = &mut Connection::open(server, LIMITS.end)?;
        let key = self.key("0");
        let operations = vec![KvOp::append(&*key, value), KvOp::get(key)];
        self.send(0, connection, operations, false)?.receive(connection)
    }

    /// Sends reads to a paused server, and calls `resume`. If the server led before the pause, it must
    /// notice that it doesn't any more. Otherwise it answers with old values.
    pub(crate) fn read_after_pause<'scope>(
        &'scope self,
        scope: &'scope Scope<'scope, '_>,
        server: &Address,
        resume: impl FnOnce() -> Result<(), String>,
    ) -> Result<(), String> {
        let send = || {
            let mut connection = Connection::open(server, LIMITS.end)?;
            let reads = (0..KEYS).map(|key| KvOp::get(self.key(&key.to_string()))).collect();
            let sent = self.send(0, &mut connection, reads, false)?;
            Ok::<_, Trouble>((connection, sent))
        };
        // A paused server can't begin with TLS.
        let sent = if server.certificates.is_none() { send() } else { Err(Trouble::Lost) };
        resume()?;
        if let Ok((mut connection, sent)) = sent {
            scope.spawn(move || {
                if let Err(Trouble::Wrong(why)) = sent.receive(&mut connection) {
                    self.fail(why);
                }
            });
        }
        Ok(())
    }

    /// Reads two keys in a transaction, after writing to both if there is a write. Transactions do
    /// the same to both, so they must be equal. Returns whether the transaction was answered.
    fn use_twins(
        &self,
        client: u64,
        connection: &mut Connection,
        write: Option<&dyn Fn(String) -> KvOp>,
    ) -> Result<bool, Trouble> {
        let keys = ["twin-a", "twin-b"].map(|name| self.key(name));
        let mut operations: Vec<_> =
            write.map(|write| keys.clone().map(write)).into_iter().flatten().collect();
        operations.extend(keys.map(KvOp::get));
        let sent = self.send(client, connection, operations, true)?;
        let replies = sent.receive_transaction(connection)?;
        match replies.last_chunk() {
            Some([one, other]) if one != other => Err(Trouble::Wrong(format!(
                "a transaction shows only a part of another: the twins are {one:?} and {other:?}"
            ))),
            last => Ok(last.is_some()),
        }
    }
}

fn words(operation: &KvOp) -> Vec<&str> {
    match operation {
        KvOp::Get { key } => vec!["GET", key],
        KvOp::Put { key, value } => vec!["SET", key, value],
        KvOp::Append { key, value } => vec!["APPEND", key, value],
    }
}

impl Sent<'_> {
    /// Waits for the answer to each operation. Returns whether all have an outcome.
    fn receive(self, connection: &mut Connection) -> Result<bool, Trouble> {
        let mut is_answered = true;
        for (answered, (id, operation)) in self.operations.iter().enumerate() {
            let reply = connection.receive().inspect_err(|_| {
                self.round.record.on_lost(self.operations.len() - answered);
            })?;
            is_answered &= self.round.record.finish(*id, operation, reply)?;
        }
        Ok(is_answered)
    }

    /// Waits for the answer to the transaction, and returns its parts. There are none if the outcome
    /// is unknown.
    fn receive_transaction(self, connection: &mut Connection) -> Result<Vec<Reply>, Trouble> {
        let Self { round: Round { record, .. }, operations } = self;
        let receive = |connection: &mut Connection| {
            connection.receive().inspect_err(|_| record.on_lost(operations.len()))
        };
        for expected in ["OK"].into_iter().chain(operations.iter().map(|_| "QUEUED")) {
            let reply = receive(connection)?;
            if reply != Reply::Status(expected.into()) {
                return Err(Trouble::Wrong(format!("{reply:?} instead of {expected}")));
            }
        }
        match receive(connection)? {
            Reply::Array(replies) if replies.len() == operations.len() => {
                for ((id, operation), reply) in operations.iter().zip(&replies) {
                    record.finish(*id, operation, reply.clone())?;
                }
                Ok(replies)
            }
            Reply::Error(error) => Ok(record.on_error(&error).map(|_| Vec::new())?),
            reply => Err(Trouble::Wrong(format!("EXEC was answered with {reply:?}"))),
        }
    }
}

/// A session in which a client can repeat writes.
struct Session {
    name: String,
    /// The number of the latest write.
    number: u64,
    /// The latest write, while its outcome is unknown.
    pending: Option<(OperationId, KvOp)>,
}

/// A client that does one random thing after the other.
pub(crate) struct Client<'a> {
    id: u64,
    round: &'a Round,
    rng: Rng,
    /// How many values it has written.
    written: u64,
    /// The large keys that it still has to fill.
    unfilled: Range<u64>,
    session: Option<Session>,
}

impl<'a> Client<'a> {
    pub(crate) fn new(id: u64, round: &'a Round) -> Self {
        let unfilled = 0..if id == 1 && round.has_large_keys { LARGE_KEYS } else { 0 };
        let rng = Rng::stream(round.seed, [1, round.number, id]);
        Self { id, round, rng, written: 0, unfilled, session: None }
    }

    /// Uses random servers until the round is over.
    pub(crate) fn run(mut self) {
        while !self.round.is_over() {
            let server = self.rng.pick(&self.round.servers).expect("there are servers");
            let Ok(mut connection) = Connection::open(server, self.rng.duration(&LIMITS)) else {
                sleep(self.rng.duration(&(Duration::ZERO..Duration::from_millis(100))));
                continue;
            };
            // A few clients come and go.
            while !self.round.is_over() && !self.rng.chance(1, 1000) {
                match self.act(&mut connection) {
                    Ok(_) => {}
                    Err(Trouble::Lost) => break,
                    Err(Trouble::Wrong(why)) => self.round.fail(why),
                }
            }
        }
    }

    /// Does one thing. Returns whether it has an outcome.
    fn act(&mut self, connection: &mut Connection) -> Result<bool, Trouble> {
        let is_pending = self.session.as_ref().is_some_and(|session| session.pending.is_some());
        if is_pending && self.rng.chance(1, 2) {
            return self.write_once(connection);
        }
        match self.rng.below(20) {
            0 => self.increment(connection),
            1 => {
                let value = self.short_value();
                let is_put = self.rng.chance(1, 8);
                let write =
                    |key| if is_put { KvOp::put(key, &*value) } else { KvOp::append(key, &*value) };
                self.round.use_twins(self.id, connection, Some(&write))
            }
            2 => self.round.use_twins(self.id, connection, None),
            3..=5 => self.write_once(connection),
            7 => {
                self.written += 1;
                let owner = format!("{}.{}", self.id, self.written);
                self.round.locks.use_one(connection, &self.round.key("lock"), &owner, &mut self.rng)
            }
            choice => {
                let count = if choice == 6 { self.rng.between(2..20) } else { 1 };
                let operations = (0..count).map(|_| self.operation()).collect();
                self.round.send(self.id, connection, operations, false)?.receive(connection)
            }
        }
    }

    fn operation(&mut self) -> KvOp {
        let unfilled = self.unfilled.next();
        if unfilled.is_some() || self.round.has_large_keys && self.rng.chance(1, 20) {
            let key = unfilled.unwrap_or_else(|| self.rng.below(LARGE_KEYS));
            let key = self.round.key(&format!("large-{key}"));
            if unfilled.is_none() && self.rng.chance(1, 4) {
                return KvOp::get(key);
            }
            let length = self.rng.below(LARGE_VALUE) as usize;
            return KvOp::put(key, self.value(length));
        }
        let key = self.round.key(&self.rng.below(KEYS).to_string());
        match self.rng.below(20) {
            0..10 => KvOp::get(key),
            10 => KvOp::put(key, self.short_value()),
            _ => KvOp::append(key, self.short_value()),
        }
    }

    fn short_value(&mut self) -> String {
        let padding = if self.rng.chance(1, 50) { self.rng.below(4000) as usize } else { 0 };
        self.value(padding)
    }

    /// Returns a value that no other client writes, and this one only once. None is the beginning
    /// of another.
    fn value(&mut self, padding: usize) -> String {
        self.written += 1;
        format!("{}.{}{}|", self.id, self.written, "-".repeat(padding))
    }

    /// Writes with `ONCE`, or repeats such a write if its outcome is unknown. It must take effect once.
    fn write_once(&mut self, connection: &mut Connection) -> Result<bool, Trouble> {
        let mut session = match self.session.take() {
            Some(session) => session,
            None => match connection.ask(&["SESSION"])? {
                Reply::Value(Some(name)) => Session { name, number: 0, pending: None },
                Reply::Error(error) if error.starts_with("LOADING ") => return Ok(false),
                reply => return Err(format!("SESSION was answered with {reply:?}").into()),
            },
        };
        let record = &self.round.record;
        let (id, operation) = session.pending.take().unwrap_or_else(|| {
            session.number += 1;
            let key = self.round.key(&self.rng.below(KEYS).to_string());
            let operation = KvOp::append(key, self.short_value());
            (record.call(self.id, slice::from_ref(&operation))[0], operation)
        });
        let number = session.number.to_string();
        let command = [&["ONCE", &session.name, &number], &*words(&operation)].concat();
        match connection.ask(&command).map_err(Trouble::from) {
            Err(Trouble::Lost) => {}
            Err(wrong) => return Err(wrong),
            // The next write gets a new session.
            Ok(Reply::Error(error)) if error.contains("only recent writes") => {
                return Ok(record.on_error(&error)?);
            }
            Ok(Reply::Error(error)) => check_error(&error)?,
            Ok(reply) => {
                self.session = Some(session);
                return Ok(record.finish(id, &operation, reply)?);
            }
        }
        session.pending = Some((id, operation));
        self.session = Some(session);
        // So that another server gets the repeated write.
        Err(Trouble::Lost)
    }

    fn increment(&mut self, connection: &mut Connection) -> Result<bool, Trouble> {
        let record = &self.round.record;
        let highest = record.call_increment();
        let key = self.round.key("counter");
        match connection.ask(&["INCR", &key]).inspect_err(|_| record.on_lost(1))? {
            Reply::Integer(result) => Ok(record.finish_increment(highest, result)?),
            Reply::Error(error) => Ok(record.on_error(&error)?),
            reply => Err(Trouble::Wrong(format!("INCR was answered with {reply:?}"))),
        }
    }
}
