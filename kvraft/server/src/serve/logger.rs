//! The log of a server that has its process for itself.

use log::Record;
use std::io::Write;
use std::time::Duration;
use time::OffsetDateTime;

/// Returns the time since 1970.
#[expect(clippy::disallowed_types, reason = "clients send such times, as in `EXPIREAT`")]
pub(super) fn time_of_day() -> Duration {
    std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// Prints the log from now on, unless the program has a logger.
pub(super) fn install() {
    let level = env_logger::Env::default().default_filter_or("info");
    let mut logger = env_logger::Builder::from_env(level);
    let _ = logger
        .format(|output, record| writeln!(output, "{}", line(time_of_day(), record)))
        .try_init();
}

/// Returns a line as `env_logger` writes it with its feature `humantime`, which takes long to
/// compile.
fn line(since_1970: Duration, record: &Record<'_>) -> String {
    let now = OffsetDateTime::UNIX_EPOCH + since_1970;
    let (date, (hour, minute, second)) = (now.date(), now.to_hms());
    let (level, target) = (record.level(), record.target());
    let space = if target.is_empty() { "" } else { " " };
    let text = record.args().to_string().replace('\n', "\n    ");
    format!("[{date}T{hour:02}:{minute:02}:{second:02}Z {level:<5}{space}{target}] {text}")
}

#[test]
fn a_line_has_the_time_in_utc() {
    let time = Duration::from_millis(1_709_168_523_999);
    let line = line(time, &Record::builder().target("a::b").args(format_args!("c\nd")).build());
    assert_eq!(line, "[2024-02-29T01:02:03Z INFO  a::b] c\n    d");
}
