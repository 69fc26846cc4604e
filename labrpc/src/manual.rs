//! Runs a process without a simulated world.

use crate::{Context, Disk, Instant, NodeId, Notes, Rng};

/// Lets a test or an example call the methods of a process directly, instead of adding the process
/// to a [`World`](crate::World).
///
/// Call [`cx`](ManualDriver::cx) to get the [`Context`] for each step. Between steps, you can
/// change the driver's fields, for example to advance the clock.
///
/// ```
/// use labrpc::{ManualDriver, NodeId};
/// let mut driver = ManualDriver::new(NodeId::new(0));
/// driver.cx().send(NodeId::new(1), "hello");
/// assert_eq!(driver.sent, [(NodeId::new(1), "hello")]);
/// ```
#[derive(Clone, Debug)]
pub struct ManualDriver<M> {
    /// The node that runs the process.
    pub me: NodeId,
    /// The node's clock, which starts at zero.
    pub now: Instant,
    /// The node's random numbers, the same in every run. Each node has others, so that timers differ.
    pub rng: Rng,
    /// The node's disk, which is empty at first.
    pub disk: Disk,
    /// The messages sent so far, each with its receiver.
    pub sent: Vec<(NodeId, M)>,
    /// The notes that the process has written so far.
    pub notes: Notes,
}

impl<M> ManualDriver<M> {
    /// Creates a driver for the node `me`.
    pub fn new(me: NodeId) -> Self {
        let (now, rng, disk) = (Instant::ZERO, Rng::new(1 + me.index() as u64), Disk::default());
        Self { me, now, rng, disk, sent: Vec::new(), notes: Notes::on() }
    }

    /// Returns the context for the next step.
    pub fn cx(&mut self) -> Context<'_, M> {
        let Self { me, now, rng, disk, sent, notes } = self;
        Context::new(*me, *now, rng, disk, sent, notes)
    }
}
