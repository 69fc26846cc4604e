//! Finds the leaders of groups, for clerks and controllers.

use super::TIMEOUT;
use crate::{Rpc, Submitted, WrongLeader};
use labrpc::NodeId;
use std::collections::BTreeMap;

pub(super) struct Leaders<Q, A> {
    pub rpc: Rpc<Q, Submitted<A>>,
    /// The position of the last known leader in each group, by the group's first server.
    known: BTreeMap<NodeId, usize>,
}

impl<Q: Clone + 'static, A: 'static> Leaders<Q, A> {
    pub(crate) fn new(rpc: Rpc<Q, Submitted<A>>) -> Self {
        Self { rpc, known: BTreeMap::new() }
    }

    /// Asks each server once, until one answers. Sets `is_repeated` if a request has no known outcome.
    pub(crate) async fn ask(
        &mut self,
        servers: &[NodeId],
        op: &Q,
        is_repeated: &mut bool,
    ) -> Option<A> {
        let leader = self.known.entry(servers[0]).or_default();
        for _ in servers {
            match self.rpc.call(servers[*leader], op.clone(), TIMEOUT).await {
                Some(Ok(reply)) => return Some(reply),
                // The next leader may commit the entry of a deposed one.
                Some(Err(WrongLeader)) | None => *is_repeated = true,
            }
            *leader = (*leader + 1) % servers.len();
        }
        None
    }
}
