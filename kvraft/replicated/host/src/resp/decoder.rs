//! Decodes the replies of RESP2.
//!
//! An event loop pushes bytes into a [`Decoder`]. A blocking client lets [`read_reply`] pull them
//! from its stream. Both use the same grammar: [`parse_line`] and [`OpenArrays`].

use crate::resp::parser::parse_integer;
use crate::resp::value::Value;
use std::io::{self, BufRead, Read};

/// How deeply arrays may be nested. Dropping a value takes stack for each level.
const MAX_DEPTH: usize = 1_000;

/// How much memory for input is kept between replies.
const RETAINED_BYTES: usize = 64 << 10;

/// Why bytes can't be decoded.
#[derive(Debug, PartialEq, Eq)]
pub enum Invalid {
    /// No reply begins with this byte.
    Start(u8),
    /// A number or a line break is malformed.
    Syntax,
    /// The reply exceeds a limit on its size or depth.
    TooLarge,
}

/// Splits a server's bytes into replies. Its time and memory depend on the bytes that have arrived,
/// not on the lengths that they announce.
#[derive(Default)]
pub struct Decoder {
    input: Vec<u8>,
    /// The index of the first byte that isn't decoded.
    start: usize,
    /// How many bytes after `start` are known to have no line break.
    searched: usize,
    open: OpenArrays,
    /// The memory of `open`.
    open_bytes: usize,
}

impl Decoder {
    /// Takes bytes from the server.
    pub fn receive(&mut self, bytes: &[u8]) {
        self.input.drain(..self.start);
        self.start = 0;
        if self.input.is_empty() {
            self.input.shrink_to(RETAINED_BYTES);
        }
        self.input.extend_from_slice(bytes);
    }

    /// Returns the next reply, or `None` if it is incomplete.
    pub fn next_reply(&mut self, max_bytes: usize) -> Result<Option<Value>, Invalid> {
        while let Some(item) = self.next_item()? {
            if let Some(reply) = self.open.add(item, MAX_DEPTH)? {
                self.open_bytes = 0;
                return Ok(Some(reply));
            }
        }
        if self.open_bytes + self.input.len() - self.start > max_bytes {
            return Err(Invalid::TooLarge);
        }
        Ok(None)
    }

    fn next_item(&mut self) -> Result<Option<Item>, Invalid> {
        let rest = &self.input[self.start..];
        let Some(&kind) = rest.first() else { return Ok(None) };
        check_kind(kind)?;
        let Some(offset) = rest[self.searched..].iter().position(|byte| *byte == b'\n') else {
            self.searched = rest.len();
            return Ok(None);
        };
        let mut end = self.searched + offset + 1;
        let line = rest[1..end].strip_suffix(b"\r\n").ok_or(Invalid::Syntax)?;
        let item = match parse_line(kind, line, usize::MAX)? {
            Line::Item(item) => item,
            Line::Bulk { length } => {
                let length = length.saturating_add(2);
                let Some(bytes) = rest[end..].get(..length) else { return Ok(None) };
                end += length;
                let bytes = bytes.strip_suffix(b"\r\n").ok_or(Invalid::Syntax)?;
                Item::Complete(Value::Bytes(bytes.into()))
            }
        };
        self.start += end;
        self.open_bytes += end + size_of::<Value>();
        self.searched = 0;
        Ok(Some(item))
    }
}

/// What [`read_reply`] accepts.
#[derive(Clone, Copy, Debug)]
pub struct ReadLimits {
    /// How deeply arrays may be nested.
    pub depth: usize,
    /// The longest line, in bytes.
    pub line: u64,
    /// The highest length that an array or a bulk string may announce.
    pub length: usize,
    /// A bulk string is cut after this many bytes. The rest is skipped, and takes no memory.
    pub truncate_at: usize,
}

/// Why [`read_reply`] has no reply.
#[derive(Debug)]
pub enum ReadError {
    /// A line lacks its CRLF, usually because the stream has ended.
    IncompleteLine,
    /// The bytes aren't RESP2, or exceed a limit.
    Invalid,
    /// The stream has failed, or has ended within a bulk string.
    Io(io::Error),
}

impl From<Invalid> for ReadError {
    fn from(_: Invalid) -> Self {
        Self::Invalid
    }
}

impl From<io::Error> for ReadError {
    fn from(error: io::Error) -> Self {
        Self::Io(error)
    }
}

/// Waits for one reply. Leaves all later bytes in the stream, so another protocol can follow.
pub fn read_reply(stream: &mut dyn BufRead, limits: ReadLimits) -> Result<Value, ReadError> {
    let mut open = OpenArrays::default();
    let mut line = Vec::new();
    loop {
        line.clear();
        stream.take(limits.line).read_until(b'\n', &mut line)?;
        let (&kind, rest) = line.split_first().ok_or(ReadError::IncompleteLine)?;
        check_kind(kind)?;
        let rest = rest.strip_suffix(b"\r\n").ok_or(ReadError::IncompleteLine)?;
        let item = match parse_line(kind, rest, limits.length)? {
            Line::Item(item) => item,
            Line::Bulk { length } => {
                Item::Complete(Value::Bytes(read_bulk(stream, length, limits.truncate_at)?))
            }
        };
        if let Some(reply) = open.add(item, limits.depth)? {
            return Ok(reply);
        }
    }
}

fn read_bulk(stream: &mut dyn BufRead, length: usize, truncate_at: usize) -> io::Result<Vec<u8>> {
    let wanted = length.min(truncate_at);
    // The length is only announced, so a long string grows as its bytes arrive.
    let mut bytes = Vec::with_capacity(wanted.min(RETAINED_BYTES));
    stream.take(wanted as u64).read_to_end(&mut bytes)?;
    bytes.shrink_to_fit();
    if length > wanted {
        io::copy(&mut stream.take((length - wanted) as u64), &mut io::sink())?;
    }
    // This also notices a stream that has ended earlier.
    stream.read_exact(&mut [0; 2])?;
    Ok(bytes)
}

enum Line {
    Item(Item),
    /// This many bytes and a CRLF follow.
    Bulk {
        length: usize,
    },
}

enum Item {
    Complete(Value),
    Array { length: usize },
}

fn check_kind(kind: u8) -> Result<(), Invalid> {
    if b"+-:$*".contains(&kind) { Ok(()) } else { Err(Invalid::Start(kind)) }
}

/// Parses the bytes between the [checked](check_kind) first byte of a line and its CRLF.
fn parse_line(kind: u8, line: &[u8], max_length: usize) -> Result<Line, Invalid> {
    let length_of = |number| match usize::try_from(number) {
        Ok(length) if length <= max_length => Ok(length),
        Ok(_) => Err(Invalid::TooLarge),
        Err(_) => Err(Invalid::Syntax),
    };
    let value = match (kind, parse_integer(line)) {
        (b'+', _) => Value::Status(String::from_utf8_lossy(line).into()),
        (b'-', _) => Value::Error(String::from_utf8_lossy(line).into()),
        (_, None) => return Err(Invalid::Syntax),
        (b':', Some(number)) => Value::Integer(number),
        (_, Some(-1)) => Value::Null,
        (b'*', Some(0)) => Value::Array(Vec::new()),
        (b'*', Some(number)) => return Ok(Line::Item(Item::Array { length: length_of(number)? })),
        (_, Some(number)) => return Ok(Line::Bulk { length: length_of(number)? }),
    };
    Ok(Line::Item(Item::Complete(value)))
}

/// The arrays that lack elements, the outermost first, each with its announced length.
#[derive(Default)]
struct OpenArrays(Vec<(Vec<Value>, usize)>);

impl OpenArrays {
    /// Adds an item to the innermost array. Returns the reply if that completes it.
    fn add(&mut self, item: Item, max_depth: usize) -> Result<Option<Value>, Invalid> {
        let mut value = match item {
            Item::Array { .. } if self.0.len() == max_depth => return Err(Invalid::TooLarge),
            Item::Array { length } => {
                self.0.push((Vec::new(), length));
                return Ok(None);
            }
            Item::Complete(value) => value,
        };
        while let Some((mut values, length)) = self.0.pop() {
            values.push(value);
            if values.len() < length {
                self.0.push((values, length));
                return Ok(None);
            }
            value = Value::Array(values);
        }
        Ok(Some(value))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::assert_matches;

    fn decode(bytes: &[u8], piece: usize) -> Result<Vec<Value>, Invalid> {
        let (mut decoder, mut replies) = (Decoder::default(), Vec::new());
        for piece in bytes.chunks(piece) {
            decoder.receive(piece);
            while let Some(reply) = decoder.next_reply(1 << 20)? {
                replies.push(reply);
            }
        }
        Ok(replies)
    }

    #[test]
    fn replies_arrive_in_any_pieces() {
        let bytes = b"+OK\r\n*3\r\n:-7\r\n*0\r\n*2\r\n$2\r\n\r\n\r\n-ERR x\r\n$-1\r\n";
        for piece in 1..=bytes.len() {
            assert_eq!(
                format!("{:?}", decode(bytes, piece).unwrap()),
                "[Status(\"OK\"), Array([Integer(-7), Array([]), \
                 Array([Bytes(\"\\r\\n\"), Error(\"ERR x\")])]), Null]"
            );
        }
    }

    #[test]
    fn announced_lengths_cost_nothing_and_depth_is_limited() {
        let huge = b"*9223372036854775807\r\n$9223372036854775807\r\nx";
        assert_eq!(decode(huge, 9), Ok(Vec::new()));
        assert_eq!(decode(&b"*1\r\n".repeat(MAX_DEPTH + 1), 9), Err(Invalid::TooLarge));
    }

    const LIMITS: ReadLimits = ReadLimits { depth: 2, line: 8, length: 9, truncate_at: 3 };

    #[test]
    fn a_blocking_read_cuts_strings_and_leaves_later_bytes() {
        let bytes = b"*2\r\n$5\r\nabcde\r\n*1\r\n:7\r\nlater";
        for capacity in 1..=bytes.len() {
            let mut stream = io::BufReader::with_capacity(capacity, &bytes[..]);
            let reply = read_reply(&mut stream, LIMITS).unwrap();
            assert_eq!(format!("{reply:?}"), "Array([Bytes(\"abc\"), Array([Integer(7)])])");
            assert_eq!(io::read_to_string(stream).unwrap(), "later");
        }
    }

    #[test]
    fn a_blocking_read_fails_at_its_limits_and_at_an_early_end() {
        let error = |text: &str| read_reply(&mut text.as_bytes(), LIMITS).unwrap_err();
        for text in ["\x15", "$10\r\n", "*10\r\n", "*1\r\n*1\r\n*1\r\n"] {
            assert_matches!(error(text), ReadError::Invalid, "{text:?}");
        }
        for text in ["", "+OK", "+too long\r\n", "*1\r\n"] {
            assert_matches!(error(text), ReadError::IncompleteLine, "{text:?}");
        }
        for text in ["$2\r\na", "$5\r\nabcd", "$1\r\na\r"] {
            assert_matches!(error(text), ReadError::Io(_), "{text:?}");
        }
    }

    proptest::proptest! {
        #[test]
        fn pieces_make_no_difference_to_hostile_bytes(text in "([-+:$*x]-?[0-3]?\r?\r?\n){0,9}") {
            assert_eq!(decode(text.as_bytes(), 1), decode(text.as_bytes(), 100));
        }
    }
}
