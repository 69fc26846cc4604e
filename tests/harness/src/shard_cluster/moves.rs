//! Follows the configurations and the shards of all groups, to explain a move that is stuck.

use crate::Failure;
use crate::internal::add_note;
use crate::node::{GroupStatus, Node};
use crate::run::Report;
use labrpc::{Event, NodeId, Record, SimTime, World};
use shardkv::Phase;
use shardmaster::{ConfigNum, Gid};
use std::cmp::Reverse;
use std::fmt::Write;
use std::time::Duration;

/// A move that has taken this long counts as stuck.
const LONG: Duration = Duration::from_secs(3);

/// The note in a trace that gives a group's configuration and shards. The viewer reads its text.
const SHARDS_NOTE: &str = "shards";

/// The note at the beginning of a move that is stuck. The viewer opens there.
pub(crate) const STUCK_NOTE: &str = "stuck from here";

const VERBS: [(Phase, &str); 4] = [
    (Phase::Serving, "serves"),
    (Phase::Awaited, "awaits"),
    (Phase::Leaving, "hands over"),
    (Phase::Parked, "keeps"),
];

/// The state of a group from the step in which its first server reached it.
struct Change {
    event: u64,
    at: SimTime,
    node: NodeId,
    status: GroupStatus<'static>,
}

impl Change {
    fn note(&self, what: &str, detail: String) -> Record {
        let event = Event::Note { what: what.into(), detail };
        Record { number: self.event, at: self.at, node: Some(self.node), event }
    }

    /// Returns a text such as `#7, serves s0 s1, awaits s5`.
    fn text(&self) -> String {
        let mut text = self.status.config.num.to_string();
        for (phase, verb) in VERBS {
            if let Some(shards) = self.shards(phase) {
                let _ = write!(text, ", {verb}{shards}");
            }
        }
        text
    }

    /// Lists the shards in a phase, each after a space.
    fn shards(&self, phase: Phase) -> Option<String> {
        let mut text = String::new();
        for shard in self.status.all(phase) {
            let _ = write!(text, " {shard}");
        }
        (!text.is_empty()).then_some(text)
    }
}

/// The changes of all groups, in order.
#[derive(Default)]
pub(crate) struct Moves {
    changes: Vec<Change>,
    /// The first thing that the groups have shown, and that the reference never does.
    pub first_finding: Option<Failure>,
}

impl Moves {
    /// Notes the status of the server that has just made a step.
    pub(crate) fn record(&mut self, world: &World<Node>, node: NodeId, status: GroupStatus<'_>) {
        let is_news = self.latest(status.gid).is_none_or(|Change { status: old, .. }| {
            let differs = old.config.num != status.config.num || old.phases != status.phases;
            status.applied > old.applied && differs
        });
        if is_news {
            let status = status.into_owned();
            self.changes.push(Change { event: world.events(), at: world.now(), node, status });
        }
    }

    fn latest(&self, gid: Gid) -> Option<&Change> {
        self.changes.iter().rfind(|it| it.status.gid == gid)
    }

    /// Returns when a group has reached a configuration.
    fn first(&self, gid: Gid, num: ConfigNum) -> Option<&Change> {
        self.changes.iter().find(|it| it.status.gid == gid && it.status.config.num == num)
    }

    /// Adds the changes to the trace of a run. After a timeout, also says what each group awaits.
    pub(crate) fn add_to(&self, report: &mut Report, gids: &[Gid], now: SimTime) {
        for change in &self.changes {
            add_note(&mut report.trace, change.note(SHARDS_NOTE, change.text()));
        }
        let Err(failure) = &mut report.outcome else { return };
        if let Some(Failure { facts, event, nanos, .. }) = &self.first_finding {
            let seconds = *nanos as f64 / 1e9;
            let _ = write!(
                failure.facts,
                "\npossible cause, by `group_status` at {seconds:.3} s (event {event}): {facts}"
            );
        }
        if !failure.is_timeout() {
            return;
        }
        if self.changes.is_empty() {
            failure.facts += "\nTo see which group waits for which shard, implement \
                              `LabServer::group_status`, and run without --graded";
        } else if let Some(start) = self.explain(failure, gids, now) {
            (failure.event, failure.nanos) = (start.event, start.at.as_nanos());
            add_note(&mut report.trace, start.note(STUCK_NOTE, start.text()));
        }
    }

    /// Says where each group is. Returns when the oldest configuration with a stuck move had
    /// reached all groups that are stuck in it.
    fn explain(&self, failure: &mut Failure, gids: &[Gid], now: SimTime) -> Option<&Change> {
        let (mut stuck, mut others) = (String::new(), String::new());
        let mut oldest: Option<&Change> = None;
        for &gid in gids {
            let Some(latest) = self.latest(gid) else { continue };
            let num = latest.status.config.num;
            let start = self.first(gid, num)?;
            if latest.status.is_settled() || now.since(start.at) < LONG {
                let _ = write!(others, "{gid} is in {num}; ");
                continue;
            }
            let _ = write!(stuck, "{gid} is in {num}");
            for (phase, verb) in
                [(Phase::Awaited, "awaited"), (Phase::Leaving, "waited to hand over")]
            {
                if let Some(shards) = latest.shards(phase) {
                    let _ = write!(stuck, " and has {verb}{shards}");
                }
            }
            let _ = write!(stuck, " since {:.3} s; ", start.at.since(SimTime::ZERO).as_secs_f64());
            let rank = |it: &Change| (it.status.config.num, Reverse(it.event));
            if oldest.is_none_or(|it| rank(start) < rank(it)) {
                oldest = Some(start);
            }
        }
        let groups = stuck + &others;
        let (groups, facts) = (groups.trim_end_matches("; "), &failure.facts);
        failure.facts = match oldest {
            Some(_) => format!("{groups}\n{facts}"),
            None => format!("{facts}\n{groups}"),
        };
        oldest
    }
}
