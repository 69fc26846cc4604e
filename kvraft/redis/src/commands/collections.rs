//! The commands for collections and bitmaps. Only the leader runs them.
//!
//! Replicas keep a collection as rows of bytes, and only these modules know what the rows mean.
//! The layout of each type is a stored format: a new layout needs a new kind in `draft/db.rs`.

mod bits;
mod fields;
mod hashes;
mod lists;
mod sets;
mod sort;
mod sorted_sets;
mod streams;

use crate::entry::Entry;

pub const GROUPS: &[(&str, &[Entry])] = &[
    ("list", lists::COMMANDS),
    ("hash", hashes::COMMANDS),
    ("set", sets::COMMANDS),
    ("sorted-set", sorted_sets::COMMANDS),
    ("stream", streams::COMMANDS),
    ("bitmap", bits::COMMANDS),
    ("generic", sort::COMMANDS),
];
