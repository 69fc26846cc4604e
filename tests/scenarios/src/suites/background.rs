//! Functions that many scenarios use to run clients in the background and to end all faults.

use super::generic::token;
use harness::kv_cluster::{Client, KvLab, KvTestbed};
use harness::property::Unsafe;
use harness::raft_cluster::{RaftLab, Retry};
use harness::run::Testbed;
use harness::script::{Script, Task};
use harness::{Outcome, ensure};
use labrpc::{Network, NodeId};
use linearizability::KvOp;
use std::cell::Cell;
use std::future::Future;
use std::rc::Rc;
use std::time::Duration;

/// Tasks that run until they are told to stop.
pub(crate) struct Background<T> {
    stop: Rc<Cell<bool>>,
    tasks: Vec<Task<T>>,
}

impl<T: 'static> Background<T> {
    /// Starts a task for each item. A task must end soon after its second argument becomes true.
    pub(crate) fn start<C: Testbed, I, F: Future<Output = T> + 'static>(
        lab: &Script<C>,
        items: impl IntoIterator<Item = I>,
        task: impl Fn(I, Rc<Cell<bool>>) -> F,
    ) -> Self {
        let stop = Rc::new(Cell::new(false));
        let start = |item| lab.spawn(task(item, Rc::clone(&stop)));
        let tasks = items.into_iter().map(start).collect();
        Self { stop, tasks }
    }

    /// Tells the tasks to stop, and returns how many haven't ended.
    pub(crate) fn still_running(&self) -> usize {
        self.stop.set(true);
        self.tasks.iter().filter(|task| !task.is_finished()).count()
    }

    /// Stops all tasks and returns their results.
    pub(crate) async fn stop(self) -> Vec<T> {
        self.stop.set(true);
        let mut results = Vec::new();
        for task in self.tasks {
            results.push(task.await);
        }
        results
    }
}

/// Starts a task for each item, and waits for the tasks in order. Returns at the first one that has failed.
pub(crate) async fn concurrently<C: Testbed, I, F: Future<Output = Outcome> + 'static>(
    lab: &Script<C>,
    items: impl IntoIterator<Item = I>,
    task: impl Fn(Script<C>, I) -> F,
) -> Outcome {
    let tasks: Vec<_> = items.into_iter().map(|item| lab.fork(|lab| task(lab, item))).collect();
    for task in tasks {
        task.await?;
    }
    Ok(())
}

/// Cuts the links from some nodes to others, or mends them, in this direction only.
pub(crate) fn set_links<C: Testbed>(lab: &Script<C>, from: &[NodeId], to: &[NodeId], are_up: bool) {
    for (&from, &to) in from.iter().flat_map(|from| to.iter().map(move |to| (from, to))) {
        lab.world(|world| if are_up { world.mend(from, to) } else { world.cut(from, to) });
    }
}

/// Restarts servers so that none leads, and keeps them apart until the world is healed. They still answer clients.
pub(crate) fn prevent_leaders<C: Testbed>(lab: &Script<C>, servers: &[NodeId]) {
    let apart: Vec<_> = servers.iter().map(|server| vec![*server]).collect();
    lab.world(|world| world.partition(&apart));
    for &server in servers {
        lab.world(|world| world.restart(server)).expect("these scripts don't destroy disks");
    }
}

/// Waits until a client that limits its attempts would have given up: for 400 of its requests, or for half a minute.
pub(crate) async fn outlast<C: Testbed>(lab: &Script<C>, client: NodeId) {
    outlast_within(lab, client, 30_000).await;
}

/// Does what [`outlast`] does for a client without replies, whose attempts may take a second each.
pub(crate) async fn outlast_timeouts<C: Testbed>(lab: &Script<C>, client: NodeId) {
    outlast_within(lab, client, 120_000).await;
}

async fn outlast_within<C: Testbed>(lab: &Script<C>, client: NodeId, limit_ms: u64) {
    let sent = || {
        let simulation = lab.simulation();
        let world = simulation.world();
        world.ids().map(|to| world.links().sent(client, to)).sum::<u64>()
    };
    let enough = sent() + 400;
    lab.poll(500, limit_ms, || sent() >= enough).await;
}

/// Executes random operations on the keys `0..keys` until told to stop: 50 % appends, 5 % puts and
/// 45 % gets.
pub(crate) async fn use_random_keys<C: KvTestbed>(
    lab: Script<C>,
    client: Client,
    keys: u64,
    stop: Rc<Cell<bool>>,
) {
    let mut done = 0;
    while !stop.get() {
        let (key, value) = (lab.below(keys).to_string(), token(client.number, done));
        let op = match lab.below(20) {
            0..10 => KvOp::Append { key, value },
            10 => KvOp::Put { key, value },
            _ => KvOp::Get { key },
        };
        lab.call(client, op).await;
        done += 1;
    }
}

/// Appends to each of the keys `0..keys` and reads it.
pub(crate) async fn use_every_key<C: KvTestbed>(lab: &Script<C>, client: Client, keys: u64) {
    for key in 0..keys {
        lab.append(client, key.to_string(), token(client.number, key)).await;
        lab.get(client, key.to_string()).await;
    }
}

/// Ends all faults, makes the network reliable, and restarts those of the servers that are down.
pub(crate) fn repair<C: KvTestbed>(lab: &Script<C>, servers: &[NodeId]) {
    lab.world(|world| {
        world.set_network(Network::reliable());
        world.heal();
        for node in world.ids() {
            world.cancel_crash(node);
            world.rejoin(node);
            world.resume(node);
            world.set_service_time(node, Duration::ZERO);
            for other in world.ids() {
                world.mend(node, other);
                world.unclog(node, other);
            }
        }
    });
    for &server in servers.iter().filter(|&&server| !lab.is_up(server)) {
        lab.restart(server);
    }
}

/// Crashes all servers, and restarts them after a pause.
pub(crate) async fn restart_all(lab: &KvLab, pause_ms: u64) {
    lab.everyone().into_iter().for_each(|server| lab.crash(server));
    lab.sleep_ms(pause_ms).await;
    lab.everyone().into_iter().for_each(|server| lab.restart(server));
}

/// Connects these servers, one after the other.
pub(crate) fn connect(lab: &RaftLab, servers: impl IntoIterator<Item = usize>) {
    servers.into_iter().for_each(|server| lab.connect(server));
}

/// Disconnects these servers, one after the other.
pub(crate) fn disconnect(lab: &RaftLab, servers: impl IntoIterator<Item = usize>) {
    servers.into_iter().for_each(|server| lab.disconnect(server));
}

/// Proposes random commands one after the other, and waits until this many servers have applied each.
pub(crate) async fn agree_on(lab: &RaftLab, commands: u64, servers: usize) -> Outcome {
    for _ in 0..commands {
        lab.one_random(servers, Retry::Yes).await?;
    }
    Ok(())
}

/// Returns the highest index that a server has applied, or has in its log.
pub(crate) fn last_index(lab: &RaftLab) -> u64 {
    let mut last = lab.cluster().highest_applied();
    for server in 0..lab.servers() {
        if let Some(status) = lab.status(server) {
            last = last.max(status.last.index.get());
        }
    }
    last
}

/// Restarts the servers that are down, and connects all servers.
pub(crate) fn revive_all(lab: &RaftLab) {
    for server in 0..lab.servers() {
        if !lab.is_up(server) {
            lab.restart(server);
        }
        lab.connect(server);
    }
}

/// Fails unless the final log has all commands that clients saw committed.
pub(crate) fn check_kept(seen: &[Vec<u8>], log: &[Vec<u8>]) -> Outcome {
    for command in seen {
        ensure!(
            log.contains(command),
            Unsafe::CommittedForGood,
            "a client saw {} committed, but the final log of {} entries lacks it",
            command.escape_ascii(),
            log.len()
        );
    }
    Ok(())
}
