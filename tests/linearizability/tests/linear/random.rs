//! Checks random histories: the definition, the search and decoding must agree, and explanations must
//! be true.
//!
//! To check a hundred times as many histories:
//! `LINEAR_CAMPAIGN=100 cargo test --release -p linearizability random -- --include-ignored`

use crate::brute::{cut, is_linearizable, is_valid};
use crate::rng::Rng;
use crate::simulate::{Shape, history};
use crate::spoil::spoil;
use crate::{LIMIT, violation};
use linearizability::{Kv, KvOp, KvOperation, Operation, Report, Verdict, check, check_kv};

#[derive(Clone, Copy, Debug, Default)]
struct Count {
    good: u64,
    bad: u64,
    decoded: u64,
}

/// Returns the factor by which to multiply the number of histories.
fn times() -> u64 {
    std::env::var("LINEAR_CAMPAIGN").ok().and_then(|times| times.parse().ok()).unwrap_or(1)
}

/// Checks that both methods agree with the definition, and with each other on the first wrong operation.
fn compare(history: &[KvOperation], what: &str, count: &mut Count) {
    let (quick, search) = (check_kv(history, LIMIT), check(&Kv, history, LIMIT));
    let is_good = is_linearizable(history);
    for report in [&quick, &search] {
        let claims_good = report.verdict == Verdict::Linearizable;
        assert_eq!(claims_good, is_good, "{what}: {report:#?}\n{history:#?}");
    }
    count.decoded += quick.decoded as u64;
    if is_good {
        count.good += 1;
        return;
    }
    count.bad += 1;
    for report in [&quick, &search] {
        check_violation(history, report, what);
    }
    assert_eq!(violation(&quick).operation, violation(&search).operation, "{what}: {history:#?}");
}

/// Checks that the return of the reported operation is the first one after which no valid order exists,
/// and that the reported order is valid.
fn check_violation(history: &[KvOperation], report: &Report, what: &str) {
    let it = violation(report);
    assert!(!is_linearizable(&cut(history, it.operation, true)), "{what}: {it}\n{history:#?}");
    let before = cut(history, it.operation, false);
    assert!(is_valid(&before, &it.order), "{what}: {it}\n{:?}\n{history:#?}", it.order);
    for (place, operation) in before.iter().enumerate() {
        assert!(operation.end.is_none() || it.order.contains(&place), "{what}: {it}\n{history:#?}");
    }
    let until = history[it.operation].returned().expect("the operation returned");
    for place in &it.order {
        assert!(history[*place].call <= until, "{what}: {it}\n{history:#?}");
        assert_eq!(it.order.iter().filter(|other| *other == place).count(), 1, "{what}: {it}");
    }
    assert!(!it.witnesses.contains(&it.operation) && it.witnesses.len() <= 4, "{what}: {it}");
}

/// Checks small histories of a correct store, most of them changed so that they may be invalid. Returns
/// the percentage that was decoded.
fn check_small(seed: u64, number: u64, shape: &Shape) -> u64 {
    let (mut count, number) = (Count::default(), support::long::cases(number) * times());
    for number in 0..number {
        let mut rng = Rng::new((seed << 32) + number);
        // The larger of two numbers, for more long histories than short ones.
        let operations = 2 + rng.below(6).max(rng.below(6)) as usize;
        let shape = Shape { operations, clients: 1 + rng.below(shape.clients), ..*shape };
        let mut history = history(&shape, &mut rng);
        if rng.chance(75) {
            for _ in 0..=rng.below(5) {
                spoil(&mut history, &mut rng);
            }
        }
        compare(&history, &format!("seed {seed}, history {number}"), &mut count);
    }
    println!("seed {seed}: {count:?}");
    assert!(count.good > number / 3 && count.bad > number / 12, "{count:?}");
    100 * count.decoded / number
}

const UNIQUE: Shape = Shape {
    operations: 0,
    clients: 4,
    puts: 20,
    appends: 30,
    open: 10,
    values: 0,
    keys: 1,
    pace: 2,
};

#[test]
fn unique_values() {
    assert!(check_small(1, 8_000, &UNIQUE) > 95);
}

#[test]
fn unique_values_with_simultaneous_events() {
    assert!(check_small(2, 5_000, &Shape { pace: 1, open: 0, ..UNIQUE }) > 95);
}

#[test]
fn unique_values_with_many_lost_answers() {
    assert!(check_small(3, 5_000, &Shape { open: 30, ..UNIQUE }) > 95);
}

#[test]
fn many_puts() {
    assert!(check_small(4, 5_000, &Shape { puts: 40, appends: 10, clients: 3, ..UNIQUE }) > 95);
}

#[test]
fn repeated_values() {
    assert!(check_small(5, 5_000, &Shape { values: 4, ..UNIQUE }) < 30);
}

#[test]
fn repeated_values_with_many_lost_answers() {
    check_small(6, 5_000, &Shape { values: 2, open: 20, ..UNIQUE });
}

/// Checks histories with completely random times, and random answers that consist of written
/// values.
#[test]
fn random_answers() {
    let (mut count, number) = (Count::default(), support::long::cases(60_000) * times());
    for number in 0..number {
        let mut rng = Rng::new((7 << 32) + number);
        let length = 2 + rng.below(5);
        let operation = |it| random_operation(it, length, &mut rng);
        let history: Vec<KvOperation> = (0..length).map(operation).collect();
        compare(&history, &format!("history {number}"), &mut count);
    }
    println!("random answers: {count:?}");
    assert!(count.good > number / 10 && count.bad > number / 3, "{count:?}");
    assert_eq!(count.decoded, number);
}

fn random_operation(number: u64, length: u64, rng: &mut Rng) -> KvOperation {
    let (call, writes) = (rng.below(8), length / 2);
    let token = |number: u64| format!("{number}.");
    let mut answer = String::new();
    let op = match number {
        number if number >= writes => {
            for _ in 0..rng.below(writes + 1) {
                answer += &token(rng.below(writes));
            }
            KvOp::get("k")
        }
        _ if rng.chance(50) => KvOp::put("k", token(number)),
        _ => KvOp::append("k", token(number)),
    };
    if rng.chance(12) {
        return Operation::open(number, op, call);
    }
    Operation::completed(number, op, call, call + rng.below(5), answer)
}

/// Compares both methods on histories that are too long for the definition. Some have repeated values,
/// so that `check_kv` searches too, with another model than `check`. A search may reach its limit if
/// operations never returned.
#[test]
#[ignore = "long"]
fn longer_histories() {
    let (mut count, number, mut undecided) = (Count::default(), 400 * times(), 0);
    for number in 0..number {
        let mut rng = Rng::new((8 << 32) + number);
        let operations = 50 + rng.below(250) as usize;
        let open = u64::from(rng.chance(25));
        let values = 30 * rng.below(2);
        let shape = Shape { operations, clients: 5, puts: 10, appends: 35, open, values, ..UNIQUE };
        let mut history = history(&shape, &mut rng);
        if rng.chance(50) {
            spoil(&mut history, &mut rng);
        }
        let (quick, search) = (check_kv(&history, LIMIT), check(&Kv, &history, LIMIT));
        assert_eq!((quick.decoded + quick.searched, search.searched), (1, 1), "history {number}");
        count.decoded += quick.decoded as u64;
        match (&quick.verdict, &search.verdict) {
            (Verdict::Linearizable, Verdict::Linearizable) => count.good += 1,
            (Verdict::NotLinearizable(a), Verdict::NotLinearizable(b)) => {
                count.bad += 1;
                assert_eq!(a.operation, b.operation, "history {number}: {a}\n{b}");
                for it in [a, b] {
                    let before = cut(&history, it.operation, false);
                    assert!(is_valid(&before, &it.order), "history {number}: {it}");
                }
            }
            (_, Verdict::Undecided(_)) if open > 0 => undecided += 1,
            (quick, search) => panic!("history {number}: {quick:#?}\n{search:#?}\n{history:#?}"),
        }
    }
    println!("longer histories: {count:?}, {undecided} undecided");
    assert!(count.good > number / 3 && count.bad > number / 10, "{count:?}");
    assert!(count.decoded > number / 3 && count.decoded < 2 * number / 3, "{count:?}");
    assert!(undecided <= number / 100, "{undecided}");
}
