//! Checks that a service can decode what it encodes: see [`Hosted::checks_encoding`].

use super::Hosted;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::any::Any;
use std::iter::successors;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Returns the message of a panic.
pub fn panic_text(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<&str>().copied();
    text.or_else(|| panic.downcast_ref().map(String::as_str)).unwrap_or_default()
}

/// Encoders report their errors with panics.
fn attempt(work: impl FnOnce() -> Result<(), labgob::Error>) -> Result<(), String> {
    match catch_unwind(AssertUnwindSafe(work)) {
        Ok(result) => result.map_err(|error| error.to_string()),
        Err(panic) => Err(panic_text(&*panic).into()),
    }
}

/// Checks that an operation or a reply is decoded as the same value.
pub fn check_value<T: Serialize + DeserializeOwned>(value: &T) -> Result<(), String> {
    attempt(|| {
        let mut before = labgob::encode(value);
        let mut after = labgob::encode(&labgob::decode::<T>(&before)?);
        if before != after {
            // Each hash map has its own order.
            before.sort_unstable();
            after.sort_unstable();
        }
        if before != after {
            return Err(labgob::Error::Invalid("it comes back as another value".into()));
        }
        Ok(())
    })
}

/// Checks the initial state of a service.
pub fn check_state<S: Hosted>(service: &S) -> Result<(), String> {
    if !S::checks_encoding() {
        return Ok(());
    }
    attempt(|| {
        let mut copy = service.clone();
        let parts: Vec<_> =
            successors(Some(copy.first_part()), |_| copy.next_part(1 << 20)).collect();
        parts.iter().enumerate().try_for_each(|(number, part)| copy.load_part(part, number == 0))
    })
}

/// Loads the parts of each snapshot while it is saved. Otherwise, a cluster could lose everything:
///
/// 1. The state gets a value that can be encoded, but not decoded.
/// 2. Each server saves a snapshot, and trims its log.
/// 3. After a restart, no server can load its snapshot.
#[derive(Clone, Debug)]
pub(super) struct TrialLoad<S> {
    /// The initial state, and its encoding at the start. `None` if snapshots aren't checked.
    initial: Option<(S, Option<Vec<u8>>)>,
    loaded: Option<S>,
    /// Why the latest snapshot was given up.
    pub error: Option<String>,
}

impl<S> Default for TrialLoad<S> {
    fn default() -> Self {
        Self { initial: None, loaded: None, error: None }
    }
}

impl<S: Hosted> TrialLoad<S> {
    pub(crate) fn new(initial: &S) -> Self {
        let initial = S::checks_encoding().then(|| initial.clone());
        let saved = initial.as_ref().and_then(saved);
        Self { initial: initial.map(|it| (it, saved)), ..Self::default() }
    }

    /// Returns whether the part that `saving` has just made can be loaded.
    pub(crate) fn accepts(&mut self, saving: &S, part: &[u8], is_first: bool) -> bool {
        // Such a service checks its parts, and logs the reason.
        if let Some(why) = saving.save_error() {
            self.error = Some(why.into());
            return false;
        }
        if is_first {
            // A load into such a clone would change the state that the server uses.
            if self
                .initial
                .take_if(|(it, before)| before.is_none() || saved(it) != *before)
                .is_some()
            {
                log::warn!(
                    target: "kvraft::rsm::checks",
                    "snapshots aren't checked, because `save` doesn't show that clones of the service are independent"
                );
            }
            self.loaded = self.initial.as_ref().map(|it| it.0.clone());
        }
        let Some(service) = &mut self.loaded else { return true };
        let Err(why) = attempt(|| service.load_part(part, is_first)) else { return true };
        if self.error.as_ref() != Some(&why) {
            log::error!(
                target: "kvraft::rsm::checks",
                "the service can't load the state that it has saved: {why}. So this server keeps its whole log, \
                 which grows. Correct how the state is encoded, and start the new program: nothing is lost"
            );
        }
        (self.loaded, self.error) = (None, Some(why));
        false
    }

    /// Notes that all parts are loaded.
    pub(crate) fn finish(&mut self) {
        (self.loaded, self.error) = (None, None);
    }
}

/// A service that has parts may lack `save`, which real servers don't need.
fn saved(service: &impl Hosted) -> Option<Vec<u8>> {
    catch_unwind(AssertUnwindSafe(|| service.save())).ok()
}
