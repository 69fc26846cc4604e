//! Scenarios that inject random faults while clients share a few keys. After the faults, every
//! client must get its replies.

use crate::suites::background::{Background, repair, use_every_key, use_random_keys};
use harness::kv_cluster::{ELECTION_MS, KvLab, KvTestbed};
use harness::property::NoProgress;
use harness::{Outcome, ensure};
use labrpc::{CrashPoint, Network, NodeId};
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

/// The number of keys that the clients share.
const KEYS: u64 = 3;

/// Clients that share the keys during the faults.
struct BusyClients {
    clients: usize,
    background: Background<()>,
}

impl BusyClients {
    /// Waits for a leader, and starts this many clients.
    async fn start(lab: &KvLab, clients: usize) -> Outcome<Self> {
        lab.wait_for_leader().await?;
        let work = |_, stop| use_random_keys(lab.clone(), lab.client(), KEYS, stop);
        Ok(Self { clients, background: Background::start(lab, 0..clients, work) })
    }

    /// Ends all faults. Every client must then get its replies, and every key must accept an append and a read.
    ///
    /// During the faults, one completed operation per client is enough on average, because correct
    /// clients can be slow: they may ignore hints about the leader and use long timeouts.
    async fn finish(self, lab: &KvLab) -> Outcome {
        let done = lab.cluster().calls().completed();
        ensure!(
            done >= self.clients,
            NoProgress::Progress,
            "only {done} operations completed during the faults"
        );
        recover(lab);
        self.background.stop().await;
        use_every_key(lab, lab.client(), KEYS).await;
        Ok(())
    }
}

/// Ends all faults and restarts all crashed servers.
pub(super) fn recover(lab: &KvLab) {
    repair(lab, &ids(lab, &lab.everyone()));
}

pub(super) fn ids(lab: &KvLab, servers: &[usize]) -> Vec<NodeId> {
    servers.iter().map(|&server| lab.id(server)).collect()
}

fn random_server(lab: &KvLab) -> usize {
    lab.below(lab.servers() as u64) as usize
}

/// Returns the leader two times out of three, else a random server.
fn random_victim(lab: &KvLab) -> usize {
    match lab.leader() {
        Some(leader) if lab.chance(2, 3) => leader,
        _ => random_server(lab),
    }
}

/// Restarts servers until at most `max_down` are down, and half the time restarts one more.
fn restart_some(lab: &KvLab, max_down: usize) {
    let down: Vec<usize> = lab.everyone().into_iter().filter(|&it| !lab.is_up(it)).collect();
    let more = usize::from(lab.chance(1, 2));
    for &server in &down[..(down.len().saturating_sub(max_down) + more).min(down.len())] {
        lab.restart(server);
    }
}

pub(super) async fn server_crashes_3x(lab: KvLab) -> Outcome {
    let load = BusyClients::start(&lab, 5).await?;
    let mut leaders = 0;
    for _ in 0..25 {
        restart_some(&lab, 1);
        let victim = random_victim(&lab);
        leaders += u32::from(lab.leader() == Some(victim));
        lab.crash(victim);
        lab.sleep_between(300..1_500).await;
    }
    lab.note_reached(leaders > 0);
    load.finish(&lab).await
}

pub(super) async fn crash_points_3x(lab: KvLab) -> Outcome {
    let load = BusyClients::start(&lab, 5).await?;
    let mut crashes = 0;
    for _ in 0..40 {
        let victim = random_victim(&lab);
        let (id, up) = (lab.id(victim), lab.is_up(victim));
        let point = match lab.below(8) {
            0 | 1 => CrashPoint::Undone,
            2..5 => CrashPoint::Unsent,
            _ => CrashPoint::AfterWrites(1 + lab.below(3) as u32),
        };
        lab.world(|world| world.crash(id, point));
        lab.sleep_between(150..650).await;
        crashes += u32::from(up && !lab.is_up(victim));
        restart_some(&lab, 1);
    }
    lab.note_reached(crashes > 5);
    load.finish(&lab).await
}

/// Starts one client after the other until told to stop. Each client crashes within about a second.
async fn crashing_clients(lab: KvLab, stop: Rc<Cell<bool>>, crashes: Rc<Cell<u32>>) {
    while !stop.get() {
        let client = lab.client();
        lab.spawn(use_random_keys(lab.clone(), client, KEYS, Rc::clone(&stop)));
        lab.sleep_between(50..1_050).await;
        if lab.is_up(client.id) {
            lab.world(|world| world.crash(client.id, CrashPoint::Now));
            crashes.set(crashes.get() + 1);
        }
    }
}

pub(super) async fn client_crashes_3x(lab: KvLab) -> Outcome {
    let load = BusyClients::start(&lab, 2).await?;
    let crashes = Rc::new(Cell::new(0));
    let clients = Background::start(&lab, 0..3, |_, stop| {
        crashing_clients(lab.clone(), stop, Rc::clone(&crashes))
    });
    for _ in 0..6 {
        restart_some(&lab, 1);
        lab.sleep_ms(1_000).await;
        lab.crash(random_victim(&lab));
    }
    clients.stop().await;
    let open = lab.cluster().calls().operations().iter().filter(|it| it.end.is_none()).count();
    let crashes = crashes.get();
    lab.note_reached(crashes > 10 && open > 5);
    load.finish(&lab).await
}

pub(super) async fn late_messages_3x(lab: KvLab) -> Outcome {
    let load = BusyClients::start(&lab, 5).await?;
    lab.set_network(Network::unreliable().with_late_messages());
    for _ in 0..8 {
        lab.sleep_ms(ELECTION_MS).await;
        restart_some(&lab, 0);
        if lab.chance(1, 2) {
            lab.crash(random_victim(&lab));
        }
    }
    load.finish(&lab).await
}

/// Cuts or clogs a link, or pauses, slows, crashes or isolates a server.
fn random_fault(lab: &KvLab) {
    let (server, other) = (lab.id(random_victim(lab)), lab.id(random_server(lab)));
    let slow = Duration::from_millis(lab.below(15));
    let fault = lab.below(6);
    lab.world(|world| match fault {
        0 => world.cut(server, other),
        1 => world.clog(other, server),
        2 => world.pause(server),
        3 => world.set_service_time(server, slow),
        4 => world.crash(server, CrashPoint::Unsent),
        _ => world.isolate(server),
    });
}

fn end_random_faults(lab: &KvLab) {
    let servers = ids(lab, &lab.everyone());
    lab.world(|world| {
        for &one in &servers {
            world.resume(one);
            world.rejoin(one);
            world.set_service_time(one, Duration::ZERO);
            for &other in &servers {
                world.mend(one, other);
                world.unclog(one, other);
            }
        }
    });
}

pub(super) async fn restless_3x(lab: KvLab) -> Outcome {
    let load = BusyClients::start(&lab, 4).await?;
    let clients =
        Background::start(&lab, 0..1, |_, stop| crashing_clients(lab.clone(), stop, Rc::default()));
    for _ in 0..12 {
        for _ in 0..3 {
            random_fault(&lab);
            lab.sleep_between(0..500).await;
        }
        end_random_faults(&lab);
        restart_some(&lab, 0);
        lab.sleep_between(0..900).await;
    }
    clients.stop().await;
    load.finish(&lab).await
}
