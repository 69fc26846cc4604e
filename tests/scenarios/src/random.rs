//! Random choices that the fuzzer and the adversary share.

use labrpc::Rng;
use std::ops::Range;

pub(crate) fn pick<T: Clone>(rng: &mut Rng, of: &[T]) -> T {
    rng.pick(of).expect("the list isn't empty").clone()
}

/// Draws a number on a logarithmic scale: 10 to 20 is as likely as 100 to 200.
pub(crate) fn any_scale(rng: &mut Rng, range: Range<u64>) -> u64 {
    let doublings = (range.end / range.start).ilog2();
    let scale = 1 << rng.below(u64::from(doublings) + 1);
    rng.between(
        range.start * scale..(range.start * scale * 2).min(range.end).max(range.start * scale + 1),
    )
}
