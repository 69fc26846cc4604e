//! Finds reads of values that were never written, without a search for an order.

use super::part::Part;
use super::{FastHasher, Kind, Rules};
use std::hash::BuildHasherDefault;

#[expect(clippy::disallowed_types, reason = "never iterated, and the hasher has no random seed")]
type Set<S> = std::collections::HashSet<S, BuildHasherDefault<FastHasher>>;

/// Returns the first read that fits no state to which the operations can lead, in any order and any
/// number. Gives up with `None` after an effort of about `steps` writes, and if reads change the state.
pub(crate) fn find<R: Rules>(part: &Part<'_, R>, steps: u64) -> Option<u32> {
    let is_overwrite = |number: &u32| part.kind(*number) == Kind::Overwrite;
    let (overwrites, writes): (Vec<u32>, Vec<u32>) =
        part.writes().into_iter().partition(is_overwrite);
    let initial = part.rules.initial();
    // An overwrite leads to the same state from everywhere.
    let mut states: Vec<R::State> =
        overwrites.iter().filter_map(|write| part.step(&initial, *write)).collect();
    states.push(initial);
    let (mut seen, mut reads) = (Set::default(), part.reads());
    // A read takes much less time than a write, which creates a state.
    let mut effort = 32 * steps;
    while !reads.is_empty()
        && let Some(state) = states.pop()
    {
        if !seen.insert(state.clone()) {
            continue;
        }
        effort = effort.checked_sub((reads.len() + 32 * (1 + writes.len())) as u64)?;
        let (mut unread, mut has_changed) = (Vec::new(), false);
        for read in reads {
            match part.step(&state, read) {
                Some(after) => has_changed |= after != state,
                None => unread.push(read),
            }
        }
        if has_changed {
            return None;
        }
        reads = unread;
        states.extend(writes.iter().filter_map(|write| part.step(&state, *write)));
    }
    reads.first().copied()
}
