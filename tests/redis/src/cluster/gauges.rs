//! Records what clients can't see, and the oracle needs for limits: who leads, and how much data
//! the servers have.

use super::server::Node;
use labrpc::{NodeId, SimTime, World};
use std::collections::BTreeMap;
use std::ops::Range;

#[derive(Default)]
pub struct Gauges {
    /// From when to when each server has led, with any pauses between.
    reigns: BTreeMap<NodeId, Range<SimTime>>,
    /// The size of the data at the fullest server, after each change.
    sizes: Vec<(SimTime, usize)>,
}

impl Gauges {
    pub(super) fn read(&mut self, world: &World<Node>, group_size: usize) {
        let now = world.now();
        let mut size = 0;
        for id in world.ids() {
            let Some(node) = world.node(id) else { continue };
            size = size.max(node.store().data_size());
            let me = NodeId::new((id.index() % group_size) as u16);
            if node.replica().leader(me) == Some(me) {
                self.reigns.entry(id).or_insert(now..now).end = now;
            }
        }
        if self.sizes.last().is_none_or(|(_, last)| *last != size) {
            self.sizes.push((now, size));
        }
    }

    /// Iterates over the servers that may have led a group between two times.
    pub fn leaders(&self, from: SimTime, to: SimTime) -> impl Iterator<Item = NodeId> {
        let reigns = self.reigns.iter().filter(move |(_, it)| it.start <= to && from <= it.end);
        reigns.map(|(id, _)| *id)
    }

    /// Returns the most data that a server has had between two times.
    pub fn peak(&self, from: SimTime, to: SimTime) -> usize {
        let first = self.sizes.partition_point(|(at, _)| *at < from).saturating_sub(1);
        let during = self.sizes[first..].iter().take_while(|(at, _)| *at <= to);
        during.map(|(_, size)| *size).max().unwrap_or(0)
    }
}
