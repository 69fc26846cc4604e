//! Looks which features are active.

use super::Cluster;
use crate::features::{Feature, Pairs};
use crate::history::Request;
use kvraft_engine::slots::slot_of_database;
use kvraft_store::Store;
use labrpc::{Instant, NodeId, SimTime};
use std::collections::BTreeSet;
use std::time::Duration;

/// The least time between two looks.
const INTERVAL: Duration = Duration::from_millis(2);

/// No snapshot is saved faster.
const SAVE_TIME: Duration = Duration::from_millis(10);

pub(crate) struct Samples {
    pub pairs: Pairs,
    next_at: SimTime,
}

impl Default for Samples {
    fn default() -> Self {
        Self { pairs: Pairs::default(), next_at: SimTime::ZERO }
    }
}

impl Cluster<'_> {
    pub(super) fn maybe_sample(&mut self) {
        if self.world.now() < self.samples.next_at {
            return;
        }
        self.samples.next_at = self.world.now() + INTERVAL;
        let mut active = BTreeSet::new();
        for client in &self.clients {
            let Some((server, request)) = client.unanswered() else { continue };
            active.extend(self.features_of_command(request));
            if self.world.node(server).is_some_and(|it| !it.store().serves(client.database)) {
                active.insert(Feature::OtherGroup);
            }
        }
        for id in self.world.ids() {
            active.extend(self.features_of_server(id));
        }
        self.samples.pairs.on_active(&active);
    }

    fn features_of_command(&self, request: &Request) -> impl Iterator<Item = Feature> + use<> {
        let has = |name: &[u8]| request.words.iter().any(|word| **word == *name);
        let large = self.case.limits.sizes().effects;
        active([
            (Feature::LargeCommand, request.words.iter().any(|word| word.len() > large)),
            (Feature::BlockingPop, request.timeout().is_some()),
            (Feature::Publish, has(b"PUBLISH")),
            (Feature::Watch, has(b"WATCH")),
            (Feature::Once, has(b"ONCE")),
            (Feature::Expiry, has(b"PEXPIRE") || has(b"PX")),
        ])
    }

    fn features_of_server(&self, id: NodeId) -> Vec<Feature> {
        let world = &self.world;
        let Some(node) = world.node(id) else { return vec![Feature::Crash] };
        let now = Instant::ZERO + world.now().since(SimTime::ZERO);
        let is_saving = node.replica().save_began().is_some_and(|at| now < at + SAVE_TIME);
        let max_data = self.case.limits.max_data.unwrap_or(usize::MAX);
        active([
            (Feature::SlowScript, node.runs_script()),
            (Feature::Snapshot, is_saving || node.replica().is_loading()),
            (Feature::Move, self.case.databases.iter().any(|it| has_to_move(node.store(), *it))),
            (Feature::FullStore, node.store().data_size() >= max_data),
            (Feature::FullDisk, !node.has_room()),
            (Feature::HangingDisk, self.hanging == Some(id) && world.is_syncing(id)),
            (Feature::Pause, world.is_paused(id)),
            (Feature::Partition, world.ids().any(|to| world.links().is_cut(id, to))),
        ])
        .collect()
    }
}

/// Returns whether the plan wants a database at this group and it isn't here, or the reverse.
fn has_to_move(store: &Store, database: u8) -> bool {
    let Some(group) = store.membership() else { return false };
    let is_wanted = *group.plan().wishes.get(slot_of_database(database)) == group.me();
    store.is_whole(database) && store.serves(database) != is_wanted
}

fn active<const N: usize>(all: [(Feature, bool); N]) -> impl Iterator<Item = Feature> {
    all.into_iter().filter_map(|(feature, is_active)| is_active.then_some(feature))
}
