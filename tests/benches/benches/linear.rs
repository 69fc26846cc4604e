//! Measures the checker. The time should be proportional to the length of the history.
//!
//! Run it with `cargo bench -p benches --bench linear`.

#![allow(unreachable_pub, reason = "nothing depends on this program")]

use criterion::{BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use linearizability::{
    DEFAULT_LIMIT, Kv, KvOp, KvOperation, Verdict, check, check_kv, from_json_lines, to_json_lines,
};
use std::hint::black_box;
use std::time::Duration;

#[path = "../../linearizability/tests/linear/rng.rs"]
mod rng;
#[path = "../../linearizability/tests/linear/simulate.rs"]
mod simulate;
use rng::Rng;
use simulate::{Shape, history};

/// One key and fifty clients. At any time almost all of them have an operation under way.
const FIFTY: Shape = Shape {
    operations: 0,
    clients: 50,
    puts: 5,
    appends: 50,
    open: 0,
    values: 0,
    keys: 1,
    pace: 2,
};

fn fifty(operations: usize) -> Vec<KvOperation> {
    history(&Shape { operations, ..FIFTY }, &mut Rng::new(1))
}

/// Returns a history in which the last get misses a write.
fn broken(operations: usize) -> Vec<KvOperation> {
    let mut history = fifty(operations);
    for (_, shown) in history.iter_mut().rev().filter_map(|it| it.end.as_mut()) {
        if !shown.is_empty() {
            shown.pop();
            break;
        }
    }
    history
}

/// Measures `check` with a history of each of these lengths.
fn by_length(
    c: &mut Criterion,
    name: &str,
    lengths: &[usize],
    history: impl Fn(usize) -> Vec<KvOperation>,
    check: fn(&[KvOperation]),
) {
    let mut group = c.benchmark_group(name);
    group.sample_size(10).measurement_time(Duration::from_secs(3));
    for &operations in lengths {
        let history = history(operations);
        group.throughput(Throughput::Elements(operations as u64));
        group.bench_function(operations.to_string(), |b| b.iter(|| check(black_box(&history))));
    }
    group.finish();
}

fn decoding(c: &mut Criterion) {
    let lengths = [1_000, 10_000, 100_000, 1_000_000];
    by_length(c, "one key, fifty clients, decoded", &lengths, fifty, |history| {
        assert_eq!(check_kv(history, 0).verdict, Verdict::Linearizable);
    });
    by_length(
        c,
        "one key, fifty clients, with a violation",
        &[1_000, 100_000],
        broken,
        |history| {
            assert_ne!(check_kv(history, 0).verdict, Verdict::Linearizable);
        },
    );
}

fn searching(c: &mut Criterion) {
    for clients in [1, 3] {
        let name = format!("one key, clients: {clients}, searched");
        let shape = Shape { clients, puts: 30, appends: 20, values: 3, ..FIFTY };
        let draw = |operations| history(&Shape { operations, ..shape }, &mut Rng::new(1));
        by_length(c, &name, &[1_000, 10_000, 100_000], draw, |history| {
            assert_eq!(check(&Kv, history, DEFAULT_LIMIT).verdict, Verdict::Linearizable);
        });
    }
}

/// What a store does wrong with one of its keys.
#[derive(Clone, Copy, Debug)]
enum Mistake {
    None,
    StaleRead,
    LostAppend,
    NeverWritten,
}

/// Returns a history of ten keys and fifty clients with repeated values, like those of the labs.
fn ten_keys(mistake: Mistake, seed: u64) -> Vec<KvOperation> {
    let shape = Shape { operations: 2_024, puts: 10, values: 700, keys: 10, ..FIFTY };
    let mut history = history(&shape, &mut Rng::new(seed));
    let is_get = |it: &&mut KvOperation| it.op == KvOp::get("k5");
    let mut answers: Vec<&mut String> =
        history.iter_mut().filter(is_get).filter_map(|it| Some(&mut it.end.as_mut()?.1)).collect();
    // A get that shows at least two values, which later gets show too.
    let is_suitable = |at: &usize| {
        answers[*at].matches('.').count() > 1 && answers[at + 4].starts_with(answers[*at].as_str())
    };
    let middle = (answers.len() / 2..answers.len()).find(is_suitable).expect("there are appends");
    let shown = answers[middle].clone();
    match mistake {
        Mistake::None => {}
        Mistake::StaleRead => *answers[middle + 20] = shown,
        Mistake::LostAppend => {
            let (before, _) = shown.trim_end_matches('.').rsplit_once('.').expect("two values");
            // One get still shows the append. Otherwise the put could have replaced it, which is correct.
            for answer in &mut answers[middle + 1..] {
                if let Some(after) = answer.strip_prefix(&shown) {
                    **answer = format!("{before}.{after}");
                }
            }
        }
        Mistake::NeverWritten => answers[middle].push('?'),
    }
    history
}

fn repeated_values(c: &mut Criterion) {
    let mut group = c.benchmark_group("ten keys, fifty clients, repeated values");
    group.sample_size(10).measurement_time(Duration::from_secs(1));
    for mistake in [Mistake::None, Mistake::StaleRead, Mistake::LostAppend, Mistake::NeverWritten] {
        for seed in 1..=4 {
            let history = ten_keys(mistake, seed);
            let id = BenchmarkId::new(format!("{mistake:?}"), seed);
            group.bench_with_input(id, &history, |b, history| {
                b.iter(|| {
                    let verdict = check_kv(black_box(history), DEFAULT_LIMIT).verdict;
                    let is_expected = match mistake {
                        Mistake::None => verdict == Verdict::Linearizable,
                        _ => matches!(verdict, Verdict::NotLinearizable(_)),
                    };
                    assert!(is_expected, "{verdict:?}");
                });
            });
        }
    }
    group.finish();
}

fn reading(c: &mut Criterion) {
    let mut group = c.benchmark_group("read lines of JSON");
    group.sample_size(10).measurement_time(Duration::from_secs(3));
    let lines = to_json_lines(&fifty(100_000));
    group.throughput(Throughput::Bytes(lines.len() as u64));
    group.bench_function("100000", |b| {
        b.iter(|| from_json_lines(black_box(lines.as_bytes())).expect("valid lines").len());
    });
    group.finish();
}

criterion_group!(benches, decoding, searching, repeated_values, reading);
criterion_main!(benches);
