//! The clerk, and the search for a leader, which the lab `moves` uses too.

use super::mistakes::{MAYBE_WITHOUT_REPLY, REFUSAL_LEAVES_NO_DOUBT, SECOND_TIMEOUT_CLEARS_DOUBT};
use lab::kvsrv::{Op, Reply, Rpc, Submitted, WrongLeader};
use lab::labrpc::NodeId;
use std::collections::BTreeSet;
use std::time::Duration;

// The longest times that the chapter allows.
const TIMEOUT: Duration = Duration::from_secs(1);
pub(crate) const PAUSE: Duration = Duration::from_millis(100);

/// Counts the requests for one operation whose outcome is unknown.
#[derive(Default)]
pub(crate) struct Doubts {
    pub refusals: u32,
    timeouts: u32,
}

impl Doubts {
    /// Returns what a clerk reports for the store's reply.
    pub(crate) fn report(&self, reply: Reply) -> Reply {
        let may_be_done = self.refusals > 0 || self.timeouts > 0;
        if may_be_done && reply == Reply::WrongVersion { Reply::Maybe } else { reply }
    }
}

/// Sends requests to groups of servers.
pub(crate) struct Caller<Q, A> {
    rpc: Rpc<Q, Submitted<A>>,
    /// The servers that have done the last request that they were sent.
    leaders: BTreeSet<NodeId>,
}

impl<Q: Clone + 'static, A: 'static> Caller<Q, A> {
    pub(crate) fn new(rpc: Rpc<Q, Submitted<A>>) -> Self {
        Self { rpc, leaders: BTreeSet::new() }
    }

    /// Asks each server once, until one has done the request. Begins with the known leader, or
    /// else with a random server.
    pub(crate) async fn round(
        &mut self,
        servers: &[NodeId],
        op: &Q,
        doubts: &mut Doubts,
    ) -> Option<A> {
        let leader = servers.iter().position(|server| self.leaders.contains(server));
        let first = leader.unwrap_or_else(|| (self.rpc.random() % servers.len() as u64) as usize);
        for &server in servers[first..].iter().chain(&servers[..first]) {
            match self.rpc.call(server, op.clone(), TIMEOUT).await {
                Some(Ok(reply)) => {
                    self.leaders.insert(server);
                    return Some(reply);
                }
                Some(Err(WrongLeader)) if REFUSAL_LEAVES_NO_DOUBT.is_active() => {}
                Some(Err(WrongLeader)) => doubts.refusals += 1,
                None => doubts.timeouts += 1,
            }
            if SECOND_TIMEOUT_CLEARS_DOUBT.is_active() && doubts.timeouts == 2 {
                *doubts = Doubts::default();
            }
            self.leaders.remove(&server);
        }
        None
    }
}

pub(super) struct Clerk {
    caller: Caller<Op, Reply>,
    servers: Vec<NodeId>,
}

impl Clerk {
    pub(crate) fn new(rpc: Rpc<Op, Submitted<Reply>>, servers: &[NodeId]) -> Self {
        Self { caller: Caller::new(rpc), servers: servers.to_vec() }
    }
}

impl lab::kvsrv::Clerk for Clerk {
    async fn call(&mut self, op: Op) -> Reply {
        let is_put = matches!(op, Op::Put { .. });
        let mut doubts = Doubts::default();
        loop {
            if let Some(reply) = self.caller.round(&self.servers, &op, &mut doubts).await {
                return doubts.report(reply);
            }
            if MAYBE_WITHOUT_REPLY.is_active() && is_put && doubts.timeouts >= 10 {
                return Reply::Maybe;
            }
            self.caller.rpc.sleep(PAUSE).await;
        }
    }
}
