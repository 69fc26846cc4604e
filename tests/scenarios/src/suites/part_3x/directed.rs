//! Directed scenarios: the script decides which links work.

mod retry;

use super::random_faults::{ids, recover};
use super::snapshots::store;
use crate::suites::background::{Background, outlast, prevent_leaders, restart_all, set_links};
use crate::suites::generic::{check_appends, token};
use crate::suites::sessions::late_acks::get_before_late_acks;
use crate::suites::sessions::target::{Source, Target};
use harness::kv_cluster::{Client, ELECTION_MS, KvLab};
use harness::property::{NoProgress, Rule, Unsafe};
use harness::script::Task;
use harness::{Outcome, ensure, fail};
use labrpc::Network;
use retry::wait_for_retry;
use std::time::Duration;

/// How long operations may take after the faults: enough for an election and some retries.
const RECOVERY_MS: u64 = 5_000;

/// Starts a client's append with this number in the background.
fn start_append(lab: &KvLab, client: Client, key: &str, number: u64) -> Task<()> {
    let key = key.to_string();
    lab.fork(|lab| async move { lab.append(client, key, token(client.number, number)).await })
}

fn count_finished(appends: &[Task<()>]) -> usize {
    appends.iter().filter(|append| append.is_finished()).count()
}

/// Waits until `wanted` of these appends have completed.
async fn wait_for_appends(lab: &KvLab, appends: &[Task<()>], wanted: usize) -> Outcome {
    let done = || count_finished(appends);
    if lab.poll(50, RECOVERY_MS, || done() >= wanted).await {
        return Ok(());
    }
    fail!(
        NoProgress::Progress,
        "only {} of {wanted} appends completed within {RECOVERY_MS} ms",
        done()
    )
}

/// Cuts the links from all servers to a client, in this direction only.
fn cut_replies(lab: &KvLab, client: Client) {
    set_links(lab, &ids(lab, &lab.everyone()), &[client.id], false);
}

/// Waits for a leader other than `old`.
async fn wait_for_successor(lab: &KvLab, old: usize) -> Outcome<usize> {
    for _ in 0..500 {
        if let Some(leader) = lab.leaders().into_iter().find(|&it| it != old) {
            return Ok(leader);
        }
        lab.sleep_ms(10).await;
    }
    fail!(NoProgress::Election, "no other server leads 5 s after the fault of leader n{old}")
}

/// Returns all servers except one.
fn others(lab: &KvLab, one: usize) -> Vec<usize> {
    lab.everyone().into_iter().filter(|&it| it != one).collect()
}

/// Makes the clocks of these servers run faster or slower, by `ppm` millionths.
fn set_drift(lab: &KvLab, servers: &[usize], ppm: i32) {
    for id in ids(lab, servers) {
        lab.world(|world| world.set_drift(id, ppm));
    }
}

pub(super) async fn cut_from_leader_3x(lab: KvLab) -> Outcome {
    let checker = lab.client();
    for round in 0..4 {
        let leader = lab.wait_for_leader().await?;
        let without_leader = lab.client_of(&others(&lab, leader));
        // The leader gets this client's request and executes it, but no server can reply.
        let without_replies = lab.client();
        cut_replies(&lab, without_replies);
        let appends = [without_leader, without_replies]
            .map(|client| start_append(&lab, client, &round.to_string(), 0));
        for append in 0..5 {
            lab.append(checker, round.to_string(), token(checker.number, append)).await;
        }
        lab.sleep_ms(ELECTION_MS).await;
        // Followers may forward the request of the other client.
        ensure!(
            !appends[1].is_finished(),
            Unsafe::RepliesComeFromServers,
            "a client's append returned, although no server could reply to it"
        );
        if lab.chance(1, 2) {
            // The leader that executed the request is down, so another server must answer the
            // retry.
            lab.crash(leader);
            wait_for_successor(&lab, leader).await?;
        }
        recover(&lab);
        wait_for_appends(&lab, &appends, 2).await?;
        let value = lab.get(checker, round.to_string()).await;
        check_appends(&value, without_leader.number, 0..1)?;
        check_appends(&value, without_replies.number, 0..1)?;
        check_appends(&value, checker.number, 0..5)?;
    }
    prevent_leaders(&lab, &ids(&lab, &lab.everyone()));
    let append = start_append(&lab, checker, "last", 0);
    outlast(&lab, checker.id).await;
    ensure!(
        !append.is_finished(),
        Unsafe::RepliesComeFromServers,
        "an append returned while no server led"
    );
    recover(&lab);
    append.await;
    check_appends(&lab.get(checker, "last").await, checker.number, 0..1)
}

pub(super) async fn late_request_3x(lab: KvLab) -> Outcome {
    let slow = Network {
        request_delay: Duration::from_millis(1_500)..Duration::from_secs(3),
        ..Network::reliable()
    };
    for round in 0..5_u64 {
        let leader = lab.id(lab.wait_for_leader().await?);
        let (client, key) = (lab.client(), round.to_string());
        // This put tells the client which server leads.
        lab.put(client, key.clone(), token(client.number, 0)).await;
        // One request to the leader is in transit for seconds. All other requests are fast.
        lab.world(|world| world.set_link(client.id, leader, Some(slow.clone())));
        let late = start_append(&lab, client, &key, 1);
        lab.sleep_ms(1).await;
        lab.world(|world| world.set_link(client.id, leader, None));
        late.await;
        for append in 2..2 + round {
            lab.append(client, key.clone(), token(client.number, append)).await;
        }
        // Meanwhile the late request arrives.
        lab.sleep_ms(4_000).await;
        let value = lab.get(client, key).await;
        check_appends(&value, client.number, 0..2 + round)?;
    }
    Ok(())
}

pub(super) async fn lost_answer_3x(lab: KvLab) -> Outcome {
    let checker = lab.client();
    for round in 0..3 {
        lab.wait_for_leader().await?;
        let key = round.to_string();
        let (client, append) = append_without_reply(&lab, checker, &key).await?;
        for server in lab.everyone() {
            let disk = lab.snapshot_size(server);
            ensure!(
                disk > 0,
                Rule::SnapshotTaken,
                "n{server} has no snapshot after 150 operations"
            );
        }
        restart_all(&lab, 100).await;
        lab.allow(client, &lab.everyone());
        append.await;
        let value = lab.get(checker, key).await;
        check_appends(&value, client.number, 0..1)?;
    }
    Ok(())
}

pub(super) async fn missed_append_3x(lab: KvLab) -> Outcome {
    let checker = lab.client();
    for round in 0..3 {
        let leader = lab.wait_for_leader().await?;
        let (behind, key) = (others(&lab, leader)[0], round.to_string());
        lab.partition(&[vec![behind], others(&lab, behind)]);
        let (client, append) = append_without_reply(&lab, checker, &key).await?;
        lab.check_disks()?;
        // The server that is behind gets a snapshot. Then it leads, because one of the others is
        // down and the other has a slow clock.
        let installed = || lab.cluster().monitor().snapshots_installed();
        let before = installed();
        lab.heal();
        lab.sleep_ms(2 * ELECTION_MS).await;
        lab.note_reached(installed() > before || !lab.cluster().shows_raft());
        lab.put(checker, "filler", "last").await;
        lab.sleep_ms(ELECTION_MS).await;
        let down = lab.leader().filter(|&it| it != behind).unwrap_or(leader);
        set_drift(&lab, &others(&lab, behind), -900_000);
        lab.crash(down);
        let leader = wait_for_successor(&lab, down).await?;
        if leader != behind {
            recover(&lab);
            lab.allow(client, &[]);
            let target = Target::new(&lab, lab.id(behind), &ids(&lab, &lab.everyone()));
            target.lead(Source::Install).await?;
        }
        lab.allow(client, &[behind]);
        append.await;
        let value = lab.get(client, key).await;
        check_appends(&value, client.number, 0..1)?;
        set_drift(&lab, &others(&lab, behind), 0);
        recover(&lab);
    }
    Ok(())
}

/// Appends a token to a key. The servers execute the append, but the client gets no reply. It can't
/// reach any server until snapshots cover the append. Returns the client and its unfinished append.
async fn append_without_reply(
    lab: &KvLab,
    checker: Client,
    key: &str,
) -> Outcome<(Client, Task<()>)> {
    let client = lab.client();
    cut_replies(lab, client);
    let value = token(client.number, 0);
    let mut append = start_append(lab, client, key, 0);
    if wait_for_append(lab, checker, key, &value).await.is_err() {
        // A clerk may need a reply before its first operation, for example to get its ID.
        lab.allow(client, &lab.everyone());
        wait_for_appends(lab, &[append], 1).await?;
        lab.put(client, key, "").await;
        cut_replies(lab, client);
        append = start_append(lab, client, key, 0);
        wait_for_append(lab, checker, key, &value).await?;
    }
    lab.allow(client, &[]);
    for number in 0..150 {
        lab.put(checker, "filler", number.to_string()).await;
    }
    Ok((client, append))
}

/// Reads a key until it contains a token. The client that appends it may need a while to find the
/// leader.
async fn wait_for_append(lab: &KvLab, client: Client, key: &str, token: &str) -> Outcome {
    for _ in 0..100 {
        if lab.get(client, key).await.contains(token) {
            return Ok(());
        }
        lab.sleep_ms(100).await;
    }
    fail!(NoProgress::Progress, "key {key} still lacks {token:?} after 100 reads in 10 s")
}

pub(super) async fn promised_index_3x(lab: KvLab) -> Outcome {
    const CLIENTS: usize = 4;
    let checker = lab.client();
    for round in 0..3_u64 {
        let key = round.to_string();
        let leader = lab.wait_for_leader().await?;
        lab.put(checker, key.clone(), token(checker.number, round)).await;
        let leader = lab.leader().unwrap_or(leader);
        // The leader is cut off. It assigns the next log indexes to the appends of its clients.
        lab.partition(&[vec![leader], others(&lab, leader)]);
        let mut appends = Vec::new();
        let waiting: Vec<Client> = (0..CLIENTS).map(|_| lab.client_of(&[leader])).collect();
        for &client in &waiting {
            appends.push(start_append(&lab, client, &key, 0));
            lab.sleep_ms(1).await;
        }
        lab.sleep_ms(20).await;
        // The majority assigns the same indexes to other commands.
        let majority = lab.client_of(&others(&lab, leader));
        for append in 0..2 * CLIENTS as u64 {
            lab.append(majority, key.clone(), token(majority.number, append)).await;
        }
        let done = count_finished(&appends);
        ensure!(done == 0, Unsafe::NoProgressInAMinority, "{done} appends completed");
        recover(&lab);
        wait_for_appends(&lab, &appends, CLIENTS).await?;
        let value = lab.get(checker, key).await;
        check_appends(&value, majority.number, 0..2 * CLIENTS as u64)?;
        for client in waiting {
            check_appends(&value, client.number, 0..1)?;
        }
    }
    lead_again_with_shorter_log(&lab).await
}

/// A cut-off leader accepts requests, loses their log entries to a new leader, and leads again. No
/// other command takes the indexes of these entries, so the leader can't learn from a command that
/// the entries are gone. It must still serve a client that repeats its request.
async fn lead_again_with_shorter_log(lab: &KvLab) -> Outcome {
    const CLIENTS: usize = 10;
    let leader = lab.wait_for_leader().await?;
    lab.partition(&[vec![leader], others(lab, leader)]);
    // The client `last` begins when the others have found the leader. Later, only this client repeats
    // its request.
    let first: Vec<Client> = (1..CLIENTS).map(|_| lab.client_of(&[leader])).collect();
    let mut appends: Vec<_> = first.iter().map(|&it| start_append(lab, it, "x", 0)).collect();
    let successor = wait_for_successor(lab, leader).await?;
    lab.sleep_ms(ELECTION_MS).await;
    for &client in &first {
        lab.allow(client, &[]);
    }
    let last = lab.client_of(&[leader]);
    appends.push(start_append(lab, last, "x", 0));
    lab.sleep_ms(ELECTION_MS).await;
    lab.heal();
    lab.sleep_ms(ELECTION_MS).await;
    // The old leader leads again, because its successor is down and the others have slow clocks.
    set_drift(lab, &others(lab, leader), -900_000);
    let down = lab.leader().filter(|&it| it != leader).unwrap_or(successor);
    lab.crash(down);
    let next = wait_for_successor(lab, down).await?;
    lab.allow(last, &lab.everyone());
    wait_for_retry(lab, last, &appends[CLIENTS - 1], next).await?;
    set_drift(lab, &others(lab, leader), 0);
    recover(lab);
    for (client, append) in first.into_iter().zip(&appends) {
        wait_for_retry(lab, client, append, next).await?;
    }
    Ok(())
}

pub(super) async fn quiet_leader_3x(lab: KvLab) -> Outcome {
    let checker = lab.client();
    for round in 0..3 {
        let leader = lab.wait_for_leader().await?;
        lab.put(checker, "x", token(checker.number, round)).await;
        let leader = lab.leader().unwrap_or(leader);
        // The followers store the entry but can't acknowledge it, so it isn't committed.
        let client = lab.client_of(&[leader]);
        set_links(&lab, &ids(&lab, &others(&lab, leader)), &[lab.id(leader)], false);
        let before = lab.status(leader).map(|status| status.last);
        let append = start_append(&lab, client, "x", 0);
        // The client may try other servers first.
        let is_proposed = || lab.status(leader).map(|status| status.last) != before;
        lab.poll(5, if before.is_some() { 20_000 } else { 5_000 }, is_proposed).await;
        lab.sleep_ms(if before.is_some() { 15 } else { 1_000 }).await;
        let pending = lab.status(leader).is_none_or(|status| status.last.index > status.commit);
        lab.note_reached(pending);
        lab.crash(leader);
        // From now on no client sends anything.
        lab.allow(client, &[]);
        wait_for_successor(&lab, leader).await?;
        lab.sleep_ms(ELECTION_MS).await;
        if lab.cluster().shows_raft() {
            for server in others(&lab, leader) {
                let status = lab.status(server).expect("it is up");
                ensure!(
                    status.commit == status.last.index,
                    NoProgress::QuietLeaderCommits,
                    "n{server} has committed only {} of {}, a second after the election: a leader \
                     must append an entry of its own term to commit older ones (section 5.4.2)",
                    status.commit,
                    status.last
                );
            }
        }
        recover(&lab);
        append.await;
    }
    // The history shows whether the value is right.
    lab.get(checker, "x").await;
    Ok(())
}

pub(super) async fn new_leader_read_3x(lab: KvLab) -> Outcome {
    const READERS: u64 = 8;
    let writer = lab.client();
    let mut number = 0;
    for _ in 0..6 {
        lab.wait_for_leader().await?;
        for _ in 0..3 {
            number += 1;
            lab.append(writer, "x", token(writer.number, number)).await;
        }
        // Only this leader knows that the last append is committed. The readers start before its
        // successor has committed anything.
        let leader = lab.wait_for_leader().await?;
        lab.crash(leader);
        let readers = Background::start(&lab, 0..READERS, |_, stop| {
            let (lab, client) = (lab.clone(), lab.client());
            async move {
                while !stop.get() {
                    lab.get(client, "x").await;
                    lab.sleep_between(0..10).await;
                }
            }
        });
        wait_for_successor(&lab, leader).await?;
        lab.sleep_ms(200).await;
        readers.stop().await;
        let value = lab.get(writer, "x").await;
        check_appends(&value, writer.number, 1..number + 1)?;
        lab.restart(leader);
    }
    Ok(())
}

pub(super) async fn paused_leader_3x(lab: KvLab) -> Outcome {
    let writer = lab.client();
    let mut still_leading = 0;
    for round in 0..6 {
        let leader = lab.wait_for_leader().await?;
        let id = lab.id(leader);
        lab.put(writer, "x", token(writer.number, 3 * round)).await;
        // The first read arrives shortly before or after the leader pauses. The second arrives
        // shortly before the leader resumes.
        let (early, late) = (lab.client_of(&[leader]), lab.client_of(&[leader]));
        let reads = [(early, 0), (late, 2_200)].map(|(client, wait)| {
            lab.fork(|lab| async move {
                lab.sleep_ms(wait).await;
                lab.get(client, "x").await
            })
        });
        lab.sleep_between(0..25).await;
        // The leader is cut off and paused, so it doesn't notice the election.
        lab.partition(&[vec![leader], others(&lab, leader)]);
        lab.world(|world| world.pause(id));
        wait_for_successor(&lab, leader).await?;
        lab.put(writer, "x", token(writer.number, 3 * round + 1)).await;
        lab.sleep_ms(2_500).await;
        // The old leader resumes, and gets the second read while it believes that it still leads.
        lab.world(|world| world.resume(id));
        lab.sleep_ms(1).await;
        still_leading += u32::from(lab.leaders().contains(&leader));
        lab.sleep_ms(300).await;
        lab.put(writer, "x", token(writer.number, 3 * round + 2)).await;
        recover(&lab);
        for client in [early, late] {
            lab.allow(client, &lab.everyone());
        }
        for read in reads {
            read.await;
        }
    }
    // Three of the six are enough, because a late vote request from before the cut can depose a
    // leader as soon as it resumes.
    lab.note_reached(still_leading >= 3);
    Ok(())
}

pub(super) async fn late_replies_3x(lab: KvLab) -> Outcome {
    let [writer, early, late] = [lab.client(), lab.client(), lab.client()];
    for round in 0..3 {
        lab.wait_for_leader().await?;
        lab.put(writer, "x", token(writer.number, 2 * round)).await;
        // These reads tell the clients which server leads.
        for reader in [early, late] {
            lab.get(reader, "x").await;
        }
        let leader = lab.wait_for_leader().await?;
        let followers = others(&lab, leader);
        for reader in [early, late] {
            lab.allow(reader, &[leader]);
        }
        // The followers reply to the leader, but their replies are held back. The first read needs
        // them.
        let links: Vec<_> = followers.iter().map(|&it| (lab.id(it), lab.id(leader))).collect();
        lab.world(|world| links.iter().for_each(|&(from, to)| world.clog(from, to)));
        let read = |client| lab.fork(|lab| async move { lab.get(client, "x").await });
        let early_read = read(early);
        lab.sleep_ms(300).await;
        // Another server leads, and overwrites the value. Only then the second read begins.
        lab.world(|world| links.iter().for_each(|&(from, to)| world.cut(to, from)));
        wait_for_successor(&lab, leader).await?;
        lab.allow(writer, &followers);
        lab.put(writer, "x", token(writer.number, 2 * round + 1)).await;
        let late_read = read(late);
        lab.sleep_ms(100).await;
        lab.world(|world| links.iter().for_each(|&(from, to)| world.unclog(from, to)));
        lab.sleep_ms(100).await;
        recover(&lab);
        early_read.await;
        let value = late_read.await;
        check_appends(&value, writer.number, 2 * round + 1..2 * round + 2)?;
    }
    get_before_late_acks(&store(&lab)).await
}
