//! What each command of the store does, and when the store refuses it.

use crate::short_forms::{
    DONE, MISSING, add, append, check, failed, get, keys, load, number, put, replace, scan, store,
    value, zeros,
};
use kvraft::rsm::{ClientId, Outcome, Seq};
use kvraft_engine::Hosted;
use kvraft_store::{
    Command, Existing, Failure, MAX_COMMAND, MAX_KEY, MAX_PAGE, MAX_STATE, MAX_VALUE, OVERHEAD,
    Response, Store, Values,
};
use labgob::{Bytes, LENGTH_LIMIT};
use proptest::collection::vec;
use proptest::prelude::*;
use std::iter;
use support::{one_of, properties};

// ---- commands ----------------------------------------------------------------------------------

#[test]
fn values_are_read_written_and_deleted() {
    let key = || "k".into();
    let mut values = Values::default();
    check(&mut values, get("k"), MISSING);
    check(&mut values, Command::Exists { key: key() }, number(0));
    check(&mut values, Command::Length { key: key() }, number(0));
    check(&mut values, Command::Delete { key: key() }, number(0));
    check(&mut values, append("k", "ab"), number(2));
    check(&mut values, append("k", b"\xff"), number(3));
    check(&mut values, get("k"), Response::Value(Some(b"ab\xff".into())));
    check(&mut values, Command::Length { key: key() }, number(3));
    check(&mut values, put("k", ""), DONE);
    check(&mut values, get("k"), value(""));
    check(&mut values, Command::Exists { key: key() }, number(1));
    check(&mut values, Command::Count, number(1));
    check(&mut values, Command::Delete { key: key() }, number(1));
    check(&mut values, get("k"), MISSING);
    check(&mut values, Command::Count, number(0));
}

#[test]
fn a_set_checks_its_condition_and_returns_the_old_value() {
    let set = |value: &str, only_if| Command::Set {
        key: "k".into(),
        value: value.into(),
        only_if,
        returns_old: false,
    };
    let (missing, present) = (Some(Existing::Missing), Some(Existing::Present));
    let mut values = Values::default();
    check(&mut values, set("1", present), MISSING);
    check(&mut values, replace("k", "2", present), MISSING);
    check(&mut values, get("k"), MISSING);
    check(&mut values, set("3", missing), DONE);
    check(&mut values, set("4", missing), MISSING);
    check(&mut values, replace("k", "5", missing), value("3"));
    check(&mut values, get("k"), value("3"));
    check(&mut values, set("6", present), DONE);
    check(&mut values, replace("k", "7", present), value("6"));
    check(&mut values, replace("k", "8", None), value("7"));
    check(&mut values, set("9", None), DONE);
    check(&mut values, get("k"), value("9"));
    check(&mut values, replace("new", "1", missing), MISSING);
    check(&mut values, get("new"), value("1"));
}

#[test]
fn numbers_are_added_to() {
    let mut values = Values::default();
    check(&mut values, add("k", 5), number(5));
    check(&mut values, add("k", -7), number(-2));
    check(&mut values, get("k"), value("-2"));
    check(&mut values, add("k", i64::MIN), failed(Failure::Overflow));
    check(&mut values, get("k"), value("-2"));
    check(&mut values, add("max", i64::MAX), number(i64::MAX));
    check(&mut values, add("max", 1), failed(Failure::Overflow));
    check(&mut values, add("max", 0), number(i64::MAX));
    for text in ["", "x", " 1", "1 ", "+1", "01", "-0", "-01", "1.0", "9223372036854775808", "\0"] {
        check(&mut values, put("k", text), DONE);
        check(&mut values, add("k", 1), failed(Failure::NotAnInteger));
        check(&mut values, get("k"), value(text));
    }
}

#[test]
fn a_scan_returns_keys_in_order() {
    let mut values = Values::default();
    check(&mut values, scan(None, 9), keys(&[], true));
    for key in ["b", "", "ab", "a"] {
        values.apply(&put(key, "1"));
    }
    check(&mut values, scan(None, 9), keys(&["", "a", "ab", "b"], true));
    check(&mut values, scan(None, 4), keys(&["", "a", "ab", "b"], true));
    check(&mut values, scan(None, 3), keys(&["", "a", "ab"], false));
    check(&mut values, scan(Some("ab"), 3), keys(&["b"], true));
    check(&mut values, scan(Some("aa"), 1), keys(&["ab"], false));
    check(&mut values, scan(Some("b"), 3), keys(&[], true));
    check(&mut values, scan(None, 0), keys(&[], false));
}

#[test]
fn a_page_of_keys_has_a_largest_size() {
    let mut values = Values::default();
    let long_key = |number: u32| format!("{number:02}{}", "k".repeat(MAX_KEY - 2));
    for number in 0..40 {
        check(&mut values, put(&long_key(number), "1"), DONE);
    }
    let (mut after, mut found) = (None, Vec::new());
    for page in 1.. {
        let Response::Keys { keys, is_last } = values.apply(&scan(after.as_deref(), u32::MAX))
        else {
            panic!("a scan returns keys");
        };
        assert!(keys.iter().map(|key| key.len()).sum::<usize>() <= MAX_PAGE);
        assert!(!keys.is_empty());
        after = keys.last().map(|key| String::from_utf8(key.to_vec()).unwrap());
        found.extend(keys);
        if is_last {
            assert_eq!(page, 3, "a page has 15 such keys");
            break;
        }
    }
    assert_eq!(found, (0..40).map(|number| long_key(number).as_str().into()).collect::<Vec<_>>());
}

#[test]
fn the_commands_of_an_all_are_done_in_order_and_fail_alone() {
    let all =
        Command::All(vec![put("a", "1"), add("a", 1), append("a", "x"), add("a", 1), get("a")]);
    let failure = failed(Failure::NotAnInteger);
    let responses = vec![DONE, number(2), number(2), failure, value("2x")];
    let nested = Command::All(vec![put("b", "1"), Command::All(vec![put("b", "2")]), get("b")]);
    let refused = vec![DONE, failed(Failure::Nested), value("1")];
    let mut values = Values::default();
    check(&mut values, all, Response::All(responses));
    check(&mut values, nested, Response::All(refused));
    check(&mut values, Command::All(Vec::new()), Response::All(Vec::new()));
}

// ---- limits ------------------------------------------------------------------------------------

#[test]
fn long_keys_and_values_are_refused() {
    let mut values = Values::default();
    let (longest, too_long) = ("k".repeat(MAX_KEY), "k".repeat(MAX_KEY + 1));
    for write in [put(&too_long, ""), append(&too_long, ""), add(&too_long, 1)] {
        check(&mut values, write, failed(Failure::TooLarge));
    }
    let length = number(i64::try_from(MAX_VALUE).unwrap());
    check(&mut values, get(&too_long), MISSING);
    check(&mut values, put(&longest, zeros(MAX_VALUE)), DONE);
    check(&mut values, put(&longest, zeros(MAX_VALUE + 1)), failed(Failure::TooLarge));
    check(&mut values, append(&longest, "x"), failed(Failure::TooLarge));
    check(&mut values, append(&longest, ""), length.clone());
    check(&mut values, replace("k", zeros(MAX_VALUE + 1), None), failed(Failure::TooLarge));
    check(&mut values, append("k", zeros(MAX_VALUE)), length.clone());
    check(&mut values, append("k", "x"), failed(Failure::TooLarge));
    check(&mut values, Command::Length { key: "k".into() }, length);
}

/// If the store took more, no server could load its snapshot.
#[test]
fn the_snapshot_of_a_full_store_can_be_loaded() {
    let mut store = Store::default();
    let piece = zeros(MAX_VALUE / 2);
    let refused = (0..1000).find(|number| {
        let append = append(&(number / 2).to_string(), piece.clone());
        let failure = Outcome::Done(failed(Failure::Full));
        store.apply(&append) == failure
    });
    assert_eq!(refused, Some(11), "11 pieces of 4 MiB fit into 48 MiB");
    let refused = (0..).find_map(|key| match store.apply(&put(&format!("small{key}"), "")) {
        Outcome::Done(Response::Stored) => None,
        outcome => Some(outcome),
    });
    assert_eq!(refused, Some(Outcome::Done(failed(Failure::Full))));
    let state = store.save();
    assert!(state.len() < MAX_STATE);
    let mut restored = Store::default();
    assert_eq!(restored.load(&state), Ok(()));
    assert!(restored == store);

    assert_eq!(restored.apply(&put("0", "")), Outcome::Done(DONE), "this makes room");
    assert_eq!(restored.apply(&put("new", "")), Outcome::Done(DONE));
}

#[test]
fn a_state_above_the_limits_is_not_loaded() {
    let mut store = store([put("k", "v")]);
    let before = store.clone();
    // A map is encoded like a list of its entries.
    let (values, sessions) = (vec![("k", zeros(MAX_VALUE + 1))], Vec::<u8>::new());
    store.load(&labgob::encode(&(values, sessions))).expect_err("the value is too long");
    assert_eq!(store, before);
}

#[test]
fn the_size_of_an_all_and_of_its_responses_is_limited() {
    let mut values = Values::default();
    let half = MAX_COMMAND / 2 - OVERHEAD - 1;
    let halves = vec![append("a", zeros(half)), append("a", "")];
    assert_eq!(halves.iter().map(Command::size).sum::<usize>(), half + 2 * (OVERHEAD + 1));
    let too_large = Command::All([&halves[..], &halves, &[Command::Count]].concat());
    check(&mut values, too_large, failed(Failure::TooLarge));
    check(&mut values, Command::Count, number(0));
    let length = number(i64::try_from(half).unwrap());
    check(&mut values, Command::All(halves), Response::All(vec![length.clone(), length]));

    let reads = Command::All(vec![get("a"), get("a"), get("a"), Command::Count]);
    let Response::All(responses) = values.apply(&reads) else { panic!("an All was refused") };
    assert!(matches!(responses[..2], [Response::Value(Some(_)), Response::Value(Some(_))]));
    assert_eq!(responses[2..], [failed(Failure::TooLarge), number(1)]);
}

/// The sessions remember the response to each client's latest write. Together with a full store
/// they must fit into a snapshot.
#[test]
fn remembered_responses_leave_room_for_a_full_store() {
    let mut store = store([put("k", zeros(1 << 20))]);
    let mut refused = 0;
    for client in 0..30 {
        let command = replace("k", zeros(1 << 20), None);
        let response = store.apply(&command).reply().clone();
        refused += usize::from(response == failed(Failure::TooLarge));
        let sessions = store.sessions(&command).expect("a write has a session");
        sessions.remember(ClientId::new(client), Seq::new(1), response);
    }
    assert_eq!(refused, 30 - 11);
    let sessions = store.save().len() - (1 << 20);
    assert!(sessions + MAX_STATE < LENGTH_LIMIT, "{sessions}");
    let write = Command::All(vec![put("k", "new"), get("k")]);
    let responses = Response::All(vec![DONE, value("new")]);
    assert_eq!(store.apply(&write), Outcome::Done(responses), "short responses are remembered");
}

// ---- random commands ---------------------------------------------------------------------------

pub fn key() -> BoxedStrategy<Bytes> {
    vec(one_of![3 => b'a'..=b'b', 1 => any::<u8>()], 0..3).prop_map(Bytes::from).boxed()
}

fn single_command() -> impl Strategy<Value = Command> {
    let value = || one_of![any::<i8>().prop_map(|it| it.to_string().as_str().into()), key()];
    let only_if = one_of![Just(None), Just(Some(Existing::Missing)), Just(Some(Existing::Present))];
    one_of![
        key().prop_map(|key| Command::Get { key }),
        (key(), value()).prop_map(|(key, value)| Command::Put { key, value }),
        (key(), value()).prop_map(|(key, value)| Command::Append { key, value }),
        (key(), value(), only_if, any::<bool>()).prop_map(|(key, value, only_if, returns_old)| {
            Command::Set { key, value, only_if, returns_old }
        }),
        key().prop_map(|key| Command::Delete { key }),
        (key(), one_of![-9..9_i64, any::<i64>()])
            .prop_map(|(key, amount)| Command::Add { key, amount }),
        key().prop_map(|key| Command::Exists { key }),
        key().prop_map(|key| Command::Length { key }),
        Just(Command::Count),
        (prop::option::of(key()), one_of![0..4_u32, any::<u32>()])
            .prop_map(|(after, limit)| Command::Scan { after, limit }),
    ]
}

pub fn command() -> impl Strategy<Value = Command> {
    single_command().prop_recursive(2, 8, 4, |inner| vec(inner, 0..4).prop_map(Command::All))
}

properties! {
    /// The restored store has counted its size anew, so this also checks the running count.
    #[test]
    fn only_successful_writes_change_the_store_and_snapshots_restore_it(
        commands in vec(command(), 0..40),
    ) {
        let mut store = Store::default();
        for (seq, command) in (1..).zip(&commands) {
            let before = store.clone();
            let response = store.apply(command).reply().clone();
            if command.is_read() || matches!(response, Response::Failed(_)) {
                prop_assert_eq!(&store, &before);
            }
            let sessions = store.sessions(command).expect("every command has a session");
            sessions.remember(ClientId::new(seq % 3), Seq::new(seq), response);
        }
        let mut restored = Store::default();
        prop_assert_eq!(restored.load(&store.save()), Ok(()));
        prop_assert_eq!(restored, store);
    }
    /// The parts contain the state at the call of `first_part`, whatever happens until the last.
    #[test]
    fn parts_contain_the_state_at_one_moment(
        before in vec(command(), 0..20),
        after in vec((command(), prop::option::of(1..8_usize)), 0..40),
    ) {
        let mut store = store(before);
        let expected = store.clone();
        let mut parts = vec![store.first_part()];
        for (command, part) in &after {
            store.apply(command);
            parts.extend(part.and_then(|min_bytes| store.next_part(min_bytes)));
        }
        parts.extend(iter::from_fn(|| store.next_part(4)));
        prop_assert_eq!(load(&parts), expected);
    }
}

#[test]
fn replaced_values_are_freed_a_few_at_a_time() {
    // A short value has no allocation of its own.
    let mut store = store((0..1_000).map(|key| put(&key.to_string(), &*"value".repeat(5))));
    let part = Store::default().first_part();
    let freed = |f: &mut dyn FnMut()| -allocation_counter::measure(f).count_current;
    let at_once = freed(&mut || store.load_part(&part, true).unwrap());
    assert!(at_once < 10, "{at_once} allocations were freed in one step");
    let later = freed(&mut || {
        for _ in 0..500 {
            store.apply(&put("x", "value"));
        }
    });
    assert!(later > 990, "only {later} allocations were freed for 1000 values");
}

#[test]
fn a_large_store_keeps_its_limits_when_it_loads() {
    let mut large = Store::large(1_000);
    let commands = (0..7).map(|key| put(&key.to_string(), zeros(MAX_VALUE)));
    assert!(commands.map(|it| large.apply(&it)).all(|it| it == Outcome::Done(DONE)));
    let mut loaded = Store::large(1_000);
    loaded.load(&large.save()).unwrap();
    assert_eq!(loaded.max_data(), Some(1_000));
    assert_eq!(loaded.apply(&put("more", zeros(MAX_VALUE))), Outcome::Done(DONE));
    assert!(Store::default().load(&large.save()).is_err());
}
