//! Collects the log lines of all tests in this process.

use crate::cluster::until;
use log::{Level, LevelFilter, Log, Metadata, Record};
use std::sync::Mutex;

static LINES: Lines = Lines(Mutex::new(Vec::new()));

struct Lines(Mutex<Vec<String>>);

impl Log for Lines {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.level() <= Level::Info
    }

    fn log(&self, record: &Record<'_>) {
        self.0.lock().unwrap().push(format!("{}: {}", record.target(), record.args()));
    }

    fn flush(&self) {}
}

pub fn collect() {
    // Another test may have been faster.
    let _ = log::set_logger(&LINES);
    log::set_max_level(LevelFilter::Info);
}

/// Returns the lines so far, each after its target.
pub fn all() -> Vec<String> {
    LINES.0.lock().unwrap().clone()
}

/// Waits for a line that contains a text.
#[track_caller]
pub fn line_with(text: &str) -> String {
    until(|| all().into_iter().find(|line| line.contains(text)))
}
