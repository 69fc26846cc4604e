//! A small service whose state is any bytes.

use kvraft::rsm::{Outcome, Sessions};
use kvraft_engine::Hosted;

/// Each tick adds a byte, and returns the length. It has had ticks since its first version, so they have no level.
#[derive(Clone, Debug, Default)]
pub struct Blob(pub Vec<u8>);

impl Hosted for Blob {
    type Op = ();
    type Reply = u64;

    fn apply(&mut self, (): &()) -> Outcome<u64> {
        self.0.push(0);
        Outcome::Done(self.0.len() as u64)
    }

    fn sessions(&mut self, (): &()) -> Option<&mut Sessions<u64>> {
        None
    }

    fn is_read((): &()) -> bool {
        false
    }

    fn is_idempotent((): &()) -> bool {
        true
    }

    fn tick() -> Option<()> {
        Some(())
    }

    fn save(&self) -> Vec<u8> {
        self.0.clone()
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        self.0 = state.to_vec();
        Ok(())
    }
}
