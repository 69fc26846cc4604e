//! Hides keys and values, so that a run can be shown to others.

use labrpc::Event;
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// The text before the value of a counter, or before the number that a client adds.
const COUNTERS: [&str; 2] = ["amount: ", "Integer("];

/// Numbers for keys and values. Equal ones get the same number.
#[derive(Default)]
pub(crate) struct Hidden(BTreeMap<String, usize>);

impl Hidden {
    /// Hides what clients have sent in the texts of an event.
    pub(crate) fn hide_in_event(&mut self, event: &mut Event) {
        match event {
            Event::Deliver { message: text, .. }
            | Event::Drop { message: text, .. }
            | Event::Copy { message: text, .. }
            | Event::Note { detail: text, .. } => self.hide(text),
            _ => {}
        }
    }

    /// Replaces each quoted text by a number, and keeps its length. Removes the values of counters.
    pub(crate) fn hide(&mut self, text: &mut String) {
        for before in COUNTERS {
            let mut parts = text.split(before);
            let first = parts.next().unwrap_or_default().to_string();
            *text = parts.fold(first, |hidden, part| {
                let rest = part.trim_start_matches(|it: char| it == '-' || it.is_ascii_digit());
                hidden + before + "#" + rest
            });
        }
        let mut hidden = String::new();
        let mut rest = text.as_str();
        while let Some((before, quoted)) = rest.split_once('"') {
            hidden += before.strip_suffix('b').unwrap_or(before);
            // Long texts are cut, even before the second quotation mark.
            let end = end_of_quote(quoted);
            let (mut content, after) = (&quoted[..end], quoted.get(end + 1..).unwrap_or(""));
            let mut length = match length(content) {
                1 => "1 byte".to_string(),
                length => format!("{length} bytes"),
            };
            rest = after;
            if let Some((whole, after)) =
                after.strip_prefix("... (").and_then(|after| after.split_once(')'))
            {
                length = whole.to_string();
                content = &quoted[..quoted.len() - after.len()];
                rest = after;
            }
            let next = self.0.len() + 1;
            let number = *self.0.entry(content.to_string()).or_insert(next);
            let _ = write!(hidden, "#{number} ({length})");
        }
        hidden += rest;
        *text = hidden;
    }
}

/// Returns the position of the first quotation mark that isn't escaped, or else the end.
fn end_of_quote(text: &str) -> usize {
    let mut is_escaped = false;
    let end = text.find(|character| {
        let is_end = character == '"' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        is_end
    });
    end.unwrap_or(text.len())
}

/// Returns the number of bytes in a text with escape sequences.
fn length(text: &str) -> usize {
    let mut bytes = text.bytes();
    let mut length = 0;
    while let Some(byte) = bytes.next() {
        length += 1;
        if byte == b'\\' && bytes.next() == Some(b'x') {
            bytes.nth(1);
        }
    }
    length
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_texts_get_equal_numbers() {
        let mut hidden = Hidden::default();
        let mut hide = |text: &str| {
            let mut text = text.to_string();
            hidden.hide(&mut text);
            text
        };
        let append = r#"Append { key: b"k\"\x00\n", value: b"1" }"#;
        assert_eq!(hide(append), "Append { key: #1 (4 bytes), value: #2 (1 byte) }");
        assert_eq!(hide(r#"Get { key: b"k\"\x00\n" } #5"#), "Get { key: #1 (4 bytes) } #5");
        assert_eq!(
            hide(r#"b"1"... (40 bytes), b"1"... (50 bytes)"#),
            "#3 (40 bytes), #4 (50 bytes)"
        );
        assert_eq!(hide(r#"t1 "cut"#), "t1 #5 (3 bytes)");
        assert_eq!(hide("committed up to 4"), "committed up to 4");
        assert_eq!(hide("Add { amount: -12 }, Integer(34)"), "Add { amount: # }, Integer(#)");
    }
}
