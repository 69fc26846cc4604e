//! Decides which group has each slot in a backup from data directories.
//!
//! The groups have stopped at different moments, and a directory may lack the end of its log. So a
//! slot can be on its way, in two groups, or in none. Each move raises the slot's number, so the
//! group whose complete copy has the highest number gets the slot. A move that isn't finished is
//! undone, and the restored store repeats it, because the plan still wants it.

use crate::cli::admin::show_slots;
use kvraft_engine::slots::{BySlot, SLOTS, Slot};
use kvraft_store::group::{GroupId, Membership, Plan, Standing};
use kvraft_store::handover::Phase;

/// What all groups of the backup agree on.
pub(crate) struct Settlement {
    /// The latest plan, with only the groups of the backup.
    pub plan: Plan,
    /// The number and the owner of each slot.
    pub owners: BySlot<(u64, GroupId)>,
    /// What is lost, in sentences for people.
    pub losses: Vec<String>,
}

/// What a slot lacks.
#[derive(Clone, Copy, PartialEq)]
enum Loss {
    /// The group with this number still serves the slot, although another group has got it since.
    LacksMove(u32),
    /// The copy of the group with this number is from before the slot's last move.
    OldCopy(u32),
    NoCopy,
}

/// Settles the slots of some groups of one store.
pub(crate) fn settle(groups: &[&Membership]) -> Result<Settlement, String> {
    let plans = groups.iter().map(|it| it.plan());
    let latest = plans.max_by_key(|it| it.version).expect("there is a group");
    let groups: Vec<_> =
        groups.iter().copied().filter(|it| latest.group(it.me()).is_some()).collect();
    let is_present = |id| groups.iter().any(|it| it.me() == id);
    let mut losses = Vec::new();
    for group in latest.living().filter(|it| !is_present(it.id)) {
        losses.push(format!("no directory is of group {}", group.number));
    }
    let mut plan = latest.clone();
    plan.groups.retain(|it| is_present(it.id));
    let Some(first) = plan.groups.first().map(|it| it.id) else {
        return Err(format!("{}. The named groups aren't in the store", losses.join(", and ")));
    };
    // If the receivers of a leaving group are missing, it has to keep its slots.
    if plan.groups.len() < latest.living().count() {
        plan.groups.iter_mut().for_each(|it| it.standing = Standing::Stays);
    }

    let (mut owners, mut lacks) = (BySlot::default(), BySlot::<Option<Loss>>::default());
    for slot in 0..SLOTS {
        let Verdict { number, holder, loss } = judge(slot, &groups, latest);
        let wish = Some(*latest.wishes.get(slot)).filter(|wish| is_present(*wish));
        let owner = holder.or(wish).unwrap_or(first);
        owners.set(slot..slot + 1, (number, owner));
        plan.wishes.set(slot..slot + 1, wish.unwrap_or(owner));
        lacks.set(slot..slot + 1, loss);
    }
    losses.extend(describe(&lacks));
    Ok(Settlement { plan, owners, losses })
}

struct Verdict {
    /// The highest number of the slot that a group knows.
    number: u64,
    /// The group with the latest complete copy.
    holder: Option<GroupId>,
    loss: Option<Loss>,
}

fn judge(slot: Slot, groups: &[&Membership], plan: &Plan) -> Verdict {
    let views = groups.iter().map(|it| (it.me(), *it.slots().get(slot)));
    let number = views.clone().map(|(_, it)| it.place.number).max().unwrap_or(0);
    let copies = views.clone().filter(|(_, it)| it.is(Phase::Serving) || it.is(Phase::Leaving));
    // The receiver of a move has the same number as the sender, and may have later writes.
    let best = copies.clone().max_by_key(|(_, it)| (it.place.number, it.is(Phase::Serving)));
    let holder = best.map(|(id, _)| id);
    let name = |id| plan.group(id).map_or(0, |group| group.number);

    let mut latest_views = views.filter(|(_, it)| it.place.number == number);
    let has_lost_group = plan.living().count() < plan.groups.len();
    // The operator has accepted the loss of these keys, with `kvraft leave --lost`.
    let is_given_up = has_lost_group && latest_views.all(|(_, it)| plan.group(it.group).is_none());
    let mut stale = copies.filter(|(_, it)| it.is(Phase::Serving) && it.place.number < number);
    let loss = match best {
        _ if is_given_up => None,
        None => Some(Loss::NoCopy),
        Some((id, it)) if it.place.number < number => Some(Loss::OldCopy(name(id))),
        Some(_) => stale.next().map(|(id, _)| Loss::LacksMove(name(id))),
    };
    Verdict { number, holder, loss }
}

/// Returns a sentence for each kind of loss, with its slots.
fn describe(lacks: &BySlot<Option<Loss>>) -> Vec<String> {
    let (mut kinds, mut sentences) = (Vec::new(), Vec::new());
    for loss in lacks.runs().filter_map(|(_, loss)| *loss) {
        if kinds.contains(&loss) {
            continue;
        }
        kinds.push(loss);
        let slots = show_slots(lacks.runs().filter(|it| *it.1 == Some(loss)).map(|it| it.0));
        sentences.push(match loss {
            Loss::LacksMove(group) => format!(
                "group {group} lacks a move of slots {slots}. Their keys are in another group, but \
                 the latest writes to group {group} are lost"
            ),
            Loss::OldCopy(group) => format!(
                "slots {slots} have only an old copy, in group {group}. The writes since that copy \
                 are lost"
            ),
            Loss::NoCopy => {
                format!("no group has all keys of slots {slots}, so these slots are empty")
            }
        });
    }
    sentences
}
