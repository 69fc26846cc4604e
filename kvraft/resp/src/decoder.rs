//! Decodes the replies of RESP2.

use crate::parser::parse_integer;
use crate::value::Value;

/// How deeply arrays may be nested. Dropping a value takes stack for each level.
const MAX_DEPTH: usize = 1_000;

/// How much memory for input is kept between replies.
const KEPT_BYTES: usize = 64 << 10;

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
    /// The arrays that lack elements, the outermost first, each with its announced length.
    open: Vec<(Vec<Value>, usize)>,
    /// The memory of `open`.
    open_bytes: usize,
}

enum Item {
    Complete(Value),
    Array { length: usize },
}

impl Decoder {
    /// Takes bytes from the server.
    pub fn receive(&mut self, bytes: &[u8]) {
        self.input.drain(..self.start);
        self.start = 0;
        if self.input.is_empty() {
            self.input.shrink_to(KEPT_BYTES);
        }
        self.input.extend_from_slice(bytes);
    }

    /// Returns the next reply, or `None` if it is incomplete.
    pub fn next_reply(&mut self, max_bytes: usize) -> Result<Option<Value>, Invalid> {
        while let Some(item) = self.next_item()? {
            match item {
                Item::Array { .. } if self.open.len() == MAX_DEPTH => {
                    return Err(Invalid::TooLarge);
                }
                Item::Array { length } => self.open.push((Vec::new(), length)),
                Item::Complete(value) => {
                    if let Some(reply) = self.add(value) {
                        return Ok(Some(reply));
                    }
                }
            }
        }
        if self.open_bytes + self.input.len() - self.start > max_bytes {
            return Err(Invalid::TooLarge);
        }
        Ok(None)
    }

    /// Adds a value to the open arrays. Returns the reply if that completes it.
    fn add(&mut self, mut value: Value) -> Option<Value> {
        while let Some((mut values, length)) = self.open.pop() {
            values.push(value);
            if values.len() < length {
                self.open.push((values, length));
                return None;
            }
            value = Value::Array(values);
        }
        self.open_bytes = 0;
        Some(value)
    }

    fn next_item(&mut self) -> Result<Option<Item>, Invalid> {
        let rest = &self.input[self.start..];
        let Some(&kind) = rest.first() else { return Ok(None) };
        if !b"+-:$*".contains(&kind) {
            return Err(Invalid::Start(kind));
        }
        let Some(offset) = rest[self.searched..].iter().position(|byte| *byte == b'\n') else {
            self.searched = rest.len();
            return Ok(None);
        };
        let mut end = self.searched + offset + 1;
        let line = rest[1..end].strip_suffix(b"\r\n").ok_or(Invalid::Syntax)?;
        let length_of = |number| usize::try_from(number).map_err(|_| Invalid::Syntax);
        let item = match (kind, parse_integer(line)) {
            (b'+', _) => Item::Complete(Value::Status(String::from_utf8_lossy(line).into())),
            (b'-', _) => Item::Complete(Value::Error(String::from_utf8_lossy(line).into())),
            (_, None) => return Err(Invalid::Syntax),
            (b':', Some(number)) => Item::Complete(Value::Integer(number)),
            (_, Some(-1)) => Item::Complete(Value::Null),
            (b'*', Some(0)) => Item::Complete(Value::Array(Vec::new())),
            (b'*', Some(number)) => Item::Array { length: length_of(number)? },
            (_, Some(number)) => {
                let length = length_of(number)?.saturating_add(2);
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

#[cfg(test)]
mod tests {
    use super::*;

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

    proptest::proptest! {
        #[test]
        fn pieces_make_no_difference_to_hostile_bytes(text in "([-+:$*x]-?[0-3]?\r?\r?\n){0,9}") {
            assert_eq!(decode(text.as_bytes(), 1), decode(text.as_bytes(), 100));
        }
    }
}
