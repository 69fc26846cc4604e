//! Lab 2D: snapshots. The service is a list of all commands. It takes a snapshot after entries 9,
//! 19, 29 and so on.

use super::background::agree_on;
use super::raft_snapshots::{check_installed, require_snapshots};
use super::scenarios;
use harness::property::Rule;
use harness::raft_cluster::{RaftCluster, RaftLab, Retry};
use harness::{Outcome, ensure};
use labrpc::{NodeId, Persister};
use raft::View;

scenarios! { "2d" names_2d, RaftCluster;
    snapshot_basic_2d: 3 reliable snapshots, 2 results
        [TestSnapshotBasic2D "TestSnapshotBasic3D"]
        "servers trim their logs after each snapshot" => install(Absence::None);
    snapshot_install_2d: 3 reliable snapshots, 3 results
        [TestSnapshotInstall2D "TestSnapshotInstall3D"]
        "a server that was cut off catches up, with a snapshot if the leader has trimmed its log"
        => install(Absence::Disconnect);
    snapshot_install_unreliable_2d: 3 unreliable snapshots, 2 results
        [TestSnapshotInstallUnreliable2D "TestSnapshotInstallUnreliable3D"]
        "like snapshot_install_2d, over a network that loses messages"
        => install(Absence::Disconnect);
    snapshot_install_crash_2d: 3 reliable snapshots, 2 results
        [TestSnapshotInstallCrash2D "TestSnapshotInstallCrash3D"]
        "a server restarts from its own snapshot and catches up" => install(Absence::Crash);
    snapshot_install_un_crash_2d: 3 unreliable snapshots, 2 results
        [TestSnapshotInstallUnCrash2D "TestSnapshotInstallUnCrash3D"]
        "like snapshot_install_crash_2d, over a network that loses messages"
        => install(Absence::Crash);
    snapshot_all_crash_2d: 3 reliable snapshots, 2 results
        [TestSnapshotAllCrash2D "TestSnapshotAllCrash3D"]
        "all servers crash together, and restart from their snapshots and logs";
    snapshot_init_2d: 3 reliable snapshots, 2 results
        [TestSnapshotInit2D "TestSnapshotInit3D"]
        "after a restart, writing the Raft state must not delete the snapshot";
}

/// Why a server misses entries.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Absence {
    None,
    Disconnect,
    Crash,
}

/// The maximum number of entries in a server's log. The Go suite limits the log to 2,000 bytes,
/// which is enough for 80 entries in its codec.
const MAX_ENTRIES: u64 = 80;

/// In each of 30 rounds, a server that is cut off or down misses 7 to 16 entries, as in the Go
/// suite. In this round, it misses 80 more, so it can't catch up without a snapshot.
const LONG_ROUND: u64 = 15;

/// The maximum size of the Raft state in our codec. Each of the 80 entries may take 16 bytes: 13
/// for its term and a command of up to ten digits, and 3 for its index. The current term and the
/// vote may take 40 bytes.
const MAX_STATE_BYTES: usize = MAX_ENTRIES as usize * 16 + 40;

fn check_state_size(lab: &RaftLab) -> Outcome {
    if !lab.is_of_lab() {
        return Ok(());
    }
    let cluster = lab.cluster();
    for id in (0..lab.servers()).map(|server| NodeId::new(server as u16)) {
        let disk = cluster.world().disk(id);
        let view = cluster.world().node(id).and_then(|server| server.replica()?.view());
        let entries = match view.map(View::log) {
            Some(held) => held.end.get() - held.start.get(),
            None => disk.log().end - disk.log().start,
        };
        ensure!(
            entries <= MAX_ENTRIES,
            Rule::StateSize,
            "{id} keeps {entries} entries, more than {MAX_ENTRIES}"
        );
        // A Raft that stores its log as part of its state uses its own codec, so it gets the limit
        // of the Go suite.
        let limit = if disk.log().is_empty() { 2_000 } else { MAX_STATE_BYTES };
        let bytes = disk.raft_state_bytes();
        ensure!(
            bytes < limit,
            Rule::StateSize,
            "{id} keeps {bytes} bytes of Raft state, not less than {limit}"
        );
    }
    Ok(())
}

async fn install(lab: RaftLab, absence: Absence) -> Outcome {
    require_snapshots(&lab)?;
    let n = lab.servers();
    // A Raft in Go has the course's time limit, which leaves no room for more agreements.
    let has_long_round = absence != Absence::None && !lab.is_opaque();
    lab.one_random(n, Retry::Yes).await?;
    let mut leader = lab.check_one_leader().await?;
    for round in 0..30_u64 {
        let (mut sender, mut victim) = (leader, (leader + 1) % n);
        if round % 3 == 1 {
            (sender, victim) = (victim, sender);
        }
        match absence {
            Absence::None => {}
            Absence::Disconnect => lab.disconnect(victim),
            Absence::Crash => lab.crash(victim),
        }
        if absence != Absence::None {
            lab.one_random(n - 1, Retry::Yes).await?;
        }
        for _ in 0..5 + lab.below(10) {
            lab.start(sender, &lab.random_command());
        }
        if has_long_round && round == LONG_ROUND {
            agree_on(&lab, MAX_ENTRIES, n - 1).await?;
        }
        lab.one_random(if absence == Absence::None { n } else { n - 1 }, Retry::Yes).await?;
        check_state_size(&lab)?;
        if absence != Absence::None {
            if absence == Absence::Crash {
                lab.restart(victim);
            }
            lab.connect(victim);
            lab.one_random(n, Retry::Yes).await?;
            leader = lab.check_one_leader().await?;
        }
    }
    if !has_long_round {
        return Ok(());
    }
    // The Go suite doesn't check whether a server got a snapshot.
    check_installed(
        &lab,
        "a server missed more entries than the others may keep, but got no snapshot",
    )
}

async fn snapshot_all_crash_2d(lab: RaftLab) -> Outcome {
    require_snapshots(&lab)?;
    let n = lab.servers();
    lab.one_random(n, Retry::Yes).await?;
    for _ in 0..5 {
        agree_on(&lab, 5 + lab.below(10), n).await?;
        let before = lab.one_random(n, Retry::Yes).await?;
        restart_all(&lab);
        let after = lab.one_random(n, Retry::Yes).await?;
        ensure!(after > before, Rule::Index, "{after} after the restart, {before} before");
    }
    Ok(())
}

async fn snapshot_init_2d(lab: RaftLab) -> Outcome {
    require_snapshots(&lab)?;
    let n = lab.servers();
    lab.one_random(n, Retry::Yes).await?;
    // Enough entries for a snapshot.
    agree_on(&lab, 11, n).await?;
    restart_all(&lab);
    // One more entry, so that servers write their state.
    lab.one_random(n, Retry::Yes).await?;
    restart_all(&lab);
    lab.one_random(n, Retry::Yes).await?;
    let snapshots = lab.cluster().snapshots_restored();
    // Outside the lab, a Raft may save a snapshot later, and keep its log until then.
    lab.note_reached(snapshots > 0);
    ensure!(
        snapshots >= 2 * n as u64 || !lab.is_of_lab(),
        Rule::SnapshotRestored,
        "{n} servers restarted twice, but restored only {snapshots} snapshots"
    );
    Ok(())
}

fn restart_all(lab: &RaftLab) {
    for server in 0..lab.servers() {
        lab.crash(server);
    }
    for server in 0..lab.servers() {
        lab.restart_connected(server);
    }
}
