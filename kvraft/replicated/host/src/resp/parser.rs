//! Splits the bytes of a client into commands.

use super::inline;
use std::borrow::Cow;
use std::ops::{Index, Range};
use std::{fmt, mem};

/// How many bytes each argument counts in addition to its length.
pub const OVERHEAD: usize = 64;

/// The longest line with an inline command.
const MAX_LINE: usize = 64 << 10;

/// The longest line with a length, such as `$8388608`. Valid lines are shorter.
const MAX_LENGTH_LINE: usize = 32;

/// The largest length that a client can announce for an argument. Up to this length, an argument
/// that is too long for a command is skipped, and the client gets an error. Beyond it, the
/// connection is closed.
const MAX_ARGUMENT: usize = 512 << 20;

/// The limits for clients without authentication.
const MAX_EARLY_ARGUMENTS: i64 = 10;
const MAX_EARLY_ARGUMENT: usize = 16 << 10;

/// How much memory for input and for arguments is kept between commands.
const RETAINED_BYTES: usize = 16 << 10;
const RETAINED_ARGUMENTS: usize = 64;

/// Splits the bytes of a client into commands.
///
/// A command is an array of bulk strings, or a line as typed into `telnet`. The bytes can come in
/// pieces of any length. Only incomplete lines are parsed again when more bytes come. The memory
/// depends on the bytes that were received, not on the lengths that the client announces. The
/// largest size of a command limits it.
///
/// ```
/// # use kvraft_host::resp::{Parsed, Parser};
/// let mut parser = Parser::default();
/// parser.receive(b"*2\r\n$3\r\nGET\r\n$1");
/// assert!(matches!(parser.peek(true, 1000), Ok(Parsed::Incomplete)));
/// parser.receive(b"\r\nx\r\n");
/// let Ok(Parsed::Command(get)) = parser.peek(true, 1000) else { panic!("it is complete") };
/// assert_eq!((&get[0], &get[1]), (b"GET".as_slice(), b"x".as_slice()));
/// parser.consume();
/// assert!(matches!(parser.peek(true, 1000), Ok(Parsed::Incomplete)));
/// ```
#[derive(Default)]
pub struct Parser {
    input: Vec<u8>,
    /// The index in `input` of the first byte that isn't consumed.
    start: usize,
    /// How many bytes after `start` are parsed.
    parsed: usize,
    /// The arguments that are parsed, as ranges of bytes after `start`.
    arguments: Vec<Range<usize>>,
    /// How many arguments are still to be parsed. `None` if that isn't known yet.
    missing: Option<usize>,
    /// The length of all arguments, including those that are skipped, with [`OVERHEAD`] for each.
    size: usize,
    /// How many of the next bytes to skip when they are received.
    skip: usize,
    /// Whether the command was too large, so that all of it is skipped.
    is_dropped: bool,
    /// Whether the command was consumed before it was complete.
    is_consumed: bool,
}

/// The next command of a client, or why there is none.
pub enum Parsed<'a> {
    /// The rest of the command hasn't been received yet.
    Incomplete,
    /// A complete command with at least one argument.
    Command(Arguments<'a>),
    /// A command that was too large, and its size. Its arguments are dropped.
    TooLarge(usize),
}

/// The name of a command and its arguments.
#[derive(Clone, Copy)]
pub struct Arguments<'a> {
    bytes: &'a [u8],
    ranges: &'a [Range<usize>],
    size: usize,
}

/// A copy of a command, which outlives the input.
pub struct Copied {
    bytes: Vec<u8>,
    ranges: Vec<Range<usize>>,
    size: usize,
}

impl Copied {
    /// Copies a command out of the parser's input.
    pub fn new(Arguments { bytes, ranges, size }: Arguments<'_>) -> Self {
        let end = ranges.last().map_or(0, |range| range.end);
        Self { bytes: bytes[..end].into(), ranges: ranges.into(), size }
    }

    /// Creates a command from its name and its arguments.
    pub fn of(words: &[labgob::Bytes]) -> Self {
        let (bytes, mut end) = (words.concat(), 0);
        let next = |word: &labgob::Bytes| {
            end += word.len();
            end - word.len()..end
        };
        Self {
            ranges: words.iter().map(next).collect(),
            size: bytes.len() + words.len() * OVERHEAD,
            bytes,
        }
    }

    /// Returns the name and the arguments.
    pub fn arguments(&self) -> Arguments<'_> {
        Arguments { bytes: &self.bytes, ranges: &self.ranges, size: self.size }
    }
}

impl<'a> Arguments<'a> {
    /// Returns the number of arguments, including the name.
    #[expect(clippy::len_without_is_empty, reason = "there is always a name")]
    pub fn len(&self) -> usize {
        self.ranges.len()
    }

    /// Returns the length of all arguments, with 64 bytes more for each.
    pub fn size(&self) -> usize {
        self.size
    }

    /// Returns the arguments without the first `count`.
    #[must_use]
    pub fn skip(&self, count: usize) -> Self {
        let (skipped, ranges) = self.ranges.split_at(count);
        let skipped: usize = skipped.iter().map(|range| range.len() + OVERHEAD).sum();
        Self { ranges, size: self.size - skipped, ..*self }
    }

    /// Returns an argument, or `None` if there are fewer.
    #[inline]
    pub fn get(&self, index: usize) -> Option<&'a [u8]> {
        self.ranges.get(index).map(|range| &self.bytes[range.clone()])
    }

    /// Iterates over the arguments from an index on.
    pub fn from(&self, index: usize) -> impl Iterator<Item = &'a [u8]> + use<'a> {
        let bytes = self.bytes;
        self.ranges.iter().skip(index).map(move |range| &bytes[range.clone()])
    }
}

/// Panics if there are fewer arguments.
impl Index<usize> for Arguments<'_> {
    type Output = [u8];

    #[inline]
    fn index(&self, index: usize) -> &[u8] {
        &self.bytes[self.ranges[index].clone()]
    }
}

/// The reason why the input of a client is invalid, in the words of Redis. The start of the next
/// command is unknown, so the connection has to be closed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProtocolError(Cow<'static, str>);

impl fmt::Display for ProtocolError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Protocol error: {}", self.0)
    }
}

impl std::error::Error for ProtocolError {}

fn refuse<T>(reason: &'static str) -> Result<T, ProtocolError> {
    Err(ProtocolError(reason.into()))
}

impl Parser {
    /// Takes bytes from the client.
    pub fn receive(&mut self, bytes: &[u8]) {
        let skipped = self.skip.min(bytes.len());
        self.skip -= skipped;
        // This moves fewer bytes than were consumed since the last time, so it takes constant time
        // per byte.
        if self.start > self.input.len() / 2 {
            self.input.drain(..self.start);
            self.start = 0;
        }
        self.input.extend_from_slice(&bytes[skipped..]);
    }

    /// Returns the number of bytes that have been received and not consumed.
    pub fn unread(&self) -> usize {
        self.input.len() - self.start
    }

    /// Returns how much memory the input takes.
    pub fn memory(&self) -> usize {
        self.input.capacity() + self.arguments.capacity() * size_of::<Range<usize>>()
    }

    /// Parses the next command, and keeps it until [`consume`](Self::consume) is called. After an
    /// error, later calls return the same error. Drops the command if it has more than `max_size`
    /// bytes, even if a part of it was received when the limit was higher.
    pub fn peek(
        &mut self,
        is_authenticated: bool,
        max_size: usize,
    ) -> Result<Parsed<'_>, ProtocolError> {
        while self.missing != Some(0) {
            let is_parsed = match self.missing {
                None if self.input.get(self.start) == Some(&b'*') => {
                    self.parse_count(is_authenticated, max_size)?
                }
                None => self.parse_line()?,
                Some(missing) => self.parse_argument(missing, is_authenticated, max_size)?,
            };
            if !is_parsed {
                return Ok(Parsed::Incomplete);
            }
        }
        if self.is_dropped {
            if mem::take(&mut self.is_consumed) {
                self.consume();
                return self.peek(is_authenticated, max_size);
            }
            return Ok(Parsed::TooLarge(self.size));
        }
        let bytes = &self.input[self.start..];
        Ok(Parsed::Command(Arguments { bytes, ranges: &self.arguments, size: self.size }))
    }

    /// Drops the command that [`peek`](Self::peek) has returned. If only some arguments of an
    /// array have arrived, the others are skipped, and take no memory.
    pub fn consume(&mut self) {
        if let Some(1..) = self.missing {
            (self.is_dropped, self.is_consumed) = (true, true);
            return;
        }
        self.start += self.parsed;
        self.parsed = 0;
        self.arguments.clear();
        self.arguments.shrink_to(RETAINED_ARGUMENTS);
        self.missing = None;
        self.size = 0;
        self.is_dropped = false;
        self.release_memory();
    }

    fn release_memory(&mut self) {
        if self.start == self.input.len() {
            self.start = 0;
            self.input.clear();
            self.input.shrink_to(RETAINED_BYTES);
        }
    }

    /// Parses a line such as `*3`. Like the functions below, returns `false` if more input is
    /// needed.
    fn parse_count(
        &mut self,
        is_authenticated: bool,
        max_size: usize,
    ) -> Result<bool, ProtocolError> {
        let line = &self.input[self.start..];
        let Some((count, length)) = parse_length(line).or(refuse("too big mbulk count string"))?
        else {
            return Ok(false);
        };
        let Some(count) = count.filter(|&count| count <= i64::from(i32::MAX)) else {
            return refuse("invalid multibulk length");
        };
        if count > MAX_EARLY_ARGUMENTS && !is_authenticated {
            return refuse("unauthenticated multibulk length");
        }
        self.parsed = length;
        match usize::try_from(count) {
            Ok(count @ 1..) => {
                self.missing = Some(count);
                self.is_dropped = count > max_size / OVERHEAD;
            }
            _ => self.consume(), // Redis ignores empty commands.
        }
        Ok(true)
    }

    /// Parses an argument such as `$3`, `GET`.
    fn parse_argument(
        &mut self,
        missing: usize,
        is_authenticated: bool,
        max_size: usize,
    ) -> Result<bool, ProtocolError> {
        let rest = &self.input[self.start + self.parsed..];
        if let Some(&other) = rest.first().filter(|&&byte| byte != b'$') {
            let found = other.escape_ascii();
            return Err(ProtocolError(format!("expected '$', got '{found}'").into()));
        }
        let Some((length, line)) = parse_length(rest).or(refuse("too big bulk count string"))?
        else {
            return Ok(false);
        };
        let Some(length) = length
            .and_then(|length| usize::try_from(length).ok())
            .filter(|&length| length <= MAX_ARGUMENT)
        else {
            return refuse("invalid bulk length");
        };
        if length > MAX_EARLY_ARGUMENT && !is_authenticated {
            return refuse("unauthenticated bulk length");
        }
        let text = line..line + length;
        let end = text.end + 2; // Like Redis, this doesn't check the line break.
        let (size, received) = (self.size + text.len() + OVERHEAD, rest.len());
        self.is_dropped |= size > max_size;
        if self.is_dropped {
            self.arguments.clear();
            self.start += self.parsed + end.min(received);
            self.parsed = 0;
            self.skip = end.saturating_sub(received);
            self.release_memory();
        } else if received < end {
            return Ok(false);
        } else {
            self.arguments.push(self.parsed + text.start..self.parsed + text.end);
            self.parsed += end;
        }
        self.size = size;
        self.missing = Some(missing - 1);
        Ok(true)
    }

    /// Parses a command that is a line of words.
    fn parse_line(&mut self) -> Result<bool, ProtocolError> {
        let input = &mut self.input[self.start..];
        let end = input[self.parsed..].iter().position(|&byte| byte == b'\n');
        let length = end.map_or(input.len(), |end| self.parsed + end);
        if length > MAX_LINE {
            return refuse("too big inline request");
        }
        if end.is_none() {
            self.parsed = length;
            return Ok(false);
        }
        if inline::split(&mut input[..length], &mut self.arguments).is_none() {
            return refuse("unbalanced quotes in request");
        }
        self.parsed = length + 1;
        if self.arguments.is_empty() {
            self.consume(); // Redis ignores empty lines.
        } else {
            self.size = self.arguments.iter().map(|range| range.len() + OVERHEAD).sum();
            self.missing = Some(0);
        }
        Ok(true)
    }
}

/// Returns whether the next byte that a parser receives begins its next command.
pub fn is_between_commands(parser: &Parser) -> bool {
    parser.unread() == 0 && parser.missing.is_none() && parser.skip == 0
}

/// Returns the arguments of an incomplete command, which may be none, and the stated length of the
/// next one. Returns `None` unless the parser waits for the bytes of that argument.
#[inline]
pub fn awaited_argument(parser: &Parser) -> Option<(Arguments<'_>, usize)> {
    if parser.missing.is_none() || parser.is_dropped {
        return None;
    }
    let bytes = &parser.input[parser.start..];
    let (length, _) = parse_length(&bytes[parser.parsed..]).ok()??;
    let earlier = Arguments { bytes, ranges: &parser.arguments, size: parser.size };
    Some((earlier, usize::try_from(length?).ok()?))
}

/// Parses a line such as `*3` or `$8`. Returns the number, or `None` if it is invalid, and the
/// length of the line. Returns only `None` if the line is incomplete, and an error if it is too
/// long.
fn parse_length(line: &[u8]) -> Result<Option<(Option<i64>, usize)>, ()> {
    // Most lengths have one digit, for which the search and the general parser cost far more.
    if let [b'*' | b'$', digit @ b'0'..=b'9', b'\r', _, ..] = line {
        return Ok(Some((Some(i64::from(digit - b'0')), 4)));
    }
    match line.iter().take(MAX_LENGTH_LINE).position(|&byte| byte == b'\r') {
        Some(end) if end + 1 < line.len() => Ok(Some((parse_integer(&line[1..end]), end + 2))),
        None if line.len() >= MAX_LENGTH_LINE => Err(()),
        _ => Ok(None),
    }
}

/// Parses a decimal number. As in Redis, leading zeros, spaces and plus signs are not allowed.
///
/// ```
/// # use kvraft_host::resp::parse_integer;
/// assert_eq!(parse_integer(b"-12"), Some(-12));
/// assert_eq!(parse_integer(b"012"), None);
/// ```
pub fn parse_integer(text: &[u8]) -> Option<i64> {
    let (digits, is_negative) = match text {
        [b'-', digits @ ..] => (digits, true),
        digits => (digits, false),
    };
    if !matches!(digits, [b'1'..=b'9', ..]) && text != b"0" {
        return None;
    }
    // `i64::MIN` has no positive counterpart, so this computes the negative of the number.
    let negated = digits.iter().try_fold(0_i64, |number, digit| {
        let digit = digit.is_ascii_digit().then(|| i64::from(digit - b'0'))?;
        number.checked_mul(10)?.checked_sub(digit)
    })?;
    if is_negative { Some(negated) } else { negated.checked_neg() }
}

#[cfg(test)]
mod tests {
    use super::parse_integer;

    #[test]
    fn there_is_one_way_to_write_each_number() {
        for number in [0, 1, -1, 10, 907, i64::MAX, i64::MIN] {
            assert_eq!(parse_integer(number.to_string().as_bytes()), Some(number));
        }
        let invalid = ",-,-0,00,01,+1, 1,1 ,1a,9223372036854775808,-9223372036854775809";
        for text in invalid.split(',') {
            assert_eq!(parse_integer(text.as_bytes()), None, "{text}");
        }
    }
}
