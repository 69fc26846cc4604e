//! Reads a reply in RESP2 or RESP3, and compares it with a recorded one.

use super::notation::{Expected, Order, Step};
use std::fmt::{self, Display, Formatter};
use std::io::BufRead;

/// The `u8` is the first byte of the reply in RESP.
pub enum Reply {
    Nil(u8),
    Text(u8, Vec<u8>),
    /// Of a map, the keys and values in turn.
    List(u8, Vec<Reply>),
}

impl Reply {
    /// Reads the reply to a step. Panics if none comes.
    pub fn read(input: &mut impl BufRead, step: &Step<'_>) -> Self {
        let mut line = Vec::new();
        let result = input.read_until(b'\n', &mut line);
        let Some([kind, text @ ..]) = line.strip_suffix(b"\r\n") else {
            panic!("{step}\n  but no complete reply came: {result:?}");
        };
        let kind = *kind;
        if !b"$=*~>%".contains(&kind) {
            return Self::Text(kind, text.to_vec());
        }
        if text == b"-1" {
            return Self::Nil(kind);
        }
        let length: usize = parse(text).expect("a length");
        if kind == b'$' || kind == b'=' {
            let mut value = vec![0; length + 2];
            input.read_exact(&mut value).expect("a complete value");
            assert_eq!(value.split_off(length), b"\r\n", "{step}");
            return Self::Text(kind, value);
        }
        let count = if kind == b'%' { 2 * length } else { length };
        Self::List(kind, (0..count).map(|_| Self::read(input, step)).collect())
    }

    pub fn matches(&self, expected: &Expected) -> bool {
        match (self, expected) {
            (Self::Nil(kind), Expected::Nil(expected))
            | (Self::Text(kind, _) | Self::List(kind, _), Expected::Any(expected)) => {
                kind == expected
            }
            (Self::Text(kind, text), Expected::Text(expected_kind, expected)) => {
                kind == expected_kind && text == expected
            }
            (Self::Text(kind, text), Expected::Number(expected_kind, expected)) => {
                kind == expected_kind && parse(text) == Some(*expected)
            }
            (Self::Text(b':', text), Expected::Integer(range)) => {
                parse(text).is_some_and(|integer| range.contains(&integer))
            }
            (Self::List(kind, replies), Expected::List(expected_kind, order, expected)) => {
                kind == expected_kind && list_matches(replies, *order, expected)
            }
            _ => false,
        }
    }
}

fn list_matches(replies: &[Reply], order: Order, expected: &[Expected]) -> bool {
    if replies.len() != expected.len() {
        return false;
    }
    let group_size = match order {
        Order::Fixed => return replies.iter().zip(expected).all(|(reply, it)| reply.matches(it)),
        Order::AnyOfElements => 1,
        Order::AnyOfPairs => 2,
    };
    let mut unmatched: Vec<&[Reply]> = replies.chunks(group_size).collect();
    for group in expected.chunks(group_size) {
        match unmatched.iter().position(|it| list_matches(it, Order::Fixed, group)) {
            Some(index) => unmatched.swap_remove(index),
            None => return false,
        };
    }
    true
}

fn parse<T: std::str::FromStr>(text: &[u8]) -> Option<T> {
    str::from_utf8(text).ok()?.parse().ok()
}

impl Display for Reply {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::Nil(kind) => write!(f, "{}(nil)", char::from(*kind)),
            Self::Text(kind, text) => write!(f, "{}{}", char::from(*kind), text.escape_ascii()),
            Self::List(kind, replies) => {
                write!(f, "{}[", char::from(*kind))?;
                for reply in replies {
                    write!(f, " {reply}")?;
                }
                write!(f, " ]")
            }
        }
    }
}
