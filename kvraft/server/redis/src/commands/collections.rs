//! The commands for collections, bitmaps and HyperLogLogs, and `LCS`. Only the leader runs them.
//!
//! Replicas keep a collection as rows of bytes, and only these modules know what the rows mean.
//! The layout of each type is a stored format: a new layout needs a new kind in `draft/db.rs`.
//!
//! To add a command, write an entry in the `COMMANDS` of its type, and a function. The function
//! gets all words, so `words[0]` is the name, and their number fits the entry's arity. An error
//! doesn't undo what the function has changed, so check everything before the first change. Check
//! in the same order as Redis, because the first problem decides which error the client gets.

mod bits;
mod fields;
mod hashes;
mod hyperloglog;
mod lists;
mod merge_sort;
mod places;
mod sets;
mod sort;
mod sorted_sets;
mod streams;
mod subsequence;

use crate::entry::Entry;

pub(crate) const GROUPS: &[(&str, &[Entry])] = &[
    ("list", lists::COMMANDS),
    ("hash", hashes::COMMANDS),
    ("set", sets::COMMANDS),
    ("sorted-set", sorted_sets::COMMANDS),
    ("stream", streams::COMMANDS),
    ("bitmap", bits::COMMANDS),
    ("hyperloglog", hyperloglog::COMMANDS),
    ("string", subsequence::COMMANDS),
    ("generic", sort::COMMANDS),
];
