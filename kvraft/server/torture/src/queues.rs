//! Job queues: producers push jobs, workers take them, and a subscriber hears of some.

mod large;
mod ledger;
mod subscriber;
mod user;

pub(crate) use ledger::JobFigures;

use crate::Settings;
use crate::clients::{LIMITS, Round, Trouble};
use crate::connection::{Address, Connection, Reply};
use crate::record::check_error;
use labrpc::Rng;
use large::LargeWork;
use ledger::Ledger;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::Scope;
use std::time::Duration;
use user::User;

/// The consumer group of the stream.
const GROUP: &str = "workers";

/// With groups, the queues are in this database. Database 0 is split.
pub(crate) const MOVING_DATABASE: &str = "1";

/// Creates a list of a megabyte, so that a copy of the database takes several parcels. With an argument, returns how
/// many of its elements are right instead.
const BALLAST: &str = "
    local right = 0
    if ARGV[1] then
        for i, element in ipairs(redis.call('LRANGE', KEYS[1], 0, -1)) do
            if element == string.rep(i % 10, 1000) then right = right + 1 end
        end
    elseif redis.call('EXISTS', KEYS[1]) == 0 then
        for i = 1, 1000 do redis.call('RPUSH', KEYS[1], string.rep(i % 10, 1000)) end
    end
    return right";

/// Returns the jobs that wait, and those that workers hold. One script reads both, because late commands may still move jobs.
const READ_JOBS: &str = "
    if redis.call('TYPE', KEYS[1]).ok ~= 'stream' then
        return {redis.call('LRANGE', KEYS[1], 0, -1), redis.call('LRANGE', KEYS[2], 0, -1)}
    end
    local group, waiting, held = redis.call('XINFO', 'GROUPS', KEYS[1])[1], {}, {}
    for i, entry in ipairs(redis.call('XRANGE', KEYS[1], '(' .. group[8], '+')) do
        waiting[i] = entry[2][2]
    end
    for i, pending in ipairs(redis.call('XPENDING', KEYS[1], group[2], '-', '+', 1000000)) do
        held[i] = redis.call('XRANGE', KEYS[1], pending[1], pending[1])[1][2][2]
    end
    return {waiting, held}";

/// How workers take the jobs of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// `XREADGROUP`, then `XACK`.
    Stream,
    /// `BLMOVE`, then `LREM`.
    Move,
    /// `BRPOP`.
    Pop,
    /// `BRPOP` with `ONCE`, which is repeated until it has an outcome.
    PopOnce,
}

struct Queue {
    kind: Kind,
    key: String,
    /// The list to which `BLMOVE` moves jobs.
    held: String,
    ledger: Mutex<Ledger>,
}

/// The queues of one round.
pub(crate) struct Queues {
    all: [Queue; 4],
    /// The channel on which scripts publish 1, 2, 3 and so on. The key of this name has the last number.
    channel: String,
    /// How many messages the subscriber has got.
    messages: AtomicU64,
    has_groups: bool,
    /// `None` without `--large`.
    large: Option<LargeWork>,
}

impl Queue {
    fn new(kind: Kind, key: String) -> Self {
        Self { kind, held: format!("{key}-held"), key, ledger: Mutex::default() }
    }

    fn ledger(&self) -> MutexGuard<'_, Ledger> {
        self.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Queues {
    pub(crate) fn new(round: u64, settings: &Settings) -> Self {
        let kinds = [Kind::Stream, Kind::Move, Kind::Pop, Kind::PopOnce];
        Self {
            all: kinds.map(|kind| Queue::new(kind, format!("{round}-{kind:?}"))),
            channel: format!("{round}-pushes"),
            messages: AtomicU64::new(0),
            has_groups: settings.groups > 1,
            large: settings.large.then(|| LargeWork::new(round)),
        }
    }

    /// Connects to a server, and selects the database of the queues.
    fn connect(&self, server: &Address, limit: Duration) -> Result<Connection, Trouble> {
        let mut connection = Connection::open(server, limit)?;
        if self.has_groups {
            answered(connection.ask(&["SELECT", MOVING_DATABASE])?)?;
        }
        Ok(connection)
    }

    /// Creates the stream through one server. Returns whether it has answered.
    pub(crate) fn create(&self, server: &Address) -> Result<bool, Trouble> {
        let command = ["XGROUP", "CREATE", &self.all[0].key, GROUP, "0", "MKSTREAM"];
        let mut connection = self.connect(server, LIMITS.end)?;
        if self.has_groups {
            answered(connection.ask(&["EVAL", BALLAST, "1", "ballast"])?)?;
        }
        match connection.ask(&command)? {
            Reply::Error(error) if error.starts_with("BUSYGROUP ") => Ok(true),
            reply => answered(reply).map(|_| true),
        }
    }

    /// Starts three producers, two workers for each queue, and the subscriber. They end with the round.
    pub(crate) fn start<'scope>(
        &'scope self,
        scope: &'scope Scope<'scope, '_>,
        round: &'scope Round,
    ) {
        let rng = |id| Rng::stream(round.seed, [6, round.number, id]);
        scope.spawn(move || subscriber::run(self, round, rng(0)));
        for id in 1..4 {
            scope.spawn(move || User::new(self, round, rng(id)).run(User::push));
        }
        for (id, queue) in (4..).zip(self.all.iter().chain(&self.all)) {
            scope.spawn(move || User::new(self, round, rng(id)).run(|it| it.work(queue)));
        }
        if let Some(large) = &self.large {
            scope.spawn(move || large.run(self, round, rng(100)));
        }
    }

    /// Checks the remaining jobs through one server, once all users have ended. Returns whether it has answered.
    pub(crate) fn check(&self, server: &Address) -> Result<bool, Trouble> {
        let mut connection = self.connect(server, LIMITS.end)?;
        if self.has_groups {
            let right = answered(connection.ask(&["EVAL_RO", BALLAST, "1", "ballast", "check"])?)?;
            if right != Reply::Integer(1000) {
                return Err(format!("a list that only moves has {right:?} of 1000 elements").into());
            }
        }
        for queue @ Queue { kind, key, held, .. } in &self.all {
            let reply = answered(connection.ask(&["EVAL_RO", READ_JOBS, "2", key, held])?)?;
            let (waiting, held) = match &reply {
                Reply::Array(parts) if parts.len() == 2 => (parts[0].texts(), parts[1].texts()),
                _ => return Err(format!("the jobs of {key} are {reply:?}").into()),
            };
            let may_lose = matches!(kind, Kind::Pop | Kind::PopOnce);
            let result = queue.ledger().check(&waiting, &held, may_lose);
            result.map_err(|why| format!("{key}: {why}"))?;
        }
        if let Some(large) = &self.large {
            large.check(&mut connection)?;
        }
        Ok(true)
    }

    /// Deletes all keys through one server. Returns whether it has answered.
    pub(crate) fn delete(&self, server: &Address) -> Result<bool, Trouble> {
        let mut command = vec!["DEL", &self.channel];
        command.extend(self.all.iter().flat_map(|it| [&*it.key, &*it.held]));
        command.extend(self.large.iter().flat_map(LargeWork::keys));
        answered(self.connect(server, LIMITS.end)?.ask(&command)?).map(|_| true)
    }

    pub(crate) fn add_figures(&self, sum: &mut JobFigures) {
        sum.messages += self.messages.load(Ordering::Relaxed);
        for queue in &self.all {
            queue.ledger().add_figures(sum);
        }
        if let Some(large) = &self.large {
            large.add_figures(sum);
        }
    }
}

/// Returns a reply unless it is an error. An error that faults can cause counts as a lost answer.
fn answered(reply: Reply) -> Result<Reply, Trouble> {
    let Reply::Error(error) = reply else { return Ok(reply) };
    if !is_too_slow(&error) {
        check_error(&error)?;
    }
    Err(Trouble::Lost)
}

/// Returns whether a command has run out of time, as it does when its leader is paused. It has changed nothing.
fn is_too_slow(error: &str) -> bool {
    error.contains("transaction takes more than")
}
