//! Matches Lua's patterns, without recursion.
//!
//! As in Lua, a malformed part of a pattern is an error only when a match reaches it.

use std::ops::Range;

use mlua::Value;

use super::call::{NativeCall, NativeResult, fail, until_nul};

const MAX_CAPTURES: usize = 32;
const MAX_CHOICES: usize = 10_000;

/// What a `^` at the beginning of a pattern means. In `gmatch` it is an ordinary byte.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Caret {
    Anchors,
    IsLiteral,
}

#[derive(Clone, Copy)]
struct Capture {
    start: usize,
    /// `None` until it ends. The capture of a position, `()`, never has an end.
    end: Option<usize>,
}

/// How far a match has got. Restoring a cursor undoes all later steps.
#[derive(Clone, Copy, Default)]
struct Cursor {
    text: usize,
    pattern: usize,
    /// How many captures have begun.
    captures: usize,
    /// One bit for each capture that hasn't ended.
    open: u32,
}

/// Another way to match a repeated item.
enum Choice {
    /// One byte fewer, down to this position in the text.
    Fewer(usize),
    /// One more byte of the item at this position in the pattern.
    More(usize),
}

pub(super) struct Matcher<'a> {
    call: &'a NativeCall<'a>,
    text: &'a [u8],
    pattern: &'a [u8],
    pub is_anchored: bool,
    start: usize,
    at: Cursor,
    /// Only the first `at.captures` belong to the current attempt.
    captures: Vec<Capture>,
    /// Where to go on if the current attempt fails. This stack replaces Lua's recursion.
    choices: Vec<(Cursor, Choice)>,
}

impl<'a> Matcher<'a> {
    pub(crate) fn new(
        call: &'a NativeCall,
        text: &'a [u8],
        pattern: &'a [u8],
        caret: Caret,
    ) -> Self {
        let is_anchored = caret == Caret::Anchors && pattern.starts_with(b"^");
        let pattern = until_nul(if is_anchored { &pattern[1..] } else { pattern });
        Self {
            call,
            text,
            pattern,
            is_anchored,
            start: 0,
            at: Cursor::default(),
            captures: Vec::new(),
            choices: Vec::new(),
        }
    }

    /// Returns the first match that begins at `from` or later.
    pub(crate) fn find(&mut self, from: usize) -> NativeResult<Option<Range<usize>>> {
        let last_start = if self.is_anchored { from } else { self.text.len() };
        for start in from..=last_start {
            self.start = start;
            self.at = Cursor { text: start, ..Cursor::default() };
            self.choices.clear();
            loop {
                self.call.spend(4)?;
                if self.at.pattern == self.pattern.len() {
                    return Ok(Some(start..self.at.text));
                }
                if !self.advance()? && !self.backtrack()? {
                    break;
                }
            }
        }
        Ok(None)
    }

    /// Returns a capture of the last match. Without captures, the whole match counts as the first.
    pub(crate) fn capture(&self, index: usize) -> NativeResult<Value> {
        match self.captures[..self.at.captures].get(index) {
            None if index == 0 => self.call.string(&self.text[self.start..self.at.text]),
            None => fail("invalid capture index"),
            Some(_) if self.is_open(index) => fail("unfinished capture"),
            Some(&Capture { start, end: Some(end) }) => self.call.string(&self.text[start..end]),
            Some(&Capture { start, end: None }) => Ok(Value::Number((start + 1) as f64)),
        }
    }

    pub(crate) fn captures(&self, at_least: usize) -> NativeResult<Vec<Value>> {
        (0..self.at.captures.max(at_least)).map(|index| self.capture(index)).collect()
    }

    fn is_open(&self, index: usize) -> bool {
        self.at.open & (1 << index) != 0
    }

    /// Tries to match the next part of the pattern.
    fn advance(&mut self) -> NativeResult<bool> {
        // The part's length in the pattern, and if it matches, its length in the text.
        let (width, matched) = match self.pattern[self.at.pattern..] {
            [b'(', b')', ..] => {
                self.add_capture()?;
                (2, Some(0))
            }
            [b'(', ..] => {
                let index = self.add_capture()?;
                self.at.open |= 1 << index;
                (1, Some(0))
            }
            [b')', ..] => {
                // The highest bit is the innermost open capture.
                let Some(index) = self.at.open.checked_ilog2() else {
                    return fail("invalid pattern capture");
                };
                self.at.open ^= 1 << index;
                self.captures[index as usize].end = Some(self.at.text);
                (1, Some(0))
            }
            [b'$'] => (1, (self.at.text == self.text.len()).then_some(0)),
            [b'%', b'b', open, close, ..] => (4, self.balanced(open, close)?),
            [b'%', b'b', ..] => return fail("unbalanced pattern"),
            [b'%', b'f', b'[', ..] => {
                let set = self.item(self.at.pattern + 2)?;
                let has = |at: usize| accepts(set, self.text.get(at).copied().unwrap_or(0));
                let is_frontier = !has(self.at.text.wrapping_sub(1)) && has(self.at.text);
                (2 + set.len(), is_frontier.then_some(0))
            }
            [b'%', b'f', ..] => return fail("missing '[' after '%f' in pattern"),
            [b'%', digit @ b'0'..=b'9', ..] => (2, self.copy_of(digit.wrapping_sub(b'1').into())?),
            _ => return self.repeat(),
        };
        self.at.pattern += width;
        let Some(length) = matched else { return Ok(false) };
        self.at.text += length;
        Ok(true)
    }

    /// Adds a capture that starts here, and returns its index.
    fn add_capture(&mut self) -> NativeResult<usize> {
        if self.at.captures == MAX_CAPTURES {
            return fail("too many captures");
        }
        let index = self.at.captures;
        self.captures.truncate(index);
        self.captures.push(Capture { start: self.at.text, end: None });
        self.at.captures += 1;
        Ok(index)
    }

    /// Matches `%b`. Returns the length of the text up to the matching closing byte.
    fn balanced(&self, open: u8, close: u8) -> NativeResult<Option<usize>> {
        let Some(rest) = self.text[self.at.text..].strip_prefix(&[open]) else { return Ok(None) };
        let mut depth = 1;
        let inside = rest.iter().position(|&byte| {
            if byte == close {
                depth -= 1;
            } else if byte == open {
                depth += 1;
            }
            depth == 0
        });
        self.call.spend(inside.unwrap_or(rest.len()))?;
        Ok(inside.map(|length| length + 2))
    }

    /// Matches a back reference such as `%1`, and returns its length.
    fn copy_of(&self, index: usize) -> NativeResult<Option<usize>> {
        if index >= self.at.captures || self.is_open(index) {
            return fail("invalid capture index");
        }
        let Capture { start, end: Some(end) } = self.captures[index] else { return Ok(None) };
        self.call.spend(end - start)?;
        Ok(self.text[self.at.text..].starts_with(&self.text[start..end]).then_some(end - start))
    }

    /// Returns the byte, class or set at a position in the pattern.
    fn item(&self, at: usize) -> NativeResult<&'a [u8]> {
        let rest = &self.pattern[at..];
        let mut end = match rest {
            [b'%'] => return fail("malformed pattern (ends with '%')"),
            [b'%', ..] => return Ok(&rest[..2]),
            [b'[', b'^', ..] => 2,
            [b'[', ..] => 1,
            _ => return Ok(&rest[..1]),
        };
        while let Some(&byte) = rest.get(end) {
            end += if byte == b'%' { 2 } else { 1 };
            if rest.get(end) == Some(&b']') {
                self.call.spend(end)?;
                return Ok(&rest[..=end]);
            }
        }
        fail("malformed pattern (missing ']')")
    }

    /// Advances by one byte if the item accepts it. Returns whether it did.
    fn take(&mut self, item: &[u8]) -> NativeResult<bool> {
        self.call.spend(item.len())?;
        let is_taken = self.text.get(self.at.text).is_some_and(|&byte| accepts(item, byte));
        self.at.text += usize::from(is_taken);
        Ok(is_taken)
    }

    /// Matches an item as often as its suffix says.
    fn repeat(&mut self) -> NativeResult<bool> {
        let before = self.at;
        let item = self.item(before.pattern)?;
        self.at.pattern += item.len();
        let Some(&suffix @ (b'?' | b'*' | b'+' | b'-')) = self.pattern.get(self.at.pattern) else {
            return self.take(item);
        };
        self.at.pattern += 1;
        if self.choices.len() == MAX_CHOICES {
            return fail("pattern too complex");
        }
        if suffix == b'-' {
            self.choices.push((self.at, Choice::More(before.pattern)));
            return Ok(true);
        }
        // The other suffixes take as much as they can, and give it back byte by byte.
        if suffix == b'?' {
            self.take(item)?;
        } else {
            while self.take(item)? {}
        }
        let least = before.text + usize::from(suffix == b'+');
        if self.at.text > least {
            self.choices.push((self.at, Choice::Fewer(least)));
        }
        Ok(self.at.text >= least)
    }

    /// Takes the latest choice that is left. Returns false if there is none.
    fn backtrack(&mut self) -> NativeResult<bool> {
        while let Some((cursor, choice)) = self.choices.pop() {
            self.at = cursor;
            match choice {
                Choice::Fewer(least) if cursor.text > least => self.at.text -= 1,
                Choice::More(item) if self.take(&self.pattern[item..cursor.pattern - 1])? => {}
                _ => continue,
            }
            self.choices.push((self.at, choice));
            return Ok(true);
        }
        Ok(false)
    }
}

fn accepts(item: &[u8], byte: u8) -> bool {
    match item {
        [b'%', class] => is_in_class(*class, byte),
        [b'[', b'^', set @ .., _] => !is_in_set(set, byte),
        [b'[', set @ .., _] => is_in_set(set, byte),
        _ => item[0] == b'.' || item[0] == byte,
    }
}

fn is_in_set(mut set: &[u8], byte: u8) -> bool {
    loop {
        let (is_found, width) = match *set {
            [] => return false,
            // Lua takes the closing bracket as the escaped byte.
            [b'%'] => (byte == b']', 1),
            [b'%', class, ..] => (is_in_class(class, byte), 2),
            [low, b'-', high, ..] => ((low..=high).contains(&byte), 3),
            [single, ..] => (single == byte, 1),
        };
        if is_found {
            return true;
        }
        set = &set[width..];
    }
}

fn is_in_class(class: u8, byte: u8) -> bool {
    let is_member = match class.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => matches!(byte, b' ' | b'\t'..=b'\r'),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return class == byte,
    };
    // An upper-case letter means the complement.
    is_member == class.is_ascii_lowercase()
}
