//! Reads the arguments of commands, with the errors of Redis.

use crate::draft::reply::{Done, ensure};
use crate::errors::{NOT_AN_INTEGER, SYNTAX_ERROR, too_long_pattern};
use crate::glob::Pattern;
use kvraft_host::resp::parse_integer;
use labgob::Bytes;
use std::ops::Range;
use std::str::FromStr;

/// The length of the longest name of a command or an option.
const MAX_NAME: usize = 20;

/// Returns the name of a command or an option in lower case. A word that is too long for a name
/// becomes empty, so it matches nothing.
pub(crate) fn lower(word: &[u8]) -> Bytes {
    let mut buffer = [0; MAX_NAME];
    let Some(name) = buffer.get_mut(..word.len()) else { return Bytes::default() };
    name.copy_from_slice(word);
    name.make_ascii_lowercase();
    (&*name).into()
}

/// Returns whether a word is this name, in any case.
pub(crate) fn is(word: &[u8], name: &str) -> bool {
    word.eq_ignore_ascii_case(name.as_bytes())
}

/// Returns the meaning of a word, which must be one of these names.
pub(crate) fn one_of<T: Copy>(word: &[u8], choices: &[(&str, T)]) -> Done<T> {
    for &(name, meaning) in choices {
        if is(word, name) {
            return Ok(meaning);
        }
    }
    Err(SYNTAX_ERROR.into())
}

/// Returns whether the last words are just this option. Otherwise there must be none.
pub(crate) fn has_flag(rest: &[Bytes], name: &str) -> Done<bool> {
    match rest {
        [] => Ok(false),
        [word] if is(word, name) => Ok(true),
        _ => Err(SYNTAX_ERROR.into()),
    }
}

pub(crate) fn parse<T: FromStr>(word: &[u8]) -> Option<T> {
    str::from_utf8(word).ok()?.parse().ok()
}

pub(crate) fn integer(word: &[u8]) -> Done<i64> {
    integer_or(word, NOT_AN_INTEGER)
}

pub(crate) fn integer_or(word: &[u8], error: &'static str) -> Done<i64> {
    Ok(parse_integer(word).ok_or(error)?)
}

/// Parses an integer that can be negated, which is any but `i64::MIN`.
pub(crate) fn negatable(word: &[u8]) -> Done<i64> {
    const OUT_OF_RANGE: &str = "ERR value is out of range, value must between \
        -9223372036854775807 and 9223372036854775807";
    let number = integer(word)?;
    ensure(number != i64::MIN, OUT_OF_RANGE)?;
    Ok(number)
}

/// Parses an integer of at least `min`, which must not be negative.
pub(crate) fn at_least(word: &[u8], min: i64, error: &'static str) -> Done<usize> {
    let number = integer_or(word, error)?;
    ensure(number >= min, error)?;
    Ok(number as usize)
}

/// Parses how many keys follow.
pub(crate) fn key_count(word: &[u8]) -> Done<usize> {
    at_least(word, 1, "ERR numkeys should be greater than 0")
}

/// Parses how many elements to pop, if that is given.
pub(crate) fn pop_count(word: Option<&Bytes>) -> Done<Option<usize>> {
    let Some(word) = word else { return Ok(None) };
    at_least(word, 0, "ERR value is out of range, must be positive").map(Some)
}

/// Returns a limit for which 0 means that there is none.
pub(crate) fn all_if_zero(limit: usize) -> usize {
    if limit == 0 { usize::MAX } else { limit }
}

/// Parses a number, which may be infinite. As in Redis, a number is invalid if only rounding makes
/// it infinite or zero.
pub(crate) fn float(word: &[u8]) -> Option<f64> {
    let number: f64 = parse(word)?;
    if number.is_nan() {
        return None;
    }
    if number == 0.0 || number.is_infinite() {
        let mut mantissa = word.iter().take_while(|byte| !matches!(byte, b'e' | b'E'));
        if mantissa.any(|byte| matches!(byte, b'1'..=b'9')) {
            return None;
        }
    }
    Some(number)
}

/// Parses a number where Redis calls C's `strtod`. That also accepts leading spaces, an empty word,
/// and anything after a zero byte.
pub(crate) fn lenient_float(word: &[u8]) -> Option<f64> {
    let word = word.split(|byte| *byte == 0).next()?;
    if word.is_empty() {
        return Some(0.0);
    }
    let number: f64 = parse(word.trim_ascii_start())?;
    if number.is_nan() { None } else { Some(number) }
}

pub(crate) fn pattern(word: &[u8]) -> Done<Pattern> {
    Ok(Pattern::new(word).ok_or_else(too_long_pattern)?)
}

/// Returns the places from `first` to `last` that exist among `len` elements. A negative index
/// counts from the end.
pub(crate) fn places(first: i64, last: i64, len: usize) -> Range<usize> {
    let len = len as i64;
    let from_start = |index: i64| if index < 0 { index + len } else { index };
    let start = from_start(first).clamp(0, len) as usize;
    let end = from_start(last).saturating_add(1).clamp(0, len) as usize;
    start..end.max(start)
}

/// The options of a command that aren't read yet. A missing value is a syntax error.
pub(crate) struct Options<'a>(pub &'a [Bytes]);

impl<'a> Options<'a> {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the next name, in lower case.
    pub(crate) fn name(&mut self) -> Option<Bytes> {
        self.0.split_off_first().map(|word| lower(word))
    }

    pub(crate) fn value(&mut self) -> Done<&'a Bytes> {
        Ok(&self.values(1)?[0])
    }

    pub(crate) fn values(&mut self, count: usize) -> Done<&'a [Bytes]> {
        Ok(self.0.split_off(..count).ok_or(SYNTAX_ERROR)?)
    }

    pub(crate) fn two_integers(&mut self) -> Done<(i64, i64)> {
        let both = self.values(2)?;
        Ok((integer(&both[0])?, integer(&both[1])?))
    }
}

/// The arguments of `LMPOP` and `ZMPOP`: `numkeys key ... END [COUNT count]`.
pub(crate) struct MultiPop<'a, End> {
    pub keys: &'a [Bytes],
    pub end: End,
    pub count: usize,
}

impl<'a, End: Copy> MultiPop<'a, End> {
    /// Parses the words from `numkeys` on. `ends` has the names of the collection's ends.
    pub(crate) fn parse(words: &'a [Bytes], ends: &[(&str, End)]) -> Done<Self> {
        let mut options = Options(&words[1..]);
        let keys = options.values(key_count(&words[0])?)?;
        let end = one_of(options.value()?, ends)?;
        let mut count = None;
        while let Some(name) = options.name() {
            ensure(is(&name, "count") && count.is_none(), SYNTAX_ERROR)?;
            count = Some(at_least(options.value()?, 1, "ERR count should be greater than 0")?);
        }
        Ok(Self { keys, end, count: count.unwrap_or(1) })
    }
}
