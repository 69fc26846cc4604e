//! What scripts can do with a [`RaftCluster`]: the functions of the Go tests (`raft/config.go`),
//! and more.

use super::{RaftCluster, RaftImpl, Setup};
use crate::node::{Cx, Node};
use crate::property::{NoProgress, Skipped, Unsafe};
use crate::script::{Script, ServerId};
use crate::{Failure, Outcome, ensure, fail};
use labrpc::{CrashPoint, Trace};
use litemap::LiteMap;
use raft::{Freedom, LogId, Status, Term};
use std::time::Duration;

/// What [`RaftLab::one`] does if a command is not applied within two seconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retry {
    /// It proposes the command again, for ten seconds in all.
    Yes,
    /// It fails.
    No,
}

/// The handle with which a script of lab 2 controls its cluster. Servers are numbered from 0.
pub type RaftLab = Script<RaftCluster>;

impl RaftLab {
    /// Creates a cluster for a script.
    pub fn new(raft: RaftImpl, setup: Setup, seed: u64, trace: Trace) -> Self {
        Self::on(RaftCluster::new(raft, setup, seed, trace))
    }

    /// Returns the number of servers.
    pub fn servers(&self) -> usize {
        self.cluster().connected.len()
    }

    /// Returns a random command.
    pub fn random_command(&self) -> Vec<u8> {
        self.below(1 << 31).to_string().into_bytes()
    }

    /// Returns a command that can't be compressed. An [opaque](Self::is_opaque) Raft gets text, as
    /// in the Go suite.
    pub fn large_command(&self, length: usize) -> Vec<u8> {
        if self.is_opaque() {
            return self.noise(length).into_bytes();
        }
        self.rng(|rng| (0..length).map(|_| rng.below(256) as u8).collect())
    }

    /// Returns whether the Raft declares a freedom, and the run isn't graded.
    pub fn allows(&self, freedom: Freedom) -> bool {
        self.cluster().design.allows(freedom)
    }

    /// Returns whether a server has used a freedom so far, allowed or not. Notices only
    /// [`Freedom::NoOp`] and [`Freedom::PreVote`].
    pub fn has_used(&self, freedom: Freedom) -> bool {
        self.cluster().design.has_used(freedom)
    }

    /// Returns whether a Raft from [outside the lab](Self::is_of_lab) has [used](Self::has_used) a
    /// freedom.
    pub fn adapts_to(&self, freedom: Freedom) -> bool {
        !self.is_of_lab() && self.has_used(freedom)
    }

    /// Returns whether the Raft must follow the rules and limits of lab 2. In a graded run, each
    /// Raft must.
    pub fn is_of_lab(&self) -> bool {
        self.cluster().design.is_of_lab()
    }

    /// Returns whether the last entry in a server's status is only a guess, as for a Raft in Go. It
    /// may then steer a script, but not fail a run.
    pub fn is_opaque(&self) -> bool {
        self.cluster().design.is_opaque
    }

    /// Returns the outcome of a check that only a solution of lab 2 must pass. If another Raft fails
    /// it, the script goes on, and the run is skipped for this reason.
    pub fn demand_of_lab(&self, reason: Skipped, outcome: Outcome) -> Outcome {
        if outcome.is_ok() || self.is_of_lab() {
            return outcome;
        }
        self.note_skipped(reason);
        Ok(())
    }

    /// Returns the property for a script that can't set up its situation. That is a failure only
    /// for a solution of lab 2, whose reactions the script knows.
    pub fn or_unreached(&self, property: NoProgress) -> &'static str {
        if self.is_of_lab() { property.name() } else { Skipped::NotReached.name() }
    }

    // ---- servers and links -------------------------------------------------------------------

    /// Connects a server to all other connected servers.
    pub fn connect(&self, server: usize) {
        self.cluster_mut().connected[server] = true;
        for other in (0..self.servers()).filter(|&other| self.is_connected(other)) {
            self.set_link(server, other, true);
        }
    }

    /// Cuts all links of a server, in both directions. The server continues to run.
    pub fn disconnect(&self, server: usize) {
        self.cluster_mut().connected[server] = false;
        for other in 0..self.servers() {
            self.set_link(server, other, false);
        }
    }

    /// Returns whether a server is connected.
    pub fn is_connected(&self, server: usize) -> bool {
        self.cluster().connected[server]
    }

    /// Disconnects a server and crashes it.
    pub fn crash(&self, server: usize) {
        self.disconnect(server);
        self.crash_at(server, CrashPoint::Now);
    }

    /// Crashes a server, now or during a later step.
    pub fn crash_at(&self, server: usize, point: CrashPoint) {
        self.world(|world| world.crash(server.node(), point));
    }

    /// Crashes a server if it is up, and starts it again, disconnected from all other servers.
    pub fn restart(&self, server: usize) {
        self.crash(server);
        if let Err(lost) = self.world(|world| world.restart(server.node())) {
            let failure = Failure::new(NoProgress::Script, lost.to_string());
            self.cluster_mut().simulation.fail(failure);
        }
    }

    /// [Restarts](Self::restart) a server, and connects it.
    pub fn restart_connected(&self, server: usize) {
        self.restart(server);
        self.connect(server);
    }

    /// Returns the connected servers that are up, with their status.
    fn connected(&self) -> Vec<(usize, Status)> {
        let connected = (0..self.servers()).filter(|&server| self.is_connected(server));
        connected.filter_map(|server| Some((server, self.status(server)?))).collect()
    }

    // ---- leaders -----------------------------------------------------------------------------

    /// Waits up to about five seconds for a leader among the connected servers, and returns the
    /// leader of the highest term. Fails if there is no leader, or if two servers lead the same
    /// term.
    pub async fn check_one_leader(&self) -> Outcome<usize> {
        for _ in 0..10 {
            self.sleep_between(450..550).await;
            let mut leaders: LiteMap<Term, usize> = LiteMap::new();
            for (server, status) in self.connected() {
                if status.is_leader
                    && let Some(other) = leaders.insert(status.term, server)
                {
                    fail!(
                        NoProgress::OneLeader,
                        "n{other} and n{server} both lead {}",
                        status.term
                    );
                }
            }
            if let Some((_, &leader)) = leaders.last() {
                return Ok(leader);
            }
        }
        fail!(NoProgress::OneLeader, "no connected server became leader within five seconds")
    }

    /// Returns the term of the connected servers. Fails if they have different terms.
    pub fn check_terms(&self) -> Outcome<Term> {
        let servers = self.connected();
        let Some((first, Status { term, .. })) = servers.first() else {
            fail!(NoProgress::AgreedTerm, "no server is connected")
        };
        for (server, status) in &servers {
            ensure!(
                status.term == *term,
                NoProgress::AgreedTerm,
                "n{first} is in {term}, but n{server} is in {}",
                status.term
            );
        }
        Ok(*term)
    }

    /// Fails if a connected server believes that it is the leader.
    pub fn check_no_leader(&self) -> Outcome {
        for (server, status) in self.connected() {
            ensure!(
                !status.is_leader,
                NoProgress::NoLeader,
                "n{server} believes that it leads {}, but there should be no leader",
                status.term
            );
        }
        Ok(())
    }

    // ---- agreement ---------------------------------------------------------------------------

    /// Proposes a command to a server, connected or not: the labs' `Start`. Returns `None` if the
    /// server is down or not the leader.
    pub fn start(&self, server: usize, command: &[u8]) -> Option<LogId> {
        if let Some(Status { is_leader: true, term, .. }) = self.status(server) {
            self.cluster().design.before_proposal(server, term);
        }
        let propose = |node: &mut Node, cx: &mut Cx<'_>| match node {
            Node::Raft(raft) => raft.propose(cx, command).ok(),
            _ => unreachable!("all nodes are servers"),
        };
        self.world(|world| world.poke(server.node(), propose))?
    }

    /// Returns how many live servers have applied the entry at an index since their latest start.
    pub fn n_committed(&self, index: u64) -> usize {
        self.cluster().n_committed(index).0
    }

    /// Returns the command at an index, if a live server has applied it.
    pub fn command_at(&self, index: u64) -> Option<Vec<u8>> {
        let cluster = self.cluster();
        let (count, command) = cluster.n_committed(index);
        if count == 0 { None } else { command.map(<[u8]>::to_vec) }
    }

    /// Fails if a live server has applied the entry at an index.
    pub fn demand_uncommitted(&self, index: u64) -> Outcome {
        let count = self.n_committed(index);
        ensure!(
            count == 0,
            Unsafe::NotCommitted,
            "{count} servers have applied entry {index}, which should not be committed"
        );
        Ok(())
    }

    /// Returns the most entries that a leader may have to repair in the log of a connected server.
    fn backlog(&self) -> u64 {
        let servers = self.connected();
        let last = servers.iter().map(|(_, it)| it.last.index).max().unwrap_or_default();
        let commit = servers.iter().map(|(_, it)| it.commit).min().unwrap_or_default();
        last.get().saturating_sub(commit.get())
    }

    fn is_agreed(&self, index: u64, command: &[u8], expected: usize) -> bool {
        let cluster = self.cluster();
        let (count, applied) = cluster.n_committed(index);
        count >= expected && applied == Some(command)
    }

    /// Proposes a command to the connected servers until a leader accepts it, waits until at least
    /// `expected` servers have applied it, and returns its index. `retry` says what happens if this
    /// takes longer than two seconds. A Raft from outside the lab gets a second more for each entry
    /// that a server may lack.
    pub async fn one(
        &self,
        command: impl AsRef<[u8]>,
        expected: usize,
        retry: Retry,
    ) -> Outcome<u64> {
        let command = command.as_ref();
        let (began, mut server) = (self.now(), 0);
        let seconds = if self.is_of_lab() { 10 } else { 10 + self.backlog() };
        while self.now().since(began) < Duration::from_secs(seconds) {
            let accepted = (0..self.servers()).find_map(|_| {
                server = (server + 1) % self.servers();
                if self.is_connected(server) { self.start(server, command) } else { None }
            });
            let Some(id) = accepted else {
                self.sleep_ms(50).await;
                continue;
            };
            if self.poll(20, 2_000, || self.is_agreed(id.index.get(), command, expected)).await {
                return Ok(id.index.get());
            }
            if retry == Retry::Yes {
                continue;
            }
            let accepted =
                format!("n{server} accepted the command {} as entry {id}", command.escape_ascii());
            let count = self.n_committed(id.index.get());
            ensure!(
                count < expected,
                NoProgress::Agreement,
                "{accepted}, but no server applied it at that index"
            );
            fail!(
                NoProgress::Agreement,
                "{accepted}, but {count} servers applied it within 2 s instead of {expected}"
            );
        }
        fail!(
            NoProgress::Agreement,
            "the command {} was not applied by {expected} servers within {seconds} s",
            command.escape_ascii()
        )
    }

    /// Calls [`one`](Self::one) with a number as the command.
    pub async fn one_number(&self, number: u64, expected: usize, retry: Retry) -> Outcome<u64> {
        self.one(number.to_string(), expected, retry).await
    }

    /// Calls [`one`](Self::one) with a random command.
    pub async fn one_random(&self, expected: usize, retry: Retry) -> Outcome<u64> {
        let command = self.random_command();
        self.one(command, expected, retry).await
    }

    /// Waits until at least `expected` servers have applied the entry at an index, and returns its
    /// command. If `in_term` is given, returns `None` as soon as a server is in a later term.
    pub async fn wait(
        &self,
        index: u64,
        expected: usize,
        in_term: Option<Term>,
    ) -> Outcome<Option<Vec<u8>>> {
        let mut pause = 10;
        for _ in 0..30 {
            if self.n_committed(index) >= expected {
                break;
            }
            self.sleep_ms(pause).await;
            if pause < 1000 {
                pause *= 2;
            }
            if let Some(term) = in_term
                && (0..self.servers()).any(|s| self.status(s).is_some_and(|it| it.term > term))
            {
                return Ok(None);
            }
        }
        let count = self.n_committed(index);
        ensure!(
            count >= expected,
            NoProgress::Agreement,
            "{count} servers applied entry {index} within half a minute instead of {expected}"
        );
        Ok(self.command_at(index))
    }

    // ---- traffic -----------------------------------------------------------------------------

    /// Returns the total number of requests that the servers have handled, each since its latest
    /// start.
    pub fn rpcs_handled(&self) -> u64 {
        let cluster = self.cluster();
        let world = cluster.world();
        world.ids().map(|id| world.traffic(id).rpcs_in_this_life).sum()
    }

    /// Returns the number of bytes sent so far. As in the labs, lost replies don't count.
    pub fn bytes_total(&self) -> u64 {
        self.cluster().totals().bytes
    }
}
