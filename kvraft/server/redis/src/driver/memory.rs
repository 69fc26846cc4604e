//! Frees removed rows, and shortens the log after a burst of writes.
//!
//! A step frees only a few rows, so that deleting a long list stalls no server. The log can take
//! more memory than the data, and a quiet server would keep it for long.

use kvraft_host::Server;
use kvraft_host::dispatch::Cx;
use kvraft_store::Store;
use kvraft_store::calls::LEVEL;
use labrpc::Instant;
use std::time::Duration;

const GARBAGE_INTERVAL: Duration = Duration::from_millis(2);
const LOG_INTERVAL: Duration = Duration::from_secs(1);

/// A server is quiet if its writes would take this many intervals to make the log long again.
const INTERVALS_TO_FILL: usize = 16;

/// An interval in which the server measures how fast its log grows.
#[derive(Clone, Copy)]
struct LogInterval {
    end: Instant,
    bytes_at_start: usize,
}

#[derive(Default)]
pub(crate) struct Reclaimer {
    /// When to free more rows. `None` if the last step has found none.
    next_free: Option<Instant>,
    /// `None` while the log is short.
    log_interval: Option<LogInterval>,
}

impl Reclaimer {
    pub(crate) fn advance(&mut self, server: &mut Server<Store>, cx: &mut Cx<'_, Store>) {
        // Below this level, the store has never had a collection.
        if server.server().disk_level() >= LEVEL && self.next_free.is_none_or(|at| at <= cx.now) {
            let has_freed = server.unrecorded_service().free_garbage();
            self.next_free = has_freed.then(|| cx.now + GARBAGE_INTERVAL);
        }
        if self.log_interval.is_none_or(|it| it.end <= cx.now) {
            self.maybe_shorten_log(server, cx);
        }
    }

    fn maybe_shorten_log(&mut self, server: &mut Server<Store>, cx: &mut Cx<'_, Store>) {
        let bytes = cx.disk.raft_state_bytes();
        let limit = server.server().quiet_log_limit();
        let ended = self.log_interval.take();
        if bytes <= limit {
            return;
        }
        // A snapshot in the interval hides how much was written.
        let growth = ended.and_then(|it| bytes.checked_sub(it.bytes_at_start));
        let is_quiet = growth.is_some_and(|it| it <= limit / INTERVALS_TO_FILL);
        if is_quiet {
            server.shorten_log(cx);
        }
        let bytes_at_start = cx.disk.raft_state_bytes();
        self.log_interval = Some(LogInterval { end: cx.now + LOG_INTERVAL, bytes_at_start });
    }

    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        self.log_interval.map(|it| it.end).into_iter().chain(self.next_free).min()
    }
}
