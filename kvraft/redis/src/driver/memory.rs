//! Frees removed rows, and shortens the log after a burst of writes. The log can take more memory than the collections.

use kvraft::store::Store;
use kvraft::store::calls::LEVEL;
use labrpc::Instant;
use replicated::host::Server;
use replicated::host::dispatch::Cx;
use std::time::Duration;

const GARBAGE_INTERVAL: Duration = Duration::from_millis(2);
const LOG_INTERVAL: Duration = Duration::from_secs(1);

/// A server is quiet if its writes would take this many intervals to make the log long again.
const INTERVALS_TO_FILL: usize = 16;

#[derive(Default)]
pub struct Reclaimer {
    /// When to free more rows.
    garbage: Option<Instant>,
    /// While the log is long: the end of the present interval, and the log's size at its start.
    log: Option<(Instant, usize)>,
}

impl Reclaimer {
    pub fn advance(&mut self, server: &mut Server<Store>, cx: &mut Cx<'_, Store>) {
        if server.server().disk_level() < LEVEL {
            return;
        }
        if self.garbage.is_none_or(|at| at <= cx.now) {
            let has_freed = server.unrecorded_service().free_garbage();
            self.garbage = has_freed.then(|| cx.now + GARBAGE_INTERVAL);
        }
        if self.log.is_none_or(|(end, _)| end <= cx.now) {
            self.maybe_shorten_log(server, cx);
        }
    }

    fn maybe_shorten_log(&mut self, server: &mut Server<Store>, cx: &mut Cx<'_, Store>) {
        let (bytes, limit) = (cx.disk.raft_state_bytes(), server.server().quiet_log_limit());
        // A snapshot in the interval hides how much was written.
        let growth = self.log.take().and_then(|(_, before)| bytes.checked_sub(before));
        if bytes > limit {
            if growth.is_some_and(|it| it <= limit / INTERVALS_TO_FILL) {
                server.shorten_log(cx);
            }
            self.log = Some((cx.now + LOG_INTERVAL, cx.disk.raft_state_bytes()));
        }
    }

    pub fn next_wakeup(&self) -> Option<Instant> {
        self.log.map(|(end, _)| end).into_iter().chain(self.garbage).min()
    }
}
