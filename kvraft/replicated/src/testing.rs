//! Tests a [`Machine`] on three simulated servers. It needs the feature `testing`.
//!
//! The servers run the code of a [`Replica`](crate::Replica), with simulated disks, network and
//! clocks. A seed decides every fault, so a failure can be repeated.
//!
//! Simulations run several times slower without optimisation. Set `opt-level = 1` under
//! `[profile.dev]` in your workspace's root manifest: Cargo ignores the profiles of dependencies.
//!
//! Feeds, a program's tasks and its own queries aren't simulated. Test them on a
//! [`LocalCluster`].

mod bursts;
mod hardware;
mod history;
mod local;
mod node;
mod observed;
mod operator;
mod run;
mod value;
mod version;

/// Random numbers that are the same for a seed.
pub use labrpc::Rng;
pub use local::LocalCluster;

use crate::Machine;
use hardware::Hardware;
use labrpc::{Plan, Trace};
use run::{Failure, Test};
use std::fmt::{self, Debug};
use std::io::Write;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use version::{AnyVersion, Next, Version};

/// With a slower `apply`, a run would do too few operations during its faults.
const MAX_APPLY_TIME: Duration = Duration::from_millis(100);

/// A test of a machine.
///
/// For each seed, clients call operations for 20 simulated seconds. Meanwhile, servers crash, pause
/// and take snapshots, disks get slow or full, clocks drift and begin again, and messages are lost,
/// late or duplicated. Every third seed also [replaces a server](Self::replace_servers). A client
/// repeats its call with a request id until it has the reply. Then the
/// [level](crate::Replica::upgrade) is raised, if that hasn't happened yet. The clients rest until
/// the next [deadline](Machine::deadline), for ten minutes at most, and do 30 more operations.
///
/// A run passes if
///
/// - the invariants and checks hold on every server, after each change,
/// - all servers have the same states and replies, also after they have loaded a snapshot,
/// - each operation is done once, and operations and reads are linearizable,
/// - a dropped call never begins, and a used request id is refused for another operation,
/// - a call of a [burst](Simulation::bursts) that says that nothing was done is never done,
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
    version: Version<M>,
    /// The versions from which the servers are upgraded, from the first one on.
    earlier: Vec<Rc<dyn AnyVersion>>,
    replaces_servers: bool,
    starts_upgraded: bool,
    hardware: Hardware,
}

/// What has happened in the runs of all seeds. Assert on it to see that a test does enough.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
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
    /// Restarts of a server with [another version](Simulation::upgrade_to).
    pub upgrades: u64,
    /// Servers that were [replaced](Simulation::replace_servers).
    pub replacements: u64,
    /// States that a server has compared with another server's, as real servers do.
    pub comparisons: u64,
    /// Calls that were refused with [`Error::Busy`](crate::Error::Busy).
    pub busy: u64,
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
        Self::with_initial(move |_| initial.clone())
    }

    /// Begins a test with the function with which your program makes its initial state. It gets the
    /// number of a server, from 1. So the test also finds initial states that differ.
    pub fn with_initial(initial: impl Fn(usize) -> M + 'static) -> Self {
        let version = Version {
            initial: Rc::new(initial),
            clients: Vec::new(),
            bursts: Vec::new(),
            slow_operations: Vec::new(),
            invariants: Vec::new(),
            checks: Vec::new(),
            upgrade_checks: Vec::new(),
        };
        Self {
            version,
            earlier: Vec::new(),
            replaces_servers: false,
            starts_upgraded: false,
            hardware: Hardware::default(),
        }
    }

    /// Adds clients, each with its own clone of `next`. That gets the reply to the client's last
    /// operation, or `None` at first, and returns its next operation.
    pub fn clients(
        mut self,
        count: usize,
        next: impl FnMut(Option<&M::Reply>, &mut Rng) -> M::Op + Clone + 'static,
    ) -> Self {
        for next in std::iter::repeat_n(next, count) {
            self.version.clients.push(Rc::new(move || Box::new(next.clone())));
        }
        self
    }

    /// Adds bursts of this many calls at once, at one server or spread over all. `next` returns
    /// the operation of each call, and no call is repeated.
    ///
    /// A burst begins a few seconds after the one before has ended. At some servers, its callers
    /// have a short [timeout](crate::Replica::with_timeout), or drop their calls. One more follows
    /// the faults: each of its calls must succeed or be refused, and the leader must stay.
    pub fn bursts(
        mut self,
        calls: usize,
        next: impl FnMut(&mut Rng) -> M::Op + Clone + 'static,
    ) -> Self {
        let make = move || -> Next<M> {
            let mut next = next.clone();
            Box::new(move |_, rng| next(rng))
        };
        self.version.bursts.push((calls, Rc::new(make)));
        self
    }

    /// Lets each operation and each expiry take this long. The server does nothing else meanwhile.
    /// In half of the runs, one server takes twice as long. By default, they take no time.
    ///
    /// # Panics
    /// If the time exceeds 100 ms.
    #[track_caller]
    pub fn apply_time(mut self, time: Duration) -> Self {
        self.hardware.apply_time = time;
        self.allow_apply_time(time)
    }

    /// Lets some operations take this long, in place of the [`apply_time`](Self::apply_time).
    ///
    /// # Panics
    /// If the time exceeds 100 ms.
    #[track_caller]
    pub fn slow_operations(mut self, time: Duration, is_slow: fn(&M::Op) -> bool) -> Self {
        self.version.slow_operations.push((time, is_slow));
        self.allow_apply_time(time)
    }

    #[track_caller]
    fn allow_apply_time(mut self, time: Duration) -> Self {
        assert!(
            time <= MAX_APPLY_TIME,
            "`apply_time` is {time:?}, but can be {MAX_APPLY_TIME:?} at most"
        );
        self.hardware.longest_apply = self.hardware.longest_apply.max(time);
        self
    }

    /// Makes the links between the servers long or narrow. By default, a round trip takes about
    /// 10 ms, whatever the size of a message is.
    ///
    /// # Panics
    /// If the round trip exceeds 500 ms, or a link carries less than 100,000 bytes a second.
    #[track_caller]
    pub fn links(mut self, round_trip: Duration, bytes_per_second: u64) -> Self {
        assert!(
            round_trip <= Duration::from_millis(500) && bytes_per_second >= 100_000,
            "links take {round_trip:?} and carry {bytes_per_second} bytes a second, but must take \
             500ms at most, and carry 100000 at least"
        );
        self.hardware.round_trip = round_trip;
        self.hardware.bytes_per_second = Some(bytes_per_second);
        self
    }

    /// Adds a condition that every state must meet.
    pub fn invariant(mut self, name: &str, holds: impl Fn(&M) -> bool + 'static) -> Self {
        self.version.invariants.push((name.into(), Rc::new(holds)));
        self
    }

    /// Adds a condition that every operation must meet. It gets the state before, the operation,
    /// the reply, and the state after.
    pub fn check(
        mut self,
        name: &str,
        holds: impl Fn(&M, &M::Op, &M::Reply, &M) -> bool + 'static,
    ) -> Self {
        self.version.checks.push((name.into(), Rc::new(holds)));
        self
    }

    /// Adds a condition that each [conversion](Machine::upgrade) must meet. It gets the states before
    /// and after.
    pub fn check_upgrade(mut self, name: &str, holds: impl Fn(&M, &M) -> bool + 'static) -> Self {
        self.version.upgrade_checks.push((name.into(), Rc::new(holds)));
        self
    }

    /// Upgrades the servers to the next version of the machine during the faults, one after the
    /// other. In half of the runs, the first server goes back once. Call it again for a third
    /// version.
    ///
    /// Each version has its own invariants and checks, which must also hold before its level is
    /// reached. Its clients use the servers of that version, and of later ones. States of different
    /// versions are compared as real servers compare them.
    pub fn upgrade_to<N: Testable>(self, next: Simulation<N>) -> Simulation<N> {
        let Test { mut versions, replaces_servers, starts_upgraded, hardware } = self.test();
        versions.extend(next.earlier);
        Simulation {
            version: next.version,
            earlier: versions,
            replaces_servers: replaces_servers || next.replaces_servers,
            starts_upgraded: starts_upgraded || next.starts_upgraded,
            hardware: Hardware {
                apply_time: hardware.apply_time.max(next.hardware.apply_time),
                longest_apply: hardware.longest_apply.max(next.hardware.longest_apply),
                is_slower: false,
                round_trip: hardware.round_trip.max(next.hardware.round_trip),
                bytes_per_second: next.hardware.bytes_per_second.or(hardware.bytes_per_second),
            },
        }
    }

    /// Lets faults and upgrades begin only when the state has the [level](Machine::LEVEL) of the
    /// first version. Use it if the next version drops the conversions to that level.
    pub fn start_upgraded(mut self) -> Self {
        self.starts_upgraded = true;
        self
    }

    /// Replaces one server in every run, and not only in every third, during the faults. In half of
    /// the runs, the old server is dead by then.
    pub fn replace_servers(mut self) -> Self {
        self.replaces_servers = true;
        self
    }

    /// Makes a run for each seed.
    ///
    /// # Panics
    /// If a run fails. The message has the reason, the last operations, a few faults that are
    /// enough for it, and the path of a page that shows the run. Finding these faults can take long,
    /// so the reason is first printed to standard error. Also panics without clients or seeds.
    #[track_caller]
    pub fn run(&self, seeds: Range<u64>) -> Totals {
        let test = self.test();
        let has_clients = test.versions.iter().any(|version| !version.clients().is_empty());
        assert!(has_clients && !seeds.is_empty(), "nothing is tested without clients and seeds");
        let mut totals = Totals::default();
        for seed in seeds {
            let test = test.for_seed(seed);
            let plan = test.random_plan(seed);
            if let (_, Err(failure)) = test.run(seed, &plan, Trace::off(), &mut totals) {
                let name = std::any::type_name::<M>();
                panic!("seed {seed} fails: {}", explain(&test, name, seed, plan, &failure));
            }
        }
        totals
    }

    fn test(&self) -> Test {
        let mut versions = self.earlier.clone();
        versions.push(Rc::new(self.version.clone()));
        Test {
            versions,
            replaces_servers: self.replaces_servers,
            starts_upgraded: self.starts_upgraded,
            hardware: self.hardware,
        }
    }
}

/// Looks for a run with fewer faults that fails in the same way, and describes it.
fn explain(test: &Test, machine: &str, seed: u64, plan: Plan, failure: &Failure) -> String {
    let why = &failure.text;
    let run = |plan: &Plan, seed, trace| test.run(seed, plan, trace, &mut Totals::default());
    let fails = |plan: &Plan, seed| {
        let (_, result) = run(plan, seed, Trace::off());
        result.is_err_and(|it| it.text.lines().next() == why.lines().next())
    };
    // `cargo test` would hold back the output of `eprintln!` until the test ends.
    let notice = format!("seed {seed} fails: {why}\nlooking for a run with fewer faults…\n");
    let _ = std::io::stderr().write_all(notice.as_bytes());
    let (plan, seed) = match Plan::new(Vec::new()) {
        none if fails(&none, seed) => (none, seed),
        // Each run would print the panic.
        _ if failure.is_panic => (plan, seed),
        _ => plan.shrink(seed, 3, fails),
    };
    let (world, Err(Failure { text: why, .. })) = run(&plan, seed, Trace::all()) else {
        return format!(
            "{why}\nIt doesn't fail each time, so the machine or a client isn't deterministic."
        );
    };
    let name = machine.replace(|it: char| !it.is_alphanumeric(), "_");
    // Several tests of one machine can fail with the same seed.
    let path = std::env::temp_dir().join(format!("{name}-{seed}-{:x}.html", world.fingerprint()));
    let page = match viewer::write_html(&world, &path) {
        Ok(()) => format!("open {} in a browser", path.display()),
        Err(error) => format!("can't write {}: {error}", path.display()),
    };
    let faults = if plan.0.is_empty() { " none\n".into() } else { format!("\n{plan}") };
    format!("{why}\nfaults:{faults}{page}")
}

impl<M: Machine> Clone for Simulation<M> {
    fn clone(&self) -> Self {
        Self { version: self.version.clone(), earlier: self.earlier.clone(), ..*self }
    }
}

impl<M: Machine> Debug for Simulation<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Version { clients, invariants, checks, .. } = &self.version;
        f.debug_struct("Simulation")
            .field("clients", &clients.len())
            .field("invariants", &invariants.iter().map(|(name, _)| name).collect::<Vec<_>>())
            .field("checks", &checks.iter().map(|(name, _)| name).collect::<Vec<_>>())
            .field("earlier_versions", &self.earlier.len())
            .field("replaces_servers", &self.replaces_servers)
            .field("starts_upgraded", &self.starts_upgraded)
            .field("hardware", &self.hardware)
            .finish_non_exhaustive()
    }
}
