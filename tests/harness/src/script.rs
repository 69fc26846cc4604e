//! Runs scripts: async functions that control a simulated cluster.
//!
//! A script reads like the Go tests of the labs, with tasks in place of goroutines. A task can wait
//! for a point in simulated time, for another task, or for the reply to a client. Tasks that are
//! ready at the same time run in the order in which they were spawned, so scripts are
//! deterministic. There are no threads.

mod executor;

pub use executor::{Advance, Executor, Signal, Sleep, Task, Until};

use crate::node::Node;
use crate::property::{NoProgress, Skipped};
use crate::run::Testbed;
use crate::simulation::{Replica, Simulation, StopReason};
use crate::{Failure, Outcome};
use labrpc::{HeldMessage, Network, NodeId, Plan, Rng, SimTime, World};
use raft::Status;
use std::any::Any;
use std::cell::{Ref, RefCell, RefMut};
use std::future::Future;
use std::ops::Range;
use std::pin::Pin;
use std::rc::Rc;
use std::time::Duration;

/// The handle with which a script controls its testbed. Clones control the same testbed.
///
/// Each kind of testbed adds methods of its own: see [`RaftLab`](crate::raft_cluster::RaftLab),
/// [`KvLab`](crate::kv_cluster::KvLab) and [`ShardLab`](crate::shard_cluster::ShardLab).
pub struct Script<C> {
    testbed: Rc<RefCell<C>>,
    executor: Executor,
    skipped: Rc<RefCell<Option<(&'static str, String)>>>,
}

impl<C> Clone for Script<C> {
    fn clone(&self) -> Self {
        Self {
            testbed: Rc::clone(&self.testbed),
            executor: self.executor.clone(),
            skipped: Rc::clone(&self.skipped),
        }
    }
}

/// Identifies a server in a script: a [`NodeId`], or a number. The number `n` stands for node `n`,
/// so use numbers only in clusters whose servers are the first nodes.
pub trait ServerId: Copy {
    /// Returns the server's node.
    fn node(self) -> NodeId;
}

impl ServerId for NodeId {
    fn node(self) -> NodeId {
        self
    }
}

impl ServerId for usize {
    fn node(self) -> NodeId {
        NodeId::new(self as u16)
    }
}

impl<C: Testbed> Script<C> {
    /// Creates the handle of a testbed.
    pub fn on(testbed: C) -> Self {
        Self {
            testbed: Rc::new(RefCell::new(testbed)),
            executor: Executor::default(),
            skipped: Rc::default(),
        }
    }

    /// Runs a script until it returns, or until the first failure.
    ///
    /// It doesn't check the clients' histories. [`Testbed::check_histories`] does, and so does the
    /// function `test` of `KvLab` and `ShardLab`.
    pub fn run<F>(&self, script: impl FnOnce(Self) -> F) -> Outcome
    where
        F: Future<Output = Outcome> + 'static,
    {
        let testbed = Rc::clone(&self.testbed);
        let end = testbed.borrow().simulation().time_limit();
        let mut outcome = self.executor.run(script(self.clone()), end, |until| {
            match testbed.borrow_mut().simulation_mut().run_until(until) {
                StopReason::TimeReached => Advance::Reached,
                StopReason::ClientDone(id) => Advance::Signalled(id.index()),
                StopReason::Failed => Advance::Stopped,
            }
        });
        self.executor.clear();
        let mut testbed = self.testbed.borrow_mut();
        if let Some(Err(failure)) = &mut outcome {
            testbed.add_context(failure);
        }
        let simulation = testbed.simulation_mut();
        match outcome {
            Some(Err(failure)) => simulation.fail(failure),
            Some(Ok(())) => {}
            None => simulation.fail(Failure::new(
                NoProgress::Script,
                "the script waits for something that can't happen",
            )),
        }
        simulation.outcome()
    }

    /// Returns the testbed.
    pub fn cluster(&self) -> Ref<'_, C> {
        self.testbed.borrow()
    }

    /// Returns a mutable reference to the testbed.
    pub fn cluster_mut(&self) -> RefMut<'_, C> {
        self.testbed.borrow_mut()
    }

    /// Returns the simulation.
    pub fn simulation(&self) -> Ref<'_, Simulation> {
        Ref::map(self.testbed.borrow(), Testbed::simulation)
    }

    /// Notes whether the script has reached a situation that it is meant to test. If not, it goes
    /// on with all its checks, and a run that passes them is
    /// [skipped](crate::run::Report::skipped).
    pub fn note_reached(&self, is_reached: bool) {
        if !is_reached {
            self.note_skipped(Skipped::NotReached);
        }
    }

    pub(crate) fn note_skipped(&self, reason: Skipped) {
        self.skipped.replace(Some((reason.name(), String::new())));
    }

    /// Notes why the script has ended if that is a reason to skip the run, or returns the failure.
    pub(crate) fn skip(&self, failure: Failure) -> Outcome {
        let Some(reason) = Skipped::NAMES.iter().find(|it| **it == failure.property) else {
            return Err(failure);
        };
        self.skipped.replace(Some((reason, failure.facts)));
        Ok(())
    }

    /// Returns the reason for skipping the run, and its facts if there are any.
    pub(crate) fn skipped(&self) -> Option<(&'static str, String)> {
        self.skipped.borrow().clone()
    }

    // ---- time and tasks ----------------------------------------------------------------------

    /// Returns the simulated time.
    pub fn now(&self) -> SimTime {
        self.simulation().world().now()
    }

    /// Waits for this much simulated time.
    pub fn sleep(&self, duration: Duration) -> Sleep {
        self.executor.sleep_until(self.now() + duration)
    }

    /// Waits for this many milliseconds of simulated time.
    pub fn sleep_ms(&self, millis: u64) -> Sleep {
        self.sleep(Duration::from_millis(millis))
    }

    /// Waits for a random number of milliseconds in this range.
    pub fn sleep_between(&self, millis: Range<u64>) -> Sleep {
        self.sleep_ms(self.rng(|rng| rng.between(millis)))
    }

    /// Waits until `is_so` returns true, and returns whether it did. Asks every `every_ms`, and gives up after `most_ms`.
    pub async fn poll(&self, every_ms: u64, most_ms: u64, mut is_so: impl FnMut() -> bool) -> bool {
        for _ in 0..most_ms / every_ms {
            if is_so() {
                return true;
            }
            self.sleep_ms(every_ms).await;
        }
        false
    }

    /// Waits until a client has received the reply to its operation: see [`Node::is_done`].
    pub fn until_done(&self, client: NodeId) -> Until {
        self.executor.until(client.index())
    }

    /// Starts a task that runs concurrently with the current one.
    pub fn spawn<T: 'static>(&self, task: impl Future<Output = T> + 'static) -> Task<T> {
        self.spawn_boxed(Box::pin(task))
    }

    fn spawn_boxed<T: 'static>(&self, task: Pin<Box<dyn Future<Output = T>>>) -> Task<T> {
        let lab = self.clone();
        self.executor.spawn(async move {
            let mut result = task.await;
            // The script may look at the result much later.
            if let Some(Err(failure)) = (&mut result as &mut dyn Any).downcast_mut::<Outcome>() {
                *failure = failure.clone().or_at(lab.simulation().world());
            }
            result
        })
    }

    /// [Spawns](Self::spawn) a script, which gets a handle of its own.
    pub fn fork<F: Future + 'static>(&self, script: impl FnOnce(Self) -> F) -> Task<F::Output> {
        self.spawn(script(self.clone()))
    }

    // ---- random numbers ----------------------------------------------------------------------

    /// Calls `f` with the script's random number generator.
    pub fn rng<T>(&self, f: impl FnOnce(&mut Rng) -> T) -> T {
        f(self.cluster_mut().simulation_mut().rng())
    }

    /// Returns a random number in `[0, n)`.
    pub fn below(&self, n: u64) -> u64 {
        self.rng(|rng| rng.below(n))
    }

    /// Returns random text for a value whose size a scenario checks. Each character has six bits,
    /// so no compressor saves more than a quarter. A limit must leave room for that.
    pub fn noise(&self, length: usize) -> String {
        const SYMBOLS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
        self.rng(|rng| (0..length).map(|_| char::from(SYMBOLS[rng.below(64) as usize])).collect())
    }

    /// Returns true with a probability of `num / den`.
    pub fn chance(&self, num: u32, den: u32) -> bool {
        self.rng(|rng| rng.chance(num, den))
    }

    // ---- the world ---------------------------------------------------------------------------

    /// Calls `f`, which may change the world. During the call, at most one node may make a step.
    pub fn world<T>(&self, f: impl FnOnce(&mut World<Node>) -> T) -> T {
        self.cluster_mut().simulation_mut().act(f)
    }

    /// Delivers a [held](World::take_held) message. If it completes a client's operation, the task
    /// that waits for the operation goes on.
    pub fn deliver_held(&self, message: &HeldMessage) {
        self.world(|world| world.deliver_held(message));
        if self.simulation().world().node(message.receiver()).is_some_and(Node::is_done) {
            self.executor.signal(message.receiver().index());
        }
    }

    /// Injects each fault at its time, or immediately if that has passed.
    pub async fn inject_faults(&self, plan: &Plan) {
        for (at, fault) in &plan.0 {
            self.sleep(at.since(self.now())).await;
            self.world(|world| fault.apply(world));
        }
    }

    /// Ends all faults and restarts all crashed nodes, except those without a disk.
    pub fn end_faults(&self, network: Network) {
        for node in self.world(|world| world.ids()) {
            // Each restart needs its own call of `world`, because monitors run after each call.
            self.world(|world| {
                world.cancel_crash(node);
                if world.node(node).is_none() && !world.is_disk_lost(node) {
                    world.restart(node).expect("its disk isn't lost");
                }
            });
        }
        self.world(|world| world.end_faults(network));
    }

    /// Changes the network.
    pub fn set_network(&self, network: Network) {
        self.world(|world| world.set_network(network));
    }

    /// Restores the link between two nodes, or cuts it, in both directions.
    pub fn set_link(&self, a: impl ServerId, b: impl ServerId, up: bool) {
        let (a, b) = (a.node(), b.node());
        self.world(|world| {
            for (from, to) in [(a, b), (b, a)] {
                if up { world.mend(from, to) } else { world.cut(from, to) }
            }
        });
    }

    /// Returns whether a server is up.
    pub fn is_up(&self, server: impl ServerId) -> bool {
        self.simulation().world().node(server.node()).is_some()
    }

    /// Returns the status of a server's Raft, if the server is up and shows it.
    pub fn status(&self, server: impl ServerId) -> Option<Status> {
        self.simulation().world().node(server.node())?.replica().map(Replica::status)
    }

    /// Returns whether a server is up and believes that it is the leader.
    pub(crate) fn is_leader(&self, server: impl ServerId) -> bool {
        self.simulation().world().node(server.node()).is_some_and(Node::is_leader)
    }

    /// From now on, checks durability after every step, not only after a random sample of steps:
    /// see [`Durability`](crate::monitor::Durability).
    pub fn check_durability_every_step(&self) {
        self.cluster_mut().simulation_mut().check_durability_every_step();
    }
}
