//! Splits a line into words, as typed into `telnet`.

use std::ops::Range;

/// Splits a line into words. Writes their text to the start of the line, and adds their ranges to
/// `words`. Changes nothing and returns `None` if a quote isn't closed, or if a closing quote is
/// followed by anything but a space.
///
/// Between double quotes, a backslash begins an escape such as `\n` or `\x00`. Between single
/// quotes, only `\'` is an escape.
pub(super) fn split(line: &mut [u8], words: &mut Vec<Range<usize>>) -> Option<()> {
    let mut text = Vec::with_capacity(line.len());
    let mut rest = line.trim_ascii_start();
    let mut ranges = Vec::new();
    while !rest.is_empty() {
        let start = text.len();
        rest = read_word(rest, &mut text)?.trim_ascii_start();
        ranges.push(start..text.len());
    }
    line[..text.len()].copy_from_slice(&text);
    words.append(&mut ranges);
    Some(())
}

/// Appends the first word to `text` and returns the rest of the line.
fn read_word<'a>(mut line: &'a [u8], text: &mut Vec<u8>) -> Option<&'a [u8]> {
    let mut quote = None;
    while let Some((&byte, rest)) = line.split_first() {
        line = rest;
        match (quote, byte) {
            (None, b'"' | b'\'') => quote = Some(byte),
            (None, _) if byte.is_ascii_whitespace() => return Some(line),
            (Some(quote), _) if quote == byte => {
                return line.first().is_none_or(u8::is_ascii_whitespace).then_some(line);
            }
            (Some(b'"'), b'\\') => line = read_escape(line, text)?,
            (Some(b'\''), b'\\') if line.first() == Some(&b'\'') => {
                text.push(b'\'');
                line = &line[1..];
            }
            _ => text.push(byte),
        }
    }
    quote.is_none().then_some(line)
}

/// Appends the byte that an escape stands for, and returns what follows the escape.
fn read_escape<'a>(line: &'a [u8], text: &mut Vec<u8>) -> Option<&'a [u8]> {
    if let [b'x', high, low, rest @ ..] = line
        && let Some(high) = char::from(*high).to_digit(16)
        && let Some(low) = char::from(*low).to_digit(16)
    {
        text.push((high << 4 | low) as u8);
        return Some(rest);
    }
    let (&byte, rest) = line.split_first()?;
    text.push(match byte {
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'b' => 8,
        b'a' => 7,
        other => other,
    });
    Some(rest)
}
