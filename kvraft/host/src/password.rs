//! The comparison of passwords.

use std::panic::RefUnwindSafe;
use std::sync::Arc;
use subtle::ConstantTimeEq;

/// Returns whether a client may log in with a password.
pub type PasswordCheck = Arc<dyn Fn(&[u8]) -> bool + Send + Sync + RefUnwindSafe>;

/// Returns the check for a single password.
pub(crate) fn only(password: String) -> PasswordCheck {
    Arc::new(move |guess| is_equal(password.as_bytes(), guess))
}

/// Compares a guess with the password. This takes the same time for all guesses of the same length,
/// so an attacker can't measure how much of a guess is right.
pub fn is_equal(password: &[u8], guess: &[u8]) -> bool {
    // `ct_eq` of two slices returns early if their lengths differ, which would reveal the length.
    let pairs = guess.iter().zip(password.iter().cycle());
    let has_same_length = password.len().ct_eq(&guess.len());
    pairs.fold(has_same_length, |is_equal, (a, b)| is_equal & a.ct_eq(b)).into()
}
