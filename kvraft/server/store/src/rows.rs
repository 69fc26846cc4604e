//! The contents of a collection, in a counted B-tree whose copies share their nodes.
//!
//! - *Counted:* each subtree knows its number of rows, so a row is found by its position. Lists
//!   need that, and so do the ranks of a sorted set. The tree itself orders nothing: `kvraft-redis`
//!   keeps the rows of a set sorted by inserting them at the right positions.
//! - *Shared:* nodes are behind an `Arc`, and a change copies only the shared nodes on its path. So
//!   a draft or a snapshot can keep its own version of a large collection at little cost.
//!
//! The shape of a tree depends on how a replica has got its rows: from the log, or from a snapshot.
//! So no response may depend on the shape.
//!
//! This file reads a tree, `splice` changes it, and `leaf` has the bytes of the rows.

mod leaf;
mod splice;

use labgob::Bytes;
use leaf::Leaf;
use std::ops::Range;
use std::sync::Arc;
use std::{fmt, mem};

/// Each row counts as this many bytes more than its length.
pub const ROW_OVERHEAD: usize = 32;

/// A sequence of byte strings. To find, insert or cut out rows takes logarithmic time, and a copy
/// constant time. Each subtree is a `Rows`, too.
#[derive(Clone, Default)]
pub struct Rows {
    len: usize,
    size: usize,
    /// The `prefix` of the first row. With it, a search rarely looks into subtrees that it passes.
    prefix: u64,
    node: Node,
}

/// All leaves have the same depth, and only the root can be empty.
#[derive(Clone, Default)]
enum Node {
    #[default]
    Empty,
    Leaf(Leaf),
    Branch(Arc<[Rows]>),
    /// Stands for the child with this number in a branch of the store: see [`Rows::for_draft`].
    Child(Arc<[Rows]>, u8),
}

/// Subtrees that were cut out, and are freed bit by bit. To free ten million rows at once would
/// take longer than a step may.
#[derive(Clone, Default)]
pub(super) struct Garbage(Vec<Arc<[Rows]>>);

impl Garbage {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Keeps a branch for later. A single leaf is freed at once.
    pub(crate) fn add(&mut self, rows: Rows) {
        if let Node::Branch(children) = rows.node {
            self.0.push(children);
        }
    }

    /// Frees this many branches, with their leaves.
    #[inline]
    pub(crate) fn free(&mut self, branches: usize) {
        for _ in 0..branches {
            let Some(mut children) = self.0.pop() else { return };
            // If another tree shares the branch, dropping it here only lowers its count.
            let Some(children) = Arc::get_mut(&mut children) else { continue };
            for child in children {
                self.add(mem::take(child));
            }
        }
    }
}

impl Rows {
    /// No rows.
    pub const EMPTY: &Self = &Self { len: 0, size: 0, prefix: 0, node: Node::Empty };

    /// Returns the number of rows.
    #[inline]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Returns whether there are no rows.
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the length of all rows, with [`ROW_OVERHEAD`] for each.
    #[inline]
    pub fn size(&self) -> usize {
        self.size
    }

    /// Returns the row at a position.
    #[inline]
    pub fn get(&self, at: usize) -> Option<&[u8]> {
        self.leaf_with(at).map(|(leaf, start)| leaf.get(at - start))
    }

    /// Iterates over the rows at these positions. Positions beyond the end are left out.
    #[inline]
    pub fn range(&self, positions: Range<usize>) -> Iter<'_> {
        Iter { rows: self, positions: positions.start..positions.end.min(self.len), leaf: None }
    }

    /// Iterates over all rows.
    #[inline]
    pub fn iter(&self) -> Iter<'_> {
        self.range(0..self.len)
    }

    /// Returns the number of rows that pass a test. They must come before all others.
    pub fn partition_point(&self, is_before: impl Fn(&[u8]) -> bool) -> usize {
        self.search(is_before, |_| None)
    }

    /// Returns the number of rows that are less than this one. They must be sorted.
    #[inline]
    pub fn count_below(&self, row: &[u8]) -> usize {
        let wanted = prefix(row);
        // Equal prefixes decide nothing: the rows may differ after their eighth byte.
        let by_prefix = |prefix| (prefix != wanted).then_some(prefix < wanted);
        self.search(|other| by_prefix(prefix(other)).unwrap_or_else(|| other < row), by_prefix)
    }

    /// Does what [`partition_point`](Self::partition_point) does. `by_prefix` returns what
    /// `is_before` would, if the prefix of a row decides that.
    fn search(
        &self,
        is_before: impl Fn(&[u8]) -> bool,
        by_prefix: impl Fn(u64) -> Option<bool>,
    ) -> usize {
        let begins_before =
            |it: &Self| by_prefix(it.prefix).unwrap_or_else(|| it.get(0).is_some_and(&is_before));
        let mut tree = self;
        let mut before = 0;
        loop {
            match tree.node() {
                Node::Empty | Node::Child(..) => return 0,
                Node::Leaf(leaf) => return before + leaf.partition_point(&is_before),
                Node::Branch(children) => {
                    // The point is in the last child that begins before it, or in the first one.
                    // Prefixes are read in order, so that the processor can load them in advance.
                    let later = &children[1..];
                    let mut at =
                        later.iter().take_while(|it| by_prefix(it.prefix) == Some(true)).count();
                    // Where prefixes decide nothing, a binary search reads the fewest rows.
                    if later.get(at).is_some_and(|it| by_prefix(it.prefix).is_none()) {
                        at += later[at..].partition_point(begins_before);
                    }
                    before += children[..at].iter().map(Self::len).sum::<usize>();
                    tree = &children[at];
                }
            }
        }
    }

    /// Returns the node that this one stands for, which is never a [`Node::Child`].
    #[inline]
    fn node(&self) -> &Node {
        match &self.node {
            Node::Child(siblings, at) => &siblings[usize::from(*at)].node,
            node => node,
        }
    }

    /// Returns a copy of the store's rows that is faster to change, but keeps all of them in
    /// memory.
    ///
    /// A plain copy of a branch would count a reference in each child, and most of these counters
    /// aren't in the processor's cache. Here each child is a [`Node::Child`], so only the counter
    /// of the branch changes. A child becomes a real copy when a change reaches it.
    #[inline]
    pub(super) fn for_draft(&self) -> Self {
        let Node::Branch(children) = self.node() else {
            return Self { node: self.node().clone(), ..*self };
        };
        let child = |(at, it): (usize, &Self)| Self {
            node: Node::Child(children.clone(), at as u8),
            ..*it
        };
        Self { node: Node::Branch(children.iter().enumerate().map(child).collect()), ..*self }
    }

    /// Returns the leaf with a row, and the position of the leaf's first row.
    #[inline]
    fn leaf_with(&self, at: usize) -> Option<(&Leaf, usize)> {
        let mut tree = self;
        let mut inside = at;
        loop {
            match tree.node() {
                Node::Branch(children) => tree = &children[child_with(children, &mut inside)],
                Node::Leaf(leaf) if inside < tree.len => return Some((leaf, at - inside)),
                _ => return None,
            }
        }
    }
}

/// Returns the first eight bytes of a row as a number, padded with zeros. If the prefixes of two
/// rows differ, they are in the same order as the rows.
#[inline]
fn prefix(row: &[u8]) -> u64 {
    let padded = || std::array::from_fn(|at| *row.get(at).unwrap_or(&0));
    u64::from_be_bytes(row.first_chunk().copied().unwrap_or_else(padded))
}

/// Returns the [size](Rows::size) of the rows in a leaf.
#[inline]
fn leaf_size(leaf: &Leaf) -> usize {
    leaf.contents().len() + leaf.len() * ROW_OVERHEAD
}

/// Returns the child with a row, or the last one. `at` becomes the position in that child.
#[inline]
fn child_with(children: &[Rows], at: &mut usize) -> usize {
    let mut number = 0;
    while *at >= children[number].len && number + 1 < children.len() {
        *at -= children[number].len;
        number += 1;
    }
    number
}

impl From<Leaf> for Rows {
    fn from(leaf: Leaf) -> Self {
        Self {
            len: leaf.len(),
            size: leaf_size(&leaf),
            prefix: prefix(leaf.get(0)),
            node: Node::Leaf(leaf),
        }
    }
}

impl PartialEq for Rows {
    fn eq(&self, other: &Self) -> bool {
        self.iter().eq(other)
    }
}

impl Eq for Rows {}

impl fmt::Debug for Rows {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter().map(Bytes::from)).finish()
    }
}

impl<'a> IntoIterator for &'a Rows {
    type Item = &'a [u8];
    type IntoIter = Iter<'a>;

    fn into_iter(self) -> Iter<'a> {
        self.iter()
    }
}

/// An iterator over rows.
#[derive(Clone)]
pub struct Iter<'a> {
    rows: &'a Rows,
    positions: Range<usize>,
    /// The leaf of the latest row, and the position of that leaf's first row.
    leaf: Option<(&'a Leaf, usize)>,
}

impl<'a> Iter<'a> {
    #[inline]
    fn get(&mut self, at: usize) -> Option<&'a [u8]> {
        // A position before the leaf wraps around, so one comparison checks both ends.
        if self.leaf.is_none_or(|(leaf, start)| at.wrapping_sub(start) >= leaf.len()) {
            self.leaf = self.rows.leaf_with(at);
        }
        self.leaf.map(|(leaf, start)| leaf.get(at - start))
    }
}

impl<'a> Iterator for Iter<'a> {
    type Item = &'a [u8];

    #[inline]
    fn next(&mut self) -> Option<&'a [u8]> {
        self.positions.next().and_then(|at| self.get(at))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.positions.size_hint()
    }
}

impl DoubleEndedIterator for Iter<'_> {
    #[inline]
    fn next_back(&mut self) -> Option<Self::Item> {
        self.positions.next_back().and_then(|at| self.get(at))
    }
}

impl ExactSizeIterator for Iter<'_> {}
