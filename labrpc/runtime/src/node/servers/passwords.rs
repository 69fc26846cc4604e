//! Asks other servers for the proof of a password, and follows changes of passwords.

use crate::access::{Access, Proof};
use crate::clients::Frontend;
use crate::cluster::{Hello, Shown};
use crate::error::Error;
use crate::node::{Node, Running, is_empty};
use labrpc::{Context, Process, Wire};
use std::time::Duration;

/// The time between two looks at the passwords.
const REVIEW_INTERVAL: Duration = Duration::from_millis(250);

impl Node {
    /// Tells the node what its frontend asks of clients.
    ///
    /// # Errors
    /// If that is less than at the last start.
    pub fn set_access(&mut self, access: Access) -> Result<(), Error> {
        let has_tls = self.options.certificates.is_some();
        self.cluster.set_access(access, has_tls, !is_empty(&self.journal))
    }
}

impl<P, F, B> Running<P, F, B>
where
    P: Process<Message: Wire>,
    F: Frontend<P>,
    B: FnOnce(&mut Context<'_, P::Message>) -> P,
{
    /// Answers a proof, and handles the hello that has waited for it.
    pub(super) fn on_proof(
        &mut self,
        number: usize,
        proof: &Proof,
    ) -> Result<Option<String>, Error> {
        let keys = &self.cluster.guard.record.keys;
        match self.incoming[number].on_proof(proof, keys, self.options.me) {
            Ok(Some(hello)) => self.handle_hello(number, hello),
            Ok(None) => Ok(None),
            Err(why) => Ok(Some(why)),
        }
    }

    /// Compares the passwords of all members with this server's, if that is due.
    pub(super) fn maybe_review_access(&mut self) {
        let Some(due) = self.cluster.guard.next_review else { return };
        // Most turns have just read the clock for a step.
        let now =
            if self.process.is_some() { self.state.stepped_at } else { self.state.clock.now() };
        if now < due {
            return;
        }
        self.cluster.guard.next_review = Some(now + REVIEW_INTERVAL);
        let before = self.cluster.guard.record.clone();
        self.cluster.guard.refresh();
        if self.cluster.guard.record == before && before.is_settled() {
            return;
        }
        let mut shown = Vec::new();
        for member in self.peers.other_members() {
            let mut hellos = self.incoming.iter().filter_map(|(_, it)| it.hello.as_ref());
            let login = hellos.find(|it| it.from == member).and_then(Hello::login);
            let verdict = self.peers.verdict(member, &self.cluster.guard.record.keys);
            shown.push(Shown { login, verdict });
        }
        self.cluster.review_access(&before, &shown);
        let cluster = &self.cluster;
        self.incoming
            .retain(|_, it| it.sender().is_none_or(|hello| cluster.trusts(hello, it.verdict)));
        self.peers.review_proofs(now, &cluster.guard);
    }
}
