//! What an import has copied, and what it has left out.

use crate::output::print_line;
use std::collections::BTreeMap;

/// How many keys are named for each reason, and how many bytes of each.
const NAMES: usize = 20;
const NAME_BYTES: usize = 100;

pub const EXISTS: &str = "keys that the cluster has already (--replace overwrites them)";
pub const TOO_LARGE: &str = "keys beyond the limits (64 KiB for a name, 8 MiB for a value or element, 3,500 fields for an entry)";
pub const IN_GROUPS: &str = "collections, because a store with groups has only strings";
pub const CHANGED: &str = "keys that changed while they were read";
pub const DELETED_ENTRY: &str = "pending entries that were deleted from their streams";

#[derive(Default)]
pub struct Report {
    pub copied: u64,
    /// Keys that expired or were deleted before they were copied.
    pub vanished: u64,
    /// For each reason, a count and the first keys.
    left_out: BTreeMap<String, (usize, Vec<String>)>,
    /// Other reasons why the copy is incomplete.
    pub warnings: Vec<String>,
}

impl Report {
    pub fn leave_out(&mut self, key: &[u8], why: &str) {
        let (count, names) = self.left_out.entry(why.into()).or_default();
        *count += 1;
        if names.len() < NAMES {
            let (start, rest) = key.split_at(key.len().min(NAME_BYTES));
            let name = str::from_utf8(start)
                .map_or_else(|_| format!("\"{}\"", start.escape_ascii()), |it| format!("{it:?}"));
            names.push(name + if rest.is_empty() { "" } else { "…" });
        }
    }

    /// Counts a key that was sent to the cluster.
    pub fn on_sent(&mut self, key: &[u8], is_stored: bool) {
        if is_stored { self.copied += 1 } else { self.leave_out(key, EXISTS) }
    }

    pub fn is_complete(&self) -> bool {
        self.left_out.is_empty() && self.warnings.is_empty()
    }

    pub fn print(&self) -> Result<(), String> {
        print_line!("keys copied: {}", self.copied)?;
        if self.vanished > 0 {
            print_line!("keys that expired or were deleted meanwhile: {}", self.vanished)?;
        }
        for (why, (count, names)) in &self.left_out {
            print_line!("left out: {why}: {count}\n  {}", names.join("\n  "))?;
            if *count > NAMES {
                print_line!("  and {} more", count - NAMES)?;
            }
        }
        self.warnings.iter().try_for_each(|it| print_line!("{it}"))
    }
}
