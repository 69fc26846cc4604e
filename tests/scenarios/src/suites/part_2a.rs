//! Lab 2A: leader election.

use super::background::{connect, disconnect};
use super::scenarios;
use harness::property::{NoProgress, Rule, Skipped};
use harness::raft_cluster::{RaftCluster, RaftLab};
use harness::{Outcome, ensure};

scenarios! { "2a" names_2a, RaftCluster;
    initial_election_2a: 3 reliable plain, 5 results
        [TestInitialElection2A "TestInitialElection" "TestInitialElection3A"]
        "a leader is elected and keeps its term while nothing fails";
    re_election_2a: 3 reliable plain, 5 results
        [TestReElection2A "TestReElection" "TestReElection3A"]
        "a new leader replaces one that is cut off; without a majority there is no leader";
    many_elections_2a: 7 reliable plain, 5 results
        [TestManyElections2A "TestManyElections3A"]
        "there is always a leader while up to three of seven servers are cut off";
}

async fn initial_election_2a(lab: RaftLab) -> Outcome {
    lab.check_one_leader().await?;
    lab.sleep_ms(50).await;
    let term = lab.check_terms()?;
    ensure!(term.get() >= 1, Rule::Term, "a leader was elected in term {}", term.get());
    lab.sleep_ms(2_000).await;
    // The Go suite only warns here, but on a reliable network there is no reason for a new term.
    let later = lab.check_terms()?;
    let facts = format!("the term changed from {term} to {later}, although nothing failed");
    ensure!(later == term || lab.is_opaque(), NoProgress::StableLeader, "{facts}");
    lab.check_one_leader().await?;
    ensure!(later == term, Skipped::NewTerm, "{facts}");
    Ok(())
}

async fn re_election_2a(lab: RaftLab) -> Outcome {
    let n = lab.servers();
    let first = lab.check_one_leader().await?;
    let first_term = lab.status(first).map(|status| status.term);
    lab.disconnect(first);
    let successor = lab.check_one_leader().await?;
    let term = lab.status(successor).map(|status| status.term);
    ensure!(term > first_term, Rule::NewTerm, "n{successor} leads {term:?} after {first_term:?}");

    // The old leader reconnects and steps down.
    lab.connect(first);
    let second = lab.check_one_leader().await?;
    let deposed = lab.status(first).is_some_and(|status| !status.is_leader || second == first);
    ensure!(deposed, NoProgress::OldLeaderStepsDown, "n{first} still leads after it reconnected");

    // Without a majority there is no leader.
    lab.disconnect(second);
    lab.disconnect((second + 1) % n);
    lab.sleep_ms(2_000).await;
    lab.check_no_leader()?;

    lab.connect((second + 1) % n);
    lab.check_one_leader().await?;
    lab.connect(second);
    lab.check_one_leader().await?;
    Ok(())
}

async fn many_elections_2a(lab: RaftLab) -> Outcome {
    lab.check_one_leader().await?;
    for _ in 1..10 {
        let cut = [(); 3].map(|()| lab.below(7) as usize);
        disconnect(&lab, cut);
        lab.check_one_leader().await?;
        connect(&lab, cut);
    }
    lab.check_one_leader().await?;
    Ok(())
}
