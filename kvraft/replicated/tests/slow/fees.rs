//! The upgrade that the guide shows.

use replicated::testing::Simulation;
use replicated::{At, Machine};
use serde::{Deserialize, Serialize};

mod old {
    use super::{At, Deserialize, Machine, Serialize};

    #[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
    pub struct Till {
        sum: u64,
    }

    impl Machine for Till {
        type Op = u64;
        type Reply = u64;

        fn apply(&mut self, amount: &u64, _: At) -> u64 {
            self.sum += amount;
            self.sum
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Till {
    sum: u64,
    #[serde(default)]
    fees: u64,
}

impl Machine for Till {
    type Op = u64;
    type Reply = u64;
    const LEVEL: u16 = 1;

    fn apply(&mut self, amount: &u64, at: At) -> u64 {
        let fee = u64::from(at.level >= 1);
        self.sum += amount + fee;
        self.fees += fee;
        self.sum
    }

    fn upgrade(&mut self, at: At) {
        if at.level == 1 {
            self.fees = self.sum / 100;
        }
    }
}

#[test]
fn the_upgrade_is_safe() {
    let old = Simulation::new(old::Till::default()).clients(2, |_, rng| rng.below(500));
    let new = Simulation::new(Till::default())
        .clients(1, |_, rng| rng.below(500))
        .check("a payment is never lost", |before, amount, _reply, after| {
            after.sum >= before.sum + amount
        })
        .check_upgrade("the conversion keeps the sum", |before, after| after.sum == before.sum);
    old.upgrade_to(new).run(0..3);
}
