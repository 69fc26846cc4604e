//! Small histories with known verdicts, and the explanation for each kind of violation.

use crate::brute::is_linearizable;
use crate::{LIMIT, append, get, put, violation};
use linearizability::{Kv, KvOp, KvOperation, Operation, Reason, Report, Verdict, check, check_kv};

fn good(history: &[KvOperation]) -> Report {
    let report = check_kv(history, LIMIT);
    assert_eq!(report.verdict, Verdict::Linearizable);
    assert_eq!(check(&Kv, history, LIMIT).verdict, Verdict::Linearizable);
    assert!(is_linearizable(history));
    report
}

/// Checks the violation that decoding finds. The search must blame the same operation.
fn bad(history: &[KvOperation], reason: Reason, at: usize, witnesses: &[usize], text: &str) {
    assert!(!is_linearizable(history));
    let report = check_kv(history, LIMIT);
    assert_eq!((report.decoded, report.searched), (1, 0));
    let it = violation(&report);
    assert_eq!((it.reason, it.operation, it.part.as_str()), (reason, at, "k"), "{it}");
    assert_eq!(it.witnesses, witnesses, "{it}");
    assert_eq!(it.explanation, text);
    let search = check(&Kv, history, LIMIT);
    assert_eq!(violation(&search).operation, at);
    assert!([Reason::NoOrder, Reason::NeverWritten].contains(&violation(&search).reason));
}

#[test]
fn a_get_may_miss_an_overlapping_write() {
    for shown in ["", "a"] {
        let report = good(&[append(1, 1, 4, "a"), get(2, 2, 3, shown)]);
        assert_eq!((report.decoded, report.searched, report.positions), (1, 0, 0));
    }
    good(&[append(1, 1, 9, "a"), put(2, 1, 9, "b"), get(3, 2, 3, "a"), get(3, 4, 5, "b")]);
    good(&[append(1, 1, 9, "a"), put(2, 1, 9, "b"), get(3, 2, 3, "b"), get(3, 4, 5, "ba")]);
}

#[test]
fn operations_that_meet_in_time_overlap() {
    good(&[append(1, 1, 3, "a"), get(2, 3, 4, "")]);
    good(&[get(2, 1, 3, "a"), append(1, 3, 4, "a")]);
    good(&[get(2, 3, 3, "a"), append(1, 3, 3, "a"), get(3, 3, 3, "")]);
}

#[test]
fn a_write_without_a_return_can_take_effect_at_any_time() {
    let open = |op| Operation::open(1, op, 1);
    good(&[open(KvOp::append("k", "a")), get(2, 5, 6, ""), get(2, 7, 8, "a")]);
    good(&[open(KvOp::put("k", "a")), append(2, 3, 4, "b"), get(2, 5, 6, "b")]);
    good(&[open(KvOp::put("k", "a")), append(2, 3, 4, "b"), get(2, 5, 6, "ab")]);
    good(&[open(KvOp::put("k", "a")), append(2, 3, 4, "b"), get(2, 5, 6, "a")]);
    good(&[open(KvOp::get("k")), append(2, 3, 4, "b")]);
    good(&[open(KvOp::get("k"))]);
}

#[test]
fn an_empty_history_is_linearizable() {
    let report = good(&[]);
    assert_eq!((report.decoded, report.searched, report.positions), (0, 0, 0));
}

#[test]
fn the_largest_time_is_not_special() {
    const END: u64 = u64::MAX;
    good(&[append(1, 0, END, "a"), get(2, END, END, "")]);
    good(&[append(1, END, END, "a"), get(2, END, END, "a")]);
    bad(
        &[append(1, 0, END - 1, "a"), get(2, END, END, "")],
        Reason::StaleRead,
        1,
        &[0],
        "client 2's get -> \"\" misses client 1's append \"a\", which returned at \
         18446744073709551614, before the get's call at 18446744073709551615; only a later put \
         could hide it, and the answer contains no put",
    );
}

#[test]
fn a_value_that_was_never_written() {
    bad(
        &[append(1, 1, 2, "a"), get(2, 3, 4, "ax"), get(2, 5, 6, "a")],
        Reason::NeverWritten,
        1,
        &[],
        "client 2's get -> \"ax\" contains \"x\" after the first byte, which was never written",
    );
    bad(
        &[put(1, 1, 2, "abc"), get(2, 3, 4, "ab")],
        Reason::NeverWritten,
        1,
        &[0],
        "client 2's get -> \"ab\" contains \"ab\", which is only a part of client 1's put \"abc\"",
    );
}

#[test]
fn a_part_of_a_value_at_the_end() {
    let history = [
        put(1, 1, 2, "abc"),
        append(1, 3, 8, "def"),
        get(2, 4, 7, "abcdef"),
        get(3, 5, 7, "abcde"),
    ];
    let report = check_kv(&history, LIMIT);
    let it = violation(&report);
    assert_eq!(
        (it.reason, it.operation, it.witnesses.as_slice()),
        (Reason::NeverWritten, 3, &[1][..])
    );
}

#[test]
fn a_read_before_the_write() {
    bad(
        &[get(2, 1, 2, "a"), append(1, 3, 4, "a"), get(2, 5, 6, "a")],
        Reason::ReadBeforeWrite,
        0,
        &[1],
        "client 2's get -> \"a\" returned at 2, before client 1's append \"a\" was called at 3",
    );
}

#[test]
fn an_append_shown_twice() {
    bad(
        &[append(1, 1, 2, "a"), append(1, 3, 4, "b"), get(2, 5, 6, "aba")],
        Reason::AppliedTwice,
        2,
        &[0],
        "client 2's get -> \"aba\" contains client 1's append \"a\" twice",
    );
}

#[test]
fn an_append_shown_after_two_puts() {
    let puts = [append(1, 1, 20, "a"), put(2, 2, 3, "p"), put(2, 6, 7, "q")];
    let history = [&puts[..], &[get(3, 4, 5, "pa"), get(3, 8, 9, "qa")]].concat();
    bad(
        &history,
        Reason::AppliedTwice,
        4,
        &[0, 3],
        "client 3's get -> \"qa\" and client 3's get -> \"pa\" both contain client 1's append \
         \"a\", but a put came between them",
    );
}

#[test]
fn a_put_that_appended() {
    bad(
        &[append(1, 1, 2, "a"), put(1, 3, 4, "p"), get(2, 5, 6, "ap")],
        Reason::PutAppended,
        2,
        &[1],
        "client 2's get -> \"ap\" contains client 1's put \"p\" after \"a\", which it should replace",
    );
}

#[test]
fn diverging_reads() {
    let appends = [put(1, 1, 2, "p."), append(1, 3, 9, "aa"), append(2, 3, 9, "ab")];
    let history = [&appends[..], &[get(3, 4, 5, "p.aa"), get(4, 6, 7, "p.abaa")]].concat();
    bad(
        &history,
        Reason::DivergingReads,
        4,
        &[3],
        "client 4's get -> \"p.abaa\" and client 3's get -> \"p.aa\" can't be versions of one \
         value: after the first 2 bytes, one has \"abaa\" and the other \"aa\"",
    );
}

#[test]
fn a_get_that_misses_an_append() {
    bad(
        &[put(1, 1, 2, "a"), append(1, 3, 4, "b"), get(2, 5, 6, "a"), get(3, 2, 9, "ab")],
        Reason::StaleRead,
        2,
        &[1, 0],
        "client 2's get -> \"a\" misses client 1's append \"b\", which returned at 4, before the \
         get's call at 5; the answer is older: client 1's put \"a\" returned at 2, before client \
         1's append \"b\" was called at 3",
    );
    bad(
        &[append(1, 1, 2, "a"), append(1, 3, 5, "b"), get(3, 2, 4, "ab"), get(2, 6, 7, "a")],
        Reason::StaleRead,
        3,
        &[2],
        "client 2's get -> \"a\" shows less than client 3's get -> \"ab\", which returned at 4, \
         before the get's call at 6",
    );
    bad(
        &[append(1, 1, 2, "a"), append(1, 2, 3, "b"), get(3, 2, 6, "ab"), get(2, 4, 7, "a")],
        Reason::StaleRead,
        3,
        &[1, 2],
        "client 2's get -> \"a\" misses client 1's append \"b\", which returned at 3, before the \
         get's call at 4; client 3's get -> \"ab\" shows that both belong to the same value",
    );
}

#[test]
fn a_get_that_misses_a_put() {
    bad(
        &[put(1, 1, 2, "p"), get(3, 3, 4, "p"), get(2, 5, 6, "")],
        Reason::StaleRead,
        2,
        &[0],
        "client 2's get -> \"\" misses client 1's put \"p\", which returned at 2, before the \
         get's call at 5",
    );
    bad(
        &[put(1, 1, 2, "p"), put(1, 3, 4, "q"), get(2, 5, 6, "p")],
        Reason::StaleRead,
        2,
        &[1, 0],
        "client 2's get -> \"p\" misses client 1's put \"q\", which returned at 4, before the \
         get's call at 5; the answer is older: client 1's put \"p\" returned at 2, before client \
         1's put \"q\" was called at 3",
    );
}

#[test]
fn appends_in_the_wrong_order() {
    bad(
        &[append(1, 1, 2, "a"), append(2, 3, 4, "b"), get(3, 1, 9, "ba")],
        Reason::WrongOrder,
        2,
        &[0, 1],
        "client 3's get -> \"ba\" shows client 2's append \"b\" before client 1's append \"a\", but \
         client 1's append \"a\" returned at 2, before client 2's append \"b\" was called at 3",
    );
    bad(
        &[append(1, 1, 2, "a"), put(2, 3, 4, "p"), get(3, 1, 9, "pa")],
        Reason::WrongOrder,
        2,
        &[0, 1],
        "client 3's get -> \"pa\" shows client 2's put \"p\" before client 1's append \"a\", but \
         client 1's append \"a\" returned at 2, before client 2's put \"p\" was called at 3",
    );
}

#[test]
fn a_cycle_of_two_values() {
    let puts = [put(1, 1, 9, "p"), put(2, 1, 9, "q")];
    let gets = [get(3, 2, 3, "p"), get(4, 2, 3, "q"), get(3, 4, 5, "q"), get(4, 6, 7, "p")];
    let history = [&puts[..], &gets[..]].concat();
    bad(
        &history,
        Reason::Cycle,
        5,
        &[3, 4, 2],
        "client 4's get -> \"p\" contradicts other operations: the value of client 1's put \"p\" must \
         come before the value of client 2's put \"q\", because client 3's get -> \"p\" returned at 3, \
         before client 3's get -> \"q\" was called at 4, and after it, because client 4's get -> \
         \"q\" returned at 3, before client 4's get -> \"p\" was called at 6",
    );
}

#[test]
fn a_cycle_with_the_value_before_any_put() {
    bad(
        &[put(1, 1, 2, "p"), append(2, 3, 9, "a"), get(3, 1, 5, "a")],
        Reason::Cycle,
        2,
        &[0, 1],
        "client 3's get -> \"a\" contradicts other operations: the value before any put must come \
         before client 1's put \"p\", because it existed before any put, and after it, because client \
         1's put \"p\" returned at 2, before client 2's append \"a\" was called at 3",
    );
}

#[test]
fn a_report() {
    let value = |n: u64| format!("{}{n}.", "x".repeat(30));
    let mut history: Vec<KvOperation> =
        (0..7).map(|n| append(1, 2 * n, 2 * n + 1, &value(n))).collect();
    let shown: String = (0..6).map(value).collect();
    history.push(get(2, 20, 21, &shown));
    let text = "not linearizable (stale read) in the operations on \"k\"
  client 2's get -> \"…xxxxxx4.xxxxxxxxxxxxxxxxxxxxxxxxxxxxxx5.\" misses client 1's \
append \"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxx6.\", which returned at 13, before the get's call at 20; \
only a later put could hide it, and the answer contains no put
does not fit into any order:
  #8 client 2 [20..21] get -> \"…xxxxxx4.xxxxxxxxxxxxxxxxxxxxxxxxxxxxxx5.\"
conflicts with:
  #7 client 1 [12..13] append \"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxx6.\"
valid order before it (last 5 of 7):
  #3 client 1 [4..5] append \"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxx2.\"
  #4 client 1 [6..7] append \"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxx3.\"
  #5 client 1 [8..9] append \"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxx4.\"
  #6 client 1 [10..11] append \"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxx5.\"
  #7 client 1 [12..13] append \"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxx6.\"
";
    assert_eq!(violation(&check_kv(&history, LIMIT)).to_string(), text);
}
