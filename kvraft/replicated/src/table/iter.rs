//! The iterators of a table.

use super::Table;
use super::tree::Row;
use super::walk::{Editing, Owning, Shared, Walk};
use std::fmt;
use std::iter::FusedIterator;
use std::sync::Arc;

/// The rows of a [range](Table::range), in order.
pub struct Range<'a, K, V>(pub(super) Shared<'a, K, V>);

/// The rows of a [range](Table::range_mut), in order, with values that can be changed.
pub struct RangeMut<'a, K, V>(pub(super) Editing<'a, K, V>);

/// The rows of a [`Table`], in order.
pub struct Iter<'a, K, V>(Counted<Shared<'a, K, V>>);

/// The rows of a [`Table`], in order, with values that can be changed.
pub struct IterMut<'a, K, V>(Counted<Editing<'a, K, V>>);

/// The rows of a [`Table`] that is given up, in order.
pub struct IntoIter<K, V>(Counted<Owning<K, V>>);

/// A walk over a whole table, whose length is known.
#[derive(Clone)]
struct Counted<W> {
    walk: W,
    left: usize,
}

impl<W: Iterator> Iterator for Counted<W> {
    type Item = W::Item;

    fn next(&mut self) -> Option<W::Item> {
        self.left = self.left.checked_sub(1)?;
        self.walk.next()
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}

impl<W: DoubleEndedIterator> DoubleEndedIterator for Counted<W> {
    fn next_back(&mut self) -> Option<W::Item> {
        self.left = self.left.checked_sub(1)?;
        self.walk.next_back()
    }
}

pub(super) fn shared<K, V>((key, value): &Row<K, V>) -> (&K, &V) {
    (key, value)
}

fn editable<K, V: Clone>((key, value): &mut Row<K, V>) -> (&K, &mut V) {
    (key, Arc::make_mut(value))
}

pub(super) fn owned<K, V: Clone>((key, value): Row<K, V>) -> (K, V) {
    (key, Arc::unwrap_or_clone(value))
}

/// Implements the traits of an iterator that converts the rows of its only field.
macro_rules! iterator {
    ($name:ident[$($life:lifetime)?] where V: [$($bound:path)?], $item:ty, $convert:ident) => {
        impl<$($life,)? K, V: $($bound)?> Iterator for $name<$($life,)? K, V> {
            type Item = $item;

            fn next(&mut self) -> Option<$item> {
                self.0.next().map($convert)
            }

            fn size_hint(&self) -> (usize, Option<usize>) {
                self.0.size_hint()
            }

            fn last(mut self) -> Option<$item> {
                self.next_back()
            }
        }

        impl<$($life,)? K, V: $($bound)?> DoubleEndedIterator for $name<$($life,)? K, V> {
            fn next_back(&mut self) -> Option<$item> {
                self.0.next_back().map($convert)
            }
        }

        impl<$($life,)? K, V: $($bound)?> FusedIterator for $name<$($life,)? K, V> {}

        impl<$($life,)? K, V> fmt::Debug for $name<$($life,)? K, V> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.debug_struct(stringify!($name)).finish_non_exhaustive()
            }
        }
    };
}

iterator!(Range['a] where V: [], (&'a K, &'a V), shared);
iterator!(Iter['a] where V: [], (&'a K, &'a V), shared);
iterator!(RangeMut['a] where V: [Clone], (&'a K, &'a mut V), editable);
iterator!(IterMut['a] where V: [Clone], (&'a K, &'a mut V), editable);
iterator!(IntoIter[] where V: [Clone], (K, V), owned);

impl<K, V> ExactSizeIterator for Iter<'_, K, V> {}
impl<K, V: Clone> ExactSizeIterator for IterMut<'_, K, V> {}
impl<K, V: Clone> ExactSizeIterator for IntoIter<K, V> {}

impl<K, V> Clone for Range<'_, K, V> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<K, V> Clone for Iter<'_, K, V> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<'a, K, V> IntoIterator for &'a Table<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;

    fn into_iter(self) -> Iter<'a, K, V> {
        Iter(Counted { walk: Walk::shared(&self.root), left: self.len })
    }
}

impl<'a, K: Clone, V: Clone> IntoIterator for &'a mut Table<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = IterMut<'a, K, V>;

    fn into_iter(self) -> IterMut<'a, K, V> {
        IterMut(Counted { walk: Walk::editing(&mut self.root), left: self.len })
    }
}

impl<K: Clone, V: Clone> IntoIterator for Table<K, V> {
    type Item = (K, V);
    type IntoIter = IntoIter<K, V>;

    fn into_iter(self) -> IntoIter<K, V> {
        IntoIter(Counted { walk: Walk::owning(self.root), left: self.len })
    }
}
