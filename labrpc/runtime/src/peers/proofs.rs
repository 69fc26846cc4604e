//! The caller's side of the proofs of a password.

use super::Peers;
use super::outgoing::State;
use crate::access::{Challenge, Guard, Keys, Proof, Side, Verdict};
use crate::frame::{Kind, write_frame};
use labrpc::Instant;

const UNPROVEN: &str = "the program there doesn't prove that it has the password";

/// How far the proofs of one connection are.
#[derive(Default)]
pub(super) struct Proofs {
    /// Whether the messages wait for the listener's proof.
    pub is_awaited: bool,
    /// Whether the listener has ever given a right one.
    is_proven: bool,
    /// The challenge, while it lacks the listener's part.
    expected: Option<Challenge>,
    challenge: Option<Challenge>,
    /// The listener's latest proof.
    answer: Proof,
}

impl Proofs {
    pub(crate) fn new(expected: Challenge, guard: &Guard) -> Self {
        let is_awaited = !guard.record.keys.is_empty();
        Self { is_awaited, expected: Some(expected), ..Self::default() }
    }

    pub(crate) fn on_challenge(&mut self, nonce: [u8; 16]) -> Result<(), String> {
        let mut challenge = self.expected.take().ok_or("it has sent a second challenge")?;
        challenge.nonce = nonce;
        self.challenge = Some(challenge);
        Ok(())
    }

    /// Returns the frame with this server's proof. It is empty without a challenge.
    pub(crate) fn frame(&self, keys: &Keys) -> Vec<u8> {
        let mut bytes = Vec::new();
        if let Some(challenge) = &self.challenge {
            let proof = keys.prove(challenge, Side::Caller);
            write_frame(Kind::Proof, &mut bytes, |bytes| labgob::encode_into(&proof, bytes));
        }
        bytes
    }

    pub(crate) fn on_proof(&mut self, proof: Proof, guard: &Guard) -> Result<(), String> {
        self.answer = proof;
        self.is_proven |= self.verdict(&guard.record.keys) != Verdict::Unproven;
        self.end_wait(guard)
    }

    /// Lets the messages leave, because the listener has given its proof, or won't give any.
    pub(crate) fn end_wait(&mut self, guard: &Guard) -> Result<(), String> {
        if guard.distrusts_listeners() && !self.is_proven {
            return Err(UNPROVEN.into());
        }
        self.is_awaited = false;
        Ok(())
    }

    fn verdict(&self, keys: &Keys) -> Verdict {
        let verify = |challenge| keys.verify(challenge, Side::Listener, &self.answer);
        self.challenge.as_ref().map_or_default(verify)
    }
}

impl Peers {
    /// Returns the numbers of the members, without this server.
    pub(crate) fn other_members(&self) -> impl Iterator<Item = u16> {
        self.members.iter().map(|it| it.0).filter(|it| *it != self.me)
    }

    /// Returns what the latest proof from a server's address shows.
    pub(crate) fn verdict(&self, server: u16, keys: &Keys) -> Verdict {
        match self.outgoing.get(&server.into()) {
            Some(peer) if matches!(peer.state, State::Open { .. }) => peer.proofs.verdict(keys),
            _ => Verdict::Unproven,
        }
    }

    /// Closes the connections that lack a proof which they need by now. Repeats the proofs while
    /// the passwords may differ.
    pub(crate) fn review_proofs(&mut self, now: Instant, guard: &Guard) {
        let keys = &guard.record.keys;
        for number in self.others() {
            let peer = &self.outgoing[&number];
            let State::Open { stream, .. } = &peer.state else { continue };
            if peer.proofs.is_awaited {
                continue;
            }
            if guard.distrusts_listeners() && !peer.proofs.is_proven {
                self.on_trouble(number, now, UNPROVEN);
            } else if !guard.record.is_settled() {
                stream.lock().queue(&peer.proofs.frame(keys));
            }
        }
    }
}
