//! The kinds of messages, and which ones the network duplicated.

use labrpc::{Event, NodeId, Record, SimTime};
use std::collections::{BTreeMap, BTreeSet};

/// Returns the sender, the receiver, the send time and the text of each message that the network
/// delivered twice.
pub(crate) fn duplicated_messages<'a>(
    trace: &[&'a Record],
) -> BTreeSet<(NodeId, NodeId, SimTime, &'a str)> {
    let duplicate = |record: &&'a Record| match &record.event {
        Event::Copy { from, message } => Some((*from, record.node?, record.at, message.as_str())),
        _ => None,
    };
    trace.iter().filter_map(duplicate).collect()
}

/// Names the kinds of messages after their `Debug` texts: `Prepare(TxId(7))` is a `Prepare`.
///
/// A variant can contain another enum. If the trace has both `Vote(Yes)` and `Vote(No)`, these are
/// two kinds. A name that never varies, such as `TxId`, is left out.
pub(crate) struct Kinds<'a> {
    /// The names that occur inside each outer name.
    inner: BTreeMap<&'a str, BTreeSet<Option<&'a str>>>,
}

impl<'a> Kinds<'a> {
    pub(crate) fn of(trace: &[&'a Record]) -> Self {
        let mut inner: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for record in trace {
            if let Event::Deliver { message, .. } | Event::Drop { message, .. } = &record.event {
                let (name, within) = names(message);
                inner.entry(name).or_default().insert(within);
            }
        }
        Self { inner }
    }

    /// Returns the kind of a message in the trace.
    pub(crate) fn name(&self, message: &str) -> String {
        match names(message) {
            ("", _) => "message".to_string(),
            (name, Some(within)) if self.inner[name].len() > 1 => format!("{name} {within}"),
            (name, _) => name.to_string(),
        }
    }
}

/// Returns the first name in a message's text, and the name of the type or variant inside it, if
/// that differs. The first name is empty if the text doesn't start with a name.
fn names(message: &str) -> (&str, Option<&str>) {
    let (name, mut rest) = split_name(message);
    while let Some(content) = rest.strip_prefix('(') {
        let (within, after) = split_name(content);
        if within != name {
            return (name, Some(within).filter(|it| it.starts_with(char::is_uppercase)));
        }
        rest = after;
    }
    (name, None)
}

/// Splits a text after the Rust identifier at its start.
fn split_name(text: &str) -> (&str, &str) {
    let text = text.strip_prefix("r#").unwrap_or(text);
    let end = text.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(text.len());
    text.split_at(if text.starts_with(char::is_numeric) { 0 } else { end })
}

/// Numbers names in the order of their first use, and counts the uses.
#[derive(Default)]
pub(crate) struct NameTable {
    numbers: BTreeMap<String, usize>,
    pub names: Vec<(String, u64)>,
}

impl NameTable {
    /// Returns the names without the counts.
    pub(crate) fn into_names(self) -> Vec<String> {
        self.names.into_iter().map(|(name, _)| name).collect()
    }

    /// Returns the number of a name, and counts this use.
    pub(crate) fn number(&mut self, name: &str) -> usize {
        let next = self.names.len();
        let number = *self.numbers.entry(name.to_string()).or_insert(next);
        if number == next {
            self.names.push((name.to_string(), 0));
        }
        self.names[number].1 += 1;
        number
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the kinds of messages that are in the same trace.
    fn kinds(messages: &[&str]) -> Vec<String> {
        let (from, sent) = (NodeId::new(0), SimTime::ZERO);
        let deliver = |message: &&str| Record {
            number: 1,
            at: sent,
            node: Some(NodeId::new(1)),
            event: Event::Deliver { from, sent, message: (*message).to_string() },
        };
        let trace: Vec<Record> = messages.iter().map(deliver).collect();
        let kinds = Kinds::of(&trace.iter().collect::<Vec<_>>());
        messages.iter().map(|message| kinds.name(message)).collect()
    }

    #[test]
    fn the_first_name_is_the_kind() {
        for (message, kind) in [
            ("Prepare { tx: TxId(7) }", "Prepare"),
            ("Prepare(TxId(7))", "Prepare"),
            ("Ping(Some(7))", "Ping"),
            ("Phase_1a", "Phase_1a"),
            ("prepare(7)", "prepare"),
            ("_ack", "_ack"),
            ("Bestätigt(\"x\")", "Bestätigt"),
            ("true", "true"),
            ("()", "message"),
            ("", "message"),
            ("\"a text\"", "message"),
            ("[1, 2]", "message"),
            ("-7", "message"),
            ("7 bytes that can't be decoded: an error", "message"),
        ] {
            assert_eq!(kinds(&[message]), [kind], "{message}");
        }
    }

    #[test]
    fn variants_inside_a_variant_are_kinds_of_their_own() {
        let messages = [
            "Client(Request(Request { id: 1 }))",
            "Client(Reply(Reply { id: 1 }))",
            "Vote(TxId(1), Yes)",
            "Vote(TxId(2), No)",
            "Ack(true)",
            "Ack(false)",
        ];
        let expected = ["Client Request", "Client Reply", "Vote", "Vote", "Ack", "Ack"];
        assert_eq!(kinds(&messages), expected);
    }
}
