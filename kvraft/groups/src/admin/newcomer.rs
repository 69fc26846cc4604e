//! Checks that a cluster may join a store.

use crate::Survey;
use kvraft::store::group::{Group, GroupId, Membership, Plan, Standing};

/// Checks that a cluster can join a store. Returns its name if it has one there already.
pub(super) fn check_newcomer(new: &Survey, plan: Option<&Plan>) -> Result<Option<GroupId>, String> {
    let name = new.servers.join(",");
    let Some(own) = &new.membership else {
        let at_address = plan.and_then(|plan| {
            plan.groups.iter().find(|it| it.servers.iter().any(|it| new.servers.contains(it)))
        });
        if let Some(Group { number, .. }) = at_address {
            return Err(format!(
                "group {number} was at {name}, and these servers know no group. If they still load their data, try again \
                 later. If they are a new cluster, stop them, run 'kvraft leave {number} --lost', and start them again"
            ));
        }
        return match new.keys {
            0 => Ok(None),
            keys => Err(format!(
                "{name} has {keys} keys, but only an empty cluster can join. Check which is the new one"
            )),
        };
    };
    let Some(plan) = plan.filter(|plan| plan.store == own.plan().store) else {
        return Err(format!(
            "{name} belongs to another store, or was restored from another backup"
        ));
    };
    let has_slots = own.slots().runs().any(|(_, it)| it.place.phase.is_some());
    match plan.groups.iter().find(|it| it.id == own.me()) {
        Some(group) if group.standing != Standing::Lost => Ok(Some(own.me())),
        Some(group) => Err(format!("group {} was given up: wait until it has left", group.number)),
        None if has_slots => Err(format!(
            "{name} isn't in the store, but still has slots. If it has just left, try again. Otherwise, the store has gone \
             on without these keys: keep its folders if you need them, and let a new cluster join"
        )),
        // It may know higher numbers than the heir of a lost group's slots, and would become a second heir.
        None if plan.living().count() < plan.groups.len() => Err(format!(
            "{name} can join again when the slots of the lost group are served: try again"
        )),
        None => Ok(Some(own.me())),
    }
}

/// Checks that a plan has no other addresses for a group. A backup can be restored twice, and both copies would serve its slots.
pub(super) fn check_no_copy(group: &Survey, plan: &Plan) -> Result<(), String> {
    let me = group.membership.as_ref().map(Membership::me);
    match plan.groups.iter().find(|it| Some(it.id) == me) {
        Some(Group { servers, number, .. }) if !servers.is_empty() && *servers != group.servers => {
            Err(format!(
                "{} is a copy of group {number}, which is at {}. Restore all groups, and let them join each other",
                group.servers.join(","),
                servers.join(",")
            ))
        }
        _ => Ok(()),
    }
}
