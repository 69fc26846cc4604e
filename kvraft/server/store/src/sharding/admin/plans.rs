//! Computes the next plan. Nothing here asks a server.

use super::error::{Error, ErrorKind};
use crate::group::{Group, GroupId, Plan, Standing};
use kvraft_engine::slots::{BySlot, SLOTS, Slot};
use shardmaster::balance;

/// Returns the group with a number.
pub(super) fn find(plan: &Plan, number: u32) -> Result<&Group, Error> {
    if let Some(group) = plan.groups.iter().find(|it| it.number == number) {
        return Ok(group);
    }
    let numbers: Vec<_> = plan.groups.iter().map(|it| it.number.to_string()).collect();
    let message = format!("there is no group {number}, but only {}", numbers.join(", "));
    Err(Error::new(ErrorKind::Invalid, message))
}

/// Returns the groups with these numbers, except those that have left or are lost: an interrupted
/// command must be repeatable. Fails if no group ever had one of the numbers.
pub(super) fn find_living<'a>(plan: &'a Plan, numbers: &[u32]) -> Result<Vec<&'a Group>, Error> {
    for number in numbers {
        let was_ever_used = (1..=plan.last_number).contains(number);
        if !was_ever_used {
            find(plan, *number)?;
        }
    }
    Ok(plan.living().filter(|it| numbers.contains(&it.number)).collect())
}

/// Returns a plan in which a group has these servers, and stays.
pub(super) fn with_group(previous: &Plan, id: GroupId, servers: &[String]) -> Plan {
    let mut plan = previous.clone();
    for group in plan.groups.iter_mut().filter(|it| it.id == id) {
        group.servers = servers.to_vec();
        group.standing = Standing::Stays;
    }
    if plan.group(id).is_none() {
        plan.add(id, servers.to_vec());
    }
    // A group that only gets its addresses back has its share already.
    let had_share = previous.group(id).is_some_and(|it| it.standing == Standing::Stays);
    if !had_share {
        spread(&mut plan);
    }
    plan
}

/// Returns a plan in which some groups have this standing, and no slots.
pub(super) fn without(
    previous: &Plan,
    groups: &[&Group],
    standing: Standing,
) -> Result<Plan, Error> {
    let mut plan = previous.clone();
    for group in &mut plan.groups {
        if groups.iter().any(|gone| gone.id == group.id) {
            group.standing = standing;
        }
    }
    if plan.groups.iter().all(|it| it.standing != Standing::Stays) {
        return Err(Error::new(
            ErrorKind::Invalid,
            "no group would stay: let another one join first",
        ));
    }
    spread(&mut plan);
    Ok(plan)
}

/// Gives each group that stays the same number of slots, with as few moves as possible.
///
/// The algorithm is that of the labs' shard master. It takes an owner for each slot, while a plan
/// has runs of slots. So this expands the runs, and joins them again afterwards.
pub(super) fn spread(plan: &mut Plan) {
    // The number comes first, so that it decides between groups with equal shares.
    let staying = plan.groups.iter().filter(|it| it.standing == Standing::Stays);
    let groups: Vec<(u32, GroupId)> = staying.map(|it| (it.number, it.id)).collect();

    // The slots of a group that doesn't stay have no owner.
    let mut before = Vec::with_capacity(SLOTS.into());
    for (slots, id) in plan.wishes.runs() {
        let owner = groups.iter().copied().find(|(_, staying)| staying == id);
        before.resize(slots.end.into(), owner);
    }
    let after = balance(&before, groups);

    plan.wishes = BySlot::default();
    let mut start = 0;
    for run in after.chunk_by(PartialEq::eq) {
        let end = start + run.len() as Slot;
        plan.wishes.set(start..end, run[0].map_or_default(|(_, id)| id));
        start = end;
    }
}
