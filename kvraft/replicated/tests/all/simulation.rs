//! The simulation passes a correct machine, and explains mistakes.

use crate::flags::{Flags, Op};
use replicated::testing::Simulation;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

fn correct() -> Simulation<Flags> {
    Simulation::new(Flags::default())
        .clients(2, |last, rng| {
            Op::Set(rng.below(8).to_string(), last.cloned().unwrap_or(1.into()))
        })
        .clients(2, |_, _| Op::Count)
}

/// `LAB_SEEDS=10000` makes this a long test of the library.
#[test]
fn a_machine_with_deadlines_passes() {
    let seeds = std::env::var("LAB_SEEDS").map_or(0, |it| it.parse().unwrap()).max(10);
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
fn a_deadline_after_the_faults_comes_too() {
    assert_eq!(
        correct().clients(1, |_, _| Op::AlarmIn(Duration::from_secs(60))).run(0..1).expiries,
        1
    );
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
        (with(Op::Unsaved), "a state differs after it was saved and loaded"),
        (with(Op::OneWayState(true)), "a state can't be saved and loaded\nunknown variant"),
        (with(Op::Panic), "on purpose\nin `apply` with Panic"),
    ] {
        let why = catch_unwind(AssertUnwindSafe(|| test.run(0..1)))
            .unwrap_err()
            .downcast::<String>()
            .unwrap();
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
