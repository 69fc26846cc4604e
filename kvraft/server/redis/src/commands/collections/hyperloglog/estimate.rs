//! The arithmetic of a HyperLogLog. The hash and its seed are those of Redis.

const INDEX_BITS: u32 = 14;
pub(crate) const REGISTERS: usize = 1 << INDEX_BITS;

/// The bits of a hash beside the index. A register has at most this value, plus one.
const PATTERN_BITS: usize = 64 - INDEX_BITS as usize;

const SEED: u64 = 0xadc8_3b19;

/// Returns the register of an element, and the least value that this has once it is added.
pub(crate) fn observe(element: &[u8]) -> (usize, u8) {
    let hash = murmur_64a(element);
    let pattern = hash >> INDEX_BITS | 1 << PATTERN_BITS;
    (hash as usize % REGISTERS, pattern.trailing_zeros() as u8 + 1)
}

/// Computes Austin Appleby's `MurmurHash64A`.
fn murmur_64a(bytes: &[u8]) -> u64 {
    const FACTOR: u64 = 0xc6a4_a793_5bd1_e995;
    let fold = |number: u64| number ^ number >> 47;
    let mut hash = SEED ^ (bytes.len() as u64).wrapping_mul(FACTOR);
    let (words, rest) = bytes.as_chunks();
    for word in words {
        hash ^= fold(u64::from_le_bytes(*word).wrapping_mul(FACTOR)).wrapping_mul(FACTOR);
        hash = hash.wrapping_mul(FACTOR);
    }
    if !rest.is_empty() {
        let mut last = [0; 8];
        last[..rest.len()].copy_from_slice(rest);
        hash = (hash ^ u64::from_le_bytes(last)).wrapping_mul(FACTOR);
    }
    fold(fold(hash).wrapping_mul(FACTOR))
}

/// How many registers have each value.
pub(crate) type Histogram = [u32; 64];

/// Counts the values of registers, which come in fours.
pub(crate) fn histogram(registers: impl Iterator<Item = [u8; 4]>) -> Histogram {
    // Neighbours often have the same value. With one table, each count would wait for the last.
    let mut tables = [[0; 64]; 4];
    for four in registers {
        for (table, value) in tables.iter_mut().zip(four) {
            table[usize::from(value)] += 1;
        }
    }
    std::array::from_fn(|value| tables.iter().map(|table| table[value]).sum())
}

/// Estimates the number of elements, with the improved estimator of Otmar Ertl, "New cardinality
/// estimation algorithms for HyperLogLog sketches" (2017).
pub(crate) fn estimate(with_value: &Histogram) -> i64 {
    let all = REGISTERS as f64;
    let mut sum = all * tau((all - f64::from(with_value[PATTERN_BITS + 1])) / all);
    for count in with_value[1..=PATTERN_BITS].iter().rev() {
        sum = f64::midpoint(sum, f64::from(*count));
    }
    sum += all * sigma(f64::from(with_value[0]) / all);
    (0.5 / std::f64::consts::LN_2 * all * all / sum).round() as i64
}

/// Corrects for the share `x` of the registers that are zero: x + Σ x^(2^k) · 2^(k-1).
fn sigma(mut x: f64) -> f64 {
    if x >= 1.0 {
        return f64::INFINITY;
    }
    let (mut sum, mut weight) = (x, 1.0);
    loop {
        x *= x;
        let next = sum + x * weight;
        if next <= sum {
            return sum;
        }
        (sum, weight) = (next, 2.0 * weight);
    }
}

/// Corrects for the share `1 - x` of the registers that are full: (1 - x - Σ (1 - x^(2^-k))² ·
/// 2^-k) / 3.
fn tau(mut x: f64) -> f64 {
    if x <= 0.0 || x >= 1.0 {
        return 0.0;
    }
    let (mut sum, mut weight) = (1.0 - x, 0.5);
    loop {
        x = x.sqrt();
        let next = sum - (1.0 - x).powi(2) * weight;
        if next >= sum {
            return sum / 3.0;
        }
        (sum, weight) = (next, 0.5 * weight);
    }
}
