//! Lets the leader of a group move slots to where the plan wants them.
//!
//! The leader has a *lane* for each group, with one operation at a time. So a dead group stops only
//! the moves to itself. The lane for its own group adopts plans, and deletes what it has given
//! away. All that matters is in the logs: a new leader finds there what to do.

use super::encodings::Outcome;
use super::rpcs::{Caller, Rpcs, deadline};
use super::view::{View, is_fulfilled};
use kvraft::handover::Phase;
use kvraft::rsm::{ClientId, Once, OnceOp, Seq, Server, SessionId};
use kvraft::slots::{BySlot, Slot};
use kvraft::store::group::{GroupId, GroupOp, Membership, Standing};
use kvraft::store::internal::Receipt;
use kvraft::store::{Store, Values};
use labgob::Bytes;
use labrpc::{Context, Instant};
use litemap::LiteMap;
use raft::Consensus;
use std::ops::Range;
use std::time::Duration;

/// The size of a parcel. Servers do nothing else while they store one.
const PARCEL_BYTES: usize = 1 << 20;

/// Small slots move together, up to a parcel divided by this. The clients of all of them wait for
/// the move.
const BATCHES_PER_PARCEL: usize = 4;

/// How long a lane waits when there is nothing to do, or after a refusal.
const PAUSE: Duration = Duration::from_millis(100);

pub(super) struct Mover {
    pub parcel_bytes: usize,
    /// The client id of the latest lane.
    last_id: u64,
    lanes: LiteMap<GroupId, Lane>,
    /// When to look for work. `None` unless this server leads.
    look_at: Option<Instant>,
    /// When the group last began to give slots away.
    given_since: Instant,
    /// The size of those slots. The pause after them follows from it, and from the plan's current
    /// speed.
    given_bytes: u64,
}

struct Lane {
    client: ClientId,
    seq: Seq,
    step: Step,
    is_busy: bool,
    resume_at: Instant,
    /// The version of the latest plan that the group has confirmed.
    told: u64,
}

/// The current or the last operation of a lane. All but `Idle` and `Tell` have a range of slots,
/// and the number of these slots.
#[derive(Clone, Debug, PartialEq)]
enum Step {
    Idle,
    /// Sends the plan with this version.
    Tell(u64),
    /// Asks whether the receiver is ready. The number is the present one.
    Ask(Range<Slot>, u64),
    Give(Range<Slot>, u64),
    /// Sends the keys after this one.
    Send(Range<Slot>, u64, Option<Bytes>),
    Forget(Range<Slot>, u64),
}

/// The state of this leader's replica.
#[derive(Clone, Copy)]
struct Own<'a> {
    group: &'a Membership,
    values: &'a Values,
}

impl Mover {
    pub fn new(random: u64) -> Self {
        Self {
            parcel_bytes: PARCEL_BYTES,
            last_id: random,
            lanes: LiteMap::new(),
            look_at: None,
            given_since: Instant::ZERO,
            given_bytes: 0,
        }
    }

    pub fn on_outcome<M>(&mut self, cx: &mut Context<'_, M>, to: GroupId, outcome: Outcome) {
        let Some(lane) = self.lanes.get_mut(&to) else { return };
        (lane.is_busy, self.look_at) = (false, Some(cx.now));
        lane.step = match (std::mem::replace(&mut lane.step, Step::Idle), outcome) {
            (Step::Tell(version), Outcome::Done(_)) => {
                lane.told = version;
                Step::Idle
            }
            (Step::Ask(slots, number), Outcome::Done(_)) => Step::Give(slots, number),
            (Step::Send(slots, number, _), Outcome::Done(response)) => {
                match Receipt::of(response) {
                    Some(Receipt::ContinueAfter(key)) => Step::Send(slots, number, key),
                    Some(Receipt::Complete) => {
                        cx.note("slots have arrived", format_args!("{slots:?} at {to}"));
                        Step::Forget(slots, number)
                    }
                    None => Step::Idle,
                }
            }
            (_, Outcome::Done(_)) => Step::Idle,
            (step, outcome) => {
                cx.note("move waits", format_args!("{step:?} to {to}: {outcome:?}"));
                lane.resume_at = cx.now + PAUSE;
                Step::Idle
            }
        };
    }

    /// Starts the next operation of each lane that is free.
    pub fn advance<M, R: Consensus>(
        &mut self,
        cx: &mut Context<'_, M>,
        server: &Server<Once<Store>, R>,
        view: &mut View,
        rpcs: &mut Rpcs,
    ) {
        let store = server.service().service();
        let leads = server.leading_term().is_some() && !server.is_loading();
        let Some(group) = store.membership().filter(|_| leads) else {
            if self.look_at.take().is_some() {
                // When this server leads again, the receiver may no longer be ready.
                for (_, lane) in &mut self.lanes {
                    lane.step = Step::Idle;
                }
            }
            return;
        };
        if self.look_at.is_some_and(|at| cx.now < at) {
            return;
        }
        self.look_at = Some(cx.now + PAUSE);
        let (own, me) = (Own { group, values: store.values() }, group.me());
        let others = group.plan().living().map(|it| it.id).filter(|id| *id != me);
        for to in others.chain([me]) {
            let lane = self.lanes.entry(to).or_insert_with(|| {
                self.last_id = self.last_id.wrapping_add(1);
                let (client, seq) = (ClientId::new(self.last_id), Seq::default());
                Lane { client, seq, step: Step::Idle, is_busy: false, resume_at: cx.now, told: 0 }
            });
            if lane.is_busy || cx.now < lane.resume_at {
                continue;
            }
            let step = std::mem::replace(&mut lane.step, Step::Idle);
            let next = if to == me {
                own.next_own_op(view).map(|op| (Step::Idle, me, op))
            } else {
                self.next_step(cx.now, own, to, step, view)
            };
            let Some((step, group, op)) = next else { continue };
            let lane = self.lanes.get_mut(&to).expect("it was there");
            (lane.step, lane.is_busy, lane.seq) = (step, true, lane.seq.next());
            // The receiver of a parcel raises its count to this one, which is at least that of the
            // parcel.
            let session = SessionId { client: lane.client, since: view.writes };
            let deadline = deadline(cx.now, labgob::encoded_len(&op));
            rpcs.start(
                Caller::Mover(to),
                group,
                OnceOp { session, seq: lane.seq, op: op.into() },
                deadline,
            );
        }
    }

    /// Returns the next step of the moves to a group, the group that does it, and the operation.
    fn next_step(
        &mut self,
        now: Instant,
        own: Own<'_>,
        to: GroupId,
        step: Step,
        view: &mut View,
    ) -> Option<(Step, GroupId, GroupOp)> {
        let Own { group, values } = own;
        let (me, plan) = (group.me(), group.plan());
        let size = |slots| values.slot_sizes(slots).map(|(_, size)| size as u64).sum::<u64>();
        if let Step::Forget(slots, number) = step {
            return Some((Step::Idle, me, GroupOp::Forget { slots, number }));
        }
        if own.is_back() {
            return None;
        }
        if let Some((slots, it)) =
            group.slots().runs().find(|(_, it)| it.is(Phase::Leaving) && it.group == to)
        {
            let number = it.place.number;
            let after = match step {
                Step::Send(sent, of, after) if (&sent, of) == (&slots, number) => after,
                _ => None,
            };
            let parcel =
                group.parcel(values, slots.start, after.clone(), (self.parcel_bytes, view.writes));
            return Some((Step::Send(slots, number, after), to, GroupOp::Take(parcel)));
        }
        let pause = Duration::from_secs_f64(self.given_bytes as f64 / plan.speed.max(1) as f64);
        let may_give_at = self.given_since + pause;
        if let Step::Give(slots, number) = step {
            // Another lane may have given slots since this one asked.
            if now >= may_give_at {
                self.given_since = now;
                self.given_bytes = 0;
            }
            self.given_bytes += size(&slots);
            return Some((Step::Idle, me, GroupOp::Give { slots, number, to }));
        }
        // A group fetches plans only from those that it knows. They may all be down, or lack
        // addresses after a restore.
        let known = view.groups.get(&to).map(|it| it.plan().version.max(self.lanes[&to].told));
        if known.is_some_and(|version| version < plan.version) {
            return Some((Step::Tell(plan.version), to, GroupOp::Adopt(plan.clone())));
        }
        let (slots, number) = own.next_slots(to, self.parcel_bytes / BATCHES_PER_PARCEL)?;
        if !view.is_known_to_all(plan, to) {
            view.is_urgent = true;
            return None;
        }
        if now < may_give_at {
            self.look_at = self.look_at.min(Some(may_give_at));
            return None;
        }
        // Once the slots are given, they can't return. If the receiver were full or dead, no group
        // would serve them.
        let ready = GroupOp::Ready { version: plan.version, bytes: size(&slots) };
        Some((Step::Ask(slots, number), to, ready))
    }

    pub fn next_wakeup(&self) -> Option<Instant> {
        self.look_at
    }
}

impl Own<'_> {
    /// Returns the next slots for a group, and their number: one slot, or as many as have `bytes`
    /// together.
    fn next_slots(self, to: GroupId, bytes: usize) -> Option<(Range<Slot>, u64)> {
        let wished = self.group.plan().wishes.runs().filter(|(_, wish)| **wish == to);
        let mut here = wished.flat_map(|(slots, _)| self.group.slots().within(slots));
        let (slots, it) = here.find(|(_, it)| it.is(Phase::Serving))?;
        let mut total = 0;
        let too_much = self.values.slot_sizes(&slots).find(|(_, size)| {
            total += size;
            total > bytes && total > *size
        });
        Some((slots.start..too_much.map_or(slots.end, |(slot, _)| slot), it.place.number))
    }

    /// Returns what the group has to do in its own log, apart from moves.
    fn next_own_op(self, view: &mut View) -> Option<GroupOp> {
        let (plan, me) = (self.group.plan(), self.group.me());
        if let Some(later) = view.plan.as_ref().filter(|it| it.version > plan.version) {
            return Some(GroupOp::Adopt(later.clone()));
        }
        if self.group.leftovers(self.values).is_some() {
            return Some(GroupOp::DELETE_LEFTOVERS);
        }
        if let Some(op) = self.forget_replaced(view).filter(|_| !self.is_back()) {
            return Some(op);
        }
        if !self.group.is_living() {
            return None;
        }
        view.groups.insert(me, self.group.clone());
        if let Some(op) = self.after_loss(view) {
            return Some(op);
        }
        let is_first = plan.living().next().is_some_and(|first| first.id == me);
        if !is_first || plan.groups.iter().all(|it| it.standing == Standing::Stays) {
            return None;
        }
        view.is_urgent = true;
        let mut next = plan.clone();
        next.groups.retain(|it| it.standing == Standing::Stays);
        next.version += 1;
        is_fulfilled(plan, &view.groups)
            .then_some(GroupOp::Change { previous: plan.version, plan: next })
    }

    /// Returns what to do about slots that a lost group had, or was about to get or to give.
    ///
    /// Once all other groups know of the loss, none gives a slot to the lost group or takes one
    /// from it. So the numbers of such slots stay as they are, and all groups agree on an heir: the
    /// one that knows the highest number. It may still have the keys.
    ///
    /// All surveys must have the present plan, not only its era:
    ///
    /// 1. Long after a loss, B gives a slot to C. C gives it to D, and leaves the store.
    /// 2. B gets the plan without C, but its survey of D is older than the move. It would serve the
    ///    slot beside D.
    fn after_loss(self, view: &View) -> Option<GroupOp> {
        let (plan, me) = (self.group.plan(), self.group.me());
        if plan.era() == 0 {
            return None;
        }
        // The highest number of each slot, whether a living group has it under that number, and the
        // heir.
        let mut latest = BySlot::<Option<(u64, bool, GroupId)>>::default();
        for id in plan.living().map(|it| it.id) {
            let group = view.groups.get(&id).filter(|it| it.plan().version == plan.version)?;
            for (slots, it) in group.slots().runs() {
                let found = (it.place.number, plan.group(it.group).is_some());
                let is_later =
                    |old: &Option<(u64, bool, _)>| old.is_none_or(|old| (old.0, old.1) < found);
                latest.update(slots, |old| is_later(old).then_some(Some((found.0, found.1, id))));
            }
        }
        let (slots, _) =
            latest.runs().find(|(_, it)| matches!(it, Some((_, false, id)) if *id == me))?;
        Some(GroupOp::Revive { slots, era: plan.era() })
    }

    /// Returns whether the group is lost, and back. It keeps what it has, for people to look at.
    fn is_back(self) -> bool {
        !self.group.is_living() && self.group.slots().runs().any(|(_, it)| it.is(Phase::Serving))
    }

    /// Forgets a copy whose receiver has left or is lost, once a group of the plan knows a later
    /// move. No confirmation will come.
    fn forget_replaced(self, view: &View) -> Option<GroupOp> {
        let plan = self.group.plan();
        let runs = self.group.slots().runs();
        let mut unconfirmed =
            runs.filter(|(_, it)| it.is(Phase::Leaving) && plan.group(it.group).is_none());
        unconfirmed.find_map(|(slots, it)| {
            let number = it.place.number;
            let groups = plan.living().filter_map(|it| view.groups.get(&it.id));
            let mut known = groups.flat_map(|group| group.slots().within(slots.clone()));
            let (slots, _) = known.find(|(_, it)| it.place.number > number)?;
            Some(GroupOp::Forget { slots, number })
        })
    }
}
