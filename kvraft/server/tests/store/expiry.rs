//! Keys that expire, and the other commands that the first release didn't have.

use crate::short_forms::{
    DONE, MISSING, add, append, at, check, expire, expires, failed, get, keys, left, load, ms,
    number, parts, put, replace, replace_for, scan, set, set_for, store, tick, value, when,
};
use kvraft::rsm::{ClusterClock, Outcome, Stamp};
use kvraft_engine::Hosted;
use kvraft_store::{
    Command, Existing, Expires, Failure, MAX_COMMAND, MAX_VALUE, OVERHEAD, OldDeadline, Response,
    Store, Values,
};
use labgob::Bytes;
use raft::Term;
use std::iter;
use std::time::Duration;

const NEVER: Response = number(-1);

// ---- time --------------------------------------------------------------------------------------

/// The key `k` has expired, but isn't freed yet: each write frees two keys, in their order.
fn with_expired_key() -> Values {
    let mut values = Values::default();
    for key in ["0", "1", "2", "3", "k"] {
        check(&mut values, set(1_000, key, "12", 50), DONE);
    }
    check(&mut values, put("a", "1"), DONE);
    check(&mut values, get("k"), value("12"));
    check(&mut values, Command::Count, number(6));
    check(&mut values, expire(1_050, "a", 1_000), number(1));
    values
}

#[test]
fn an_expired_key_is_gone_for_every_command() {
    let key = || "k".into();
    let (only_if, returns_old) = (Some(Existing::Present), false);
    let set = Command::Set { key: key(), value: "".into(), only_if, returns_old };
    for (command, response) in [
        (get("k"), MISSING),
        (Command::Exists { key: key() }, number(0)),
        (Command::Length { key: key() }, number(0)),
        (Command::Count, number(1)),
        (scan(None, 9), keys(&["a"], true)),
        (scan(None, 1), keys(&["a"], true)),
        (scan(Some("a"), 9), keys(&[], true)),
        (left(1_050, "k"), number(-2)),
        (Command::Delete { key: key() }, number(0)),
        (append("k", "3"), number(1)),
        (add("k", 3), number(3)),
        (Command::AddFloat { key: key(), amount: "0.5".into() }, value("0.5")),
        (Command::Write { key: key(), offset: 1, value: "3".into() }, number(2)),
        (Command::Write { key: key(), offset: 1, value: "".into() }, number(0)),
        (expire(1_050, "k", 10), number(0)),
        (set, MISSING),
        (when(&[("k", None)], vec![]), Response::All(vec![])),
        (when(&[("k", Some("12"))], vec![]), MISSING),
    ] {
        let mut values = with_expired_key();
        assert_eq!(values.keys().collect::<Vec<_>>(), [&Bytes::from("a")]);
        check(&mut values, command, response);
        if values.get(b"k").is_some() {
            check(&mut values, left(1_050, "k"), NEVER);
        }
    }
}

#[test]
fn time_passes_only_with_writes() {
    let mut values = Values::default();
    check(&mut values, set(5_000, "k", "1", 100), DONE);
    check(&mut values, left(5_000, "k"), number(100));
    check(&mut values, left(5_099, "k"), number(1));
    check(&mut values, left(9_000, "k"), number(0));
    check(&mut values, get("k"), value("1"));
    check(&mut values, tick(5_099), DONE);
    check(&mut values, get("k"), value("1"));
    check(&mut values, tick(5_100), DONE);
    check(&mut values, get("k"), MISSING);
    check(&mut values, left(0, "k"), number(-2));
    check(&mut values, set(5_100, "k", "1", 100), DONE);
    check(&mut values, left(5_000, "k"), number(100)); // A late stamp doesn't turn the clock back.
}

#[test]
fn times_between_milliseconds_are_rounded_as_in_redis() {
    let mut values = Values::default();
    let stamp = |micros| Stamp::new(Term::new(1), Duration::from_micros(micros));
    let time_left = |micros| Command::TimeLeft { key: "k".into(), stamp: stamp(micros) };
    let mut command = set(0, "k", "1", 100);
    command.stamp(stamp(300));
    check(&mut values, command, DONE);
    check(&mut values, time_left(300), number(100));
    check(&mut values, time_left(99_900), number(1));
    check(&mut values, Command::Tick(stamp(100_300)), DONE);
    check(&mut values, get("k"), value("1"));
    check(&mut values, Command::Tick(stamp(101_000)), DONE);
    check(&mut values, get("k"), MISSING);
}

#[test]
fn writes_keep_or_remove_a_deadline() {
    let key = || "k".into();
    let put_if = |only_if| replace("k", "5", Some(only_if));
    for (command, remains) in [
        (put("k", "2"), false),
        (put_if(Existing::Present), false),
        (put_if(Existing::Missing), true),
        (append("k", "2"), true),
        (add("k", 2), true),
        (Command::AddFloat { key: key(), amount: "2".into() }, true),
        (Command::Write { key: key(), offset: 3, value: "2".into() }, true),
        (set_for(0, "k", "2", Expires::Keep), true),
        (set_for(0, "k", "2", Expires::Never), false),
        (put("k", vec![0; MAX_VALUE + 1]), true), // refused
    ] {
        let mut values = Values::default();
        check(&mut values, set(0, "k", "1", 100), DONE);
        values.apply(&command);
        let response = if remains { number(100) } else { NEVER };
        assert_eq!(values.apply(&left(0, "k")), response, "{command:?}");
    }
}

#[test]
fn a_set_for_no_time_deletes_the_key() {
    let mut values = Values::default();
    let replace = |only_if| replace_for(7, "k", "2", Expires::In(Duration::ZERO), only_if);
    check(&mut values, put("k", "1"), DONE);
    check(&mut values, replace(Existing::Missing), value("1"));
    check(&mut values, get("k"), value("1"));
    check(&mut values, replace(Existing::Present), value("1"));
    check(&mut values, get("k"), MISSING);
    check(&mut values, set(8, "k", "1", 0), DONE);
    assert_eq!(values, Values::default());
}

#[test]
fn deadlines_are_changed_under_conditions() {
    use OldDeadline::{Later, Missing, MissingOrLater, Present, Sooner};
    let conditions =
        [None, Some(Missing), Some(Present), Some(Sooner), Some(Later), Some(MissingOrLater)];
    // The new time, the old one, and under which of these conditions the deadline is changed.
    for (new, old, expected) in [
        (Expires::In(ms(10)), None, [1, 1, 0, 0, 0, 1]),
        (Expires::In(ms(10)), Some(5), [1, 0, 1, 1, 0, 0]),
        (Expires::In(ms(10)), Some(10), [1, 0, 1, 0, 0, 0]),
        (Expires::In(ms(10)), Some(15), [1, 0, 1, 0, 1, 1]),
        (Expires::In(ms(0)), None, [1, 1, 0, 0, 0, 1]),
        (Expires::In(ms(0)), Some(5), [1, 0, 1, 0, 1, 1]),
        (Expires::Later(ms(10)), None, [0; 6]),
        (Expires::Later(ms(10)), Some(5), [1, 0, 1, 1, 0, 0]),
        (Expires::Never, None, [0; 6]),
        (Expires::Never, Some(5), [1, 0, 1, 1, 0, 0]),
        (Expires::Keep, Some(5), [0; 6]),
    ] {
        for (only_if, expected) in conditions.into_iter().zip(expected) {
            let mut values = Values::default();
            check(&mut values, expires(0, "k", new, only_if), number(0));
            check(&mut values, put("k", "1"), DONE);
            if let Some(old) = old {
                check(&mut values, expire(0, "k", old), number(1));
            }
            let result = values.apply(&expires(0, "k", new, only_if));
            assert_eq!(result, number(expected), "{new:?} instead of {old:?} if {only_if:?}");
            let after = match (new, old) {
                (Expires::In(Duration::ZERO), _) if expected == 1 => -2,
                (Expires::In(_), _) if expected == 1 => 10,
                (Expires::Later(_), _) if expected == 1 => 15,
                (Expires::Never, _) if expected == 1 => -1,
                (_, old) => old.map_or(-1, |old| i64::try_from(old).unwrap()),
            };
            check(&mut values, left(0, "k"), number(after));
        }
    }
}

#[test]
fn the_longest_times_are_no_problem() {
    let mut values = Values::default();
    let longest = Expires::In(Duration::MAX);
    check(&mut values, set_for(7, "k", "1", longest), DONE);
    check(&mut values, expires(7, "k", Expires::Later(Duration::MAX), None), number(0));
    check(&mut values, left(7, "k"), number(i64::MAX));
    check(&mut values, tick(u64::MAX / 2), DONE);
    check(&mut values, get("k"), value("1"));
}

/// Counts freed allocations, because a slow machine must not fail the test. Each value has one.
#[test]
fn keys_that_expire_together_are_freed_a_few_at_a_time() {
    const KEYS: u32 = 20_000;
    let mut values = Values::default();
    for key in 0..KEYS {
        // A short value has no allocation of its own.
        values.apply(&set(0, &format!("{key:05}"), &"value".repeat(5), 100));
    }
    check(&mut values, put("last", "value"), DONE);
    let size = values.size();
    let mut freed = |command: Command, response| {
        -allocation_counter::measure(|| check(&mut values, command, response)).count_current
    };
    for (command, response) in [
        (expire(100, "last", 100), number(1)),
        (Command::Count, number(1)),
        (scan(None, 9), keys(&["last"], true)),
    ] {
        let at_once = freed(command, response);
        assert!(at_once < 10, "{at_once} allocations were freed in one step");
    }
    let by_tick = freed(tick(100), DONE);
    assert!((1_000..2_000).contains(&by_tick), "{by_tick} allocations were freed in one step");
    assert!(values.size() < size * 96 / 100, "{} of {size}", values.size());
    let ticks = iter::repeat_with(|| values.apply(&tick(100))).take(20).count();
    assert_eq!((ticks, values.size()), (20, "last".len() + "value".len() + OVERHEAD));
}

// ---- the leader's part -------------------------------------------------------------------------

#[test]
fn the_leader_tells_the_time_when_a_key_expires_and_at_least_each_second() {
    let wait = |store: &Store, time| store.time_left(at(time)).map(|wait| wait.as_millis());
    assert_eq!(wait(&store([put("k", "1"), tick(5)]), 10), None);
    let store = |time| store([set(0, "a", "1", 1_500), set(0, "b", "1", 1_700), tick(time)]);
    assert_eq!(wait(&store(0), 0), Some(1_000));
    assert_eq!(wait(&store(0), 300), Some(700));
    assert_eq!(wait(&store(0), 2_000), Some(0));
    assert_eq!(wait(&store(600), 600), Some(900));
    assert_eq!(wait(&store(1_499), 1_499), Some(1));
    assert_eq!(wait(&store(1_500), 1_500), Some(200));
    assert_eq!(wait(&store(1_700), 1_700), None);
}

#[test]
fn a_read_that_would_see_an_expired_key_is_recognised() {
    let mut store = store([set(0, "a", "1", 10), set(0, "b", "1", 20), put("c", "1")]);
    let all = |key| Command::All(vec![get("c"), get(key)]);
    for (command, expected) in [
        (get("a"), [false, true, true]),
        (get("b"), [false, false, true]),
        (get("c"), [false, false, false]),
        (get("d"), [false, false, false]),
        (left(0, "a"), [false, true, true]),
        (all("b"), [false, false, true]),
        (all("c"), [false, false, false]),
        (Command::Count, [false, true, true]),
        (scan(None, 1), [false, true, true]),
        (when(&[("b", None)], vec![]), [false, false, true]),
        (when(&[], vec![get("b")]), [false, false, true]),
        (Command::All(vec![when(&[("b", None)], vec![])]), [false, false, true]),
    ] {
        let times = [9, 10, 20];
        let seen = times.map(|time| store.sees_expired(&command, at(time)));
        assert_eq!(seen, expected, "{command:?}");
    }
    store.apply(&tick(10));
    assert!(!store.sees_expired(&get("a"), at(19)) && !store.sees_expired(&Command::Count, at(19)));
    assert!(store.sees_expired(&Command::Count, at(20)));
}

#[test]
fn all_inner_commands_are_stamped() {
    let inner = || vec![tick(0), set(0, "k", "", 1), expire(0, "k", 1), left(0, "k"), get("k")];
    let mut all = Command::All([inner(), vec![when(&[], inner())]].concat());
    all.stamp(at(5));
    let at_5 = || vec![tick(5), set(5, "k", "", 1), expire(5, "k", 1), left(5, "k"), get("k")];
    let mut when_at_5 = when(&[], at_5());
    when_at_5.stamp(at(5));
    assert_eq!(all, Command::All([at_5(), vec![when_at_5]].concat()));
}

// ---- other commands ----------------------------------------------------------------------------

#[test]
fn commands_are_done_when_keys_have_the_expected_values() {
    let then = || vec![put("a", "2"), Command::Delete { key: "b".into() }];
    let done = Response::All(vec![DONE, number(1)]);
    let in_if_2 = |inner| when(&[("a", Some("2"))], vec![inner, get("a")]);
    let inner = |first| Response::All(vec![first, value("2")]);
    let nested = || vec![in_if_2(Command::Count), when(&[("b", Some(""))], vec![]), get("a")];
    let nested_done = || Response::All(vec![inner(number(1)), MISSING, value("2")]);
    let refused = || inner(inner(failed(Failure::Nested)));
    let long = vec![0; MAX_COMMAND / 2];
    let too_large = Command::When {
        versions: Vec::new(),
        expected: vec![("a".into(), Some(long.clone().into()))],
        then: vec![append("a", long)],
        stamp: at(0),
    };
    let mut values = Values::default();
    check(&mut values, put("a", "1"), DONE);
    check(&mut values, put("b", ""), DONE);
    check(&mut values, when(&[("a", Some("1")), ("b", None)], then()), MISSING);
    check(&mut values, when(&[("a", Some("2"))], then()), MISSING);
    check(&mut values, get("a"), value("1"));
    check(&mut values, when(&[("a", Some("1")), ("b", Some("")), ("c", None)], then()), done);
    check(&mut values, get("a"), value("2"));
    check(&mut values, get("b"), MISSING);
    check(&mut values, when(&[], nested()), nested_done());
    check(&mut values, Command::All(nested()), nested_done());
    check(&mut values, in_if_2(Command::All(vec![])), inner(failed(Failure::Nested)));
    check(&mut values, in_if_2(in_if_2(Command::All(vec![]))), refused());
    check(&mut values, in_if_2(in_if_2(in_if_2(Command::Count))), refused());
    check(&mut values, too_large, failed(Failure::TooLarge));
}

#[test]
fn numbers_with_fractions_are_added_to() {
    let mut values = Values::default();
    let add_float = |amount: &str| Command::AddFloat { key: "k".into(), amount: amount.into() };
    for (old, amount, sum) in [
        ("10.50", "0.1", "10.6"),
        ("10.6", "-5", "5.6"),
        ("5.0e3", "2.0e2", "5200"),
        ("0.1", "0.2", "0.3"),
        ("3", "1.500", "4.5"),
        ("-1", "1", "0"),
        ("-0.5", "0.5", "0"),
        ("-0.0", "-0.0", "0"),
        ("100", "0", "100"),
        ("9007199254740991", "1", "9007199254740992"),
        ("1e20", "1", "100000000000000000000"),
        ("0", "1e-300", "0"),
        ("0", "0.00000000000000001", "0.00000000000000001"),
    ] {
        check(&mut values, put("k", old), DONE);
        check(&mut values, add_float(amount), value(sum));
        check(&mut values, get("k"), value(sum));
    }
    for text in ["", " 1", "1 ", "x", "nan", "inf", "-infinity", "1e999", "1,5", "0x10", "1.5.2"] {
        let refused = || failed(Failure::NotAnInteger);
        check(&mut values, put("k", text), DONE);
        check(&mut values, add_float("1"), refused());
        check(&mut values, get("k"), value(text));
        check(&mut values, put("k", "1"), DONE);
        check(&mut values, add_float(text), refused());
    }
    check(&mut values, put("k", "1.7e308"), DONE);
    check(&mut values, add_float("1.7e308"), failed(Failure::Overflow));
    check(&mut values, Command::Delete { key: "k".into() }, number(1));
    check(&mut values, add_float("0.5"), value("0.5"));
}

#[test]
fn parts_of_values_are_replaced() {
    let write =
        |offset, value: &str| Command::Write { key: "k".into(), offset, value: value.into() };
    let mut values = Values::default();
    check(&mut values, write(5, ""), number(0));
    check(&mut values, Command::Count, number(0));
    check(&mut values, write(u32::MAX, "x"), failed(Failure::TooLarge));
    check(&mut values, write(2, "ab"), number(4));
    check(&mut values, get("k"), value("\0\0ab"));
    check(&mut values, write(0, "xyz"), number(4));
    check(&mut values, write(3, "123"), number(6));
    check(&mut values, get("k"), value("xyz123"));
    check(&mut values, write(6, "4"), number(7));
    check(&mut values, write(9, "5"), number(10));
    check(&mut values, get("k"), value("xyz1234\0\x005"));
    check(&mut values, write(9_999_999, ""), number(10));
    check(&mut values, write(u32::MAX, "x"), failed(Failure::TooLarge));
    check(&mut values, Command::Length { key: "k".into() }, number(10));
}

#[test]
fn all_keys_are_deleted_at_once() {
    let mut values = Values::default();
    check(&mut values, set(9, "a", "1", 5), DONE);
    check(&mut values, put("b", "1"), DONE);
    let clear = Command::All(vec![Command::Clear, set(10, "c", "1", 5), Command::Count]);
    check(&mut values, clear, Response::All(vec![DONE, DONE, number(1)]));
    check(&mut values, left(10, "c"), number(5));
    check(&mut values, tick(14), DONE);
    check(&mut values, get("c"), value("1"));
    check(&mut values, Command::Clear, DONE);
    check(&mut values, get("c"), MISSING);
    assert_eq!((values.size(), &values), (0, &Values::default()));
}

// ---- saved states ------------------------------------------------------------------------------

#[test]
fn the_encoding_of_commands() {
    let (key, value) = (|| "k".into(), || "v".into());
    let replace = replace_for(2_000, "k", "v", Expires::Keep, Existing::Present);
    let sooner = Some(OldDeadline::Sooner);
    // A stamp is a term, seconds and nanoseconds.
    for (command, bytes) in [
        (tick(2_000), &[11, 1, 2, 0][..]),
        (replace, &[12, 1, b'k', 1, b'v', 1, 1, 1, 1, 1, 2, 0]),
        (
            expires(2_000, "k", Expires::In(ms(3_000)), sooner),
            &[13, 1, b'k', 0, 3, 0, 1, 2, 1, 2, 0],
        ),
        (expires(2_000, "k", Expires::Never, None), &[13, 1, b'k', 2, 0, 1, 2, 0]),
        (expires(2_000, "k", Expires::Later(ms(0)), None), &[13, 1, b'k', 3, 0, 0, 0, 1, 2, 0]),
        (left(2_000, "k"), &[14, 1, b'k', 1, 2, 0]),
        (when(&[("k", None)], vec![get("k")]), &[15, 1, 1, b'k', 0, 0, 1, 0, 1, b'k', 1, 0, 0]),
        (Command::AddFloat { key: key(), amount: value() }, &[16, 1, b'k', 1, b'v']),
        (Command::Write { key: key(), offset: 7, value: value() }, &[17, 1, b'k', 7, 1, b'v']),
        (Command::Clear, &[18]),
        (Command::Watch { key: key() }, &[19, 1, b'k']),
    ] {
        assert_eq!(labgob::encode(&command), bytes, "{command:?}");
        assert_eq!(labgob::decode(bytes), Ok(command));
    }
}

/// A program of the first release can load such a state.
#[test]
fn a_state_without_deadlines_has_the_encoding_of_the_first_release() {
    let mut store = store([
        set(5, "a", "1", 5),
        put("b", "2"),
        when(&[], vec![put("c", "3")]),
        tick(20),
        replace_for(30, "b", "2", Expires::In(ms(1)), Existing::Missing),
    ]);
    assert_eq!(store.save(), [2, 1, b'b', 1, b'2', 1, b'c', 1, b'3', 0]);
    let expected = [&[0][..], &[1, 1, b'b', 1, b'2'], &[1, 1, b'c', 1, b'3']];
    assert_eq!(parts(&mut store), expected);
}

#[test]
fn deadlines_follow_after_the_values() {
    let mut store = store([set(2, "a", "1", 7), put("b", "2")]);
    // The clock (two seconds and nanoseconds, and a term between them), no watched or cleared keys, and two deadlines.
    let clock = labgob::encode(&(ms(2), Term::new(1), Duration::ZERO, [0_u8; 5]));
    let whole = [&[2, 1, b'a', 1, b'1', 1, b'b', 1, b'2', 0], &clock[..], &[2, 1, 9, 0]].concat();
    assert_eq!(store.save(), whole);
    labgob::decode::<Store>(&whole).expect_err("the first release refuses this state");
    let expected = [
        [&[0], &clock[..]].concat(),
        vec![1, 1, b'a', 1, b'1', 1, 1, 9],
        vec![1, 1, b'b', 1, b'2'],
    ];
    assert_eq!(parts(&mut store), expected);

    let mut loaded = Store::default();
    assert_eq!(loaded.load(&whole), Ok(()));
    assert_eq!(loaded, store);
    assert_eq!(load(&expected), store);
    for invalid in [[&whole[..], &[0]].concat(), [&whole[..whole.len() - 3], &[1, 0]].concat()] {
        loaded.load(&invalid).expect_err("invalid");
        assert_eq!(loaded, store);
    }
    loaded.load_part(&[1, 1, b'a', 1, b'1', 0], false).expect_err("no deadline for a key");
}

#[test]
fn a_new_cluster_continues_with_the_same_time() {
    let late = |time| Stamp::new(Term::new(9), ms(time));
    let mut old = store([]);
    let mut command = set(0, "k", "1", 100);
    command.stamp(late(5_000));
    old.apply(&command);
    let mut parts = parts(&mut old);
    parts[0] = Store::for_new_cluster(&parts[0]).unwrap();
    let mut new = load(&parts);
    assert_eq!(new.apply(&left(30, "k")), Outcome::Done(number(70)));
    new.apply(&tick(100));
    assert_eq!(new.apply(&get("k")), Outcome::Done(MISSING));

    let without = Store::default().first_part();
    assert_eq!(Store::for_new_cluster(&without), Ok(without));
    Store::for_new_cluster(&[1]).expect_err("too short");
    Store::for_new_cluster(&[0, 1]).expect_err("not a clock");
    let mut clock = ClusterClock::default();
    clock.advance(at(3));
    assert_eq!(clock.for_new_cluster().now(), ms(3));
}
