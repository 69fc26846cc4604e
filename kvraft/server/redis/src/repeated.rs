//! Fits a reply that `ONCE` repeats to the protocol of its client.
//!
//! The store remembers the reply to a call as bytes:
//!
//! 1. A client sends a write in RESP3, and its connection breaks.
//! 2. It repeats the write in RESP2, and can't parse the first reply.
//!
//! In the other direction, only the nulls change. RESP3 has all other types of RESP2, and the bytes
//! don't tell which string was a number.

use kvraft_host::resp::Writer;
use kvraft_store::Command;
use labgob::Bytes;

/// The writes whose null is that of an array, beside `LPOP` and `RPOP` with a count.
const NULL_ARRAYS: &[&str] = &[
    "blmove",
    "blmpop",
    "blpop",
    "brpop",
    "brpoplpush",
    "bzmpop",
    "bzpopmax",
    "bzpopmin",
    "lmpop",
    "xreadgroup",
    "zmpop",
];

/// A value, or the beginning of an array, a set or a map.
pub(crate) struct Token<'a> {
    bytes: &'a [u8],
    pub kind: u8,
    /// Its string, or else the rest of its line.
    pub text: &'a [u8],
    /// The number on its line, unless that is negative.
    length: Option<usize>,
}

pub(crate) fn tokens(mut rest: &[u8]) -> impl Iterator<Item = Token<'_>> {
    std::iter::from_fn(move || {
        let mut end = rest.windows(2).position(|it| it == b"\r\n")?;
        let (&kind, mut text) = rest[..end].split_first()?;
        let length: Option<usize> = str::from_utf8(text).ok().and_then(|it| it.parse().ok());
        if let (b'$' | b'=', Some(length)) = (kind, length) {
            text = rest[end + 2..].get(..length)?;
            end += 2 + length;
        }
        let bytes = rest.split_off(..end + 2)?;
        Some(Token { bytes, kind, text, length })
    })
}

impl Token<'_> {
    fn is_foreign(&self, writer: &Writer) -> bool {
        if writer.is_resp3 {
            b"$*".contains(&self.kind) && self.length.is_none()
        } else {
            !b"+-:$*".contains(&self.kind)
        }
    }
}

/// Does what [`translate`] does, for the store's commands of one write.
#[inline(never)]
pub(crate) fn translate_for(commands: &[Command], writer: &mut Writer, start: usize) {
    let words = if let [Command::Call(call)] = commands { &call.words[..] } else { &[] };
    translate(words, writer, start);
}

/// Rewrites the output from `start` on, which is the reply to a call with these words.
pub(crate) fn translate(words: &[Bytes], writer: &mut Writer, start: usize) {
    if !tokens(&writer.output[start..]).any(|it| it.is_foreign(writer)) {
        return;
    }
    let reply = writer.output.split_off(start);
    let is = |name: &str| words.first().is_some_and(|it| it.eq_ignore_ascii_case(name.as_bytes()));
    let has_count = words.len() == 3;
    let has_null_array =
        NULL_ARRAYS.iter().any(|name| is(name)) || has_count && (is("lpop") || is("rpop"));
    // In RESP2, these members and scores form one array, and each stream is a pair.
    let is_flat = has_count && (is("zpopmin") || is("zpopmax"));
    let has_pairs = is("xreadgroup") && reply.starts_with(b"%");
    let mut left_in_pair: usize = 0;
    for (place, token) in tokens(&reply).enumerate() {
        let length = token.length.unwrap_or(0);
        if has_pairs && place > 0 {
            if left_in_pair == 0 {
                writer.array(2);
                left_in_pair = 2;
            }
            let elements = if token.kind == b'*' { length } else { 0 };
            left_in_pair = (left_in_pair - 1).saturating_add(elements);
        }
        match token.kind {
            b'*' if is_flat && place == 0 => writer.array(length.saturating_mul(2)),
            b'*' if is_flat => {}
            _ if !token.is_foreign(writer) => writer.output.extend_from_slice(token.bytes),
            b'_' if has_null_array => writer.null_array(),
            b'_' | b'$' | b'*' => writer.null(),
            b'%' if !has_pairs => writer.array(length.saturating_mul(2)),
            b'%' | b'~' => writer.array(length),
            b'#' => writer.integer(i64::from(token.text == b"t")),
            b'=' => writer.bulk(token.text.get("txt:".len()..).unwrap_or_default()),
            _ => writer.bulk(token.text),
        }
    }
}
