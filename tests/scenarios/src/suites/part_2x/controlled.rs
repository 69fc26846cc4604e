//! A cluster whose links and elections the scenario controls.

use crate::suites::background::connect;
use harness::property::{NoProgress, Skipped, Unsafe};
use harness::raft_cluster::{RaftLab, Retry};
use harness::{Outcome, ensure, fail};
use labrpc::{Chance, Network, NodeId};
use raft::{Freedom, Index, Term};
use std::cell::RefCell;
use std::time::Duration;

/// A cluster whose links and elections the scenario controls.
pub(super) struct ControlledCluster {
    pub lab: RaftLab,
    slowed_down: RefCell<Vec<usize>>,
}

pub(super) fn id(server: usize) -> NodeId {
    NodeId::new(server as u16)
}

/// Returns a network on which a second copy of each message arrives this much later.
pub(super) fn twice(ms: u64) -> Network {
    Network {
        duplicate: Chance::of(1, 1),
        duplicate_delay: Duration::from_millis(ms)..Duration::from_millis(ms + 1),
        ..Network::reliable()
    }
}

impl ControlledCluster {
    /// Takes control of a cluster. Durability is checked after every step.
    pub(crate) fn new(lab: RaftLab) -> Self {
        lab.check_durability_every_step();
        Self::sampled(lab)
    }

    /// Takes control of a cluster, and waits until all servers have applied a first command.
    pub(crate) async fn start(lab: &RaftLab) -> Outcome<Self> {
        let cluster = Self::new(lab.clone());
        lab.one("first", lab.servers(), Retry::Yes).await?;
        Ok(cluster)
    }

    /// Like [`new`](Self::new), but checks durability only after a sample of the steps. Meant for
    /// scenarios with thousands of entries.
    pub(crate) fn sampled(lab: RaftLab) -> Self {
        Self { lab, slowed_down: RefCell::default() }
    }

    /// Ends a script that needs a server to raise its term alone, if the Raft has pre-vote.
    pub(crate) fn skip_with_pre_vote(&self) -> Outcome {
        let has_pre_vote = self.lab.adapts_to(Freedom::PreVote);
        ensure!(!has_pre_vote, Skipped::PreVote, "a server that is cut off keeps its term");
        Ok(())
    }

    /// Connects these pairs of servers, in both directions, and cuts all other links. Resets all
    /// clocks.
    pub(crate) fn connect_only(&self, pairs: &[(usize, usize)]) {
        let n = self.lab.servers();
        self.lab.world(|world| {
            for from in 0..n {
                for to in 0..n {
                    if pairs.contains(&(from, to)) || pairs.contains(&(to, from)) {
                        world.mend(id(from), id(to));
                    } else {
                        world.cut(id(from), id(to));
                    }
                    world.unclog(id(from), id(to));
                }
            }
        });
        self.reset_clocks();
    }

    /// Makes the clocks of these servers run at a tenth of their speed, so that none of them
    /// campaigns. The clocks are reset when the links change.
    pub(crate) fn slow_down(&self, servers: &[usize]) {
        self.reset_clocks();
        self.lab.world(|world| {
            for &server in servers {
                world.set_drift(id(server), -900_000);
            }
        });
        *self.slowed_down.borrow_mut() = servers.to_vec();
    }

    pub(crate) fn reset_clocks(&self) {
        for server in self.slowed_down.take() {
            self.lab.world(|world| world.set_drift(id(server), 0));
        }
    }

    pub(crate) fn connect_all(&self) {
        let n = self.lab.servers();
        let pairs: Vec<_> = (0..n).flat_map(|a| (0..n).map(move |b| (a, b))).collect();
        self.connect_only(&pairs);
    }

    /// Connects `hub` with each of `others`, and cuts all other links.
    pub(crate) fn connect_star(&self, hub: usize, others: &[usize]) {
        self.connect_only(&others.iter().map(|&other| (hub, other)).collect::<Vec<_>>());
    }

    /// Makes a server the leader with the votes of `voters`. The voters can reach only this server,
    /// and stay [slowed down](Self::slow_down) until links change.
    pub(crate) async fn elect(&self, leader: usize, voters: &[usize]) -> Outcome<Term> {
        if !self.try_elect(leader, voters).await {
            let property = self.lab.or_unreached(NoProgress::Election);
            fail!(property, "n{leader} did not get the votes of {voters:?} in 20 s");
        }
        Ok(self.status_of(leader).term)
    }

    /// Like [`elect`](Self::elect), but also waits until all voters are in the leader's term.
    pub(crate) async fn elect_with_followers(
        &self,
        leader: usize,
        voters: &[usize],
    ) -> Outcome<Term> {
        let term = self.elect(leader, voters).await?;
        let all_follow = || voters.iter().all(|&voter| self.status_of(voter).term >= term);
        self.wait_until("all servers learn of the leader's term", all_follow).await?;
        Ok(term)
    }

    /// Like [`elect`](Self::elect), but the servers that are cut off are slowed down too. Otherwise
    /// one of them may campaign past the leader's term, and depose it when the links change.
    pub(crate) async fn elect_unopposed(&self, leader: usize, voters: &[usize]) -> Outcome {
        let others: Vec<_> = (0..self.lab.servers()).filter(|&server| server != leader).collect();
        let has_won = self.try_elect_while_slow(leader, voters, &others).await;
        ensure!(
            has_won,
            self.lab.or_unreached(NoProgress::Election),
            "n{leader} did not get the votes of {voters:?} in 20 s"
        );
        Ok(())
    }

    pub(crate) async fn try_elect(&self, leader: usize, voters: &[usize]) -> bool {
        self.try_elect_while_slow(leader, voters, voters).await
    }

    async fn try_elect_while_slow(&self, leader: usize, voters: &[usize], slow: &[usize]) -> bool {
        let highest_term = |servers: &[usize]| {
            servers.iter().filter_map(|&s| self.lab.status(s)).map(|it| it.term).max()
        };
        self.connect_star(leader, voters);
        self.slow_down(slow);
        for _ in 0..2_000 {
            for &voter in voters {
                // A leader may refuse pre-votes for ever.
                if self.lab.adapts_to(Freedom::PreVote) && self.status_of(voter).is_leader {
                    self.lab.world(|world| world.restart(id(voter)).expect("its disk is not lost"));
                }
            }
            let status = self.status_of(leader);
            // A voter without the leader's no-op couldn't win the script's next election.
            let awaits_no_op = self.lab.has_used(Freedom::NoOp)
                && voters.iter().any(|&voter| self.status_of(voter).last.term < status.last.term);
            if status.is_leader && Some(status.term) >= highest_term(voters) && !awaits_no_op {
                return true;
            }
            self.lab.sleep_ms(10).await;
        }
        self.reset_clocks();
        false
    }

    pub(crate) fn status_of(&self, server: usize) -> raft::Status {
        self.lab.status(server).expect("the scenario uses only servers that are up")
    }

    /// Submits a command to a leader, which must accept it.
    pub(crate) fn propose(&self, leader: usize, command: impl AsRef<[u8]>) -> Outcome<Index> {
        match self.lab.start(leader, command.as_ref()) {
            Some(id) => Ok(id.index),
            None => fail!(
                self.lab.or_unreached(NoProgress::AcceptsCommands),
                "leader n{leader} refused {}",
                command.as_ref().escape_ascii()
            ),
        }
    }

    /// Submits commands to a leader, and waits until they are the last entries of `follower`.
    pub(crate) async fn replicate(
        &self,
        leader: usize,
        follower: usize,
        commands: &[&str],
    ) -> Outcome {
        let mut last = Index::BEFORE_FIRST;
        for command in commands {
            last = self.propose(leader, command)?;
        }
        self.wait_for_log_end(follower, last).await
    }

    /// Waits until the last entry of a server has this index.
    pub(crate) async fn wait_for_log_end(&self, server: usize, index: Index) -> Outcome {
        let last = || self.status_of(server).last;
        // An election that the script hasn't planned can add a no-op.
        let is_past = || self.lab.has_used(Freedom::NoOp) && self.status_of(server).commit > index;
        if self.lab.poll(10, 5_000, || last().index == index || is_past()).await {
            return Ok(());
        }
        fail!(
            self.lab.or_unreached(NoProgress::Replication),
            "the log of n{server} ends at {} after 5 s, not at {index}",
            last()
        )
    }

    /// Waits until `has_occurred` returns true. Fails after 10 s, and names the missing `event`.
    pub(crate) async fn wait_until(
        &self,
        event: &str,
        has_occurred: impl FnMut() -> bool,
    ) -> Outcome {
        let is_in_time = self.lab.poll(10, 10_000, has_occurred).await;
        let property = self.lab.or_unreached(NoProgress::Progress);
        ensure!(is_in_time, property, "this did not happen within 10 s: {event}");
        Ok(())
    }

    /// Fails if a server has committed an entry after `index`. The error message gives the reason
    /// `why` the entry can't be committed.
    pub(crate) fn demand_commit_at_most(&self, index: u64, why: &str) -> Outcome {
        if self.lab.is_opaque() {
            // The script goes on, until servers apply different commands.
            return Ok(());
        }
        for server in 0..self.lab.servers() {
            if let Some(status) = self.lab.status(server) {
                ensure!(
                    status.commit.get() <= index,
                    Unsafe::CommitRule,
                    "n{server} has committed entry {}, but {why}",
                    status.commit
                );
            }
        }
        Ok(())
    }

    /// Restarts all servers that are down, and connects all servers. They must then agree on a
    /// command.
    pub(crate) async fn reconnect_and_agree(&self) -> Outcome {
        let n = self.lab.servers();
        for server in 0..n {
            if !self.lab.is_up(server) {
                self.lab.restart(server);
            }
        }
        connect(&self.lab, 0..n);
        self.connect_all();
        self.lab.one("the end", n, Retry::Yes).await?;
        Ok(())
    }
}
