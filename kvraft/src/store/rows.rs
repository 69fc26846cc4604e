//! The contents of a collection, in a counted B-tree whose copies share their nodes.
//!
//! The shape of a tree depends on how a replica has got its rows. So no response may depend on it.

mod leaf;

use labgob::Bytes;
use leaf::{Leaf, MAX_LEAF, OFFSET};
use std::ops::Range;
use std::sync::Arc;
use std::{fmt, mem};

/// Each row counts as this many bytes more than its length.
pub const ROW_OVERHEAD: usize = 32;

const MAX_CHILDREN: usize = 16;

/// A sequence of byte strings. To find, insert or cut out rows takes logarithmic time, and a copy constant time.
#[derive(Clone, Default)]
#[doc(hidden)]
pub struct Rows {
    len: usize,
    size: usize,
    /// The [head] of the first row. With it, a search rarely looks into the subtrees that it passes.
    head: u64,
    node: Node,
}

/// All leaves have the same depth, and only the root can be empty.
#[derive(Clone, Default)]
enum Node {
    #[default]
    Empty,
    Leaf(Leaf),
    Branch(Arc<[Rows]>),
    /// Stands for a child of a branch in the store: see [`Rows::for_draft`].
    Child(Arc<[Rows]>, u8),
}

/// Subtrees that were cut out. To free ten million rows at once would take longer than a step may.
#[derive(Clone, Default)]
pub(super) struct Garbage(Vec<Arc<[Rows]>>);

impl Garbage {
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn add(&mut self, rows: Rows) {
        if let Node::Branch(children) = rows.node {
            self.0.push(children);
        }
    }

    /// Frees this many branches, with their leaves.
    #[inline]
    pub fn free(&mut self, branches: usize) {
        for _ in 0..branches {
            let Some(mut children) = self.0.pop() else { return };
            for child in Arc::get_mut(&mut children).unwrap_or_default() {
                self.add(mem::take(child));
            }
        }
    }
}

#[doc(hidden)]
impl Rows {
    pub const EMPTY: &Self = &Self { len: 0, size: 0, head: 0, node: Node::Empty };

    #[inline]
    pub fn len(&self) -> usize {
        self.len
    }

    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns the length of all rows, with [`ROW_OVERHEAD`] for each.
    #[inline]
    pub fn size(&self) -> usize {
        self.size
    }

    #[inline]
    pub fn get(&self, at: usize) -> Option<&[u8]> {
        self.leaf_with(at).map(|(leaf, start)| leaf.get(at - start))
    }

    /// Iterates over those of these places that have rows.
    #[inline]
    pub fn range(&self, places: Range<usize>) -> Iter<'_> {
        Iter { rows: self, places: places.start..places.end.min(self.len), leaf: None }
    }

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
        let wanted = head(row);
        let by_head = |head| (head != wanted).then_some(head < wanted);
        self.search(|other| by_head(head(other)).unwrap_or_else(|| other < row), by_head)
    }

    /// `by_head` returns what `is_before` would, if the head of a row decides that.
    fn search(
        &self,
        is_before: impl Fn(&[u8]) -> bool,
        by_head: impl Fn(u64) -> Option<bool>,
    ) -> usize {
        let begins_before =
            |it: &Self| by_head(it.head).unwrap_or_else(|| it.get(0).is_some_and(&is_before));
        let (mut tree, mut before) = (self, 0);
        loop {
            match tree.node() {
                Node::Empty | Node::Child(..) => return 0,
                Node::Leaf(leaf) => return before + leaf.partition_point(&is_before),
                Node::Branch(children) => {
                    let at = children[1..].partition_point(begins_before);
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

    /// Returns a copy of the store's rows that is faster to change, but keeps all of them in memory. A plain copy of a branch would
    /// count a reference in each child, and most of these aren't in the processor's cache.
    #[inline]
    pub(super) fn for_draft(&self) -> Self {
        let Node::Branch(children) = self.node() else {
            return Self { node: self.node().clone(), ..*self };
        };
        let child = |at| Self { node: Node::Child(children.clone(), at as u8), ..children[at] };
        Self { node: Node::Branch((0..children.len()).map(child).collect()), ..*self }
    }

    /// Returns the leaf with a row, and the place of the leaf's first row.
    #[inline]
    fn leaf_with(&self, at: usize) -> Option<(&Leaf, usize)> {
        let (mut tree, mut inside) = (self, at);
        loop {
            match tree.node() {
                Node::Branch(children) => tree = &children[child_with(children, &mut inside)],
                Node::Leaf(leaf) if inside < tree.len => return Some((leaf, at - inside)),
                _ => return None,
            }
        }
    }

    /// Replaces some rows with others. Places beyond the end mean the end.
    // This package is built with little optimisation. With `inline`, drafts get a faster copy.
    #[inline]
    pub(super) fn splice(
        &mut self,
        at: usize,
        remove: usize,
        new: &[Bytes],
        garbage: &mut Garbage,
    ) {
        let at = at.min(self.len);
        let mut level = self.splice_below(at, remove.min(self.len - at), new, garbage);
        while !level.is_empty() {
            level.insert(0, mem::take(self));
            level = self.adopt(level);
        }
        while let Node::Branch(children) = self.node()
            && children.len() < 2
        {
            *self = children.first().cloned().unwrap_or_default();
        }
    }

    /// Returns the siblings that must follow this node, if it has become too large.
    #[inline]
    fn splice_below(
        &mut self,
        mut at: usize,
        remove: usize,
        new: &[Bytes],
        garbage: &mut Garbage,
    ) -> Vec<Self> {
        let children = match &mut self.node {
            Node::Branch(children) => Arc::make_mut(children),
            Node::Empty => return self.replace(Leaf::pack(new.iter().map(|it| &**it))),
            Node::Leaf(leaf) => {
                if leaf.splice(at..at + remove, new) {
                    (self.len, self.size, self.head) = leaf_summary(leaf);
                    return Vec::new();
                }
                let leaves = leaf.split(at..at + remove, new);
                return self.replace(leaves);
            }
            Node::Child(..) => {
                *self = self.for_draft();
                return self.splice_below(at, remove, new, garbage);
            }
        };
        let first = child_with(children, &mut at);
        let (next, Self { len, size, .. }) = (first + 1, &children[first]);
        let (own, others) = (remove.min(len - at), (self.len - len, self.size - size));
        let siblings = children[first].splice_below(at, own, new, garbage);
        let merges =
            remove > new.len() && (can_merge(children, first) || can_merge(children, next));
        let Self { len, size, .. } = children[first];
        if own == remove && siblings.is_empty() && len > 0 && !merges {
            (self.len, self.size, self.head) = (others.0 + len, others.1 + size, children[0].head);
            return siblings;
        }
        let mut children: Vec<_> = children.iter_mut().map(mem::take).collect();
        let mut rest = remove - own;
        while rest > 0 {
            if children[next].len > rest {
                children[next].splice_below(0, mem::take(&mut rest), &[], garbage);
            } else {
                rest -= children[next].len;
                garbage.add(children.remove(next));
            }
        }
        let end = next + siblings.len();
        children.splice(next..next, siblings);
        merge_with_previous(&mut children, end);
        merge_with_previous(&mut children, first);
        children.retain(|it| it.len > 0);
        self.adopt(children)
    }

    /// Becomes the first of these nodes, and returns the others.
    fn replace(&mut self, nodes: impl IntoIterator<Item: Into<Self>>) -> Vec<Self> {
        let mut nodes = nodes.into_iter().map(Into::into);
        *self = nodes.next().unwrap_or_default();
        nodes.collect()
    }

    /// Becomes the parent of the first of these nodes, and returns parents for the others.
    fn adopt(&mut self, children: Vec<Self>) -> Vec<Self> {
        let parents = (1..=children.len().div_ceil(MAX_CHILDREN)).rev();
        let mut rest = children.into_iter();
        self.replace(parents.map(|left| {
            let share = rest.len() / left;
            branch(rest.by_ref().take(share).collect())
        }))
    }
}

/// Returns the first eight bytes of a row, as a number of the same order.
#[inline]
fn head(row: &[u8]) -> u64 {
    let padded = || std::array::from_fn(|at| *row.get(at).unwrap_or(&0));
    u64::from_be_bytes(row.first_chunk().copied().unwrap_or_else(padded))
}

/// Returns the length, the size and the head of a leaf.
#[inline]
fn leaf_summary(leaf: &Leaf) -> (usize, usize, u64) {
    (leaf.len(), leaf.contents().len() + leaf.len() * ROW_OVERHEAD, head(leaf.get(0)))
}

fn branch(children: Vec<Rows>) -> Rows {
    let (mut len, mut size) = (0, 0);
    for child in &children {
        (len, size) = (len + child.len, size + child.size);
    }
    Rows { len, size, head: children[0].head, node: Node::Branch(children.into()) }
}

/// Returns the child with a row, or the last one. `at` becomes the place in that child.
#[inline]
fn child_with(children: &[Rows], at: &mut usize) -> usize {
    let mut number = 0;
    while *at >= children[number].len && number + 1 < children.len() {
        *at -= children[number].len;
        number += 1;
    }
    number
}

/// Returns whether a child and the previous one fit into one node, with room to grow.
fn can_merge(children: &[Rows], at: usize) -> bool {
    let Some([.., left, right]) = children.get(..=at) else { return false };
    let memory = |leaf: &Rows| leaf.size - leaf.len * (ROW_OVERHEAD - OFFSET);
    match (left.node(), right.node()) {
        (Node::Leaf(_), Node::Leaf(_)) => memory(left) + memory(right) <= MAX_LEAF * 3 / 4,
        (Node::Branch(a), Node::Branch(b)) => a.len() + b.len() <= MAX_CHILDREN * 3 / 4,
        _ => false,
    }
}

fn merge_with_previous(children: &mut Vec<Rows>, at: usize) {
    if can_merge(children, at) {
        let (right, left) = (children.remove(at), &mut children[at - 1]);
        *left = match (left.node(), right.node()) {
            (Node::Branch(a), Node::Branch(b)) => branch([&a[..], b].concat()),
            _ => Leaf::of(&left.iter().chain(&right).collect::<Vec<_>>()).into(),
        };
    }
}

impl From<Leaf> for Rows {
    fn from(leaf: Leaf) -> Self {
        let (len, size, head) = leaf_summary(&leaf);
        Self { len, size, head, node: Node::Leaf(leaf) }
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
#[doc(hidden)]
pub struct Iter<'a> {
    rows: &'a Rows,
    places: Range<usize>,
    /// The leaf of the latest row, and the place of its first one.
    leaf: Option<(&'a Leaf, usize)>,
}

impl<'a> Iter<'a> {
    #[inline]
    fn get(&mut self, at: usize) -> Option<&'a [u8]> {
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
        self.places.next().and_then(|at| self.get(at))
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.places.size_hint()
    }
}

impl DoubleEndedIterator for Iter<'_> {
    #[inline]
    fn next_back(&mut self) -> Option<Self::Item> {
        self.places.next_back().and_then(|at| self.get(at))
    }
}

impl ExactSizeIterator for Iter<'_> {}
