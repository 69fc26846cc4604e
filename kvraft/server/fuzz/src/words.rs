//! Commands as text, in which long and binary arguments take little space.

use labgob::Bytes;

/// A command: its name and its arguments.
pub(crate) type Words = Vec<Bytes>;

/// Splits a text at spaces. `''` is the empty word, `%0a` a byte, and `a^9` is `a` with dots up to
/// 9 bytes.
pub(crate) fn words(text: &str) -> Words {
    text.split(' ').map(word).collect()
}

fn word(text: &str) -> Bytes {
    let padded = text.rsplit_once('^').and_then(|(text, size)| Some((text, size.parse().ok()?)));
    let (text, size) = padded.unwrap_or((text, 0));
    let mut pieces = if text == "''" { "" } else { text }.split('%');
    let mut bytes = Vec::from(pieces.next().unwrap_or_default());
    for piece in pieces {
        match piece.get(..2).and_then(|digits| u8::from_str_radix(digits, 16).ok()) {
            Some(byte) => bytes.extend([byte].into_iter().chain(piece[2..].bytes())),
            None => bytes.extend("%".bytes().chain(piece.bytes())),
        }
    }
    bytes.extend_from_slice(&b".".repeat(usize::saturating_sub(size, bytes.len())));
    bytes.into()
}

/// Returns a word for people to read. A long one is cut short.
pub(crate) fn show(word: &[u8]) -> String {
    match word.len() {
        0 => "''".into(),
        1..=48 => word.escape_ascii().to_string(),
        size => format!("{}^{size}", word[..24].escape_ascii().to_string().trim_end_matches('.')),
    }
}

pub(crate) fn show_all(words: &[Bytes]) -> String {
    words.iter().map(|word| show(word)).collect::<Vec<_>>().join(" ")
}

pub(crate) fn is(word: &[u8], name: &str) -> bool {
    word.eq_ignore_ascii_case(name.as_bytes())
}

/// Returns the bytes of a command that begins with `!`. A client sends them as they are, and they
/// must violate the protocol.
pub(crate) fn garbage(words: &[Bytes]) -> Option<&[u8]> {
    words[0].strip_prefix(b"!")
}

/// Appends a command as an array, or as a line if that is wanted and possible.
pub(crate) fn encode(words: &[Bytes], is_inline: bool, to: &mut Vec<u8>) {
    if let Some(bytes) = garbage(words) {
        to.extend_from_slice(bytes);
    } else if is_inline && words.iter().map(|word| word.len()).sum::<usize>() < 1_000 {
        for word in words {
            let is_plain = |byte: &u8| byte.is_ascii_graphic() && !b"\"'".contains(byte);
            if !word.is_empty() && word.iter().all(is_plain) {
                to.extend_from_slice(word);
            } else {
                to.extend(format!("\"{}\"", word.escape_ascii()).bytes());
            }
            to.push(b' ');
        }
        to.extend(b"\r\n");
    } else {
        to.extend(format!("*{}\r\n", words.len()).bytes());
        for word in words {
            to.extend(format!("${}\r\n", word.len()).bytes());
            to.extend_from_slice(word);
            to.extend(b"\r\n");
        }
    }
}

/// The keys of most commands. They are in four slots.
pub(crate) const KEYS: [&str; 7] =
    ["{a}0", "{b}0", "{a}1", "{b}1", "{c}0", "{a}2", "k%20%0d%0a%ff"];

/// The keys of a case with types. They are in one slot, so that groups keep the order of all
/// commands.
pub(crate) const TYPED_KEYS: [&str; 7] = ["{a}q", "{a}r", "{a}0", "{a}z", "{a}x", "{a}h", "{a}s"];
