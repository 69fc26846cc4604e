//! `cjson.decode`.

use mlua::{Table, Value};

use super::{Settings, Switch};
use crate::lua::{
    call::{NativeCall, NativeResult, fail, until_nul},
    limits::VALUE,
};

pub(super) fn decode(call: &NativeCall, settings: Settings) -> NativeResult<Value> {
    let text = call.bytes(1)?;
    if matches!(*text, [0, _, ..] | [_, 0, ..]) {
        return fail("JSON parser does not support UTF-16 or UTF-32");
    }
    let text = until_nul(&text);
    let mut decoder = Decoder { call, settings, text, at: 0, buffer: Vec::new() };
    let value = call.in_bulk(|| decoder.value(0))?;
    if decoder.peek().is_some() { decoder.unexpected("the end") } else { Ok(value) }
}

/// A token, or what is wrong at the decoder's position.
type Scanned<T> = Result<T, &'static str>;

/// Its recursive methods are short, because 1,000 levels of them must fit on the stack.
struct Decoder<'a> {
    call: &'a NativeCall<'a>,
    settings: Settings,
    text: &'a [u8],
    at: usize,
    buffer: Vec<u8>,
}

impl Decoder<'_> {
    /// Skips spaces, and returns the next byte.
    fn peek(&mut self) -> Option<u8> {
        while let Some(b' ' | b'\t' | b'\n' | b'\r') = self.text.get(self.at) {
            self.at += 1;
        }
        self.text.get(self.at).copied()
    }

    /// Skips the next byte if it is `mark`, and returns whether it was.
    fn skip(&mut self, mark: u8) -> bool {
        let is_next = self.peek() == Some(mark);
        if is_next {
            self.at += 1;
        }
        is_next
    }

    fn expect(&mut self, mark: u8, wanted: &str) -> NativeResult {
        if self.skip(mark) { Ok(()) } else { self.unexpected(wanted) }
    }

    /// Fails with the name that `cjson` has for the next token.
    fn unexpected<T>(&mut self, wanted: &str) -> NativeResult<T> {
        let start = self.at;
        let found = match self.scalar(wanted)? {
            Value::String(_) => "T_STRING",
            Value::Boolean(_) => "T_BOOLEAN",
            Value::Number(_) => "T_NUMBER",
            _ => "T_NULL",
        };
        mismatch(wanted, found, start)
    }

    fn value(&mut self, depth: i64) -> NativeResult<Value> {
        let (close, wanted) = match self.peek() {
            Some(b'[') => (b']', "comma or array end"),
            Some(b'{') => (b'}', "comma or object end"),
            _ => return self.scalar("value"),
        };
        let table = self.open(depth + 1)?;
        let mut count = 0;
        while !self.skip(close) {
            if count > 0 {
                self.expect(b',', wanted)?;
            }
            count += 1;
            let key = if close == b']' { Value::Integer(count) } else { self.key()? };
            table.raw_set(key, self.value(depth + 1)?)?;
        }
        Ok(Value::Table(table))
    }

    fn open(&mut self, depth: i64) -> NativeResult<Table> {
        self.at += 1;
        if depth > self.settings.decode_depth {
            let at = self.at;
            return fail(format!(
                "Found too many nested data structures ({depth}) at character {at}"
            ));
        }
        self.call.spend(4 * VALUE)?;
        Ok(self.call.lua.create_table()?)
    }

    fn key(&mut self) -> NativeResult<Value> {
        const WANTED: &str = "object key string";
        let key =
            if self.peek() == Some(b'"') { self.scalar(WANTED) } else { self.unexpected(WANTED) }?;
        self.expect(b':', "colon")?;
        Ok(key)
    }

    fn scalar(&mut self, wanted: &str) -> NativeResult<Value> {
        self.call.spend(VALUE)?;
        let rest = &self.text[self.at..];
        let mut word = |length, value| {
            self.at += length;
            Ok(value)
        };
        let found = match rest.first() {
            None => "T_END",
            Some(b'{') => "T_OBJ_BEGIN",
            Some(b'}') => "T_OBJ_END",
            Some(b'[') => "T_ARR_BEGIN",
            Some(b']') => "T_ARR_END",
            Some(b':') => "T_COLON",
            Some(b',') => "T_COMMA",
            Some(b'"') => match self.string() {
                Ok(()) => return self.call.string(&self.buffer),
                Err(problem) => problem,
            },
            _ if rest.starts_with(b"true") => return word(4, Value::Boolean(true)),
            _ if rest.starts_with(b"false") => return word(5, Value::Boolean(false)),
            _ if rest.starts_with(b"null") => return word(4, Value::NULL),
            _ => match number_length(rest, self.settings.decode_invalid == Switch::On) {
                Ok(length) => return word(length, parse_number(self.call, &rest[..length])?),
                Err(problem) => problem,
            },
        };
        mismatch(wanted, found, self.at)
    }

    /// Reads a string into the buffer.
    fn string(&mut self) -> Scanned<()> {
        self.buffer.clear();
        self.at += 1;
        loop {
            let rest = &self.text[self.at..];
            let plain = memchr::memchr2(b'"', b'\\', rest).unwrap_or(rest.len());
            self.buffer.extend_from_slice(&rest[..plain]);
            self.at += plain;
            let (letter, width) = match rest[plain..] {
                [] => return Err("unexpected end of string"),
                [b'"', ..] => break,
                [_, b'u', ..] => unicode(&rest[plain..]).ok_or("invalid unicode escape code")?,
                [_, b'b', ..] => ('\x08', 2),
                [_, b'f', ..] => ('\x0c', 2),
                [_, b'n', ..] => ('\n', 2),
                [_, b'r', ..] => ('\r', 2),
                [_, b't', ..] => ('\t', 2),
                [_, byte @ (b'"' | b'/' | b'\\'), ..] => (byte.into(), 2),
                _ => return Err("invalid escape code"),
            };
            self.buffer.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
            self.at += width;
        }
        self.at += 1;
        Ok(())
    }
}

fn mismatch<T>(wanted: &str, found: &str, at: usize) -> NativeResult<T> {
    fail(format!("Expected {wanted} but found {found} at character {}", at + 1))
}

/// Returns the character of one or two `\u` escapes, and their length.
fn unicode(text: &[u8]) -> Option<(char, usize)> {
    let units = text.as_chunks::<6>().0.iter().map_while(|escape| {
        let mut digits = escape.strip_prefix(b"\\u")?.iter();
        digits.try_fold(0, |unit, &digit| Some(unit * 16 + char::from(digit).to_digit(16)? as u16))
    });
    let letter = char::decode_utf16(units).next()?.ok()?;
    Some((letter, 6 * letter.len_utf16()))
}

fn parse_number(call: &NativeCall, text: &[u8]) -> NativeResult<Value> {
    let number = match str::from_utf8(text).ok().and_then(|text| text.parse().ok()) {
        // Rust doesn't parse hexadecimal floats.
        None => call.to_number(&call.string(text)?)?,
        number => number,
    };
    Ok(Value::Number(number.unwrap_or(f64::NAN)))
}

/// Returns the length of the number at the start of `text`. If `is_lenient`, C's forms count too.
fn number_length(text: &[u8], is_lenient: bool) -> Scanned<usize> {
    let sign = usize::from(matches!(text[0], b'+' | b'-'));
    let rest = &text[sign..];
    let has = |word: &&str| {
        rest.get(..word.len()).is_some_and(|start| start.eq_ignore_ascii_case(word.as_bytes()))
    };
    let word = ["infinity", "inf", "nan"].into_iter().find(has).map(str::len);
    let is_c_only =
        text[0] == b'+' || word.is_some() || matches!(rest, [b'0', b'0'..=b'9' | b'x' | b'X', ..]);
    let is_number = matches!(text[0], b'-' | b'0'..=b'9') || (is_c_only && is_lenient);
    if !is_number {
        return Err("invalid token");
    }
    let length = if word.is_some() {
        word
    } else if has(&"0x")
        && let Some(hex) = float_length(&rest[2..], 16, b'p')
    {
        Some(2 + hex)
    } else {
        float_length(rest, 10, b'e')
    };
    match length {
        Some(length) if is_lenient || !is_c_only => Ok(sign + length),
        _ => Err("invalid number"),
    }
}

/// Returns the length of `digits[.digits][exponent]` at the start of `text`.
fn float_length(text: &[u8], radix: u32, exponent_mark: u8) -> Option<usize> {
    let skip_digits = |from: usize, radix| {
        from + text[from..].iter().take_while(|&&byte| char::from(byte).is_digit(radix)).count()
    };
    let whole = skip_digits(0, radix);
    let point = usize::from(text.get(whole) == Some(&b'.'));
    let end = skip_digits(whole + point, radix);
    let has_digits = end > point;
    if !has_digits {
        return None;
    }
    Some(match text[end..] {
        [mark, b'0'..=b'9', ..] | [mark, b'+' | b'-', b'0'..=b'9', ..]
            if mark.eq_ignore_ascii_case(&exponent_mark) =>
        {
            skip_digits(end + 2, 10)
        }
        _ => end,
    })
}
