//! A small service for gateways, which remember its writes. Each other one would compile a server once more.

use kvraft::rsm::{Outcome, Sessions};
use kvraft_engine::Hosted;
use serde::{Deserialize, Serialize};

/// Adds numbers.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Sum {
    pub total: u64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Op {
    Add(u64),
    /// Only the later version knows this one.
    Double,
    /// Reads what each of some people gets of 100 more than the total. Panics at 0.
    Share(u64),
}

impl Hosted for Sum {
    type Op = Op;
    type Reply = u64;

    fn apply(&mut self, op: &Op) -> Outcome<u64> {
        match op {
            Op::Add(number) => self.total += number,
            Op::Double => self.total *= 2,
            Op::Share(people) => return Outcome::Done((self.total + 100) / people),
        }
        Outcome::Done(self.total)
    }

    fn sessions(&mut self, _: &Op) -> Option<&mut Sessions<u64>> {
        None
    }

    fn is_read(op: &Op) -> bool {
        matches!(op, Op::Share(_))
    }

    fn level(&self) -> u16 {
        1
    }

    fn needs(op: &Op) -> u16 {
        (*op == Op::Double).into()
    }

    fn save(&self) -> Vec<u8> {
        labgob::encode(self)
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        labgob::decode(state).map(|loaded| *self = loaded)
    }
}
