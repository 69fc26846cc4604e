//! Passes a table between its serde methods and the library's encoder or decoder, without its rows.
//!
//! Serde has no way to pass a value of an arbitrary type, so the table goes through a slot of the
//! thread. The library opens the slot when it meets a newtype struct with the name [`TABLE`]. The
//! table's method is the next code that runs. With any other format, it finds the slot closed.

use super::cbor::{self, Result, Types};
use super::check::RowCheck;
use super::digest::Budget;
use serde::{Deserialize, Serialize};
use std::any::Any;
use std::cell::Cell;

/// The name with which a table calls serde.
pub(crate) const TABLE: &str = "ReplicatedTable";

/// How many rows a table has ever got. Two counts can be compared if they have the same origin.
#[derive(Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Inserts {
    /// Names the snapshot with whose rows the count began, or is 0 if it began with the table.
    pub origin: u64,
    pub count: u64,
}

/// A [`Table`](crate::Table) of any keys and values.
pub(crate) trait AnyTable: Any + Send {
    fn len(&self) -> usize;

    /// Returns the rows of a clone.
    fn rows(&self) -> Box<dyn AnyRows>;

    /// Appends each key and its value.
    fn encode_rows(&self, bytes: &mut Vec<u8>) -> Result<Types>;

    fn inserts(&mut self) -> &mut Inserts;

    /// Inserts encoded rows.
    fn load_rows(&mut self, bytes: &[u8]) -> Result;

    /// Returns the sum of the digests of all rows, or `None` if the budget is too small. The table
    /// and its clones remember the work so far.
    fn sum_of_rows(&self, budget: &mut Budget) -> Result<Option<u64>>;

    /// Frees about this many rows, and deducts them. Returns whether the rest can be dropped at no
    /// cost. No other method may be called afterwards.
    fn release(&mut self, rows: &mut usize) -> bool;
}

/// The rows of a table that aren't encoded yet.
pub(crate) trait AnyRows: Send {
    /// Appends the next key and its value. Returns false after the last row.
    fn encode_next(&mut self, bytes: &mut Vec<u8>, check: &RowCheck) -> Result<bool>;
}

#[derive(Default)]
enum Slot {
    #[default]
    Closed,
    /// The encoder wants a table.
    Wanted,
    /// The decoder offers a table, or asks for an empty one of the right type.
    Offered(Option<Box<dyn AnyTable>>),
    /// The table has answered.
    Answered(Box<dyn AnyTable>),
}

thread_local! {
    static SLOT: Cell<Slot> = const { Cell::new(Slot::Closed) };
    static ORIGIN: Cell<u64> = const { Cell::new(0) };
}

/// Gives this [origin](Inserts::origin) to the tables that `load` decodes.
pub(crate) fn with_origin<T>(origin: u64, load: impl FnOnce() -> T) -> T {
    ORIGIN.set(origin);
    let result = load();
    ORIGIN.set(0);
    result
}

pub(crate) fn origin() -> u64 {
    ORIGIN.get()
}

/// Returns a clone of the table of which `contents` are the contents, unless serde has copied them.
pub(crate) fn take<T: Serialize + ?Sized>(contents: &T) -> Option<Box<dyn AnyTable>> {
    SLOT.set(Slot::Wanted);
    // The caller meets an error again when it encodes the contents.
    let _ = cbor::encode_into(contents, &mut Vec::new());
    match SLOT.take() {
        Slot::Answered(table) => Some(table),
        _ => None,
    }
}

/// Hands over a clone of a table if the encoder wants it, and returns whether it does.
pub(crate) fn give<T: AnyTable + Clone>(table: &T) -> bool {
    let is_wanted = matches!(SLOT.take(), Slot::Wanted);
    if is_wanted {
        SLOT.set(Slot::Answered(Box::new(table.clone())));
    }
    is_wanted
}

/// Offers a table to the `Table` that `decode` decodes. If there is none, gets an empty one. Also
/// returns whether the `Table` has accepted, which it does unless the types differ.
pub(crate) fn offer<T>(
    table: &mut Option<Box<dyn AnyTable>>,
    decode: impl FnOnce() -> T,
) -> (T, bool) {
    SLOT.set(Slot::Offered(table.take()));
    let result = decode();
    let (returned, is_accepted) = match SLOT.take() {
        Slot::Answered(table) => (Some(table), true),
        Slot::Offered(table) => (table, false),
        Slot::Closed | Slot::Wanted => (None, false),
    };
    *table = returned;
    (result, is_accepted)
}

/// Returns the table that the decoder offers, if it offers one of this type.
pub(crate) fn claim<T: AnyTable + Clone + Default>() -> Option<T> {
    let Slot::Offered(offered) = SLOT.take() else { return None };
    let offered = offered.unwrap_or_else(|| Box::new(T::default()));
    let claimed = (&*offered as &dyn Any).downcast_ref::<T>().cloned();
    SLOT.set(if claimed.is_some() {
        Slot::Answered(offered)
    } else {
        Slot::Offered(Some(offered))
    });
    claimed
}
