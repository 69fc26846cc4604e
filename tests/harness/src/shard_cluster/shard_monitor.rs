//! Checks the groups of a sharded store against each other, after every step of their servers.
//!
//! The state of a group is that of the server that has applied the most log entries. The other
//! servers will apply the same entries, so they can't contradict this state.
//!
//! `GroupStatus` can't express all safe designs. For example, a shard may travel in parts or through
//! a third group, and its old owner may forward requests. So only the reference fails for what this
//! monitor finds. For any other solution, the first finding is added to a later failure.

use super::moves::Moves;
use crate::node::{GroupStatus, Node};
use crate::property::{Rule, Unsafe};
use crate::simulation::{EventCounts, StepObserver};
use crate::{Outcome, ensure};
use labrpc::{Fingerprint, NodeId, World};
use litemap::LiteMap;
use shardkv::Phase;
use shardmaster::{Config, Gid, Shard};
use std::cell::RefCell;
use std::rc::Rc;

/// Checks all groups of a store.
#[derive(Default)]
pub(super) struct ShardMonitor {
    is_of_reference: bool,
    groups: LiteMap<Gid, Group>,
    /// All configurations that any group has reached.
    configs: LiteMap<u64, Config>,
    /// The group that serves each shard.
    serving: LiteMap<Shard, Gid>,
    /// The groups that have the contents of each shard: the one that serves it, earlier ones that
    /// have not deleted it yet, or both.
    holders: LiteMap<Shard, LiteMap<Gid, ()>>,
    /// The group that received each shard last, and the number of restarts of its servers until
    /// then.
    received: LiteMap<Shard, (Gid, u32)>,
    events: EventCounts,
    pub moves: Rc<RefCell<Moves>>,
}

type Phases = LiteMap<Shard, Phase>;

/// The state of a group, according to its most advanced server.
#[derive(Default)]
struct Group {
    applied: u64,
    config: u64,
    phases: Phases,
    /// For each log index, a digest of the group's state after this entry. The digests of all
    /// servers of the group must agree.
    digests: LiteMap<u64, u64>,
    /// For each server, its number of restarts and its last applied index, as of the latest check.
    checked: LiteMap<NodeId, (u32, u64)>,
}

impl StepObserver for ShardMonitor {
    fn after(&mut self, world: &World<Node>, id: NodeId) -> Outcome {
        let Some(status) = world.node(id).and_then(Node::group_status) else { return Ok(()) };
        let outcome = self.check(id, world.life(id), &status);
        let mut moves = self.moves.borrow_mut();
        moves.record(world, id, status);
        if self.is_of_reference {
            return outcome;
        }
        if let Err(finding) = outcome {
            moves.first_finding.get_or_insert_with(|| finding.or_at(world));
        }
        Ok(())
    }

    fn event_counts(&self) -> EventCounts {
        self.events.clone()
    }
}

impl ShardMonitor {
    pub(crate) fn new(is_of_reference: bool) -> Self {
        Self { is_of_reference, ..Self::default() }
    }

    fn check(&mut self, id: NodeId, life: u32, now: &GroupStatus<'_>) -> Outcome {
        let gid = now.gid;
        let group = self.groups.entry(gid).or_default();
        if group.checked.insert(id, (life, now.applied)) == Some((life, now.applied)) {
            return Ok(());
        }
        let num = now.config.num.get();
        let known = self.configs.entry(num).or_insert_with(|| now.config.clone().into_owned());
        ensure!(
            *known == *now.config,
            Unsafe::ConfigurationsAgree,
            "{id} of {gid} has the configuration {:?}, but another server's configuration with \
             this number is {known:?}",
            now.config
        );
        let digest = digest(now);
        let other = *group.digests.entry(now.applied).or_insert(digest);
        ensure!(
            other == digest,
            Unsafe::ReplicasAgree,
            "two servers of {gid} have applied {} entries, but have different configurations or \
             shards; one of them, {id}, is in configuration {num} and has the shards {:?}",
            now.applied,
            now.phases
        );
        if now.applied <= group.applied {
            return Ok(());
        }
        let entries = now.applied - group.applied;
        ensure!(
            num >= group.config && num - group.config <= entries,
            Rule::ConfigurationsOneByOne,
            "{gid} went from configuration {} to {num} with {entries} log entries; each \
             configuration needs an entry of its own",
            group.config
        );
        let before = std::mem::take(&mut group.phases);
        let has_new_config = std::mem::replace(&mut group.config, num) < num;
        group.applied = now.applied;
        for &(shard, phase) in &now.phases {
            group.phases.insert(shard, phase);
        }
        self.count_events(gid, &before, has_new_config);
        self.check_holders(gid, &before, now)?;
        self.check_serving(gid, &before, now)
    }

    /// Checks that a group deletes the shards that it has sent to others, but never the last copy.
    fn check_holders(&mut self, gid: Gid, before: &Phases, now: &GroupStatus<'_>) -> Outcome {
        let phases = &self.groups[&gid].phases;
        let has = |shard: &Shard| phases.get(shard).is_some_and(|it| *it != Phase::Awaited);
        for shard in &now.keys {
            ensure!(
                has(shard),
                Rule::DeletesMovedShards,
                "{gid} stores keys of {shard}, which it has not received yet or should have \
                 deleted. A group begins the next configuration only after it has deleted the \
                 shards that it gives away (rule 1 of the chapter)"
            );
        }
        for shard in phases.keys().filter(|shard| has(shard)) {
            self.holders.entry(*shard).or_default().insert(gid, ());
        }
        for shard in before.keys().filter(|shard| !has(shard)) {
            let Some(holders) = self.holders.get_mut(shard) else { continue };
            holders.remove(&gid);
            ensure!(
                !holders.is_empty(),
                Unsafe::NoShardIsLost,
                "{gid} deleted {shard} before another group had committed it"
            );
            if let Some((receiver, restarts)) = self.received.get(shard)
                && self.groups.get(receiver).is_some_and(|it| it.restarts() > *restarts)
            {
                *self.events.entry("deleted after the new owner crashed").or_default() += 1;
            }
        }
        Ok(())
    }

    /// Checks that no other group serves the shards that this group serves, and that the
    /// configuration assigns them to this group.
    fn check_serving(&mut self, gid: Gid, before: &Phases, now: &GroupStatus<'_>) -> Outcome {
        let phases = &self.groups[&gid].phases;
        for shard in before.keys().filter(|shard| phases.get(shard) != Some(&Phase::Serving)) {
            if self.serving.get(shard) == Some(&gid) {
                self.serving.remove(shard);
            }
        }
        for (shard, _) in phases.iter().filter(|(_, phase)| **phase == Phase::Serving) {
            let (other, num) = (*self.serving.entry(*shard).or_insert(gid), now.config.num);
            ensure!(
                other == gid,
                Unsafe::OneGroupPerShard,
                "{gid} serves {shard} in configuration {num}, but {other} still serves it too"
            );
            ensure!(
                now.config.owner(*shard) == Some(gid),
                Unsafe::ServesOnlyItsOwnShards,
                "{gid} serves {shard}, which is not assigned to it in {:?}",
                now.config
            );
        }
        Ok(())
    }

    /// Counts the rare events that occurred between the phases `before` and the group's current
    /// phases.
    fn count_events(&mut self, gid: Gid, before: &Phases, has_new_config: bool) {
        let group = &self.groups[&gid];
        let has = |phase: Phase| group.phases.values().any(|it| *it == phase);
        for (shard, phase) in &group.phases {
            let event = match (before.get(shard), phase) {
                (Some(Phase::Awaited), Phase::Serving) => {
                    self.received.insert(*shard, (gid, group.restarts()));
                    if !has(Phase::Awaited) {
                        continue;
                    }
                    "served a shard while waiting for others"
                }
                (Some(Phase::Serving), Phase::Parked) => "parked a shard",
                (Some(Phase::Parked), Phase::Serving) => "served a parked shard again",
                (Some(Phase::Parked), Phase::Leaving) => "sent a parked shard",
                (None, Phase::Serving) => "first owner of a shard",
                _ => continue,
            };
            *self.events.entry(event).or_default() += 1;
        }
        if has_new_config && has(Phase::Awaited) && has(Phase::Leaving) {
            *self.events.entry("sends and receives shards at once").or_default() += 1;
        }
    }
}

impl Group {
    /// Returns the total number of restarts of the group's servers.
    fn restarts(&self) -> u32 {
        self.checked.values().map(|(life, _)| life).sum()
    }
}

fn digest(now: &GroupStatus<'_>) -> u64 {
    let mut print = Fingerprint::default();
    print.word(now.config.num.get());
    for (shard, phase) in &now.phases {
        print.word(u64::from(shard.get()));
        print.word(*phase as u64);
    }
    print.value()
}

#[cfg(test)]
mod tests {
    use super::*;
    use kvraft::rsm::Service;
    use shardmaster::{Master, Op};
    use std::borrow::Cow;

    const ONE: Gid = Gid::new(100);
    const OTHER: Gid = Gid::new(101);
    const SHARD: Shard = Shard::new(0);

    /// A made-up state of a server: its group, its last applied index, the number of its configuration, and the phase
    /// of the shard.
    type State = (Gid, u64, usize, Option<Phase>);

    /// The states up to the point where `ONE` has to send the shard to `OTHER`.
    const BEFORE_MOVE: [State; 5] = [
        (ONE, 1, 1, Some(Phase::Serving)),
        (ONE, 2, 2, Some(Phase::Serving)),
        (OTHER, 2, 2, None),
        (ONE, 3, 3, Some(Phase::Leaving)),
        (OTHER, 3, 3, Some(Phase::Awaited)),
    ];

    /// Reports states to a monitor.
    struct Reporter {
        monitor: ShardMonitor,
        /// The configurations of a store with one shard. The shard has no group at first, then belongs
        /// to `ONE`, and then to `OTHER`.
        configs: Vec<Config>,
    }

    impl Reporter {
        /// Reports states that the monitor must accept.
        fn after(states: &[State]) -> Self {
            let mut master = Master::new(1);
            let servers = |gid: Gid| vec![NodeId::new(gid.get() as u16)];
            master.apply(&Op::Join { groups: [(ONE, servers(ONE))].into() });
            master.apply(&Op::Join { groups: [(OTHER, servers(OTHER))].into() });
            master.apply(&Op::Move { shard: SHARD, gid: OTHER });
            let configs = master.configs().to_vec();
            let mut reporter = Self { monitor: ShardMonitor::default(), configs };
            states.iter().try_for_each(|state| reporter.report(*state)).unwrap();
            reporter
        }

        fn report(&mut self, state: State) -> Outcome {
            self.report_of(0, state, state.3.is_some_and(|phase| phase != Phase::Awaited))
        }

        fn report_of(&mut self, server: u16, state: State, has_keys: bool) -> Outcome {
            let (gid, applied, num, phase) = state;
            let now = GroupStatus {
                gid,
                applied,
                config: Cow::Borrowed(&self.configs[num]),
                phases: phase.into_iter().map(|phase| (SHARD, phase)).collect(),
                keys: has_keys.then_some(SHARD).into_iter().collect(),
            };
            self.monitor.check(NodeId::new(server), 0, &now)
        }
    }

    fn property(outcome: Outcome) -> String {
        outcome.unwrap_err().property
    }

    #[test]
    fn a_shard_moves() {
        let mut reporter = Reporter::after(&BEFORE_MOVE);
        reporter.report((OTHER, 4, 3, Some(Phase::Serving))).unwrap();
        reporter.report((ONE, 4, 3, None)).unwrap();
    }

    #[test]
    fn a_server_that_is_behind_changes_nothing() {
        let mut reporter = Reporter::after(&BEFORE_MOVE);
        reporter.report_of(1, (ONE, 2, 2, Some(Phase::Serving)), true).unwrap();
        reporter.report((OTHER, 4, 3, Some(Phase::Serving))).unwrap();
    }

    #[test]
    fn two_groups_must_not_serve_the_same_shard() {
        let mut reporter = Reporter::after(&BEFORE_MOVE[..2]);
        let outcome = reporter.report((OTHER, 3, 3, Some(Phase::Serving)));
        assert_eq!(property(outcome), "one group per shard");
    }

    #[test]
    fn a_group_must_serve_only_its_own_shards() {
        let outcome = Reporter::after(&[]).report((OTHER, 1, 1, Some(Phase::Serving)));
        assert_eq!(property(outcome), "serves only its own shards");
    }

    #[test]
    fn a_shard_must_not_be_deleted_before_it_arrives() {
        let mut reporter = Reporter::after(&BEFORE_MOVE);
        assert_eq!(property(reporter.report((ONE, 4, 3, None))), "no shard is lost");
    }

    #[test]
    fn a_group_must_delete_shards_that_have_moved() {
        let mut reporter = Reporter::after(&BEFORE_MOVE);
        reporter.report((OTHER, 4, 3, Some(Phase::Serving))).unwrap();
        let outcome = reporter.report_of(0, (ONE, 4, 3, None), true);
        assert_eq!(property(outcome), "deletes moved shards");
    }

    #[test]
    fn a_group_must_not_skip_a_configuration() {
        let mut reporter = Reporter::after(&[(OTHER, 1, 1, None)]);
        assert_eq!(property(reporter.report((OTHER, 2, 3, None))), "configurations one by one");
    }

    #[test]
    fn a_group_must_not_return_to_an_earlier_configuration() {
        let mut reporter = Reporter::after(&[(OTHER, 2, 2, None)]);
        assert_eq!(property(reporter.report((OTHER, 3, 1, None))), "configurations one by one");
    }

    #[test]
    fn configurations_with_the_same_number_must_be_equal() {
        let mut reporter = Reporter::after(&[(ONE, 1, 1, Some(Phase::Serving))]);
        reporter.configs[1].groups.clear();
        assert_eq!(property(reporter.report((OTHER, 1, 1, None))), "configurations agree");
    }

    #[test]
    fn servers_of_a_group_must_agree() {
        let mut reporter = Reporter::after(&[(ONE, 1, 1, Some(Phase::Serving))]);
        let outcome = reporter.report_of(1, (ONE, 1, 1, None), false);
        assert_eq!(property(outcome), "replicas agree");
    }
}
