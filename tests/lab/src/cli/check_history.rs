//! `lab check-history`: checks whether a recorded history is linearizable.

use super::text::{count, parse_seconds, stretch, thousands};
use super::toolkit::{Console, FAILED, Stop, UNDECIDED, WELL, bad, cannot_write};
use clap::Args;
use linearizability::{
    DEFAULT_LIMIT, Kv, KvOperation, Report, Undecided, Verdict, Violation, check_kv_until,
    from_json_lines, html,
};
use serde::Serialize;
use std::fmt;
use std::fs;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

const HISTORY: &str = r#"File with the history, one operation per line as a JSON object; `-` reads standard input.

{"client": 3, "op": "append", "key": "k", "value": "x", "call": 12, "return": 15}
{"client": 4, "op": "get", "key": "k", "output": "x", "call": 13, "return": 16}
{"client": 3, "op": "put", "key": "k", "value": "y", "call": 17, "return": null}

"call" and "return" are the times at which the operation started and ended, on one clock for all clients and in any
unit. If a time has decimals, the report shows the rank of each time: 1 for the earliest. If the operation never
returned, "return" is `null`. The "output" of a missing key is "" or `null`."#;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// File with the history, one operation per line as a JSON object; `-` reads standard input
    #[arg(long_help = HISTORY)]
    file: PathBuf,
    /// Draw the history as a web page if it is not linearizable
    #[arg(long, value_name = "FILE")]
    html: Option<PathBuf>,
    /// Give up on a key when the search for a valid order has visited this many states, or on all keys
    /// after a time such as `10s`
    #[arg(
        long,
        value_name = "STATES|TIME",
        default_value_t = Limit::States(DEFAULT_LIMIT),
        value_parser = parse_limit
    )]
    limit: Limit,
    /// Print the result as a JSON object
    #[arg(long)]
    json: bool,
}

/// When to give up.
#[derive(Clone, Copy, Debug)]
enum Limit {
    States(u64),
    Time(Duration),
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::States(states) => write!(f, "{states}"),
            Self::Time(time) => f.write_str(&stretch(*time)),
        }
    }
}

/// Parses a number of states such as `1000`, or a time with a unit such as `10s`.
fn parse_limit(text: &str) -> Result<Limit, String> {
    let expected = || "expected a number of states, or a time such as 10s".to_string();
    let limit = match text.parse() {
        Ok(states) => Limit::States(states),
        Err(_) if text.ends_with(|it: char| it.is_ascii_alphabetic()) => {
            Limit::Time(Duration::from_nanos(parse_seconds(text).map_err(|_| expected())?))
        }
        Err(_) => return Err(expected()),
    };
    match limit {
        Limit::States(0) | Limit::Time(Duration::ZERO) => Err("expected more than 0".to_string()),
        limit => Ok(limit),
    }
}

/// The result as JSON. Other programs rely on these field names. Operations are numbered from 1, in the order
/// of the file. Empty lines don't count.
#[derive(Serialize)]
struct ResultObject<'a> {
    verdict: &'a str,
    operations: usize,
    keys_decoded: usize,
    keys_searched: usize,
    positions: u64,
    violation: Option<ViolationObject<'a>>,
    undecided: Option<UndecidedObject<'a>>,
}

#[derive(Serialize)]
struct ViolationObject<'a> {
    key: &'a str,
    reason: String,
    explanation: &'a str,
    operation: usize,
    witnesses: Vec<usize>,
    order: Vec<usize>,
}

#[derive(Serialize)]
struct UndecidedObject<'a> {
    key: &'a str,
    limit: u64,
    ordered: usize,
    operations: usize,
}

pub(crate) fn check_history(arguments: &Arguments, console: &mut Console<'_>) -> Result<u8, Stop> {
    let history = read(&arguments.file)?;
    let report = check(&history, arguments.limit);
    let violation = match &report.verdict {
        Verdict::NotLinearizable(violation) => Some(violation),
        Verdict::Linearizable | Verdict::Undecided(_) => None,
    };
    if let (Some(path), Some(violation)) = (&arguments.html, violation) {
        let page = html(&Kv, &history, violation);
        // The history may be that of a real store.
        let file = labrpc::private_file::create(path);
        let written = file.and_then(|mut file| file.write_all(page.as_bytes()));
        written.map_err(|error| cannot_write(path, &error))?;
    }
    if arguments.json {
        writeln!(console.out, "{}", object(&report, history.len()))?;
    } else {
        print(&report, &history, arguments.limit, console)?;
    }
    match (&arguments.html, violation) {
        (Some(path), None) => {
            let path = path.display();
            console
                .say(format_args!("{path} is not written, because there is no violation to draw"));
        }
        (Some(path), Some(_)) if !arguments.json => {
            writeln!(console.out, "timeline in {}", path.display())?;
        }
        _ => {}
    }
    Ok(match report.verdict {
        Verdict::Linearizable => WELL,
        Verdict::NotLinearizable(_) => FAILED,
        Verdict::Undecided(_) => UNDECIDED,
    })
}

#[expect(clippy::disallowed_types, reason = "limits how long the search takes")]
fn check(history: &[KvOperation], limit: Limit) -> Report {
    match limit {
        Limit::States(states) => check_kv_until(history, states, || false),
        Limit::Time(time) => {
            let start = std::time::Instant::now();
            check_kv_until(history, u64::MAX, || start.elapsed() >= time)
        }
    }
}

fn read(path: &Path) -> Result<Vec<KvOperation>, Stop> {
    let is_stdin = path == Path::new("-");
    let name = if is_stdin { "standard input".to_string() } else { path.display().to_string() };
    let mut text = Vec::new();
    let outcome = if is_stdin {
        io::stdin().lock().read_to_end(&mut text).map(drop)
    } else {
        fs::read(path).map(|bytes| text = bytes)
    };
    outcome.map_err(|error| bad(format!("cannot read {name}: {error}")))?;
    let history = from_json_lines(&text).map_err(|error| bad(format!("{name}, {error}")))?;
    if history.is_empty() {
        return Err(bad(format!("{name} has no operations; is it the right file?")));
    }
    Ok(history)
}

fn print(
    report: &Report,
    history: &[KvOperation],
    limit: Limit,
    console: &mut Console<'_>,
) -> io::Result<()> {
    match &report.verdict {
        Verdict::Linearizable => {
            let operations = count(history.len(), "operation");
            writeln!(console.out, "linearizable: {operations}")?;
        }
        Verdict::NotLinearizable(violation) => write!(console.out, "{violation}")?,
        Verdict::Undecided(undecided) => {
            writeln!(console.out, "{undecided}")?;
            if let Limit::Time(time) = limit {
                write!(console.out, "the search was stopped after {}; ", stretch(time))?;
            }
            writeln!(console.out, "raise the limit with --limit")?;
        }
    }
    let Report { decoded, searched, positions, .. } = report;
    if *decoded > 0 {
        writeln!(console.out, "{} checked without a search", count(*decoded, "key"))?;
    }
    if *searched > 0 {
        let (keys, positions) = (count(*searched, "key"), thousands(*positions));
        writeln!(console.out, "{keys} searched: {positions} states")?;
    }
    Ok(())
}

fn object(report: &Report, operations: usize) -> String {
    let number = |place: &usize| place + 1;
    let mut object = ResultObject {
        verdict: "linearizable",
        operations,
        keys_decoded: report.decoded,
        keys_searched: report.searched,
        positions: report.positions,
        violation: None,
        undecided: None,
    };
    match &report.verdict {
        Verdict::Linearizable => {}
        Verdict::NotLinearizable(violation) => {
            let Violation { part, reason, operation, witnesses, order, explanation, .. } =
                violation;
            object.verdict = "not linearizable";
            object.violation = Some(ViolationObject {
                key: part,
                reason: reason.to_string(),
                explanation,
                operation: number(operation),
                witnesses: witnesses.iter().map(number).collect(),
                order: order.iter().map(number).collect(),
            });
        }
        Verdict::Undecided(Undecided { part, limit, ordered, operations }) => {
            object.verdict = "undecided";
            object.undecided = Some(UndecidedObject {
                key: part,
                limit: *limit,
                ordered: *ordered,
                operations: *operations,
            });
        }
    }
    serde_json::to_string(&object).unwrap_or_default()
}
