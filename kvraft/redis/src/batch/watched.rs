//! The keys that a client watches.

use kvraft::store::{MIN_WATCHED, OVERHEAD, Response};
use labgob::Bytes;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

/// The keys of `WATCH`, each with the version that it had when the client first named it.
#[derive(Default)]
pub(crate) struct Watched {
    versions: BTreeMap<Bytes, i64>,
    /// The size of the keys, as the store counts it.
    pub size: usize,
    has_failed: bool,
}

impl Watched {
    /// Adds keys with the store's responses. Returns the text of an error if there are more than
    /// the store remembers.
    pub fn add(&mut self, keys: &[Bytes], responses: &[Response]) -> Result<(), String> {
        self.has_failed |= responses.len() != keys.len();
        for (key, response) in keys.iter().zip(responses) {
            let Response::Integer(version) = response else {
                self.has_failed = true;
                break;
            };
            if let Entry::Vacant(entry) = self.versions.entry(key.clone()) {
                entry.insert(*version);
                self.size += key.len() + OVERHEAD;
            }
            if self.size > MIN_WATCHED {
                *self = Self { has_failed: true, ..Self::default() };
                return Err(format!(
                    "ERR too many watched keys: they can have {MIN_WATCHED} bytes, where each \
                     counts {OVERHEAD} more"
                ));
            }
        }
        Ok(())
    }

    /// Returns the keys and their versions. Returns `None` if a `WATCH` has failed, so that a
    /// change may be unnoticed.
    pub fn into_versions(self) -> Option<Vec<(Bytes, i64)>> {
        (!self.has_failed).then(|| self.versions.into_iter().collect())
    }
}
