//! Mistakes of the variant that sends parcels.

use crate::mistake::Mistake;

/// All mistakes of this variant.
pub const ALL: &[Mistake] = &[
    DELETES_ANY_PARCEL,
    READS_PARCELS,
    SENDS_ONCE,
    PACKS_SOME_CLERKS,
    INSTALLS_UNCHECKED,
    CONFIGURES_ONCE,
    DELETES_AFTER_A_MINUTE,
    FORGETS_IDLE_CLERKS,
];

pub(super) const DELETES_ANY_PARCEL: Mistake = Mistake {
    name: "deletes_any_parcel",
    about: "the entry that deletes a parcel names its shard, but not its configuration",
    source: "docs/labs/lab4b.md",
};

pub(super) const READS_PARCELS: Mistake = Mistake {
    name: "reads_parcels",
    about: "the old owner answers gets until it has deleted the parcel",
    source: "docs/labs/lab4b.md",
};

pub(super) const SENDS_ONCE: Mistake = Mistake {
    name: "sends_once",
    about: "a leader sends each parcel once, so a lost message stops the move",
    source: "docs/labs/lab4b.md",
};

pub(super) const PACKS_SOME_CLERKS: Mistake = Mistake {
    name: "packs_some_clerks",
    about: "a parcel has only the clerks whose last write was to one of its shards",
    source: "docs/labs/lab4b.md",
};

pub(super) const INSTALLS_UNCHECKED: Mistake = Mistake {
    name: "installs_unchecked",
    about: "checks a parcel when it arrives, but not when it applies the entry",
    source: "docs/labs/lab4b.md",
};

pub(super) const CONFIGURES_ONCE: Mistake = Mistake {
    name: "configures_once",
    about: "a server never proposes a configuration again, even in a later term",
    source: "docs/labs/lab4b.md",
};

pub(super) const DELETES_AFTER_A_MINUTE: Mistake = Mistake {
    name: "deletes_after_a_minute",
    about: "deletes a parcel after 60 s without a confirmation",
    source: "docs/labs/lab4b.md",
};

pub(super) const FORGETS_IDLE_CLERKS: Mistake = Mistake {
    name: "forgets_idle_clerks",
    about: "drops a clerk's session 30 configurations after its last write",
    source: "docs/labs/lab4b.md",
};
