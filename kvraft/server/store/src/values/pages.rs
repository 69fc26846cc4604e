//! Lists the keys that haven't expired.

use super::{KEYS_AT_ONCE, Values, size_of};
use crate::MAX_PAGE;
use labgob::Bytes;
use std::mem;

/// How many runs of expired keys one page steps over.
const MAX_GAPS: usize = 16;

impl Values {
    /// Iterates over the keys in the order of their bytes.
    pub fn keys(&self) -> impl Iterator<Item = &Bytes> {
        let keys = self.map.mostly_live_keys(None, self.deadlines.now());
        keys.filter(|key| !self.is_expired(key))
    }

    /// Passes those of some keys that haven't expired to `take`, until that refuses one. Returns
    /// the key at which it has stopped. With `may_pause`, it also stops after [some gaps](MAX_GAPS)
    /// while many keys have expired.
    pub(super) fn take_keys<'a>(
        &self,
        mut keys: impl Iterator<Item = &'a Bytes>,
        may_pause: bool,
        mut take: impl FnMut(&Bytes) -> bool,
    ) -> Option<&'a Bytes> {
        let may_pause = may_pause && self.deadlines.expired().keys > KEYS_AT_ONCE;
        let (mut gaps, mut is_in_gap) = (0, true);
        keys.find(|key| {
            let was_in_gap = mem::replace(&mut is_in_gap, self.is_expired(key));
            gaps += usize::from(is_in_gap && !was_in_gap);
            if is_in_gap { may_pause && gaps > MAX_GAPS } else { !take(key) }
        })
    }

    /// [Takes](Self::take_keys) keys until there are `limit` of them, or until they fill a
    /// [page](MAX_PAGE).
    pub(super) fn page<'a>(
        &self,
        keys: impl Iterator<Item = &'a Bytes>,
        may_pause: bool,
        limit: u32,
    ) -> (Vec<Bytes>, Option<&'a Bytes>) {
        let (mut page, mut size) = (Vec::new(), 0);
        let next = self.take_keys(keys, may_pause, |key| {
            size += size_of(key, 0);
            let fits = size <= MAX_PAGE && page.len() < limit as usize;
            page.extend(fits.then(|| key.clone()));
            fits
        });
        (page, next)
    }
}
