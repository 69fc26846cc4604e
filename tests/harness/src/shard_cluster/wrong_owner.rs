//! Says so if a wrong reply came from a group that had given the key's shard away.

use super::ShardLab;
use crate::Failure;
use crate::panics::catch_panic;
use labrpc::{Event, Network, Record};
use shardkv::shard_of;
use shardmaster::{ConfigNum, Gid, Reply, Shard};
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

/// How long the master may take for all queries.
const QUERY_TIME: Duration = Duration::from_secs(10);

/// Adds a line to the failure. Only a trace has the sender of a reply.
#[inline]
pub(super) fn explain(run: &ShardLab, trace: &[Record], failure: &mut Failure) {
    let Some((gid, shard, latest)) = origin(run, trace, failure) else { return };
    run.cluster_mut().simulation.resume(QUERY_TIME);
    let last_owned = Rc::new(Cell::new(latest));
    let found = Rc::clone(&last_owned);
    let script = |lab: ShardLab| async move {
        lab.end_faults(Network::reliable());
        let admin = lab.admin();
        for num in (1..=latest.get()).rev().map(ConfigNum::new) {
            if lab.query(admin, Some(num)).await?.owner(shard) == Some(gid) {
                found.set(num);
                break;
            }
        }
        Ok(())
    };
    if catch_panic(|| run.run(script)).is_ok() && last_owned.get() < latest {
        let (facts, num) = (&failure.facts, last_owned.get().next());
        failure.facts =
            format!("{facts}\nthe reply came from {gid}, which gave {shard} away in {num}");
    }
}

/// Returns the group that has sent the wrong reply, the shard, and the latest configuration that the
/// master had confirmed by then.
#[inline]
fn origin(run: &ShardLab, trace: &[Record], failure: &Failure) -> Option<(Gid, Shard, ConfigNum)> {
    let cluster = run.cluster();
    let is_reply = |it: &&Record| it.number == failure.event;
    let Record { node, at, event: Event::Deliver { from, .. }, .. } =
        trace.iter().find(is_reply)?
    else {
        return None;
    };
    let (&gid, _) = cluster.groups.iter().find(|(_, servers)| servers.contains(from))?;
    let mut calls = cluster.calls.client_calls().into_iter().zip(cluster.calls.operations());
    let (_, wrong) = calls.find(|(call, _)| Some(call.node) == *node && call.ended == Some(*at))?;
    let master = &cluster.masters[0].calls;
    let made = master.client_calls().into_iter().zip(master.operations());
    let made = made.filter_map(|(call, operation)| match operation.end {
        Some((_, Reply::Made(num))) if call.ended <= Some(*at) => Some(num),
        _ => None,
    });
    Some((gid, shard_of(wrong.op.key(), cluster.setup.shards.into()), made.max()?))
}
