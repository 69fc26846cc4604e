//! Lets the leader of a group move slots to where the plan wants them.
//!
//! The leader has a *lane* for each group, with one operation at a time. So a dead group stops only
//! the moves to itself. The lane for its own group adopts plans, and deletes what it has given
//! away. All that matters is in the logs: a new leader finds there what to do. It only has to begin
//! the copy of a database again.
//!
//! There are two protocols. [`slots`] gives slots away, and then sends their keys. No group serves
//! them meanwhile. That would take too long for a whole database, so [`databases`] copies it while
//! it is still served, and only then lets its slot move.
//!
//! Under load, the lanes [pause](pace) before they offer slots, copy further keys, or delete
//! leftovers. They never pause between `Give` and `Forget`, while no group serves the slots.
//!
//! # The states of a move
//!
//! A lane is in one [`Step`]. From `Idle`, [`Mover::next_work`] finds the next one in the replica.
//! A failure leads back to `Idle`, through `Abandon` if the copy must begin again.
//!
//! | step | protocol | the lane | after success |
//! |---|---|---|---|
//! | `Tell` | both | sends the plan | `Idle` |
//! | `Copy` | databases | sends a parcel of the database | `Idle` |
//! | `AskForSpace` | databases | asks whether the whole database fits | `Idle` |
//! | `Abandon` | databases | must end its copy | `Idle` |
//! | `Ask` | slots | asks whether the receiver is ready | `Give` |
//! | `Give` | slots | must propose `Give` to its own group | `Idle` |
//! | `Send` | slots | sends a parcel of keys | `Send`, or `Forget` after the last parcel |
//! | `Forget` | slots | must propose `Forget` to its own group | `Idle` |
//!
//! # Invariants
//!
//! These hold each time the mover has looked for work, whatever other servers have answered.
//! [`Lane::check_invariants`] checks them.
//!
//! 1. In `Tell`, `Copy`, `AskForSpace` and `Ask`, an operation is under way. In `Give` and
//!    `Forget`, none is: its outcome would replace the step.
//! 2. In `Copy` and `AskForSpace`, the lane has a copy.
//! 3. No lane is in `Abandon`, so no parcel of a refused copy follows.
//! 4. In `Ask` and `Give`, a lane with a copy moves only the slot of that database, and the copy is
//!    for the slot's next number.

mod databases;
mod lane;
mod own;
pub(crate) mod pace;
mod slots;
#[cfg(test)]
mod tests;
mod transfer;

use super::encodings::Outcome;
use super::rpcs::{Caller, Rpcs, deadline};
use super::view::View;
use crate::group::copy::drop_unwanted_copy;
use crate::group::{GroupId, GroupOp, Plan};
use crate::{Receipt, Store};
use kvraft::rsm::{ClientId, Stamp};
use kvraft_engine::{Gateway, OnceOp, SessionId};
use labrpc::{Context, Instant};
use lane::{Lane, PAUSE, Step};
use litemap::LiteMap;
use own::{Own, Run};
use pace::{Pace, RequestCounter};
use raft::beyond::Extensions;
use std::collections::BTreeSet;
use std::mem;
use std::time::Duration;

/// The size of a parcel. Servers do nothing else while they store one.
const PARCEL_BYTES: usize = 1 << 20;

/// Small slots move together, up to a parcel divided by this. The clients of all of them wait for
/// the move. The keys of a database travel in such portions, too.
const BATCHES_PER_PARCEL: usize = 4;

pub(super) struct Mover {
    pub parcel_bytes: usize,
    /// The id of the latest lane or copy.
    last_id: u64,
    lanes: LiteMap<GroupId, Lane>,
    /// When to look for work. `None` unless this server leads.
    look_at: Option<Instant>,
    /// The leader's time at that look. Keys take along what is left of their TTLs then.
    stamp: Stamp,
    /// When the group last began to give slots away.
    given_since: Instant,
    /// The size of those slots. The pause after them follows from it, and from the plan's current
    /// speed.
    given_bytes: u64,
    pace: Pace,
    requests: RequestCounter,
    /// The databases whose latest copy has failed because clients wrote too fast.
    pub outrun: BTreeSet<u8>,
    /// When the latest copy of each database began. One that keeps failing must not hold up others.
    copied_at: LiteMap<u8, Instant>,
    /// For how long the latest database that this server has moved wasn't served, at most.
    pub last_pause: Option<Duration>,
}

/// The next operation of a lane.
struct Work {
    /// The lane's step while the operation is under way.
    step: Step,
    /// The group that does the operation.
    group: GroupId,
    op: GroupOp,
}

impl Work {
    /// Returns work for the leader's own group. The lane needn't remember it, because the replica
    /// will show its effect.
    fn at_home(store: &Store, op: GroupOp) -> Self {
        Self { step: Step::Idle, group: Own::of(store).group.me(), op }
    }
}

impl Mover {
    pub(crate) fn new(random: u64) -> Self {
        Self {
            parcel_bytes: PARCEL_BYTES,
            last_id: random,
            lanes: LiteMap::new(),
            look_at: None,
            stamp: Stamp::default(),
            given_since: Instant::ZERO,
            given_bytes: 0,
            pace: Pace::new(),
            requests: RequestCounter::default(),
            outrun: BTreeSet::new(),
            copied_at: LiteMap::new(),
            last_pause: None,
        }
    }

    fn new_id(&mut self) -> u64 {
        self.last_id = self.last_id.wrapping_add(1);
        self.last_id
    }

    fn lane(&mut self, to: GroupId) -> &mut Lane {
        self.lanes.get_mut(&to).expect("the group has a lane")
    }

    /// Returns how many databases this server copies to other groups.
    pub(crate) fn copies(&self) -> usize {
        self.lanes.values().filter(|lane| lane.transfer.is_some()).count()
    }

    /// Notes the load after a step. `at_gateway` is the number of operations under way there: a
    /// leader without followers answers reads before they wait at its Raft.
    pub(crate) fn on_waiting<R: Extensions>(
        &mut self,
        gateway: &Gateway<Store, R>,
        at_gateway: usize,
    ) {
        if self.look_at.is_some() {
            self.requests.on_step(gateway.server().waiting().max(at_gateway));
        }
    }

    pub(crate) fn on_outcome<M>(&mut self, cx: &mut Context<'_, M>, to: GroupId, outcome: Outcome) {
        let Some(lane) = self.lanes.get_mut(&to) else { return };
        self.look_at = Some(cx.now);
        lane.is_busy = false;
        // The wait for a dead group must not slow down the moves to others.
        if let Some(began) = lane.works_since.take()
            && matches!(outcome, Outcome::Done(_))
        {
            self.pace.on_work(began, cx.now, lane.senders);
        }
        lane.is_full = lane.transfer.is_none() && matches!(outcome, Outcome::Full(_));
        let step = mem::replace(&mut lane.step, Step::Idle);
        lane.step = match outcome {
            Outcome::Done(response) => lane.on_done(cx, to, step, Receipt::of(response)),
            failure => lane.on_failure(cx, to, &step, &failure),
        };
        if matches!(lane.step, Step::Forget(..))
            && let Some(given_at) = lane.transfer.as_ref().and_then(|it| it.given_at)
        {
            self.last_pause = Some(cx.now.since(given_at));
        }
    }

    /// Starts the next operation of each lane that is free.
    pub(crate) fn advance<M, R: Extensions>(
        &mut self,
        cx: &mut Context<'_, M>,
        gateway: &mut Gateway<Store, R>,
        view: &mut View,
        rpcs: &mut Rpcs,
    ) {
        let stamp = gateway.server().settled_stamp(cx.now);
        let leads = stamp.is_some() && !gateway.server().is_loading();
        let store = gateway.unrecorded_service();
        let Some(group) = store.membership().filter(|_| leads) else {
            return self.stop(store);
        };
        if self.look_at.is_some_and(|at| cx.now < at) {
            return;
        }
        self.look_at = Some(cx.now + PAUSE);
        self.stamp = stamp.unwrap_or_default();
        let me = group.me();
        let others: Vec<_> = group.plan().living().map(|it| it.id).filter(|id| *id != me).collect();
        if self.pace.needs_count(cx.now) {
            self.pace.on_count(cx.now, self.requests.count(view.writes));
        }
        // The counts include the operations of this mover, and of those in other groups.
        let movers = others.len() as u64 + 1;
        self.end_useless_copies(cx, store);
        for to in others.into_iter().chain([me]) {
            if !self.lanes.contains_key(&to) {
                let lane = Lane::new(ClientId::new(self.new_id()), cx.now);
                self.lanes.insert(to, lane);
            }
            let lane = self.lane(to);
            if lane.is_busy || cx.now < lane.resume_at {
                continue;
            }
            let step = mem::replace(&mut lane.step, Step::Idle);
            let next = if to == me {
                self.next_own_work(cx.now, store, view)
            } else {
                self.next_work(cx, store, to, step, view)
            };
            let Some(Work { step, group, op }) = next else { continue };
            self.pace.discount(movers);
            let lane = self.lane(to);
            if matches!(op, GroupOp::Give { .. } | GroupOp::Take(_) | GroupOp::Forget { .. }) {
                lane.works_since = Some(cx.now);
            }
            lane.senders = if group == me { 1 } else { Own::of(store).senders_to(to, view) };
            lane.step = step;
            lane.is_busy = true;
            lane.seq = lane.seq.next();
            // The receiver of a parcel raises its count to this one, which is at least that of the
            // parcel.
            let session = SessionId { client: lane.client, since: view.writes };
            let deadline = deadline(cx.now, labgob::encoded_len(&op));
            let op = OnceOp { session, seq: lane.seq, op: op.into() };
            rpcs.start(Caller::Mover(to), group, op, deadline);
        }
        for (to, lane) in &self.lanes {
            if lane.step != Step::Idle {
                lane.check_invariants(*to);
            }
        }
    }

    /// Forgets all that was under way. When this server leads again, the receivers may no longer
    /// be ready.
    fn stop(&mut self, store: &mut Store) {
        if self.look_at.take().is_some() {
            self.outrun.clear();
            for (_, lane) in &mut self.lanes {
                lane.step = Step::Idle;
                lane.end_transfer(store);
            }
        }
    }

    /// Returns the next operation of the lane for the leader's own group.
    fn next_own_work(&mut self, now: Instant, store: &Store, view: &mut View) -> Option<Work> {
        let own = Own::of(store);
        let op = own.next_own_op(view).or_else(|| drop_unwanted_copy(store, self.new_id()))?;
        if now < self.pace.resume_at() && own.can_wait(&op) {
            self.wait_until(self.pace.resume_at());
            return None;
        }
        Some(Work::at_home(store, op))
    }

    /// Returns the next operation of the moves to a group. A move that has begun comes first.
    fn next_work<M>(
        &mut self,
        cx: &mut Context<'_, M>,
        store: &mut Store,
        to: GroupId,
        step: Step,
        view: &mut View,
    ) -> Option<Work> {
        let own = Own::of(store);
        if let Step::Forget(Run { slots, number }) = step {
            // The receiver has committed all keys.
            return Some(Work::at_home(store, GroupOp::Forget { slots, number }));
        }
        if own.is_back() {
            return None;
        }
        if let Some(run) = own.leaving_for(to) {
            // The database of a slot comes before its keys.
            let rest = self.finish_copy(cx, store, to, &run);
            return rest.or_else(|| Some(self.send_keys(store, to, run, step, view)));
        }
        if let Step::Give(run) = step {
            let give = self.give(cx.now, store, to, run);
            return Some(Work::at_home(store, self.with_copy(cx.now, to, give)));
        }
        self.prepare_move(cx.now, store, to, view)
    }

    /// Chooses what moves to a group next, and so the protocol. Nothing is given yet.
    fn prepare_move(
        &mut self,
        now: Instant,
        store: &mut Store,
        to: GroupId,
        view: &mut View,
    ) -> Option<Work> {
        let own = Own::of(store);
        let plan = own.group.plan();
        // A group fetches plans only from those that it knows. They may all be down, or lack
        // addresses after a restore.
        let known = view.groups.get(&to).map(|it| it.plan().version.max(self.lanes[&to].told));
        if known.is_some_and(|version| version < plan.version) {
            let op = GroupOp::Adopt(plan.clone());
            return Some(Work { step: Step::Tell(plan.version), group: to, op });
        }

        let slots = own.next_slots(to, self.parcel_bytes / BATCHES_PER_PARCEL);
        let database = self.database_to_copy(own, to, slots.is_some());
        if database.is_none() && slots.is_none() {
            return None;
        }
        if !view.is_known_to_all(plan, to) {
            view.is_urgent = true;
            return None;
        }
        match database {
            Some(database) => self.copy(now, store, to, database),
            None => self.offer(now, store, to, slots?),
        }
    }

    /// Returns when the plan's speed allows the next keys.
    fn may_give_at(&self, plan: &Plan) -> Instant {
        self.given_since
            + Duration::from_secs_f64(self.given_bytes as f64 / plan.speed.max(1) as f64)
    }

    /// Returns when both the plan's speed and the load allow the next keys.
    fn may_resume_at(&self, plan: &Plan) -> Instant {
        self.may_give_at(plan).max(self.pace.resume_at())
    }

    fn wait_until(&mut self, at: Instant) {
        self.look_at = self.look_at.min(Some(at));
    }

    /// Counts bytes towards the plan's speed.
    fn spend(&mut self, now: Instant, plan: &Plan, bytes: usize) {
        // Another lane may have given slots since this one asked.
        if now >= self.may_give_at(plan) {
            self.given_since = now;
            self.given_bytes = 0;
        }
        self.given_bytes += bytes as u64;
    }

    pub(crate) fn next_wakeup(&self) -> Option<Instant> {
        self.look_at
    }
}

fn ready(plan: &Plan, bytes: usize) -> GroupOp {
    plan.guard(GroupOp::Ready { version: plan.version, bytes: bytes as u64 })
}
