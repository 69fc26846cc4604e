//! Lets the leader of a group move slots to where the plan wants them.
//!
//! The leader has a *lane* for each group, with one operation at a time. So a dead group stops only
//! the moves to itself. The lane for its own group adopts plans, and deletes what it has given
//! away. All that matters is in the logs: a new leader finds there what to do. It only has to begin
//! the copy of a database again.

mod lane;
mod own;
mod transfer;

use super::encodings::Outcome;
use super::rpcs::{Caller, Rpcs, deadline};
use super::view::View;
use kvraft::rsm::{ClientId, Gateway, OnceOp, SessionId};
use kvraft::slots::{Slot, slot_of_database};
use kvraft::store::Store;
use kvraft::store::group::{GroupId, GroupOp, Plan};
use kvraft::store::internal::Receipt;
use kvraft::store::internal::copy::{Broken, Outgoing, drop_unwanted_copy};
use labrpc::{Context, Instant};
use lane::{Lane, PAUSE, Step};
use litemap::LiteMap;
use own::Own;
use raft::Consensus;
use std::collections::BTreeSet;
use std::mem;
use std::ops::Range;
use std::time::Duration;
use transfer::{Next, ParcelSize, Transfer};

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
    /// When the group last began to give slots away.
    given_since: Instant,
    /// The size of those slots. The pause after them follows from it, and from the plan's current
    /// speed.
    given_bytes: u64,
    /// The databases whose latest copy has failed because clients wrote too fast.
    pub outrun: BTreeSet<u8>,
    /// When the latest copy of each database began. One that keeps failing must not hold up others.
    copied_at: LiteMap<u8, Instant>,
    /// For how long the latest database that this server has moved wasn't served, at most.
    pub last_pause: Option<Duration>,
}

/// A step, the group that does it, and its operation.
type Work = (Step, GroupId, GroupOp);

impl Mover {
    pub fn new(random: u64) -> Self {
        Self {
            parcel_bytes: PARCEL_BYTES,
            last_id: random,
            lanes: LiteMap::new(),
            look_at: None,
            given_since: Instant::ZERO,
            given_bytes: 0,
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
    pub fn copies(&self) -> usize {
        self.lanes.values().filter(|lane| lane.transfer.is_some()).count()
    }

    pub fn on_outcome<M>(&mut self, cx: &mut Context<'_, M>, to: GroupId, outcome: Outcome) {
        let Some(lane) = self.lanes.get_mut(&to) else { return };
        self.look_at = Some(cx.now);
        lane.is_busy = false;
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
    pub fn advance<M, R: Consensus>(
        &mut self,
        cx: &mut Context<'_, M>,
        gateway: &mut Gateway<Store, R>,
        view: &mut View,
        rpcs: &mut Rpcs,
    ) {
        let leads = gateway.server().leading_term().is_some() && !gateway.server().is_loading();
        let store = gateway.unrecorded_service();
        let Some(group) = store.membership().filter(|_| leads) else {
            return self.stop(store);
        };
        if self.look_at.is_some_and(|at| cx.now < at) {
            return;
        }
        self.look_at = Some(cx.now + PAUSE);
        let me = group.me();
        let others: Vec<_> = group.plan().living().map(|it| it.id).filter(|id| *id != me).collect();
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
                let op = Own::of(store).next_own_op(view);
                op.or_else(|| drop_unwanted_copy(store, self.new_id()))
                    .map(|op| (Step::Idle, me, op))
            } else {
                self.next_step(cx, store, to, step, view)
            };
            let Some((step, group, op)) = next else { continue };
            let lane = self.lane(to);
            (lane.step, lane.is_busy, lane.seq) = (step, true, lane.seq.next());
            // The receiver of a parcel raises its count to this one, which is at least that of the
            // parcel.
            let session = SessionId { client: lane.client, since: view.writes };
            let deadline = deadline(cx.now, labgob::encoded_len(&op));
            let op = OnceOp { session, seq: lane.seq, op: op.into() };
            rpcs.start(Caller::Mover(to), group, op, deadline);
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

    /// Ends the copies that are broken, or whose databases no longer move to their groups.
    fn end_useless_copies<M>(&mut self, cx: &mut Context<'_, M>, store: &mut Store) {
        for (to, lane) in &mut self.lanes {
            let Some(transfer) = &lane.transfer else { continue };
            let (database, number) = transfer.copy.target();
            let own = Own::of(store);
            let is_wanted = own.number_of_move(database, *to) == Some(number)
                && own.group.plan().group(*to).is_some()
                && lane.step != Step::Abandon;
            // A receiver can't have a database that is still served here.
            let is_confused = transfer.is_complete() && store.serves(database);
            let state = transfer.copy.check(store);
            if state == Err(Broken::Outrun) {
                cx.note("database is written too fast", format_args!("{database}"));
                self.outrun.insert(database);
            }
            if !is_wanted || is_confused || state.is_err() {
                lane.end_transfer(store);
            }
        }
        let group = Own::of(store).group;
        self.outrun.retain(|database| {
            let wish = *group.plan().wishes.get(slot_of_database(*database));
            store.serves(*database) && wish != group.me()
        });
    }

    /// Returns the next step of the moves to a group.
    fn next_step<M>(
        &mut self,
        cx: &mut Context<'_, M>,
        store: &mut Store,
        to: GroupId,
        step: Step,
        view: &mut View,
    ) -> Option<Work> {
        let own = Own::of(store);
        let (me, plan) = (own.group.me(), own.group.plan());
        if let Step::Forget(slots, number) = step {
            return Some((Step::Idle, me, GroupOp::Forget { slots, number }));
        }
        if own.is_back() {
            return None;
        }
        if let Some((slots, number)) = own.leaving_for(to) {
            return Some(self.send_given(cx, store, to, (slots, number), step, view));
        }
        if let Step::Give(slots, number) = step {
            self.spend(cx.now, plan, size_of_keys(store, &slots));
            let mut give = GroupOp::Give { slots, number, to };
            if let Some(transfer) = &mut self.lane(to).transfer {
                transfer.given_at = Some(cx.now);
                give = GroupOp::WithDatabases(Box::new(give));
            }
            return Some((Step::Idle, me, give));
        }
        // A group fetches plans only from those that it knows. They may all be down, or lack
        // addresses after a restore.
        let known = view.groups.get(&to).map(|it| it.plan().version.max(self.lanes[&to].told));
        if known.is_some_and(|version| version < plan.version) {
            return Some((Step::Tell(plan.version), to, GroupOp::Adopt(plan.clone())));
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
        if let Some(database) = database {
            return self.copy(cx.now, store, to, database);
        }
        let (slots, number) = slots?;
        if cx.now < self.may_give_at(plan) {
            self.wait_for_speed(plan);
            return None;
        }
        // Once the slots are given, they can't return. If the receiver were full or dead, no group
        // would serve them.
        let ready = ready(plan, size_of_keys(store, &slots));
        Some((Step::Ask(slots, number), to, ready))
    }

    /// Returns the database that a lane copies, or should begin to copy.
    fn database_to_copy(&self, own: Own<'_>, to: GroupId, has_slots: bool) -> Option<u8> {
        let lane = &self.lanes[&to];
        if let Some(transfer) = &lane.transfer {
            return Some(transfer.copy.target().0);
        }
        // Other slots come first, unless the receiver is full. An abandoned copy may be what fills
        // it, and only a new one frees that.
        if has_slots && !lane.is_full {
            return None;
        }
        own.databases_for(to).into_iter().min_by_key(|it| self.copied_at.get(it))
    }

    /// Returns the next step of copying a database that is still served.
    fn copy(&mut self, now: Instant, store: &mut Store, to: GroupId, database: u8) -> Option<Work> {
        let own = Own::of(store);
        let (plan, number) = (own.group.plan().clone(), own.number_of_move(database, to)?);
        let slots = slot_of_database(database)..slot_of_database(database) + 1;
        if self.lanes[&to].transfer.is_none() {
            self.copied_at.insert(database, now);
        }
        let (size, may_walk) = (self.parcel_size(), now >= self.may_give_at(&plan));
        match self.transfer(store, to, database, number).next(store, size, may_walk) {
            Next::Send(parcel, new_bytes) => {
                self.spend(now, &plan, new_bytes);
                Some((Step::Copy, to, parcel))
            }
            Next::AskForRoom => {
                Some((Step::AskForRoom, to, ready(&plan, store.bytes_to_send(&slots))))
            }
            Next::Wait => {
                self.wait_for_speed(&plan);
                None
            }
            Next::Give(bytes) => {
                let ready = ready(&plan, bytes + size_of_keys(store, &slots));
                Some((Step::Ask(slots, number - 1), to, ready))
            }
        }
    }

    /// Returns the next parcel of slots that are given. Their database comes before their keys.
    fn send_given<M>(
        &mut self,
        cx: &mut Context<'_, M>,
        store: &mut Store,
        to: GroupId,
        (slots, number): (Range<Slot>, u64),
        step: Step,
        view: &View,
    ) -> Work {
        if let Some(&database) = store.databases_in(slots.clone()).first() {
            if self.lanes[&to].transfer.is_none() {
                cx.note("copies a database that is given", format_args!("{database}"));
            }
            let size = self.parcel_size();
            let transfer = self.transfer(store, to, database, number);
            if !transfer.is_complete() {
                return (Step::Copy, to, transfer.copy.next_parcel(store, size.changes, size.keys));
            }
        }
        let after = match step {
            Step::Send(sent, of, after) if (&sent, of) == (&slots, number) => after,
            _ => None,
        };
        let limits = (self.parcel_bytes, view.writes);
        let parcel =
            Own::of(store).group.parcel(store.values(), slots.start, after.clone(), limits);
        (Step::Send(slots, number, after), to, GroupOp::Take(parcel))
    }

    /// Returns the copy for a move. Begins it if the lane has none, or another one.
    fn transfer(
        &mut self,
        store: &mut Store,
        to: GroupId,
        database: u8,
        number: u64,
    ) -> &mut Transfer {
        let id = self.new_id();
        let lane = self.lane(to);
        if lane.transfer.as_ref().is_some_and(|it| it.copy.target() != (database, number)) {
            lane.end_transfer(store);
        }
        let begin = || Transfer::new(Outgoing::begin(store, database, number, id));
        lane.transfer.get_or_insert_with(begin)
    }

    fn parcel_size(&self) -> ParcelSize {
        let changes = self.parcel_bytes.max(1);
        ParcelSize { changes, keys: changes.div_ceil(BATCHES_PER_PARCEL) }
    }

    /// Returns when the plan's speed allows the next keys.
    fn may_give_at(&self, plan: &Plan) -> Instant {
        self.given_since
            + Duration::from_secs_f64(self.given_bytes as f64 / plan.speed.max(1) as f64)
    }

    fn wait_for_speed(&mut self, plan: &Plan) {
        self.look_at = self.look_at.min(Some(self.may_give_at(plan)));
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

    pub fn next_wakeup(&self) -> Option<Instant> {
        self.look_at
    }
}

/// Returns the size of the keys in some slots, without their databases.
fn size_of_keys(store: &Store, slots: &Range<Slot>) -> usize {
    store.values().slot_sizes(slots).map(|(_, size)| size).sum()
}

fn ready(plan: &Plan, bytes: usize) -> GroupOp {
    plan.guard(GroupOp::Ready { version: plan.version, bytes: bytes as u64 })
}
