//! Parses `replies.txt`. The head of that file explains the notation.

use std::fmt::{self, Display, Formatter};
use std::ops::RangeInclusive;

/// The commands of one connection.
#[derive(Default)]
pub struct Case<'a> {
    pub steps: Vec<Step<'a>>,
}

/// A command with the reply of Redis.
pub struct Step<'a> {
    line_number: usize,
    line: &'a str,
    pub words: Vec<Vec<u8>>,
    pub expected: Expected,
}

impl Display for Step<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "kvraft/server/redis/tests/replies.txt:{}: {:.1000}", self.line_number, self.line)
    }
}

/// The replies that are correct. The `u8` is the first byte of the reply in RESP.
pub enum Expected {
    Nil(u8),
    Any(u8),
    Text(u8, Vec<u8>),
    Number(u8, f64),
    Integer(RangeInclusive<i64>),
    List(u8, Order, Vec<Expected>),
}

/// Which orders of a list are correct.
#[derive(Clone, Copy)]
pub enum Order {
    Fixed,
    AnyOfElements,
    AnyOfPairs,
}

pub fn parse(text: &str) -> Vec<Case<'_>> {
    let mut cases = Vec::new();
    for (line_number, line) in (1..).zip(text.lines()) {
        if line.is_empty() {
            cases.push(Case::default());
        } else if !line.starts_with('#') {
            let mut tokens = split(line).into_iter();
            let words = tokens.by_ref().take_while(|it| *it != "=>").map(unquote).collect();
            let expected = parse_reply(&mut tokens).expect("a reply after the command");
            let case = cases.last_mut().expect("an empty line before the first case");
            case.steps.push(Step { line_number, line, words, expected });
        }
    }
    cases.retain(|case| !case.steps.is_empty());
    cases
}

/// Splits a line at the spaces that are outside of quotes.
fn split(line: &str) -> Vec<&str> {
    let mut is_quoted = false;
    let is_separator = |letter| {
        if letter == '"' {
            is_quoted = !is_quoted;
        }
        letter == ' ' && !is_quoted
    };
    line.split(is_separator).collect()
}

/// Returns `None` at the end of a list.
fn parse_reply<'a>(tokens: &mut impl Iterator<Item = &'a str>) -> Option<Expected> {
    let token = tokens.next().filter(|it| !it.starts_with([']', '}']))?;
    let (kind, value) = (token.as_bytes()[0], &token[1..]);
    let order = match value {
        "[" => Order::Fixed,
        "{" => Order::AnyOfElements,
        "{{" => Order::AnyOfPairs,
        _ => return Some(parse_value(kind, value)),
    };
    let mut elements = Vec::new();
    while let Some(element) = parse_reply(tokens) {
        elements.push(element);
    }
    Some(Expected::List(kind, order, elements))
}

fn parse_value(kind: u8, value: &str) -> Expected {
    let Some(description) = value.strip_prefix('(').and_then(|it| it.strip_suffix(')')) else {
        return Expected::Text(kind, unquote(value));
    };
    if let Some((least, most)) = description.split_once("..") {
        let most = if most.is_empty() { i64::MAX } else { most.parse().unwrap() };
        return Expected::Integer(least.parse().unwrap()..=most);
    }
    match description {
        "nil" => Expected::Nil(kind),
        "any" => Expected::Any(kind),
        number => Expected::Number(kind, number.parse().unwrap()),
    }
}

fn unquote(word: &str) -> Vec<u8> {
    let mut parts = word.trim_matches('"').split('\\');
    let mut bytes = parts.next().unwrap_or_default().as_bytes().to_vec();
    for part in parts {
        if let Some(hex) = part.strip_prefix('x') {
            bytes.push(u8::from_str_radix(&hex[..2], 16).unwrap());
            bytes.extend(hex[2..].bytes());
        } else {
            let (count, rest) = part[1..].split_once('}').expect("a count in braces");
            let letter = bytes.pop().expect("a letter to repeat");
            bytes.extend(std::iter::repeat_n(letter, count.parse().unwrap()));
            bytes.extend(rest.bytes());
        }
    }
    bytes
}
