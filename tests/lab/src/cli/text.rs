//! Parses numbers and times from the command line, and formats them for people.

use std::fmt::Write;
use std::ops::Range;
use std::time::Duration;

/// The width of tables and lists, in characters.
pub(crate) const WIDTH: usize = 96;

/// Parses a range such as `9..12`, whose end is excluded.
///
/// # Errors
/// If this isn't a range, or if it is empty.
pub(crate) fn parse_range(text: &str) -> Result<Range<u64>, String> {
    let parse = || {
        let (from, to) = text.split_once("..")?;
        Some(from.trim().parse::<u64>().ok()?..to.trim().parse::<u64>().ok()?)
    };
    match parse() {
        None => Err("expected a range such as 5..9 (end excluded)".to_string()),
        Some(range) if range.is_empty() => Err("the range is empty; 5..9 means 5 to 8".to_string()),
        Some(range) => Ok(range),
    }
}

/// Parses a number of seconds such as `1.5`, or a time such as `500ms`, `60s` or `2m`. Returns nanoseconds.
///
/// # Errors
/// If this isn't a number, or if it is negative or too large.
pub(crate) fn parse_seconds(text: &str) -> Result<u64, String> {
    let wrong = || "expected a number of seconds such as 1.5, or a time such as 2m".to_string();
    let units = [("ms", 1e-3), ("s", 1.0), ("m", 60.0), ("h", 3600.0)];
    let with_unit = units.iter().find_map(|(unit, size)| Some((text.strip_suffix(unit)?, *size)));
    let (number, size) = with_unit.unwrap_or((text, 1.0));
    let seconds = number.parse::<f64>().map_err(|_| wrong())? * size;
    let duration = Duration::try_from_secs_f64(seconds).map_err(|_| wrong())?;
    u64::try_from(duration.as_nanos()).map_err(|_| wrong())
}

/// Parses the number of a node, with or without the `n` before it.
pub(crate) fn parse_node(text: &str) -> Result<usize, String> {
    let number = text.strip_prefix('n').unwrap_or(text).parse::<u16>();
    number.map(usize::from).map_err(|_| "expected a node such as 1 or n1".to_string())
}

/// Formats `1234567` as `1,234,567`.
pub(crate) fn thousands(number: u64) -> String {
    let digits = number.to_string();
    let mut text = String::new();
    for (at, digit) in digits.chars().enumerate() {
        if at > 0 && (digits.len() - at).is_multiple_of(3) {
            text.push(',');
        }
        text.push(digit);
    }
    text
}

/// Formats a number of things: `3 runs`, `1 run`.
pub(crate) fn count(number: usize, what: &str) -> String {
    let plural = if number == 1 { "" } else { "s" };
    format!("{} {what}{plural}", thousands(number as u64))
}

/// Formats a duration in its two largest units: `2 h 1 min`.
pub(crate) fn stretch(duration: Duration) -> String {
    let seconds = duration.as_secs();
    let (days, hours, minutes) = (seconds / 86_400, seconds / 3_600 % 24, seconds / 60 % 60);
    match (days, hours, minutes) {
        (0, 0, 0) => format!("{:.2} s", duration.as_secs_f64()),
        (0, 0, _) => format!("{minutes} min {} s", seconds % 60),
        (0, ..) => format!("{hours} h {minutes} min"),
        _ => format!("{} d {hours} h", thousands(days)),
    }
}

/// Formats a range of seeds: `seeds 0 to 9`, `seed 3`.
pub(crate) fn seeds(range: &Range<u64>) -> String {
    match range.end - range.start {
        1 => format!("seed {}", range.start),
        _ => format!("seeds {} to {}", range.start, range.end - 1),
    }
}

/// Formats ascending numbers as ranges: `0-3 7 9-12`.
pub(crate) fn ranges(numbers: impl IntoIterator<Item = u64>) -> String {
    let mut ranges: Vec<(u64, u64)> = Vec::new();
    for number in numbers {
        match ranges.last_mut() {
            Some((_, last)) if last.checked_add(1) == Some(number) => *last = number,
            _ => ranges.push((number, number)),
        }
    }
    let format = |&(first, last): &(u64, u64)| {
        if first == last { first.to_string() } else { format!("{first}-{last}") }
    };
    ranges.iter().map(format).collect::<Vec<_>>().join(" ")
}

/// Wraps a text into lines of at most `width` characters. All lines but the first are indented.
pub(crate) fn wrap(text: &str, width: usize, indent: usize) -> String {
    let mut out = String::new();
    let mut column = 0;
    for word in text.split_whitespace() {
        let length = word.chars().count();
        if column == 0 {
            column = length;
        } else if column + 1 + length <= width {
            out.push(' ');
            column += 1 + length;
        } else {
            let _ = write!(out, "\n{:indent$}", "");
            column = indent + length;
        }
        out.push_str(word);
    }
    out
}

/// Cuts a line after `width` characters.
pub(crate) fn clip(line: &str, width: usize) -> String {
    let mut chars = line.chars();
    let mut short: String = chars.by_ref().take(width).collect();
    if chars.next().is_some() {
        short.push_str(" ...");
    }
    short
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_ranges_seconds_and_nodes() {
        assert_eq!(parse_range("5..9"), Ok(5..9));
        for bad in
            ["", "5", "..", "5..", "..9", "9..5", "5..5", "-1..3", "a..b", "5..=9", "1..2..3"]
        {
            assert!(parse_range(bad).is_err(), "{bad}");
        }
        assert_eq!(parse_seconds("1.5"), Ok(1_500_000_000));
        assert_eq!(parse_seconds("0.000001s"), Ok(1_000));
        let minute = 60_000_000_000;
        let times = ["500ms", "2m", "1.5h"].map(parse_seconds);
        assert_eq!(times, [Ok(500_000_000), Ok(2 * minute), Ok(90 * minute)]);
        for bad in ["", "-1", "NaN", "inf", "1e30", "x"] {
            assert!(parse_seconds(bad).is_err(), "{bad}");
        }
        assert_eq!((parse_node("n3"), parse_node("3")), (Ok(3), Ok(3)));
        for bad in ["", "n", "-1", "70000", "m1"] {
            assert!(parse_node(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn formats_numbers_durations_and_lines() {
        assert_eq!([0, 999, 1_000, 1_234_567].map(thousands), ["0", "999", "1,000", "1,234,567"]);
        assert_eq!([0, 1, 2_000].map(|n| count(n, "run")), ["0 runs", "1 run", "2,000 runs"]);
        let shown = [(3, "3.00 s"), (61, "1 min 1 s"), (7_300, "2 h 1 min"), (90_000, "1 d 1 h")];
        for (seconds, text) in shown {
            assert_eq!(stretch(Duration::from_secs(seconds)), text);
        }
        assert_eq!([seeds(&(3..4)), seeds(&(0..10))], ["seed 3", "seeds 0 to 9"]);
        assert_eq!(ranges([0, 1, 2, 3, 7, 9, 10, u64::MAX]), "0-3 7 9-10 18446744073709551615");
        assert_eq!(wrap("a bb  ccc dddd", 6, 2), "a bb\n  ccc\n  dddd");
        assert_eq!((clip("abc", 3), clip("abcd", 3)), ("abc".into(), "abc ...".into()));
    }
}
