//! What servers answer, and what the model expects.

use crate::words::show;
use labgob::Bytes;
use std::fmt;

/// An answer in RESP2 or RESP3. The last three variants stand for several answers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    Status(String),
    /// An expected error has only the beginning of the text, and perhaps its end after `…`.
    Error(String),
    Integer(i64),
    Bulk(Bytes),
    Null,
    /// A map is an array of its keys and values.
    Array(Vec<Reply>),
    /// A number from the first to the second one.
    Between(i64, i64),
    AnyBulk,
    Any,
}

/// The type bytes of an answer that depend on the protocol: nulls, doubles, maps and pushes.
pub(crate) type Types = Vec<u8>;

impl Reply {
    pub(crate) fn ok() -> Self {
        Self::Status("OK".into())
    }

    pub(crate) fn count(count: usize) -> Self {
        Self::Integer(count.try_into().expect("it counts what is in memory"))
    }

    pub(crate) fn bulks(words: Vec<Bytes>) -> Self {
        Self::Array(words.into_iter().map(Self::Bulk).collect())
    }

    /// Returns the words of a message for a subscriber.
    pub(crate) fn message(&self) -> Option<Vec<Bytes>> {
        let Self::Array(all) = self else { return None };
        let words =
            all.iter().map(|it| if let Self::Bulk(it) = it { Some(it.clone()) } else { None });
        words.collect::<Option<Vec<_>>>().filter(|it| it.len() > 2 && it[0].ends_with(b"message"))
    }

    /// Returns whether this is an error with this beginning, and with the end after `…`.
    pub(crate) fn is_error(&self, pattern: &str) -> bool {
        let Self::Error(text) = self else { return false };
        let (start, end) = pattern.split_once('…').unwrap_or((pattern, ""));
        text.starts_with(start) && text.ends_with(end)
    }

    /// Returns whether this answer can be the expected one.
    pub(crate) fn fits(&self, expected: &Self) -> bool {
        let range = |reply: &Self| match *reply {
            Self::Integer(number) => Some((number, number)),
            Self::Between(least, most) => Some((least, most)),
            _ => None,
        };
        match (self, expected) {
            (Self::Any, _) | (_, Self::Any) | (Self::Bulk(_), Self::AnyBulk) => true,
            (_, Self::Error(pattern)) => self.is_error(pattern),
            (Self::Array(own), Self::Array(other)) => {
                own.len() == other.len() && own.iter().zip(other).all(|(a, b)| a.fits(b))
            }
            _ => match range(self).zip(range(expected)) {
                Some((a, b)) => a.0.max(b.0) <= a.1.min(b.1),
                None => self == expected,
            },
        }
    }

    /// Takes the first answer from `input`. Returns `None` if it is incomplete; `input` is of no
    /// use then.
    pub(crate) fn parse(input: &mut &[u8], types: &mut Types) -> Result<Option<Self>, String> {
        let Some(end) = input.windows(2).position(|it| it == b"\r\n") else { return Ok(None) };
        let line = &input[..end];
        *input = &input[end + 2..];
        let invalid = || format!("`{}` isn't RESP", show(line));
        let (&kind, text) = line.split_first().ok_or_else(invalid)?;
        let text = String::from_utf8_lossy(text);
        let length = || text.parse::<usize>().map_err(|_| invalid());
        if b",%>".contains(&kind) {
            types.push(kind);
        }
        Ok(Some(match (kind, &*text) {
            (b'+', _) => Self::Status(text.into()),
            (b'-', _) => Self::Error(text.into()),
            (b':', _) => Self::Integer(text.parse().map_err(|_| invalid())?),
            (b',', _) => Self::Bulk((*text).into()),
            (b'_', "") | (b'$' | b'*', "-1") => {
                types.push(kind);
                Self::Null
            }
            (b'$', _) => {
                let Some((bytes, rest)) = input.split_at_checked(length()? + 2) else {
                    return Ok(None);
                };
                *input = rest;
                Self::Bulk(bytes.strip_suffix(b"\r\n").ok_or_else(invalid)?.into())
            }
            (b'*' | b'%' | b'>', _) => {
                let count = length()? * if kind == b'%' { 2 } else { 1 };
                let elements = (0..count).map(|_| Self::parse(input, types).transpose());
                let elements: Option<Result<_, _>> = elements.collect();
                let Some(elements) = elements else { return Ok(None) };
                // In RESP2, the answer to `XREAD` is an array of pairs.
                Self::Array(if line == b"%1" { vec![Self::Array(elements?)] } else { elements? })
            }
            _ => return Err(invalid()),
        }))
    }
}

impl From<Option<Bytes>> for Reply {
    fn from(value: Option<Bytes>) -> Self {
        value.map_or(Self::Null, Self::Bulk)
    }
}

impl From<bool> for Reply {
    fn from(is_true: bool) -> Self {
        Self::Integer(is_true.into())
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Status(text) => f.write_str(text),
            Self::Error(text) => write!(f, "-{text:.70}"),
            Self::Integer(number) => write!(f, "{number}"),
            Self::Bulk(bytes) => write!(f, "\"{}\"", show(bytes)),
            Self::Null => f.write_str("nil"),
            Self::Array(elements) => {
                let elements: Vec<_> = elements.iter().map(Self::to_string).collect();
                write!(f, "[{}]", elements.join(", "))
            }
            Self::Between(least, most) => write!(f, "{least} to {most}"),
            Self::AnyBulk | Self::Any => f.write_str("?"),
        }
    }
}
