//! Tells a leader how long a command can be, so that it refuses one that would fill the disks.
//!
//! In the steps of a server, only the results of executions depend on this. Recordings have those,
//! and lack all that is here.

use super::{Cx, Server};
use crate::envelope::Envelope;
use crate::voters::is_recent;
use crate::{Message, Service};
use labrpc::{Instant, NodeId};
use raft::Consensus;
use std::collections::BTreeMap;
use std::time::Duration;

/// How often a server measures its disk.
const INTERVAL: Duration = Duration::from_secs(1);

/// No command is longer, so a server with this capacity says nothing.
const AMPLE: u64 = 2 << 30;

/// The [longest command](labrpc::Persister::max_command) that each disk can take.
#[derive(Clone, Debug, Default)]
pub(super) struct Capacities {
    /// Each with the time of its measurement.
    own: Option<(Instant, u64)>,
    others: BTreeMap<NodeId, (Instant, u64)>,
}

impl<S: Service, R: Consensus> Server<S, R> {
    /// Measures the disk if that is due, and tells the other voters of a small capacity.
    #[inline]
    pub(crate) fn share_capacity(&mut self, cx: &mut Cx<'_, S, R>) {
        if self.room.capacities.own.is_some_and(|(at, _)| cx.now < at + INTERVAL) {
            return;
        }
        let bytes = cx.disk.max_command();
        self.room.capacities.own = Some((cx.now, bytes));
        if bytes < AMPLE {
            let notice = Envelope::new(Envelope::CAPACITY, &bytes).into_message();
            for &other in self.room.others() {
                cx.send(other, Message::Part(notice.clone()));
            }
        }
    }

    pub(super) fn on_capacity(&mut self, from: NodeId, notice: &Envelope, now: Instant) {
        match notice.open() {
            Ok(bytes) => drop(self.room.capacities.others.insert(from, (now, bytes))),
            Err(_) => self.refused += 1,
        }
    }

    /// Returns the longest command that may fit on this leader's disk, and on those of a majority.
    #[doc(hidden)]
    pub fn max_command(&self, now: Instant) -> u64 {
        let Capacities { own, others } = &self.room.capacities;
        let own = own.map_or(u64::MAX, |(_, bytes)| bytes);
        if others.is_empty() {
            return own;
        }
        let voters = self.room.voters(self.leading_since, now);
        let of = |server: &NodeId| match others.get(server) {
            _ if voters.is_silent(*server) => 0,
            Some((at, bytes)) if is_recent(Some(at), now) => *bytes,
            _ => u64::MAX,
        };
        let mut all: Vec<u64> = voters.others.iter().map(of).chain([own]).collect();
        all.sort_unstable();
        own.min(all[(all.len() - 1) / 2])
    }
}
