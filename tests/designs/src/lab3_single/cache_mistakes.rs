//! Mistakes of the variant that caches replies.

use crate::joined_reads::{GET_JOINS_ANY_ENTRY, GET_JOINS_GET, GET_JOINS_NOOP, GET_JOINS_WRITE};
use crate::lab3::mistakes::SNAPSHOT_CONFIRMS_WAITERS;
use crate::mistake::Mistake;

/// All mistakes of this variant.
pub const ALL: &[Mistake] = &[
    TRUSTS_INDEX,
    MATCHES_CLERKS,
    MATCHES_NUMBERS,
    MATCHES_OPERATIONS,
    REPLIES_BEFORE_COMMIT,
    LEADER_READS_ALONE,
    FOLLOWERS_READ,
    GET_JOINS_ANY_ENTRY,
    GET_JOINS_GET,
    GET_JOINS_WRITE,
    GET_JOINS_NOOP,
    REPEATS,
    REPEAT_GETS_NOTHING,
    PANICS_AT_REPEAT,
    APPEND_REPLACES,
    NEVER_SNAPSHOTS,
    ONLY_LEADER_SNAPSHOTS,
    SAVES_NO_TABLE,
    SAVES_NO_REPLIES,
    SAVES_BEFORE_ENTRY,
    SAVES_BEFORE_SESSION,
    SAVES_NEXT_VALUE,
    SAVES_IN_HASH_ORDER,
    SNAPSHOT_INDEX_TOO_HIGH,
    BOOTS_EMPTY,
    IGNORES_INSTALL,
    KEEPS_OWN_TABLE,
    KEEPS_OLDER_SESSIONS,
    RENUMBERS_RETRIES,
    TIMEOUT_IS_SUCCESS,
    SAME_ID,
    ACCEPTS_OLD_REPLIES,
    SKIPS_LAST_SERVER,
    NO_TIMEOUT,
    SNAPSHOT_CONFIRMS_WAITERS,
];

pub(super) const TRUSTS_INDEX: Mistake = Mistake {
    name: "kv_trusts_index",
    about: "A waiting clerk gets the result of any entry at its index.",
    source: "docs/labs/lab3.md",
};

pub(super) const MATCHES_CLERKS: Mistake = Mistake {
    name: "kv_matches_clerks",
    about: "A server proposes repeats too, and replies if the entry has the waiting clerk's ID.",
    source: "docs/labs/lab3.md",
};

pub(super) const MATCHES_NUMBERS: Mistake = Mistake {
    name: "kv_matches_numbers",
    about: "A server replies to a waiting clerk if the entry has its number.",
    source: "docs/labs/lab3.md",
};

pub(super) const MATCHES_OPERATIONS: Mistake = Mistake {
    name: "kv_matches_operations",
    about: "A server replies to a waiting clerk if the entry has its operation.",
    source: "docs/labs/lab3.md",
};

pub(super) const REPLIES_BEFORE_COMMIT: Mistake = Mistake {
    name: "kv_replies_before_commit",
    about: "A leader confirms a write as soon as it has proposed it.",
    source: "docs/labs/lab3.md",
};

pub(super) const LEADER_READS_ALONE: Mistake = Mistake {
    name: "kv_leader_reads_alone",
    about: "A leader answers gets without the log, though it may be deposed.",
    source: "docs/labs/lab3.md",
};

pub(super) const FOLLOWERS_READ: Mistake = Mistake {
    name: "kv_followers_read",
    about: "Every server answers gets without the log.",
    source: "docs/labs/lab3.md",
};

pub(super) const REPEATS: Mistake = Mistake {
    name: "kv_repeats",
    about: "A server looks for a repeat when a request arrives, but not in the log.",
    source: "docs/labs/lab3.md",
};

pub(super) const REPEAT_GETS_NOTHING: Mistake = Mistake {
    name: "kv_repeat_gets_nothing",
    about: "The reply to a repeated get is empty.",
    source: "docs/labs/lab3.md",
};

pub(super) const PANICS_AT_REPEAT: Mistake = Mistake {
    name: "kv_panics_at_repeat",
    about: "A server panics if the log has a request twice.",
    source: "docs/labs/lab3.md",
};

pub(super) const APPEND_REPLACES: Mistake = Mistake {
    name: "kv_append_replaces",
    about: "An append replaces the value.",
    source: "docs/labs/lab3.md",
};

pub(super) const NEVER_SNAPSHOTS: Mistake = Mistake {
    name: "kv_never_snapshots",
    about: "No server takes snapshots.",
    source: "docs/labs/lab3.md",
};

pub(super) const ONLY_LEADER_SNAPSHOTS: Mistake = Mistake {
    name: "kv_only_leader_snapshots",
    about: "Followers take no snapshots.",
    source: "docs/labs/lab3.md",
};

pub(super) const SAVES_NO_TABLE: Mistake = Mistake {
    name: "kv_saves_no_table",
    about: "A snapshot lacks the sessions.",
    source: "docs/labs/lab3.md",
};

pub(super) const SAVES_NO_REPLIES: Mistake = Mistake {
    name: "kv_saves_no_replies",
    about: "A snapshot has each clerk's last number, but not its reply.",
    source: "docs/labs/lab3.md",
};

pub(super) const SAVES_BEFORE_ENTRY: Mistake = Mistake {
    name: "kv_saves_before_entry",
    about: "A snapshot lacks the entry at its index.",
    source: "docs/labs/lab3.md",
};

pub(super) const SAVES_BEFORE_SESSION: Mistake = Mistake {
    name: "kv_saves_before_session",
    about: "A snapshot has the value of the entry at its index, but not its session.",
    source: "docs/labs/lab3.md",
};

pub(super) const SAVES_NEXT_VALUE: Mistake = Mistake {
    name: "kv_saves_next_value",
    about: "A snapshot has the value of the entry after its index, but not its session.",
    source: "docs/labs/lab3.md",
};

pub(super) const SAVES_IN_HASH_ORDER: Mistake = Mistake {
    name: "kv_saves_in_hash_order",
    about: "A snapshot has the keys in the order of a `HashMap`.",
    source: "docs/labs/lab3.md",
};

pub(super) const SNAPSHOT_INDEX_TOO_HIGH: Mistake = Mistake {
    name: "kv_snapshot_index_too_high",
    about: "A snapshot has the index of the next entry, which isn't applied yet.",
    source: "docs/labs/lab3.md",
};

pub(super) const BOOTS_EMPTY: Mistake = Mistake {
    name: "kv_boots_empty",
    about: "A restarted server doesn't load its snapshot.",
    source: "docs/labs/lab3.md",
};

pub(super) const IGNORES_INSTALL: Mistake = Mistake {
    name: "kv_ignores_install",
    about: "A follower doesn't load the leader's snapshot.",
    source: "docs/labs/lab3.md",
};

pub(super) const KEEPS_OWN_TABLE: Mistake = Mistake {
    name: "kv_keeps_own_table",
    about: "A follower takes the values from the leader's snapshot, but not the sessions.",
    source: "docs/labs/lab3.md",
};

pub(super) const KEEPS_OLDER_SESSIONS: Mistake = Mistake {
    name: "kv_keeps_older_sessions",
    about: "A follower takes only the sessions of unknown clerks from the leader's snapshot.",
    source: "docs/labs/lab3.md",
};

pub(super) const RENUMBERS_RETRIES: Mistake = Mistake {
    name: "kv_renumbers_retries",
    about: "A clerk gives each retry a new number.",
    source: "docs/labs/lab3.md",
};

pub(super) const TIMEOUT_IS_SUCCESS: Mistake = Mistake {
    name: "kv_timeout_is_success",
    about: "A clerk reports success after a timeout.",
    source: "docs/labs/lab3.md",
};

pub(super) const SAME_ID: Mistake = Mistake {
    name: "kv_same_id",
    about: "All clerks have the same ID.",
    source: "docs/labs/lab3.md",
};

pub(super) const ACCEPTS_OLD_REPLIES: Mistake = Mistake {
    name: "kv_accepts_old_replies",
    about: "A clerk takes the reply to an earlier operation for that of the running one.",
    source: "docs/labs/lab3.md",
};

pub(super) const SKIPS_LAST_SERVER: Mistake = Mistake {
    name: "kv_skips_last_server",
    about: "A clerk never asks the last server of its list.",
    source: "docs/labs/lab3.md",
};

pub(super) const NO_TIMEOUT: Mistake = Mistake {
    name: "kv_no_timeout",
    about: "A clerk waits for a reply forever.",
    source: "docs/labs/lab3.md",
};
