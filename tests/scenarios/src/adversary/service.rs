//! What the adversary needs to know about a lab: its nodes, its operations and its invariants.

#[cfg(any(feature = "lab3", feature = "lab4b"))]
pub(crate) mod kv;
#[cfg(feature = "lab4a")]
pub(crate) mod master;
#[cfg(feature = "moves")]
pub(crate) mod moves;
#[cfg(any(feature = "rsm", feature = "moves"))]
pub(crate) mod replicas;
#[cfg(feature = "lab4b")]
pub(crate) mod shards;

use super::load::{Dimension, Load, Request};
use harness::Outcome;
use harness::script::Script;
use kvsrv::Pending;
use labrpc::{NodeId, Rng};
use std::rc::Rc;

/// The second run of a seed is stretched, and then one in this many.
const STRETCH_EVERY: u64 = 40;

/// A lab, as the adversary tests it.
pub(crate) struct Subject<C> {
    /// The number of runs for each seed. They take up to about a third of the lab's CPU time.
    pub(super) runs: u64,
    /// Each run has one of these limits.
    pub(super) max_raft_states: &'static [Option<usize>],
    /// Each seed stretches one of these.
    pub(super) dimensions: &'static [Dimension],
    pub(super) boot: Boot<C>,
}

type Boot<C> = fn(&Script<C>, &Rc<Load>) -> Rc<dyn Service>;

impl<C> Subject<C> {
    /// Draws the loads of a seed's runs. Consecutive seeds stretch each dimension in turn.
    pub(super) fn loads(self, seed: u64) -> Vec<Load> {
        // The order rotates, because Go's schedules also depend on a remainder of the seed.
        let count = self.dimensions.len() as u64;
        let stretch = self.dimensions[((seed % count + seed / count % count) % count) as usize];
        let mut seeds = Rng::stream(seed, [12, 2, 0]);
        let mut loads = Vec::new();
        for run in 0..self.runs {
            let mut load = Load::draw(seeds.next_u64(), self.max_raft_states);
            if run % STRETCH_EVERY == 1 {
                load.stretch = Some(stretch);
                // A snapshot of hundreds of keys after each entry would take long.
                load.max_raft_state = load.max_raft_state.and(Some(4_000));
            }
            loads.push(load);
        }
        loads
    }
}

impl<C> Clone for Subject<C> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<C> Copy for Subject<C> {}

/// The cluster of one run.
pub(super) trait Service {
    fn layout(&self) -> Layout;

    /// Adds a client.
    fn client(&self) -> Caller;

    /// Adds a caller that moves shards, if the service has shards.
    fn operator(&self) -> Option<Caller> {
        None
    }

    /// Returns whether operations have keys, so that each write can be read back.
    fn has_keys(&self) -> bool {
        true
    }

    /// Prepares the service for its first client.
    fn start(&self) -> Pending<'static, Outcome> {
        Box::pin(async { Ok(()) })
    }

    /// Checks the chapter's invariants, when all operations have ended.
    fn check(&self) -> Pending<'static, Outcome> {
        Box::pin(async { Ok(()) })
    }
}

pub(super) struct Layout {
    /// The names and the servers of the Rafts that get faults.
    pub groups: Vec<(String, Vec<NodeId>)>,
    /// The same for the servers that keep the configurations of a sharded store.
    pub configurations: Option<(String, Vec<NodeId>)>,
    /// Whether operators carry the shards. Otherwise the groups do.
    pub has_controllers: bool,
    /// Whether the chapter lets the network duplicate the messages of clerks.
    pub duplicates: bool,
}

impl Layout {
    pub(crate) fn has_shards(&self) -> bool {
        self.configurations.is_some()
    }

    /// Returns the servers of all groups.
    pub(crate) fn servers(&self) -> Vec<NodeId> {
        self.groups.iter().flat_map(|(_, servers)| servers).copied().collect()
    }

    /// Returns the servers of the group that a node belongs to.
    pub(crate) fn group_of(&self, node: NodeId) -> Option<&[NodeId]> {
        self.groups.iter().map(|(_, servers)| &servers[..]).find(|it| it.contains(&node))
    }

    /// Returns the layout of a service without shards.
    fn single(servers: Vec<NodeId>, duplicates: bool) -> Self {
        let groups = vec![("servers".to_string(), servers)];
        Self { groups, configurations: None, has_controllers: false, duplicates }
    }
}

/// A client or an operator.
pub(super) struct Caller {
    pub role: &'static str,
    pub id: NodeId,
    pub call: Box<dyn Fn(Request) -> Call>,
}

impl Caller {
    pub(crate) fn name(&self) -> String {
        format!("{} {}", self.role, self.id)
    }
}

/// An operation that hasn't begun.
pub(super) struct Call {
    /// What the caller does, such as `gets "x"`.
    pub text: String,
    /// Executes the operation, and says how it has ended, such as `reads "1"`.
    pub end: Pending<'static, Outcome<String>>,
}
