//! Lab 2C: persistence.

use super::background::{Background, check_kept, revive_all};
use super::scenarios;
use harness::Outcome;
use harness::raft_cluster::{RaftCluster, RaftLab, Retry};
use labrpc::Network;
use std::cell::Cell;
use std::rc::Rc;

scenarios! { "2c" names_2c, RaftCluster;
    persist1_2c: 3 reliable plain, 2 results
        [TestPersist12C "TestPersist1" "TestPersist13C"]
        "servers restart, all together and one by one, and keep all committed entries";
    persist2_2c: 5 reliable plain, 2 results
        [TestPersist22C "TestPersist2" "TestPersist23C"]
        "different majorities commit in turn, with restarts in between";
    persist3_2c: 3 reliable plain, 2 results
        [TestPersist32C "TestPersist3" "TestPersist33C"]
        "a leader crashes and restarts with a committed entry that only one other server has";
    figure_8_2c: 5 reliable plain, 3 results
        [TestFigure82C "TestFigure8" "TestFigure83C"]
        "leaders crash soon after their election, a thousand times";
    unreliable_agree_2c: 5 unreliable plain, 2 results
        [TestUnreliableAgree2C "TestUnreliableAgree" "TestUnreliableAgree3C"]
        "246 commands commit, five at a time, over a network that loses messages";
    figure_8_unreliable_2c: 5 unreliable plain, 4 results
        [TestFigure8Unreliable2C "TestFigure8Unreliable" "TestFigure8Unreliable3C"]
        "leaders are cut off, a thousand times, while replies arrive seconds late";
    reliable_churn_2c: 5 reliable plain, 2 results
        [TestReliableChurn2C "TestReliableChurn" "TestReliableChurn3C"]
        "clients submit constantly while servers crash, restart and lose their connections"
        => churn();
    unreliable_churn_2c: 5 unreliable plain, 3 results
        [TestUnreliableChurn2C "TestUnreliableChurn" "TestUnreliableChurn3C"]
        "like reliable_churn_2c, over a network that loses messages" => churn();
}

async fn persist1_2c(lab: RaftLab) -> Outcome {
    let n = lab.servers();
    lab.one_number(11, n, Retry::Yes).await?;
    for server in 0..n {
        lab.restart(server);
    }
    for server in 0..n {
        lab.disconnect(server);
        lab.connect(server);
    }
    lab.one_number(12, n, Retry::Yes).await?;

    let leader = lab.check_one_leader().await?;
    lab.disconnect(leader);
    lab.restart_connected(leader);
    lab.one_number(13, n, Retry::Yes).await?;

    let leader = lab.check_one_leader().await?;
    lab.disconnect(leader);
    let index = lab.one_number(14, n - 1, Retry::Yes).await?;
    lab.restart_connected(leader);
    // The restarted server must catch up before the next server is cut off.
    lab.wait(index, n, None).await?;

    let cut = (lab.check_one_leader().await? + 1) % n;
    lab.disconnect(cut);
    lab.one_number(15, n - 1, Retry::Yes).await?;
    lab.restart_connected(cut);
    lab.one_number(16, n, Retry::Yes).await?;
    Ok(())
}

async fn persist2_2c(lab: RaftLab) -> Outcome {
    let n = lab.servers();
    let mut number = 11;
    for _ in 0..5 {
        lab.one_number(number, n, Retry::Yes).await?;
        let leader = lab.check_one_leader().await?;
        let at = |k: usize| (leader + k) % n;
        lab.disconnect(at(1));
        lab.disconnect(at(2));
        lab.one_number(number + 1, n - 2, Retry::Yes).await?;
        for k in [0, 3, 4] {
            lab.disconnect(at(k));
        }
        lab.restart(at(1));
        lab.restart(at(2));
        lab.connect(at(1));
        lab.connect(at(2));
        lab.sleep_ms(1_000).await;
        lab.restart_connected(at(3));
        lab.one_number(number + 2, n - 2, Retry::Yes).await?;
        lab.connect(at(4));
        lab.connect(at(0));
        number += 3;
    }
    lab.one_number(1000, n, Retry::Yes).await?;
    Ok(())
}

async fn persist3_2c(lab: RaftLab) -> Outcome {
    let n = lab.servers();
    lab.one_number(101, n, Retry::Yes).await?;
    let leader = lab.check_one_leader().await?;
    let at = |k: usize| (leader + k) % n;
    lab.disconnect(at(2));
    lab.one_number(102, 2, Retry::Yes).await?;
    lab.crash(at(0));
    lab.crash(at(1));
    lab.connect(at(2));
    lab.restart_connected(at(0));
    // The reconnected server doesn't have command 102, so the old leader must win the election.
    lab.one_number(103, 2, Retry::Yes).await?;
    lab.restart_connected(at(1));
    lab.one_number(104, n, Retry::Yes).await?;
    Ok(())
}

/// Pauses for less than 13 ms or, in one of ten cases, for up to 500 ms, which can be enough to
/// replicate entries.
async fn figure_8_pause(lab: &RaftLab) {
    let millis = if lab.chance(1, 10) { lab.below(500) } else { lab.below(13) };
    lab.sleep_ms(millis).await;
}

async fn figure_8_2c(lab: RaftLab) -> Outcome {
    let n = lab.servers();
    lab.one_random(1, Retry::Yes).await?;
    let mut up = n;
    for _ in 0..1000 {
        let mut leader = None;
        for server in 0..n {
            if lab.is_up(server) && lab.start(server, &lab.random_command()).is_some() {
                leader = Some(server);
            }
        }
        figure_8_pause(&lab).await;
        if let Some(leader) = leader {
            lab.crash(leader);
            up -= 1;
        }
        if up < 3 {
            let server = lab.below(n as u64) as usize;
            if !lab.is_up(server) {
                lab.restart_connected(server);
                up += 1;
            }
        }
    }
    for server in (0..n).filter(|&server| !lab.is_up(server)) {
        lab.restart_connected(server);
    }
    lab.one_random(n, Retry::Yes).await?;
    Ok(())
}

async fn unreliable_agree_2c(lab: RaftLab) -> Outcome {
    let n = lab.servers();
    let mut background = Vec::new();
    for round in 1..50_u64 {
        for j in 0..4 {
            let number = 100 * round + j;
            background
                .push(lab.fork(|lab| async move { lab.one_number(number, 1, Retry::Yes).await }));
        }
        lab.one_number(round, 1, Retry::Yes).await?;
    }
    lab.set_network(Network::reliable());
    for agreement in background {
        agreement.await?;
    }
    lab.one_number(100, n, Retry::Yes).await?;
    Ok(())
}

async fn figure_8_unreliable_2c(lab: RaftLab) -> Outcome {
    let n = lab.servers();
    let number = |lab: &RaftLab| lab.below(10_000).to_string().into_bytes();
    lab.one(number(&lab), 1, Retry::Yes).await?;
    let mut up = n;
    for round in 0..1000 {
        if round == 200 {
            lab.set_network(Network::unreliable().with_long_reordering());
        }
        let mut leader = None;
        for server in 0..n {
            if lab.start(server, &number(&lab)).is_some() && lab.is_connected(server) {
                leader = Some(server);
            }
        }
        figure_8_pause(&lab).await;
        if let Some(leader) = leader.filter(|_| lab.chance(1, 2)) {
            lab.disconnect(leader);
            up -= 1;
        }
        if up < 3 {
            let server = lab.below(n as u64) as usize;
            if !lab.is_connected(server) {
                lab.connect(server);
                up += 1;
            }
        }
    }
    for server in (0..n).filter(|&server| !lab.is_connected(server)) {
        lab.connect(server);
    }
    lab.one(number(&lab), n, Retry::Yes).await?;
    Ok(())
}

/// Submits commands until told to stop. Returns the commands that this client saw committed.
async fn churn_client(lab: RaftLab, me: u64, stop: Rc<Cell<bool>>) -> Vec<Vec<u8>> {
    let mut committed = Vec::new();
    while !stop.get() {
        let command = lab.random_command();
        let mut accepted = None;
        for server in (0..lab.servers()).filter(|&server| lab.is_up(server)) {
            accepted = lab.start(server, &command).or(accepted);
        }
        let Some(id) = accepted else {
            lab.sleep_ms(79 + 17 * me).await;
            continue;
        };
        for pause in [10, 20, 50, 100, 200] {
            if let Some(there) = lab.command_at(id.index.get()) {
                if there == command {
                    committed.push(command);
                }
                break;
            }
            lab.sleep_ms(pause).await;
        }
    }
    committed
}

async fn churn(lab: RaftLab) -> Outcome {
    let n = lab.servers();
    let clients = Background::start(&lab, 0..3, |me, stop| churn_client(lab.clone(), me, stop));
    let any = || lab.below(n as u64) as usize;
    for _ in 0..20 {
        if lab.chance(2, 10) {
            lab.disconnect(any());
        }
        if lab.chance(5, 10) {
            let server = any();
            if !lab.is_up(server) {
                lab.restart(server);
            }
            lab.connect(server);
        }
        if lab.chance(2, 10) {
            let server = any();
            if lab.is_up(server) {
                lab.crash(server);
            }
        }
        lab.sleep_ms(700).await;
    }
    lab.sleep_ms(1_000).await;
    lab.set_network(Network::reliable());
    revive_all(&lab);
    let committed = clients.stop().await.concat();
    lab.sleep_ms(1_000).await;
    let last = lab.one_random(n, Retry::Yes).await?;
    let mut log = Vec::new();
    for index in 1..=last {
        log.extend(lab.wait(index, n, None).await?);
    }
    check_kept(&committed, &log)
}
