//! Histories of the key/value store as lines of JSON.

mod time;

use super::{KvOp, KvOperation, Operation};
use serde::{Deserialize, Deserializer, Serialize};
use std::fmt;
use time::Time;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Line<T> {
    client: u64,
    op: Kind,
    key: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    value: Option<String>,
    #[serde(default, deserialize_with = "null_as_empty", skip_serializing_if = "Option::is_none")]
    output: Option<String>,
    call: T,
    // `deserialize_with` makes the field mandatory: an operation that never returned needs `null`.
    #[serde(rename = "return", deserialize_with = "Option::deserialize")]
    returned: Option<T>,
}

/// Reads the `null` that recorders write for a missing key.
fn null_as_empty<'de, D: Deserializer<'de>>(from: D) -> Result<Option<String>, D::Error> {
    Ok(Some(Option::deserialize(from)?.unwrap_or_default()))
}

impl Line<Time> {
    fn into_operation(self, number: impl Fn(Time) -> u64) -> KvOperation {
        let (key, value) = (self.key, self.value.unwrap_or_default());
        let op = match self.op {
            Kind::Get => KvOp::Get { key },
            Kind::Put => KvOp::Put { key, value },
            Kind::Append => KvOp::Append { key, value },
        };
        let end = self.returned.map(|at| (number(at), self.output.unwrap_or_default()));
        Operation { client: self.client, op, call: number(self.call), end }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Get,
    Put,
    Append,
}

/// A line that [`from_json_lines`] can't read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadLine {
    /// The line number, from 1.
    pub line: usize,
    /// The error.
    pub why: String,
}

impl fmt::Display for BadLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}: {}", self.line, self.why)
    }
}

impl std::error::Error for BadLine {}

/// Writes a history as lines of JSON, one for each operation.
///
/// ```
/// use linearizability::{KvOp, Operation, from_json_lines, to_json_lines};
/// let history = [
///     Operation::completed(1, KvOp::put("k", "a"), 1, 3, String::new()),
///     Operation::completed(2, KvOp::get("k"), 2, 4, "a".to_string()),
///     Operation::open(1, KvOp::append("k", "b"), 5),
/// ];
/// let lines = to_json_lines(&history);
/// assert!(lines.ends_with(
///     r#"{"client":1,"op":"append","key":"k","value":"b","call":5,"return":null}
/// "#
/// ));
/// assert_eq!(from_json_lines(lines.as_bytes()).unwrap(), history);
/// ```
pub fn to_json_lines(history: &[KvOperation]) -> String {
    let mut out = String::new();
    for operation in history {
        let (op, key, value) = match operation.op.clone() {
            KvOp::Get { key } => (Kind::Get, key, None),
            KvOp::Put { key, value } => (Kind::Put, key, Some(value)),
            KvOp::Append { key, value } => (Kind::Append, key, Some(value)),
        };
        let output = operation.ret().filter(|_| op == Kind::Get).cloned();
        let (client, call, returned) = (operation.client, operation.call, operation.returned());
        let line = Line { client, op, key, value, output, call, returned };
        out += &serde_json::to_string(&line).expect("numbers and strings always serialize");
        out.push('\n');
    }
    out
}

/// Reads a history from lines of JSON, one for each operation. Empty lines are ignored.
///
/// ```json
/// {"client": 3, "op": "append", "key": "k", "value": "x", "call": 12, "return": 15}
/// {"client": 4, "op": "get", "key": "k", "output": "x", "call": 13, "return": 16}
/// {"client": 3, "op": "put", "key": "k", "value": "y", "call": 17, "return": null}
/// ```
///
/// `call` and `return` are times of one clock. `null` means that the operation never returned. If
/// a time has decimals, all times are replaced by their ranks: 1 for the earliest, and so on. Only
/// gets have an `output`. For a missing key, that is `""` or `null`.
///
/// ```
/// use linearizability::from_json_lines;
/// let line = br#"{"client": 1, "op": "get", "key": "k", "call": 5, "return": 4, "output": ""}"#;
/// let error = from_json_lines(line).unwrap_err();
/// assert_eq!(error.to_string(), "line 1: \"return\" is 4, which is before \"call\", 5");
/// ```
pub fn from_json_lines(text: &[u8]) -> Result<Vec<KvOperation>, BadLine> {
    let mut lines = Vec::new();
    for (number, line) in (1..).zip(text.split(|byte| *byte == b'\n')) {
        if !line.trim_ascii().is_empty() {
            lines.push(parse(line).map_err(|why| BadLine { line: number, why })?);
        }
    }
    let mut times = Vec::new();
    for line in &lines {
        times.push(line.call);
        times.extend(line.returned);
    }
    let has_decimals = times.iter().any(|it| it.as_whole().is_none());
    if has_decimals {
        times.sort_unstable();
        times.dedup();
    }
    let number = |time: Time| match time.as_whole() {
        Some(whole) if !has_decimals => whole,
        _ => times.partition_point(|it| *it <= time) as u64,
    };
    Ok(lines.into_iter().map(|it| it.into_operation(number)).collect())
}

fn parse(line: &[u8]) -> Result<Line<Time>, String> {
    let line = str::from_utf8(line)
        .map_err(|error| format!("invalid UTF-8 at byte {}", error.valid_up_to() + 1))?;
    if !line.trim_start().starts_with('{') {
        return Err("expected an object such as {\"client\": 1, \"op\": \"get\", …}".to_string());
    }
    let line: Line<Time> = serde_json::from_str(line).map_err(|error| {
        // The parser sees each line alone, so its line number is always 1.
        let (what, column) = (error.to_string(), error.column());
        let what = what.split(" at line 1 column").next().unwrap_or_default().to_string();
        format!("{what} (column {column})")
    })?;
    if let Some(returned) = line.returned
        && returned < line.call
    {
        return Err(format!("\"return\" is {returned}, which is before \"call\", {}", line.call));
    }
    let has = |text: &Option<String>| text.as_ref().is_some_and(|text| !text.is_empty());
    let wrong = match line.op {
        Kind::Get if has(&line.value) => {
            "a get can't have a \"value\"; its answer is the \"output\""
        }
        Kind::Get if line.output.is_none() && line.returned.is_some() => {
            "a get that returned needs an \"output\""
        }
        Kind::Get if has(&line.output) && line.returned.is_none() => {
            "a get that never returned can't have an \"output\""
        }
        Kind::Put | Kind::Append if line.value.is_none() => "puts and appends need a \"value\"",
        Kind::Put | Kind::Append if has(&line.output) => "only gets can have an \"output\"",
        _ => return Ok(line),
    };
    Err(wrong.to_string())
}
