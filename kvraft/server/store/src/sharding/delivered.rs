//! The results of writes that a router has received, and that groups still remember.
//!
//! A result can have data that its group has deleted, as that of a pop does. The router repeats
//! none of these writes, so it lets the groups forget the results when its clients pause.

use crate::group::GroupId;
use kvraft::rsm::{ClientId, Seq};
use labrpc::Instant;
use std::collections::BTreeMap;
use std::time::Duration;

/// The results are forgotten when no further one has come for this long.
const QUIET: Duration = Duration::from_millis(300);

/// Without a pause, they are forgotten after this time.
const MAX_WAIT: Duration = Duration::from_secs(60);

/// How many results are forgotten at a time.
const MAX_FORGOTTEN: usize = 1_000;

#[derive(Default)]
pub(super) struct Delivered {
    results: BTreeMap<(GroupId, ClientId), Seq>,
    /// When they are forgotten unless another one comes, and when at the latest.
    due: Option<(Instant, Instant)>,
}

impl Delivered {
    pub(crate) fn add(&mut self, now: Instant, group: GroupId, client: ClientId, seq: Seq) {
        let latest = self.due.map_or(now + MAX_WAIT, |(_, latest)| latest);
        self.due = Some((now + QUIET, latest));
        self.results.insert((group, client), seq);
    }

    #[inline]
    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        self.due.map(|(quiet, latest)| quiet.min(latest))
    }

    /// Returns the results to forget now. Call this at the wake-up.
    pub(crate) fn take(&mut self, now: Instant) -> Vec<((GroupId, ClientId), Seq)> {
        self.due = (self.results.len() > MAX_FORGOTTEN).then_some((now + QUIET, now + MAX_WAIT));
        std::iter::from_fn(|| self.results.pop_first()).take(MAX_FORGOTTEN).collect()
    }
}
