//! Finds a short way to break a protocol. Start at [`Simulation`].
//!
//! # A run
//!
//! A seed decides the delays of messages, and the random numbers of nodes. Without faults, that
//! gives one run. A [`Deviation`] is a single fault at one message, or at one step of a node. A
//! seed and a list of deviations describe a run completely, so a process needs neither `Clone` nor
//! `Hash`. Each run has three phases:
//!
//! 1. Deviations begin [`during`](Simulation::during) the first two seconds.
//! 2. Each ends after its [duration](Simulation::durations), so all nodes and links are back. The
//!    run goes on for the longest duration, in which late messages can do their harm.
//! 3. The run ends when each [`eventually`](Simulation::eventually) has held, and fails if that
//!    doesn't happen [`within`](Simulation::within) ten seconds. Then each
//!    [`finally`](Simulation::finally) must hold.
//!
//! # Faults
//!
//! A run can have each kind of [`Deviation`]. It also has what real nodes meet, and a plain
//! [`World`] lacks:
//!
//! - Each clock begins at its own time, below twice the longest duration, and at zero after a
//!   restart. It can [drift](Simulation::max_drift). That includes clients.
//! - After a pause, a node may get its messages before its overdue wake-up.
//! - A crash can interrupt a node's first boot, unless the setup makes further steps. It can also
//!   come between the sends of the node's last step in the setup.
//!
//! # Which runs are made
//!
//! | method | runs | a failure has |
//! |---|---|---|
//! | none, or [`seeds`](Simulation::seeds) | one for each seed, with a random mix and rate of deviations | few deviations: it is shrunk |
//! | [`search`](Simulation::search) | all with one deviation, then all with two, and so on | the fewest deviations for these seeds |
//! | [`replay`](Simulation::replay) | one | |
//!
//! Random runs reach long chains of faults. Each seed favours a few kinds, and aims some of them at
//! certain messages, or at the steps with certain [notes](Context::note) or writes. The search
//! tries the short chains one by one. The results don't depend on the number of threads. Another
//! version may draw other faults for a seed, but a saved case keeps its meaning.
//!
//! Half of the seeds count time in messages. After a few have arrived, a fault hits a sender or a
//! receiver, and usually ends the earlier faults. So one failover follows another, whatever the
//! timeouts are. These runs also have *windows*, in which all messages from or to one node have
//! the same fate. A window is one deviation:
//!
//! | in a case | meaning |
//! |---|---|
//! | `lose-from n0-n1#2 90ms` | From this message on, all messages from n0 are lost for 90 ms. |
//! | `delay-to:200ms n0-n1#2 90ms` | Those to n1 are each 200 ms late. |
//! | `delay-at-once-to:200ms n0-n1#2 90ms` | They arrive together and in order, after 200 ms. |
//! | `repeat-to:…`, `repeat-at-once-to:…` | They arrive, and then again in one of these ways. |
//! | `instead isolate n2#4 1s` | The earlier faults end when this one begins. Delayed messages stay late. |
//!
//! # Stories
//!
//! A story has at most 60 lines: the deviations, the violation, and the messages, writes and
//! notes that lead to them. Steps whose notes have a number from your property's error rank
//! higher. The command that replays the failure also prints all other lines.
//!
//! # Limits
//!
//! - The search tries the given seeds and durations, not all timings. It proves nothing beyond
//!   the runs that its [`Report`] names.
//! - The search opens no windows, and ends no fault early.
//! - A node fails at one of its steps, at the start of `during`, or when another one crashes.
//! - A crash during a [slow sync](World::set_sync_time) keeps a random prefix of the unsynced
//!   writes. The search tries each prefix only for the writes of the latest step.
//! - Disks are never lost or full. What the setup sets, such as a [drift](World::set_drift) or a
//!   lossy [network](World::set_network), stays for the whole run. The documentation of `runtime`
//!   lists what else differs on real nodes.
//! - With more than 64 nodes, faults that name other nodes treat every 64th node alike.
//! - A run fails after a million events. A step that never returns hangs the test, which prints
//!   the case after ten seconds.

// The functions of these modules are inline, so that only programs that use them compile them.
mod campaign;
mod case;
mod chooser;
mod command;
mod dice;
mod explain;
mod panics;
mod property;
mod report;
mod run;
mod scope;
mod search;
mod shrink;
mod story;
mod watchdog;

pub use property::Verdict;
pub use report::{Failure, Report};
pub use scope::Deviation;

use crate::{Codec, Context, NodeId, Process, Wire, World};
use case::Case;
use property::Property;
use scope::{Kinds, Scope};
use std::fmt;
use std::ops::Range;
use std::time::Duration;
use watchdog::Watchdog;

type Setup<'a, P> = dyn Fn(&mut World<P>) + Sync + 'a;
type Filter<'a, M> = dyn Fn(NodeId, NodeId, &M) -> bool + Sync + 'a;
type Call<'a, P> = dyn Fn(&mut P, &mut Context<'_, <P as Process>::Message>) + Sync + 'a;
type Reporter<'a, P> = dyn Fn(&World<P>, &Failure) -> String + Sync + 'a;

/// A test of a protocol: its nodes, its properties, and the faults that it must survive.
///
/// By default, [`check`](Self::check) makes 1,000 runs with random faults, on all cores. It repeats
/// some of them to check that the processes are deterministic. The [module](self) describes a run,
/// and the [crate] begins with a whole test.
///
/// A property gets the world after a step. Each run has its own clone of the closure, so a `move`
/// closure can remember what it has seen:
///
/// ```
/// use labrpc::{NodeId, Persister, Simulation};
/// use std::time::Duration;
///
/// let (node, mut longest) = (NodeId::new(0), 0);
/// let failure = Simulation::new(|world| {
///     world.add(|_| ());
///     world.poke(node, |(), cx| cx.disk.append(1, b"old"));
/// })
/// .poke_at(Duration::from_millis(100), node, |(), cx| {
///     cx.disk.truncate(1);
///     cx.disk.append(1, b"new");
/// })
/// .always("the log never shrinks", move |world| {
///     longest = longest.max(world.disk(node).log().end);
///     world.disk(node).log().end == longest
/// })
/// .run()
/// .unwrap_err();
/// assert!(failure.to_string().contains("n0 crashes in this step, after 1 of 2 writes"));
/// ```
#[must_use = "a simulation does nothing until you call `check` or `run`"]
pub struct Simulation<'a, P: Process> {
    setup: Box<Setup<'a, P>>,
    codec: Codec<P::Message>,
    pokes: Vec<Poke<'a, P>>,
    always: Vec<Property<'a, P>>,
    eventually: Vec<Property<'a, P>>,
    sometimes: Vec<Property<'a, P>>,
    finally: Vec<Property<'a, P>>,
    within: Duration,
    scope: Scope,
    filter: Option<Box<Filter<'a, P::Message>>>,
    strategy: Strategy,
    seeds: Option<Range<u64>>,
    jobs: Option<usize>,
    reporters: Vec<Box<Reporter<'a, P>>>,
    watchdog: Watchdog,
}

struct Poke<'a, P: Process> {
    at: Duration,
    node: NodeId,
    call: Box<Call<'a, P>>,
}

#[derive(Clone, Debug)]
enum Strategy {
    Random,
    Search { max_deviations: usize, max_runs: u64 },
    Replay(Case),
    ExactReplay(Case),
}

impl<'a, P: Process> Simulation<'a, P> {
    /// Creates a test. For each run, `setup` gets an empty world with a
    /// [reliable](crate::Network::reliable) network, and [adds](World::add) the nodes. All times
    /// in the other methods are simulated, and count from the end of the setup.
    pub fn new(setup: impl Fn(&mut World<P>) + Sync + 'a) -> Self
    where
        P::Message: Wire,
    {
        Self::with_codec(Codec::of(), setup)
    }

    /// Creates a test whose messages have their own [codec](Codec).
    pub fn with_codec(codec: Codec<P::Message>, setup: impl Fn(&mut World<P>) + Sync + 'a) -> Self {
        Self {
            setup: Box::new(setup),
            codec,
            pokes: Vec::new(),
            always: Vec::new(),
            eventually: Vec::new(),
            sometimes: Vec::new(),
            finally: Vec::new(),
            within: Duration::from_secs(10),
            scope: Scope::default(),
            filter: None,
            strategy: Strategy::Random,
            seeds: None,
            jobs: None,
            reporters: Vec::new(),
            watchdog: Watchdog::default(),
        }
    }

    /// [Calls](World::poke) a node at this time, as its program would. The calls to a node keep
    /// their order. They wait while it is down or paused, and one is repeated if a crash interrupts
    /// its writes. A story numbers them from 1, in the order in which you add them.
    pub fn poke_at(
        mut self,
        at: Duration,
        node: NodeId,
        call: impl Fn(&mut P, &mut Context<'_, P::Message>) + Sync + 'a,
    ) -> Self {
        self.pokes.push(Poke { at, node, call: Box::new(call) });
        self
    }

    // ---- properties --------------------------------------------------------------------------

    /// Demands that a property holds after each step of each run. It returns a `bool`, or a
    /// `Result` whose error says what is wrong. Nodes may be [down](World::node). If you set a
    /// sync time, a crash can still undo what a node shows while it [is
    /// syncing](World::is_syncing).
    pub fn always<V: Verdict>(
        mut self,
        name: &str,
        holds: impl FnMut(&World<P>) -> V + Clone + Sync + 'a,
    ) -> Self {
        self.always.push(Property::new(name, holds));
        self
    }

    /// Demands that a property holds at some moment after the faults of each run. It is first
    /// called when they have ended, so it can compare later states with that one.
    pub fn eventually<V: Verdict>(
        mut self,
        name: &str,
        holds: impl FnMut(&World<P>) -> V + Clone + Sync + 'a,
    ) -> Self {
        self.eventually.push(Property::new(name, holds));
        self
    }

    /// Demands that a property holds after some step of some run. Use it for the situations that
    /// the test is meant to reach.
    pub fn sometimes<V: Verdict>(
        mut self,
        name: &str,
        holds: impl FnMut(&World<P>) -> V + Clone + Sync + 'a,
    ) -> Self {
        self.sometimes.push(Property::new(name, holds));
        self
    }

    /// Demands that a property holds at the end of each run. Use it for a check that is too slow
    /// for each step, such as that of a history. After a failure, it is also called in shortened
    /// runs, to find where the story ends.
    pub fn finally<V: Verdict>(
        mut self,
        name: &str,
        holds: impl FnMut(&World<P>) -> V + Clone + Sync + 'a,
    ) -> Self {
        self.finally.push(Property::new(name, holds));
        self
    }

    /// Sets how long a run waits for its [`eventually`](Self::eventually). The default is 10 s.
    pub fn within(mut self, time: Duration) -> Self {
        self.within = time;
        self
    }

    // ---- faults ------------------------------------------------------------------------------

    /// Does nothing: every simulation has [all faults](self#faults).
    pub fn all_faults(self) -> Self {
        self
    }

    /// Sets by how many parts per million each clock can be fast or slow. The default is 50,000, or
    /// 5%. Real clocks drift far less, which a run of seconds wouldn't show. Neither `during` nor
    /// `faulty_nodes` limits the drift.
    ///
    /// # Panics
    /// If `ppm` is a million or more.
    #[track_caller]
    pub fn max_drift(mut self, ppm: u32) -> Self {
        assert!(ppm < 1_000_000, "a drift of {ppm} ppm would stop a clock: give less than 1000000");
        self.scope.max_drift_ppm = ppm.cast_signed();
        self
    }

    /// Allows only these kinds of deviations. By default, all are allowed.
    pub fn deviations(mut self, kinds: impl IntoIterator<Item = Deviation>) -> Self {
        self.scope.wanted = Kinds::of(&Vec::from_iter(kinds));
        self
    }

    /// Sets when deviations can begin. The default is the first 2 s. A
    /// [window](self#which-runs-are-made) closes at the end of this time.
    pub fn during(mut self, times: Range<Duration>) -> Self {
        self.scope.during = times;
        self
    }

    /// Sets how long deviations last. The default is 20 ms and 500 ms. Give one duration below your
    /// protocol's timeouts, and one above them. The search tries each. Random runs draw from a
    /// small fraction to twice each duration, and a fault can end early when the next one begins.
    ///
    /// # Panics
    /// If there is no duration.
    #[track_caller]
    pub fn durations(mut self, durations: impl IntoIterator<Item = Duration>) -> Self {
        self.scope.durations = Vec::from_iter(durations);
        self.scope.durations.sort_unstable();
        self.scope.durations.dedup();
        assert!(!self.scope.durations.is_empty(), "`durations` needs at least one duration");
        self
    }

    /// Lets only these nodes crash, pause, be cut off or have a window. Use it to spare clients.
    /// A window at a server still affects that server's messages to or from a client.
    pub fn faulty_nodes(mut self, nodes: impl IntoIterator<Item = NodeId>) -> Self {
        self.scope.nodes = Some(Vec::from_iter(nodes));
        self
    }

    /// Lets at most this many nodes be down, paused, cut off or in a window at a time, and turns
    /// off [partitions](Deviation::Partition). By default, there is no limit.
    pub fn max_faulty(mut self, nodes: usize) -> Self {
        self.scope.max_faulty = Some(nodes);
        self
    }

    /// Lets only some links or kinds of messages have losses, delays and repetitions, also in
    /// windows. `filter` gets the sender, the receiver and the message. The faults of nodes still
    /// affect all messages.
    #[doc(alias = "links")]
    pub fn faulty_messages(
        mut self,
        filter: impl Fn(NodeId, NodeId, &P::Message) -> bool + Sync + 'a,
    ) -> Self {
        self.filter = Some(Box::new(filter));
        self
    }

    // ---- runs --------------------------------------------------------------------------------

    /// Sets the seeds. The default is `0..1000`, and `0..1` for a search. If your nodes have random
    /// timeouts, search several seeds: another one may fail with fewer deviations.
    ///
    /// The environment variable `LAB_SEEDS` raises the number of random runs, and never lowers it.
    ///
    /// # Panics
    /// If the range is empty.
    #[track_caller]
    pub fn seeds(mut self, seeds: Range<u64>) -> Self {
        assert!(!seeds.is_empty(), "the seeds {seeds:?} are empty, so nothing would be tested");
        self.seeds = Some(seeds);
        self
    }

    /// Replaces the random runs by a systematic search: the run without faults, then every run with
    /// one deviation, and so on up to `max_deviations`. Each message and each step has at most one.
    ///
    /// The search makes at most `max_runs`. It samples evenly the level that exceeds this budget.
    /// That isn't a failure, but the [`Report`] says so.
    ///
    /// ```
    /// use labrpc::{Deviation, Simulation};
    /// let report = Simulation::new(|world| {
    ///     let receiver = world.add(|_| ());
    ///     world.add(move |cx| (0..3).for_each(|_| cx.send(receiver, ())));
    /// })
    /// .deviations([Deviation::Lose])
    /// .search(2, 100_000)
    /// .check();
    /// assert_eq!(report.runs(), 1 + 3 + 3);
    /// assert_eq!(report.searched_up_to(), Some(2));
    /// ```
    ///
    /// # Panics
    /// If `max_runs` is 0.
    #[track_caller]
    pub fn search(mut self, max_deviations: usize, max_runs: u64) -> Self {
        assert!(max_runs > 0, "a search with 0 runs would test nothing");
        self.strategy = Strategy::Search { max_deviations, max_runs };
        self
    }

    /// Makes only the run of a [`Failure::case`], and ignores [`sometimes`](Self::sometimes). The
    /// [command](Failure::command) of a failure does the same through the variable `LABRPC_REPLAY`.
    ///
    /// A case names messages and steps by their numbers. After a change of the protocol, it may
    /// hit other events, or none. The report warns of each deviation that hasn't happened.
    ///
    /// # Panics
    /// If the text isn't a case.
    #[track_caller]
    pub fn replay(mut self, case: &str) -> Self {
        match case.parse() {
            Ok(case) => self.strategy = Strategy::Replay(case),
            Err(why) => panic!("{why}"),
        }
        self
    }

    /// Like [`replay`](Self::replay), but fails unless all deviations of the case happen. Use it
    /// for a regression test.
    #[track_caller]
    pub fn replay_exactly(mut self, case: &str) -> Self {
        match case.parse() {
            Ok(case) => self.strategy = Strategy::ExactReplay(case),
            Err(why) => panic!("{why}"),
        }
        self
    }

    /// Sets the number of threads. By default, or with 0, there is one for each core.
    pub fn jobs(mut self, threads: usize) -> Self {
        self.jobs = (threads > 0).then_some(threads);
        self
    }

    /// Passes the world of the failing run to `report`, with its whole [trace](World::trace), and
    /// adds the result to the text of the failure. `.on_failure(viewer::page("run.html"))` draws
    /// it.
    pub fn on_failure(
        mut self,
        report: impl Fn(&World<P>, &Failure) -> String + Sync + 'a,
    ) -> Self {
        self.reporters.push(Box::new(report));
        self
    }

    /// Makes the runs, and prints what they have covered.
    ///
    /// # Panics
    /// With the story of a [failure](Self::run).
    #[track_caller]
    pub fn check(&self) -> Report {
        match self.run() {
            Ok(report) => {
                println!("{report}");
                if let (Some(test), Some(warning)) = (command::test_name(), report.warning()) {
                    watchdog::warn(&format!("{test}: {warning}"));
                }
                report
            }
            Err(failure) => panic!("{failure}"),
        }
    }

    /// Makes the runs.
    ///
    /// # Errors
    /// If a property fails, if a process or a property panics, if a message can't be decoded, if
    /// the same run gives different events, or if no run has had a fault.
    pub fn run(&self) -> Result<Report, Box<Failure>> {
        self.watchdog.guard(|| match command::requested_case(&|| self.tags()) {
            Some(case) => self.run_with(&Strategy::Replay(case)),
            None => self.run_with(&self.strategy),
        })
    }
}

impl<P: Process> fmt::Debug for Simulation<'_, P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Simulation")
            .field("scope", &self.scope)
            .field("strategy", &self.strategy)
            .field("seeds", &self.seeds)
            .finish_non_exhaustive()
    }
}
