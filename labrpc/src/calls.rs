//! Blocking calls, which fail when the network loses their request or their reply.

use crate::id::NodeId;
use crate::rng::Rng;
use std::collections::BTreeMap;
use std::mem;
use std::time::Duration;

/// How long the labs' network takes at most to notice that a running handler can't reply.
pub(crate) const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Says how messages form calls, as those of `ClientEnd.Call` in the Go labs do: see
/// [`World::track_calls`](crate::World::track_calls).
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Calls<M> {
    /// Returns the number of the call that a request or a reply belongs to. No two calls may have
    /// the same number.
    pub number: fn(&M) -> u64,
    /// Returns the message that tells a caller that this call has failed.
    pub failure: fn(u64) -> M,
    /// A call over a cut link, or to a node that is down, fails after up to this time. The default
    /// is 100 ms. The labs use 7 s for Raft.
    pub dead_link_delay: Duration,
    /// The caller and the callee of each call whose request was delivered, and has no reply yet.
    open: BTreeMap<u64, (NodeId, NodeId)>,
}

impl<M> Calls<M> {
    /// Returns the default settings.
    pub fn new(number: fn(&M) -> u64, failure: fn(u64) -> M) -> Self {
        Self { number, failure, dead_link_delay: CHECK_INTERVAL, open: BTreeMap::new() }
    }

    pub(crate) fn open(&mut self, request: &M, caller: NodeId, callee: NodeId) {
        self.open.insert((self.number)(request), (caller, callee));
    }

    pub(crate) fn close(&mut self, reply: &M) {
        self.open.remove(&(self.number)(reply));
    }

    /// Removes and returns the open calls whose caller and callee are `broken`.
    pub(crate) fn take_open(
        &mut self,
        broken: &dyn Fn(NodeId, NodeId) -> bool,
    ) -> BTreeMap<u64, (NodeId, NodeId)> {
        let all = mem::take(&mut self.open).into_iter();
        let taken;
        (taken, self.open) = all.partition(|(_, (caller, callee))| broken(*caller, *callee));
        taken
    }
}

/// Draws the time until a call fails.
pub(crate) fn draw_delay(seed: u64, call: u64, longest: Duration) -> Duration {
    Rng::stream(seed, [20, call, 0]).duration(&(Duration::ZERO..longest))
}
