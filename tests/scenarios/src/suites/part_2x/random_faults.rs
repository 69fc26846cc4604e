//! Scenarios that inject random faults under constant load. After the faults, all servers must
//! agree.

use super::controlled::id;
use crate::suites::background::{Background, check_kept, revive_all};
use harness::property::NoProgress;
use harness::raft_cluster::{RaftLab, Retry};
use harness::{Outcome, ensure};
use labrpc::{CrashPoint, Network};
use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

/// Submits commands to all servers until told to stop. Returns the commands that this client saw
/// committed.
async fn submit(lab: RaftLab, me: u64, stop: Rc<Cell<bool>>) -> Vec<Vec<u8>> {
    let (mut seen, mut pending, mut number) = (Vec::new(), Vec::new(), 0);
    while !stop.get() {
        number += 1;
        let command = format!("{me}:{number}").into_bytes();
        for server in 0..lab.servers() {
            pending.extend(lab.start(server, &command).map(|id| (id.index.get(), command.clone())));
        }
        lab.sleep_ms(20 + 7 * me).await;
        pending.retain(|(index, command)| match lab.command_at(*index) {
            None => true,
            Some(there) => {
                seen.extend((there == *command).then_some(there));
                false
            }
        });
    }
    seen
}

/// Waits for the first agreement, and starts two clients.
async fn start_load(lab: &RaftLab) -> Outcome<Background<Vec<Vec<u8>>>> {
    lab.one("calm", lab.servers(), Retry::Yes).await?;
    Ok(Background::start(lab, 0..2, |me, stop| submit(lab.clone(), me, stop)))
}

/// Ends all faults. All servers must then agree on a log that contains every command that a client
/// saw committed. There must be at least 50 such commands.
async fn finish(lab: &RaftLab, clients: Background<Vec<Vec<u8>>>) -> Outcome {
    lab.world(|world| {
        world.set_network(Network::reliable());
        for server in world.ids() {
            world.cancel_crash(server);
            world.resume(server);
            world.set_service_time(server, Duration::ZERO);
            world.set_drift(server, 0);
            for other in world.ids() {
                world.unclog(server, other);
            }
        }
    });
    revive_all(lab);
    // Enough time to elect a leader and commit some commands.
    lab.sleep_ms(3_000).await;
    let seen = clients.stop().await.concat();
    let last = lab.one("calm again", lab.servers(), Retry::Yes).await?;
    let log: Vec<_> = (1..=last).filter_map(|index| lab.command_at(index)).collect();
    ensure!(
        log.len() as u64 == last,
        NoProgress::Agreement,
        "only {} of {last} entries exist",
        log.len()
    );
    check_kept(&seen, &log)?;
    ensure!(
        seen.len() >= 50,
        lab.or_unreached(NoProgress::Progress),
        "clients saw only {} commands committed",
        seen.len()
    );
    Ok(())
}

fn random_crash_point(lab: &RaftLab) -> CrashPoint {
    match lab.below(8) {
        0 => CrashPoint::Now,
        1 | 2 => CrashPoint::Undone,
        3 | 4 => CrashPoint::Unsent,
        _ => CrashPoint::AfterWrites(1 + lab.below(3) as u32),
    }
}

fn random_server(lab: &RaftLab) -> usize {
    lab.below(lab.servers() as u64) as usize
}

/// Restarts servers until at most `max_down` are down, and half the time restarts one more.
fn restart_some(lab: &RaftLab, max_down: usize) {
    let down: Vec<usize> = (0..lab.servers()).filter(|&server| !lab.is_up(server)).collect();
    for &server in down.iter().skip(max_down) {
        lab.restart_connected(server);
    }
    if let Some(&server) = down.first().filter(|_| lab.chance(1, 2)) {
        lab.restart_connected(server);
    }
}

pub(super) async fn crash_points_2x(lab: RaftLab) -> Outcome {
    let clients = start_load(&lab).await?;
    for _ in 0..40 {
        let server = random_server(&lab);
        lab.crash_at(server, random_crash_point(&lab));
        lab.sleep_between(50..350).await;
        restart_some(&lab, 2);
    }
    finish(&lab, clients).await
}

pub(super) async fn late_messages_2x(lab: RaftLab) -> Outcome {
    let clients = start_load(&lab).await?;
    lab.set_network(Network::unreliable().with_long_reordering().with_late_messages());
    for _ in 0..40 {
        let server = random_server(&lab);
        match lab.below(4) {
            0 => lab.crash_at(server, random_crash_point(&lab)),
            1 => lab.disconnect(server),
            2 => lab.connect(server),
            _ => lab.world(|world| {
                if world.is_paused(id(server)) {
                    world.resume(id(server));
                } else {
                    world.pause(id(server));
                }
            }),
        }
        lab.sleep_between(50..500).await;
        restart_some(&lab, 1);
        if (0..lab.servers()).filter(|&server| lab.is_connected(server)).count() < 3 {
            (0..lab.servers()).for_each(|server| lab.connect(server));
        }
    }
    finish(&lab, clients).await
}

pub(super) async fn restless_links_2x(lab: RaftLab) -> Outcome {
    let clients = start_load(&lab).await?;
    for server in 0..lab.servers() {
        let ppm = lab.below(200_000) as i32 - 100_000;
        lab.world(|world| world.set_drift(id(server), ppm));
    }
    let slow = random_server(&lab);
    lab.world(|world| world.set_service_time(id(slow), Duration::from_millis(8)));
    for _ in 0..120 {
        let (from, to) = (id(random_server(&lab)), id(random_server(&lab)));
        let change = lab.below(8);
        lab.world(|world| match change {
            0 => world.cut(from, to),
            1..=3 => world.mend(from, to),
            4 => world.clog(from, to),
            _ => world.unclog(from, to),
        });
        lab.sleep_between(20..150).await;
    }
    finish(&lab, clients).await
}
