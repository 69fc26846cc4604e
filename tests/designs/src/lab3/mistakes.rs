//! Mistakes in lab 3. A source names a GitHub repository, a commit and a file.

use crate::mistake::Mistake;

/// All mistakes of this solution.
pub const ALL: &[Mistake] = &[
    GET_SETS_NUMBER,
    SKIPS_ONLY_LAST_NUMBER,
    ID_FROM_CLOCK,
    MISSING_KEY_WITHOUT_LOG,
    SNAPSHOT_CONFIRMS_WAITERS,
];

pub(super) const GET_SETS_NUMBER: Mistake = Mistake {
    name: "kv_get_sets_number",
    about: "A get stores its number in the session unchecked. A late get lowers the number, and a \
            repeated write is applied again.",
    source: "github.com/Chovyyyyyy/6.824 at 7e73166f, src/kvraft/server_exe.go",
};

pub(super) const SKIPS_ONLY_LAST_NUMBER: Mistake = Mistake {
    name: "kv_skips_only_last_number",
    about: "A write counts as repeated only if it has the session's number, so an older write is \
            applied again.",
    source: "github.com/CJKkkk-315/Kmit6.824 at 35319507, src/kvraft/server.go",
};

pub(super) const ID_FROM_CLOCK: Mistake = Mistake {
    name: "kv_id_from_clock",
    about: "A clerk takes its ID from the clock, so clerks that start together share a session.",
    source: "github.com/guofuwei/6.5840 at 15fef160, src/kvraft1/client.go",
};

pub(super) const MISSING_KEY_WITHOUT_LOG: Mistake = Mistake {
    name: "kv_missing_key_without_log",
    about: "A leader answers a get without the log if its store doesn't have the key.",
    source: "docs/labs/lab3.md",
};

pub(crate) const SNAPSHOT_CONFIRMS_WAITERS: Mistake = Mistake {
    name: "kv_snapshot_confirms_waiters",
    about: "A deposed leader confirms the requests whose index a received snapshot covers.",
    source: "docs/labs/lab3.md",
};
