//! Mistakes of the variant that sends parcels.

use crate::mistake::Mistake;

/// All mistakes of this variant.
pub const ALL: &[Mistake] = &[DELETES_ANY_PARCEL, READS_PARCELS, SENDS_ONCE];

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
