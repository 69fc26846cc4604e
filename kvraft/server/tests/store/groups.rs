//! The log entries of groups, applied to stores by hand.

use kvraft::rsm::{ClientId, Outcome, Seq, Stamp};
use kvraft_engine::slots::{BySlot, SLOTS, Slot, slot_of};
use kvraft_engine::{Hosted, NoAnswer, Once, OnceOp, SessionId};
use kvraft_store::group::{
    GroupId, GroupOp, KEYS_AT_ONCE, Parcel, Plan, Refusal, Route, Standing, UNANSWERED,
};
use kvraft_store::{Command, Expires, Failure, Response, Store};
use labgob::Bytes;
use proptest::prelude::*;
use std::time::Duration;
use support::{one_of, properties};

/// All keys of these tests have this hash tag.
const TAG: &str = "{foo}";
const SLOT: Slot = 12182;

fn key(name: impl std::fmt::Display) -> Bytes {
    format!("{TAG}{name}").as_str().into()
}

fn put(name: impl std::fmt::Display, value: &str) -> Command {
    Command::Put { key: key(name), value: value.into() }
}

pub fn apply(store: &mut Store, op: GroupOp) -> Result<Response, Refusal> {
    match store.apply(&op.into()) {
        Outcome::Done(response) => Ok(response),
        Outcome::Refused(response) => Err(Refusal::of(&response).expect("there is room")),
    }
}

fn routed(number: u64, command: Command) -> GroupOp {
    GroupOp::Client { route: Route { slots: vec![(SLOT, number)], own_since: None }, command }
}

fn name(store: &Store) -> GroupId {
    store.membership().unwrap().me()
}

/// Returns two groups, of which the first has all slots, and this many keys.
pub fn two_groups(keys: usize) -> (Store, Store) {
    let (mut a, mut b) = (Store::large(usize::MAX), Store::large(usize::MAX));
    for number in 0..keys {
        a.apply(&put(number, "old"));
    }
    let previous = Plan::new(GroupId::new(1), vec!["a".into()]);
    assert_eq!(
        apply(&mut a, GroupOp::Found(previous.clone())),
        Err(Refusal::NotYet),
        "there is no index"
    );
    while apply(&mut a, GroupOp::Index) == Ok(Response::Integer(0)) {}
    apply(&mut a, GroupOp::Found(previous.clone())).unwrap();
    apply(&mut b, GroupOp::Enter { me: GroupId::new(2), plan: previous.clone() }).unwrap();
    let mut plan = previous;
    plan.add(GroupId::new(2), vec!["b".into()]);
    plan.version += 1;
    apply(&mut a, GroupOp::Change { previous: 1, plan: plan.clone() }).unwrap();
    apply(&mut b, GroupOp::Adopt(plan)).unwrap();
    (a, b)
}

/// Lets a group give the slot away, which it serves under this number.
pub fn give(from: &mut Store, to: &mut Store, number: u64) {
    let mut plan = from.membership().unwrap().plan().clone();
    (plan.version, plan.wishes) = (plan.version + 1, BySlot::all(name(to)));
    apply(from, GroupOp::Adopt(plan.clone())).unwrap();
    apply(to, GroupOp::Adopt(plan)).unwrap();
    apply(from, GroupOp::Give { slots: SLOT..SLOT + 1, number, to: name(to) }).unwrap();
}

pub fn parcel(from: &Store, after: Option<Bytes>, bytes: usize) -> Parcel {
    from.membership().unwrap().parcel(from.values(), SLOT, after, (bytes, 0), Stamp::default())
}

/// Moves the slot. The old owner does one entry of forgetting.
fn hand_over(from: &mut Store, to: &mut Store, number: u64) {
    give(from, to, number);
    let mut after = None;
    while let Response::Value(next) = apply(to, GroupOp::Take(parcel(from, after, 50_000))).unwrap()
    {
        after = next;
    }
    apply(from, GroupOp::Forget { slots: SLOT..SLOT + 1, number: number + 1 }).unwrap();
}

fn reloaded(store: &mut Store) -> Store {
    let mut loaded = Store::large(usize::MAX);
    loaded.load_part(&store.first_part(), true).unwrap();
    while let Some(part) = store.next_part(1_000) {
        loaded.load_part(&part, false).unwrap();
    }
    loaded
}

/// The examples are from the specification of Redis Cluster.
#[test]
fn slots_are_those_of_redis() {
    assert_eq!(slot_of(b"123456789"), 0x31c3);
    assert_eq!(slot_of(TAG.as_bytes()), SLOT);
    assert_eq!(slot_of(b"foo{bar}{zap}"), slot_of(b"bar"));
    assert_eq!(slot_of(b"foo{{bar}}zap"), slot_of(b"{bar"));
    assert_ne!(slot_of(b"foo{}{bar}"), slot_of(b"bar"), "an empty tag is none");
}

#[test]
fn a_slot_that_returns_has_only_its_new_keys() {
    let keys = 3 * KEYS_AT_ONCE;
    let (mut a, mut b) = two_groups(keys);
    hand_over(&mut a, &mut b, 0);
    assert_eq!([a.values().len(), b.values().len()], [keys - KEYS_AT_ONCE, keys]);
    apply(&mut b, routed(1, Command::Delete { key: key(9_999) })).unwrap();
    apply(&mut b, routed(1, put(9_998, "new"))).unwrap();
    hand_over(&mut b, &mut a, 1);
    assert_eq!(a.values().len(), keys - 1);
    assert_eq!(a.values().get(&key(9_998)), Some(b"new".as_slice()));
    let moved = Refusal::Moved(vec![(SLOT..SLOT + 1, 2, name(&a))]);
    assert_eq!(apply(&mut a, routed(0, put(0, "late copy"))), Err(moved));
    assert_eq!(apply(&mut a, routed(3, put(0, "early"))), Err(Refusal::NotYet));
    assert_eq!(a.apply(&put(0, "without a route")), Outcome::Refused(UNANSWERED));
}

#[test]
fn an_heir_serves_no_keys_from_an_earlier_stay_of_the_slot() {
    let (mut a, mut b) = two_groups(4 * KEYS_AT_ONCE);
    hand_over(&mut a, &mut b, 0);
    give(&mut b, &mut a, 1);
    assert_eq!(apply(&mut a, GroupOp::Take(parcel(&b, None, 1))), Ok(Response::Value(None)));
    let mut plan = a.membership().unwrap().plan().clone();
    (plan.version, plan.groups[1].standing) = (plan.next_era(), Standing::Lost);
    let era = plan.era();
    apply(&mut a, GroupOp::Adopt(plan)).unwrap();
    while a.membership().unwrap().slots().get(SLOT).place.number < era {
        apply(&mut a, GroupOp::Revive { slots: SLOT..SLOT + 1, era }).unwrap();
    }
    assert_eq!(a.values().len(), 0);
}

#[test]
fn only_the_parcel_that_fits_is_taken() {
    let (mut a, mut b) = two_groups(10);
    give(&mut a, &mut b, 0);
    let take = |b: &mut Store, after: Option<usize>, bytes| {
        apply(b, GroupOp::Take(parcel(&a, after.map(key), bytes)))
    };
    let wants = |after| Ok(Response::Value(Some(key(after))));
    assert_eq!(take(&mut b, None, 100), wants(1));
    let mut b = reloaded(&mut b);
    assert_eq!(take(&mut b, Some(5), 1_000), wants(1), "another leader has cut elsewhere");
    assert_eq!(take(&mut b, None, 1_000), wants(1));
    assert_eq!(apply(&mut b, routed(1, put(0, "early"))), Err(Refusal::NotYet));
    assert_eq!(take(&mut b, Some(1), 1_000), Ok(Response::Stored));
    apply(&mut b, routed(1, put(0, "new"))).unwrap();
    assert_eq!(take(&mut b, None, 1_000), Ok(Response::Stored));
    assert_eq!((b.values().len(), b.values().get(&key(0))), (10, Some(b"new".as_slice())));
}

#[test]
fn keys_take_their_remaining_time_along() {
    let at = |secs| Stamp::new(raft::Term::new(1), Duration::from_secs(secs));
    let stamped = |op: GroupOp, secs| {
        let mut command = Command::from(op);
        command.stamp(at(secs));
        command
    };
    let (mut a, mut b) = two_groups(1);
    let expires = Expires::In(Duration::from_secs(10));
    a.apply(&stamped(
        routed(0, Command::Expire { key: key(0), expires, only_if: None, stamp: at(0) }),
        100,
    ));
    a.apply(&Command::Tick(at(104)));
    give(&mut a, &mut b, 0);
    b.apply(&stamped(GroupOp::Take(parcel(&a, None, 1_000)), 5_000));
    let left = stamped(routed(1, Command::TimeLeft { key: key(0), stamp: at(0) }), 5_001);
    assert_eq!(b.apply(&left), Outcome::Done(Response::Integer(5_000)));
}

#[test]
fn a_watched_key_counts_as_changed_after_a_move() {
    let (mut a, mut b) = two_groups(0);
    let watch = || Command::Watch { key: key("watched") };
    let Ok(Response::Integer(version)) = apply(&mut a, routed(0, watch())) else {
        panic!("no version")
    };
    let exec = |number| {
        let (expected, versions, then) = (Vec::new(), vec![(key("watched"), version)], Vec::new());
        routed(number, Command::When { expected, versions, then, stamp: Stamp::default() })
    };
    hand_over(&mut a, &mut b, 0);
    apply(&mut b, routed(1, watch())).unwrap(); // another client
    assert_eq!(apply(&mut b, exec(1)), Ok(Response::Value(None)));
    hand_over(&mut b, &mut a, 1);
    assert_eq!(apply(&mut a, exec(2)), Ok(Response::Value(None)));
}

#[test]
fn a_full_group_is_not_ready_but_takes_what_was_given() {
    let (mut a, mut b) = two_groups(1);
    give(&mut a, &mut b, 0);
    let mut small = Store::large(1_000);
    small.load_part(&b.first_part(), true).unwrap();
    let ready = |bytes| GroupOp::Ready { version: 3, bytes }.into();
    assert_eq!(small.refuses(&ready(900)), None);
    assert_eq!(small.refuses(&ready(u64::MAX)), Some(Response::Failed(Failure::Full)));
    assert_eq!(small.without_room(&ready(0)), Some(Response::Failed(Failure::NoRoom)));
    assert_eq!(small.without_room(&GroupOp::Take(parcel(&a, None, 1_000)).into()), None);
}

#[test]
fn only_an_empty_cluster_enters_and_only_once() {
    let (a, mut b) = two_groups(0);
    let enter = |plan| GroupOp::Enter { me: GroupId::new(3), plan };
    let mut used = Store::large(usize::MAX);
    used.apply(&put(0, ""));
    assert!(apply(&mut used, enter(a.membership().unwrap().plan().clone())).is_err());
    let other = Plan::new(GroupId::new(9), Vec::new());
    assert!(apply(&mut b, enter(other.clone())).is_err());
    assert!(apply(&mut b, GroupOp::Found(other)).is_err());
    assert_eq!(b.apply(&put(0, "it has no slots")), Outcome::Refused(UNANSWERED));
}

#[test]
fn a_restored_group_is_a_stranger_to_the_old_store() {
    let (mut a, b) = two_groups(0);
    let mut restored = Store::large(usize::MAX);
    restored.load_part(&Store::for_new_cluster(&a.first_part()).unwrap(), true).unwrap();
    assert!(restored.membership().unwrap().plan().groups.iter().all(|it| it.servers.is_empty()));
    assert!(apply(&mut restored, GroupOp::Adopt(b.membership().unwrap().plan().clone())).is_err());
}

#[test]
fn a_group_takes_sessions_from_a_busier_one() {
    let mut a = Once::new(two_groups(0).0);
    let session = SessionId { client: ClientId::new(1), since: 1_000_000 };
    let once = |op| OnceOp { session, seq: Seq::new(1), op };
    assert_eq!(a.apply(&once(put(0, ""))), Outcome::Done(Err(NoAnswer::Forgotten)));
    assert_eq!(a.apply(&once(routed(0, put(0, "")).into())), Outcome::Done(Ok(Response::Stored)));
    assert_eq!(a.writes(), 1_000_001);
}

fn slots() -> impl Strategy<Value = std::ops::Range<Slot>> {
    let slot = || one_of![0..4_u16, SLOT - 1..SLOT + 2, SLOTS - 2..SLOTS + 2, Just(Slot::MAX)];
    (slot(), slot()).prop_map(|(start, end)| start..end)
}

fn any_op() -> impl Strategy<Value = GroupOp> {
    let number = one_of![0..3_u64, Just(u64::MAX)];
    (0..8, slots(), number, 0..4_u64, any::<bool>()).prop_map(
        |(kind, slots, number, group, is_last)| {
            let route =
                Route { slots: vec![(slots.start, number)], own_since: is_last.then_some(0) };
            let (group, after) = (GroupId::new(group), (!is_last).then_some(key(1)));
            let entries = vec![(key(group), "new".into(), is_last.then_some(Duration::MAX))];
            match kind {
                0 => GroupOp::Give { slots, number, to: group },
                1 => GroupOp::Forget { slots, number },
                2 => GroupOp::Revive { slots, era: number },
                3 => GroupOp::Client { route, command: Command::Clear },
                4 => GroupOp::Client { route, command: Command::Scan { after, limit: 2 } },
                5 => GroupOp::Client { route, command: put(number, "") },
                _ => {
                    let (writes, last_version) = (number, i64::MAX);
                    GroupOp::Take(Parcel {
                        from: group,
                        slots,
                        number,
                        after,
                        entries,
                        is_last,
                        writes,
                        last_version,
                    })
                }
            }
        },
    )
}

properties! {
    #[test]
    fn runs_are_the_shortest_form_of_all_values(changes in prop::collection::vec((slots(), 0..3_u8), 0..8)) {
        let (mut runs, mut all) = (BySlot::all(0), vec![0; SLOTS.into()]);
        for (slots, value) in changes {
            runs.set(slots.clone(), value);
            (slots.start..slots.end.min(SLOTS)).for_each(|slot| all[usize::from(slot)] = value);
        }
        let found: Vec<_> = runs.runs().map(|(slots, value)| vec![*value; slots.len()]).collect();
        prop_assert!(found.iter().eq(all.chunk_by(PartialEq::eq)));
    }

    #[test]
    fn invalid_operations_cause_no_panic_and_survive_snapshots(ops in prop::collection::vec(any_op(), 0..12)) {
        let (mut a, mut b) = two_groups(3);
        give(&mut a, &mut b, 0);
        for mut store in [a, b] {
            for op in &ops {
                let mut loaded = reloaded(&mut store);
                prop_assert_eq!(apply(&mut loaded, op.clone()), apply(&mut store, op.clone()));
                prop_assert_eq!(loaded.save(), store.save());
            }
        }
    }
}

#[test]
fn a_group_keeps_a_tenth_of_its_room_for_clients() {
    let ready = |bytes| Command::from(GroupOp::Ready { version: 1, bytes });
    let mut store = Store::large(10_000);
    store.apply(&put(1, &"x".repeat(8_000 - 70)));
    assert_eq!(store.refuses(&ready(1_000)), None);
    assert_eq!(store.refuses(&ready(1_001)), Some(Response::Failed(Failure::Full)));
    store.apply(&put(2, &"x".repeat(1_500)));
    assert_eq!((store.refuses(&ready(0)), store.refuses(&put(3, "x"))), (None, None));
}
