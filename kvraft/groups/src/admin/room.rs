//! Checks that a plan fits into the groups, before it is made. Otherwise its moves would stop halfway.

use super::{Admin, Overview, Transport, with_group};
use crate::{Answer, Ask, Name, Sizes, Survey};
use kvraft::handover::Phase;
use kvraft::slots::{SLOTS, Slot};
use kvraft::store::group::{GroupId, Plan};
use kvraft::store::internal::limit_for_moves;
use std::ops::Range;

/// Some slots, and their size together.
type Share = (Range<Slot>, u64);

impl<T: Transport> Admin<T> {
    /// Returns the sizes of a group with those of its slots, from the first server that tells them. Version 0.3.0 doesn't.
    #[doc(hidden)]
    pub async fn sizes(&mut self, servers: &[String], to: Option<Name>) -> Option<Sizes> {
        for server in servers {
            if let Some(sizes) = self.ask_for_sizes(server, to, true).await {
                return Some(sizes);
            }
        }
        None
    }

    async fn ask_for_sizes(
        &mut self,
        server: &str,
        to: Option<Name>,
        with_slots: bool,
    ) -> Option<Sizes> {
        match self.ask(server, to, Ask::Sizes { with_slots }).await.ok()?.answer {
            Answer::Sizes(sizes) => Some(*sizes),
            _ => None,
        }
    }

    /// Checks that each group has room for what `plan` adds to the present one. Groups that don't answer count as empty.
    pub(super) async fn check_room(&mut self, now: &Overview, plan: &Plan) -> Result<(), String> {
        if plan.wishes == now.plan.wishes {
            return Ok(());
        }
        let mut shares = Vec::new();
        for (id, survey) in &now.surveys {
            if let Ok(survey) = survey {
                shares.extend(self.shares(survey, (plan.store, *id)).await);
            }
        }
        for group in plan.living().filter(|it| now.surveys.get(&it.id).is_none_or(Result::is_ok)) {
            let [before, after] = [&now.plan, plan].map(|plan| size_in(plan, group.id, &shares));
            if after > before {
                let name = format!("group {}", group.number);
                self.check_size(&name, &group.servers, after).await?;
            }
        }
        Ok(())
    }

    /// Checks that a new group has room for its share of a cluster that has just sorted its keys by slot.
    pub(super) async fn check_first_share(
        &mut self,
        first: &Plan,
        new: &[String],
    ) -> Result<(), String> {
        let Some(Sizes { slots, .. }) = self.sizes(&first.groups[0].servers, None).await else {
            return Ok(());
        };
        let shares: Vec<_> =
            slots.iter().map(|it| (it.slot..it.slot.saturating_add(1), it.bytes)).collect();
        let id = GroupId::default();
        let size = size_in(&with_group(first, id, new), id, &shares);
        self.check_size("the new group", new, size).await.map_err(|why| {
            format!("{why}. The folders of the first cluster are marked for groups, so programs before 0.3.0 refuse them")
        })
    }

    /// Returns the sizes of the slots that a group serves or sends.
    async fn shares(&mut self, survey: &Survey, name: Name) -> Vec<Share> {
        let Some(group) = &survey.membership else { return Vec::new() };
        let own = group.slots().map(|it| it.is(Phase::Serving) || it.is(Phase::Leaving));
        if let Some(Sizes { slots, .. }) = self.sizes(&survey.servers, Some(name)).await {
            let slots = slots.into_iter().filter(|it| it.slot < SLOTS && *own.get(it.slot));
            return slots.map(|it| (it.slot..it.slot + 1, it.bytes)).collect();
        }
        let runs = || own.runs().filter(|(_, is_own)| **is_own).map(|(run, _)| run);
        let all = runs().map(|run| run.len()).sum();
        runs().map(|run| (run.clone(), part_of(survey.bytes, run.len(), all))).collect()
    }

    /// Checks that a cluster can grow to this size. Any server may lead, and a majority needs room on its disks.
    pub(super) async fn check_size(
        &mut self,
        name: &str,
        servers: &[String],
        size: u64,
    ) -> Result<(), String> {
        let mut short = Vec::new();
        for server in servers {
            let Some(sizes) = self.ask_for_sizes(server, None, false).await else { continue };
            let (from, to) = (show(sizes.bytes), show(size));
            let growth = format!("{name} has no room: it would grow from {from} to {to}");
            if size > limit_for_moves(sizes.max_data) {
                return Err(format!(
                    "{growth}, but {server} has --max-data {}, and takes slots only up to {}. No slot has moved. Raise the \
                     limit, delete keys, or let another group join",
                    show(sizes.max_data),
                    show(limit_for_moves(sizes.max_data))
                ));
            }
            // A disk has two snapshots, and a log of up to half their size.
            let needed = (size.saturating_sub(sizes.bytes) / 2).saturating_mul(5);
            if needed > sizes.free_bytes {
                short.push(format!(
                    "{growth}, which needs {} more on disk, but {server} has {} free",
                    show(needed),
                    show(sizes.free_bytes)
                ));
            }
        }
        if 2 * short.len() >= servers.len().max(1) {
            return Err(format!(
                "{}. No slot has moved. Make room, or let another group join",
                short[0]
            ));
        }
        Ok(())
    }
}

/// Returns the size that a group has when a plan is fulfilled.
fn size_in(plan: &Plan, id: GroupId, shares: &[Share]) -> u64 {
    let size = |(slots, bytes): &Share| {
        let wished = plan.wishes.within(slots.clone()).filter(|(_, wish)| **wish == id);
        part_of(*bytes, wished.map(|(run, _)| run.len()).sum(), slots.len())
    };
    shares.iter().map(size).fold(0, u64::saturating_add)
}

fn part_of(bytes: u64, part: usize, all: usize) -> u64 {
    (u128::from(bytes) * part as u128 / all.max(1) as u128) as u64
}

fn show(bytes: u64) -> String {
    if bytes < 1_000_000 {
        format!("{bytes} bytes")
    } else {
        format!("{:.1} MB", bytes as f64 / 1e6)
    }
}
