//! Records the operations of clients: the history that is checked for linearizability, and the
//! simulated time at which each operation began and ended.

use crate::node::{Cx, Node};
use crate::property::Unsafe;
use crate::run::Testbed;
use crate::script::Script;
use crate::simulation::state_history::ClientCall;
use crate::{Failure, Outcome};
use labrpc::{NodeId, SimTime, World};
use linearizability::{History, Model, Operation, OperationId, Verdict};
use std::fmt::{Debug, Write};
use std::time::Duration;

/// The operations of all clients of a service.
pub struct ClientHistory<M: Model> {
    model: M,
    history: History<M::Op, M::Ret>,
    /// The node and the times of each operation, in the order of `history`.
    times: Vec<Times>,
}

struct Times {
    node: NodeId,
    began: SimTime,
    ended: Option<SimTime>,
    /// The event that has brought the reply; 0 if it isn't known.
    event: u64,
}

/// The largest number of waiting clients that a failure lists.
const MAX_LISTED: usize = 3;

/// A client that has waited for less than this isn't stuck in its operation.
const SHORT_WAIT: Duration = Duration::from_secs(1);

/// The pause after an operation that has taken no time. Without one, a script could loop for ever while time stands still.
const MIN_OPERATION_MS: u64 = 5;

pub(crate) fn seconds(at: SimTime) -> f64 {
    at.as_nanos() as f64 / 1e9
}

// Only failures need the inline functions, so their callers compile them, without optimisation.

/// Cites an operation of a wrong history in a failure. The [page](crate::viewer) marks the cited
/// operations, and takes the first for the one with the wrong reply.
#[inline]
pub(crate) fn cite_conflicting(node: NodeId, began: SimTime, ended: Option<SimTime>) -> String {
    let ended = ended.map_or("now".to_string(), |at| format!("{:.6} s", seconds(at)));
    format!("client {node}, from {:.6} s to {ended}", seconds(began))
}

/// Cites an open operation in a failure. The [page](crate::viewer) marks it as stuck.
#[inline]
pub(crate) fn cite_stuck(node: NodeId, began: SimTime) -> String {
    format!("client {node} has waited since {:.3} s", seconds(began))
}

/// A client whose latest operation hasn't returned.
pub(crate) struct Waiter {
    pub node: NodeId,
    pub began: SimTime,
    pub op: String,
    /// How many operations of this client have returned.
    pub done: usize,
}

/// Lists clients, starting with the one that has waited longest. With a world, leaves out crashed
/// clients, and tells those that are stuck from those that still get replies.
#[inline]
pub(crate) fn list_waiters(
    mut waiters: Vec<Waiter>,
    world: Option<&World<Node>>,
) -> Option<String> {
    if let Some(world) = world {
        waiters.retain(|it| world.node(it.node).is_some());
    }
    let mut parts = Vec::new();
    while parts.len() < MAX_LISTED
        && let Some(oldest) = (0..waiters.len()).min_by_key(|it| waiters[*it].began)
    {
        let Waiter { node, began, op, done } = waiters.remove(oldest);
        if done == 0 || world.is_none_or(|world| world.now().since(began) >= SHORT_WAIT) {
            parts.push(format!("{} for {op}", cite_stuck(node, began)));
        } else {
            parts.push(format!(
                "client {node} isn't stuck: it has done {done} operations, and began {op} at \
                 {:.3} s",
                seconds(began)
            ));
        }
    }
    if !waiters.is_empty() {
        parts.push(format!("and {} more", waiters.len()));
    }
    (!parts.is_empty()).then(|| parts.join("; "))
}

impl<M: Model> ClientHistory<M> {
    /// Creates the empty history of a service that should behave like `model`.
    pub fn new(model: M) -> Self {
        Self { model, history: History::default(), times: Vec::new() }
    }

    /// Returns the model of the service.
    pub fn model(&self) -> &M {
        &self.model
    }

    /// Records that an operation begins. Returns its id, and its place among all operations.
    pub fn begin(
        &mut self,
        client: u64,
        node: NodeId,
        now: SimTime,
        op: M::Op,
    ) -> (OperationId, usize) {
        self.times.push(Times { node, began: now, ended: None, event: 0 });
        (self.history.call(client, op), self.times.len() - 1)
    }

    /// Records the reply to an operation.
    pub fn end(&mut self, (id, index): (OperationId, usize), now: SimTime, reply: M::Ret) {
        self.times[index].ended = Some(now);
        self.history.finish(id, reply);
    }

    /// Returns all operations, in the order in which they began.
    pub fn operations(&self) -> &[Operation<M::Op, M::Ret>] {
        self.history.operations()
    }

    /// Iterates over all operations, each with the node of its client.
    pub(crate) fn with_nodes(
        &self,
    ) -> impl DoubleEndedIterator<Item = (NodeId, &Operation<M::Op, M::Ret>)> {
        self.times.iter().map(|times| times.node).zip(self.operations())
    }

    /// Returns all operations with their times, for the trace viewer.
    pub fn client_calls(&self) -> Vec<ClientCall> {
        let all = self.times.iter().zip(self.operations());
        let call = |(times, operation): (&Times, &Operation<M::Op, M::Ret>)| {
            let Times { node, began, ended, .. } = *times;
            let what = self.model.describe(&operation.op, operation.ret());
            let what = match self.model.part(&operation.op) {
                part if part.is_empty() => what,
                part => format!("{part}: {what}"),
            };
            let is_read = self.model.is_read(&operation.op, operation.ret());
            ClientCall { node, began, ended, what, is_read }
        };
        all.map(call).collect()
    }

    /// Returns the number of operations that have returned.
    pub fn completed(&self) -> usize {
        self.times.iter().filter(|times| times.ended.is_some()).count()
    }

    /// Converts the verdict on these operations to an outcome. The failure says where the
    /// conflicting operations are in the trace.
    pub fn outcome(&self, verdict: Verdict) -> Outcome {
        match verdict {
            Verdict::Linearizable => Ok(()),
            Verdict::NotLinearizable(mut violation) => {
                violation.name_clients(|operation| self.times[operation].node.to_string());
                let mut text = violation.to_string().trim_end().to_string();
                for &operation in std::iter::once(&violation.operation).chain(&violation.witnesses)
                {
                    let Times { node, began, ended, .. } = self.times[operation];
                    let cited = cite_conflicting(node, began, ended);
                    let _ = write!(text, "\n  in the trace: #{} is at {cited}", operation + 1);
                }
                let Times { ended, event, .. } = self.times[violation.operation];
                let nanos = ended.map_or(0, SimTime::as_nanos);
                Err(Failure { event, nanos, ..Failure::new(Unsafe::Linearizability, text) })
            }
            Verdict::Undecided(undecided) => Err(Failure::undecided(&undecided)),
        }
    }

    /// Describes the operation that has been open for the longest time, if that is seconds.
    pub(crate) fn stuck_in(&self, world: &World<Node>) -> Option<String> {
        let mut all = self.times.iter().zip(self.operations());
        let (times, operation) = all.find(|(times, _)| times.ended.is_none())?;
        let (node, began, op) = (times.node, times.began, &operation.op);
        (world.now().since(times.began) >= 10 * SHORT_WAIT)
            .then(|| format!("{} for {op:?}", cite_stuck(node, began)))
    }

    /// Returns the clients that are waiting for a reply.
    pub(crate) fn waiters(&self) -> Vec<Waiter> {
        let mut waiters = Vec::new();
        for (place, &Times { node, began, ended, .. }) in self.times.iter().enumerate() {
            // A client that has restarted doesn't wait for its earlier operation.
            if ended.is_some() || self.times[place + 1..].iter().any(|it| it.node == node) {
                continue;
            }
            let done = self.times.iter().filter(|it| it.node == node && it.ended.is_some()).count();
            let op = format!("{:?}", self.operations()[place].op);
            waiters.push(Waiter { node, began, op, done });
        }
        waiters
    }
}

impl<C: Testbed> Script<C> {
    /// Executes an operation at a client, and records it in a history. `start` sends the request,
    /// and `reply` returns the reply once there is one. Never returns if the client crashes before
    /// it gets the reply.
    pub(crate) async fn execute<M: Model<Op: Clone + Debug, Ret: Clone>>(
        &self,
        (client, number): (NodeId, u64),
        op: M::Op,
        history: impl Fn(&mut C) -> &mut ClientHistory<M>,
        start: impl Fn(&mut Node, &mut Cx<'_>, M::Op),
        reply: impl Fn(&Node) -> Option<M::Ret>,
    ) -> M::Ret {
        let now = self.now();
        let call = history(&mut self.cluster_mut()).begin(number, client, now, op.clone());
        let life = self.simulation().world().life(client);
        let start = |node: &mut Node, cx: &mut Cx<'_>| start(node, cx, op.clone());
        self.cluster_mut().simulation_mut().request(client, &op, &start);
        loop {
            let reply = {
                let simulation = self.simulation();
                let world = simulation.world();
                let node = world.node(client).filter(|_| world.life(client) == life);
                node.and_then(&reply)
            };
            if let Some(reply) = reply {
                self.end_call(now, history, call, reply.clone()).await;
                return reply;
            }
            self.until_done(client).await;
        }
    }

    /// Records the reply to an operation.
    pub(crate) async fn end_call<M: Model>(
        &self,
        began: SimTime,
        history: impl Fn(&mut C) -> &mut ClientHistory<M>,
        call: (OperationId, usize),
        reply: M::Ret,
    ) {
        let (now, event) = (self.now(), self.simulation().world().events());
        history(&mut self.cluster_mut()).end(call, now, reply);
        history(&mut self.cluster_mut()).times[call.1].event = event;
        if now == began {
            self.sleep_ms(MIN_OPERATION_MS).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use linearizability::{Kv, KvOp, check};

    /// Records operations of two clients that overlap.
    fn history(operations: &[(KvOp, &str)]) -> ClientHistory<Kv> {
        let (mut history, node) = (ClientHistory::new(Kv), NodeId::new(0));
        let calls = (1..).zip(operations);
        let calls =
            calls.map(|(client, (op, _))| history.begin(client, node, SimTime::ZERO, op.clone()));
        let calls: Vec<_> = calls.collect();
        for (call, (_, reply)) in calls.into_iter().zip(operations) {
            history.end(call, SimTime::ZERO, (*reply).to_string());
        }
        history
    }

    #[test]
    fn only_reads_are_shown_as_reads() {
        let history = history(&[(KvOp::get("x"), ""), (KvOp::put("x: get", ": get"), "")]);
        let calls: Vec<bool> = history.client_calls().iter().map(|call| call.is_read).collect();
        assert_eq!(calls, [true, false]);
    }

    #[test]
    fn an_undecided_history_breaks_another_property_than_a_wrong_one() {
        let history = history(&[(KvOp::append("x", "1"), ""), (KvOp::get("x"), "11")]);
        let property = |limit| {
            let verdict = check(&Kv, history.operations(), limit).verdict;
            history.outcome(verdict).unwrap_err().property
        };
        assert_eq!(
            [property(1), property(1_000)],
            ["linearizability undecided", "linearizability"]
        );
    }
}
