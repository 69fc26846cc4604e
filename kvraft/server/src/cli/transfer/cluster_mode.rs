//! Names temporary keys for a Redis in cluster mode, which renames a key only within its slot.

use kvraft_engine::slots::{SLOTS, slot_of};

pub(crate) struct TempKeyNames {
    prefix: String,
    /// For each slot, a number that is a hash tag of that slot.
    tags: Vec<u32>,
}

impl TempKeyNames {
    pub(crate) fn new(prefix: &str) -> Self {
        let (mut tags, mut missing, mut number) = (vec![0; SLOTS.into()], SLOTS, 0_u32);
        while missing > 0 {
            number += 1;
            let tag = &mut tags[usize::from(slot_of(number.to_string().as_bytes()))];
            if *tag == 0 {
                *tag = number;
                missing -= 1;
            }
        }
        Self { prefix: prefix.into(), tags }
    }

    /// Returns a name in the slot of this key.
    pub(crate) fn beside(&self, key: &[u8]) -> Vec<u8> {
        format!("{}:{{{}}}", self.prefix, self.tags[usize::from(slot_of(key))]).into()
    }
}
