//! Sorts operations by their numbers.

/// Sorts numbers by their keys. Numbers with equal keys keep their order. This isn't generic, because each kind of sort
/// takes half a second to compile, and generic callers would have one for each model.
pub fn sort_numbers(numbers: &mut [u32], key: &dyn Fn(u32) -> (u64, u64, u32)) {
    numbers.sort_by_cached_key(|number| key(*number));
}
