//! The place of one key in a table.

use super::Table;
use std::mem;

const EXISTS: &str = "the entry is occupied";

/// The place of a key in a [`Table`]: see [`Table::entry`].
#[derive(Debug)]
pub enum Entry<'a, K, V> {
    /// The table lacks the key.
    Vacant(VacantEntry<'a, K, V>),
    /// The table has the key.
    Occupied(OccupiedEntry<'a, K, V>),
}

/// The place of a key that a [`Table`] lacks.
#[derive(Debug)]
pub struct VacantEntry<'a, K, V> {
    pub(super) table: &'a mut Table<K, V>,
    pub(super) key: K,
}

/// A row of a [`Table`].
#[derive(Debug)]
pub struct OccupiedEntry<'a, K, V> {
    pub(super) table: &'a mut Table<K, V>,
    pub(super) key: K,
}

impl<'a, K: Ord + Clone, V: Clone> Entry<'a, K, V> {
    /// Returns the key.
    pub fn key(&self) -> &K {
        match self {
            Self::Vacant(entry) => entry.key(),
            Self::Occupied(entry) => entry.key(),
        }
    }

    /// Returns the value. Inserts `default` first if there is none.
    pub fn or_insert(self, default: V) -> &'a mut V {
        self.or_insert_with(|| default)
    }

    /// Returns the value. Inserts the result of `default` first if there is none.
    pub fn or_insert_with(self, default: impl FnOnce() -> V) -> &'a mut V {
        self.or_insert_with_key(|_| default())
    }

    /// Returns the value. Inserts the result of `default` for the key first if there is none.
    pub fn or_insert_with_key(self, default: impl FnOnce(&K) -> V) -> &'a mut V {
        match self {
            Self::Occupied(entry) => entry.into_mut(),
            Self::Vacant(entry) => {
                let value = default(entry.key());
                entry.insert(value)
            }
        }
    }

    /// Returns the value. Inserts the default value first if there is none.
    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }

    /// Changes the value, if there is one.
    #[expect(clippy::return_self_not_must_use, reason = "the change may be all that is wanted")]
    pub fn and_modify(mut self, modify: impl FnOnce(&mut V)) -> Self {
        if let Self::Occupied(entry) = &mut self {
            modify(entry.get_mut());
        }
        self
    }
}

impl<'a, K: Ord + Clone, V: Clone> VacantEntry<'a, K, V> {
    /// Returns the key.
    pub fn key(&self) -> &K {
        &self.key
    }

    /// Returns the key, and inserts nothing.
    pub fn into_key(self) -> K {
        self.key
    }

    /// Inserts a value, and returns it.
    pub fn insert(self, value: V) -> &'a mut V {
        self.table.insert(self.key.clone(), value);
        self.table.get_mut(&self.key).expect(EXISTS)
    }
}

impl<'a, K: Ord + Clone, V: Clone> OccupiedEntry<'a, K, V> {
    /// Returns the key.
    pub fn key(&self) -> &K {
        &self.key
    }

    /// Returns the value.
    pub fn get(&self) -> &V {
        self.table.get(&self.key).expect(EXISTS)
    }

    /// Returns the value, to change it.
    pub fn get_mut(&mut self) -> &mut V {
        self.table.get_mut(&self.key).expect(EXISTS)
    }

    /// Returns the value, to change it for as long as the table is borrowed.
    pub fn into_mut(self) -> &'a mut V {
        self.table.get_mut(&self.key).expect(EXISTS)
    }

    /// Replaces the value, and returns the old one.
    pub fn insert(&mut self, value: V) -> V {
        mem::replace(self.get_mut(), value)
    }

    /// Removes the row, and returns its value.
    pub fn remove(self) -> V {
        self.remove_entry().1
    }

    /// Removes the row, and returns it.
    pub fn remove_entry(self) -> (K, V) {
        self.table.remove_entry(&self.key).expect(EXISTS)
    }
}
