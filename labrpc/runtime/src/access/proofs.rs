//! How two servers show each other that they have a password, without sending it.
//!
//! 1. The caller sends its hello, with the random id of the connection. Its messages wait.
//! 2. The listener answers with a [`Challenge`], which adds random bytes of its own.
//! 3. The caller sends a [`Proof`]: the HMAC-SHA256 of the challenge under each of its keys.
//! 4. The listener answers with its own proof, but only if a key was right. So a caller
//!    without the password gets nothing against which it could test guesses.
//!
//! The caller repeats step 3 while a password changes.

use crate::lookup::plain_server;
use hmac_sha256::HMAC;
use serde::{Deserialize, Serialize};
use std::fmt;

/// How many present passwords a server proves, and how many former ones.
const MAX_KEYS: usize = 16;

pub(super) type Key = [u8; 32];

/// What both proofs of a connection are about. Only `nonce` travels as such. Each side fills in the
/// rest, so a stranger can't pass a proof on to another server, or to another cluster.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Challenge {
    /// The first servers of the cluster.
    founders: Vec<(String, String)>,
    pub caller: u16,
    pub listener: u16,
    /// The id that the caller has drawn for the connection.
    connection: u64,
    /// What the listener has drawn.
    pub nonce: [u8; 16],
}

impl Challenge {
    /// Returns a challenge that still lacks its `nonce`.
    pub(crate) fn new(founders: &[String], caller: u16, listener: u16, connection: u64) -> Self {
        let founders = founders.iter().map(|it| plain_server(it));
        let founders = founders.map(|(host, port)| (host, port.into())).collect();
        Self { founders, caller, listener, connection, nonce: [0; 16] }
    }
}

/// The side of a connection that gives a proof. The other side can't just send it back.
#[derive(Clone, Copy, Serialize)]
pub(crate) enum Side {
    Caller,
    Listener,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Proof {
    present: Vec<[u8; 32]>,
    former: Vec<[u8; 32]>,
}

/// What a proof shows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Verdict {
    #[default]
    Unproven,
    /// Both have had the same password, but at least one has changed it.
    FormerPassword,
    SamePassword,
}

/// The keys that a server has derived from its passwords.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct Keys {
    pub(super) present: Vec<Key>,
    /// Some member may still have only these. The oldest is first.
    pub(super) former: Vec<Key>,
}

impl fmt::Debug for Keys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} present and {} former keys", self.present.len(), self.former.len())
    }
}

impl Keys {
    pub(crate) fn set_passwords(&mut self, passwords: &[String]) {
        let derive = |password| HMAC::mac("the key between servers", password);
        self.former.append(&mut self.present);
        self.present.extend(passwords.iter().take(MAX_KEYS).map(derive));
        self.former.retain(|key| !self.present.contains(key));
        self.former.truncate(MAX_KEYS);
    }

    pub(crate) fn forget_former(&mut self) {
        self.former.clear();
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.present.is_empty() && self.former.is_empty()
    }

    pub(crate) fn has_former(&self) -> bool {
        !self.former.is_empty()
    }

    pub(crate) fn prove(&self, challenge: &Challenge, side: Side) -> Proof {
        let text = labgob::encode(&(side, challenge));
        let sign = |keys: &[Key]| keys.iter().map(|key| HMAC::mac(&text, key)).collect();
        Proof { present: sign(&self.present), former: sign(&self.former) }
    }

    pub(crate) fn verify(&self, challenge: &Challenge, side: Side, proof: &Proof) -> Verdict {
        let text = labgob::encode(&(side, challenge));
        let fits = |keys: &[Key], macs: &[[u8; 32]]| {
            let mut macs = macs.iter().take(MAX_KEYS);
            macs.any(|mac| keys.iter().any(|key| HMAC::verify(&text, key, mac)))
        };
        let all = [&self.present[..], &self.former].concat();
        if fits(&self.present, &proof.present) {
            Verdict::SamePassword
        } else if fits(&all, &proof.present) || fits(&all, &proof.former) {
            Verdict::FormerPassword
        } else {
            Verdict::Unproven
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn challenge() -> Challenge {
        Challenge::new(&["a:1".into(), "b:1".into()], 0, 1, 2)
    }

    /// Returns the keys of a server that has had these passwords, one after the other.
    fn keys(history: &[&str]) -> Keys {
        let mut keys = Keys::default();
        for password in history {
            keys.set_passwords(&[password.to_string()]);
        }
        keys
    }

    #[test]
    fn a_proof_needs_a_password_that_both_have_had() {
        for (one, other, expected) in [
            (keys(&["a"]), keys(&["a"]), Verdict::SamePassword),
            (keys(&["a", "b"]), keys(&["b"]), Verdict::SamePassword),
            (keys(&["a", "b"]), keys(&["a"]), Verdict::FormerPassword),
            (keys(&["a", "b"]), keys(&["a", "c"]), Verdict::FormerPassword),
            (keys(&["a"]), keys(&["b"]), Verdict::Unproven),
            (keys(&["a"]), keys(&[]), Verdict::Unproven),
        ] {
            for (one, other) in [(&one, &other), (&other, &one)] {
                let proof = one.prove(&challenge(), Side::Caller);
                assert_eq!(other.verify(&challenge(), Side::Caller, &proof), expected);
            }
        }
    }

    #[test]
    fn a_proof_is_good_for_one_side_of_one_connection() {
        let keys = keys(&["a"]);
        let proof = keys.prove(&challenge(), Side::Caller);
        for (other, side) in [
            (challenge(), Side::Listener),
            (Challenge::new(&["a:2".into(), "b:2".into()], 0, 1, 2), Side::Caller),
            (Challenge { caller: 2, ..challenge() }, Side::Caller),
            (Challenge { listener: 2, ..challenge() }, Side::Caller),
            (Challenge { connection: 3, ..challenge() }, Side::Caller),
            (Challenge { nonce: [4; 16], ..challenge() }, Side::Caller),
        ] {
            assert_eq!(keys.verify(&other, side, &proof), Verdict::Unproven);
        }
    }
}
