//! Reads the keys of the source: small ones in pipelines, and large ones in pieces.

use super::report::{CHANGED, EXISTS, IN_GROUPS, TOO_LARGE};
use super::source::Source;
use super::target::{BATCH_BYTES, Target};
use super::wire::{Command, Reply, command, size};
use crate::output::Progress;
use kvraft::store::{MAX_KEY, MAX_VALUE};
use std::time::{Duration, Instant};

/// How many keys or elements one read asks for, at most.
pub const PAGE: u64 = 500;

/// Keys with up to this many bytes are read together.
const SMALL: u64 = 32 << 10;

/// The size of an element if the source doesn't tell.
const GUESSED_BYTES: u64 = 1 << 10;

/// A type of Redis, with its commands.
struct Type {
    name: &'static str,
    length: &'static str,
    read: &'static str,
    add: &'static str,
    /// How many words an element has.
    width: usize,
}

static TYPES: [Type; 6] = [
    Type { name: "string", length: "STRLEN", read: "GET", add: "SET", width: 1 },
    Type { name: "list", length: "LLEN", read: "LRANGE", add: "RPUSH", width: 1 },
    Type { name: "hash", length: "HLEN", read: "HSCAN", add: "HSET", width: 2 },
    Type { name: "set", length: "SCARD", read: "SSCAN", add: "SADD", width: 1 },
    Type { name: "zset", length: "ZCARD", read: "ZRANGE", add: "ZADD", width: 2 },
    Type { name: "stream", length: "XLEN", read: "XRANGE", add: "XADD", width: 1 },
];

pub struct Key<'a> {
    pub name: &'a [u8],
    kind: &'static Type,
    deadline: Option<Instant>,
    length: u64,
    /// An estimate.
    bytes: u64,
}

/// Why a key isn't copied.
pub enum Stop {
    Vanished,
    LeftOut(String),
    /// The import ends.
    Failed(String),
}

impl From<String> for Stop {
    fn from(why: String) -> Self {
        Self::Failed(why)
    }
}

pub fn ensure(condition: bool, why: &str) -> Result<(), Stop> {
    if condition { Ok(()) } else { Err(Stop::LeftOut(why.into())) }
}

impl Key<'_> {
    /// Returns how many elements make a piece.
    pub fn piece(&self) -> u64 {
        (self.length.saturating_mul(BATCH_BYTES as u64) / self.bytes.max(1)).clamp(1, PAGE)
    }

    /// Returns the command that reads a piece from an index or a cursor.
    fn read(&self, from: u64) -> Command {
        let mut read = command![self.kind.read, self.name];
        let last = || (from + self.piece() - 1).to_string();
        read.extend(match self.kind.name {
            "string" => Vec::new(),
            "list" => command![from.to_string(), last()],
            "zset" => command![from.to_string(), last(), "WITHSCORES"],
            "stream" => command!["-", "+", "COUNT", self.piece().to_string()],
            _ => command![from.to_string(), "COUNT", self.piece().to_string()],
        });
        read
    }

    fn millis_left(&self) -> Result<Option<String>, Stop> {
        let Some(deadline) = self.deadline else { return Ok(None) };
        let left = deadline.checked_duration_since(Instant::now()).ok_or(Stop::Vanished)?;
        Ok(Some((left.as_millis() + 1).to_string()))
    }
}

pub struct Copier<'a> {
    pub source: Source,
    pub target: Target<'a>,
    pub progress: Progress,
}

impl Copier<'_> {
    pub fn copy_all(&mut self) -> Result<(), String> {
        let total = self.source.ask(command!["DBSIZE"])?.number().unwrap_or(0);
        let (mut cursor, mut seen) = (0, 0);
        loop {
            self.progress.show(&format!("{seen} of {total} keys"));
            let page =
                self.source.ask(command!["SCAN", cursor.to_string(), "COUNT", PAGE.to_string()])?;
            let keys = self.survey(page.at(1).items())?;
            self.copy_keys(keys)?;
            seen += page.at(1).items().len();
            cursor =
                page.at(0).number().ok_or_else(|| self.source.failure("SCAN returns no cursor"))?;
            if cursor == 0 {
                return Ok(());
            }
        }
    }

    /// Returns the keys to copy, with their types, time limits and sizes.
    fn survey<'k>(&mut self, names: &'k [Reply]) -> Result<Vec<Key<'k>>, String> {
        let asks = names.iter().flat_map(|it| [command!["PTTL", it], command!["TYPE", it]]);
        let (replies, mut known) = (self.source.pipeline(&asks.collect::<Vec<_>>())?, Vec::new());
        for (name, replies) in names.iter().zip(replies.chunks(2)) {
            let key = self.identify(name.bytes(), &replies[0], &replies[1]);
            known.extend(self.settle(name.bytes(), key)?);
        }
        let asks = known.iter().filter(|_| !self.target.options.replace);
        let asks: Vec<_> = asks.map(|it| command!["EXISTS", it.name]).collect();
        let mut existing = self.target.pipeline(&asks)?.into_iter();
        let asks = known.iter().flat_map(|it| {
            [command![it.kind.length, it.name], command!["MEMORY", "USAGE", it.name]]
        });
        let (replies, mut keys) = (self.source.pipeline(&asks.collect::<Vec<_>>())?, Vec::new());
        for (mut key, replies) in known.into_iter().zip(replies.chunks(2)) {
            key.length = replies[0].number().unwrap_or(0);
            key.bytes = match key.kind.name {
                "string" => key.length,
                _ => replies[1].number().unwrap_or(key.length.saturating_mul(GUESSED_BYTES)),
            };
            let result = ensure(existing.next().is_none_or(|it| it.number() == Some(0)), EXISTS)
                .and(self.check(&replies[0]))
                .and(ensure(
                    key.kind.name != "string" || key.length <= MAX_VALUE as u64,
                    TOO_LARGE,
                ));
            keys.extend(self.settle(key.name, result.map(|()| key))?);
        }
        Ok(keys)
    }

    fn identify<'k>(&self, name: &'k [u8], millis: &Reply, kind: &Reply) -> Result<Key<'k>, Stop> {
        ensure(name.len() <= MAX_KEY, TOO_LARGE).and(self.check(millis)).and(self.check(kind))?;
        if kind.bytes() == b"none" || millis.bytes() == b"-2" {
            return Err(Stop::Vanished);
        }
        let unknown =
            || Stop::LeftOut(format!("keys of the unknown type {}", kind.bytes().escape_ascii()));
        let kind =
            TYPES.iter().find(|it| it.name.as_bytes() == kind.bytes()).ok_or_else(unknown)?;
        ensure(kind.name == "string" || !self.target.has_groups, IN_GROUPS)?;
        let deadline =
            millis.number().and_then(|it| Instant::now().checked_add(Duration::from_millis(it)));
        Ok(Key { name, kind, deadline, length: 0, bytes: 0 })
    }

    fn copy_keys(&mut self, keys: Vec<Key<'_>>) -> Result<(), String> {
        let (small, large): (Vec<_>, Vec<_>) = keys.into_iter().partition(|it| it.bytes <= SMALL);
        for keys in [&small[..]].into_iter().chain(large.chunks(1)) {
            let reads: Vec<_> = keys.iter().map(|it| it.read(0)).collect();
            for (key, first) in keys.iter().zip(self.source.pipeline(&reads)?) {
                let result = self.copy_key(key, first);
                if self.settle(key.name, result)?.is_none() && key.kind.name != "string" {
                    self.target.step(command!["DEL", self.target.draft])?;
                }
            }
        }
        self.target.flush()
    }

    fn copy_key(&mut self, key: &Key<'_>, first: Reply) -> Result<(), Stop> {
        self.check(&first)?;
        match key.kind.name {
            "string" if first == Reply::Null => return Err(Stop::Vanished),
            "string" => {
                ensure(first.bytes().len() <= MAX_VALUE, TOO_LARGE)?;
                return Ok(self.target.set(key.name, first.bytes(), key.millis_left()?)?);
            }
            "stream" => self.copy_stream(key, first)?,
            _ => self.copy_elements(key, first)?,
        }
        Ok(self.target.finish(key.name, key.millis_left()?)?)
    }

    fn copy_elements(&mut self, key: &Key<'_>, mut piece: Reply) -> Result<(), Stop> {
        let (has_cursor, mut count, mut is_first) = (key.kind.read.ends_with("SCAN"), 0, true);
        loop {
            let words = if has_cursor { piece.at(1).items() } else { piece.items() };
            self.add_elements(key.kind, words)?;
            let added = (words.len() / key.kind.width) as u64;
            count += added;
            let next = if has_cursor {
                piece.at(0).number()
            } else {
                (added == key.piece()).then_some(count)
            };
            let Some(next @ 1..) = next else { break };
            self.show_elements(key, count);
            (piece, is_first) = (self.read(key.read(next))?, false);
        }
        // A key that expires between two pieces seems to end there.
        let length = if is_first {
            Some(count)
        } else {
            self.read(command![key.kind.length, key.name])?.number()
        };
        if length == Some(0) {
            return Err(Stop::Vanished);
        }
        ensure(is_first || length == Some(key.length) && count >= key.length, CHANGED)
    }

    fn add_elements(&mut self, kind: &Type, words: &[Reply]) -> Result<(), Stop> {
        let count = words.len() / kind.width;
        // Sizes are estimates, and a scan can return more than it is asked for.
        if count as u64 > 2 * PAGE || count > 1 && size(words) > BATCH_BYTES {
            let mut halves = words.chunks(count.div_ceil(2) * kind.width);
            return halves.try_for_each(|half| self.add_elements(kind, half));
        }
        ensure(size(words) <= MAX_VALUE, TOO_LARGE)?;
        let mut step = command![kind.add, self.target.draft];
        step.extend(words.iter().map(|it| it.bytes().to_vec()));
        if kind.name == "zset" {
            step[2..].chunks_mut(2).for_each(<[_]>::reverse);
        }
        if count == 0 { Ok(()) } else { Ok(self.target.step(step)?) }
    }

    pub fn show_elements(&mut self, key: &Key<'_>, count: u64) {
        let (copied, Key { length, kind, .. }) = (self.target.report.copied, key);
        self.progress
            .show(&format!("{copied} keys, and {count} of {length} elements of a {}", kind.name));
    }

    /// Reads a part of a key.
    pub fn read(&mut self, command: Command) -> Result<Reply, Stop> {
        let reply = self.source.pipeline(&[command])?.remove(0);
        self.check(&reply).map(|()| reply)
    }

    /// Tells the errors that concern one key from those that end the import.
    fn check(&self, reply: &Reply) -> Result<(), Stop> {
        let Some(error) = reply.error() else { return Ok(()) };
        Err(match error.split(' ').next() {
            Some("WRONGTYPE" | "NOGROUP") => Stop::LeftOut(CHANGED.into()),
            Some("NOPERM") => Stop::LeftOut("keys that this user may not read".into()),
            _ if error == "ERR no such key" => Stop::Vanished,
            _ => self.source.failure(error).into(),
        })
    }

    /// Reports a key that isn't copied, and returns `None` for it.
    fn settle<T>(&mut self, key: &[u8], result: Result<T, Stop>) -> Result<Option<T>, String> {
        match result {
            Ok(value) => return Ok(Some(value)),
            Err(Stop::Failed(why)) => return Err(why),
            Err(Stop::Vanished) => self.target.report.vanished += 1,
            Err(Stop::LeftOut(why)) => self.target.report.leave_out(key, &why),
        }
        Ok(None)
    }
}
