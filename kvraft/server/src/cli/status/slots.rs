//! The largest slots of a store, for `kvraft status --slots`.

use crate::admin::links::{Admin, finish};
use crate::cli::output::{print_line, warn};
use kvraft_store::handover::Phase;
use kvraft_store::sharding::admin::Overview;
use serde::Serialize;
use std::cmp::Reverse;

#[derive(Serialize)]
pub(crate) struct LargeSlot {
    slot: u16,
    group: u32,
    keys: u64,
    data_bytes: u64,
    /// The beginning of one of its keys, with escapes. It shows the hash tag.
    example: String,
}

/// Returns the largest slots that the groups serve, the largest first.
pub(crate) fn largest(admin: &mut Admin, overview: &Overview, count: usize) -> Vec<LargeSlot> {
    let mut slots = Vec::new();
    for group in overview.plan.living() {
        let Some(own) = overview.membership(group.id) else { continue };
        let Some(sizes) =
            finish(admin.sizes_with_slots(&group.servers, Some((overview.plan.store, group.id))))
        else {
            warn(&format!(
                "kvraft: group {} doesn't tell the sizes of its slots: update its servers",
                group.number
            ));
            continue;
        };
        let served = sizes.slots.iter().filter(|it| own.slots().get(it.slot).is(Phase::Serving));
        slots.extend(served.map(|it| LargeSlot {
            slot: it.slot,
            group: group.number,
            keys: it.keys,
            data_bytes: it.bytes,
            example: it.example.escape_ascii().to_string(),
        }));
    }
    slots.sort_by_key(|it| (Reverse(it.data_bytes), it.slot));
    slots.truncate(count);
    slots
}

pub(crate) fn print(slots: &[LargeSlot]) -> Result<(), String> {
    print_line!("slot   group         keys        bytes  one of its keys")?;
    slots.iter().try_for_each(|LargeSlot { slot, group, keys, data_bytes, example }| {
        print_line!("{slot:<6} {group:<5} {keys:>12} {data_bytes:>12}  {example}")
    })
}
