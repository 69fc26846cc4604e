//! A server's memory, as the flight recorder of a real server saves it.
//!
//! A recording can begin while its server runs, so it begins with the server's memory. That has
//! no names of fields, so the fields of `Node` and `Role` keep their types and their order. It
//! lacks a transfer and a removal, because real servers do both in their own way.

use super::configurations::Configurations;
use crate::raft::Raft;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A Raft that a recording can contain. Its memory has two parts, because the format is older than
/// membership changes.
pub trait Recordable: Sized {
    /// Writes the first part of the memory.
    fn write_memory<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error>;

    /// Returns the second part, which is empty until a membership change has been tried.
    fn rest_of_memory(&self) -> Vec<u8>;

    /// Reads the first part.
    fn read_memory<'de, D: Deserializer<'de>>(from: D) -> Result<Self, D::Error>;

    /// Completes the server with the second part.
    fn resume(&mut self, rest_of_memory: &[u8]) -> Result<(), labgob::Error>;
}

impl Recordable for Raft {
    fn write_memory<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        (&self.node, &self.role).serialize(to)
    }

    fn rest_of_memory(&self) -> Vec<u8> {
        let (configurations, lags) = (&self.node.configurations, &self.node.timers.lags);
        if *configurations == Configurations::default() && lags.is_empty() {
            Vec::new()
        } else {
            labgob::encode(&(configurations, lags))
        }
    }

    fn read_memory<'de, D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let (node, role) = Deserialize::deserialize(from)?;
        Ok(Self { node, role })
    }

    fn resume(&mut self, rest_of_memory: &[u8]) -> Result<(), labgob::Error> {
        if !rest_of_memory.is_empty() {
            (self.node.configurations, self.node.timers.lags) = labgob::decode(rest_of_memory)?;
        }
        Ok(())
    }
}
