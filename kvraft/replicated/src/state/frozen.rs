//! A state at one moment: its encoding without the rows of its tables, and clones of these tables.

use super::cbor::{self, Buffered, Result, Types};
use super::digest::Budget;
use super::handover::AnyTable;
use super::lost_fields;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Where the root has an empty map in place of a table.
pub(crate) struct Place {
    /// The first byte of that map.
    pub offset: usize,
    /// The rows, unless their type is unknown.
    pub table: Option<Box<dyn AnyTable>>,
    /// The encoded rows, if their type is unknown.
    pub encoded: Vec<u8>,
    pub visit: Visit,
}

/// What has happened to a place when the root was last decoded.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Visit {
    NotReached,
    /// A `Table` has taken the rows.
    Claimed,
    /// Serde has read the empty map without asking for a table, as it does for `flatten`.
    Passed,
}

impl Place {
    pub(crate) fn new(offset: usize, table: Option<Box<dyn AnyTable>>) -> Self {
        Self { offset, table, encoded: Vec::new(), visit: Visit::NotReached }
    }
}

#[derive(Default)]
pub(crate) struct Frozen {
    pub root: Vec<u8>,
    /// In the order of their offsets.
    pub places: Vec<Place>,
    /// Those of the root, unless it was loaded.
    pub types: Types,
}

impl Frozen {
    /// Freezes a state. That takes time for all of it that isn't in tables.
    pub(crate) fn new(state: &impl Serialize) -> Result<Self> {
        let mut frozen = Self::default();
        frozen.types = cbor::encode_root(state, &mut frozen.root, &mut frozen.places)?;
        Ok(frozen)
    }

    /// Returns a state whose tables share their rows with the frozen ones.
    pub(crate) fn thaw<M: DeserializeOwned>(&mut self) -> Result<M> {
        self.decode(None)
    }

    /// Thaws a state that another program may have saved, unless a field would be lost.
    pub(crate) fn load<M: Serialize + DeserializeOwned>(&mut self) -> Result<M> {
        let mut buffered = Buffered::new();
        let state: M = self.decode(Some(&mut buffered))?;
        let root_of = |state: &M| {
            let mut frozen = Self::new(state)?;
            // That writes the rows of tables within `flatten` into the root.
            frozen.thaw::<M>()?;
            Ok(frozen.root)
        };
        if !buffered.is_empty()
            && let Ok(again) = root_of(&state)
        {
            let recode =
                &mut |root: &[u8]| root_of(&cbor::decode_root(root, &mut self.places, None)?);
            lost_fields::check(&self.root, &buffered, &again, recode)?;
        }
        Ok(state)
    }

    fn decode<M: DeserializeOwned>(&mut self, mut buffered: Option<&mut Buffered>) -> Result<M> {
        self.inline(|place| place.table.is_none())?;
        let is_passed = |place: &Place| place.visit == Visit::Passed;
        loop {
            if let Some(buffered) = &mut buffered {
                buffered.clear();
            }
            let state = cbor::decode_root(&self.root, &mut self.places, buffered.as_deref_mut());
            if !self.places.iter().any(is_passed) {
                return state;
            }
            self.inline(is_passed)?;
        }
    }

    /// Writes the rows of some places into the root, and forgets these places.
    pub(crate) fn inline(&mut self, is_chosen: impl Fn(&Place) -> bool) -> Result {
        if !self.places.iter().any(&is_chosen) {
            return Ok(());
        }
        let (mut root, mut kept, mut copied) = (Vec::new(), Vec::new(), 0);
        for mut place in std::mem::take(&mut self.places) {
            // The rows belong between the two bytes of the empty map.
            root.extend_from_slice(&self.root[copied..=place.offset]);
            copied = place.offset + 1;
            if !is_chosen(&place) {
                place.offset = root.len() - 1;
                kept.push(place);
            } else if let Some(table) = place.table {
                self.types.add(table.encode_rows(&mut root)?);
            } else {
                root.append(&mut place.encoded);
            }
        }
        root.extend_from_slice(&self.root[copied..]);
        (self.root, self.places) = (root, kept);
        Ok(())
    }

    /// Hashes rows that haven't been hashed before. Returns whether that is done for all.
    pub(crate) fn hash_rows(&self, budget: &mut Budget) -> Result<bool> {
        for table in self.places.iter().filter_map(|place| place.table.as_ref()) {
            if table.sum_of_rows(budget)?.is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// Tables that are no longer needed. Freeing a large one at once would stop the server.
#[derive(Default)]
pub(crate) struct Garbage(Vec<Box<dyn AnyTable>>);

impl Garbage {
    pub(crate) fn add(&mut self, frozen: Frozen) {
        self.0.extend(frozen.places.into_iter().filter_map(|place| place.table));
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Frees about this many rows.
    pub(crate) fn release(&mut self, mut rows: usize) {
        while self.0.last_mut().is_some_and(|table| rows > 0 && table.release(&mut rows)) {
            self.0.pop();
        }
    }
}
