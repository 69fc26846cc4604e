//! Versions of a machine with hash maps and a table. Some versions have a mistake.

use replicated::testing::{Rng, Simulation};
use replicated::{At, Machine, Table};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::fmt::Debug;
use std::marker::PhantomData;

pub trait Version:
    Clone + Debug + Default + PartialEq + Serialize + DeserializeOwned + Send + 'static
{
    type Op: Debug + Serialize + DeserializeOwned;
    type Journal: Extend<(u64, Line)>
        + Clone
        + Debug
        + Default
        + PartialEq
        + Serialize
        + DeserializeOwned
        + Send;
    const LEVEL: u16;

    /// Returns the fee of a payment.
    fn fee(&mut self, _level: u16) -> u64 {
        0
    }

    fn upgrade(&mut self, _sum: u64) {}

    fn level(_: &Self::Op) -> u16 {
        Self::LEVEL
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct First {}

#[derive(Debug, Serialize, Deserialize)]
pub enum NoOp {}

impl Version for First {
    type Op = NoOp;
    type Journal = BTreeMap<u64, Line>;
    const LEVEL: u16 = 0;
}

/// Has a table, new fields, a conversion, a new rule and a new operation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, bound(serialize = "", deserialize = "M: Default"))]
pub struct Second<M = Correct> {
    pub fees: HashMap<u16, u64>,
    pub sum_at_upgrade: Option<u64>,
    pub upgrades: u64,
    #[serde(skip)]
    mistake: PhantomData<M>,
}

pub trait Mistake: Clone + Debug + Default + PartialEq + Send + 'static {
    /// The level from which payments have a fee.
    const FEE_LEVEL: u16 = 1;
    const AUDIT_LEVEL: u16 = 1;
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Correct;

impl Mistake for Correct {}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct FeeAtOnce;

impl Mistake for FeeAtOnce {
    const FEE_LEVEL: u16 = 0;
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct ForgottenLevel;

impl Mistake for ForgottenLevel {
    const AUDIT_LEVEL: u16 = 0;
}

#[derive(Debug, Serialize, Deserialize)]
pub enum NewOp {
    Audit,
}

impl<M: Mistake> Version for Second<M> {
    type Op = NewOp;
    type Journal = Table<u64, Line>;
    const LEVEL: u16 = 1;

    fn fee(&mut self, level: u16) -> u64 {
        if level >= 1 {
            *self.fees.entry(level).or_default() += 1;
        }
        u64::from(level >= M::FEE_LEVEL)
    }

    fn upgrade(&mut self, sum: u64) {
        self.sum_at_upgrade = Some(sum);
        self.upgrades += 1;
    }

    fn level(_: &NewOp) -> u16 {
        M::AUDIT_LEVEL
    }
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(bound = "")]
pub struct Till<V: Version> {
    pub sum: u64,
    pub seats: HashSet<u64>,
    pub by_seat: HashMap<u64, HashSet<u64>>,
    pub journal: V::Journal,
    pub new: V,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Line {
    pub key: u64,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(bound = "")]
pub enum Op<V: Version> {
    Pay(u64),
    Seats(HashSet<u64>),
    /// A mistake: writes any seat into the journal. The reply doesn't show which.
    AnySeat,
    New(V::Op),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Receipt {
    pub sum: u64,
    pub seats: HashSet<u64>,
}

impl<V: Version> Machine for Till<V> {
    type Op = Op<V>;
    type Reply = Receipt;
    const LEVEL: u16 = V::LEVEL;

    fn apply(&mut self, op: &Op<V>, at: At) -> Receipt {
        match op {
            Op::Pay(amount) => {
                self.sum += amount + self.new.fee(at.level);
                self.journal.extend([(at.index, Line { key: *amount })]);
            }
            Op::Seats(seats) => {
                self.seats.clone_from(seats);
                self.by_seat.insert(at.index % 4, seats.clone());
            }
            Op::AnySeat => {
                let key = self.seats.iter().next().copied().unwrap_or_default();
                self.journal.extend([(at.index, Line { key })]);
            }
            Op::New(op) => assert!(at.level >= V::level(op)),
        }
        Receipt { sum: self.sum, seats: self.seats.clone() }
    }

    fn upgrade(&mut self, _: At) {
        self.new.upgrade(self.sum);
    }

    fn level(op: &Op<V>) -> u16 {
        if let Op::New(op) = op { V::level(op) } else { 0 }
    }
}

fn old_op<V: Version>(rng: &mut Rng) -> Op<V> {
    if rng.chance(1, 2) {
        Op::Pay(rng.below(9))
    } else {
        Op::Seats((0..5).map(|_| rng.below(99)).collect())
    }
}

pub fn first() -> Simulation<Till<First>> {
    Simulation::new(Till::default()).clients(2, |_, rng| old_op(rng))
}

pub fn second<M: Mistake>() -> Simulation<Till<Second<M>>> {
    Simulation::new(Till::<Second<M>>::default())
        .clients(1, |_, rng| if rng.chance(1, 40) { Op::New(NewOp::Audit) } else { old_op(rng) })
        .invariant("the state is converted once", |it| it.new.upgrades <= 1)
        .check("a payment adds a line", |before, op, reply, after| {
            let lines = usize::from(matches!(op, Op::Pay(_)));
            after.journal.len() == before.journal.len() + lines && reply.sum == after.sum
        })
}
