//! Lets deleted data leave the disks. The gateway's driver decides when.

use super::stalls::StallCall;
use super::{Cx, Gateway};
use crate::{ClientId, ClientMessage, Hosted, Once, Request, Seq};
use raft::beyond::Extensions;

/// How many results one call asks the cluster to forget.
const MAX_FORGOTTEN: usize = 1_000;

impl<S: Hosted, R: Extensions> Gateway<S, R> {
    /// Drops the entries that the snapshot covers, and all parts except its own, and lets the disk
    /// [erase](labrpc::Persister::erase) them. Does nothing unless the server
    /// [can](crate::Server::can_erase).
    pub fn erase(&mut self, cx: &mut Cx<'_, S, R>) {
        self.record_stall_call(&StallCall::Erase);
        self.server.erase(cx);
    }

    /// Lets the cluster [forget](Self::forget_result) the results that this gateway has received,
    /// and that its replica still has. It repeats none of these operations.
    pub fn forget_delivered(&mut self, cx: &mut Cx<'_, S, R>) {
        let mut delivered = Vec::new();
        for (number, session) in self.sessions.iter().enumerate() {
            let client = self.client(number);
            if let Some(seq) = self.server.service().result_with_data(client)
                && (seq < session.seq || session.pending.is_none())
            {
                delivered.push((client, seq));
            }
        }
        for (&client, &finished) in &self.driver_sessions {
            let seq = self.server.service().result_with_data(client);
            delivered.extend(seq.filter(|it| *it <= finished).map(|it| (client, it)));
        }
        for (client, seq) in delivered.into_iter().take(MAX_FORGOTTEN) {
            self.forget_result(cx, client, seq);
        }
    }

    /// Notes that the driver won't repeat an operation which it has numbered itself, so that
    /// [`forget_delivered`](Self::forget_delivered) covers its result.
    pub fn note_delivered(&mut self, client: ClientId, seq: Seq) {
        self.driver_sessions.insert(client, seq);
    }

    /// Asks the leader once to drop the results of a session, up to that of a finished operation.
    pub fn forget_result(&mut self, cx: &mut Cx<'_, S, R>, client: ClientId, seq: Seq) {
        self.record_stall_call(&StallCall::Forget(client, seq));
        if let Some(leader) = self.leader
            && let Some(op) = Once::<S>::forget(client, seq)
        {
            // No session has this id, so the request replaces none, and its reply is dropped.
            let client = ClientId::new(!client.get());
            cx.send(leader, ClientMessage::Request(Request { client, seq, op }).into());
        }
    }
}
