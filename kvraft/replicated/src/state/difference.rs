//! Finds the path to the first difference of two values, such as `journal[57].key`.
//!
//! It compares texts in the style of `Debug`, so it also sees fields that serde skips.

use std::collections::BTreeMap;
use std::fmt;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

/// How many characters of a value are shown.
const SHOWN: usize = 300;

/// Texts can nest without a limit, and the stack can't.
const MAX_DEPTH: usize = 200;

const MISSING: &str = "nothing";

/// Whether the order within `[…]` counts. The order within `{…}` never does.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Order {
    Counts,
    Ignored,
}

/// The smallest part in which two values differ.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct FirstDifference {
    path: String,
    pub one: String,
    pub other: String,
}

impl FirstDifference {
    pub(crate) fn between(one: &str, other: &str, order: Order) -> Option<Self> {
        if digest(one, order, 0) == digest(other, order, 0) {
            return None;
        }
        let (mut path, mut pair) = (String::new(), (one, other));
        for _ in 0..MAX_DEPTH {
            let Some(step) = descend(pair, order) else { break };
            path.push_str(&step.name);
            pair = (step.one.unwrap_or(MISSING), step.other.unwrap_or(MISSING));
        }
        Some(Self { path, one: shorten(pair.0, SHOWN), other: shorten(pair.1, SHOWN) })
    }

    /// Puts the path of the compared values before the difference's own path.
    #[must_use]
    pub(crate) fn below(self, path: &str) -> Self {
        Self { path: format!("{path}{}", self.path), ..self }
    }

    /// Returns the path in backticks, or words for the whole value.
    pub(crate) fn place(&self) -> String {
        match self.path.trim_start_matches('.') {
            "" => "the whole value".into(),
            path => format!("`{path}`"),
        }
    }
}

/// Describes a value that has come back as another one.
impl fmt::Display for FirstDifference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} is {} before, and {} afterwards", self.place(), self.one, self.other)
    }
}

/// Cuts a text after this many characters.
pub(crate) fn shorten(text: &str, limit: usize) -> String {
    match text.char_indices().nth(limit) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.into(),
    }
}

/// A value with brackets, such as `Name { key: value }` or `[value, value]`.
struct Compound<'a> {
    name: &'a str,
    bracket: char,
    items: Vec<Item<'a>>,
}

#[derive(Clone, Copy)]
struct Item<'a> {
    key: Option<&'a str>,
    value: &'a str,
}

/// The items that differ within two compounds. One of them may be missing.
struct Step<'a> {
    name: String,
    one: Option<&'a str>,
    other: Option<&'a str>,
}

fn descend<'a>((one, other): (&'a str, &'a str), order: Order) -> Option<Step<'a>> {
    let (one, other) = (Compound::parse(one)?, Compound::parse(other)?);
    if (one.name, one.bracket) != (other.name, other.bracket) {
        return None;
    }
    let (index, [of_one, of_other]) = if one.is_ordered(order) {
        first_unequal(&one, &other, order)?
    } else {
        first_unmatched(&one, &other, order)?
    };
    let name = match (of_one.or(of_other)?.key, one.bracket) {
        (Some(key), _) => step_to(key),
        (None, '[') => format!("[{index}]"),
        // An element of a set has no name, and `Some` or a newtype has only one field.
        (None, '{') => String::new(),
        (None, _) if one.items.len() == 1 => String::new(),
        (None, _) => format!(".{index}"),
    };
    Some(Step { name, one: of_one.map(|it| it.value), other: of_other.map(|it| it.value) })
}

/// Returns how a path goes on to the value of a field or a key.
pub(crate) fn step_to(key: &str) -> String {
    if is_identifier(key) { format!(".{key}") } else { format!("[{}]", shorten(key, 100)) }
}

pub(crate) fn is_identifier(text: &str) -> bool {
    let is_word = text.chars().all(|it| it.is_alphanumeric() || it == '_');
    is_word && text.starts_with(|it: char| !it.is_numeric())
}

/// A place in the first compound, and the items of both that differ.
type Mismatch<'a> = (usize, [Option<Item<'a>>; 2]);

fn first_unequal<'a>(
    one: &Compound<'a>,
    other: &Compound<'a>,
    order: Order,
) -> Option<Mismatch<'a>> {
    let digest = |item: Option<Item<'_>>| item.map(|it| it.digest(order, 0));
    let count = one.items.len().max(other.items.len());
    let pairs =
        (0..count).map(|index| (index, [one, other].map(|it| it.items.get(index).copied())));
    pairs.into_iter().find(|(_, [one, other])| digest(*one) != digest(*other))
}

fn first_unmatched<'a>(
    one: &Compound<'a>,
    other: &Compound<'a>,
    order: Order,
) -> Option<Mismatch<'a>> {
    let (only_one, only_other) = (one.without(other, order), other.without(one, order));
    let Some(&(index, item)) = only_one.first() else {
        let &(index, item) = only_other.first()?;
        return Some((index, [None, Some(item)]));
    };
    let partner = only_other.iter().map(|(_, it)| *it).find(|it| it.key == item.key);
    Some((index, [Some(item), partner]))
}

impl<'a> Compound<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let (open, bracket) = outside_quotes(text).find(|(_, it)| matches!(it, '(' | '[' | '{'))?;
        let inside = text[open + 1..].strip_suffix([')', ']', '}'])?;
        let (mut items, mut depth) = (Vec::new(), 0_usize);
        let (mut start, mut key) = (0, None);
        for (at, character) in outside_quotes(inside).chain([(inside.len(), ',')]) {
            match character {
                '(' | '[' | '{' => depth += 1,
                ')' | ']' | '}' => depth = depth.checked_sub(1)?,
                ':' if depth == 0 && key.is_none() && inside[at..].starts_with(": ") => {
                    (key, start) = (Some(inside[start..at].trim()), at + 1);
                }
                ',' if depth == 0 => {
                    let value = inside[start..at].trim();
                    if !value.is_empty() {
                        items.push(Item { key, value });
                    }
                    (key, start) = (None, at + 1);
                }
                _ => {}
            }
        }
        (start > inside.len()).then_some(Self { name: text[..open].trim(), bracket, items })
    }

    fn is_ordered(&self, order: Order) -> bool {
        self.bracket == '(' || self.bracket == '[' && order == Order::Counts
    }

    /// Returns the items that another compound lacks, with their places.
    fn without(&self, other: &Self, order: Order) -> Vec<(usize, Item<'a>)> {
        let mut counts = BTreeMap::new();
        for item in &other.items {
            *counts.entry(item.digest(order, 0)).or_insert(0_usize) += 1;
        }
        let mut lacking = Vec::new();
        for (index, item) in self.items.iter().enumerate() {
            match counts.get_mut(&item.digest(order, 0)) {
                Some(count @ 1..) => *count -= 1,
                _ => lacking.push((index, *item)),
            }
        }
        lacking
    }
}

impl Item<'_> {
    fn digest(&self, order: Order, depth: usize) -> u64 {
        let key = xxh3_64(self.key.unwrap_or_default().as_bytes());
        xxh3_64_with_seed(&digest(self.value, order, depth).to_le_bytes(), key)
    }
}

/// Returns a number that is the same for texts which differ only in an order that doesn't count.
fn digest(text: &str, order: Order, depth: usize) -> u64 {
    let compound = if depth < MAX_DEPTH { Compound::parse(text) } else { None };
    let Some(compound) = compound else { return xxh3_64(text.as_bytes()) };
    let mut all = xxh3_64_with_seed(compound.name.as_bytes(), compound.bracket.into());
    for item in &compound.items {
        let of_item = item.digest(order, depth + 1);
        all = if compound.is_ordered(order) {
            xxh3_64_with_seed(&of_item.to_le_bytes(), all)
        } else {
            all.wrapping_add(of_item)
        };
    }
    all
}

/// Returns the characters that are in no string or character literal, with their offsets.
fn outside_quotes(text: &str) -> impl Iterator<Item = (usize, char)> {
    let (mut quote, mut is_escaped) = (None, false);
    text.char_indices().filter(move |&(_, character)| {
        let Some(open) = quote else {
            if matches!(character, '"' | '\'') {
                quote = Some(character);
            }
            return quote.is_none();
        };
        if character == open && !is_escaped {
            quote = None;
        }
        is_escaped = character == '\\' && !is_escaped;
        false
    })
}
