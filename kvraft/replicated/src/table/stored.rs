//! How a table is encoded, and what the library does with it without knowing its types.

use super::Table;
use super::tree::{Entries, Node};
use super::walk::{Owning, Walk};
use crate::state::cbor::{self, Result, STATE_DEPTH, Types};
use crate::state::check::RowCheck;
use crate::state::digest::{self, Budget};
use crate::state::handover::{self, AnyRows, AnyTable, Inserts, TABLE};
use crate::state::lost_fields;
use serde::de::{DeserializeOwned, IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;
use std::marker::PhantomData;

/// What keys and values need.
trait Stored: Clone + Serialize + DeserializeOwned + Send + Sync + 'static {}

impl<T: Clone + Serialize + DeserializeOwned + Send + Sync + 'static> Stored for T {}

/// Writes a map.
impl<K, V> Serialize for Table<K, V>
where
    K: Ord + Clone + Serialize + DeserializeOwned + Send + Sync + 'static,
    V: Clone + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        serializer.serialize_newtype_struct(TABLE, &Contents(self))
    }
}

struct Contents<'a, K, V>(&'a Table<K, V>);

impl<K: Stored + Ord, V: Stored> Serialize for Contents<'_, K, V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> std::result::Result<S::Ok, S::Error> {
        if handover::give(self.0) {
            serializer.serialize_unit()
        } else {
            serializer.collect_map(self.0)
        }
    }
}

/// Reads a map.
impl<'de, K, V> Deserialize<'de> for Table<K, V>
where
    K: Ord + Clone + Serialize + DeserializeOwned + Send + Sync + 'static,
    V: Clone + Serialize + DeserializeOwned + Send + Sync + 'static,
{
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> std::result::Result<Self, D::Error> {
        deserializer.deserialize_newtype_struct(TABLE, TableVisitor(PhantomData))
    }
}

struct TableVisitor<K, V>(PhantomData<Table<K, V>>);

impl<'de, K: Stored + Ord, V: Stored> Visitor<'de> for TableVisitor<K, V> {
    type Value = Table<K, V>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map")
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(
        self,
        deserializer: D,
    ) -> std::result::Result<Table<K, V>, D::Error> {
        match handover::claim::<Table<K, V>>() {
            Some(table) => deserializer.deserialize_map(IgnoredAny).map(|_| table),
            None => deserializer.deserialize_map(self),
        }
    }

    fn visit_map<A: MapAccess<'de>>(
        self,
        mut map: A,
    ) -> std::result::Result<Table<K, V>, A::Error> {
        let mut table = Table::new();
        table.inserts.origin = handover::origin();
        while let Some((key, value)) = map.next_entry()? {
            table.insert(key, value);
        }
        Ok(table)
    }
}

impl<K: Stored + Ord, V: Stored> AnyTable for Table<K, V> {
    fn len(&self) -> usize {
        self.len
    }

    fn rows(&self) -> Box<dyn AnyRows> {
        Box::new(Walk::owning(self.clone().root))
    }

    fn encode_rows(&self, bytes: &mut Vec<u8>) -> Result<Types> {
        let mut types = Types::default();
        for (key, value) in self {
            types.add(cbor::encode_into(key, bytes)?);
            types.add(cbor::encode_into(value, bytes)?);
        }
        Ok(types)
    }

    fn inserts(&mut self) -> &mut Inserts {
        &mut self.inserts
    }

    fn load_rows(&mut self, mut bytes: &[u8]) -> Result {
        while !bytes.is_empty() {
            let key = lost_fields::decode_next(&mut bytes, STATE_DEPTH)?;
            self.insert(key, lost_fields::decode_next(&mut bytes, STATE_DEPTH)?);
        }
        Ok(())
    }

    fn sum_of_rows(&self, budget: &mut Budget) -> Result<Option<u64>> {
        sum_of_rows(&self.root, budget)
    }

    fn release(&mut self, rows: &mut usize) -> bool {
        self.root.release(rows)
    }
}

fn sum_of_rows<K: Stored, V: Stored>(
    node: &Node<K, V>,
    budget: &mut Budget,
) -> Result<Option<u64>> {
    if let Some(sum) = node.digest.get() {
        return Ok(Some(*sum));
    }
    if budget.is_spent() {
        return Ok(None);
    }
    let mut sum = 0_u64;
    match &node.entries {
        Entries::Rows(rows) => {
            for (key, value) in rows {
                sum = sum.wrapping_add(digest::of_row(key, &**value, budget)?);
            }
        }
        Entries::Children(children) => {
            for (_, child) in children {
                let Some(of_child) = sum_of_rows(child, budget)? else { return Ok(None) };
                sum = sum.wrapping_add(of_child);
            }
        }
    }
    Ok(Some(*node.digest.get_or_init(|| sum)))
}

impl<K: Stored, V: Stored> AnyRows for Owning<K, V> {
    fn encode_next(&mut self, bytes: &mut Vec<u8>, check: &RowCheck) -> Result<bool> {
        let Some((key, value)) = self.next() else { return Ok(false) };
        check.encode(&key, &*value, bytes)?;
        Ok(true)
    }
}
