//! Tests the search: its limit, long histories, and models other than the key/value store.

use crate::rng::Rng;
use crate::simulate::{Shape, history};
use crate::{LIMIT, append, get, put, violation};
use linearizability::RegisterOp::{CompareAndSet, Read, Write};
use linearizability::RegisterRet::{Set, Value, Written};
use linearizability::{
    CasRegister, Kv, KvOp, KvOperation, Model, Operation, Reason, RegisterOp, RegisterOperation,
    Undecided, Verdict, check, check_kv,
};
use std::assert_matches;

/// Returns overlapping appends of different lengths, and a get that shows more than all of them. The
/// search has to try each subset.
fn hard(appends: u64, key: &str) -> Vec<KvOperation> {
    let append = |n: u64| KvOp::append(key, "a".repeat(n as usize));
    let mut history: Vec<KvOperation> =
        (1..=appends).map(|n| Operation::completed(n, append(n), 1, 10, String::new())).collect();
    let answer = "a".repeat((appends * (appends + 1) / 2 + 1) as usize);
    history.push(Operation::completed(99, KvOp::get(key), 2, 11, answer));
    history
}

#[test]
fn a_search_stops_at_its_limit() {
    let report = check_kv(&hard(12, "k"), 1_000);
    let Verdict::Undecided(undecided) = &report.verdict else { panic!("{report:?}") };
    let expected = Undecided { part: "k".to_string(), limit: 1_000, ordered: 12, operations: 13 };
    assert_eq!(undecided, &expected);
    assert_eq!((report.searched, report.positions), (1, 1_000));
    assert_eq!(
        undecided.to_string(),
        "undecided: the search reached its limit of 1000 positions in the operations on \"k\"; the longest valid \
         order has 12 of 13 operations"
    );
    let report = check_kv(&hard(5, "k"), LIMIT);
    assert_eq!((violation(&report).reason, violation(&report).operation), (Reason::NoOrder, 5));
    for limit in 0..3 {
        let report = check(&Kv, &[put(1, 1, 2, "a"), get(1, 3, 4, "a")], limit);
        let (is_decided, positions) = (report.verdict == Verdict::Linearizable, report.positions);
        assert_eq!((is_decided, positions), (false, limit));
    }
    assert_eq!(check(&Kv, &[put(1, 1, 2, "a")], 2).verdict, Verdict::Linearizable);
}

#[test]
fn a_violation_is_reported_even_if_another_key_is_undecided() {
    let undecided = |report: &Verdict| match report {
        Verdict::Undecided(undecided) => undecided.part.clone(),
        other => panic!("{other:?}"),
    };
    let history = [hard(12, "b"), hard(12, "a"), vec![get(1, 1, 2, "")]].concat();
    let report = check_kv(&history, 1_000);
    assert_eq!(undecided(&report.verdict), "a", "the first key by name");
    assert_eq!((report.decoded, report.searched, report.positions), (1, 2, 2_000));
    let history = [history, vec![get(1, 3, 4, "x")]].concat();
    assert_eq!(violation(&check_kv(&history, 1_000)).reason, Reason::NeverWritten);
}

#[test]
fn a_hard_key_does_not_delay_a_violation_in_another() {
    let mut history = hard(30, "a");
    history.extend(
        [0, 2].map(|at| Operation::completed(1, KvOp::put("b", ""), at, at + 1, String::new())),
    );
    history.push(Operation::completed(1, KvOp::get("b"), 4, 5, "c".to_string()));
    let report = check_kv(&history, LIMIT);
    assert_eq!((violation(&report).part.as_str(), report.searched), ("b", 2));
    assert!(report.positions < 2_000, "{}", report.positions);
}

#[test]
fn keys_are_decoded_first_then_searched_in_order() {
    let on = |key: &str, mut it: KvOperation| {
        it.op = match it.op {
            KvOp::Get { .. } => KvOp::get(key),
            KvOp::Put { value, .. } => KvOp::put(key, value),
            KvOp::Append { value, .. } => KvOp::append(key, value),
        };
        it
    };
    let mut history = vec![
        on("y", put(1, 1, 2, "")),
        on("z", get(2, 2, 3, "lost")),
        on("x", put(1, 3, 4, "a")),
        on("y", get(1, 5, 6, "")),
        on("x", get(1, 7, 8, "a")),
    ];
    let report = check_kv(&history, LIMIT);
    assert_eq!((violation(&report).part.as_str(), violation(&report).operation), ("z", 1));
    assert_eq!((report.decoded, report.searched), (2, 0));
    history[1] = on("z", get(2, 2, 3, ""));
    history.push(on("y", get(2, 7, 8, "b")));
    let report = check_kv(&history, LIMIT);
    assert_eq!((violation(&report).part.as_str(), violation(&report).operation), ("y", 5));
    assert_eq!((report.decoded, report.searched), (2, 1));
}

#[test]
fn empty_values_and_prefixes_are_searched() {
    let is_searched = |first: &str, second: &str| {
        let history = [put(1, 1, 2, first), append(1, 3, 4, second)];
        check_kv(&history, LIMIT).searched == 1
    };
    for (first, second) in [("", "a"), ("a", ""), ("a", "a"), ("a", "ab"), ("ab", "a"), ("é", "é!")]
    {
        assert!(is_searched(first, second), "{first} {second}");
    }
    let long = "sixteen bytes in";
    for (first, second) in [(long, "sixteen bytes in and more"), ("\0", "\0\0"), (long, long)] {
        assert!(is_searched(first, second), "{first} {second}");
    }
    for (first, second) in
        [("a", "b"), ("ab", "ac"), ("é", "è"), ("\0b", "\0\0"), ("a\0b", "a\0\0"), ("ba", "a")]
    {
        assert!(!is_searched(first, second), "{first} {second}");
    }
    let [first, second] = ["1", "2"].map(|end| format!("{long} the same{end}"));
    assert!(!is_searched(&first, &second));
}

#[test]
fn values_with_long_common_prefixes_are_distinguished() {
    let token = |n: usize| format!("{}{n}.", "the same for all, and more than that ".repeat(n % 3));
    let mut shown = String::new();
    let mut history = Vec::new();
    for n in 0..50 {
        let at = 4 * n as u64;
        shown += &token(n);
        history.push(append(1, at, at + 1, &token(n)));
        history.push(get(1, at + 2, at + 3, &shown));
    }
    let report = check_kv(&history, LIMIT);
    assert_eq!((report.verdict, report.decoded), (Verdict::Linearizable, 1));
}

#[test]
#[ignore = "long"]
fn a_long_history_of_one_client() {
    let shape = Shape {
        operations: 100_000,
        clients: 1,
        puts: 40,
        appends: 20,
        open: 0,
        values: 4,
        keys: 1,
        pace: 1,
    };
    let mut history = history(&shape, &mut Rng::new(1));
    for (at, operation) in (0..).zip(&mut history) {
        operation.call = 2 * at;
        operation.end.as_mut().unwrap().0 = 2 * at + 1;
    }
    let report = check_kv(&history, LIMIT);
    assert_eq!((report.verdict, report.searched), (Verdict::Linearizable, 1));
    assert_eq!(report.positions, 100_001, "each position is visited once");
    let last = history.iter().rposition(|it| matches!(it.op, KvOp::Get { .. })).unwrap();
    history[last].end.as_mut().unwrap().1 += "no";
    assert_eq!(violation(&check_kv(&history, LIMIT)).operation, last);
}

#[test]
fn a_long_history_with_one_operation_that_overlaps_all() {
    let mut history = vec![append(1, 0, 1_000_000, "x")];
    for n in 1..50_000 {
        history.push(put(2, 10 * n, 10 * n + 1, "0"));
        history.push(get(2, 10 * n + 2, 10 * n + 3, "0"));
    }
    assert_eq!(check_kv(&history, LIMIT).verdict, Verdict::Linearizable);
}

#[test]
#[ignore = "long"]
fn a_value_of_a_hundred_thousand_appends() {
    let appends = (0..100_000).map(|n| append(1, 2 * n, 2 * n + 1, "0"));
    let mut history: Vec<KvOperation> = appends.collect();
    history.push(get(1, 300_000, 300_001, &"0".repeat(100_000)));
    assert_eq!(check_kv(&history, LIMIT).verdict, Verdict::Linearizable);
    history.push(get(1, 300_002, 300_003, &"0".repeat(99_999)));
    assert_eq!(violation(&check_kv(&history, LIMIT)).operation, 100_001);
}

#[test]
fn a_write_without_a_return_can_take_effect_much_later() {
    let open = |n: u64, value: &str| Operation::open(9, KvOp::put("k", value), n);
    let mut history = vec![open(0, "late"), open(0, "later"), open(0, "never")];
    for n in 1..1_000 {
        history.push(put(1, 10 * n, 10 * n + 1, "0"));
        history.push(get(1, 10 * n + 2, 10 * n + 3, "0"));
    }
    history.push(get(1, 20_000, 20_001, "late"));
    history.push(get(1, 20_002, 20_003, "later"));
    assert_eq!(check_kv(&history, LIMIT).verdict, Verdict::Linearizable);
    history.push(get(1, 20_004, 20_005, "late"));
    let report = check_kv(&history, LIMIT);
    assert_eq!(violation(&report).operation, history.len() - 1, "it takes effect at most once");
}

fn cas(from: i64, to: i64) -> RegisterOp {
    CompareAndSet { from, to }
}

fn register(history: &[RegisterOperation]) -> Verdict {
    check(&CasRegister::default(), history, LIMIT).verdict
}

#[test]
fn one_of_two_conflicting_compare_and_sets_succeeds() {
    let both = |first, second| {
        let first = Operation::completed(1, cas(0, 1), 1, 4, Set(first));
        register(&[first, Operation::completed(2, cas(0, 2), 2, 3, Set(second))])
    };
    assert_eq!(both(true, false), Verdict::Linearizable);
    assert_eq!(both(false, true), Verdict::Linearizable);
    assert_matches!(both(true, true), Verdict::NotLinearizable(_));
    assert_matches!(both(false, false), Verdict::NotLinearizable(_));
}

#[test]
fn a_write_of_the_current_value_may_be_needed_later() {
    let history = [
        Operation::completed(1, Write(1), 1, 2, Written),
        Operation::completed(2, Write(2), 3, 8, Written),
        Operation::completed(3, Write(1), 3, 8, Written),
        Operation::completed(4, Read, 4, 5, Value(2)),
        Operation::completed(4, Read, 6, 7, Value(1)),
    ];
    assert_eq!(register(&history), Verdict::Linearizable);
}

#[test]
fn a_compare_and_set_without_a_return() {
    let open = Operation::open(1, cas(0, 1), 1);
    let read = |at, value| Operation::completed(2, Read, at, at + 1, Value(value));
    let set = Operation::completed(3, cas(0, 5), 4, 5, Set(true));
    for value in [0, 1] {
        assert_eq!(register(&[open.clone(), read(2, 0), read(6, value)]), Verdict::Linearizable);
    }
    assert_eq!(register(&[open.clone(), set.clone(), read(6, 5)]), Verdict::Linearizable);
    // The read without a return can't be a witness, because it explains nothing.
    let history = [open, set, read(6, 1), Operation::open(4, Read, 1)];
    let report = check(&CasRegister::default(), &history, LIMIT);
    let it = violation(&report);
    assert_eq!((it.operation, it.witnesses.as_slice()), (2, &[1, 0][..]));
    assert_eq!((it.part.as_str(), it.order.as_slice()), ("", &[1][..]));
    assert_eq!(
        it.explanation,
        "client 2's read -> 1 returned at 7, but no order of the operations until then allows \
         that; the longest valid order leads to the state 5, after client 3's \
         compare-and-set(0, 5) -> true"
    );
    assert!(it.to_string().starts_with("not linearizable (no valid order)\n"), "{it}");
    assert!(register(&[read(2, 0)]) == Verdict::Linearizable);
    let initial = CasRegister { initial: 7 };
    assert_eq!(check(&initial, &[read(2, 7)], LIMIT).verdict, Verdict::Linearizable);
}

/// A model of several logs. Each operation can append a byte to a log, and returns that whole log.
/// This model uses the default descriptions and doesn't mark reads.
struct Log;

impl Model for Log {
    type Op = (u32, Option<u8>);
    type Ret = Vec<u8>;
    type State = Vec<u8>;

    fn initial(&self) -> Vec<u8> {
        Vec::new()
    }

    fn step(&self, state: &Vec<u8>, op: &Self::Op, ret: Option<&Vec<u8>>) -> Option<Vec<u8>> {
        let next = [state.as_slice(), op.1.as_slice()].concat();
        ret.is_none_or(|ret| *ret == next).then_some(next)
    }

    fn part<'a>(&self, op: &'a Self::Op) -> std::borrow::Cow<'a, str> {
        format!("log {}", op.0).into()
    }
}

#[test]
fn a_model_with_parts_and_default_descriptions() {
    let write = |log, at, byte, ret: &[u8]| {
        Operation::completed(u64::from(byte), (log, Some(byte)), at, at + 5, ret.to_vec())
    };
    let mut history = vec![write(1, 1, 1, &[2, 1]), write(1, 3, 2, &[2]), write(2, 1, 3, &[3])];
    let report = check(&Log, &history, LIMIT);
    assert_eq!((report.verdict, report.searched), (Verdict::Linearizable, 2));
    history.push(Operation::completed(9, (2, None), 9, 9, vec![]));
    let report = check(&Log, &history, LIMIT);
    let it = violation(&report);
    assert_eq!(it.part, "log 2");
    assert!(it.explanation.starts_with("client 9's (2, None) -> [] returned at 9"), "{it}");
    assert!(it.explanation.contains("leads to the state [3]"), "{it}");
}

#[test]
#[should_panic(expected = "#2 is called at 4 and returns at 3")]
fn an_operation_cannot_return_before_its_call() {
    let broken =
        Operation { client: 1, op: KvOp::get("k"), call: 4, end: Some((3, String::new())) };
    check_kv(&[put(1, 1, 2, "a"), broken], LIMIT);
}
