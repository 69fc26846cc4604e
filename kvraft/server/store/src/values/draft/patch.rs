//! Changes to parts of a long string that a draft has borrowed from the store.
//!
//! Without them, each execution that sets one bit of a string would copy all of the string.

use crate::values::Value;
use std::cell::OnceCell;
use std::collections::BTreeMap;

/// How many bytes a change copies at least. A draft copies shorter strings as a whole.
pub(crate) const PAGE: usize = 1 << 10;

/// The pages in which a string differs from an old one. Zeros follow the end of the old string.
pub(crate) struct Patch<'a> {
    old: &'a [u8],
    length: usize,
    /// By their numbers. Each has [`PAGE`] bytes.
    pages: BTreeMap<usize, Vec<u8>>,
    /// The whole string, once a command has needed it.
    whole: OnceCell<Value>,
}

impl<'a> Patch<'a> {
    pub(crate) fn new(old: &'a [u8]) -> Self {
        Self { old, length: old.len(), pages: BTreeMap::new(), whole: OnceCell::new() }
    }

    pub(crate) fn len(&self) -> usize {
        self.length
    }

    /// Writes `part` at an offset. The string grows if necessary.
    pub(crate) fn write(&mut self, mut offset: usize, mut part: &[u8]) {
        self.whole.take();
        self.length = self.length.max(offset + part.len());
        while !part.is_empty() {
            let (number, start) = (offset / PAGE, offset % PAGE);
            let page = self.pages.entry(number).or_insert_with(|| {
                let mut page = vec![0; PAGE];
                read_padded(self.old, number * PAGE, &mut page);
                page
            });
            let (inside, beyond) = part.split_at(part.len().min(PAGE - start));
            page[start..start + inside.len()].copy_from_slice(inside);
            offset += inside.len();
            part = beyond;
        }
    }

    /// Fills `part` with the bytes from an offset on, and with zeros after the end.
    pub(crate) fn read(&self, offset: usize, part: &mut [u8]) {
        read_padded(self.old, offset, part);
        let end = offset + part.len();
        for (number, page) in self.pages.range(offset / PAGE..end.div_ceil(PAGE)) {
            let first = offset.max(number * PAGE);
            let count = end.min((number + 1) * PAGE) - first;
            part[first - offset..][..count].copy_from_slice(&page[first % PAGE..][..count]);
        }
    }

    /// Returns the whole string. The first call after a change copies it.
    pub(crate) fn value(&self) -> &Value {
        self.whole.get_or_init(|| {
            let mut string = vec![0; self.length];
            self.read(0, &mut string);
            Value::String(string.into())
        })
    }

    /// Removes and returns the whole string, if it has been copied.
    pub(crate) fn take_value(&mut self) -> Option<Value> {
        self.whole.take()
    }
}

/// Fills `part` with the bytes of a string from an offset on, and with zeros after its end.
pub(crate) fn read_padded(string: &[u8], offset: usize, part: &mut [u8]) {
    let rest = string.get(offset..).unwrap_or_default();
    let (inside, beyond) = part.split_at_mut(rest.len().min(part.len()));
    inside.copy_from_slice(&rest[..inside.len()]);
    beyond.fill(0);
}
