//! A small service for the tests: a purse of coins. It refuses to pay more coins than it has.

use kvraft::rsm::{Outcome, Service, Sessions};
use serde::{Deserialize, Serialize};

/// An operation on the purse. The result is always the number of coins afterwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Op {
    Put(u64),
    /// Takes coins. The purse refuses if it has fewer. If it has fewer than 1000 and is asked for
    /// 1000 or more, it refuses even before the operation is proposed.
    Take(u64),
    Count,
    /// Like `Put`, but without a session, so that a retry adds the coins again.
    Gift(u64),
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Purse {
    pub coins: u64,
    pub sessions: Sessions<u64>,
    /// If set, `Take` panics.
    #[serde(skip)]
    pub has_bugs: bool,
}

impl Service for Purse {
    type Op = Op;
    type Reply = u64;

    fn apply(&mut self, op: &Op) -> Outcome<u64> {
        match op {
            Op::Put(n) | Op::Gift(n) => self.coins = self.coins.saturating_add(*n),
            Op::Take(_) if self.has_bugs => panic!("a bug in the service"),
            Op::Take(n) if *n > self.coins => return Outcome::Refused(self.coins),
            Op::Take(n) => self.coins -= n,
            Op::Count => {}
        }
        Outcome::Done(self.coins)
    }

    fn sessions(&mut self, op: &Op) -> Option<&mut Sessions<u64>> {
        (!matches!(op, Op::Gift(_))).then_some(&mut self.sessions)
    }

    fn is_read(op: &Op) -> bool {
        *op == Op::Count
    }

    fn refuses(&self, op: &Op) -> Option<u64> {
        matches!(op, Op::Take(1_000..)).then_some(self.coins).filter(|&coins| coins < 1_000)
    }

    fn save(&self) -> Vec<u8> {
        labgob::encode(self)
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        labgob::decode(state).map(|loaded| *self = loaded)
    }
}
