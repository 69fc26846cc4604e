//! The guide's way to drop a field of the state.

use replicated::testing::Simulation;
use replicated::{At, Machine};
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct WithHours<const LEVEL: u16> {
    #[serde(default)]
    hours: u64,
    #[serde(default)]
    minutes: u64,
}

impl<const LEVEL: u16> Machine for WithHours<LEVEL> {
    type Op = u64;
    type Reply = ();
    const LEVEL: u16 = LEVEL;

    fn apply(&mut self, hours: &u64, at: At) {
        if at.level >= 1 {
            self.minutes += 60 * hours;
        } else {
            self.hours += hours;
        }
    }

    fn upgrade(&mut self, _: At) {
        *self = Self { hours: 0, minutes: 60 * self.hours };
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct WithoutHours {
    minutes: u64,
}

impl Machine for WithoutHours {
    type Op = u64;
    type Reply = ();
    const LEVEL: u16 = 1;

    fn apply(&mut self, hours: &u64, _: At) {
        self.minutes += 60 * hours;
    }
}

fn versions<const LEVEL: u16>() -> (Simulation<WithHours<LEVEL>>, Simulation<WithoutHours>) {
    let old = Simulation::new(WithHours::default()).clients(1, |_, rng| rng.below(9));
    (old, Simulation::new(WithoutHours::default()))
}

#[test]
fn a_field_with_a_default_can_be_dropped_after_its_conversion() {
    let (old, new) = versions::<1>();
    let totals = old.upgrade_to(new).run(0..3);
    assert!(totals.upgrades > 9, "no server has gone back: {totals:?}");
}

#[test]
#[should_panic(expected = "unknown field `hours`")]
fn a_field_cannot_be_dropped_before_its_conversion() {
    let (old, new) = versions::<0>();
    old.upgrade_to(new).run(0..3);
}
