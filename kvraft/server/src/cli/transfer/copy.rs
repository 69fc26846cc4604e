//! Copies the keys of the source: small ones in pipelines, and large ones in pieces.

use super::key::{Key, Stop, Ttl, Type, check, ensure};
use super::pieces::{PAGE, Piece, Pieces};
use super::report::{CHANGED, FIELD_TTLS, HIDDEN_FIELD_TTLS, LONG_NAME, SPLIT};
use super::seen::{SCANS, Seen};
use super::source::{CUT_OFF, Read, Source};
use super::target::{BATCH_BYTES, Target};
use super::wire::{Command, Reply, command, size};
use crate::cli::output::Progress;
use kvraft_host::resp::ErrorReply;
use kvraft_store::MAX_KEY;
use std::time::Instant;

/// Keys with up to this many bytes are read together.
const SMALL: u64 = 32 << 10;

/// Whether fields of hashes have TTLs, which the store can't keep.
#[derive(PartialEq)]
enum FieldTtls {
    None,
    Some,
    Unknown,
}

/// Copies the selected database.
pub(crate) struct Copier<'a> {
    pub source: &'a mut Source,
    pub target: &'a mut Target,
    progress: Progress,
    seen: Seen,
    field_ttls: FieldTtls,
}

impl<'a> Copier<'a> {
    pub(crate) fn new(source: &'a mut Source, target: &'a mut Target) -> Self {
        source.max_value = target.max_value;
        let field_ttls = match source.before.hashes_with_field_ttls(&source.database()) {
            _ if source.address.is_cluster() => FieldTtls::None,
            Some(0) => FieldTtls::None,
            Some(_) => FieldTtls::Some,
            None => FieldTtls::Unknown,
        };
        Self { source, target, progress: Progress::default(), seen: Seen::default(), field_ttls }
    }

    /// `total` is the number of keys, if that is known. Returns the keys of the source.
    pub(crate) fn copy_all(mut self, total: Option<u64>) -> Result<Seen, String> {
        let total = total.map_or_else(String::new, |it| format!(" of {it}"));
        let stage = if self.target.tally.is_some() { "estimating the size: " } else { "" };
        let (mut pages, mut scans) = (Pieces::of_names(), 1);
        loop {
            self.progress.show(&format!("{stage}{}{total} keys", self.seen.count()));
            let page = match pages.next(self.source) {
                Ok(Some(page)) => page,
                Ok(None) | Err(Stop::Vanished) => break,
                // Another server of the cluster has taken over. Keys that were seen are skipped.
                Err(Stop::Failed(why)) if why.contains("ERR cursor") && scans < SCANS => {
                    (pages, scans) = (Pieces::of_names(), scans + 1);
                    continue;
                }
                Err(Stop::Failed(why)) => return Err(why),
                Err(Stop::LeftOut(why)) => {
                    return Err(self.source.failure(format_args!("SCAN stops at {why}")));
                }
            };
            let names = page.items().iter().map(Reply::bytes);
            let names: Vec<_> = names.filter(|it| self.seen.insert(it)).collect();
            let keys = self.survey(&names)?;
            self.copy_keys(keys)?;
        }
        self.target.delete_receipt()?;
        Ok(self.seen)
    }

    /// Returns the keys to copy, with their types, TTLs and sizes.
    fn survey<'k>(&mut self, names: &[&'k [u8]]) -> Result<Vec<Key<'k>>, String> {
        // A command with a long name would cost the source as much memory as a large reply.
        let (names, long): (Vec<&[u8]>, Vec<_>) = names.iter().partition(|it| it.len() <= MAX_KEY);
        for name in long {
            self.target.report.leave_out(name, LONG_NAME);
        }
        let asks = names.iter().flat_map(|it| [command!["PTTL", it], command!["TYPE", it]]);
        let (replies, mut known) = (self.source.pipeline(asks)?, Vec::new());
        for (name, replies) in names.iter().zip(replies.chunks(2)) {
            let key = self.identify(name, &replies[0], &replies[1]);
            known.extend(self.settle(name, key)?);
        }
        if !self.target.replace {
            let asks: Vec<_> = known.iter().map(|it| command!["EXISTS", it.name]).collect();
            let replies = self.target.link.pipeline(&asks)?;
            for (key, reply) in std::mem::take(&mut known).into_iter().zip(replies) {
                if reply.number() == Some(0) {
                    known.push(key);
                } else {
                    self.target.report.on_existing(key.name);
                }
            }
        }
        let asks = known.iter().map(|it| command![it.kind.length_command(), it.name]);
        let lengths = self.source.pipeline(asks)?;
        // A sample would miss the few large elements among many small ones.
        let collections = known.iter().filter(|it| it.kind != Type::String);
        let asks = collections.map(|it| command!["MEMORY", "USAGE", it.name, "SAMPLES", "0"]);
        let (mut usages, mut keys) = (self.source.pipeline(asks)?.into_iter(), Vec::new());
        for (mut key, length) in known.into_iter().zip(lengths) {
            key.length = length.number().unwrap_or(0);
            let mut result = check(self.source, &length);
            if key.kind == Type::String {
                result = result.and(self.check_size(key.length));
            } else {
                key.memory = usages.next().and_then(|it| it.number());
            }
            keys.extend(self.settle(key.name, result.map(|()| key))?);
        }
        Ok(keys)
    }

    fn identify<'k>(
        &mut self,
        name: &'k [u8],
        millis: &Reply,
        kind: &Reply,
    ) -> Result<Key<'k>, Stop> {
        check(self.source, millis)?;
        check(self.source, kind)?;
        if kind.bytes() == b"none" || millis.bytes() == b"-2" {
            return Err(Stop::Vanished);
        }
        let unknown =
            || Stop::LeftOut(format!("keys of the unknown type {}", kind.bytes().escape_ascii()));
        let kind = Type::parse(kind.bytes()).ok_or_else(unknown)?;
        ensure(kind == Type::String || !self.target.is_split, SPLIT)?;
        let ttl = millis.number().map(|millis| Ttl { millis, read_at: Instant::now() });
        if let Some(ttl) = ttl {
            self.seen.set_ttl(name, ttl);
        }
        Ok(Key { name, kind, ttl, length: 0, memory: None })
    }

    fn copy_keys(&mut self, keys: Vec<Key<'_>>) -> Result<(), String> {
        self.source.refresh_memory()?;
        let max_reply = self.source.memory.max_reply();
        let (small, large): (Vec<_>, Vec<_>) = keys.into_iter().partition(|it| {
            it.kind != Type::Stream && it.likely_bytes() <= SMALL && it.max_bytes() <= max_reply
        });
        let reads = small
            .iter()
            .map(|it| Read { command: Pieces::of_small(it).first_read(), bytes: it.max_bytes() });
        for (key, reply) in small.iter().zip(self.source.read_all(reads)?) {
            self.copy_key(key, Some(reply).filter(|it| it.code() != Some(CUT_OFF)))?;
        }
        for key in &large {
            self.copy_key(key, None)?;
        }
        self.target.flush()
    }

    /// Takes the reply to the first read, if that is done.
    fn copy_key(&mut self, key: &Key<'_>, first: Option<Reply>) -> Result<(), String> {
        if key.kind == Type::String {
            let result = self.copy_string(key, first);
            return self.settle(key.name, result).map(|_| ());
        }
        self.target.begin(key.name);
        let result = if key.kind == Type::Stream {
            self.copy_stream(key)
        } else {
            self.copy_elements(key, first)
        };
        match self.settle(key.name, result.and_then(|()| key.millis_left()))? {
            Some(millis) => self.target.finish(millis),
            None => self.target.discard(),
        }
    }

    fn copy_string(&mut self, key: &Key<'_>, first: Option<Reply>) -> Result<(), Stop> {
        let value = match first {
            Some(reply) => reply,
            None => self.read_large_string(key)?,
        };
        check(self.source, &value)?;
        if value == Reply::Null {
            return Err(Stop::Vanished);
        }
        self.check_size(value.bytes().len() as u64)?;
        Ok(self.target.set(key.name, value.bytes(), key.millis_left()?)?)
    }

    fn read_large_string(&mut self, key: &Key<'_>) -> Result<Reply, Stop> {
        self.source.refresh_memory()?;
        if key.length <= self.source.memory.max_reply() {
            let reply = self.source.read(command!["GET", key.name])?;
            if reply.code() != Some(CUT_OFF) {
                return Ok(reply);
            }
        }
        // A write between two ranges would give a value that never existed. So read it twice.
        let value = self.read_ranges(key)?;
        let is_same = value == self.read_ranges(key)?;
        let length = self.read(command!["STRLEN", key.name])?.number();
        if length == Some(0) {
            return Err(Stop::Vanished);
        }
        ensure(is_same && length == Some(value.len() as u64), CHANGED)?;
        Ok(Reply::Bytes(value))
    }

    fn read_ranges(&mut self, key: &Key<'_>) -> Result<Vec<u8>, Stop> {
        let mut value = Vec::new();
        while (value.len() as u64) < key.length {
            self.source.refresh_memory()?;
            let (start, bytes) = (value.len() as u64, self.source.memory.piece());
            let [start, last] = [start, start + bytes - 1].map(|it| it.to_string());
            let range = self.source.read(command!["GETRANGE", key.name, start, last])?;
            if range.code() == Some(CUT_OFF) {
                self.source.memory.halve_pieces();
                if self.source.memory.piece() < bytes {
                    continue;
                }
            }
            check(self.source, &range)?;
            if range.bytes().is_empty() {
                break;
            }
            value.extend_from_slice(range.bytes());
        }
        Ok(value)
    }

    fn copy_elements(&mut self, key: &Key<'_>, first: Option<Reply>) -> Result<(), Stop> {
        let mut pieces =
            if first.is_some() { Pieces::of_small(key) } else { Pieces::of(key, self.source) };
        let mut next = match first {
            Some(reply) => Some(pieces.accept(self.source, reply, PAGE)?),
            None => pieces.next(self.source)?,
        };
        let (mut count, mut reads, mut loss) = (0, 0, None);
        while let Some(piece) = next {
            self.add_elements(key.kind, piece.items())?;
            if key.kind == Type::Hash && loss.is_none() {
                loss = self.lost_field_ttls(key, &piece)?;
            }
            count += (piece.items().len() / key.kind.width()) as u64;
            reads += 1;
            if reads > 1 {
                self.show_elements(key, count);
            }
            next = pieces.next(self.source)?;
        }
        // A key that expires between two pieces seems to end there.
        let length = if reads == 1 {
            Some(count)
        } else {
            self.read(command![key.kind.length_command(), key.name])?.number()
        };
        if length == Some(0) || count == 0 {
            return Err(Stop::Vanished);
        }
        ensure(reads == 1 || length == Some(key.length) && count >= key.length, CHANGED)?;
        if let Some(what) = loss {
            self.target.report.leave_out(key.name, what);
        }
        Ok(())
    }

    /// Returns what to report, if fields in a piece of a hash have TTLs.
    fn lost_field_ttls(
        &mut self,
        key: &Key<'_>,
        piece: &Piece,
    ) -> Result<Option<&'static str>, String> {
        let count = piece.items().len() / 2;
        if self.field_ttls == FieldTtls::None || count == 0 {
            return Ok(None);
        }
        let mut ask = command!["HPTTL", key.name, "FIELDS", count.to_string()];
        ask.extend(piece.items().iter().step_by(2).map(|it| it.bytes().to_vec()));
        let reply = self.source.read(ask)?;
        let Some(error) = reply.error() else {
            return Ok(reply.items().iter().any(|it| it.bytes() != b"-1").then_some(FIELD_TTLS));
        };
        if self.field_ttls == FieldTtls::Unknown
            && ErrorReply::parse(error).is_some_and(ErrorReply::is_unknown_command)
        {
            self.field_ttls = FieldTtls::None;
            return Ok(None);
        }
        Ok(Some(HIDDEN_FIELD_TTLS))
    }

    fn add_elements(&mut self, kind: Type, words: &[Reply]) -> Result<(), Stop> {
        let count = words.len() / kind.width();
        // Sizes are estimates, and a scan can return more than it is asked for.
        if count as u64 > 2 * PAGE || count > 1 && size(words) > BATCH_BYTES {
            let mut halves = words.chunks(count.div_ceil(2) * kind.width());
            return halves.try_for_each(|half| self.add_elements(kind, half));
        }
        let name = match kind {
            Type::Hash => "HSET",
            Type::Set => "SADD",
            Type::SortedSet => "ZADD",
            _ => "RPUSH",
        };
        let mut step = command![name, self.target.temp_key];
        for word in words {
            self.check_size(word.bytes().len() as u64)?;
            step.push(word.bytes().to_vec());
        }
        if kind == Type::SortedSet {
            step[2..].chunks_mut(2).for_each(<[_]>::reverse);
        }
        if count == 0 { Ok(()) } else { Ok(self.target.step(step)?) }
    }

    /// Fails if the target wouldn't take a value or an element of this size.
    pub(crate) fn check_size(&self, bytes: u64) -> Result<(), Stop> {
        let (limit, target) = (self.target.max_value, self.target.link.direction.target());
        if bytes > limit as u64 {
            return Err(Stop::LeftOut(format!(
                "keys with a value or element above {target}'s limit of {limit} bytes"
            )));
        }
        Ok(())
    }

    pub(crate) fn show_elements(&mut self, key: &Key<'_>, count: u64) {
        let (copied, length) = (self.target.report.copied, key.length);
        self.progress.show(&format!("{copied} keys, and {count} of {length} elements of the next"));
    }

    /// Sends a command about one key, whose reply is known to fit.
    pub(crate) fn read(&mut self, command: Command) -> Result<Reply, Stop> {
        let reply = self.source.read(command)?;
        check(self.source, &reply).map(|()| reply)
    }

    /// Reports a key that isn't copied, and returns `None` for it.
    fn settle<T>(&mut self, key: &[u8], result: Result<T, Stop>) -> Result<Option<T>, String> {
        match result {
            Ok(value) => return Ok(Some(value)),
            Err(Stop::Failed(why)) => return Err(why),
            Err(Stop::Vanished) => {
                self.target.report.vanished += 1;
                // The target may have it from an earlier copy.
                self.seen.remove(key);
            }
            Err(Stop::LeftOut(why)) => self.target.report.leave_out(key, &why),
        }
        Ok(None)
    }
}
