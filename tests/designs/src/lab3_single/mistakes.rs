//! Mistakes in the second solution of lab 3.

use crate::mistake::Mistake;

/// All mistakes of the plain solution.
pub const ALL: &[Mistake] = &[
    LEADER_TRUSTS_INDEX,
    LEASE_FROM_COMMIT,
    TABLE_OF_32,
    JOINS_WITH_COMMAS,
    GET_ASSERTS_NUMBER,
    GET_TRUSTS_INDEX,
    PROPOSES_ONCE,
    FOLLOWERS_KEEP_NO_TABLE,
    PUTS_NOT_REMEMBERED,
];

/// The mistakes of the variant whose followers forward.
pub const OF_FORWARD: &[Mistake] = &[SUCCESS_AFTER_100_TRIES];

pub(super) const LEADER_TRUSTS_INDEX: Mistake = Mistake {
    name: "kv_leader_trusts_index",
    about: "A server that leads confirms a waiting request for any entry at its index. If it has \
            lost and regained the leadership meanwhile, a confirmed write is lost.",
    source: "docs/labs/lab3.md",
};

pub(super) const LEASE_FROM_COMMIT: Mistake = Mistake {
    name: "kv_lease_from_commit",
    about: "A leader answers gets without the log for 300 ms after each commit, though its \
            followers' replies may have been late.",
    source: "docs/labs/lab3.md",
};

pub(super) const TABLE_OF_32: Mistake = Mistake {
    name: "kv_table_of_32",
    about: "A server keeps the sessions of only the 32 clerks that wrote last.",
    source: "docs/labs/lab3.md",
};

pub(super) const JOINS_WITH_COMMAS: Mistake = Mistake {
    name: "kv_joins_with_commas",
    about: "A command is a text with commas between its fields, so a comma ends a key or a value.",
    source: "docs/labs/lab3.md",
};

pub(super) const GET_ASSERTS_NUMBER: Mistake = Mistake {
    name: "kv_get_asserts_number",
    about: "A get stores its number in the session after `assert!(seq >= last)`. A late get \
            panics before it can lower the number.",
    source: "docs/labs/lab3.md",
};

pub(super) const GET_TRUSTS_INDEX: Mistake = Mistake {
    name: "kv_get_trusts_index",
    about: "A server answers a waiting get when it applies any entry at its index.",
    source: "docs/labs/lab3.md",
};

pub(super) const PROPOSES_ONCE: Mistake = Mistake {
    name: "kv_proposes_once",
    about: "A leader doesn't propose a request again, even if another leader has replaced the \
            entry.",
    source: "docs/labs/lab3.md",
};

pub(super) const FOLLOWERS_KEEP_NO_TABLE: Mistake = Mistake {
    name: "kv_followers_keep_no_table",
    about: "A server updates the sessions only while it leads.",
    source: "docs/labs/lab3.md",
};

pub(super) const PUTS_NOT_REMEMBERED: Mistake = Mistake {
    name: "kv_puts_not_remembered",
    about: "Only appends use the sessions, so a repeated put overwrites later writes.",
    source: "docs/labs/lab3.md",
};

pub(super) const SUCCESS_AFTER_100_TRIES: Mistake = Mistake {
    name: "kv_success_after_100_tries",
    about: "A clerk gives up after 100 tries, and reports success.",
    source: "docs/labs/lab3.md",
};
