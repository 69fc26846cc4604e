//! Fuzzing of a key/value store: clients share keys. After the faults, every key is written and
//! read.

use super::FuzzCase;
use super::phases::{pause, run_case, run_phases};
use harness::Outcome;
use harness::kv_cluster::{Client, KvCluster, KvImpl, KvLab, KvTestbed, Setup};
use harness::run::{Options, Report};
use harness::script::{Script, Task};
use linearizability::KvOp;
use std::cell::Cell;
use std::rc::Rc;

pub(crate) fn run(kv: KvImpl, case: &FuzzCase, options: &Options) -> Report {
    let cluster = |options: &Options| {
        KvCluster::new(kv, setup(case, options), case.seed, options.trace.clone())
    };
    run_case(case.subject, case, options, cluster, |lab| Box::pin(script(lab, case.clone())))
}

pub(crate) fn setup(case: &FuzzCase, options: &Options) -> Setup {
    Setup {
        servers: case.servers,
        network: case.network.clone(),
        config: case.rsm_config(),
        monitors: options.monitors.are_on(),
        limits: case.limits(),
    }
}

async fn script(lab: KvLab, case: FuzzCase) -> Outcome {
    let stop = Rc::new(Cell::new(false));
    let clients = (0..case.clients).map(|_| lab.client()).collect();
    let clients = start_clients(&lab, &case, clients, &stop);
    run_phases(&lab, &case, &stop, clients, || use_all_keys(&lab, &case, KvLab::client)).await
}

/// Starts clients that share the case's keys until they are told to stop. Half of their operations
/// are writes, each with a different value.
pub(crate) fn start_clients<C: KvTestbed>(
    lab: &Script<C>,
    case: &FuzzCase,
    clients: Vec<Client>,
    stop: &Rc<Cell<bool>>,
) -> Vec<Task<Outcome>> {
    let start = |client: Client| {
        let (lab, case, stop) = (lab.clone(), case.clone(), Rc::clone(stop));
        lab.clone().spawn(async move {
            for number in 0..case.operations {
                if stop.get() {
                    break;
                }
                let key = lab.below(case.keys as u64).to_string();
                let value = format!("{}.{number}|", client.number);
                let op = match lab.below(20) {
                    0..8 => KvOp::append(key, value),
                    8..10 => KvOp::put(key, value),
                    _ => KvOp::get(key),
                };
                lab.call(client, op).await;
                // After a long pause, a client may ask a leader that was deposed in the meantime.
                let mean = if lab.chance(1, 50) { 1_000 } else { case.pause_ms };
                lab.sleep(pause(&lab, mean)).await;
            }
            Ok(())
        })
    };
    clients.into_iter().map(start).collect()
}

/// For each key, starts a new client that appends to the key and reads it.
pub(crate) fn use_all_keys<C: KvTestbed>(
    lab: &Script<C>,
    case: &FuzzCase,
    new_client: fn(&Script<C>) -> Client,
) -> Vec<Task<Outcome>> {
    let use_key = |key: usize| {
        let lab = lab.clone();
        lab.clone().spawn(async move {
            let client = new_client(&lab);
            lab.append(client, key.to_string(), "calm|").await;
            lab.get(client, key.to_string()).await;
            Ok(())
        })
    };
    (0..case.keys).map(use_key).collect()
}
