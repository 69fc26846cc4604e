//! Tests a [`Machine`] on three simulated servers. It needs the feature `testing`.
//!
//! The servers run the code of a [`Replica`](crate::Replica), with simulated disks, network and
//! clocks. A seed decides every fault, so a failure can be repeated.

mod node;
mod observed;
mod run;

/// Random numbers that are the same for a seed.
pub use labrpc::Rng;

use crate::Machine;
use labrpc::{Plan, Trace};
use run::{Run, random_plan};
use std::fmt::Debug;
use std::ops::Range;

/// A test of a machine.
///
/// For each seed, clients call operations for 20 simulated seconds. Meanwhile, servers crash, pause
/// and take snapshots, clocks drift, and messages are lost, late or duplicated. A client repeats
/// its call with a request id until it has the reply. Then the clients rest until the next
/// [deadline](Machine::deadline), for ten minutes at most, and do 30 more operations.
///
/// A run passes if
///
/// - the invariants hold on every server, after each operation and each expiry,
/// - all servers have the same states and replies, also after they have loaded a snapshot,
/// - each operation is done once, and operations and reads are linearizable,
/// - and nothing panics, or gets stuck.
///
/// ```
/// use replicated::testing::Simulation;
/// use replicated::{At, Machine};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
/// struct Stock(i64);
///
/// impl Machine for Stock {
///     type Op = i64;
///     type Reply = bool;
///
///     fn apply(&mut self, change: &i64, _: At) -> bool {
///         (self.0 + change >= 0).then(|| self.0 += change).is_some()
///     }
/// }
///
/// Simulation::new(Stock(5))
///     .clients(3, |last, _| if last == Some(&false) { 10 } else { -3 })
///     .invariant("nothing is sold twice", |stock| stock.0 >= 0)
///     .run(0..3);
/// ```
#[must_use = "`run` runs the test"]
pub struct Simulation<M: Machine> {
    initial: M,
    clients: Vec<Box<dyn Fn() -> Next<M>>>,
    invariants: Vec<Invariant<M>>,
}

type Next<M> = Box<dyn FnMut(Option<&<M as Machine>::Reply>, &mut Rng) -> <M as Machine>::Op>;

type Invariant<M> = (String, Box<dyn Fn(&M) -> bool>);

/// What has happened in the runs of all seeds. Assert on it to see that a test does enough.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Totals {
    /// Operations whose reply a client has got.
    pub operations: u64,
    /// Calls that were repeated after an unknown outcome.
    pub repeats: u64,
    /// Log entries at which [`Machine::expire`] was called.
    pub expiries: u64,
    /// Snapshots that servers have loaded.
    pub snapshots: u64,
}

/// A machine whose states and replies can be compared and shown. Deriving these traits implements
/// it.
pub trait Testable:
    Machine<Op: Debug, Reply: Clone + Debug + PartialEq> + Clone + Debug + PartialEq
{
}

impl<M: Machine<Op: Debug, Reply: Clone + Debug + PartialEq> + Clone + Debug + PartialEq> Testable
    for M
{
}

impl<M: Testable> Simulation<M> {
    /// Begins a test with the state before the first operation.
    pub fn new(initial: M) -> Self {
        Self { initial, clients: Vec::new(), invariants: Vec::new() }
    }

    /// Adds clients, each with its own clone of `next`. That gets the reply to the client's last
    /// operation, or `None` at first, and returns its next operation.
    pub fn clients(
        mut self,
        count: usize,
        next: impl FnMut(Option<&M::Reply>, &mut Rng) -> M::Op + Clone + 'static,
    ) -> Self {
        for next in std::iter::repeat_n(next, count) {
            self.clients.push(Box::new(move || Box::new(next.clone())));
        }
        self
    }

    /// Adds a condition that every state must meet.
    pub fn invariant(mut self, name: &str, holds: impl Fn(&M) -> bool + 'static) -> Self {
        self.invariants.push((name.into(), Box::new(holds)));
        self
    }

    /// Makes a run for each seed.
    ///
    /// # Panics
    /// If a run fails. The message has the reason, the last operations, a few faults that are
    /// enough for it, and the path of a page that shows the run. Also without clients or seeds.
    #[track_caller]
    pub fn run(&self, seeds: Range<u64>) -> Totals {
        assert!(
            !self.clients.is_empty() && !seeds.is_empty(),
            "nothing is tested without clients and seeds"
        );
        let mut totals = Totals::default();
        for seed in seeds {
            let plan = random_plan(seed);
            match Run::new(self, seed, totals).run(&plan, Trace::off()).1 {
                Ok(more) => totals = more,
                Err(why) => panic!("seed {seed} fails: {}", self.explain(seed, plan, &why)),
            }
        }
        totals
    }

    /// Looks for a run with fewer faults that fails in the same way, and describes it.
    fn explain(&self, seed: u64, plan: Plan, failure: &run::Failure) -> String {
        let why = &failure.text;
        let run =
            |plan: &Plan, seed, trace| Run::new(self, seed, Totals::default()).run(plan, trace);
        let fails = |plan: &Plan, seed| {
            run(plan, seed, Trace::off())
                .1
                .is_err_and(|it| it.text.lines().next() == why.lines().next())
        };
        let (plan, seed) = match Plan::new(Vec::new()) {
            none if fails(&none, seed) => (none, seed),
            // Each run would print the panic.
            _ if failure.is_panic => (plan, seed),
            _ => plan.shrink(seed, 3, fails),
        };
        let (world, Err(run::Failure { text: why, .. })) = run(&plan, seed, Trace::all()) else {
            return format!(
                "{why}\nIt doesn't fail each time, so the machine or a client isn't deterministic."
            );
        };
        let name = std::any::type_name::<M>().replace(|it: char| !it.is_alphanumeric(), "_");
        let path = std::env::temp_dir().join(format!("{name}-{seed}.html"));
        let page = match viewer::write_html(&world, &path) {
            Ok(()) => format!("open {} in a browser", path.display()),
            Err(error) => format!("can't write {}: {error}", path.display()),
        };
        let faults = if plan.0.is_empty() { " none\n".into() } else { format!("\n{plan}") };
        format!("{why}\nfaults:{faults}{page}")
    }
}
