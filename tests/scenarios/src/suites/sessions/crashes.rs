//! Crashes in the steps that save a snapshot.

use super::target::{Source, Target};
use super::{LONG, Store};
use crate::suites::generic::token;
use harness::kv_cluster::KvTestbed;
use harness::property::Unsafe;
use harness::{Outcome, ensure};
use labrpc::CrashPoint;

/// Crashes a follower after each write of a step that saves a snapshot: its own, or the leader's.
/// Then it leads, and must have all appends.
pub(crate) async fn crash_while_saving<C: KvTestbed>(store: &Store<C>) -> Outcome {
    let (lab, client) = (&store.lab, store.checker);
    let mut expected = String::new();
    for round in 0..8 {
        let is_behind = round >= 4;
        let writes = round as u32 % 4;
        let tokens = [token(client.number, 2 * round), token(client.number, 2 * round + 1)];
        lab.append(client, "x", &tokens[0]).await;
        let target = Target::follower(lab, &store.servers).await?;
        if is_behind {
            target.fall_behind();
        }
        lab.append(client, "x", &tokens[1]).await;
        if is_behind {
            store.force_snapshots("x").await;
        } else {
            // The follower takes a snapshot when it hears that this long entry is committed.
            lab.put(client, "x filler", format!("{round:LONG$}")).await;
        }
        lab.world(|world| world.crash(target.id, CrashPoint::AfterWrites(writes)));
        target.lead(Source::Restart).await?;
        expected += &tokens.concat();
        let value = lab.get(client, "x").await;
        ensure!(
            value == expected,
            Unsafe::Get,
            "{} was due to save a snapshot, crashed after {writes} writes, restarted, and became \
             the leader. Now key x is {value:?} instead of {expected:?}. Likely cause: a \
             snapshot's state doesn't match its index, or the server doesn't load it at boot",
            target.id
        );
    }
    Ok(())
}
