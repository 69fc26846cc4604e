//! Looks for an order that passes through the states which the servers have had.
//!
//! The plain search can learn only at the last read that two early pushes had the other order. This
//! one learns it at the next sighting. It takes only steps that the model allows, so wrong
//! sightings can keep it from finding an order, but can't make it find a wrong one.

use super::{Node, Search, Seen, share_a_key};
use crate::model::sightings::Sighting;
use std::collections::BTreeMap;

/// How many operations it tries.
const MAX_TRIES: usize = 30_000;

/// The nodes on their way to one sighting, by their distance from it, and then by their age.
type Stage = BTreeMap<(usize, usize), Node>;

struct Guided<'a> {
    search: &'a Search<'a>,
    sightings: &'a [Sighting],
    /// The last one comes after all sightings.
    stages: Vec<Stage>,
    seen: Vec<Seen>,
    nodes: usize,
    tries: usize,
    is_found: bool,
}

/// Returns whether it has found an order.
pub(super) fn finds_order(search: &Search<'_>, start: Node, sightings: &[Sighting]) -> bool {
    let count = sightings.len() + 1;
    let mut guided = Guided {
        search,
        sightings,
        stages: vec![Stage::new(); count],
        seen: vec![Seen::default(); count],
        nodes: 0,
        tries: 0,
        is_found: false,
    };
    guided.add(0, start);
    // A sighting doesn't show everything, so the mistake may be some stages back. The stage with
    // the fewest turns comes next, and turns count more with the distance from the furthest one.
    let mut turns = vec![0; count];
    while !guided.is_found && guided.tries < MAX_TRIES {
        let waiting = (0..count).rev().filter(|it| !guided.stages[*it].is_empty());
        let next = waiting.zip(1..).min_by_key(|(stage, rank)| (turns[*stage] + 1) * rank * rank);
        let Some((stage, _)) = next else { break };
        turns[stage] += 1;
        let (_, node) = guided.stages[stage].pop_first().expect("it isn't empty");
        guided.extend(stage, node);
    }
    guided.is_found
}

impl Guided<'_> {
    /// Estimates how many operations a node lacks to reach a sighting.
    fn distance(&self, stage: usize, node: &Node) -> usize {
        let answered = &self.search.answered;
        let Some(sighting) = self.sightings.get(stage) else { return answered.len() - node.depth };
        let due = answered.partition_point(|it| it.op.answered < Some(sighting.at));
        let writes: usize = node.state.differences(sighting).iter().map(|it| it.1).sum();
        writes + (0..due).filter(|it| !node.done.has(*it)).count()
    }

    fn add(&mut self, mut stage: usize, node: Node) {
        self.is_found |= node.depth == self.search.answered.len();
        while !self.is_found && self.seen[stage].insert(&node) {
            let distance = self.distance(stage, &node);
            if distance > 0 {
                self.nodes += 1;
                self.stages[stage].insert((2 * distance + node.run, self.nodes), node);
                return;
            }
            stage += 1;
        }
    }

    /// Adds the nodes that have all reads that fit, and one further operation.
    fn extend(&mut self, stage: usize, mut node: Node) {
        let (search, sighting) = (self.search, self.sightings.get(stage));
        let is_sent = |sent| sighting.is_none_or(|it| sent <= it.at);
        let depth = node.depth;
        let next = loop {
            let mut next = search.next(&node);
            next.retain(|number| is_sent(search.answered[*number].op.sent));
            match search.with_read(&node, &next, &mut self.tries) {
                Some(longer) => node = longer,
                None => break next,
            }
        };
        if node.depth == search.answered.len() || self.distance(stage, &node) == 0 {
            return self.add(stage, node);
        }
        if node.depth > depth && !self.seen[stage].insert(&node) {
            return;
        }
        for &number in &next {
            self.tries += 1;
            for longer in search.with_answered(&node, number) {
                self.add(stage, longer);
            }
        }
        let differences = sighting.map_or_default(|it| node.state.differences(it));
        let keys: Vec<_> = differences.into_iter().map(|(key, _)| key.clone()).collect();
        let mut free = search.free(&node);
        free.retain(|number| is_sent(search.open[*number].op.sent));
        for &number in &free {
            if share_a_key(search.open[number].keys.as_ref(), Some(&keys))
                || search.matters(number, &free, &next)
            {
                self.tries += 1;
                for longer in search.with_open(&node, number) {
                    self.add(stage, longer);
                }
            }
        }
    }
}
