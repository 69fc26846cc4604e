//! The mistakes of the master. A model read each public source, and adapted its mistake to this
//! design. A source is one commit, which may be unfinished work.

use crate::mistake::Mistake;

/// All mistakes of lab 4A.
pub const ALL: &[Mistake] = &[
    MASTER_REPEATS,
    MASTER_READS_WITHOUT_LOG,
    MASTER_FORGETS_HOLDERS,
    MASTER_SKIPS_ONLY_LAST,
    MASTER_REPEATED_QUERY_EMPTY,
    MASTER_REPLIES_BY_INDEX,
    MASTER_QUERY_WRAPS,
    MASTER_DEALS_ANEW,
    MASTER_MAP_ORDER,
    MASTER_NEVER_UNCHANGED,
    MASTER_MATCHES_NUMBERS,
    MASTER_MATCHES_CLERKS,
    MASTER_QUERY_JOINS_QUERY,
    MASTER_QUERY_JOINS_CHANGE,
];

pub(super) const MASTER_REPEATS: Mistake = Mistake {
    name: "master_repeats",
    about: "looks for a repeat when a request arrives, but not when it applies the entry",
    source: "docs/labs/lab3.md",
};

pub(super) const MASTER_READS_WITHOUT_LOG: Mistake = Mistake {
    name: "master_reads_without_log",
    about: "a leader that has applied an entry of its term answers queries from its state",
    source: "docs/labs/lab3.md",
};

pub(super) const MASTER_FORGETS_HOLDERS: Mistake = Mistake {
    name: "master_forgets_holders",
    about: "copies the owners to `holders`, also when the last group leaves",
    source: "docs/labs/lab4a.md",
};

pub(crate) const MASTER_SKIPS_ONLY_LAST: Mistake = Mistake {
    name: "master_skips_only_last",
    about: "skips a repeat of a clerk's last request, but executes an older request again",
    source: "github.com/Lucius-THU/6.5840 at 0820ab2c, src/shardctrler/server.go, applier",
};

pub(super) const MASTER_REPEATED_QUERY_EMPTY: Mistake = Mistake {
    name: "master_repeated_query_empty",
    about: "answers a repeated query with an empty configuration",
    source: "github.com/GiorgiZangurashvili/Distributed-Systems at f6fe5ced, \
             src/shardctrler/server.go, executeOps",
};

pub(super) const MASTER_REPLIES_BY_INDEX: Mistake = Mistake {
    name: "master_replies_by_index",
    about: "gives a clerk the result of any request at its index, if the server leads when it \
            applies the entry",
    source: "github.com/Anmuliar/6.5840lab at 1eae0195, src/shardctrler/server.go, Submit and \
             applier",
};

pub(super) const MASTER_QUERY_WRAPS: Mistake = Mistake {
    name: "master_query_wraps",
    about: "answers a query for the number after the latest with configuration 0",
    source: "github.com/Anmuliar/6.5840lab at 1eae0195, src/shardctrler/server.go, applier",
};

pub(super) const MASTER_DEALS_ANEW: Mistake = Mistake {
    name: "master_deals_anew",
    about: "gives each group a range of shards after a join or leave, and ignores the old owners",
    source: "github.com/GiorgiZangurashvili/Distributed-Systems at f6fe5ced, \
             src/shardctrler/server.go, getShardsForNewConfig",
};

pub(super) const MASTER_MAP_ORDER: Mistake = Mistake {
    name: "master_map_order",
    about: "breaks ties between groups in an order that differs between servers",
    source: "github.com/GiorgiZangurashvili/Distributed-Systems at f6fe5ced, \
             src/shardctrler/server.go, executeJoinOp",
};

pub(super) const MASTER_NEVER_UNCHANGED: Mistake = Mistake {
    name: "master_never_unchanged",
    about: "makes a configuration for a request that changes nothing",
    source: "docs/labs/lab4a.md",
};

pub(super) const MASTER_MATCHES_NUMBERS: Mistake = Mistake {
    name: "master_matches_numbers",
    about: "replies to a waiting clerk if the entry has its number",
    source: "docs/labs/lab4a.md",
};

pub(super) const MASTER_MATCHES_CLERKS: Mistake = Mistake {
    name: "master_matches_clerks",
    about: "replies to a waiting clerk if the entry has its ID",
    source: "docs/labs/lab4a.md",
};

pub(super) const MASTER_QUERY_JOINS_QUERY: Mistake = Mistake {
    name: "master_query_joins_query",
    about: "lets a query wait for the uncommitted entry of an earlier query, instead of its own",
    source: "docs/labs/lab4a.md",
};

pub(super) const MASTER_QUERY_JOINS_CHANGE: Mistake = Mistake {
    name: "master_query_joins_change",
    about: "lets a query wait for the uncommitted entry of an earlier change, instead of its own",
    source: "docs/labs/lab4a.md",
};
