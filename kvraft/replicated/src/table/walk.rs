//! Visits the rows of a tree in order, from both ends: by reference, to change them, or to own them.

use super::tree::{Child, Entries, Node, Row};
use std::borrow::Borrow;
use std::collections::VecDeque;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;
use std::{slice, vec};

pub(crate) type Shared<'a, K, V> = Walk<slice::Iter<'a, Row<K, V>>, slice::Iter<'a, Child<K, V>>>;
pub(crate) type Editing<'a, K, V> =
    Walk<slice::IterMut<'a, Row<K, V>>, slice::IterMut<'a, Child<K, V>>>;
pub(crate) type Owning<K, V> = Walk<vec::IntoIter<Row<K, V>>, vec::IntoIter<Child<K, V>>>;

type SharedRest<'a, K, V> = Rest<slice::Iter<'a, Row<K, V>>, slice::Iter<'a, Child<K, V>>>;
type EditingRest<'a, K, V> = Rest<slice::IterMut<'a, Row<K, V>>, slice::IterMut<'a, Child<K, V>>>;
type OwningRest<K, V> = Rest<vec::IntoIter<Row<K, V>>, vec::IntoIter<Child<K, V>>>;

/// The entries of a node that aren't visited yet.
#[derive(Clone)]
enum Rest<R, C> {
    Rows(R),
    Children(C),
}

/// `R` iterates over the rows of a leaf, and `C` over the children of another node.
pub(crate) struct Walk<R, C: Iterator> {
    /// In the order of their keys. So the deepest nodes are at the two ends.
    nodes: VecDeque<Rest<R, C>>,
    open: fn(C::Item) -> Rest<R, C>,
}

impl<'a, K, V> Shared<'a, K, V> {
    pub(crate) fn shared(root: &'a Node<K, V>) -> Self {
        Self { nodes: [Self::open(root)].into(), open: |(_, child)| Self::open(child) }
    }

    fn open(node: &'a Node<K, V>) -> SharedRest<'a, K, V> {
        match &node.entries {
            Entries::Rows(rows) => Rest::Rows(rows.iter()),
            Entries::Children(children) => Rest::Children(children.iter()),
        }
    }
}

impl<'a, K: Clone, V> Editing<'a, K, V> {
    pub(crate) fn editing(root: &'a mut Arc<Node<K, V>>) -> Self {
        Self { nodes: [Self::edit(root)].into(), open: |(_, child)| Self::edit(child) }
    }

    fn edit(node: &'a mut Arc<Node<K, V>>) -> EditingRest<'a, K, V> {
        match node.edit() {
            Entries::Rows(rows) => Rest::Rows(rows.iter_mut()),
            Entries::Children(children) => Rest::Children(children.iter_mut()),
        }
    }
}

impl<K: Clone, V> Owning<K, V> {
    /// Drops each node when it has been visited.
    pub(crate) fn owning(root: Arc<Node<K, V>>) -> Self {
        Self { nodes: [Self::take(root)].into(), open: |(_, child)| Self::take(child) }
    }

    fn take(node: Arc<Node<K, V>>) -> OwningRest<K, V> {
        match node.into_entries() {
            Entries::Rows(rows) => Rest::Rows(rows.into_iter()),
            Entries::Children(children) => Rest::Children(children.into_iter()),
        }
    }
}

impl<R: DoubleEndedIterator, C: DoubleEndedIterator> Walk<R, C> {
    /// Leaves out the rows outside a range. Call it before the first row is visited.
    pub(crate) fn within<K: Borrow<Q>, V, Q: Ord + ?Sized>(
        mut self,
        range: &impl RangeBounds<Q>,
    ) -> Self
    where
        R: AsRef<[Row<K, V>]>,
        C: AsRef<[Child<K, V>]>,
    {
        self.skip_front(|key: &K| match range.start_bound() {
            Bound::Included(start) => key.borrow() < start,
            Bound::Excluded(start) => key.borrow() <= start,
            Bound::Unbounded => false,
        });
        self.skip_back(|key: &K| match range.end_bound() {
            Bound::Included(end) => key.borrow() <= end,
            Bound::Excluded(end) => key.borrow() < end,
            Bound::Unbounded => true,
        });
        self
    }

    fn skip_front<K, V>(&mut self, is_too_low: impl Fn(&K) -> bool)
    where
        R: AsRef<[Row<K, V>]>,
        C: AsRef<[Child<K, V>]>,
    {
        while let Some(Rest::Children(children)) = self.nodes.front_mut() {
            // The last child that begins too low may also have rows of the range.
            let too_low = children.as_ref().partition_point(|(lowest, _)| is_too_low(lowest));
            let Some(child) = children.nth(too_low.saturating_sub(1)) else { return };
            self.nodes.push_front((self.open)(child));
        }
        if let Some(Rest::Rows(rows)) = self.nodes.front_mut() {
            let too_low = rows.as_ref().partition_point(|(key, _)| is_too_low(key));
            if too_low > 0 {
                rows.nth(too_low - 1);
            }
        }
    }

    fn skip_back<K, V>(&mut self, is_low_enough: impl Fn(&K) -> bool)
    where
        R: AsRef<[Row<K, V>]>,
        C: AsRef<[Child<K, V>]>,
    {
        while let Some(Rest::Children(children)) = self.nodes.back_mut() {
            let all = children.as_ref();
            let too_high = all.len() - all.partition_point(|(lowest, _)| is_low_enough(lowest));
            match children.nth_back(too_high) {
                Some(child) => self.nodes.push_back((self.open)(child)),
                None => drop(self.nodes.pop_back()),
            }
        }
        if let Some(Rest::Rows(rows)) = self.nodes.back_mut() {
            let all = rows.as_ref();
            let too_high = all.len() - all.partition_point(|(key, _)| is_low_enough(key));
            if too_high > 0 {
                rows.nth_back(too_high - 1);
            }
        }
    }
}

impl<R: Iterator, C: Iterator> Iterator for Walk<R, C> {
    type Item = R::Item;

    fn next(&mut self) -> Option<R::Item> {
        loop {
            match self.nodes.front_mut()? {
                Rest::Rows(rows) => match rows.next() {
                    Some(row) => return Some(row),
                    None => drop(self.nodes.pop_front()),
                },
                Rest::Children(children) => match children.next() {
                    Some(child) => self.nodes.push_front((self.open)(child)),
                    None => drop(self.nodes.pop_front()),
                },
            }
        }
    }
}

impl<R: DoubleEndedIterator, C: DoubleEndedIterator> DoubleEndedIterator for Walk<R, C> {
    fn next_back(&mut self) -> Option<R::Item> {
        loop {
            match self.nodes.back_mut()? {
                Rest::Rows(rows) => match rows.next_back() {
                    Some(row) => return Some(row),
                    None => drop(self.nodes.pop_back()),
                },
                Rest::Children(children) => match children.next_back() {
                    Some(child) => self.nodes.push_back((self.open)(child)),
                    None => drop(self.nodes.pop_back()),
                },
            }
        }
    }
}

impl<R: Clone, C: Iterator + Clone> Clone for Walk<R, C> {
    fn clone(&self) -> Self {
        Self { nodes: self.nodes.clone(), open: self.open }
    }
}
