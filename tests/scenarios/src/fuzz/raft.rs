//! Fuzzing of a Raft: clients submit commands to all servers. After the faults, a majority must
//! apply a new entry.

use super::FuzzCase;
use super::phases::{inject_faults, pause, recover, run_case, wait_until};
use harness::Outcome;
use harness::raft_cluster::{Applier, RaftCluster, RaftImpl, RaftLab, Setup};
use harness::run::{Options, Report};
use std::cell::Cell;
use std::rc::Rc;

pub(super) fn run(raft: RaftImpl, case: &FuzzCase, options: &Options) -> Report {
    let setup = Setup {
        servers: case.servers,
        network: case.network.clone(),
        config: case.raft_config(),
        applier: match case.snapshots {
            None => Applier::Plain,
            Some(every) => Applier::Snapshots { every: every as u64 },
        },
        monitors: options.monitors.are_on(),
        limits: case.limits(),
    };
    let cluster =
        |options: &Options| RaftCluster::new(raft, setup.clone(), case.seed, options.trace.clone());
    run_case(case.subject, case, options, cluster, |lab| Box::pin(script(lab, case.clone())))
}

async fn client(lab: RaftLab, case: FuzzCase, me: usize, stop: Rc<Cell<bool>>) {
    for number in 0..case.operations {
        if stop.get() {
            return;
        }
        let size = lab.below(40) as usize;
        let command = format!("{me}:{number}:{:.<size$}", "").into_bytes();
        for server in 0..case.servers {
            lab.start(server, &command);
        }
        lab.sleep(pause(&lab, case.pause_ms.max(1))).await;
    }
}

async fn script(lab: RaftLab, case: FuzzCase) -> Outcome {
    let stop = Rc::new(Cell::new(false));
    for me in 0..case.clients {
        lab.spawn(client(lab.clone(), case.clone(), me, Rc::clone(&stop)));
    }
    inject_faults(&lab, &case).await;
    stop.set(true);
    let [servers] = &recover(&lab, &case)[..] else { unreachable!("a Raft is one cluster") };
    // During the recovery, a majority must apply an entry that no server has applied yet. The other
    // servers may take longer: with one entry per append, a server that is far behind catches up
    // slowly.
    let (next, mut round) = (lab.cluster().highest_applied() + 1, 0_u64);
    wait_until(&lab, &case, "no majority applied a new entry", || {
        if servers.is_empty() || 2 * lab.n_committed(next) > case.servers {
            return true;
        }
        if round % 10 == 0 {
            let command = format!("calm {round}").into_bytes();
            for server in servers {
                lab.start(server.index(), &command);
            }
        }
        round += 1;
        false
    })
    .await
}
