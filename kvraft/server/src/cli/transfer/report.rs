//! What an import or an export has copied, and what it has left out.

use super::direction::Direction;
use super::wire::Reply;
use crate::cli::output::print_line;
use std::collections::BTreeMap;

/// How many keys are named for each reason, and how many bytes of each.
const NAMES: usize = 20;
const NAME_BYTES: usize = 100;

pub(crate) const LONG_NAME: &str = "keys whose names have more than 64 KiB";
pub(crate) const SPLIT: &str =
    "collections, because groups have split database 0, which has only strings";
pub(crate) const CHANGED: &str = "keys that changed while they were read";
pub(crate) const DELETED_ENTRY: &str = "pending entries that were deleted from their streams";
pub(crate) const RELEASED_ENTRY: &str = "that XNACK has released these pending entries (they belong to \
    the consumer \"\", and can be claimed at once)";
pub(crate) const PRODUCER_IDS: &str =
    "the ids by which XADD IDMP finds duplicates in these streams";
pub(crate) const FIELD_TTLS: &str =
    "the TTLs of fields in these hashes (the fields are copied, and never expire)";
pub(crate) const HIDDEN_FIELD_TTLS: &str =
    "any TTLs of fields in these hashes (the source refuses HPTTL)";
pub(crate) const FORBIDDEN: &str = "keys that this user may not read";
pub(crate) const CLOSES: &str = "keys at which the source closes the connection (raise its \
    client-output-buffer-limit or maxmemory-clients)";
pub(crate) const UNMEASURED: &str = "collections that may not fit into the source's free memory (allow \
    EVAL_RO, which measures their elements, or raise maxmemory, or add --free-memory)";

/// How many keys are under a heading, and the first of them.
#[derive(Clone, Default)]
pub(crate) struct Named {
    count: usize,
    names: Vec<String>,
}

pub(crate) struct TransferReport {
    direction: Direction,
    /// The target's database of the next keys.
    pub database: u32,
    pub copied: u64,
    /// Keys that expired or were deleted before they were copied.
    pub vanished: u64,
    /// How many keys, or parts of keys, were left out.
    pub left_out: usize,
    by_heading: BTreeMap<String, Named>,
    /// Other reasons why the copy is incomplete.
    pub warnings: Vec<String>,
}

impl TransferReport {
    pub(crate) fn new(direction: Direction) -> Self {
        Self {
            direction,
            database: 0,
            copied: 0,
            vanished: 0,
            left_out: 0,
            by_heading: BTreeMap::new(),
            warnings: Vec::new(),
        }
    }

    /// Returns the heading of keys that aren't left out, but left over.
    pub(crate) fn only_at_target(&self) -> String {
        let (target, name) = (self.direction.target(), self.direction.name());
        format!("only in {target}: keys that the source lacks (the {name} deletes none)")
    }

    pub(crate) fn on_existing(&mut self, key: &[u8]) {
        let target = self.direction.target();
        self.leave_out(key, &format!("keys that {target} has already (--replace overwrites them)"));
    }

    pub(crate) fn leave_out(&mut self, key: &[u8], why: &str) {
        self.left_out += 1;
        self.name(key, &format!("left out: {why}"));
    }

    pub(crate) fn on_refused(&mut self, key: &[u8], reply: &Reply) {
        let error = reply.error().unwrap_or_default();
        self.leave_out(key, &format!("keys that {} refuses ({error})", self.direction.target()));
    }

    /// Returns the keys under a heading.
    pub(crate) fn under(&mut self, heading: &str) -> &mut Named {
        self.by_heading.entry(heading.into()).or_default()
    }

    pub(crate) fn name(&mut self, key: &[u8], heading: &str) {
        let database = self.database;
        let Named { count, names } = self.under(heading);
        *count += 1;
        if names.len() < NAMES {
            let (start, rest) = key.split_at(key.len().min(NAME_BYTES));
            let name = str::from_utf8(start)
                .map_or_else(|_| format!("\"{}\"", start.escape_ascii()), |it| format!("{it:?}"));
            let name = name + if rest.is_empty() { "" } else { "…" };
            names.push(if database == 0 { name } else { format!("{name} in database {database}") });
        }
    }

    /// Counts a key that was sent to the target.
    pub(crate) fn on_sent(&mut self, key: &[u8], is_stored: bool) {
        if is_stored { self.copied += 1 } else { self.on_existing(key) }
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.by_heading.values().all(|it| it.count == 0) && self.warnings.is_empty()
    }

    pub(crate) fn print(&self) -> Result<(), String> {
        print_line!("keys copied: {}", self.copied)?;
        if self.vanished > 0 {
            print_line!("keys that expired or were deleted meanwhile: {}", self.vanished)?;
        }
        self.print_left_out()
    }

    pub(crate) fn print_left_out(&self) -> Result<(), String> {
        for (heading, Named { count, names }) in self.by_heading.iter().filter(|it| it.1.count > 0)
        {
            print_line!("{heading}: {count}\n  {}", names.join("\n  "))?;
            if *count > NAMES {
                print_line!("  and {} more", count - NAMES)?;
            }
        }
        self.warnings.iter().try_for_each(|it| print_line!("{it}"))
    }
}
