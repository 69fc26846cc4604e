//! Draws a random key.
//!
//! The map can't find a key by its number. So a *descent* halves the range of keys at the first bit
//! in which they differ, and goes on in a random half, until one key is left. That finds a key
//! after n halvings with the chance 2^-n. Of several descents, each wins with the weight 2^n, which
//! makes up for it.

use super::Values;
use labgob::Bytes;
use labrpc::Rng;
use std::ops::Bound::{Excluded, Included, Unbounded};

const DESCENTS: usize = 16;

/// The sum of all weights fits into 64 bits.
const MAX_WEIGHT: u64 = u64::MAX / DESCENTS as u64;

impl Values {
    /// Returns a key that may have expired, or `None` if there is none. All are about equally
    /// likely.
    pub fn random_key(&self, rng: &mut Rng) -> Option<&Bytes> {
        let (mut winner, mut total) = (None, 0);
        for _ in 0..DESCENTS {
            let (key, weight) = self.descend(rng)?;
            total += weight;
            if rng.below(total) < weight {
                winner = Some(key);
            }
        }
        winner
    }

    fn descend(&self, rng: &mut Rng) -> Option<(&Bytes, u64)> {
        let (mut first, mut last) = (self.map.keys().next()?, self.map.keys().next_back()?);
        let mut weight = 1;
        while first != last {
            let common = first.iter().zip(last.iter()).take_while(|(a, b)| a == b).count();
            let mut middle = last[..=common].to_vec();
            middle[common] &=
                first.get(common).map_or(0, |byte| u8::MAX << (byte ^ last[common]).ilog2());
            if rng.chance(1, 2) {
                first = self.map.range((Included(&*middle), Unbounded)).next()?.0;
            } else {
                last = self.map.range((Unbounded, Excluded(&*middle))).next_back()?.0;
            }
            weight = MAX_WEIGHT.min(2 * weight);
        }
        Some((first, weight))
    }
}
