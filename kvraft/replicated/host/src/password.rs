//! The comparison of passwords.

use hmac_sha256::Hash;
use std::panic::RefUnwindSafe;
use std::sync::Arc;

/// Returns whether a client may log in with a password.
pub type PasswordCheck = Arc<dyn Fn(&[u8]) -> bool + Send + Sync + RefUnwindSafe>;

/// Returns the check for a single password.
pub(crate) fn only(password: String) -> PasswordCheck {
    Arc::new(move |guess| is_equal(password.as_bytes(), guess))
}

/// Compares a guess with the password. This takes the same time for all guesses of the same length,
/// so an attacker can't measure how much of a guess is right.
pub fn is_equal(password: &[u8], guess: &[u8]) -> bool {
    Hash::verify(guess, &Hash::hash(password))
}
