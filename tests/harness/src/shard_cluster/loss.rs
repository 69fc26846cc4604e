//! Tells a value that is lost from one that is only late, without knowing any format.
//!
//! A group that waits for a deleted shard looks like a slow one. So a run that has failed without
//! violating safety goes on:
//!
//! 1. All faults end, and all nodes restart. The groups get a limit at which they compact their logs
//!    after each entry, so that old entries no longer have the value.
//! 2. New clients read the keys that have been written. A key without a reply is suspect.
//! 3. A *twin* of the run is made, in which the key's last acknowledged write has another value.
//!
//! If all disks end the same in both runs, the value is gone: after a crash of all servers, the two
//! stores can't be told apart, but must answer a get differently. If any disk differs, nothing is
//! proved. So a copy that no group will ever serve, such as a saved reply, can hide a loss.

use super::{ShardCluster, ShardLab};
use crate::node::{AnyMessage, Cx, KvClerk, Node};
use crate::panics::catch_panic;
use crate::property::{FailureKind, NoProgress, Unsafe};
use crate::run::Testbed;
use crate::{Failure, Outcome};
use kvraft::kv::Op;
use labrpc::{Instant, Network, NodeId, Process};
use linearizability::{KvOp, KvOperation};
use shardkv::shard_of;
use std::rc::Rc;
use std::time::Duration;

/// How long the groups have to elect leaders, finish their moves and compact their logs.
const RECOVERY: Duration = Duration::from_secs(8);

/// How many puts each shard gets, for groups that compact their logs only now and then.
const FILLERS: usize = 15;

/// How many keys are read.
const MAX_KEYS: usize = 30;

/// There are no more twins than this, and no second one if all together would have more steps.
const MAX_TWINS: u64 = 4;
const TWIN_STEPS: u64 = 400_000;

/// A twin's values have one of these characters that the run doesn't use. Text formats don't
/// escape them, so that all sizes stay the same.
const STAND_INS: &str = "~^`!$*+@?";

pub(super) type Twin<'a> = dyn Fn(&dyn Fn(&mut ShardCluster)) -> Option<ShardLab> + 'a;

/// Turns a failure into a violation of safety if a value is wrong or gone after the run. Returns the
/// key of a lost value.
#[inline]
pub(super) fn prove(run: &ShardLab, twin: &Twin<'_>, failure: &mut Failure) -> Option<String> {
    let has_all_disks = run.world(|world| world.ids().all(|id| !world.is_disk_lost(id)));
    let (history, shards) = (run.cluster().history().to_vec(), run.shards().into());
    let keys = written_keys(&history, shards);
    if keys.is_empty() || !has_all_disks || failure.property == NoProgress::StepLimit.name() {
        return None;
    }
    let mut unread = recover_and_read(run, &keys).ok()?;
    let mut accuse = |property: Unsafe, facts: &str| {
        failure.facts = format!(
            "after the run, all faults ended, and all servers restarted and compacted their logs. \
             {facts}\nthe run ended with {}: {}",
            failure.property, failure.facts
        );
        failure.property = property.into();
    };
    if let Err(wrong) = run.cluster().check_histories()
        && wrong.kind() == FailureKind::Unsafe
    {
        accuse(Unsafe::Linearizability, &format!("Then a get was {}", wrong.facts));
        return None;
    }
    // One key stands for its shard, except in the shard that has been stuck longest.
    let mut rest = unread.split_off(unread.len().min(1));
    rest.dedup_by_key(|key| shard_of(key, shards));
    let steps = run.simulation().world().totals().steps;
    let twins = (TWIN_STEPS / steps).clamp(1, MAX_TWINS) as usize;
    for key in unread.into_iter().chain(rest).take(twins) {
        let Some(substitution) = Substitution::of(&history, &key) else { continue };
        let (value, substitution) = (substitution.values[0].clone(), Rc::new(substitution));
        let other = twin(&|cluster| cluster.substitution = Some(Rc::clone(&substitution)))?;
        if recover_and_read(&other, &keys).is_ok() && have_same_end(run, &other) {
            let facts = format!(
                "No group serves {key:?} in {}, and no disk has its acknowledged write of {value:?}: \
                 with another value in its place, all disks end the same. Likely cause: the old \
                 owner has deleted the shard before the new one had committed it (rule 6)",
                shard_of(&key, shards)
            );
            accuse(Unsafe::NoShardIsLost, &facts);
            return Some(key);
        }
    }
    None
}

/// Returns the keys with an acknowledged write. Those of the shard that a client has waited for
/// longest come first. Within a shard, keys that a saved reply may have come last.
#[inline]
fn written_keys(history: &[KvOperation], shards: usize) -> Vec<String> {
    // For each key, whether a get has followed its last write.
    let mut keys: Vec<(&str, bool)> = Vec::new();
    for operation in history.iter().filter(|it| it.end.is_some()) {
        let (key, is_get) = (operation.op.key(), matches!(operation.op, KvOp::Get { .. }));
        match keys.iter_mut().find(|(it, _)| *it == key) {
            Some((_, was_read)) => *was_read = is_get,
            None if !is_get => keys.push((key, false)),
            None => {}
        }
    }
    let open: Vec<&str> =
        history.iter().filter(|it| it.end.is_none()).map(|it| it.op.key()).collect();
    keys.sort_by_cached_key(|&(key, was_read)| {
        let shard = shard_of(key, shards);
        let stuck_since = open.iter().position(|it| shard_of(it, shards) == shard);
        (stuck_since.unwrap_or(usize::MAX), shard, was_read, !open.contains(&key))
    });
    keys.into_iter().take(MAX_KEYS).map(|(key, _)| key.to_string()).collect()
}

/// Restarts all nodes without faults, makes the logs grow, and returns the keys that can't be read.
#[inline]
fn recover_and_read(lab: &ShardLab, keys: &[String]) -> Outcome<Vec<String>> {
    lab.cluster_mut().simulation.resume(2 * RECOVERY);
    lab.cluster().max_raft_state.set(Some(1));
    let (first_new, keys) = (lab.cluster().history().len(), keys.to_vec());
    let script = |lab: ShardLab| async move {
        lab.end_faults(Network::reliable());
        for node in lab.world(|world| world.ids()) {
            lab.restart(node);
        }
        for key in keys {
            lab.fork(|lab| async move { lab.get(lab.client(), key).await });
        }
        for first in (b'0'..=b'z').take(lab.shards().into()).map(char::from) {
            lab.fork(|lab| async move {
                let client = lab.client();
                for _ in 0..FILLERS {
                    lab.put(client, format!("{first} filler"), "").await;
                }
            });
        }
        lab.sleep(RECOVERY).await;
        Ok(())
    };
    catch_panic(|| lab.run(script))?;
    let cluster = lab.cluster();
    let gets = cluster.history()[first_new..].iter().filter(|it| matches!(it.op, KvOp::Get { .. }));
    Ok(gets.filter(|it| it.end.is_none()).map(|it| it.op.key().to_string()).collect())
}

#[inline]
fn have_same_end(run: &ShardLab, twin: &ShardLab) -> bool {
    let (run, twin) = (run.cluster(), twin.cluster());
    let (one, other) = (run.world(), twin.world());
    run.history() == twin.history()
        && one.ids().eq(other.ids())
        && one.ids().all(|id| one.disk(id) == other.disk(id))
}

/// Replaces one character in some values of a key.
pub(super) struct Substitution {
    key: String,
    /// The last acknowledged write, and the puts that may have overwritten it.
    values: Vec<String>,
    /// The first ASCII character of each value, and its stand-in.
    characters: Vec<(char, char)>,
}

impl Substitution {
    /// Returns `None` if the key may be empty, or no character is left to stand in.
    #[inline]
    fn of(history: &[KvOperation], key: &str) -> Option<Self> {
        let value = |op: &KvOp| match op {
            KvOp::Put { value, .. } | KvOp::Append { value, .. } => Some(value.clone()),
            KvOp::Get { .. } => None,
        };
        let writes = || history.iter().filter(|it| it.op.key() == key && value(&it.op).is_some());
        let last = writes().rfind(|it| it.end.is_some())?;
        let may_follow =
            |it: &&KvOperation| it.end.as_ref().is_none_or(|(end, _)| *end > last.call);
        let puts = writes().filter(may_follow).filter(|it| matches!(it.op, KvOp::Put { .. }));
        let values: Vec<String> =
            [last].into_iter().chain(puts).filter_map(|it| value(&it.op)).collect();
        let all: String = history.iter().filter_map(|it| value(&it.op)).collect();
        let mut unused = STAND_INS.chars().filter(|it| !all.contains(*it));
        let mut characters = Vec::new();
        for value in &values {
            let first = value.chars().find(char::is_ascii)?;
            if characters.iter().all(|(it, _)| *it != first) {
                characters.push((first, unused.next()?));
            }
        }
        Some(Self { key: key.to_string(), values, characters })
    }

    /// Hides the substitution from the script, if the node is a clerk of the store.
    pub(crate) fn wrap(self: &Rc<Self>, node: Node) -> Node {
        let Node::KvClerk(clerk) = node else { return node };
        Node::KvClerk(Box::new(TwinClerk { clerk, substitution: Rc::clone(self), reply: None }))
    }

    fn apply(&self, key: &str, value: &mut String) {
        if key == self.key && self.values.contains(value) {
            let first = value.chars().find(char::is_ascii);
            if let Some(&(first, stand_in)) = self.characters.iter().find(|it| Some(it.0) == first)
            {
                *value = value.replacen(first, &stand_in.to_string(), 1);
            }
        }
    }

    fn undo(&self, reply: &str) -> String {
        let original =
            |it| self.characters.iter().find(|pair| pair.1 == it).map_or(it, |pair| pair.0);
        reply.chars().map(original).collect()
    }
}

/// A clerk that writes other values than it is told, and returns the original ones.
struct TwinClerk {
    clerk: Box<dyn KvClerk<Message = AnyMessage>>,
    substitution: Rc<Substitution>,
    reply: Option<String>,
}

impl TwinClerk {
    fn read_reply(&mut self) {
        self.reply = self.clerk.reply().map(|reply| self.substitution.undo(reply));
    }
}

impl KvClerk for TwinClerk {
    fn start(&mut self, cx: &mut Cx<'_>, mut op: Op) {
        if let Op::Put { key, value } | Op::Append { key, value } = &mut op {
            self.substitution.apply(key, value);
        }
        self.clerk.start(cx, op);
        self.read_reply();
    }

    fn reply(&self) -> Option<&str> {
        self.reply.as_deref()
    }
}

impl Process for TwinClerk {
    type Message = AnyMessage;

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: AnyMessage) {
        self.clerk.on_message(cx, from, message);
        self.read_reply();
    }

    fn on_wakeup(&mut self, cx: &mut Cx<'_>) {
        self.clerk.on_wakeup(cx);
        self.read_reply();
    }

    fn on_lost(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        self.clerk.on_lost(cx, peer);
        self.read_reply();
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.clerk.next_wakeup()
    }
}
