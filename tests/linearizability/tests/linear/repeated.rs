//! Tests the search with repeated values, as in many histories from other systems, and with many writes
//! that timed out.

use crate::rng::Rng;
use crate::simulate::{Shape, history};
use crate::{LIMIT, get, put, violation};
use linearizability::RegisterOp::{CompareAndSet, Read, Write};
use linearizability::RegisterRet::{Set, Value, Written};
use linearizability::{
    CasRegister, Kv, KvOp, KvOperation, Model, Operation, Reason, RegisterOperation, Report,
    Verdict, check, check_kv, check_kv_until,
};
use std::assert_matches;

/// Returns writes of `1` that timed out, half of which took effect, and a last read that is wrong.
fn timeouts<O: Clone, R: Clone>(
    number: u64,
    [write_5, write_0, write_1]: [O; 3],
    written: &R,
    read: &O,
    [is_1, is_5]: [R; 2],
) -> Vec<Operation<O, R>> {
    let mut history = vec![Operation::completed(1, write_5, 0, 1, written.clone())];
    history.extend((0..number).map(|it| Operation::open(100 + it, write_1.clone(), 2 + it)));
    let mut now = 2 + number;
    let mut add = |op: &O, ret: &R| {
        now += 2;
        history.push(Operation::completed(1, op.clone(), now, now + 1, ret.clone()));
    };
    for _ in 0..number / 2 {
        add(&write_0, written);
        add(read, &is_1);
    }
    add(read, &is_5);
    history
}

#[test]
fn equal_writes_that_timed_out_are_interchangeable() {
    for number in [16, 500] {
        let puts = ["5", "0", "1"].map(|value| KvOp::put("k", value));
        let answers = ["1", "5"].map(String::from);
        let kv = timeouts(number, puts, &String::new(), &KvOp::get("k"), answers);
        let writes = [5, 0, 1].map(Write);
        let register = timeouts(number, writes, &Written, &Read, [1, 5].map(Value));
        let reports = [
            check_kv(&kv, LIMIT),
            check(&Kv, &kv, LIMIT),
            check(&CasRegister::default(), &register, LIMIT),
        ];
        for report in reports {
            assert_eq!(violation(&report).operation, kv.len() - 1);
            assert!(report.positions < 10 * number, "{} positions", report.positions);
        }
        assert_eq!(check_kv(&kv[..kv.len() - 1], LIMIT).verdict, Verdict::Linearizable);
    }
}

#[test]
fn a_read_of_a_value_that_was_never_written_needs_no_search() {
    let shape = Shape { values: 4, appends: 40, open: 20, ..FEW };
    let mut history = history(&shape, &mut Rng::new(1));
    history.push(get(7, 0, u64::MAX, "lost"));
    let report = check_kv(&history, LIMIT);
    let it = violation(&report);
    assert_eq!((it.reason, it.operation), (Reason::NeverWritten, history.len() - 1));
    assert_eq!(it.explanation, "client 7's get -> \"lost\" shows a value that was never written");
    assert!(report.positions <= 2 * history.len() as u64, "{} positions", report.positions);

    let write = Operation::completed(1, Write(1), 1, 2, Written);
    let history = [write, Operation::completed(2, Read, 1, 4, Value(2))];
    let report = check(&CasRegister::default(), &history, LIMIT);
    let it = violation(&report);
    assert_eq!((it.reason, it.operation, it.order.as_slice()), (Reason::NeverWritten, 1, &[0][..]));
    assert_eq!(it.explanation, "client 2's read -> 2 shows a value that was never written");
}

const FEW: Shape = Shape {
    operations: 2_000,
    clients: 50,
    puts: 20,
    appends: 0,
    open: 5,
    values: 0,
    keys: 1,
    pace: 3,
};

/// Returns another answer for one of the gets.
fn falsify(history: &mut [KvOperation], rng: &mut Rng) {
    let answers: Vec<(usize, String)> = (0..)
        .zip(history.iter())
        .filter(|(_, it)| matches!(it.op, KvOp::Get { .. }))
        .filter_map(|(place, it)| Some((place, it.ret()?.clone())))
        .collect();
    loop {
        let [a, b] = [(); 2].map(|()| &answers[rng.below(answers.len() as u64) as usize]);
        if a.1 != b.1 {
            history[a.0].end.as_mut().expect("the get returned").1.clone_from(&b.1);
            return;
        }
    }
}

#[test]
#[ignore = "long"]
fn few_values_and_many_clients() {
    let (mut bad, mut most) = (0, 0);
    for seed in 0..90 {
        let mut rng = Rng::new(seed);
        let (values, clients) = (2 + seed % 3, [10, 25, 50][seed as usize / 3 % 3]);
        let shape = Shape { values, clients, puts: [5, 20, 50][seed as usize / 9 % 3], ..FEW };
        let mut history = history(&shape, &mut rng);
        assert_eq!(check_kv(&history, 20_000).verdict, Verdict::Linearizable, "seed {seed}");
        falsify(&mut history, &mut rng);
        let report = check_kv(&history, LIMIT);
        assert!(!matches!(report.verdict, Verdict::Undecided(_)), "seed {seed}");
        bad += u64::from(report.verdict != Verdict::Linearizable);
        most = most.max(report.positions);
    }
    println!("{bad} of 90 falsified histories are not linearizable; at most {most} positions");
    assert!(bad > 15, "{bad}");
}

/// A model without the optional methods that make the search faster.
struct Plain<M>(M);

impl<M: Model> Model for Plain<M> {
    type Op = M::Op;
    type Ret = M::Ret;
    type State = M::State;

    fn initial(&self) -> M::State {
        self.0.initial()
    }

    fn step(&self, state: &M::State, op: &M::Op, ret: Option<&M::Ret>) -> Option<M::State> {
        self.0.step(state, op, ret)
    }
}

/// Returns random operations on a register. Most answers are right for one order.
fn register(rng: &mut Rng) -> Vec<RegisterOperation> {
    let (mut state, length) = (0, 2 + rng.below(12));
    let operation = |number: u64| {
        let [from, to] = [(); 2].map(|()| [0, 1, 2][rng.below(3) as usize]);
        let is_wrong = rng.chance(15);
        let (op, ret) = match rng.below(3) {
            0 => (Read, Value(if is_wrong { from } else { state })),
            1 => {
                state = to;
                (Write(to), Written)
            }
            _ => {
                let is_set = (from == state) != is_wrong;
                state = if from == state { to } else { state };
                (CompareAndSet { from, to }, Set(is_set))
            }
        };
        let (call, end) = (3 * number + rng.below(20), 3 * number + 20 + rng.below(20));
        if rng.chance(20) {
            return Operation::open(number, op, call);
        }
        Operation::completed(number, op, call, end, ret)
    };
    (0..length).map(operation).collect()
}

#[test]
#[ignore = "long"]
fn what_a_model_says_of_its_operations_changes_no_verdict() {
    let outcome = |report: Report| match report.verdict {
        Verdict::Linearizable => None,
        Verdict::NotLinearizable(violation) => Some(violation.operation),
        Verdict::Undecided(undecided) => panic!("{undecided}"),
    };
    let mut bad = 0;
    for seed in 0..20_000 {
        let history = register(&mut Rng::new(seed));
        let hints = outcome(check(&CasRegister::default(), &history, LIMIT));
        let plain = outcome(check(&Plain(CasRegister::default()), &history, LIMIT));
        assert_eq!(hints, plain, "seed {seed}: {history:#?}");
        bad += usize::from(plain.is_some());
    }
    assert!((2_000..18_000).contains(&bad), "{bad}");
}

#[test]
fn a_search_can_be_stopped() {
    let history: Vec<KvOperation> = (0..5_000).map(|it| put(1, 2 * it, 2 * it + 1, "a")).collect();
    let report = check_kv_until(&history, LIMIT, || true);
    let Verdict::Undecided(undecided) = report.verdict else { panic!("{report:?}") };
    assert!(undecided.limit < 2_000 && undecided.ordered > 500, "{undecided}");
    assert_eq!(check_kv_until(&history, LIMIT, || false).verdict, Verdict::Linearizable);
}

/// A search may leave out writes that others hide, but not if their answers are impossible.
#[test]
fn a_hidden_write_needs_a_possible_answer() {
    let write = |client, value, call, returned, ret| {
        Operation::completed(client, Write(value), call, returned, ret)
    };
    let history = |ret| [write(1, 2, 1, 6, Written), write(2, 1, 2, 10, ret)];
    let verdict = |ret| check(&CasRegister::default(), &history(ret), 1_000).verdict;
    assert_eq!(verdict(Written), Verdict::Linearizable);
    assert_matches!(verdict(Value(9)), Verdict::NotLinearizable(_));
}
