//! Checks that a store has room for a database, before any key is deleted or copied.

use super::share::Share;
use crate::admin;
use crate::client::{Servers, has_groups, number};
use crate::transfer::target::Target;
use crate::transfer::wire::command;
use kvraft_server::access::Access;
use kvraft_store::OVERHEAD;
use kvraft_store::slots::{SLOTS, Slot, slot_of, slot_of_database};

/// Fails if a group would reach its `--max-data`. The present keys of the database don't count.
pub fn check(
    shares: &[Share],
    target: &mut Target,
    database: u8,
    access: &Access,
) -> Result<(), String> {
    let named = vec![target.link.server().to_string()];
    let mut groups = vec![(named.clone(), (0..SLOTS).collect::<Vec<_>>())];
    if has_groups(&target.info) {
        let plan = admin::wait_for_rest(&mut admin::connect(access)?, &named)?.plan;
        let slots_of = |id| (0..SLOTS).filter(|slot| *plan.wishes.get(*slot) == id).collect();
        groups = plan.living().map(|it| (it.servers.clone(), slots_of(it.id))).collect();
    }
    for (servers, slots) in groups {
        let mut needed = 0;
        for share in shares {
            if target.is_split {
                needed += slots.iter().map(|it| share.bytes_by_slot[usize::from(*it)]).sum::<u64>();
            } else if slots.contains(&slot_of_database(database)) {
                needed += share.bytes;
            }
        }
        if needed == 0 {
            continue;
        }
        let (mut used, limit) = used_and_limit(&servers, access)?;
        if needed >= limit.saturating_sub(used) {
            used = used.saturating_sub(present_bytes(target, &slots)?);
        }
        let free = limit.saturating_sub(used);
        if needed >= free {
            return Err(format!(
                "the database needs {needed} bytes, but the cluster of {} has room for {free}. \
                 Delete other keys, or raise --max-data",
                servers[0]
            ));
        }
    }
    Ok(())
}

/// Returns the size of a cluster's data and its limit, if possible as the leader knows them.
fn used_and_limit(addresses: &[String], access: &Access) -> Result<(u64, u64), String> {
    let servers = Servers::new(addresses.into(), access.clone());
    let sizes = servers.ask()?.find_map(|(_, answer)| {
        let own = answer.ok()?;
        let (info, _) = servers.ask_leader(&own.0).unwrap_or(own);
        number(&info, "data_bytes").zip(number(&info, "max_data_bytes"))
    });
    sizes.ok_or_else(|| {
        format!("{} doesn't tell its room: see 'kvraft status'", addresses.join(","))
    })
}

/// Measures the selected database. If it is split, only the keys in these sorted slots count.
fn present_bytes(target: &mut Target, slots: &[Slot]) -> Result<u64, String> {
    let (mut cursor, mut bytes) = (b"0".to_vec(), 0_u64);
    loop {
        let page = target.link.pipeline(&[command!["SCAN", cursor, "COUNT", "1000"]])?.remove(0);
        let mut asks = Vec::new();
        for key in page.at(1).items() {
            if !target.is_split {
                asks.push(command!["MEMORY", "USAGE", key]);
            } else if slots.binary_search(&slot_of(key.bytes())).is_ok() {
                bytes = bytes.saturating_add((key.bytes().len() + OVERHEAD) as u64);
                asks.push(command!["STRLEN", key]);
            }
        }
        for reply in target.link.pipeline(&asks)? {
            bytes = bytes.saturating_add(reply.number().unwrap_or(0));
        }
        if page.at(0).number().unwrap_or(0) == 0 {
            return Ok(bytes);
        }
        cursor = page.at(0).bytes().to_vec();
    }
}
