//! A change of the plan, and what it needs to be done.

use kvraft_engine::slots::{SLOTS, Slot};
use kvraft_store::group::{GroupId, Plan, Standing};
use kvraft_store::sharding::admin::{Error, ErrorKind};
use std::ops::Range;

/// A plan that the store has accepted. Its slots move in the background, and a program can
/// [wait](super::StoreAdmin::wait) for them.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Change {
    /// The plan before, or `None` if the cluster was on its own.
    pub previous: Option<Plan>,
    /// The new plan.
    pub plan: Plan,
    pub(super) goal: Goal,
}

/// What later plans must keep.
#[derive(Clone, Debug)]
pub(super) enum Goal {
    Joined(GroupId),
    Left(Vec<u32>),
    GivenUp(Vec<u32>),
    Moved(Vec<Range<Slot>>),
    Balanced,
}

impl Change {
    /// Returns the number of the group that has joined, or `None` for any other change.
    pub fn joined_group(&self) -> Option<u32> {
        let Goal::Joined(id) = self.goal else { return None };
        Some(self.plan.group(id)?.number)
    }

    /// Fails if a group that should leave can't give its slots away, because it was given up.
    pub(crate) fn check_not_lost(&self, number: u32) -> Result<(), Error> {
        if self.plan.groups.iter().any(|it| it.number == number && it.standing == Standing::Lost) {
            let message = format!(
                "group {number} was given up with --lost, so the keys that only it had are LOST. \
                 Never start its servers again, but keep their data directories"
            );
            return Err(Error::new(ErrorKind::GroupLost, message));
        }
        Ok(())
    }

    /// Fails if a later plan, which is fulfilled, lacks what this change has asked for.
    pub(crate) fn check_kept(&self, last: &Plan) -> Result<(), Error> {
        let is_kept = match &self.goal {
            Goal::Joined(id) => last.group(*id).is_some(),
            Goal::Left(numbers) | Goal::GivenUp(numbers) => return check_gone(numbers, last),
            Goal::Moved(slots) => slots
                .iter()
                .all(|it| last.wishes.within(it.clone()).eq(self.plan.wishes.within(it.clone()))),
            Goal::Balanced => is_balanced(last),
        };
        let message = "the later plan undoes this command. Repeat it if it is still wanted";
        if is_kept { Ok(()) } else { Err(Error::new(ErrorKind::Undone, message)) }
    }
}

fn check_gone(numbers: &[u32], plan: &Plan) -> Result<(), Error> {
    let Some(group) = plan.groups.iter().find(|it| numbers.contains(&it.number)) else {
        return Ok(());
    };
    let message = format!(
        "group {} stays in the store: it has joined again, or another group was lost meanwhile. \
         Don't stop its servers",
        group.number
    );
    Err(Error::new(ErrorKind::Undone, message))
}

fn is_balanced(plan: &Plan) -> bool {
    let share = |id| {
        plan.wishes.runs().filter(|(_, it)| **it == id).map(|(run, _)| run.len()).sum::<usize>()
    };
    plan.living().all(|it| share(it.id).abs_diff(usize::from(SLOTS) / plan.living().count()) <= 1)
}
