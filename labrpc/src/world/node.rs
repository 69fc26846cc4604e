//! The state of one node in the simulator.

use super::CrashPoint;
use super::syncs::Batches;
use crate::id::NodeId;
use crate::persister::Disk;
use crate::process::{Context, Process};
use crate::rng::Rng;
use crate::time::{Clock, SimTime};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

/// Creates a process from the contents of its disk.
pub(super) type Boot<P> = Rc<dyn Fn(&mut Context<'_, <P as Process>::Message>) -> P>;

/// Counts the messages that one node has handled.
///
/// ```
/// use labrpc::{Network, Traffic, World};
/// use std::time::Duration;
/// let mut world = World::new(1, Network::reliable());
/// let (a, b) = (world.add(|_| ()), world.add(|_| ()));
/// world.poke(a, |(), cx| cx.send(b, ()));
/// world.run_for(Duration::from_secs(1));
/// assert_eq!(world.traffic(b), Traffic { rpcs_in_this_life: 1, rpcs: 1, bytes: 0 });
/// assert_eq!(world.traffic(a), Traffic::default());
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// How many requests, and replies that answer no request, the node has handled since its last
    /// restart.
    pub rpcs_in_this_life: u64,
    /// How many requests, and replies that answer no request, the node has handled since it was
    /// added.
    pub rpcs: u64,
    /// The total size in bytes of all messages that the node has handled since it was added.
    pub bytes: u64,
}

/// The work that keeps a node busy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Busy {
    /// Identifies the `ServiceDone` event that ends the work.
    pub number: u32,
    /// Whether the node is busy with the first message of its inbox. Otherwise it is busy with a
    /// wake-up that had to wait.
    pub on_message: bool,
}

/// A step whose writes are being synced.
#[derive(Clone, Debug)]
pub(super) struct Sync<M> {
    /// Identifies the `SyncDone` event that ends the sync.
    pub number: u32,
    pub end: SimTime,
    /// The messages of the step. Those that may precede the sync have left.
    pub outbox: Vec<(NodeId, M)>,
}

impl<M> Sync<M> {
    /// Draws how many writes of the step survive if the node crashes during the sync. At most 63
    /// survive, and often none.
    pub(crate) fn surviving_writes(&self, seed: u64, id: NodeId) -> u32 {
        // `Node::rng` uses the streams below 2^32.
        let mut rng = Rng::stream(seed, [0, id.index() as u64, 1 << 32 | u64::from(self.number)]);
        let limit = 1 << rng.below(7);
        rng.below(limit) as u32
    }
}

pub(super) struct Node<P: Process> {
    pub boot: Boot<P>,
    /// `None` while the node is down.
    pub process: Option<P>,
    pub disk: Disk,
    pub disk_lost: bool,
    pub rng: Rng,
    /// How often the node has restarted.
    pub life: u32,
    pub clock: Clock,
    /// The crash that will happen during a later step, or `None` if none is planned.
    pub planned_crash: Option<CrashPoint>,
    /// The planned crash waits for a step with more writes than this.
    pub spared_writes: u32,
    /// How many writes the latest step has made, even if a crash has undone them.
    pub writes: u32,
    pub paused: bool,
    pub service_time: Duration,
    /// Messages that wait while the node is busy or paused, as indexes into `World::in_flight`.
    pub inbox: VecDeque<u32>,
    /// What the node is working on, or `None` if it is idle. The world's queue contains the
    /// `ServiceDone` event that ends this work.
    pub busy: Option<Busy>,
    pub sync_time: Duration,
    /// The node's latest step, until its writes are durable. The node takes no steps meanwhile.
    pub sync: Option<Box<Sync<P::Message>>>,
    /// `None` unless the process takes steps during syncs.
    pub batches: Option<Box<Batches<P::Message>>>,
    /// The `number` that the next [`Busy`], [`Sync`] or batch will have.
    next_number: u32,
    /// The time of the node's next `Timer` event. A `Timer` event at any other time is ignored.
    pub timer: Option<SimTime>,
    /// Whether a wake-up is due, but has to wait because the node is busy or paused.
    pub wake_up_waits: bool,
    pub last_wake_up: SimTime,
    /// The number of wake-ups at exactly the simulated time `last_wake_up`.
    pub wake_ups_at_once: u32,
    pub traffic: Traffic,
}

impl<P: Process> Node<P> {
    pub(crate) fn new(boot: Boot<P>, seed: u64, id: NodeId) -> Self {
        Self {
            boot,
            process: None,
            disk: Disk::default(),
            disk_lost: false,
            rng: Self::rng(seed, id, 0),
            life: 0,
            clock: Clock::EXACT,
            planned_crash: None,
            spared_writes: 0,
            writes: 0,
            paused: false,
            service_time: Duration::ZERO,
            inbox: VecDeque::new(),
            busy: None,
            sync_time: Duration::ZERO,
            sync: None,
            batches: None,
            next_number: 0,
            timer: None,
            wake_up_waits: false,
            last_wake_up: SimTime::ZERO,
            wake_ups_at_once: 0,
            traffic: Traffic::default(),
        }
    }

    /// Returns the random number generator of a node that has restarted `life` times.
    pub(crate) fn rng(seed: u64, id: NodeId, life: u32) -> Rng {
        Rng::stream(seed, [0, id.index() as u64, u64::from(life)])
    }

    /// Returns the simulated time of the next wake-up, or `None` if the node never wakes up.
    pub(crate) fn wake_up_time(&self, now: SimTime) -> Option<SimTime> {
        let wanted = self.process.as_ref()?.next_wakeup()?;
        let at = self.clock.time_when(wanted, now);
        (wanted.as_nanos() < u64::MAX && at.as_nanos() < u64::MAX).then_some(at)
    }

    /// Returns whether a message that arrives now has to wait.
    pub(crate) fn must_queue(&self) -> bool {
        self.paused
            || self.wake_up_waits
            || self.busy.is_some()
            || self.sync.is_some()
            || !self.service_time.is_zero()
    }

    /// Returns the `number` of a new [`Busy`], [`Sync`] or batch.
    pub(crate) fn next_number(&mut self) -> u32 {
        let number = self.next_number;
        self.next_number = number.wrapping_add(1);
        number
    }
}

impl<P: Process + Clone> Clone for Node<P> {
    fn clone(&self) -> Self {
        Self {
            boot: Rc::clone(&self.boot),
            process: self.process.clone(),
            disk: self.disk.clone(),
            rng: self.rng.clone(),
            inbox: self.inbox.clone(),
            sync: self.sync.clone(),
            batches: self.batches.clone(),
            ..*self
        }
    }
}
