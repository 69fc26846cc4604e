//! The records of the protocol: a line of words, and then the bytes of each word such as `#12`.

use std::fmt::Display;
use std::io::{self, BufRead, Read, Write};
use std::str::FromStr;

const MAX_LINE: u64 = 4096;
const MAX_FIELD: usize = 256 << 20;

/// An event for a node, or one of its answers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Record {
    pub name: String,
    pub fields: Vec<Vec<u8>>,
}

impl Record {
    pub(crate) fn new(name: &str) -> Self {
        Self { name: name.to_string(), fields: Vec::new() }
    }

    #[must_use]
    pub(crate) fn with(self, field: impl Display) -> Self {
        self.with_bytes(format!("{field}"))
    }

    #[must_use]
    pub(crate) fn with_bytes(mut self, field: impl Into<Vec<u8>>) -> Self {
        self.fields.push(field.into());
        self
    }

    /// Adds a field such as `3,4,5`.
    #[must_use]
    pub(crate) fn with_list(self, items: impl IntoIterator<Item: ToString>) -> Self {
        let items: Vec<String> = items.into_iter().map(|it| it.to_string()).collect();
        self.with(items.join(","))
    }

    /// Returns a field. The error is meant for the author of the program.
    pub(crate) fn bytes(&self, at: usize) -> Result<&[u8], String> {
        let field = self.fields.get(at).map(Vec::as_slice);
        field.ok_or_else(|| format!("`{}` needs more than {} fields", self.name, self.fields.len()))
    }

    pub(crate) fn parse<T: FromStr>(&self, at: usize) -> Result<T, String> {
        self.parse_word(at, &String::from_utf8_lossy(self.bytes(at)?))
    }

    pub(crate) fn parse_list<T: FromStr>(&self, at: usize) -> Result<Vec<T>, String> {
        let text = String::from_utf8_lossy(self.bytes(at)?);
        text.split_terminator(',').map(|word| self.parse_word(at, word)).collect()
    }

    fn parse_word<T: FromStr>(&self, at: usize, word: &str) -> Result<T, String> {
        word.parse()
            .map_err(|_| format!("field {} of `{}` is invalid: {word:.40}", at + 1, self.name))
    }

    /// Encodes an event, whose first field is the time.
    pub(crate) fn write(&self, time: u64, out: &mut Vec<u8>) {
        let _ = write!(out, "{} {time}", self.name);
        for field in &self.fields {
            if is_word(field) {
                out.push(b' ');
                out.extend_from_slice(field);
            } else {
                let _ = write!(out, " #{}", field.len());
            }
        }
        out.push(b'\n');
        for field in self.fields.iter().filter(|it| !is_word(it)) {
            out.extend_from_slice(field);
        }
    }

    pub(crate) fn read(input: &mut impl BufRead) -> io::Result<Self> {
        let invalid = |why: String| io::Error::new(io::ErrorKind::InvalidData, why);
        let mut line = Vec::with_capacity(64);
        input.take(MAX_LINE).read_until(b'\n', &mut line)?;
        if line.len() as u64 == MAX_LINE {
            return Err(invalid(format!("a line has more than {MAX_LINE} bytes")));
        } else if line.last() != Some(&b'\n') {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let line = String::from_utf8_lossy(&line);
        let mut words = line.split_ascii_whitespace();
        let mut record = Self::new(words.next().unwrap_or_default());
        for word in words {
            let Some(length) = word.strip_prefix('#') else {
                record.fields.push(word.into());
                continue;
            };
            let Some(length) = length.parse().ok().filter(|it| *it <= MAX_FIELD) else {
                return Err(invalid(format!("{word:.40} isn't a length of up to {MAX_FIELD}")));
            };
            let mut field = vec![0; length];
            input.read_exact(&mut field)?;
            record.fields.push(field);
        }
        Ok(record)
    }
}

fn is_word(field: &[u8]) -> bool {
    let is_plain = |byte: &u8| byte.is_ascii_graphic() && *byte != b'#';
    (1..=40).contains(&field.len()) && field.iter().all(is_plain)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_bytes_survive() {
        let mut event = Record::new("start");
        for field in ["101", "", "#3", "two words", "line\nbreak", "é", &"x".repeat(5_000)] {
            event = event.with(field);
        }
        let mut bytes = Vec::new();
        event.write(7, &mut bytes);
        assert!(bytes.starts_with(b"start 7 101 #0 #2 #9 #10 #2 #5000\n#3two words"));
        let mut read = Record::read(&mut &bytes[..]).unwrap();
        assert_eq!(read.fields.remove(0), b"7");
        assert_eq!(read, event);
    }

    #[test]
    fn invalid_input_is_refused() {
        let long = "x".repeat(10_000);
        for input in ["", "done", "save #5\nabc", "save #-1\n", "save #999999999999\n", &long] {
            assert!(Record::read(&mut input.as_bytes()).is_err(), "{input:.20}");
        }
    }
}
