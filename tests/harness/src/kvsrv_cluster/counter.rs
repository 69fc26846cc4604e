//! The state machine with which a replicated state machine is tested, and the checks of its results.

use super::KvsrvLab;
use crate::panics::throw;
use crate::property::{NoProgress, Unsafe};
use crate::{Failure, Outcome, ensure, fail};
use kvsrv::{Rpc, StateMachine, Submitted};
use labrpc::NodeId;
use litemap::LiteMap;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The id of the first increment. With small ids, log entries would be too short to need a snapshot.
const FIRST_ID: u64 = 1_000_001;

/// Raises a [`Counter`] by one. Each has an id of its own, and is submitted once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Increment(pub u64);

/// The result of an [`Increment`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counted {
    /// The increment.
    pub by: Increment,
    /// The new value of the counter.
    pub value: u64,
}

/// A counter that remembers its increments.
#[derive(Clone, Debug, Default)]
pub struct Counter(Vec<Increment>);

impl StateMachine for Counter {
    type Op = Increment;
    type Reply = Counted;

    fn apply(&mut self, by: Increment) -> Counted {
        if self.0.contains(&by) {
            let facts = format!("{by:?} was submitted once, but a server applies it again");
            throw(Failure::new(Unsafe::ExactlyOnce, facts));
        }
        self.0.push(by);
        Counted { by, value: self.0.len() as u64 }
    }

    fn snapshot(&self) -> Vec<u8> {
        labgob::encode(&self.0)
    }

    fn restore(&mut self, snapshot: &[u8]) {
        self.0 = labgob::decode(snapshot).expect("`restore` gets what `snapshot` has returned");
    }
}

/// The increments of a run.
#[derive(Default)]
pub(crate) struct Increments {
    pub submitted: u64,
    /// The increments that have succeeded, by the value that they returned. Each has the position
    /// of its call.
    counted: LiteMap<u64, (Increment, usize)>,
}

impl Increments {
    fn highest(&self) -> u64 {
        self.counted.last().map_or(0, |(value, _)| *value)
    }
}

/// A client that submits increments to the servers of a [`Counter`].
pub struct Submitter {
    id: NodeId,
    lab: KvsrvLab,
    rpc: Rpc<Increment, Submitted<Counted>>,
    /// The position of the server that [`increment`](Self::increment) tries first.
    leader: usize,
}

impl Submitter {
    /// Submits a new increment at a server. Returns the new value of the counter, or `None` if there is no result within
    /// `timeout_ms`. Fails if the result isn't linearizable.
    pub async fn submit(&self, server: NodeId, timeout_ms: u64) -> Outcome<Option<Submitted<u64>>> {
        let (mine, highest) = {
            let increments = &mut self.lab.cluster_mut().increments;
            increments.submitted += 1;
            (Increment(FIRST_ID + increments.submitted - 1), increments.highest())
        };
        let call = self.lab.cluster_mut().begin_other(self.id, format!("{mine:?}"), false);
        let result = self.rpc.call(server, mine, Duration::from_millis(timeout_ms)).await;
        let reply = match &result {
            Some(Ok(counted)) => counted.value.to_string(),
            Some(Err(refusal)) => format!("{refusal:?}"),
            None => "timeout".to_string(),
        };
        let mut cluster = self.lab.cluster_mut();
        cluster.end_other(call, &reply);
        if let Some(Ok(Counted { by, value })) = result {
            ensure!(
                by == mine,
                Unsafe::OwnResult,
                "{server} answers {mine:?} with the result of {by:?}"
            );
            if value <= highest {
                let earlier = cluster.increments.counted.get(&highest);
                let cited = earlier.map_or_default(|it| cluster.cite_others(call, it.1));
                fail!(
                    Unsafe::Linearizability,
                    "{mine:?} returned {value}, but the counter was {highest} before it was \
                     submitted{cited}"
                );
            }
            if let Some((other, earlier)) = cluster.increments.counted.insert(value, (mine, call)) {
                let cited = cluster.cite_others(call, earlier);
                fail!(
                    Unsafe::Linearizability,
                    "both {other:?} and {mine:?} returned {value}{cited}"
                );
            }
        }
        Ok(result.map(|result| result.map(|counted| counted.value)))
    }

    /// Submits increments at one server after the other, until one succeeds. Returns the new value of the counter.
    pub async fn increment(&mut self) -> Outcome<u64> {
        let servers = self.lab.servers();
        loop {
            if let Some(Ok(value)) = self.submit(servers[self.leader], 500).await? {
                return Ok(value);
            }
            self.leader = (self.leader + 1) % servers.len();
            if self.leader == 0 {
                self.lab.sleep_ms(50).await;
            }
        }
    }
}

impl KvsrvLab {
    /// Adds a client that is connected to all servers.
    pub fn submitter(&self) -> Submitter {
        let (id, driver) = self.add_port();
        Submitter { id, lab: self.clone(), rpc: Rpc::new(driver), leader: 0 }
    }

    /// Waits until these servers have applied all increments that have succeeded, and returns the highest value. Fails if that
    /// takes five seconds, or if a server has applied them in another order.
    pub async fn check_counters(&self, servers: &[NodeId]) -> Outcome<u64> {
        let highest = self.cluster().increments.highest();
        for &server in servers {
            let mut counter = Counter::default();
            let has_all = || {
                counter.restore(&self.state(server));
                counter.0.len() as u64 >= highest
            };
            let is_there = self.poll(10, 5_000, has_all).await;
            let value = counter.0.len();
            ensure!(
                is_there,
                NoProgress::Progress,
                "{server}'s counter stays at {value}, below {highest}"
            );
            let counted = &self.cluster().increments.counted;
            for (&value, (by, _)) in counted.iter().take_while(|(value, _)| **value <= highest) {
                let applied = counter.0[value as usize - 1];
                ensure!(
                    applied == *by,
                    Unsafe::ReplicasAgree,
                    "{by:?} returned {value}, but {server} has applied {applied:?} in that place"
                );
            }
        }
        Ok(highest)
    }
}
