//! The metric of the rows that feeds haven't delivered.

use super::service::MachineService;
use kvraft_host::thread::lock;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::{Arc, Mutex};

const METRIC: &str = "kvraft_feed_waiting_rows";

/// The server counts once a second, and does nothing else meanwhile.
pub(crate) const MAX_COUNTED: usize = 100_000;

pub(crate) trait Backlog<M>: Send + Sync {
    /// Counts the rows after the cursor, up to [`MAX_COUNTED`]. Returns `None` if the cursor isn't
    /// a key of the table.
    fn waiting_rows(&self, service: &MachineService<M>) -> Option<usize>;
}

/// The feeds of a server, by their names. A feed stays when the program drops it, because a task
/// that has died is a usual cause of a backlog.
pub(crate) struct Backlogs<M>(Mutex<BTreeMap<String, Arc<dyn Backlog<M>>>>);

impl<M> Backlogs<M> {
    pub(crate) fn new() -> Self {
        Self(Mutex::default())
    }

    pub(crate) fn add(&self, feed: &str, backlog: Arc<dyn Backlog<M>>) {
        // The program's closure is dropped without the lock.
        let _replaced = lock(&self.0).insert(feed.into(), backlog);
    }

    /// Returns the metric in the text format of Prometheus.
    pub(crate) fn metrics(&self, service: &MachineService<M>) -> String {
        let feeds = lock(&self.0).clone();
        if feeds.is_empty() {
            return String::new();
        }
        let mut text = format!(
            "# HELP {METRIC} Rows after the cursor of a feed, up to {MAX_COUNTED}.\n\
             # TYPE {METRIC} gauge\n"
        );
        for (feed, backlog) in feeds {
            if let Ok(Some(rows)) = catch_unwind(AssertUnwindSafe(|| backlog.waiting_rows(service)))
            {
                let label = feed.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n");
                let _ = writeln!(text, "{METRIC}{{feed=\"{label}\"}} {rows}");
            } else {
                // A `select` that panics would print its message each second.
                lock(&self.0).remove(&feed);
            }
        }
        text
    }
}
