//! A server that has lost its disk takes part again.
//!
//! It has forgotten its votes, and entries that it acknowledged. If it simply started again, it
//! could vote twice in a term, or help to elect a leader that lacks a committed entry. So after
//! [`prepare_to_rejoin`], it comes back in three steps:
//!
//! 1. It asks all other servers for their terms, and ignores everything else until it has all
//!    answers. Any server that got its vote or acknowledgement had that term already. Only a
//!    candidacy of its own can be later, if no other server has heard of it.
//! 2. It goes to the term after the latest of them. So it refuses the messages of all earlier
//!    leaders, which may count on entries that it no longer has. Its reply to the present leader
//!    causes an election.
//! 3. It takes entries, but doesn't vote until its log has an entry of this term or a later one.
//!
//! The third step is safe because a leader of such a term has all committed entries, and so has
//! every server whose log agrees with the leader's up to an entry of that term:
//!
//! - An entry that was committed in an earlier term is on a majority. If the lost disk had one of
//!   the copies, there is one copy less, but the vote of its server is missing too. A majority of
//!   votes without that server and a majority of copies still have a server in common.
//! - A late acknowledgement can still complete a majority for an earlier leader. The other
//!   servers of that majority had the entry on their disks before they voted in a later term, so
//!   they refuse candidates without it.
//!
//! So all other servers are needed for a moment, and must have kept their disks. A server that
//! doesn't vote yet doesn't answer, so two lost servers can't bring each other back. A cluster of
//! two can't elect a leader without the lost server, so it can't be repaired.

use super::messages::{Rejoin, RejoinReply};
use crate::message::Message;
use crate::node::{Cx, Node};
use crate::raft::{Raft, Role};
use crate::storage::{Forgotten, HardState, save_hard_state};
use crate::types::Term;
use labrpc::{Instant, NodeId, Persister};
use serde::{Deserialize, Serialize};

/// Prepares an empty disk for a server that has lost its own. The server's cluster must have three
/// servers or more, and all others must have kept their disks. The old disk must never be used
/// again.
///
/// ```
/// use labrpc::{ManualDriver, NodeId};
/// use raft::{Config, Consensus, Message, Raft};
///
/// let ids = [0, 1, 2].map(NodeId::new);
/// let mut driver = ManualDriver::new(ids[0]);
/// raft::prepare_to_rejoin(&mut driver.disk);
/// let mut raft = Raft::boot(&mut driver.cx(), &ids, Config::default());
/// raft.on_wakeup(&mut driver.cx());
/// // It asks the others for their terms.
/// assert!(matches!(driver.sent[..], [(_, Message::Rejoin(_)), (_, Message::Rejoin(_))]));
/// ```
///
/// # Panics
/// If the disk isn't empty.
pub fn prepare_to_rejoin(disk: &mut dyn Persister) {
    assert!(disk.state().is_empty() && disk.log() == (1..1), "this server has run");
    save_hard_state(disk, HardState { forgotten: Forgotten::Everything, ..HardState::default() });
}

/// The state of a server that waits for the terms of the others.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Rejoining {
    /// Identifies its requests. An answer from before the disk was lost must not count.
    number: u64,
    /// The term of each peer, by slot; `None` until it answers.
    terms: Vec<Option<Term>>,
}

impl Rejoining {
    pub(crate) fn new(node: &Node, cx: &mut Cx<'_>) -> Self {
        cx.note("lost its disk", format_args!("asks all others for their terms"));
        Self { number: cx.rng.next_u64(), terms: vec![None; node.peers.len()] }
    }

    fn silent(&self) -> impl Iterator<Item = usize> + '_ {
        (0..self.terms.len()).filter(|slot| self.terms[*slot].is_none())
    }

    /// Returns when to ask again.
    pub(crate) fn next_wakeup(&self, node: &Node) -> Option<Instant> {
        self.silent().map(|slot| node.timers.resend[slot]).min()
    }

    /// Asks the peers that have not answered.
    pub(crate) fn on_wakeup(&self, node: &mut Node, cx: &mut Cx<'_>) {
        for slot in self.silent() {
            if node.timers.resend[slot] <= cx.now {
                cx.send(node.peers[slot], Message::Rejoin(Rejoin { number: self.number }));
                node.timers.resend[slot] = cx.now + node.config.heartbeat;
            }
        }
    }

    /// Handles an answer. When it is the last one, returns the term in which the server takes part
    /// again.
    pub(crate) fn on_reply(&mut self, slot: usize, reply: &RejoinReply) -> Option<Term> {
        if reply.number == self.number {
            self.terms[slot] = Some(reply.term);
        }
        let terms: Option<Vec<Term>> = self.terms.iter().copied().collect();
        Some(terms?.into_iter().max()?.next())
    }
}

impl Raft {
    /// Handles a message if this server or its sender has lost its disk. Returns whether it has.
    pub(super) fn handle_rejoin(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        slot: usize,
        message: &Message,
    ) -> bool {
        match (message, &mut self.role) {
            (Message::RejoinReply(reply), Role::Rejoining(rejoining)) => {
                if let Some(term) = rejoining.on_reply(slot, reply) {
                    self.node.hard_state.forgotten = Forgotten::Before(term);
                    self.become_follower(cx, term);
                    self.node.await_leader(cx);
                }
            }
            (Message::RejoinReply(_), _) | (_, Role::Rejoining(_)) => {}
            (Message::Rejoin(request), _) => {
                self.node.acknowledged.on_new_disk(slot);
                self.node.on_rejoin(cx, from, request);
            }
            _ => return false,
        }
        true
    }
}

impl Node {
    /// Sends this server's term to a server that has lost its disk, unless this server can't vote
    /// itself, or the servers have changed.
    pub(crate) fn on_rejoin(&self, cx: &mut Cx<'_>, from: NodeId, request: &Rejoin) {
        if self.may_vote() && self.configurations.latest().is_none() {
            let reply = RejoinReply { term: self.term(), number: request.number };
            cx.send(from, Message::RejoinReply(reply));
        }
    }
}
