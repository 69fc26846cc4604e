//! Reads replies in RESP2 and RESP3. It shares no code with the servers that write them.

use std::fmt::{self, Display, Formatter};
use std::io::{self, BufRead, ErrorKind};

/// A reply. The `u8` is its first byte, which gives its type.
#[derive(Debug, PartialEq, Eq)]
pub enum Reply {
    /// A bulk string or an array with the length -1.
    Nil(u8),
    /// The content of a bulk string, or the rest of a reply of one line.
    Text(u8, Vec<u8>),
    /// An array, a set, a push, or a map with its keys and values in turn.
    List(u8, Vec<Reply>),
}

impl Reply {
    /// Reads one reply. Fails with `UnexpectedEof` if it is incomplete, and with `InvalidData` if
    /// it isn't RESP.
    pub fn read(input: &mut dyn BufRead) -> io::Result<Self> {
        let mut line = Vec::new();
        input.read_until(b'\n', &mut line)?;
        if !line.ends_with(b"\n") {
            return Err(ErrorKind::UnexpectedEof.into());
        }
        let invalid = || {
            let message = format!("invalid reply: {}", line.escape_ascii());
            io::Error::new(ErrorKind::InvalidData, message)
        };
        let [kind, ref text @ .., b'\r', b'\n'] = line[..] else { return Err(invalid()) };
        let length = || String::from_utf8_lossy(text).parse::<usize>().map_err(|_| invalid());
        match kind {
            b'+' | b'-' | b':' | b'_' | b',' | b'#' | b'(' => Ok(Self::Text(kind, text.to_vec())),
            b'$' | b'*' if text == b"-1" => Ok(Self::Nil(kind)),
            b'$' | b'=' => {
                let mut value = vec![0; length()?];
                input.read_exact(&mut value)?;
                let mut end = [0; 2];
                input.read_exact(&mut end)?;
                if &end == b"\r\n" { Ok(Self::Text(kind, value)) } else { Err(invalid()) }
            }
            b'*' | b'~' | b'>' | b'%' => {
                let count = if kind == b'%' { 2 * length()? } else { length()? };
                let elements = (0..count).map(|_| Self::read(input)).collect::<io::Result<_>>()?;
                Ok(Self::List(kind, elements))
            }
            _ => Err(invalid()),
        }
    }

    /// Returns all texts without their types, separated by spaces.
    pub fn words(&self) -> String {
        match self {
            Self::Nil(_) => "nil".into(),
            Self::Text(b'$', value) => String::from_utf8_lossy(value).into(),
            Self::Text(_, line) => String::from_utf8_lossy(line).trim_end().into(),
            Self::List(_, all) => all.iter().map(Self::words).collect::<Vec<_>>().join(" "),
        }
    }
}

/// Shows a reply with its types.
///
/// | shown | reply |
/// |---|---|
/// | `+OK`, `-ERR …`, `:1` | status, error, number |
/// | `"a"`, `="txt:a"` | bytes, text |
/// | `$-1`, `*-1`, `_` | nothing: no value or no array in RESP2, and both in RESP3 |
/// | `*[…]`, `~[…]`, `%[…]` | array, set, and map with keys and values in turn |
impl Display for Reply {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let escape = |bytes: &[u8]| bytes.escape_ascii().to_string().replace("\\'", "'");
        match self {
            Self::Nil(kind) => write!(f, "{}-1", char::from(*kind)),
            Self::Text(b'$', value) => write!(f, "\"{}\"", escape(value)),
            Self::Text(b'=', value) => write!(f, "=\"{}\"", escape(value)),
            Self::Text(kind, line) => {
                write!(f, "{}{}", char::from(*kind), String::from_utf8_lossy(line))
            }
            Self::List(kind, elements) => {
                let elements: Vec<String> = elements.iter().map(Self::to_string).collect();
                write!(f, "{}[{}]", char::from(*kind), elements.join(", "))
            }
        }
    }
}
