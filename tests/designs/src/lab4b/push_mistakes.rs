//! Mistakes of the variant that pushes shards, and of its master.

use super::mistakes::INSTALL_OLD_CONFIG;
use crate::joined_reads::{GET_JOINS_ANY_ENTRY, GET_JOINS_GET, GET_JOINS_NOOP, GET_JOINS_WRITE};
use crate::lab4a::mistakes::MASTER_SKIPS_ONLY_LAST;
use crate::mistake::Mistake;

/// All mistakes of this variant.
pub const ALL: &[Mistake] = &[
    MATCHES_CLERKS,
    MATCHES_NUMBERS,
    MATCHES_OPERATIONS,
    SNAPSHOT_CONFIRMS_WAITERS,
    GET_JOINS_ANY_ENTRY,
    GET_JOINS_GET,
    GET_JOINS_WRITE,
    GET_JOINS_NOOP,
    GET_JOINS_HEARTBEAT,
    REMEMBERS_REFUSALS,
    SHARD_OVERWRITES_SESSIONS,
    PARKS_NO_SESSIONS,
    IDLE_GROUP_LOADS_NO_TABLE,
    SAVES_NO_LEAVING,
    KEEPS_OWN_TABLE,
    KEEPS_OLDER_SESSIONS,
    KEEPS_SHARDS_THAT_LEFT,
    INSTALLS_NO_AWAITED,
    INSTALLS_NO_PARKED,
    INSTALL_OLD_CONFIG,
    MASTER_SKIPS_ONLY_LAST,
    MASTER_TRUSTS_INDEX,
    MASTER_REPEATS_MOVES,
];

pub(super) const MATCHES_CLERKS: Mistake = Mistake {
    name: "matches_clerks",
    about: "replies to a waiting clerk if the entry has its ID",
    source: "docs/labs/lab4b.md",
};

pub(super) const MATCHES_NUMBERS: Mistake = Mistake {
    name: "matches_numbers",
    about: "replies to a waiting clerk if the entry has its number",
    source: "docs/labs/lab4b.md",
};

pub(super) const MATCHES_OPERATIONS: Mistake = Mistake {
    name: "matches_operations",
    about: "replies to a waiting clerk if the entry has its operation",
    source: "docs/labs/lab4b.md",
};

pub(super) const SNAPSHOT_CONFIRMS_WAITERS: Mistake = Mistake {
    name: "snapshot_confirms_waiters",
    about: "confirms the requests whose index a received snapshot covers",
    source: "docs/labs/lab4b.md",
};

pub(super) const GET_JOINS_HEARTBEAT: Mistake = Mistake {
    name: "get_joins_heartbeat",
    about: "answers a get at a follower's next reply, which may be to a heartbeat before the get",
    source: "docs/labs/lab3.md",
};

pub(super) const REMEMBERS_REFUSALS: Mistake = Mistake {
    name: "remembers_refusals",
    about: "stores the number of a request that it refuses because the shard has left",
    source: "docs/labs/lab4b.md",
};

pub(super) const SHARD_OVERWRITES_SESSIONS: Mistake = Mistake {
    name: "shard_overwrites_sessions",
    about: "lets the sessions that come with a shard replace newer ones",
    source: "docs/labs/lab4b.md",
};

pub(super) const PARKS_NO_SESSIONS: Mistake = Mistake {
    name: "parks_no_sessions",
    about: "drops the sessions when the last group leaves",
    source: "docs/labs/lab4b.md",
};

pub(super) const IDLE_GROUP_LOADS_NO_TABLE: Mistake = Mistake {
    name: "idle_group_loads_no_table",
    about: "doesn't load the sessions at boot if it serves no shard",
    source: "docs/labs/lab4b.md",
};

pub(super) const SAVES_NO_LEAVING: Mistake = Mistake {
    name: "saves_no_leaving",
    about: "leaves the shards that it still has to send out of a snapshot",
    source: "docs/labs/lab4b.md",
};

pub(super) const KEEPS_OWN_TABLE: Mistake = Mistake {
    name: "keeps_own_table",
    about: "doesn't take the sessions from the leader's snapshot",
    source: "docs/labs/lab4b.md",
};

pub(super) const KEEPS_OLDER_SESSIONS: Mistake = Mistake {
    name: "keeps_older_sessions",
    about: "takes only the sessions of unknown clerks from the leader's snapshot",
    source: "docs/labs/lab4b.md",
};

pub(super) const KEEPS_SHARDS_THAT_LEFT: Mistake = Mistake {
    name: "keeps_shards_that_left",
    about: "goes on serving the shards that the leader's snapshot lacks",
    source: "docs/labs/lab4b.md",
};

pub(super) const INSTALLS_NO_AWAITED: Mistake = Mistake {
    name: "installs_no_awaited",
    about: "doesn't take the awaited shards from the leader's snapshot",
    source: "docs/labs/lab4b.md",
};

pub(super) const INSTALLS_NO_PARKED: Mistake = Mistake {
    name: "installs_no_parked",
    about: "doesn't take the shards without an owner from the leader's snapshot",
    source: "docs/labs/lab4b.md",
};

pub(crate) const MASTER_TRUSTS_INDEX: Mistake = Mistake {
    name: "master_trusts_index",
    about: "gives a clerk the result of any request at its index, if it is of the right kind",
    source: "docs/labs/lab4a.md",
};

pub(crate) const MASTER_REPEATS_MOVES: Mistake = Mistake {
    name: "master_repeats_moves",
    about: "doesn't store a move in its clerk's session, so it executes a repeat again",
    source: "docs/labs/lab4a.md",
};
