//! Reads the arguments of commands, with the errors of Redis.

use crate::draft::reply::{Done, ensure};
pub use crate::errors::{NO_SUCH_KEY, NOT_A_FLOAT, SYNTAX_ERROR, shown, wrong_arity};
use crate::errors::{NOT_AN_INTEGER, too_long_pattern};
use crate::glob::Pattern;
use labgob::Bytes;
use replicated::resp::parse_integer;
use std::ops::Range;

/// The length of the longest name of a command or an option.
const MAX_NAME: usize = 20;

/// Returns the name of a command or an option in lower case.
pub fn lower(word: &[u8]) -> Bytes {
    let mut buffer = [0; MAX_NAME];
    let Some(name) = buffer.get_mut(..word.len()) else { return Bytes::default() };
    name.copy_from_slice(word);
    name.make_ascii_lowercase();
    (&*name).into()
}

pub fn is(word: &[u8], name: &str) -> bool {
    word.eq_ignore_ascii_case(name.as_bytes())
}

/// Returns whether a word is the second of two names. It must be one of them.
pub fn is_second(word: &[u8], names: [&str; 2]) -> Done<bool> {
    Ok(names.iter().position(|name| is(word, name)).ok_or(SYNTAX_ERROR)? == 1)
}

/// Returns whether the last words are just this option. Otherwise there must be none.
pub fn has_flag(rest: &[Bytes], name: &str) -> Done<bool> {
    ensure(rest.len() < 2 && rest.iter().all(|it| is(it, name)), SYNTAX_ERROR)?;
    Ok(!rest.is_empty())
}

pub fn integer(word: &[u8]) -> Done<i64> {
    integer_or(word, NOT_AN_INTEGER)
}

pub fn integer_or(word: &[u8], error: &'static str) -> Done<i64> {
    Ok(parse_integer(word).ok_or(error)?)
}

/// Parses an integer whose sign can be changed.
pub fn symmetric(word: &[u8]) -> Done<i64> {
    const RANGE: &str = "ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807";
    Ok(Some(integer(word)?).filter(|it| *it != i64::MIN).ok_or(RANGE)?)
}

pub fn at_least(word: &[u8], min: i64, error: &'static str) -> Done<usize> {
    Ok(parse_integer(word).filter(|it| *it >= min).ok_or(error)? as usize)
}

/// Parses how many elements to pop, if that is given.
pub fn pop_count(word: Option<&Bytes>) -> Done<Option<usize>> {
    word.map(|it| at_least(it, 0, "ERR value is out of range, must be positive")).transpose()
}

/// Parses a number, which may be infinite. One that only becomes so, or zero, by rounding is invalid.
pub fn float(word: &[u8]) -> Option<f64> {
    let number: f64 = str::from_utf8(word).ok()?.parse().ok()?;
    let mut mantissa = word.iter().take_while(|it| !matches!(it, b'e' | b'E'));
    let is_lost =
        (number == 0.0 || number.is_infinite()) && mantissa.any(|it| matches!(it, b'1'..=b'9'));
    (!number.is_nan() && !is_lost).then_some(number)
}

pub fn pattern(word: &[u8]) -> Done<Pattern> {
    Ok(Pattern::new(word).ok_or_else(too_long_pattern)?)
}

/// Returns the places from `start` to `end`, which is included. Negative ones count from the end.
pub fn places((start, end): (i64, i64), len: usize) -> Range<usize> {
    let [start, end] = [start, end].map(|it| if it < 0 { it + len as i64 } else { it });
    let [start, end] = [start, end.saturating_add(1)].map(|it| it.clamp(0, len as i64) as usize);
    start..end.max(start)
}

/// The options of a command that aren't read yet.
pub struct Options<'a>(pub &'a [Bytes]);

impl<'a> Options<'a> {
    /// Returns the next name, in lower case.
    pub fn name(&mut self) -> Option<Bytes> {
        self.0.split_off_first().map(|it| lower(it))
    }

    pub fn value(&mut self) -> Done<&'a Bytes> {
        Ok(&self.values(1)?[0])
    }

    pub fn values(&mut self, count: usize) -> Done<&'a [Bytes]> {
        Ok(self.0.split_off(..count).ok_or(SYNTAX_ERROR)?)
    }

    pub fn two_integers(&mut self) -> Done<(i64, i64)> {
        let both = self.values(2)?;
        Ok((integer(&both[0])?, integer(&both[1])?))
    }
}

/// Reads `numkeys key ... END [COUNT count]`. Returns the keys, whether the second end is meant, and the count.
pub fn many_pops<'a>(words: &'a [Bytes], ends: [&str; 2]) -> Done<(&'a [Bytes], bool, usize)> {
    let mut rest = Options(&words[1..]);
    let keys = rest.values(at_least(&words[0], 1, "ERR numkeys should be greater than 0")?)?;
    let (is_last, mut count) = (is_second(rest.value()?, ends)?, None);
    while let Some(name) = rest.name() {
        ensure(is(&name, "count") && count.is_none(), SYNTAX_ERROR)?;
        count = Some(at_least(rest.value()?, 1, "ERR count should be greater than 0")?);
    }
    Ok((keys, is_last, count.unwrap_or(1)))
}

/// Returns a limit for which 0 means that there is none.
pub fn all_if_zero(limit: usize) -> usize {
    if limit == 0 { usize::MAX } else { limit }
}

/// Parses a number where Redis also takes spaces before it, an empty word, and anything after a zero byte.
pub fn lenient_float(word: &[u8]) -> Option<f64> {
    let word = word.split(|it| *it == 0).next()?;
    let text = if word.is_empty() { "0" } else { str::from_utf8(word.trim_ascii_start()).ok()? };
    text.parse().ok().filter(|it: &f64| !it.is_nan())
}
