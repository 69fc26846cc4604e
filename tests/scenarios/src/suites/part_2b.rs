//! Lab 2B: log replication.

use super::background::{agree_on, connect, disconnect, last_index};
use super::scenarios;
use harness::property::{NoProgress, Rule, Skipped, TooSlow};
use harness::raft_cluster::{RaftCluster, RaftLab, Retry};
use harness::{Failure, Outcome, ensure, fail};
use raft::Freedom;
use std::ops::RangeInclusive;

scenarios! { "2b" names_2b, RaftCluster;
    basic_agree_2b: 3 reliable plain, 3 results
        [TestBasicAgree2B "TestBasicAgree" "TestBasicAgree3B"]
        "all servers commit three commands, at indexes 1, 2 and 3";
    rpc_bytes_2b: 3 reliable plain, 2 speed
        [TestRPCBytes2B "TestRPCBytes3B"]
        "the leader sends each command to each follower about once";
    follower_failure_2b: 3 reliable plain, 2 results
        [TestFollowerFailure2B "For2023TestFollowerFailure2B" "TestFollowerFailure3B"]
        "commands commit without one of two followers, but not without both";
    leader_failure_2b: 3 reliable plain, 2 results
        [TestLeaderFailure2B "For2023TestLeaderFailure2B" "TestLeaderFailure3B"]
        "commands commit after the first of three servers fails, but not after the second";
    fail_agree_2b: 3 reliable plain, 2 results
        [TestFailAgree2B "TestFailAgree" "TestFailAgree3B"]
        "a follower that was cut off catches up after it reconnects";
    fail_no_agree_2b: 5 reliable plain, 2 results
        [TestFailNoAgree2B "TestFailNoAgree" "TestFailNoAgree3B"]
        "nothing commits while three of five servers are cut off";
    concurrent_starts_2b: 3 reliable plain, 2 results
        [TestConcurrentStarts2B "TestConcurrentStarts" "TestConcurrentStarts3B"]
        "five commands submitted at the same time all commit";
    rejoin_2b: 3 reliable plain, 3 results
        [TestRejoin2B "TestRejoin" "TestRejoin3B"]
        "a leader that was cut off replaces its uncommitted entries after it reconnects";
    backup_2b: 5 reliable plain, 4 speed
        [TestBackup2B "TestBackup" "TestBackup3B"]
        "a leader quickly repairs logs with many conflicting entries";
    count_2b: 3 reliable plain, 3 speed
        [TestCount2B "TestCount" "TestCount3B"]
        "an election, twelve commands and an idle second each need few RPCs";
}

/// Fails unless a command has the expected index, or a later one because of allowed no-ops.
fn check_index(lab: &RaftLab, index: u64, expected: u64) -> Outcome {
    let follows_no_ops = index > expected && !lab.is_of_lab();
    ensure!(index == expected || follows_no_ops, Rule::Index, "got {index}, not {expected}");
    Ok(())
}

async fn basic_agree_2b(lab: RaftLab) -> Outcome {
    for expected in 1..=3 {
        if !lab.has_used(Freedom::NoOp) && lab.is_of_lab() {
            lab.demand_uncommitted(expected)?;
        }
        let index = lab.one_number(expected * 100, lab.servers(), Retry::No).await?;
        check_index(&lab, index, expected)?;
    }
    Ok(())
}

/// The Go suite's limit for ten commands of 5,000 bytes.
const MAX_GO_BYTES: u64 = 200_000;

/// How many copies of such commands may cross the network in total. [`MAX_GO_BYTES`] is enough for
/// 38 appends, because an append with one such command has 5,210 bytes in the Go suite's codec.
const MAX_CROSSINGS: u64 = 38;

async fn rpc_bytes_2b(lab: RaftLab) -> Outcome {
    lab.one_number(99, lab.servers(), Retry::No).await?;
    let before = lab.bytes_total();
    for expected in 2..=11 {
        let command = lab.large_command(5_000);
        let index = lab.one(&command, lab.servers(), Retry::No).await?;
        check_index(&lab, index, expected)?;
    }
    let bytes = lab.bytes_total() - before;
    let outcome = if lab.is_opaque() { check_go_bytes(bytes) } else { check_crossings(bytes) };
    lab.demand_of_lab(Skipped::Traffic, outcome)
}

fn check_go_bytes(bytes: u64) -> Outcome {
    ensure!(
        bytes <= MAX_GO_BYTES,
        TooSlow::RpcBytes,
        "the servers sent {bytes} bytes for ten commands of 5,000 bytes, more than {MAX_GO_BYTES}"
    );
    Ok(())
}

fn check_crossings(bytes: u64) -> Outcome {
    let crossings = bytes / 5_000;
    ensure!(
        crossings >= 20,
        TooSlow::RpcBytes,
        "{bytes} bytes are too few to send ten commands of 5,000 bytes to two followers"
    );
    ensure!(
        crossings <= MAX_CROSSINGS,
        TooSlow::RpcBytes,
        "the servers sent {bytes} bytes, enough for {crossings} commands, more than {MAX_CROSSINGS}"
    );
    Ok(())
}

async fn follower_failure_2b(lab: RaftLab) -> Outcome {
    let n = lab.servers();
    lab.one_number(101, n, Retry::No).await?;
    let leader = lab.check_one_leader().await?;
    lab.disconnect((leader + 1) % n);
    lab.one_number(102, n - 1, Retry::No).await?;
    lab.sleep_ms(1_000).await;
    lab.one_number(103, n - 1, Retry::No).await?;

    let leader = lab.check_one_leader().await?;
    lab.disconnect((leader + 1) % n);
    lab.disconnect((leader + 2) % n);
    let Some(id) = lab.start(leader, b"104") else {
        fail!(NoProgress::AcceptsCommands, "leader n{leader} refused a command");
    };
    check_index(&lab, id.index.get(), 4)?;
    lab.sleep_ms(2_000).await;
    lab.demand_uncommitted(id.index.get())
}

async fn leader_failure_2b(lab: RaftLab) -> Outcome {
    let n = lab.servers();
    lab.one_number(101, n, Retry::No).await?;
    let first = lab.check_one_leader().await?;
    lab.disconnect(first);
    lab.one_number(102, n - 1, Retry::No).await?;
    lab.sleep_ms(1_000).await;
    lab.one_number(103, n - 1, Retry::No).await?;

    let second = lab.check_one_leader().await?;
    lab.disconnect(second);
    let next = last_index(&lab) + 1;
    for server in 0..n {
        lab.start(server, b"104");
    }
    lab.sleep_ms(2_000).await;
    lab.demand_uncommitted(next)
}

async fn fail_agree_2b(lab: RaftLab) -> Outcome {
    let n = lab.servers();
    lab.one_number(101, n, Retry::No).await?;
    let leader = lab.check_one_leader().await?;
    let cut = (leader + 1) % n;
    lab.disconnect(cut);
    lab.one_number(102, n - 1, Retry::No).await?;
    lab.one_number(103, n - 1, Retry::No).await?;
    lab.sleep_ms(1_000).await;
    lab.one_number(104, n - 1, Retry::No).await?;
    lab.one_number(105, n - 1, Retry::No).await?;

    lab.connect(cut);
    lab.one_number(106, n, Retry::Yes).await?;
    lab.sleep_ms(1_000).await;
    lab.one_number(107, n, Retry::Yes).await?;
    Ok(())
}

async fn fail_no_agree_2b(lab: RaftLab) -> Outcome {
    let n = lab.servers();
    lab.one_number(10, n, Retry::No).await?;
    let leader = lab.check_one_leader().await?;
    let followers = [1, 2, 3].map(|k| (leader + k) % n);
    disconnect(&lab, followers);
    let Some(id) = lab.start(leader, b"20") else {
        fail!(NoProgress::AcceptsCommands, "leader n{leader} refused a command");
    };
    check_index(&lab, id.index.get(), 2)?;
    lab.sleep_ms(2_000).await;
    lab.demand_uncommitted(id.index.get())?;

    connect(&lab, followers);
    // The new leader may be one of the three reconnected servers, which don't have entry 2.
    let leader = lab.check_one_leader().await?;
    let Some(id) = lab.start(leader, b"30") else {
        fail!(NoProgress::AcceptsCommands, "leader n{leader} refused a command");
    };
    let follows_no_ops = id.index.get() > 3 && !lab.is_of_lab();
    let is_expected = (2..=3).contains(&id.index.get()) || follows_no_ops;
    ensure!(is_expected, Rule::Index, "got {}, not 2 or 3", id.index);
    lab.one_number(1000, n, Retry::Yes).await?;
    Ok(())
}

async fn concurrent_starts_2b(lab: RaftLab) -> Outcome {
    let n = lab.servers();
    'attempts: for attempt in 0..5 {
        if attempt > 0 {
            lab.sleep_ms(3_000).await;
        }
        let leader = lab.check_one_leader().await?;
        let Some(first) = lab.start(leader, b"1") else { continue };
        let term = first.term;
        let starts: Vec<_> = (0..5_u64)
            .map(|i| {
                lab.fork(|lab| async move {
                    let command = (100 + i).to_string();
                    lab.start(leader, command.as_bytes()).filter(|id| id.term == term)
                })
            })
            .collect();
        let mut accepted = Vec::new();
        for start in starts {
            accepted.extend(start.await);
        }
        if (0..n).any(|server| lab.status(server).is_some_and(|status| status.term != term)) {
            continue;
        }
        let mut committed = Vec::new();
        for id in accepted {
            match lab.wait(id.index.get(), n, Some(term)).await? {
                Some(command) => committed.push(command),
                None => continue 'attempts,
            }
        }
        for number in 100..105_u64 {
            ensure!(
                committed.contains(&number.to_string().into_bytes()),
                NoProgress::Agreement,
                "command {number} is missing, although the leader did not change"
            );
        }
        return Ok(());
    }
    fail!(NoProgress::StableLeader, "the term changed in each of five attempts")
}

async fn rejoin_2b(lab: RaftLab) -> Outcome {
    let n = lab.servers();
    lab.one_number(101, n, Retry::Yes).await?;
    let first = lab.check_one_leader().await?;
    lab.disconnect(first);
    // These commands can't commit.
    for number in [102_u64, 103, 104] {
        lab.start(first, number.to_string().as_bytes());
    }
    // The new leader also puts a command at index 2.
    lab.one_number(103, 2, Retry::Yes).await?;
    let second = lab.check_one_leader().await?;
    lab.disconnect(second);
    lab.connect(first);
    lab.one_number(104, 2, Retry::Yes).await?;
    lab.connect(second);
    lab.one_number(105, n, Retry::Yes).await?;
    Ok(())
}

async fn backup_2b(lab: RaftLab) -> Outcome {
    let n = lab.servers();
    lab.one_random(n, Retry::Yes).await?;

    // The leader and one follower, cut off from the others, collect entries that can't commit.
    let first = lab.check_one_leader().await?;
    let at = |k: usize| (first + k) % n;
    disconnect(&lab, (2..5).map(at));
    for _ in 0..50 {
        lab.start(first, &lab.random_command());
    }
    lab.sleep_ms(500).await;
    lab.disconnect(at(0));
    lab.disconnect(at(1));

    // The other three commit many entries.
    connect(&lab, (2..5).map(at));
    agree_on(&lab, 50, 3).await?;

    // The leader of these three and one follower collect more entries that can't commit.
    let second = lab.check_one_leader().await?;
    let other = if second == at(2) { (second + 1) % n } else { at(2) };
    lab.disconnect(other);
    for _ in 0..50 {
        lab.start(second, &lab.random_command());
    }
    lab.sleep_ms(500).await;

    // Connect only the first leader, its follower, and the server that was cut off last.
    disconnect(&lab, 0..n);
    connect(&lab, [at(0), at(1), other]);
    agree_on(&lab, 50, 3).await?;

    connect(&lab, 0..n);
    lab.one_random(n, Retry::Yes).await?;
    Ok(())
}

fn check_rpcs(lab: &RaftLab, rpcs: u64, allowed: RangeInclusive<u64>, purpose: &str) -> Outcome {
    if allowed.contains(&rpcs) {
        return Ok(());
    }
    let facts = match allowed.into_inner() {
        (0, most) => format!("{rpcs} RPCs {purpose}, more than {most}"),
        (least, most) => format!("{rpcs} RPCs {purpose}, not {least} to {most}"),
    };
    lab.demand_of_lab(Skipped::Traffic, Err(Failure::new(TooSlow::RpcCount, facts)))
}

async fn count_2b(lab: RaftLab) -> Outcome {
    let n = lab.servers();
    lab.check_one_leader().await?;
    let elected = lab.rpcs_handled();
    check_rpcs(&lab, elected, 1..=30, "to elect a leader")?;

    'attempts: for attempt in 0..5 {
        if attempt > 0 {
            lab.sleep_ms(3_000).await;
        }
        let leader = lab.check_one_leader().await?;
        let before = lab.rpcs_handled();
        let Some(first) = lab.start(leader, b"1") else { continue };
        let mut commands = Vec::new();
        for i in 1..=11_u64 {
            let command = lab.random_command();
            match lab.start(leader, &command) {
                Some(id) if id.term == first.term => {
                    check_index(&lab, id.index.get(), first.index.get() + i)?;
                    commands.push((id.index.get(), command));
                }
                _ => continue 'attempts,
            }
        }
        for &(index, ref command) in &commands[..10] {
            match lab.wait(index, n, Some(first.term)).await? {
                None => continue 'attempts,
                Some(there) => ensure!(
                    there == *command,
                    NoProgress::Agreement,
                    "the command at index {index} isn't the one that the leader put there"
                ),
            }
        }
        let after = lab.rpcs_handled();
        if (0..n).any(|s| lab.status(s).is_some_and(|status| status.term != first.term)) {
            continue;
        }
        check_rpcs(&lab, after - before, 0..=42, "for twelve commands")?;
        lab.sleep_ms(1_000).await;
        return check_rpcs(&lab, lab.rpcs_handled() - after, 0..=60, "in an idle second");
    }
    fail!(NoProgress::StableLeader, "the term changed in each of five attempts")
}
