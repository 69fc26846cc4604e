//! Keys that expire. All times are in milliseconds.

use super::{Call, Done, STRING, SYNTAX, Span, integer};
use crate::reply::Reply;
use crate::words::is;
use labgob::Bytes;

/// How much rounding can add to a time.
const ROUNDING: i64 = 20;

/// No clock of a case is further off.
const MAX_ERROR: i64 = 7_200_000;

const INVALID: &str = "ERR invalid expire time";

/// What clients know of the time at which a key expires.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Deadline {
    earliest: i64,
    latest: i64,
    /// The time that was left at the start, at most.
    longest: i64,
}

/// What a write does to the deadline of its key.
#[derive(Clone, Copy)]
pub(crate) enum Expiry {
    Keep,
    Never,
    At(Deadline),
    /// The key is deleted.
    Over,
}

/// How a client writes a time.
#[derive(Clone, Copy)]
pub(crate) struct Unit {
    millis: i64,
    is_absolute: bool,
}

pub(crate) const EX: Unit = Unit { millis: 1_000, is_absolute: false };
pub(crate) const PX: Unit = Unit { millis: 1, is_absolute: false };
pub(crate) const EXAT: Unit = Unit { millis: 1_000, is_absolute: true };
pub(crate) const PXAT: Unit = Unit { millis: 1, is_absolute: true };

impl Unit {
    pub(crate) fn named(option: &[u8]) -> Option<Self> {
        let units = [("EX", EX), ("PX", PX), ("EXAT", EXAT), ("PXAT", PXAT)];
        units.into_iter().find(|(name, _)| is(option, name)).map(|(_, unit)| unit)
    }
}

impl Deadline {
    pub(crate) fn later(self, by: i64) -> Self {
        let [earliest, latest, longest] =
            [self.earliest, self.latest, self.longest].map(|time| time.saturating_add(by));
        Self { earliest, latest, longest }
    }

    /// Returns the deadline after a server has read it as a time of day, and has set that again.
    pub(crate) fn told_again(self, span: Span) -> Self {
        let error = span.timing.clock_error.unwrap_or(MAX_ERROR);
        Self { earliest: self.earliest, ..self.later(error) }
    }

    pub(crate) fn may_be_over(self, span: Span) -> bool {
        span.to >= self.earliest
    }

    pub(crate) fn must_be_over(self, span: Span) -> bool {
        span.from > self.latest
    }

    /// Returns the least and the most time that can be left.
    fn left(self, span: Span) -> (i64, i64) {
        ((self.earliest - span.to).max(0), self.longest.min(self.latest - span.from))
    }
}

impl Call {
    pub(super) fn is_over(&mut self, deadline: Deadline) -> bool {
        deadline.must_be_over(self.span) || deadline.may_be_over(self.span) && self.choose()
    }

    pub(super) fn deadline(&self, key: &[u8]) -> Option<Deadline> {
        self.state.entries.get(key)?.deadline
    }

    pub(super) fn expiry(&mut self, unit: Unit, time: &[u8]) -> Result<Expiry, &'static str> {
        let Span { from, to, timing } = self.span;
        let time = integer(time)?.checked_mul(unit.millis).ok_or(INVALID)?;
        let earliest = time.checked_add(if unit.is_absolute { 0 } else { from }).ok_or(INVALID)?;
        // A leader takes the earliest time that may be right.
        let error = if unit.is_absolute { timing.clock_error.unwrap_or(MAX_ERROR) } else { 0 };
        if earliest.saturating_add(error) <= from {
            return Ok(Expiry::Over);
        }
        // A time in the past deletes the key at once, also for the rest of a transaction.
        if unit.is_absolute && earliest <= to && self.choose() {
            return Ok(Expiry::Over);
        }
        let longest = (earliest - from).saturating_add(error + ROUNDING);
        let start = if unit.is_absolute { from } else { to };
        let latest = start.saturating_add(longest);
        let latest = latest.saturating_add(timing.lateness.unwrap_or(i64::MAX));
        Ok(Expiry::At(Deadline { earliest, latest, longest }))
    }

    pub(super) fn positive_expiry(
        &mut self,
        unit: Unit,
        time: &[u8],
    ) -> Result<Expiry, &'static str> {
        if integer(time)? > 0 { self.expiry(unit, time) } else { Err(INVALID) }
    }

    pub(super) fn persist(&mut self, key: &Bytes) -> bool {
        self.deadline(key).is_some() && self.expire(key, Expiry::Never)
    }

    pub(super) fn time_left(&self, key: &[u8], unit: Unit) -> Reply {
        let Some(deadline) = self.deadline(key) else {
            return Reply::Integer(if self.get(key).is_some() { -1 } else { -2 });
        };
        let (least, most) = deadline.left(self.span);
        let Span { from, to, timing } = self.span;
        let error = timing.clock_error.unwrap_or(MAX_ERROR);
        let (from, to) = if unit.is_absolute { (from - error, to + error) } else { (0, 0) };
        let round = |time: i64| time.saturating_add(unit.millis / 2) / unit.millis;
        Reply::Between(round(from + least), round(most.saturating_add(to)))
    }

    /// Returns whether the first deadline is before the second one.
    fn is_before(&mut self, first: Deadline, second: Deadline) -> bool {
        let (first, second) = (first.left(self.span), second.left(self.span));
        first.1 < second.0 || first.0 < second.1 && self.choose()
    }
}

pub(crate) fn expire(call: &mut Call, words: &[Bytes], unit: Unit) -> Done {
    const OPTIONS: [&str; 4] = ["NX", "XX", "GT", "LT"];
    let (key, options) = (&words[1], &words[3..]);
    if !options.iter().all(|option| OPTIONS.iter().any(|name| is(option, name))) {
        return Err("ERR Unsupported option");
    }
    let [nx, xx, gt, lt] = OPTIONS.map(|name| options.iter().any(|option| is(option, name)));
    if nx && (xx || gt || lt) || gt && lt {
        return Err("ERR …at the same time are not compatible");
    }
    let expiry = call.expiry(unit, &words[2])?;
    let is_met = match (call.deadline(key), expiry) {
        (None, _) => !xx && !gt,
        (Some(old), Expiry::At(new)) if gt || lt => {
            let (first, second) = if gt { (old, new) } else { (new, old) };
            call.is_before(first, second)
        }
        (Some(_), _) => !nx && !gt,
    };
    Ok((is_met && call.expire(key, expiry)).into())
}

pub(crate) fn get_and_expire(call: &mut Call, words: &[Bytes]) -> Done {
    let key = &words[1];
    let expiry = match &words[2..] {
        [] => None,
        [option] if is(option, "PERSIST") => call.deadline(key).map(|_| Expiry::Never),
        [unit, time] => Some(call.positive_expiry(Unit::named(unit).ok_or(SYNTAX)?, time)?),
        _ => return Err(SYNTAX),
    };
    call.check_kind(key, STRING)?;
    let value = call.read(key);
    // No command of the store reads and expires a key, so this happens even if the value doesn't
    // fit. The error must say so.
    if expiry.is_some_and(|expiry| call.expire(key, expiry)) && value.is_err() {
        return Err("ERR too large…The key has its new TTL");
    }
    Ok(value?.into())
}
