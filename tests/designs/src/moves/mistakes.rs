//! Mistakes in the lab `moves`. A source names a GitHub repository, a commit and a file.

use crate::mistake::Mistake;

/// All mistakes of this solution.
pub const ALL: &[Mistake] = &[
    REPEATED_INSTALL_REPLACES,
    RESTORE_KEEPS_SHARDS,
    SNAPSHOT_WITHOUT_NUMBERS,
    DELETES_HAVE_OWN_NUMBER,
    NEW_OWNER_CLEARS_DOUBT,
    SILENT_OWNER_IS_EMPTY,
    MAYBE_LOSES_CLAIM,
    MAYBE_WINS_CLAIM,
    REFUSAL_LEAVES_NO_DOUBT,
    PUBLISH_REREADS_VERSION,
    FROZEN_OBEYS_ANY_DELETE,
    DELETE_BEFORE_INSTALL,
    SNAPSHOT_IN_HASH_ORDER,
    RECOVER_DOES_NOTHING,
];

pub(super) const REPEATED_INSTALL_REPLACES: Mistake = Mistake {
    name: "moves_repeated_install_replaces",
    about: "An install with the shard's current number replaces the contents, and later puts are \
            lost.",
    source: "github.com/g10ria/raft-kv at 1cabe50b, src/shardkv1/shardgrp/server.go",
};

pub(super) const RESTORE_KEEPS_SHARDS: Mistake = Mistake {
    name: "moves_restore_keeps_shards",
    about: "A server adds a snapshot's shards to those that it has. After a restart, the first \
            group serves all shards again.",
    source: "github.com/g10ria/raft-kv at 1cabe50b, src/shardkv1/shardgrp/server.go",
};

pub(super) const SNAPSHOT_WITHOUT_NUMBERS: Mistake = Mistake {
    name: "moves_snapshot_without_numbers",
    about: "A snapshot lacks the shards' numbers, so a restored group obeys old requests.",
    source: "github.com/Rinai-R/6.5840 at 0335bdb6, src/shardkv1/shardgrp/server.go",
};

pub(super) const DELETES_HAVE_OWN_NUMBER: Mistake = Mistake {
    name: "moves_deletes_have_own_number",
    about: "A group compares a delete only with earlier deletes, so a late delete drops a shard \
            that has come back.",
    source: "github.com/Rinai-R/6.5840 at 0335bdb6, src/shardkv1/shardgrp/server.go",
};

pub(super) const NEW_OWNER_CLEARS_DOUBT: Mistake = Mistake {
    name: "moves_new_owner_clears_doubt",
    about: "After `WrongGroup`, a clerk forgets that the old owner may have done its put.",
    source: "github.com/Wangch29/MIT6.5840 at 0154c58e, src/shardkv1/client.go",
};

pub(super) const SILENT_OWNER_IS_EMPTY: Mistake = Mistake {
    name: "moves_silent_owner_is_empty",
    about: "When a freeze fails, here after ten rounds without a leader, the controller installs \
            an empty shard.",
    source: "github.com/lr580/mit6.5840 at 38ad80f0, src/shardkv1/shardctrler/shardctrler.go",
};

pub(super) const MAYBE_LOSES_CLAIM: Mistake = Mistake {
    name: "moves_maybe_loses_claim",
    about: "A controller returns after `Maybe` for its put of the next configuration, and leaves \
            that change undone.",
    source: "github.com/g10ria/raft-kv at 18ffbb59, src/shardkv1/shardctrler/shardctrler.go",
};

pub(super) const MAYBE_WINS_CLAIM: Mistake = Mistake {
    name: "moves_maybe_wins_claim",
    about: "A controller moves shards after `Maybe` for its put of the next configuration, though \
            another controller may have won.",
    source: "docs/labs/moves.md",
};

pub(super) const REFUSAL_LEAVES_NO_DOUBT: Mistake = Mistake {
    name: "moves_refusal_leaves_no_doubt",
    about: "A clerk takes `WrongLeader` as proof that its put was not done.",
    source: "docs/labs/moves.md",
};

pub(super) const PUBLISH_REREADS_VERSION: Mistake = Mistake {
    name: "moves_publish_rereads_version",
    about: "A controller checks that its change is unpublished, and then reads the version again. \
            If it is slow in between, it replaces a newer configuration.",
    source: "docs/labs/moves.md",
};

pub(super) const FROZEN_OBEYS_ANY_DELETE: Mistake = Mistake {
    name: "moves_frozen_obeys_any_delete",
    about: "A group ignores the number of a delete if the shard is frozen, so a late delete drops \
            a shard before its next install.",
    source: "docs/labs/moves.md",
};

pub(super) const DELETE_BEFORE_INSTALL: Mistake = Mistake {
    name: "moves_delete_before_install",
    about: "A controller deletes a shard before it installs it. If it crashes in between, the \
            shard is lost.",
    source: "docs/labs/moves.md",
};

pub(super) const SNAPSHOT_IN_HASH_ORDER: Mistake = Mistake {
    name: "moves_snapshot_in_hash_order",
    about: "A snapshot has the keys in the order of a `HashMap`, which differs between servers \
            and between runs.",
    source: "docs/labs/moves.md",
};

pub(super) const RECOVER_DOES_NOTHING: Mistake = Mistake {
    name: "moves_recover_does_nothing",
    about: "A new controller doesn't complete the change of a crashed one, so shards stay frozen.",
    source: "docs/labs/moves.md",
};
