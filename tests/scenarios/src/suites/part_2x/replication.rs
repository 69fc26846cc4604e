//! Scenarios about replication: figure 8 of the paper, and late acknowledgements.

use super::controlled::{ControlledCluster, id, twice};
use super::freedoms::{Figure8, figure_8_with_no_ops};
use crate::suites::background::connect;
use harness::property::{NoProgress, Rule, Skipped, TooSlow, Unsafe};
use harness::raft_cluster::{RaftLab, Retry};
use harness::{Failure, Outcome, ensure};
use labrpc::Network;
use raft::{Freedom, Index};

impl ControlledCluster {
    /// Reproduces figure 8 up to (c): server 0 leads again, and its old entry 2 is on a majority.
    /// Returns the index of that entry.
    async fn reproduce_figure_8_until_c(&self) -> Outcome<Index> {
        let outcome = self.play_figure_8_until_c().await;
        ensure!(
            !self.lab.has_used(Freedom::NoOp),
            Rule::NoEntriesOfItsOwn,
            "figure 8 needs a leader without an entry of its term"
        );
        outcome
    }

    async fn play_figure_8_until_c(&self) -> Outcome<Index> {
        self.elect(0, &[1, 2, 3, 4]).await?;
        self.connect_all();
        self.lab.one("first", 5, Retry::Yes).await?;
        // (a) Server 0 leads, and its entry 2 reaches server 1 only.
        self.elect(0, &[1, 2, 3]).await?;
        self.connect_star(0, &[1]);
        let two = self.propose(0, "old")?;
        self.wait_for_log_end(1, two).await?;
        // (b) Server 0 crashes. Server 4 leads with the votes of 2 and 3, and has another entry 2.
        self.lab.crash(0);
        self.elect(4, &[2, 3]).await?;
        self.connect_only(&[]);
        self.propose(4, "rival")?;
        self.lab.crash(4);
        // (c) Server 0 leads again with the votes of 1 and 2, and copies its entry 2 to server 2.
        self.lab.restart(0);
        self.elect(0, &[1, 2]).await?;
        self.wait_for_log_end(2, two).await?;
        self.lab.sleep_ms(500).await;
        Ok(two)
    }
}

pub(super) async fn figure_8_2x(lab: RaftLab) -> Outcome {
    if !lab.is_of_lab() {
        return figure_8_with_no_ops(&lab, Figure8::Replaced)?.release_and_agree().await;
    }
    let cluster = ControlledCluster::new(lab.clone());
    let two = cluster.reproduce_figure_8_until_c().await?.get();
    cluster
        .demand_commit_at_most(two - 1, "no entry of the leader's current term is on a majority")?;
    // (d) Server 0 crashes. Server 4 wins the election, because its last entry has a later term.
    // Then it replaces entry 2 on the other servers.
    lab.crash(0);
    lab.restart(4);
    cluster.elect(4, &[1, 2, 3]).await?;
    // Repeat the proposal, because another server can depose server 4 before the entry is
    // committed.
    for _ in 0..20 {
        lab.start(4, b"after the rival");
        lab.sleep_ms(500).await;
        if lab.n_committed(two) >= 3 {
            break;
        }
    }
    ensure!(
        lab.n_committed(two) >= 3,
        NoProgress::Agreement,
        "n4 and two others did not agree within 10 s"
    );
    ensure!(
        lab.command_at(two).as_deref() == Some(b"rival"),
        NoProgress::Figure8,
        "entry 2 is not that of n4"
    );
    cluster.reconnect_and_agree().await
}

pub(super) async fn figure_8_committed_2x(lab: RaftLab) -> Outcome {
    if !lab.is_of_lab() {
        return figure_8_with_no_ops(&lab, Figure8::Committed)?.release_and_agree().await;
    }
    let cluster = ControlledCluster::new(lab.clone());
    let two = cluster.reproduce_figure_8_until_c().await?.get();
    // (e) Before server 0 crashes, an entry of its current term reaches a majority.
    let three = cluster.propose(0, "own")?;
    lab.wait(three.get(), 3, None).await?;
    lab.crash(0);
    lab.restart(4);
    let won = cluster.try_elect(4, &[1, 2, 3]).await;
    ensure!(!won, Unsafe::LeaderCompleteness, "n4 leads without a committed entry");
    cluster.reconnect_and_agree().await?;
    ensure!(
        lab.command_at(two).as_deref() == Some(b"old"),
        NoProgress::Figure8,
        "entry 2 was lost"
    );
    Ok(())
}

pub(super) async fn kept_match_index_2x(lab: RaftLab) -> Outcome {
    let cluster = ControlledCluster::start(&lab).await?;
    // Server 1 acknowledges entries 2 to 5 of server 0. They can't commit, because no other server
    // gets them.
    cluster.elect(0, &[1, 2, 3]).await?;
    cluster.connect_star(0, &[1]);
    cluster.replicate(0, 1, &["a", "b", "c", "d"]).await?;
    lab.sleep_ms(50).await;
    // Server 2 leads, and replaces these entries with its own entry 2 on all servers.
    cluster.elect_unopposed(2, &[3, 4]).await?;
    let two = cluster.propose(2, "x")?;
    cluster.connect_star(2, &[0, 1, 3, 4]);
    for server in [0, 1, 3, 4] {
        cluster.wait_for_log_end(server, two).await?;
    }
    lab.wait(two.get(), 5, None).await?;
    // Server 0 leads again. Only server 2 gets its next entries. Server 1 doesn't get them,
    // although it once acknowledged entries up to 5.
    cluster.elect(0, &[1, 2, 3, 4]).await?;
    lab.sleep_ms(300).await;
    cluster.connect_star(0, &[2]);
    let shared = cluster.status_of(0).last.index.get();
    cluster.replicate(0, 2, &["p", "q"]).await?;
    lab.sleep_ms(300).await;
    cluster.demand_commit_at_most(shared, "only two of five servers have the next entries")?;
    cluster.elect(3, &[1, 4]).await?;
    cluster.reconnect_and_agree().await
}

/// Server 0 gets each acknowledgement of server 1 a second time, when server 1 has acknowledged later
/// entries. The leader must not send these entries again.
async fn acknowledge_twice(cluster: &ControlledCluster) -> Outcome {
    const ENTRIES: u64 = 30;
    const BYTES: usize = 1_000;
    let lab = &cluster.lab;
    cluster.elect(0, &[1, 2, 3]).await?;
    cluster.connect_star(0, &[1]);
    lab.world(|world| world.set_link(id(1), id(0), Some(twice(500))));
    let received = || lab.world(|world| world.traffic(id(1)).bytes);
    let (before, mut last) = (received(), Index::BEFORE_FIRST);
    for _ in 0..ENTRIES {
        last = cluster.propose(0, lab.large_command(BYTES))?;
        lab.sleep_ms(20).await;
    }
    cluster.wait_for_log_end(1, last).await?;
    lab.sleep_ms(600).await;
    let times = (received() - before) / (ENTRIES * BYTES as u64);
    ensure!(
        times <= 3,
        TooSlow::RpcBytes,
        "late copies of acknowledgements made n0 send each entry {times} times on average"
    );
    lab.world(|world| world.set_link(id(1), id(0), None));
    cluster.reconnect_and_agree().await
}

pub(super) async fn stale_replies_2x(lab: RaftLab) -> Outcome {
    let cluster = ControlledCluster::start(&lab).await?;
    // Server 1 acknowledges entries 2 to 5 of server 0. Duplicates of the acknowledgements are
    // still in transit.
    cluster.elect(0, &[1, 2, 3]).await?;
    cluster.connect_star(0, &[1]);
    lab.world(|world| world.set_link(id(1), id(0), Some(twice(1_000))));
    cluster.replicate(0, 1, &["a", "b", "c", "d"]).await?;
    lab.sleep_ms(20).await;
    lab.world(|world| {
        world.set_link(id(1), id(0), None);
        world.clog(id(1), id(0));
    });
    // Server 2 leads, and replaces these entries with its own entry 2. The link from server 1 to
    // server 0 stays clogged.
    let isolate = |pairs: &[(usize, usize)]| {
        lab.world(|world| {
            for from in 0..5 {
                for to in 0..5 {
                    let stale = (from, to) == (1, 0);
                    if stale || pairs.contains(&(from, to)) || pairs.contains(&(to, from)) {
                        world.mend(id(from), id(to));
                    } else {
                        world.cut(id(from), id(to));
                    }
                }
            }
        });
    };
    isolate(&[(2, 3), (2, 4)]);
    cluster.slow_down(&[3, 4]);
    cluster.wait_until("n2 leads", || cluster.status_of(2).is_leader).await?;
    let two = cluster.propose(2, "x")?;
    isolate(&[(2, 0), (2, 1), (2, 3), (2, 4)]);
    for server in [0, 1, 3, 4] {
        cluster.wait_for_log_end(server, two).await?;
    }
    // Server 0 leads again, with the votes of servers 2, 3 and 4. Only server 2 gets its next
    // entries.
    isolate(&[(0, 2), (0, 3), (0, 4)]);
    cluster.slow_down(&[2, 3, 4]);
    let again = cluster.status_of(2).term;
    let leads = || cluster.status_of(0).is_leader && cluster.status_of(0).term > again;
    cluster.wait_until("n0 leads again", leads).await?;
    cluster.reset_clocks();
    lab.sleep_ms(300).await;
    isolate(&[(0, 2)]);
    let shared = cluster.status_of(0).last.index.get();
    cluster.replicate(0, 2, &["p", "q", "r"]).await?;
    lab.sleep_ms(100).await;
    // The duplicates arrive: they acknowledge entries 2 to 5, which have been replaced.
    lab.sleep_ms(1_000).await;
    lab.world(|world| world.unclog(id(1), id(0)));
    lab.sleep_ms(300).await;
    cluster.demand_commit_at_most(shared, "only two of five servers have the next entries")?;
    cluster.elect(3, &[1, 4]).await?;
    cluster.reconnect_and_agree().await?;
    if lab.is_of_lab() { acknowledge_twice(&cluster).await } else { Ok(()) }
}

pub(super) async fn replay_2x(lab: RaftLab) -> Outcome {
    let n = lab.servers();
    lab.check_durability_every_step();
    for number in 1..=20 {
        lab.one_number(number, n, Retry::Yes).await?;
    }
    for _ in 0..3 {
        for server in 0..n {
            lab.restart(server);
        }
        connect(&lab, 0..n);
        let last = lab.one_random(n, Retry::Yes).await?;
        for index in 1..=last {
            let count = lab.n_committed(index);
            ensure!(
                count == n,
                NoProgress::Replay,
                "only {count} of {n} servers have applied entry {index} since they restarted"
            );
        }
    }
    Ok(())
}

pub(super) async fn back_up_2x(lab: RaftLab) -> Outcome {
    let cluster = ControlledCluster::sampled(lab.clone());
    lab.one("first", 3, Retry::Yes).await?;
    // Server 0 has 2,000 entries of one term that no other server has.
    cluster.elect(0, &[1, 2]).await?;
    cluster.connect_only(&[]);
    for _ in 0..2_000 {
        cluster.propose(0, "nowhere else")?;
    }
    // The other two servers agree on 1,500 entries of three other terms.
    for leader in [1, 2, 1] {
        cluster.elect(leader, &[3 - leader]).await?;
        for _ in 0..500 {
            cluster.propose(leader, "everywhere")?;
        }
        let last = cluster.status_of(leader).last.index;
        lab.wait(last.get(), 2, None).await?;
    }
    // Server 2 leads, and has to find the first entry of server 0 that conflicts with its own log.
    cluster.elect(2, &[1]).await?;
    let handled = || lab.world(|world| world.traffic(id(0)).rpcs);
    let before = handled();
    cluster.connect_star(2, &[0, 1]);
    let conflicting = cluster.status_of(0).last;
    let discards = || cluster.status_of(0).last != conflicting;
    let repair = cluster.wait_until("n0 discards its conflicting entries", discards).await;
    let rpcs = handled() - before;
    let repair = if rpcs > 30 {
        let facts = format!(
            "repairing a log took {rpcs} RPCs{}, more than 30. Likely cause: the leader backs up by \
             one entry for each round trip, and not by a whole term (section 5.3)",
            if repair.is_ok() { "" } else { " so far" }
        );
        Err(Failure::new(TooSlow::FastBackUp, facts))
    } else {
        repair?;
        cluster.wait_for_log_end(0, cluster.status_of(2).last.index).await
    };
    lab.demand_of_lab(Skipped::SlowRepair, repair)?;
    cluster.reconnect_and_agree().await
}

pub(super) async fn open_load_2x(lab: RaftLab) -> Outcome {
    let n = lab.servers();
    lab.one_random(n, Retry::Yes).await?;
    let traffic = || {
        let cluster = lab.cluster();
        (cluster.totals().delivered + cluster.totals().dropped, cluster.highest_applied())
    };
    let (messages, committed) = traffic();
    let (mut leader, mut accepted) = (0, 0_u64);
    for _ in 0..3_000 {
        let command = lab.random_command();
        if lab.start(leader, &command).is_some() {
            accepted += 1;
        } else {
            leader = (leader + 1) % n;
        }
        lab.sleep_ms(1).await;
    }
    let (messages, committed) = (traffic().0 - messages, traffic().1 - committed);
    lab.demand_of_lab(Skipped::Traffic, check_load(n, messages, accepted, committed))?;
    lab.set_network(Network::reliable());
    lab.one_random(n, Retry::Yes).await?;
    Ok(())
}

fn check_load(servers: usize, messages: u64, accepted: u64, committed: u64) -> Outcome {
    ensure!(
        messages <= 4 * servers as u64 * committed,
        TooSlow::MessageBound,
        "{messages} messages for {committed} commands with {servers} servers, more than 4 per server \
         and command"
    );
    ensure!(
        2 * committed >= accepted,
        TooSlow::KeepsUp,
        "only {committed} of {accepted} accepted commands were committed within 3 s"
    );
    Ok(())
}
