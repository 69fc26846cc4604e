//! Scenarios about elections, such as double votes, late votes, and leaders that are cut off.

use super::controlled::{ControlledCluster, id, twice};
use super::freedoms::{double_vote_with_pre_vote, stale_votes_with_pre_vote};
use crate::suites::background::{agree_on, last_index};
use harness::property::{NoProgress, Rule, Skipped, Unsafe};
use harness::raft_cluster::{RaftLab, Retry};
use harness::{Failure, Outcome, ensure, fail};
use labrpc::{Chance, CrashPoint, Network};
use raft::{Freedom, Term};
use std::time::Duration;

/// Gives no verdict if a script never reached its situation, unless a forbidden pre-vote is the
/// cause.
fn check_reached(lab: &RaftLab, times: u32, facts: &str) -> Outcome {
    let has_forbidden_pre_vote = lab.is_of_lab() && lab.has_used(Freedom::PreVote);
    ensure!(times > 0 || !has_forbidden_pre_vote, Rule::NewTerm, "{facts}");
    ensure!(times > 0, Skipped::NotReached, "{facts}");
    Ok(())
}

/// Fails for a rule that makes elections faster, if the Raft is a solution of lab 2.
fn miss_rule(lab: &RaftLab, property: NoProgress, facts: String) -> Outcome {
    lab.demand_of_lab(Skipped::Figure2, Err(Failure::new(property, facts)))
}

pub(super) async fn double_vote_2x(lab: RaftLab) -> Outcome {
    if !lab.is_of_lab() {
        return double_vote_with_pre_vote(&lab)?.release_and_agree().await;
    }
    ask_for_two_votes(&lab, 4, None).await
}

/// Servers 0 and 1 campaign in the same term. Server 2 gets the request of server 0, restarts, and
/// gets the request of server 1. At most one of them may win. With `point`, server 2 crashes while
/// it handles the first request.
pub(super) async fn ask_for_two_votes(
    lab: &RaftLab,
    times: usize,
    point: Option<CrashPoint>,
) -> Outcome {
    let cluster = ControlledCluster::start(lab).await?;
    cluster.skip_with_pre_vote()?;
    let mut tied_elections = 0;
    for _ in 0..times {
        cluster.elect_with_followers(2, &[0, 1]).await?;
        // Servers 0 and 1 both campaign. Their vote requests to server 2 are held back, and can
        // arrive after it has restarted.
        cluster.connect_only(&[(0, 2), (1, 2)]);
        lab.set_network(Network { across_lives: true, ..Network::reliable() });
        lab.world(|world| {
            for (from, to) in [(0, 2), (1, 2), (2, 0), (2, 1)] {
                world.clog(id(from), id(to));
            }
        });
        let both_in = |term: Term| {
            let [a, b] = [0, 1].map(|server| cluster.status_of(server));
            a.term == b.term && a.term > term && !a.is_leader && !b.is_leader
        };
        let before = cluster.status_of(2).term;
        if cluster.wait_until("two candidates in one term", || both_in(before)).await.is_err() {
            continue;
        }
        tied_elections += 1;
        // After this pause, the vote requests of both servers are held back.
        lab.sleep_ms(8).await;
        if let Some(point) = point {
            lab.crash_at(2, point);
        }
        lab.world(|world| world.unclog(id(0), id(2)));
        lab.sleep_ms(1).await;
        lab.world(|world| world.restart(id(2)).expect("its disk is not lost"));
        lab.world(|world| world.unclog(id(1), id(2)));
        lab.sleep_ms(1).await;
        lab.world(|world| {
            world.unclog(id(2), id(0));
            world.unclog(id(2), id(1));
        });
        lab.sleep_ms(20).await;
        let [a, b] = [0, 1].map(|server| cluster.status_of(server));
        let both_lead = a.is_leader && b.is_leader && a.term == b.term;
        ensure!(!both_lead, Unsafe::ElectionSafety, "n0 and n1 both lead {}", a.term);
        lab.set_network(Network::reliable());
        cluster.reconnect_and_agree().await?;
    }
    check_reached(lab, tied_elections, "n0 and n1 never campaigned in the same term")
}

pub(super) async fn stale_votes_2x(lab: RaftLab) -> Outcome {
    if !lab.is_of_lab() {
        return stale_votes_with_pre_vote(&lab)?.release_and_agree().await;
    }
    let cluster = ControlledCluster::start(&lab).await?;
    let mut late_votes = 0;
    for _ in 0..10 {
        if late_votes == 3 {
            break;
        }
        cluster.elect(4, &[0, 1, 2, 3]).await?;
        // Servers 2 and 3 vote for server 0, but their votes are held back.
        cluster.connect_star(0, &[2, 3]);
        lab.world(|world| {
            world.clog(id(2), id(0));
            world.clog(id(3), id(0));
        });
        let before = (0..5).map(|server| cluster.status_of(server).term).max().unwrap_or_default();
        let voted = || [0, 2, 3].iter().all(|&server| cluster.status_of(server).term > before);
        cluster.wait_until("n2 and n3 get vote requests of n0", voted).await?;
        lab.sleep_ms(10).await;
        lab.world(|world| {
            world.pause(id(0));
            for to in 1..5 {
                world.cut(id(0), id(to));
            }
        });
        let campaigned = cluster.status_of(0).term;
        // Server 1 wins a later election.
        for voter in [2, 3, 4] {
            lab.set_link(1, voter, true);
        }
        cluster.slow_down(&[2, 3, 4]);
        let rival = || {
            let status = cluster.status_of(1);
            (status.is_leader && status.term > campaigned).then_some(status.term)
        };
        cluster.wait_until("n1 leads in a later term", || rival().is_some()).await?;
        // Server 0 resumes. When it campaigns in the term of server 1, the old votes arrive.
        lab.world(|world| world.resume(id(0)));
        for _ in 0..2_000 {
            let (own, rival) = (cluster.status_of(0), rival());
            if rival.is_none_or(|rival| own.term > rival) {
                break;
            }
            if Some(own.term) == rival {
                late_votes += 1;
                lab.world(|world| {
                    world.unclog(id(2), id(0));
                    world.unclog(id(3), id(0));
                });
                lab.sleep_ms(1).await;
                let own = cluster.status_of(0);
                ensure!(
                    !(own.is_leader && Some(own.term) == rival),
                    Unsafe::ElectionSafety,
                    "n0 leads {} with votes of {campaigned}, but n1 leads it too",
                    own.term
                );
                break;
            }
            lab.sleep_ms(5).await;
        }
        cluster.reconnect_and_agree().await?;
    }
    check_reached(&lab, late_votes, "n0 never campaigned in the term of n1")
}

pub(super) async fn even_split_2x(lab: RaftLab) -> Outcome {
    let cluster = ControlledCluster::new(lab.clone());
    for _ in 0..3 {
        lab.one_random(4, Retry::Yes).await?;
        let leader = lab.check_one_leader().await?;
        let last = last_index(&lab);
        let at = |k: usize| (leader + k) % 4;
        cluster.connect_only(&[(at(0), at(1)), (at(2), at(3))]);
        for server in 0..4 {
            lab.start(server, &lab.random_command());
        }
        lab.sleep_ms(2_000).await;
        for server in [at(2), at(3)] {
            let status = cluster.status_of(server);
            ensure!(
                !status.is_leader,
                Unsafe::Majority,
                "n{server} leads with only two of four servers"
            );
        }
        // If an election needs three servers, one of them has the entry. So no client is harmed.
        if lab.is_of_lab()
            && let Err(early) = cluster.demand_commit_at_most(last, "only two servers have it")
        {
            fail!(Rule::HalfIsNoMajority, "{}", early.facts);
        }
        cluster.reconnect_and_agree().await?;
    }
    Ok(())
}

pub(super) async fn one_way_2x(lab: RaftLab) -> Outcome {
    let n = lab.servers();
    lab.check_durability_every_step();
    for _ in 0..3 {
        lab.one_random(n, Retry::Yes).await?;
        let leader = lab.check_one_leader().await?;
        lab.world(|world| {
            (0..n).filter(|&to| to != leader).for_each(|to| world.cut(id(leader), id(to)));
        });
        lab.sleep_ms(3_000).await;
        let status = lab.status(leader);
        let steps_down = status.is_some_and(|status| !status.is_leader);
        ensure!(
            steps_down,
            lab.or_unreached(NoProgress::OldLeaderStepsDown),
            "n{leader} still leads but reaches no server"
        );
        let next = lab.check_one_leader().await?;
        ensure!(next != leader, NoProgress::OneLeader, "n{leader} leads but reaches no server");
        lab.one_random(n - 1, Retry::Yes).await?;
        lab.connect(leader);
    }
    lab.one_random(n, Retry::Yes).await?;
    Ok(())
}

pub(super) async fn paused_leader_2x(lab: RaftLab) -> Outcome {
    let n = lab.servers();
    lab.check_durability_every_step();
    for _ in 0..4 {
        lab.one_random(n, Retry::Yes).await?;
        let leader = lab.check_one_leader().await?;
        // The leader pauses with entries that no other server has.
        for _ in 0..5 {
            lab.start(leader, &lab.random_command());
        }
        lab.world(|world| world.pause(id(leader)));
        lab.sleep_ms(1_500).await;
        agree_on(&lab, 5, n - 1).await?;
        lab.world(|world| world.resume(id(leader)));
        lab.one_random(n, Retry::Yes).await?;
    }
    Ok(())
}

pub(super) async fn slow_network_2x(lab: RaftLab) -> Outcome {
    let n = lab.servers();
    lab.check_durability_every_step();
    let ms = Duration::from_millis;
    lab.set_network(Network { delay: ms(70)..ms(90), ..Network::reliable() });
    let first = lab.one_random(n, Retry::Yes).await?;
    let highest = || (0..n).filter_map(|s| lab.status(s)).map(|it| it.term).max();
    // Each time the leader is cut off, the others elect a new one within a few terms.
    for _ in 0..5 {
        let leader = lab.check_one_leader().await?;
        let before = highest().map_or(0, Term::get);
        lab.disconnect(leader);
        lab.sleep_ms(4_000).await;
        let terms = highest().map_or(0, Term::get) - before;
        if terms > 9 {
            let facts = format!("{terms} terms in 4 s, more than 9");
            miss_rule(&lab, NoProgress::SettledElection, facts)?;
        }
        lab.connect(leader);
        lab.one_random(n, Retry::Yes).await?;
    }
    ensure!(
        lab.n_committed(first) == n,
        NoProgress::Agreement,
        "not all servers have entry {first}"
    );
    Ok(())
}

pub(super) async fn vote_resets_timer_2x(lab: RaftLab) -> Outcome {
    let cluster = ControlledCluster::start(&lab).await?;
    for _ in 0..12 {
        // Without their leader, one of servers 1 and 2 campaigns, and the other votes for it.
        cluster.elect(0, &[1, 2]).await?;
        cluster.connect_only(&[(1, 2)]);
        let terms = || [1, 2].map(|server| cluster.status_of(server).term);
        let before = terms()[0].max(terms()[1]);
        let have_voted = || terms().iter().all(|&term| term > before);
        lab.poll(1, 5_000, have_voted).await;
        ensure!(
            have_voted(),
            lab.or_unreached(NoProgress::Election),
            "n1 and n2 are still in {:?} after 5 s",
            terms()
        );
        // The voter gets no heartbeats. It must still wait longer than a heartbeat interval before
        // it campaigns.
        cluster.connect_only(&[]);
        let voted = terms();
        lab.sleep_ms(120).await;
        if terms() != voted {
            let facts = format!(
                "n1 or n2 voted in {voted:?}, but campaigned within 120 ms: they are in {:?}",
                terms()
            );
            miss_rule(&lab, NoProgress::TimerResetOnGrantingAVote, facts)?;
        }
    }
    cluster.reconnect_and_agree().await
}

pub(super) async fn outdated_candidate_2x(lab: RaftLab) -> Outcome {
    let cluster = ControlledCluster::start(&lab).await?;
    for _ in 0..3 {
        // Server 4 misses some entries.
        cluster.elect(0, &[1, 2, 3, 4]).await?;
        cluster.connect_star(0, &[1, 2, 3]);
        agree_on(&lab, 5, 4).await?;
        // The leader is cut off. Server 4 has a fast clock and campaigns constantly, but can't win
        // with its outdated log.
        lab.world(|world| world.set_drift(id(4), 2_000_000));
        cluster.connect_only(&[(1, 2), (1, 3), (1, 4), (2, 3), (2, 4), (3, 4)]);
        let led = elects_one_of(&cluster, &[1, 2, 3]).await;
        ensure!(led, NoProgress::Election, "the campaigns of n4 prevented an election for 5 s");
        lab.world(|world| world.set_drift(id(4), 0));
        cluster.reconnect_and_agree().await?;
    }
    Ok(())
}

/// Waits up to 5 s for one of these servers to become leader. Returns whether that happened.
async fn elects_one_of(cluster: &ControlledCluster, servers: &[usize]) -> bool {
    let led = || servers.iter().any(|&server| cluster.status_of(server).is_leader);
    cluster.lab.poll(10, 5_000, led).await || led()
}

pub(super) async fn deaf_leader_2x(lab: RaftLab) -> Outcome {
    let cluster = ControlledCluster::start(&lab).await?;
    cluster.skip_with_pre_vote()?;
    for _ in 0..3 {
        // Server 4 misses an entry, and campaigns in later terms.
        cluster.elect(0, &[1, 2, 3, 4]).await?;
        cluster.connect_star(0, &[1, 2, 3]);
        lab.one_random(4, Retry::Yes).await?;
        let campaigned = || cluster.status_of(4).term > cluster.status_of(0).term;
        cluster.wait_until("n4 campaigns", campaigned).await?;
        // Servers 1 to 3 learn of the later term from server 4, which can't win with its outdated
        // log. They still get heartbeats of server 0, which receives nothing and so doesn't step
        // down.
        cluster.connect_only(&[(1, 2), (1, 3), (1, 4), (2, 3), (2, 4), (3, 4)]);
        let led = cluster.status_of(0).term;
        let send_heartbeats = || lab.world(|world| (1..4).for_each(|to| world.mend(id(0), id(to))));
        send_heartbeats();
        let have_learned = || (1..4).all(|server| cluster.status_of(server).term > led);
        if !lab.poll(10, 2_000, have_learned).await {
            // A server may ignore vote requests while it hears a leader (section 6).
            lab.world(|world| (1..4).for_each(|to| world.cut(id(0), id(to))));
            cluster.wait_until("n1, n2 and n3 begin a later term", have_learned).await?;
            send_heartbeats();
        }
        ensure!(
            elects_one_of(&cluster, &[1, 2, 3]).await,
            NoProgress::Election,
            "the heartbeats of n0, which leads an earlier term, prevented an election for 5 s"
        );
        // Now server 0 gets replies to its heartbeats, but no requests. The replies have a later term.
        let only_replies = Network { request_loss: Chance::of(1, 1), ..Network::reliable() };
        let set_links = |network: Option<&Network>| {
            lab.world(|world| {
                (1..4).for_each(|from| world.set_link(id(from), id(0), network.cloned()));
            });
        };
        set_links(Some(&only_replies));
        lab.world(|world| (1..4).for_each(|from| world.mend(id(from), id(0))));
        let steps_down = || cluster.status_of(0).term > led;
        let adopts = cluster.wait_until("n0 adopts the later term in replies", steps_down).await;
        lab.demand_of_lab(Skipped::Figure2, adopts)?;
        set_links(None);
        cluster.reconnect_and_agree().await?;
    }
    Ok(())
}

/// Cuts all links, and waits until server 1 has given up its leader, because a server may ignore
/// vote requests while it believes in one (section 6). Server 0 then gets the term of server 1,
/// which is returned, and campaigns next.
async fn leave_without_leader(cluster: &ControlledCluster) -> Outcome<Term> {
    let led = cluster.elect_with_followers(2, &[0, 1]).await?;
    cluster.connect_only(&[]);
    cluster.slow_down(&[0]);
    cluster.wait_until("n1 campaigns", || cluster.status_of(1).term > led).await?;
    cluster.slow_down(&[1]);
    let term = cluster.status_of(1).term;
    cluster.wait_until("n0 campaigns", || cluster.status_of(0).term >= term).await?;
    Ok(term)
}

pub(super) async fn repeated_vote_2x(lab: RaftLab) -> Outcome {
    let cluster = ControlledCluster::start(&lab).await?;
    cluster.skip_with_pre_vote()?;
    for _ in 0..3 {
        // Server 0 campaigns. Server 1 gets each of its vote requests twice, 50 ms apart.
        let before = leave_without_leader(&cluster).await?;
        lab.world(|world| {
            world.set_link(id(0), id(1), Some(twice(50)));
            world.mend(id(0), id(1));
        });
        // The first vote is lost, because the link back is still cut.
        let voted = || cluster.status_of(1).term > before;
        cluster.wait_until("n1 gets a vote request of n0", voted).await?;
        lab.world(|world| world.mend(id(1), id(0)));
        let term = cluster.status_of(0).term;
        let decided = || cluster.status_of(0).is_leader || cluster.status_of(0).term > term;
        cluster.wait_until("n0 wins or campaigns again", decided).await?;
        if cluster.status_of(0).term != term {
            let facts =
                format!("n1 voted for n0 in {term}, but didn't confirm that when n0 asked again");
            miss_rule(&lab, NoProgress::RepeatedVote, facts)?;
        }
        lab.world(|world| world.set_link(id(0), id(1), None));
        cluster.reconnect_and_agree().await?;
    }
    let mut asked_again = false;
    for _ in 0..3 {
        // Server 0 campaigns, and its first vote requests are lost.
        let before = leave_without_leader(&cluster).await?;
        let campaigns = || cluster.status_of(0).term > before;
        cluster.wait_until("n0 campaigns", campaigns).await?;
        let term = cluster.status_of(0).term;
        lab.set_link(0, 1, true);
        let decided = || cluster.status_of(0).is_leader || cluster.status_of(0).term > term;
        cluster.wait_until("n0 wins or campaigns again", decided).await?;
        asked_again |= cluster.status_of(0).term == term;
        cluster.reconnect_and_agree().await?;
    }
    if !asked_again {
        let facts = "in three elections, n0 did not repeat vote requests that got lost";
        miss_rule(&lab, NoProgress::Election, facts.to_string())?;
    }
    Ok(())
}
