//! The simulation passes a correct machine, and explains mistakes.

use crate::flags::{Content, Flags, Op};
use crate::runs::{failure, seeds};
use replicated::testing::Simulation;
use std::time::Duration;

fn correct() -> Simulation<Flags> {
    Simulation::new(Flags::default())
        .clients(2, |last, rng| {
            Op::Set(rng.below(8).to_string(), last.cloned().unwrap_or(1.into()))
        })
        .clients(2, |_, _| Op::Count)
}

#[test]
#[ignore = "long"]
fn a_machine_with_deadlines_passes() {
    let seeds = seeds();
    let test = correct().clients(1, |_, rng| Op::AlarmIn(Duration::from_millis(rng.below(500))));
    let totals = test.run(0..seeds);
    println!("{totals:?}");
    assert!(
        [totals.expiries, totals.repeats, totals.snapshots].iter().all(|it| *it > seeds),
        "{totals:?}"
    );
    assert_eq!(test.run(3..4), test.run(3..4));
}

#[test]
fn a_slow_machine_serves_a_part_of_each_burst() {
    let test = correct().apply_time(Duration::from_millis(10)).bursts(300, |_| Op::Count);
    let totals = test.run(0..1);
    assert!(totals.busy > 300 && totals.operations > 300, "{totals:?}");
    assert_eq!(test.run(0..1), totals);
}

#[test]
#[ignore = "long"]
fn machines_of_any_speed_outlast_bursts() {
    for (micros, calls) in [(0, 100), (1_000, 700), (4_000, 300), (25_000, 200), (100_000, 200)] {
        let test = correct()
            .clients(1, |_, rng| Op::AlarmIn(Duration::from_millis(rng.below(500))))
            .apply_time(Duration::from_micros(micros))
            .bursts(calls, |_| Op::Count)
            .replace_servers();
        let totals = test.run(0..seeds() / 5);
        assert!(totals.busy > 0 || micros == 0, "{micros} µs: {totals:?}");
    }
}

#[test]
fn a_deadline_after_the_faults_comes_too() {
    assert_eq!(
        correct().clients(1, |_, _| Op::AlarmIn(Duration::from_secs(60))).run(0..1).expiries,
        1
    );
}

#[test]
fn two_failures_of_one_machine_get_their_own_pages() {
    let pages = [5, 20].map(|limit| {
        let why = failure(&correct().invariant("small", move |it| it.count < limit));
        why.lines().find(|line| line.starts_with("open ")).expect(&why).to_string()
    });
    assert_ne!(pages[0], pages[1]);
}

#[test]
fn mistakes_are_named() {
    let with = |op: Op| correct().clients(1, move |_, _| op.clone());
    for (test, cause) in [
        (
            correct().invariant("small", |it| it.count < 20),
            "the invariant \"small\" doesn't hold\nstate: Flags { count: 20",
        ),
        (with(Op::AnyKey), "two servers differ"),
        (
            correct().check("counts once", |before, _, _, after| after.count == before.count),
            "the check \"counts once\" fails\nentry",
        ),
        (with(Op::Unsaved), "saved and loaded\nthe first difference is in `unsaved`"),
        (with(Op::BytesInState), "saved and loaded\nthe first difference is in `files[7]`"),
        (with(Op::WithContent(Content::Bytes("a".into()))), "serde changes a value"),
        (with(Op::OneWayState(true)), "a state can't be saved and loaded\nunknown variant"),
        (with(Op::Panic), "on purpose\nin `apply` with Panic"),
    ] {
        let why = failure(&test);
        assert!(why.contains(cause) && why.contains("faults: none"), "{why}");
    }
}

#[test]
#[should_panic(expected = "`expire` leaves a deadline")]
fn an_expiry_that_only_counts_is_a_mistake() {
    #[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
    struct Version(u64);

    impl replicated::Machine for Version {
        type Op = ();
        type Reply = ();

        fn apply(&mut self, (): &(), _: replicated::At) {}

        fn deadline(&self) -> Option<Duration> {
            Some(Duration::ZERO)
        }

        fn expire(&mut self, _: replicated::At) {
            self.0 += 1;
        }
    }
    Simulation::new(Version(0)).clients(1, |_, _| ()).run(0..1);
}
