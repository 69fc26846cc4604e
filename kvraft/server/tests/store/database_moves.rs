//! The copy of a whole database, applied to two stores by hand.

use crate::groups::apply;
use crate::short_forms::{DONE, MISSING, get, put, value};
use kvraft::rsm::{Outcome, Stamp};
use kvraft_engine::Hosted;
use kvraft_engine::slots::{BySlot, Slot};
use kvraft_store::calls::{Draft, Effect, Value};
use kvraft_store::group::copy::{Broken, MAX_BACKLOG, Outgoing, drop_unwanted_copy, revival};
use kvraft_store::group::{GroupId, GroupOp, Layout, Plan, Refusal, Route, Standing};
use kvraft_store::{Command, Expires, Receipt, Response, Store};
use labgob::Bytes;
use proptest::prelude::*;
use raft::Term;
use std::time::Duration;

const DATABASE: u8 = 2;
const SLOT: Slot = 4096;

fn at(secs: u64) -> Stamp {
    Stamp::new(Term::new(1), Duration::from_secs(secs))
}

fn name(store: &Store) -> GroupId {
    store.membership().unwrap().me()
}

fn number(store: &Store) -> u64 {
    store.membership().unwrap().slots().get(SLOT).place.number
}

/// Returns two groups, of which the first has all slots. The plan wants them at the second.
fn two_groups() -> (Store, Store) {
    let (mut a, mut b) = (Store::large(usize::MAX), Store::large(usize::MAX));
    let mut plan = Plan::new(GroupId::new(1), vec!["a".into()]).with_layout(Layout::Whole);
    apply(&mut a, plan.guard(GroupOp::Found(plan.clone()))).unwrap();
    apply(&mut b, plan.guard(GroupOp::Enter { me: GroupId::new(2), plan: plan.clone() })).unwrap();
    plan.add(GroupId::new(2), vec!["b".into()]);
    plan.version += 1;
    apply(&mut a, GroupOp::Adopt(plan)).unwrap();
    wish(&mut a, &mut b);
    run(&mut a, put("first", "1"));
    (a, b)
}

/// Makes a plan that wants all slots at `to`.
fn wish(from: &mut Store, to: &mut Store) {
    let mut plan = from.membership().unwrap().plan().clone();
    (plan.version, plan.wishes) = (plan.version + 1, BySlot::all(name(to)));
    apply(from, GroupOp::Adopt(plan.clone())).unwrap();
    apply(to, GroupOp::Adopt(plan)).unwrap();
}

fn routed(store: &Store, command: Command) -> GroupOp {
    let route = Route { slots: vec![(SLOT, number(store))], own_since: None };
    GroupOp::Client { route, command: command.in_database(DATABASE) }
}

#[track_caller]
fn run(store: &mut Store, command: Command) -> Response {
    let op = routed(store, command);
    apply(store, op).unwrap()
}

fn change(store: &mut Store, effect: Effect) {
    run(store, Command::Done { effects: vec![effect], reply: DONE, stamp: at(0) });
}

fn splice(key: &str, at: usize, remove: usize, rows: Vec<Bytes>) -> Effect {
    Effect::Splice { key: key.into(), kind: 1, at, remove, rows }
}

fn numbered(range: std::ops::Range<usize>) -> Vec<Bytes> {
    range.map(|it| it.to_string().as_str().into()).collect()
}

/// Returns the rows of a collection, or `None` for a string.
fn rows(store: &Store, key: &str) -> Option<Vec<Bytes>> {
    match Draft::for_reads(store.database(DATABASE), Stamp::default()).get(key.as_bytes()) {
        Some(Value::Collection(it)) => {
            Some(it.rows.range(0..usize::MAX).map(Bytes::from).collect())
        }
        Some(_) => None,
        None => Some(Vec::new()),
    }
}

fn apply_at(store: &mut Store, op: GroupOp, secs: u64) -> Result<Response, Refusal> {
    match store.apply(&Command::Group { op: op.into(), stamp: at(secs) }) {
        Outcome::Done(response) => Ok(response),
        Outcome::Refused(response) => Err(Refusal::of(&response).unwrap()),
    }
}

/// A move, with the time for which each leader has led.
struct Move<'a> {
    from: &'a mut Store,
    to: &'a mut Store,
    copy: Outgoing,
    times: [u64; 2],
}

impl<'a> Move<'a> {
    fn begin(from: &'a mut Store, to: &'a mut Store, id: u64) -> Self {
        let next = number(from) + u64::from(from.serves(DATABASE));
        Self { copy: Outgoing::begin(from, DATABASE, next, id), from, to, times: [0, 0] }
    }

    fn parcel(&mut self, bytes: usize) -> GroupOp {
        self.copy.next_parcel(self.from, bytes, bytes, Stamp::default())
    }

    /// Sends a parcel, and returns whether the copy is complete.
    fn send(&mut self, bytes: usize) -> bool {
        let parcel = self.parcel(bytes);
        let receipt = Receipt::of(apply_at(self.to, parcel, self.times[1]).unwrap());
        self.copy.on_confirmed();
        receipt == Some(Receipt::Complete)
    }

    fn give(&mut self) {
        let (slots, number, to) = (SLOT..SLOT + 1, number(self.from), name(self.to));
        let give = GroupOp::WithDatabases(GroupOp::Give { slots, number, to }.into());
        apply_at(self.from, give, self.times[0]).unwrap();
    }

    /// Does all that follows `Give`, except `Forget`.
    fn deliver(&mut self) {
        assert!((0..10_000).any(|_| self.send(100)), "the copy doesn't end");
        let group = self.from.membership().unwrap();
        let keys = group.parcel(self.from.values(), SLOT, None, (100, 0), Stamp::default());
        apply_at(self.to, GroupOp::Take(keys), self.times[1]).unwrap();
        assert!(self.to.serves(DATABASE));
    }

    fn finish(mut self) {
        self.give();
        self.deliver();
        forget(self.from);
    }
}

fn forget(store: &mut Store) {
    let op = GroupOp::Forget { slots: SLOT..SLOT + 1, number: number(store) };
    apply(store, op).unwrap();
}

/// What a client or a leader does during a copy.
#[derive(Clone, Debug)]
enum Step {
    Splice { key: &'static str, at: usize, remove: usize, new: usize },
    Put(&'static str),
    Delete(&'static str),
    Copy { from: &'static str, key: &'static str },
    Clear,
    Send { bytes: usize, is_repeated: bool },
}

const KEYS: [&str; 3] = ["a", "m", "z"];

fn step() -> impl Strategy<Value = Step> {
    let key = || proptest::sample::select(&KEYS[..]);
    prop_oneof![
        8 => (key(), 0..12_usize, 0..4_usize, 0..4_usize)
            .prop_map(|(key, at, remove, new)| Step::Splice { key, at, remove, new }),
        1 => key().prop_map(Step::Put),
        2 => key().prop_map(Step::Delete),
        2 => (key(), key()).prop_map(|(from, key)| Step::Copy { from, key }),
        1 => Just(Step::Clear),
        12 => (1..200_usize, any::<bool>())
            .prop_map(|(bytes, is_repeated)| Step::Send { bytes, is_repeated }),
    ]
}

impl Move<'_> {
    fn take(&mut self, step: &Step, unique: usize) {
        let length = |key| rows(self.from, key).map(|it| it.len());
        let effect = match *step {
            Step::Splice { key, at, remove, new } => {
                let Some(length) = length(key) else { return };
                let at = at.min(length);
                splice(key, at, remove.min(length - at), numbered(unique..unique + new))
            }
            Step::Put(key) => return drop(run(self.from, put(key, "text"))),
            Step::Delete(key) => Effect::Delete { key: key.into() },
            Step::Copy { from, key } if from == key || length(from) == Some(0) => return,
            Step::Copy { from, key } => {
                let bytes = if length(from).is_none() { 4 } else { 0 };
                Effect::Copy { from: from.into(), key: key.into(), bytes }
            }
            Step::Clear => Effect::Clear,
            Step::Send { bytes, is_repeated } => {
                if is_repeated {
                    let parcel = self.parcel(bytes);
                    apply(self.to, parcel).unwrap();
                }
                return assert!(!self.send(bytes), "the database is still served");
            }
        };
        change(self.from, effect);
    }
}

proptest! {
    #[test]
    fn the_receiver_gets_all_that_clients_write(steps in prop::collection::vec(step(), 0..40)) {
        let (mut a, mut b) = two_groups();
        for key in KEYS {
            change(&mut a, splice(key, 0, 0, numbered(0..10)));
        }
        let mut moving = Move::begin(&mut a, &mut b, 1);
        for (place, step) in steps.iter().enumerate() {
            moving.take(step, 100 + 10 * place);
        }
        let contents = |it: &Store| (KEYS.map(|key| rows(it, key)), it.data_size());
        let expected = contents(moving.from);
        moving.finish();
        prop_assert_eq!(contents(&b), expected);
        prop_assert_eq!(a.data_size(), 0);
    }
}

#[test]
fn the_copy_of_a_busy_list_catches_up() {
    let (mut a, mut b) = two_groups();
    change(&mut a, splice("jobs", 0, 0, numbered(0..500)));
    let mut moving = Move::begin(&mut a, &mut b, 1);
    let has_caught_up = (500..600).any(|job| {
        change(moving.from, splice("jobs", 0, 1, Vec::new()));
        change(moving.from, splice("jobs", 499, 0, numbered(job..job + 1)));
        moving.send(1_000);
        moving.copy.has_caught_up()
    });
    assert!(has_caught_up);
}

#[test]
fn a_copy_fails_if_too_many_changes_wait() {
    let (mut a, mut b) = two_groups();
    let mut moving = Move::begin(&mut a, &mut b, 1);
    for _ in 0..2 {
        moving.send(1_000);
    }
    for _ in 0..=MAX_BACKLOG >> 20 {
        assert_eq!(moving.copy.check(moving.from), Ok(()));
        run(moving.from, put("first", "x".repeat(1 << 20).as_str()));
    }
    assert_eq!(moving.copy.check(moving.from), Err(Broken::Outrun));
}

#[test]
fn a_copy_fails_if_a_renamed_list_keeps_it_from_catching_up() {
    let (mut a, mut b) = two_groups();
    change(&mut a, splice("a", 0, 0, vec![vec![0; 1 << 20].into(); 3]));
    let mut moving = Move::begin(&mut a, &mut b, 1);
    let is_outrun = (0..200).any(|_| {
        moving.take(&Step::Copy { from: "a", key: "z" }, 0);
        moving.send(1 << 20);
        moving.copy.check(moving.from) == Err(Broken::Outrun)
    });
    assert!(is_outrun);
}

#[test]
fn the_next_leader_begins_a_new_copy_and_a_snapshot_ends_one() {
    let (mut a, mut b) = two_groups();
    let mut first = Move::begin(&mut a, &mut b, 1);
    for _ in 0..3 {
        first.send(1_000);
    }
    let saved = first.from.save();
    first.from.load(&saved).unwrap();
    assert_eq!(first.copy.check(first.from), Err(Broken::Replaced));
    run(&mut a, put("first", "2"));
    Move::begin(&mut a, &mut b, 2).finish();
    assert_eq!(run(&mut b, get("first")), value("2"));
}

#[test]
fn a_late_first_parcel_clears_nothing() {
    let (mut a, mut b) = two_groups();
    let late = Move::begin(&mut a, &mut b, 1).parcel(1);
    let mut moving = Move::begin(&mut a, &mut b, 2);
    moving.give();
    while !moving.send(100) {}
    apply(moving.to, late).unwrap();
    moving.deliver();
    assert_eq!(run(&mut b, get("first")), value("1"));
}

#[test]
fn a_database_returns_only_when_its_last_stay_is_forgotten() {
    let (mut a, mut b) = two_groups();
    let mut there = Move::begin(&mut a, &mut b, 1);
    there.give();
    there.deliver();
    wish(&mut b, &mut a);
    let mut back = Move::begin(&mut b, &mut a, 2);
    let first = back.parcel(1);
    assert_eq!(apply(back.to, first), Err(Refusal::NotYet));
    forget(back.to);
    back.finish();
    assert_eq!(run(&mut a, get("first")), value("1"));
}

#[test]
fn a_full_group_refuses_parcels_only_before_the_database_is_given() {
    let (mut a, b) = two_groups();
    let mut full = Store::large(1);
    full.load(&b.save()).unwrap();
    run(&mut a, put("second", "2"));
    let mut moving = Move::begin(&mut a, &mut full, 1);
    for _ in 0..2 {
        moving.send(1);
    }
    let parcel = moving.parcel(1);
    assert!(moving.to.refuses(&parcel.into()).is_some());
    moving.give();
    let parcel = moving.parcel(1);
    assert_eq!(moving.to.refuses(&parcel.into()), None);
}

#[test]
fn a_copy_that_the_plan_no_longer_wants_is_dropped_unless_it_is_given() {
    for is_given in [false, true] {
        let (mut a, mut b) = two_groups();
        run(&mut a, put("second", "2"));
        let mut moving = Move::begin(&mut a, &mut b, 1);
        if is_given {
            moving.give();
        }
        for _ in 0..2 {
            moving.send(1);
        }
        assert_eq!(drop_unwanted_copy(&b, 2), None);
        wish(&mut b, &mut a);
        if let Some(op) = drop_unwanted_copy(&b, 2) {
            apply(&mut b, op).unwrap();
        }
        assert_eq!(b.data_size() > 0, is_given);
    }
}

fn expire(key: &str, secs: u64, stamp: Stamp) -> Command {
    let expires = Expires::In(Duration::from_secs(secs));
    Command::Expire { key: key.into(), expires, only_if: None, stamp }
}

#[test]
fn no_key_expires_in_a_copy() {
    let (mut a, mut b) = two_groups();
    run(&mut a, expire("first", 10, at(0)));
    let mut moving = Move::begin(&mut a, &mut b, 1);
    for _ in 0..2 {
        moving.send(1_000);
    }
    moving.to.apply(&Command::Tick(at(500)));
    run(moving.from, expire("first", 100, at(1)));
    moving.times = [1, 500];
    moving.finish();
    assert_eq!(run(&mut b, get("first")), value("1"));
}

#[test]
fn keys_keep_their_time_left_however_long_the_leaders_have_led() {
    for times in [[1_004, 0], [1_004, 900_000]] {
        let (mut a, mut b) = two_groups();
        run(&mut a, expire("first", 10, at(1_000)));
        Move { times, ..Move::begin(&mut a, &mut b, 1) }.finish();
        let saved = b.save();
        b.load(&saved).unwrap();
        for (later, expected) in [(5, value("1")), (6, MISSING)] {
            b.apply(&Command::Tick(at(times[1] + later)));
            assert_eq!(run(&mut b, get("first")), expected, "{times:?}");
        }
        assert_eq!(a.time_left(at(2_000)), None);
    }
}

#[test]
fn a_watched_key_never_gets_a_version_again() {
    let (mut a, mut b) = two_groups();
    let watch = || Command::Watch { key: "first".into() };
    let before = run(&mut a, watch());
    Move::begin(&mut a, &mut b, 1).finish();
    assert_ne!(run(&mut b, watch()), before);
}

#[test]
fn half_a_copy_is_never_served() {
    let (mut a, mut b) = two_groups();
    change(&mut a, splice("a", 0, 0, numbered(0..10)));
    let mut moving = Move::begin(&mut a, &mut b, 1);
    for _ in 0..3 {
        moving.send(1);
    }
    let late = moving.parcel(1);
    let mut plan = b.membership().unwrap().plan().clone();
    (plan.version, plan.groups[0].standing) = (plan.next_era(), Standing::Lost);
    let era = plan.era();
    apply(&mut b, GroupOp::Adopt(plan)).unwrap();
    apply(&mut b, late).unwrap_err();
    apply(&mut b, GroupOp::Revive { slots: SLOT..SLOT + 1, era }).unwrap();
    assert_eq!(run(&mut b, Command::Count), Response::Integer(0));
}

#[test]
fn a_whole_copy_from_a_lost_group_refuses_older_sessions() {
    let (mut a, mut b) = two_groups();
    let mut moving = Move::begin(&mut a, &mut b, 1);
    moving.give();
    while !moving.send(100) {}
    let mut plan = b.membership().unwrap().plan().clone();
    (plan.version, plan.groups[0].standing) = (plan.next_era(), Standing::Lost);
    apply(&mut b, GroupOp::Adopt(plan)).unwrap();
    let op = revival(&b, SLOT..SLOT + 1, 7);
    apply(&mut b, op).unwrap();
    assert_eq!(run(&mut b, get("first")), value("1"));

    for (since, result) in [(6, Err(Refusal::OldSession)), (7, Ok(DONE))] {
        let route = Route { slots: vec![(SLOT, number(&b))], own_since: Some(since) };
        let command = put("first", "2").in_database(DATABASE);
        assert_eq!(apply(&mut b, GroupOp::Client { route, command }), result);
    }
}

#[test]
fn no_slot_is_given_with_a_database_that_is_not_copied() {
    let (mut a, b) = two_groups();
    let give = |slots| GroupOp::Give { slots, number: 0, to: name(&b) };
    assert_eq!(apply(&mut a, give(SLOT - 1..SLOT + 1)), Err(Refusal::NotYet));
    assert_eq!(apply(&mut a, give(SLOT..SLOT + 1)), Err(Refusal::NotYet));
    apply(&mut a, give(1..SLOT)).unwrap();
}

#[test]
fn a_whole_database_0_has_no_key_in_another_slot() {
    let (mut a, _) = two_groups();
    let route = Route { slots: vec![(12_182, 0)], own_since: None };
    apply(&mut a, GroupOp::Client { route: route.clone(), command: put("foo", "1") }).unwrap_err();
    let command = Command::In { database: 0, command: put("foo", "1").into() };
    apply(&mut a, GroupOp::Client { route, command }).unwrap_err();
}

#[test]
fn earlier_versions_get_neither_a_parcel_nor_slots_of_a_store_with_databases() {
    let (mut a, mut b) = two_groups();
    let plan = a.membership().unwrap().plan().clone();
    let ready = plan.guard(GroupOp::Ready { version: plan.version, bytes: 0 });
    for op in [Move::begin(&mut a, &mut b, 1).parcel(1), ready] {
        assert_eq!(Command::from(op).level(), 4);
    }
}

#[test]
fn a_parcel_needs_room_for_its_changes() {
    let (mut a, b) = two_groups();
    let mut small = Store::large(10_000);
    small.load(&b.save()).unwrap();
    let mut copy = Move::begin(&mut a, &mut small, 1);
    copy.send(100);
    copy.send(100);
    run(copy.from, put("late", vec![7; 20_000]));
    let parcel = copy.parcel(100).into();
    assert_eq!(small.refuses(&parcel), Some(Response::Failed(kvraft_store::Failure::Full)));
}

#[test]
fn a_parcel_needs_no_room_for_what_it_replaces() {
    let (mut a, b) = two_groups();
    let mut small = Store::large(10_000);
    small.load(&b.save()).unwrap();
    run(&mut a, put("report", vec![1; 6_000]));
    let mut copy = Move::begin(&mut a, &mut small, 1);
    copy.send(100);
    copy.send(10_000);
    run(copy.from, put("report", vec![2; 6_000]));
    let parcel = copy.parcel(100).into();
    assert_eq!(small.refuses(&parcel), None);
}
