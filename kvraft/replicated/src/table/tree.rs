//! A B+ tree whose nodes are shared between clones, and copied when one of them writes.

use std::borrow::Borrow;
use std::mem;
use std::sync::{Arc, OnceLock};

/// The most entries of a node.
const MAX_ENTRIES: usize = 32;

/// A removal that leaves fewer entries merges the node with a neighbour.
const MIN_ENTRIES: usize = MAX_ENTRIES / 4;

/// Values are shared too, so that a copy of a leaf is cheap however large they are.
pub(crate) type Row<K, V> = (K, Arc<V>);

/// A subtree, with a key that is at most its lowest key, and above all keys of earlier subtrees.
pub(crate) type Child<K, V> = (K, Arc<Node<K, V>>);

/// A subtree. All its leaves are equally deep, and only the root may be empty.
pub(crate) struct Node<K, V> {
    pub entries: Entries<K, V>,
    /// The sum of the digests of its rows, once it is known.
    pub digest: OnceLock<u64>,
}

pub(crate) enum Entries<K, V> {
    Rows(Vec<Row<K, V>>),
    Children(Vec<Child<K, V>>),
}

/// What an insertion has done to a subtree.
struct Inserted<K, V> {
    replaced: Option<Arc<V>>,
    /// The upper part of the subtree, if it was full.
    sibling: Option<Entries<K, V>>,
}

impl<K, V> Node<K, V> {
    pub(crate) fn new(entries: Entries<K, V>) -> Arc<Self> {
        Arc::new(Self { entries, digest: OnceLock::new() })
    }

    pub(crate) fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&Row<K, V>>
    where
        K: Borrow<Q>,
    {
        match &self.entries {
            Entries::Rows(rows) => Some(&rows[find_row(rows, key).ok()?]),
            Entries::Children(children) => children[find_child(children, key)].1.get(key),
        }
    }

    pub(crate) fn first(&self) -> Option<&Row<K, V>> {
        match &self.entries {
            Entries::Rows(rows) => rows.first(),
            Entries::Children(children) => children.first()?.1.first(),
        }
    }

    pub(crate) fn last(&self) -> Option<&Row<K, V>> {
        match &self.entries {
            Entries::Rows(rows) => rows.last(),
            Entries::Children(children) => children.last()?.1.last(),
        }
    }

    /// Returns the number of rows with a higher key. It visits their leaves, but not the rows.
    pub(crate) fn count_after(&self, key: &K) -> usize
    where
        K: Ord,
    {
        match &self.entries {
            Entries::Rows(rows) => rows.len() - rows.partition_point(|(it, _)| it <= key),
            Entries::Children(children) => {
                let index = find_child(children, key);
                let later: usize = children[index + 1..].iter().map(|(_, it)| it.count()).sum();
                children[index].1.count_after(key) + later
            }
        }
    }

    fn count(&self) -> usize {
        match &self.entries {
            Entries::Rows(rows) => rows.len(),
            Entries::Children(children) => children.iter().map(|(_, it)| it.count()).sum(),
        }
    }

    /// Frees about `budget` rows that no clone shares, and deducts them. Returns whether the rest
    /// can be dropped at no cost. The tree is of no use afterwards.
    pub(crate) fn release(self: &mut Arc<Self>, budget: &mut usize) -> bool {
        let Some(node) = Arc::get_mut(self) else { return true };
        match &mut node.entries {
            Entries::Rows(rows) => {
                *budget = budget.saturating_sub(rows.len());
                rows.clear();
            }
            Entries::Children(children) => {
                while let Some((_, child)) = children.last_mut() {
                    if *budget == 0 || !child.release(budget) {
                        return false;
                    }
                    children.pop();
                }
            }
        }
        true
    }
}

impl<K: Clone, V> Node<K, V> {
    /// Returns the entries to change them. Copies the node if it is shared.
    pub(crate) fn edit(self: &mut Arc<Self>) -> &mut Entries<K, V> {
        let node = Arc::make_mut(self);
        node.digest.take();
        &mut node.entries
    }

    pub(crate) fn into_entries(self: Arc<Self>) -> Entries<K, V> {
        Arc::unwrap_or_clone(self).entries
    }

    pub(crate) fn get_mut<Q: Ord + ?Sized>(self: &mut Arc<Self>, key: &Q) -> Option<&mut Arc<V>>
    where
        K: Borrow<Q>,
    {
        match self.edit() {
            Entries::Rows(rows) => {
                let index = find_row(rows, key).ok()?;
                Some(&mut rows[index].1)
            }
            Entries::Children(children) => {
                let index = find_child(children, key);
                children[index].1.get_mut(key)
            }
        }
    }

    /// Inserts a row into the tree of which this is the root. Returns the value that it replaces.
    pub(crate) fn insert(self: &mut Arc<Self>, row: Row<K, V>) -> Option<Arc<V>>
    where
        K: Ord,
    {
        let Inserted { replaced, sibling } = self.insert_below(row, true);
        if let Some(sibling) = sibling {
            let lower = mem::replace(self.edit(), Entries::Rows(Vec::new()));
            *self.edit() = Entries::Children(vec![lower.into_child(), sibling.into_child()]);
        }
        replaced
    }

    /// `is_last` says that the tree has no higher keys than this subtree.
    fn insert_below(self: &mut Arc<Self>, row: Row<K, V>, is_last: bool) -> Inserted<K, V>
    where
        K: Ord,
    {
        match self.edit() {
            Entries::Rows(rows) => match find_row(rows, &row.0) {
                Ok(index) => {
                    let replaced = mem::replace(&mut rows[index].1, row.1);
                    Inserted { replaced: Some(replaced), sibling: None }
                }
                Err(index) => {
                    let sibling = insert_or_split(rows, index, row, is_last);
                    Inserted { replaced: None, sibling: sibling.map(Entries::Rows) }
                }
            },
            Entries::Children(children) => {
                let index = find_child(children, &row.0);
                if index == 0 && row.0 < children[0].0 {
                    children[0].0 = row.0.clone();
                }
                let is_child_last = is_last && index + 1 == children.len();
                let mut inserted = children[index].1.insert_below(row, is_child_last);
                if let Some(new) = inserted.sibling.take() {
                    let sibling = insert_or_split(children, index + 1, new.into_child(), is_last);
                    inserted.sibling = sibling.map(Entries::Children);
                }
                inserted
            }
        }
    }

    /// Removes a row from the tree of which this is the root.
    pub(crate) fn remove<Q: Ord + ?Sized>(self: &mut Arc<Self>, key: &Q) -> Option<Row<K, V>>
    where
        K: Borrow<Q>,
    {
        let row = self.remove_below(key);
        while let Entries::Children(children) = &self.entries {
            match &children[..] {
                [] => *self = Self::new(Entries::Rows(Vec::new())),
                [(_, only)] => *self = Arc::clone(only),
                _ => break,
            }
        }
        row
    }

    fn remove_below<Q: Ord + ?Sized>(self: &mut Arc<Self>, key: &Q) -> Option<Row<K, V>>
    where
        K: Borrow<Q>,
    {
        match self.edit() {
            Entries::Rows(rows) => Some(rows.remove(find_row(rows, key).ok()?)),
            Entries::Children(children) => {
                let index = find_child(children, key);
                let row = children[index].1.remove_below(key)?;
                let left = children[index].1.entries.len();
                if left == 0 {
                    children.remove(index);
                } else if left < MIN_ENTRIES && children.len() > 1 {
                    merge_with_next(children, index.min(children.len() - 2));
                }
                Some(row)
            }
        }
    }
}

impl<K: Clone, V> Clone for Node<K, V> {
    fn clone(&self) -> Self {
        let entries = match &self.entries {
            Entries::Rows(rows) => Entries::Rows(rows.clone()),
            Entries::Children(children) => Entries::Children(children.clone()),
        };
        Self { entries, digest: OnceLock::new() }
    }
}

impl<K: Clone, V> Entries<K, V> {
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Rows(rows) => rows.len(),
            Self::Children(children) => children.len(),
        }
    }

    fn into_child(self) -> Child<K, V> {
        let lowest = match &self {
            Self::Rows(rows) => rows[0].0.clone(),
            Self::Children(children) => children[0].0.clone(),
        };
        (lowest, Node::new(self))
    }
}

fn find_row<K: Borrow<Q>, V, Q: Ord + ?Sized>(rows: &[Row<K, V>], key: &Q) -> Result<usize, usize> {
    rows.binary_search_by(|(it, _)| it.borrow().cmp(key))
}

/// Returns the index of the subtree to which a key belongs.
fn find_child<K: Borrow<Q>, V, Q: Ord + ?Sized>(children: &[Child<K, V>], key: &Q) -> usize {
    children.partition_point(|(lowest, _)| lowest.borrow() <= key).saturating_sub(1)
}

/// Inserts an entry. If the node is full, returns the entries of its new upper sibling.
fn insert_or_split<T>(
    entries: &mut Vec<T>,
    index: usize,
    entry: T,
    is_last: bool,
) -> Option<Vec<T>> {
    if entries.len() < MAX_ENTRIES {
        entries.insert(index, entry);
        return None;
    }
    let mut upper = Vec::with_capacity(MAX_ENTRIES);
    // Growing keys would otherwise leave all nodes half empty.
    let middle = if is_last && index == MAX_ENTRIES { MAX_ENTRIES } else { MAX_ENTRIES / 2 };
    upper.extend(entries.drain(middle..));
    if index < middle {
        entries.insert(index, entry);
    } else {
        upper.insert(index - middle, entry);
    }
    Some(upper)
}

/// Merges a child with the next one. If that is too much for a node, they share the entries.
fn merge_with_next<K: Clone, V>(children: &mut Vec<Child<K, V>>, index: usize) {
    let (_, next) = children.remove(index + 1);
    let surplus = match (children[index].1.edit(), next.into_entries()) {
        (Entries::Rows(lower), Entries::Rows(upper)) => append(lower, upper).map(Entries::Rows),
        (Entries::Children(lower), Entries::Children(upper)) => {
            append(lower, upper).map(Entries::Children)
        }
        _ => unreachable!("all leaves are equally deep"),
    };
    if let Some(surplus) = surplus {
        children.insert(index + 1, surplus.into_child());
    }
}

/// Joins the entries of two nodes. Returns the upper half if they don't fit into one.
fn append<T>(lower: &mut Vec<T>, mut upper: Vec<T>) -> Option<Vec<T>> {
    lower.append(&mut upper);
    if lower.len() <= MAX_ENTRIES {
        return None;
    }
    upper.extend(lower.drain(lower.len() / 2..));
    lower.shrink_to(MAX_ENTRIES);
    Some(upper)
}
