//! Servers that are updated one after the other.

use super::{leader_first, recover, replace_disk, servers};
use harness::store::gateway_cluster::{GatewayLab, Workload};
use harness::{Outcome, ensure};
use kvraft::rsm::Stamp;
use kvraft_engine::NoAnswer;
use kvraft_store::{Command, Expires, Response};
use labrpc::{CrashPoint, NodeId, Persister};

/// The level of the first release, which knows no keys that expire.
const OLD: u16 = 0;

/// The level of the present program.
const NEW: u16 = 1;

fn start(lab: &GatewayLab, server: NodeId, level: u16) {
    lab.cluster().set_level(server, level);
    lab.world(|world| world.restart(server).expect("it has a disk"));
}

fn disk_levels(lab: &GatewayLab) -> Vec<u16> {
    let servers = servers(lab);
    lab.world(|world| servers.iter().map(|server| world.disk(*server).level()).collect())
}

/// A new kind of write. It changes nothing, and is possible when the store is full.
pub(crate) fn new_write() -> Command {
    let (key, expires) = ("new".into(), Expires::Never);
    Command::Expire { key, expires, only_if: None, stamp: Stamp::default() }
}

pub(crate) async fn updates_server(lab: GatewayLab) -> Outcome {
    for server in servers(&lab) {
        start(&lab, server, OLD);
    }
    let [first, second, dead] = leader_first(&lab).await;
    lab.sleep_ms(1_000).await;
    start(&lab, first, NEW);
    lab.sleep_ms(lab.below(3_000)).await;
    let levels = disk_levels(&lab);
    ensure!(
        levels == [OLD; 3],
        "updates",
        "with one new program, the disks have levels {levels:?}"
    );
    if lab.chance(1, 2) {
        start(&lab, first, OLD);
        lab.sleep_ms(1_000).await;
        start(&lab, first, NEW);
    }
    let answer = lab.ask(first, new_write()).await;
    ensure!(answer.is_err(), "updates", "with two old programs, a new command returned {answer:?}");

    // A dead server can't say what it knows, and may never come back.
    lab.world(|world| world.crash(dead, CrashPoint::Now));
    lab.sleep_ms(lab.below(2_000)).await;
    start(&lab, second, NEW);
    lab.sleep_ms(5_000).await;
    let mut answer = lab.ask(first, new_write()).await;
    // These servers remember only a few sessions.
    while answer == Err(NoAnswer::Forgotten) {
        answer = lab.ask(first, new_write()).await;
    }
    ensure!(
        answer.as_ref().is_ok_and(|it| *it.reply() == Response::Integer(0)),
        "updates",
        "without {dead}, a new command returned {answer:?}"
    );

    // It comes back with the old program, and would skip what it doesn't know. The others restart from their snapshots, at
    // first without a new kind of entry in their logs.
    let last = |server| lab.status(server).map(|status| status.last.index);
    let written = last(first).max(last(second));
    start(&lab, dead, OLD);
    for keys_expire in [false, true] {
        lab.cluster().clients_mut().set_workload(Workload { keys_expire, ..Workload::default() });
        for server in [first, second] {
            lab.sleep_ms(1_000 + lab.below(1_000)).await;
            start(&lab, server, NEW);
        }
        lab.sleep_ms(1_500).await;
    }
    ensure!(
        last(dead).is_some() && last(dead) < written,
        "updates",
        "with the old program, {dead} has got the new kind of write"
    );
    let levels = [first, second, dead].map(|server| disk_levels(&lab)[server.index()]);
    ensure!(
        levels == [NEW, NEW, OLD],
        "updates",
        "two new programs and an old one have {levels:?}"
    );
    start(&lab, dead, NEW);

    // It loses its marked disk, and the others don't notice that.
    lab.sleep_ms(1_000).await;
    lab.world(|world| world.set_crash_notice(None));
    replace_disk(&lab, dead);
    start(&lab, dead, OLD);
    lab.sleep_ms(2_000).await;
    start(&lab, dead, NEW);
    recover(&lab).await
}
