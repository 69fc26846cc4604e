//! The messages with which a busy server tells the others that it is alive.

use crate::protocol::{Server, ServerMessage};
use kvraft_engine::{Envelope, Hosted, Message};
use labrpc::NodeId;
use raft::{AppendEntries, AppendEntriesReply, AppendOutcome, Consensus, Index, Term};

/// What the messages depend on.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Role {
    term: Term,
    leader: Option<NodeId>,
    is_leader: bool,
    /// Each change of the membership changes the number of servers, or only their roles.
    servers: usize,
}

/// Knows which messages the runtime has.
#[derive(Default)]
pub(crate) struct Keepalives {
    role: Option<Role>,
}

impl Keepalives {
    /// Returns the messages and their receivers, if they have changed. The cluster has begun with
    /// `founders` servers.
    pub(crate) fn update<S: Hosted>(
        &mut self,
        server: &Server<S>,
        founders: usize,
    ) -> Option<Vec<(NodeId, ServerMessage<S>)>> {
        let members = server.server().members();
        let status = server.server().raft().status();
        let role = Role {
            term: status.term,
            leader: server.leader(),
            is_leader: status.is_leader,
            servers: members.map_or(founders, |it| it.servers.len()),
        };
        if self.role.replace(role) == Some(role) {
            return None;
        }

        let Role { term, leader, is_leader, .. } = role;
        let (receivers, sign_of_life) = if is_leader {
            let all = match members {
                Some(members) => members.servers.iter().map(|it| it.id).collect(),
                None => (0..founders as u16).map(NodeId::new).collect(),
            };
            (all, raft::Message::AppendEntries(AppendEntries::keep_alive(term)))
        } else {
            // A stale reply tells the leader only that this server is in its term.
            let outcome = AppendOutcome::Stale;
            let reply = AppendEntriesReply { term, prev: Index::BEFORE_FIRST, outcome, round: 0 };
            (Vec::from_iter(leader), raft::Message::AppendEntriesReply(reply))
        };
        let busy = Envelope::new(Envelope::BUSY, &()).into_message();
        let mut messages = Vec::new();
        for receiver in receivers {
            messages.push((receiver, Message::Raft(sign_of_life.clone())));
            messages.push((receiver, Message::Part(busy.clone())));
        }
        Some(messages)
    }
}
