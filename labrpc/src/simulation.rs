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
//! At least half of the seeds count time in messages. After a few have arrived, a fault hits a
//! sender or a receiver, and usually ends the earlier faults. So one failover follows another,
//! whatever the timeouts are. These *chains* also have *windows*, in which all messages from or to
//! one node have the same fate. A window is one deviation.
//!
//! Two seeds in five also aim at restarts. A node crashes after a rare step, and the messages of
//! that step are late or lost. Or one node restarts again and again, and each time gets messages
//! that were meant for its last life.
//!
//! If a [`sometimes`](Simulation::sometimes) is rare, every second run from the 257th on repeats
//! one that has reached it, and then has other faults.
//!
//! # Cases
//!
//! A case is a seed and a list of deviations, such as `seed 7, lose n0-n1#2, crash n1#5 20ms`.
//! `n0-n1#2` is a message: each link counts its own, from 0. `n1#5` is a step: each node counts its
//! own, and the setup is step 0. Each step of a [story](self#stories) ends with these numbers.
//! A set of nodes is a number with bit `i` for node `i`. Shrinking can change the seed.
//!
//! | in a case | meaning |
//! |---|---|
//! | `real`, after the seed | Clocks begin, and steps overlap with syncs, as on [real nodes](self#faults). |
//! | `lose n0-n1#2` | The message is lost. If the network duplicates it, the copy shares each fault. |
//! | `delay n0-n1#2 1s` | It arrives 1 s late. |
//! | `repeat n0-n1#2 1s` | It arrives now, and again after 1 s. |
//! | `delay-to-restart:2ms n0-n1#2 1s`, `repeat-at-restart:…` | The same, but 2 ms after n1's next restart if that is earlier. |
//! | `lose-from n0-n1#2 90ms` | From this message on, all messages from n0 are lost for 90 ms. |
//! | `delay-to:200ms n0-n1#2 90ms` | Those to n1 are each 200 ms late. |
//! | `delay-at-once-to:200ms n0-n1#2 90ms` | They arrive together and in order, after 200 ms. |
//! | `repeat-to:…`, `repeat-at-once-to:…` | They arrive, and then again in one of these ways. |
//! | `pause n1#5 1s`, `stall …`, `isolate …`, `slow-sync …` | The fault begins after this step. After a stall, messages come before the timer. |
//! | `crash n1#5 1s` | n1 is down for 1 s. With `lose-disk` in place of `crash`, it also loses its disk. |
//! | `outage:5 n1#5 1s` | n0 and n2 crash with it. |
//! | `tear:2 n1#5 1s` | It crashes after two of the step's writes. |
//! | `tear-sends:2 n1#5 1s` | It crashes when only some messages have left. Each has a bit, in the order of their receivers, and a duplicated one has two. |
//! | `partition:5 n1#5 1s` | n0 and n2 are split from the others. |
//! | `cut:4 n1#5 1s`, `cut-to:…`, `cut-from:…` | The link between n1 and n2 is cut, in both directions or in one. |
//! | `disconnect:4 n1#5` | Their connection breaks. |
//! | `drift:-300 n1` | The clock of n1 is slow by 300 parts per million. |
//! | `instead isolate n2#4 1s` | The earlier faults end when this one begins. Delayed messages stay late. |
//!
//! # Stories
//!
//! A story has at most 60 lines: the deviations, the violation, and the messages, writes and
//! notes that lead to them. Steps whose notes have a number from your property's error rank
//! higher. The command that replays the failure also prints all other lines, even if it passes.
//!
//! # Limits
//!
//! - The search tries the given seeds and durations, not all timings. It proves nothing beyond
//!   the runs that its [`Report`] names.
//! - The search opens no windows, ends no fault early, and holds no message for a restart.
//! - A node fails at one of its steps, at the start of `during`, or when another one crashes.
//! - A crash during a [slow sync](World::set_sync_time) keeps a random prefix of the unsynced
//!   writes. The search tries each prefix only for the writes of the latest step.
//! - Disks are never full, and are lost only [on request](Simulation::max_lost_disks). What the
//!   setup sets, such as a [drift](World::set_drift) or a lossy [network](World::set_network),
//!   stays for the whole run. The documentation of `runtime` lists what else differs on real nodes.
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
mod offer;
mod outcome;
mod panics;
mod property;
mod report;
mod run;
mod scope;
mod search;
mod sequels;
mod shrink;
mod story;
mod strategy;
mod watchdog;

pub use property::Verdict;
pub use report::{Failure, Report};
pub use scope::Deviation;

use crate::{Codec, Context, NodeId, Process, Wire, World};
use property::Property;
use scope::{Kinds, Scope};
use std::fmt;
use std::ops::Range;
use std::time::Duration;
use strategy::Strategy;
use watchdog::Watchdog;

type Setup<'a, P> = dyn Fn(&mut World<P>) + Sync + 'a;
type Filter<'a, M> = dyn Fn(NodeId, NodeId, &M) -> bool + Sync + 'a;
type Call<'a, P> = dyn Fn(&mut P, &mut Context<'_, <P as Process>::Message>) + Sync + 'a;
type Condition<'a, P> = dyn Fn(&P) -> bool + Sync + 'a;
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
    is_recovering: Option<Box<Condition<'a, P>>>,
    strategy: Strategy,
    time_limit: Option<Duration>,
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
            is_recovering: None,
            strategy: Strategy::Random,
            time_limit: None,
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
    /// the test is meant to reach. Random runs go on from the rare ones in many ways.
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

    /// Tells when a running node hasn't yet recovered from a restart, such as while it fetches its
    /// state from its peers. It then counts as faulty for [`max_faulty`](Self::max_faulty), and a
    /// [chain](self#which-runs-are-made) waits until it is up and has recovered.
    pub fn recovering(mut self, is_recovering: impl Fn(&P) -> bool + Sync + 'a) -> Self {
        self.is_recovering = Some(Box::new(is_recovering));
        self
    }

    /// Lets up to this many [crashes](Deviation::Crash) of a run destroy their node's disk. The
    /// node restarts with an empty one. The default is 0.
    pub fn max_lost_disks(mut self, disks: usize) -> Self {
        self.scope.max_lost_disks = disks;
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
