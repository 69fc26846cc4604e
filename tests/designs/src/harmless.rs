//! Oddities that are switched on like mistakes, but that the scenarios must accept.

use crate::mistake::Mistake;

/// For `lab3_single` and the solutions of lab 4.
pub const WAITS_LONG: Mistake = Mistake {
    name: "waits_long",
    about: "Clerks and groups have the longest timeouts that the chapters allow.",
    source: "docs/labs/lab3.md",
};

/// For `lab3_single`. A restarted server applies the entry again, and skips it as a repeat.
pub const SNAPSHOT_INDEX_TOO_LOW: Mistake = Mistake {
    name: "kv_snapshot_index_too_low",
    about: "A snapshot also has the entry after its index.",
    source: "docs/labs/lab3.md",
};

/// For `lab3_single`. The network delays requests longer than replies, and delivers them even if
/// the receiver is disconnected while they are in transit.
pub const REPLIES_ARE_REQUESTS: Mistake = Mistake {
    name: "kv_replies_are_requests",
    about: "The network is told that replies are requests.",
    source: "docs/labs/lab3.md",
};

/// For `lab3_single` and the groups of `lab4b`. Only graded runs fail. A new leader of
/// `lab3_single` then also proposes no entry of its own, which only its Raft would show.
pub const HIDES_RAFT: Mistake = Mistake {
    name: "hides_raft",
    about: "A server doesn't show its Raft to the monitors.",
    source: "docs/labs/lab3.md",
};

/// For `lab4b_parcels`. `group_status` shows the keys of the first part while it awaits the shard.
pub const SENDS_IN_PARTS: Mistake = Mistake {
    name: "sends_in_parts",
    about: "A shard travels in two parts, each in its own entry.",
    source: "docs/labs/lab4b.md",
};

/// For `lab4b_parcels`.
pub const NUMBERS_REQUESTS: Mistake = Mistake {
    name: "numbers_requests",
    about: "A group refuses a request unless the clerk has the same configuration.",
    source: "docs/labs/lab4b.md",
};

/// For `lab4b_parcels`.
pub const PRINTS_ENTRIES: Mistake = Mistake {
    name: "prints_entries",
    about: "A server prints each entry that it applies.",
    source: "docs/labs/lab4b.md",
};

/// For `lab4b_parcels`.
pub const FIXED_RATE: Mistake = Mistake {
    name: "fixed_rate",
    about: "A leader's timer makes up for each period that a pause has cost it.",
    source: "docs/labs/lab4b.md",
};
