//! Lets a Raft have a field that can't be cloned.

use std::any::type_name;
use std::ops::{Deref, DerefMut};

/// Wraps a type without `Clone`, so that a struct with such a field can derive `Clone` and
/// implement [`Consensus`](raft::Consensus). Scenarios and fuzzing never clone a Raft.
///
/// ```
/// use harness::raft_cluster::NeverCloned;
///
/// struct Core { term: u64 } // from a library
///
/// #[derive(Clone)]
/// struct Adapter(NeverCloned<Core>);
///
/// let mut raft = Adapter(NeverCloned(Core { term: 0 }));
/// raft.0.term += 1;
/// ```
///
/// # Panics
/// If it is cloned.
#[derive(Debug)]
pub struct NeverCloned<T>(pub T);

impl<T> Clone for NeverCloned<T> {
    fn clone(&self) -> Self {
        panic!("{} can't be cloned; implement `Clone` instead of `NeverCloned`", type_name::<T>())
    }
}

impl<T> Deref for NeverCloned<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0
    }
}

impl<T> DerefMut for NeverCloned<T> {
    fn deref_mut(&mut self) -> &mut T {
        &mut self.0
    }
}
