//! Checks the targets of log lines. Users filter by them, so they don't follow the module paths.

use log::{LevelFilter, Log, Metadata, Record};
use std::cell::RefCell;
use std::fs;
use std::path::Path;

/// The target of each file that logs.
const TARGETS: [(&str, &str); 11] = [
    ("addresses.rs", "kvraft_server::serve::addresses"),
    ("calls.rs", "replicated::calls"),
    ("departures.rs", "replicated::host::departures"),
    ("figures.rs", "kvraft_server::figures"),
    ("hanging_disk.rs", "replicated::host::hanging_disk"),
    ("last_backup.rs", "replicated::host::last_backup"),
    ("members.rs", "replicated::members"),
    ("monitoring.rs", "kvraft_server::metrics"),
    ("prepared.rs", "kvraft_server::serve"),
    ("thread.rs", "kvraft_server::running"),
    ("warnings.rs", "kvraft_server::frontend"),
];

thread_local! {
    static LOGGED: RefCell<Vec<String>> = RefCell::default();
}

struct Logger;

impl Log for Logger {
    fn enabled(&self, _: &Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &Record<'_>) {
        LOGGED.with_borrow_mut(|targets| targets.push(record.target().into()));
    }

    fn flush(&self) {}
}

/// Returns the targets that a program's own logger gets during an action.
pub(crate) fn of(action: impl FnOnce()) -> Vec<String> {
    // Another test may have been faster.
    let _ = log::set_logger(&Logger);
    log::set_max_level(LevelFilter::Info);
    LOGGED.take();
    action();
    LOGGED.take()
}

fn check_sources(path: &Path) {
    if path.is_dir() {
        for entry in fs::read_dir(path).unwrap() {
            check_sources(&entry.unwrap().path());
        }
        return;
    }
    let source = fs::read_to_string(path).unwrap();
    let file = path.display().to_string();
    for level in ["error", "warn", "info", "debug", "trace"] {
        for call in source.split(&format!("{level}!(")).skip(1) {
            let (first, _) = call.trim_start().split_once(',').expect(&file);
            assert!(matches!(first, "target: LOG" | "target: log_target(LOG)"), "{file}: {first}");
            let (_, target) = TARGETS.iter().find(|(name, _)| path.ends_with(name)).expect(&file);
            assert!(source.contains(&format!("const LOG: &str = {target:?};")), "{file}");
        }
    }
}

#[test]
fn each_log_line_names_its_released_target() {
    check_sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"));
}
