//! Sorts items of all types with one sort of their indices. Each kind of sort takes a third of a
//! second to compile, and generic callers would have one for each model.

use std::cmp::Ordering;

fn sort_indices(indices: &mut [u32], compare: &dyn Fn(u32, u32) -> Ordering) {
    indices.sort_by(|a, b| compare(*a, *b));
}

/// Sorts items. Items with equal keys keep their order.
pub(crate) fn sort_by_key<T: Copy, K: Ord>(items: &mut [T], key: impl Fn(T) -> K) {
    let keyed: Vec<(K, T)> = items.iter().map(|item| (key(*item), *item)).collect();
    let mut order: Vec<u32> = (0..items.len() as u32).collect();
    sort_indices(&mut order, &|a, b| keyed[a as usize].0.cmp(&keyed[b as usize].0));
    for (item, index) in items.iter_mut().zip(order) {
        *item = keyed[index as usize].1;
    }
}
