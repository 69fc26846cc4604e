//! Steers one server of a replicated service: it falls behind, loads a snapshot, and then leads.
//!
//! A follower's state is invisible to clients. So the scripts of parts 3X and 4X make the server
//! that they have prepared the leader, and ask it.

use super::connect;
use crate::suites::background::set_links;
use harness::node::Node;
use harness::property::NoProgress;
use harness::run::Testbed;
use harness::script::{Script, Task};
use harness::{Outcome, fail};
use labrpc::{Network, NodeId};

/// The drift of a clock that nearly stops, in parts per million.
pub(crate) const STOPPED: i32 = -999_000;

/// Where a server gets the state with which it then leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// It applies the log as a follower.
    Log,
    /// It restarts from its disk.
    Restart,
    /// It is cut off, and then gets the leader's snapshot.
    Install,
}

impl Source {
    /// Says what the server has done, for a failure.
    pub(crate) fn text(self) -> &'static str {
        match self {
            Self::Log => "applied the log as a follower",
            Self::Restart => "restarted",
            Self::Install => "caught up with the leader's snapshot",
        }
    }

    /// Says why the server may have executed a request again, for a failure.
    pub(crate) fn likely_cause(self) -> &'static str {
        match self {
            Self::Log => {
                "the server doesn't skip every request up to its client's latest number, only \
                 leaders remember these numbers, or something has lowered a number"
            }
            Self::Restart => "the server doesn't restore each clerk's last number at boot",
            Self::Install => "the leader's snapshot doesn't replace each clerk's last number",
        }
    }
}

/// One server, and the other servers of its Raft.
pub(crate) struct Target<C> {
    lab: Script<C>,
    pub id: NodeId,
    pub others: Vec<NodeId>,
}

impl<C: Testbed> Target<C> {
    /// Chooses the leader of these servers.
    pub(crate) async fn leader(lab: &Script<C>, servers: &[NodeId]) -> Outcome<Self> {
        lab.poll(50, 5_000, || leader_of(lab, servers).is_some()).await;
        let Some(id) = leader_of(lab, servers) else {
            fail!(NoProgress::OneLeader, "none of {servers:?} became leader within five seconds");
        };
        Ok(Self::new(lab, id, servers))
    }

    /// Chooses the server `id` of these servers.
    pub(crate) fn new(lab: &Script<C>, id: NodeId, servers: &[NodeId]) -> Self {
        let mut others = servers.to_vec();
        others.retain(|other| *other != id);
        Self { lab: lab.clone(), id, others }
    }

    /// Chooses a follower of these servers.
    pub(crate) async fn follower(lab: &Script<C>, servers: &[NodeId]) -> Outcome<Self> {
        let mut target = Self::leader(lab, servers).await?;
        std::mem::swap(&mut target.id, &mut target.others[0]);
        Ok(target)
    }

    /// Cuts the server off from the others. Its clock nearly stops, so that it keeps its term.
    pub(crate) fn fall_behind(&self) {
        connect(&self.lab, &[self.id], &self.others, false);
        self.set_drift(&[self.id], STOPPED);
    }

    /// Connects the server to the others, and gives it time to catch up.
    pub(crate) async fn catch_up(&self) {
        connect(&self.lab, &[self.id], &self.others, true);
        self.set_drift(&[self.id], 0);
        self.lab.sleep_ms(500).await;
    }

    /// Cuts a leader off from its followers. Their clocks nearly stop, so that they elect no other.
    pub(crate) fn lose_followers(&self) {
        connect(&self.lab, &[self.id], &self.others, false);
        self.set_drift(&self.others, STOPPED);
    }

    pub(crate) fn regain_followers(&self) {
        connect(&self.lab, &[self.id], &self.others, true);
        self.set_drift(&self.others, 0);
    }

    /// Lets the server get its state from `source`, and makes it the leader.
    pub(crate) async fn lead(&self, source: Source) -> Outcome {
        let (lab, servers) = (&self.lab, [&self.others[..], &[self.id]].concat());
        self.catch_up().await;
        if source == Source::Restart {
            lab.world(|world| world.restart(self.id)).expect("its disk isn't lost");
        }
        // The others have slow clocks, so this server nearly always wins the first election.
        for _ in 0..10 {
            let leader = Self::leader(lab, &servers).await?.id;
            if leader == self.id {
                return Ok(());
            }
            self.set_drift(&self.others, -750_000);
            lab.world(|world| world.restart(leader)).expect("its disk isn't lost");
            lab.poll(50, 5_000, || leader_of(lab, &servers).is_some()).await;
            self.set_drift(&self.others, 0);
            lab.sleep_ms(300).await;
        }
        fail!(
            NoProgress::Election,
            "{} {}, and then lost ten elections although the other clocks were slow. Likely \
             cause: its log doesn't catch up with the leader's",
            self.id,
            source.text()
        )
    }

    /// Restarts a leader. Returns the next one before any follower can have replied to it.
    pub(crate) async fn restart_and_elect(self) -> Outcome<Self> {
        let (lab, servers) = (&self.lab, [&self.others[..], &[self.id]].concat());
        lab.world(|world| world.restart(self.id)).expect("its disk isn't lost");
        lab.poll(4, 5_000, || leader_of(lab, &servers).is_some()).await;
        Self::leader(lab, &servers).await
    }

    /// Makes these nodes, which are about to send a request, try this server before they reach
    /// another. All that they send to it stays in the network until [`release`](Self::release).
    pub(crate) async fn hold(&self, senders: &[NodeId]) {
        let lab = &self.lab;
        let sent = |from: NodeId| lab.simulation().world().links().sent(from, self.id);
        let mut silent = Vec::new();
        clog(lab, senders, &[self.id]);
        for &from in senders {
            silent.push((from, sent(from)));
        }
        set_links(lab, senders, &self.others, false);
        lab.poll(50, 2_000, || silent.iter().all(|&(from, before)| sent(from) > before)).await;
        set_links(lab, senders, &self.others, true);
    }

    /// Delivers the messages that were [held](Self::hold).
    pub(crate) fn release(&self, senders: &[NodeId]) {
        unclog(&self.lab, senders, &[self.id]);
    }

    /// Lets clients that are cut off finish their calls at this server. Then mends their links to
    /// all `servers`, in case another server leads by now.
    pub(crate) async fn serve<T>(&self, clients: &[NodeId], calls: &[Task<T>], servers: &[NodeId]) {
        connect(&self.lab, clients, &[self.id], true);
        self.lab.poll(50, 4_000, || calls.iter().all(Task::is_finished)).await;
        connect(&self.lab, clients, servers, true);
    }

    fn set_drift(&self, servers: &[NodeId], ppm: i32) {
        for &id in servers {
            self.lab.world(|world| world.set_drift(id, ppm));
        }
    }
}

fn leader_of<C: Testbed>(lab: &Script<C>, servers: &[NodeId]) -> Option<NodeId> {
    let simulation = lab.simulation();
    servers.iter().copied().find(|&id| simulation.world().node(id).is_some_and(Node::is_leader))
}

/// Keeps messages in the network, even if their receiver restarts.
pub(super) fn clog<C: Testbed>(lab: &Script<C>, senders: &[NodeId], receivers: &[NodeId]) {
    for &from in senders {
        for &to in receivers {
            let network = Network { across_lives: true, ..Network::reliable() };
            lab.world(|world| world.set_link(from, to, Some(network)));
            lab.world(|world| world.clog(from, to));
        }
    }
}

/// Delivers the messages that [`clog`] has kept, even if their links are cut by now.
pub(super) fn unclog<C: Testbed>(lab: &Script<C>, senders: &[NodeId], receivers: &[NodeId]) {
    for &from in senders {
        for &to in receivers {
            lab.world(|world| world.unclog(from, to));
        }
    }
}
