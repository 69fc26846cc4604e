//! Replaces rows of a tree, and keeps all leaves at the same depth.
//!
//! A node that becomes too large splits, and returns the new *siblings* to its parent. If the root
//! splits, the tree grows by a level. A node that has shrunk merges with a neighbour if both fit
//! into one node, and a root with a single child is replaced by that child.

use super::leaf::{Leaf, MAX_LEAF, OFFSET};
use super::{Garbage, Node, ROW_OVERHEAD, Rows, child_with, leaf_size, prefix};
use labgob::Bytes;
use std::mem;
use std::sync::Arc;

const MAX_CHILDREN: usize = 16;

impl Rows {
    /// Replaces some rows with others. Positions beyond the end mean the end.
    // The profile `release` hardly optimises this package. With `inline`, drafts get a faster copy.
    #[inline]
    pub(crate) fn splice(
        &mut self,
        at: usize,
        remove: usize,
        new: &[Bytes],
        garbage: &mut Garbage,
    ) {
        let at = at.min(self.len);
        let mut siblings = self.splice_below(at, remove.min(self.len - at), new, garbage);
        // The root has split. Many new rows can add several levels.
        while !siblings.is_empty() {
            siblings.insert(0, mem::take(self));
            siblings = self.become_parent_of(siblings);
        }
        while let Node::Branch(children) = self.node()
            && children.len() < 2
        {
            *self = children.first().cloned().unwrap_or_default();
        }
    }

    /// Replaces rows in this subtree. Returns the siblings that must follow it, if it has split.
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
            Node::Empty => return self.become_first_of(Leaf::pack(new.iter().map(|it| &**it))),
            Node::Leaf(leaf) => {
                if leaf.splice(at..at + remove, new) {
                    self.len = leaf.len();
                    self.size = leaf_size(leaf);
                    self.prefix = prefix(leaf.get(0));
                    return Vec::new();
                }
                let leaves = leaf.split(at..at + remove, new);
                return self.become_first_of(leaves);
            }
            Node::Child(..) => {
                *self = self.for_draft();
                return self.splice_below(at, remove, new, garbage);
            }
        };

        // The child in which the change begins gets all new rows.
        let first = child_with(children, &mut at);
        let next = first + 1;
        let child = &mut children[first];
        let len_of_others = self.len - child.len;
        let size_of_others = self.size - child.size;
        let removed = remove.min(child.len - at);
        let siblings = child.splice_below(at, removed, new, garbage);

        // Usually the branch keeps its children, and needs no new allocation.
        let has_shrunk = remove > new.len();
        let merges = has_shrunk && (can_merge(children, first) || can_merge(children, next));
        let child = &children[first];
        let is_within_child = removed == remove && siblings.is_empty();
        if is_within_child && child.len > 0 && !merges {
            self.len = len_of_others + child.len;
            self.size = size_of_others + child.size;
            self.prefix = children[0].prefix;
            return siblings;
        }

        let mut children: Vec<_> = children.iter_mut().map(mem::take).collect();
        remove_rows(&mut children, next, remove - removed, garbage);
        let end = next + siblings.len();
        children.splice(next..next, siblings);
        // The later merge comes first, because a merge shifts the children after it.
        merge_with_previous(&mut children, end);
        merge_with_previous(&mut children, first);
        children.retain(|it| it.len > 0);
        self.become_parent_of(children)
    }

    /// Becomes the first of these nodes, and returns the others.
    fn become_first_of(&mut self, nodes: impl IntoIterator<Item: Into<Self>>) -> Vec<Self> {
        let mut nodes = nodes.into_iter().map(Into::into);
        *self = nodes.next().unwrap_or_default();
        nodes.collect()
    }

    /// Spreads these nodes evenly over as few parents as possible. Becomes the first parent, and
    /// returns the others.
    fn become_parent_of(&mut self, children: Vec<Self>) -> Vec<Self> {
        let parents = children.len().div_ceil(MAX_CHILDREN);
        let mut rest = children.into_iter();
        self.become_first_of((1..=parents).rev().map(|parents_left| {
            let share = rest.len() / parents_left;
            branch(rest.by_ref().take(share).collect())
        }))
    }
}

/// Removes `count` rows, beginning with the first row of the child `from`. Whole children go to the
/// garbage, so the time doesn't depend on their sizes.
#[inline]
fn remove_rows(children: &mut Vec<Rows>, from: usize, mut count: usize, garbage: &mut Garbage) {
    while count > 0 {
        if children[from].len > count {
            // A subtree that only loses rows doesn't split.
            children[from].splice_below(0, count, &[], garbage);
            return;
        }
        count -= children[from].len;
        garbage.add(children.remove(from));
    }
}

fn branch(children: Vec<Rows>) -> Rows {
    let mut len = 0;
    let mut size = 0;
    for child in &children {
        len += child.len;
        size += child.size;
    }
    Rows { len, size, prefix: children[0].prefix, node: Node::Branch(children.into()) }
}

/// Returns whether a child and the previous one fit into three quarters of a node. If they could
/// fill it, the next row would split it again.
fn can_merge(children: &[Rows], at: usize) -> bool {
    let Some([.., left, right]) = children.get(..=at) else { return false };
    // In a leaf, a row takes an offset instead of the overhead that `size` counts.
    let memory = |leaf: &Rows| leaf.size - leaf.len * (ROW_OVERHEAD - OFFSET);
    match (left.node(), right.node()) {
        (Node::Leaf(_), Node::Leaf(_)) => memory(left) + memory(right) <= MAX_LEAF * 3 / 4,
        (Node::Branch(a), Node::Branch(b)) => a.len() + b.len() <= MAX_CHILDREN * 3 / 4,
        _ => false,
    }
}

fn merge_with_previous(children: &mut Vec<Rows>, at: usize) {
    if !can_merge(children, at) {
        return;
    }
    let right = children.remove(at);
    let left = &mut children[at - 1];
    *left = match (left.node(), right.node()) {
        (Node::Branch(a), Node::Branch(b)) => branch([&a[..], b].concat()),
        _ => Leaf::of(&left.iter().chain(&right).collect::<Vec<_>>()).into(),
    };
}
