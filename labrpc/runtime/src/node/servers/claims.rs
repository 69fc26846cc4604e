//! Tells a server from its copies.
//!
//! A copy of a machine has the data directory, the options and the key of its original. Only the
//! address is not copied. So **a server is the process that answers at its address**:
//!
//! 1. A server draws a random id for each connection that it opens, and puts it into its hello.
//! 2. The receiver takes that hello for a *claim*, and lets all further frames wait.
//! 3. The receiver has a connection of its own to the claimed server's address. The process there
//!    answers with the id of its present connection to the receiver.
//! 4. If the ids are equal, the receiver accepts the hello. Otherwise it refuses the claim after a
//!    few seconds.
//!
//! A claim waits even if the original is down. Otherwise:
//!
//! 1. Copies of servers 1 and 2 reach each other, and elect one of them in a later term.
//! 2. The real server 1 restarts. Meanwhile, server 3 accepts the copy as its leader.
//! 3. Server 3 overwrites entries that it had committed with the real server 1.
//!
//! The id belongs to a connection and not to a process, because the copy of a running virtual
//! machine also has the memory of its original.

use super::Running;
use crate::clients::Frontend;
use crate::cluster::Hello;
use crate::error::Error;
use crate::incoming;
use labrpc::{Context, Process, Wire};

impl<P, F, B> Running<P, F, B>
where
    P: Process<Message: Wire>,
    F: Frontend<P>,
    B: FnOnce(&mut Context<'_, P::Message>) -> P,
{
    /// Lets a hello wait until the process at the sender's address confirms it.
    pub(super) fn hold_claim(&mut self, number: usize, hello: Hello) {
        // The address in a committed membership never changes, whatever a copy says.
        let is_address_known = self.cluster.roster.committed.contains(&hello.from);
        self.peers.on_claim(&hello, is_address_known);
        // After a power cut, the connection to the server still looks open. Only a write breaks it.
        self.peers.say_hello(hello.from.into(), &self.cluster);
        self.incoming[number].hold(hello);
    }

    /// Tells the sender of a hello which connection to it is this server's.
    pub(super) fn answer_hello(&mut self, number: usize, hello: &Hello) {
        if let Some(id) = self.peers.connection_id(hello.from) {
            self.incoming[number].confirm(id);
        }
    }

    /// Confirms this server's new connections, decides on claims, and closes the connections
    /// without a hello. Call this after reading, because hellos may arrive during a sync.
    pub(in crate::node) fn settle_introductions(&mut self) -> Result<(), Error> {
        self.maybe_review_access();
        for (server, id) in self.peers.take_new_connections() {
            for (_, incoming) in &mut self.incoming {
                if incoming.sender().is_some_and(|it| it.from == server) {
                    incoming.confirm(id);
                }
            }
        }
        if incoming::next_expiry(&self.incoming).is_none() {
            return Ok(());
        }
        for number in incoming::with_claims(&self.incoming) {
            if let Some(refusal) = self.settle_claim(number)? {
                self.refuse(number, &refusal);
            }
        }
        incoming::drop_silent(&mut self.incoming, self.state.clock.now());
        Ok(())
    }

    /// Accepts a claim, or lets it wait. Returns the reason if it must be refused.
    fn settle_claim(&mut self, number: usize) -> Result<Option<String>, Error> {
        let Some(incoming) = self.incoming.get(number) else { return Ok(None) };
        let Some(hello) = incoming.claim.clone() else { return Ok(None) };
        if let Err(why) = self.check_newest(number, &hello) {
            return Ok(Some(why));
        }
        if self.peers.has_confirmed(&hello) {
            self.unread_servers.push(number);
            return self.accept_hello(number, &hello);
        }
        if incoming.expiry() <= self.state.clock.now() {
            return Ok(Some(self.explain_unconfirmed(number, &hello)));
        }
        Ok(None)
    }

    /// Returns why a claim is refused. The logs on both sides show this text.
    fn explain_unconfirmed(&mut self, number: usize, hello: &Hello) -> String {
        let (server, address) = (hello.from + 1, self.peers.place(hello.from));
        let claimant = self.incoming[number].origin(hello);
        // A server has one connection at a time. If it has confirmed an older connection since the
        // claim arrived, another process has made the claim.
        let has_answered = self.peers.has_answered_since(hello.from, self.incoming[number].since);
        let is_connected = incoming::is_accepted(&self.incoming, hello.from);
        if has_answered && is_connected {
            return format!(
                "two servers say that they are server {server}. The cluster goes on with the one \
                 at {address}. The one at {claimant} is a copy (clone) of it: stop the copy"
            );
        }
        format!(
            "a server at {claimant} says that it is server {server}, but server {server} doesn't \
             confirm that at its address {address}. If it is a copy (clone), stop it. Otherwise, \
             check that the other servers can reach it at that address"
        )
    }
}
