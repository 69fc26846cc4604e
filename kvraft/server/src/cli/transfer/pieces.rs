//! Reads a collection, or the names of the keys, in pieces that fit into the source's memory.
//!
//! No command tells the size of an element, and an average says nothing about the next one. So
//! unless the whole key fits, a script measures each piece first. Its memory is free again before
//! Redis looks for keys to evict, unlike that of a reply.

use super::key::{Key, Stop, Type, check, ensure};
use super::report::UNMEASURED;
use super::source::{CUT_OFF, Source};
use super::wire::{Command, Reply, command};
use kvraft_host::resp::ErrorReply;
use kvraft_store::MAX_KEY;

/// How many keys or elements one read asks for, at most.
pub(crate) const PAGE: u64 = 500;

/// A larger key is measured even if it fits, because most of it may be in one piece.
const MAX_UNMEASURED: u64 = 32 << 20;

/// Redis walks through a list to find an index. So the script takes one more element in each step
/// for every this many elements of the list.
const ELEMENTS_PER_STRIDE: u64 = 100_000;

pub(crate) struct Piece {
    reply: Reply,
    has_cursor: bool,
}

impl Piece {
    pub(crate) fn items(&self) -> &[Reply] {
        if self.has_cursor { self.reply.at(1).items() } else { self.reply.items() }
    }
}

pub(crate) struct Pieces<'a> {
    /// `None` for the names of the keys.
    key: Option<&'a Key<'a>>,
    /// The index, cursor or id at which the next piece begins. `None` after the last piece.
    at: Option<String>,
    /// How many elements the next read asks for, at most.
    count: u64,
    has_started: bool,
}

/// What the script has found.
struct Measure {
    count: u64,
    bytes: u64,
}

impl<'a> Pieces<'a> {
    pub(crate) fn of_names() -> Self {
        Self { key: None, at: Some("0".into()), count: PAGE, has_started: false }
    }

    pub(crate) fn of(key: &'a Key<'a>, source: &Source) -> Self {
        let start = if key.kind == Type::Stream { "-" } else { "0" };
        let average = (key.likely_bytes() / key.length.max(1)).max(1);
        let count = (source.memory.piece() / average).clamp(1, PAGE);
        Self { key: Some(key), at: Some(start.into()), count, has_started: false }
    }

    /// For a key that fits into one reply. The caller sends [`first_read`](Self::first_read).
    pub(crate) fn of_small(key: &'a Key<'a>) -> Self {
        Self { key: Some(key), at: Some("0".into()), count: PAGE, has_started: false }
    }

    pub(crate) fn first_read(&self) -> Command {
        self.read("0", self.count)
    }

    fn read(&self, at: &str, count: u64) -> Command {
        let last = (at.parse::<u64>().unwrap_or(0).saturating_add(count) - 1).to_string();
        let count = count.to_string();
        let Some(Key { name, kind, .. }) = self.key else {
            return command!["SCAN", at, "COUNT", count];
        };
        match kind {
            Type::String => command!["GET", name],
            Type::List => command!["LRANGE", name, at, last],
            Type::Hash => command!["HSCAN", name, at, "COUNT", count],
            Type::Set => command!["SSCAN", name, at, "COUNT", count],
            Type::SortedSet => command!["ZRANGE", name, at, last, "WITHSCORES"],
            Type::Stream => command!["XRANGE", name, at, "+", "COUNT", count],
        }
    }

    pub(crate) fn next(&mut self, source: &mut Source) -> Result<Option<Piece>, Stop> {
        let Some(at) = self.at.clone() else { return Ok(None) };
        loop {
            source.refresh_memory()?;
            let count = self.fitting_count(source, &at)?;
            let reply = source.read(self.read(&at, count))?;
            if reply.code() == Some(CUT_OFF) && count > 1 {
                source.memory.halve_pieces();
                self.count = count / 2;
                continue;
            }
            let fitting = count.saturating_mul(source.memory.piece()) / reply.size().max(1);
            self.count = fitting.clamp(1, PAGE.min(2 * self.count));
            return self.accept(source, reply, count).map(Some);
        }
    }

    fn fitting_count(&mut self, source: &mut Source, at: &str) -> Result<u64, Stop> {
        let is_first = !std::mem::replace(&mut self.has_started, true);
        let fits = match self.key {
            Some(key) => fits_whole(source, key),
            None => source.memory.max_reply() >= PAGE * MAX_KEY as u64,
        };
        if fits {
            return Ok(self.count);
        }
        let list = self.key.filter(|it| it.kind == Type::List);
        let stride = (1 + list.map_or(0, |it| it.length) / ELEMENTS_PER_STRIDE).min(self.count);
        let read = self.read(at, 1);
        let mut found = measure(source, self.key, &read, self.count, stride)?;
        if stride > 1 && found.as_ref().is_some_and(|it| it.bytes > source.memory.piece()) {
            found = measure(source, self.key, &read, self.count, 1)?;
        }
        let Some(found) = found else {
            if let Some(key) = self.key {
                ensure_harmless(source, key)?;
            }
            // The replies have to tell the sizes.
            if is_first {
                self.count = 1;
            }
            return Ok(self.count);
        };
        ensure(found.bytes <= source.memory.max_reply(), source.memory.why_too_large())?;
        Ok(found.count.clamp(1, self.count))
    }

    /// Takes the reply to a read of this many elements, and moves on to the next piece.
    pub(crate) fn accept(
        &mut self,
        source: &Source,
        reply: Reply,
        count: u64,
    ) -> Result<Piece, Stop> {
        check(source, &reply)?;
        let kind = self.key.map(|it| it.kind);
        let has_cursor = matches!(kind, None | Some(Type::Hash | Type::Set));
        self.at = if has_cursor {
            let cursor =
                reply.at(0).number().ok_or_else(|| source.failure("it sends no cursor"))?;
            (cursor != 0).then(|| cursor.to_string())
        } else if kind == Some(Type::Stream) {
            next_id(&reply, count)
        } else {
            let is_full = (reply.items().len() / kind.map_or(1, Type::width)) as u64 == count;
            let index = self.at.as_ref().and_then(|it| it.parse::<u64>().ok()).unwrap_or(0);
            is_full.then(|| (index + count).to_string())
        };
        Ok(Piece { reply, has_cursor })
    }
}

/// Sends an `XINFO`, whose reply can't be split.
pub(crate) fn read_info(
    source: &mut Source,
    key: &Key<'_>,
    command: Command,
) -> Result<Reply, Stop> {
    if !fits_whole(source, key) {
        match measure(source, Some(key), &command, 1, 1)? {
            Some(Measure { bytes, .. }) => {
                ensure(bytes <= source.memory.max_reply(), source.memory.why_too_large())?;
            }
            None => ensure_harmless(source, key)?,
        }
    }
    let reply = source.read(command)?;
    check(source, &reply).map(|()| reply)
}

fn fits_whole(source: &Source, key: &Key<'_>) -> bool {
    key.max_bytes() <= source.memory.max_reply() && key.likely_bytes() <= MAX_UNMEASURED
}

/// Decides about a key that can't be measured.
fn ensure_harmless(source: &Source, key: &Key<'_>) -> Result<(), Stop> {
    let bytes = match key.kind {
        Type::List if source.memory.may_compress_lists() => key.max_bytes(),
        // `XINFO STREAM` has the only entry of a stream twice.
        Type::Stream => key.likely_bytes().saturating_mul(2),
        _ => key.likely_bytes(),
    };
    ensure(bytes <= source.memory.max_reply() || !source.memory.is_at_risk(), UNMEASURED)
}

/// Returns how many elements from the start of a read make a piece, or `None` if the source doesn't
/// run the script.
fn measure(
    source: &mut Source,
    key: Option<&Key<'_>>,
    read: &Command,
    max_count: u64,
    stride: u64,
) -> Result<Option<Measure>, Stop> {
    if source.refuses_scripts {
        return Ok(None);
    }
    let mut script = command!["EVAL_RO", include_str!("measure.lua")];
    script.extend(key.map_or_else(|| command!["0"], |it| command!["1", it.name]));
    script.extend([source.memory.piece(), max_count, stride].map(|it| it.to_string().into()));
    script.extend_from_slice(read);
    let reply = source.read(script)?;
    if let (Some(count), Some(bytes)) = (reply.at(0).number(), reply.at(1).number()) {
        return Ok(Some(Measure { count, bytes }));
    }
    let error = reply.error().unwrap_or_default();
    if reply.code() == Some("WRONGTYPE") || error.starts_with(ErrorReply::NoSuchKey.text()) {
        check(source, &reply)?;
    }
    source.refuses_scripts = error.to_ascii_lowercase().contains("eval_ro");
    Ok(None)
}

/// Returns the id at which the next piece of a stream begins, if this one is full.
pub(crate) fn next_id(piece: &Reply, full: u64) -> Option<String> {
    let last = piece.at(full as usize - 1).at(0).bytes();
    let (time, number) = str::from_utf8(last).ok()?.split_once('-')?;
    let (number, carry) = number.parse::<u64>().ok()?.overflowing_add(1);
    Some(format!("{}-{number}", time.parse::<u64>().ok()?.checked_add(carry.into())?))
}
