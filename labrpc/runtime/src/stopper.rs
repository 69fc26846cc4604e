//! The handle with which other threads reach a node.

use mio::{Registry, Token, Waker};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Stops or wakes a node from another thread, for example when a signal arrives.
#[derive(Clone, Debug)]
pub struct Stopper {
    is_stopping: Arc<AtomicBool>,
    /// Whether the node sends [keepalives](crate::keepalive) for a long turn.
    pub(crate) is_busy: Arc<AtomicBool>,
    waker: Arc<Waker>,
}

impl Stopper {
    /// Wakes the node with an event for `token`.
    pub(crate) fn new(registry: &Registry, token: Token) -> io::Result<Self> {
        let waker = Arc::new(Waker::new(registry, token)?);
        Ok(Self { is_stopping: Arc::default(), is_busy: Arc::default(), waker })
    }

    /// Returns whether the node was told to stop.
    pub fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Acquire)
    }

    /// Tells the node to answer what it can, and to end.
    pub fn stop(&self) {
        self.is_stopping.store(true, Ordering::Release);
        self.wake();
    }

    /// Lets the node call [`Frontend::advance`](crate::Frontend::advance) soon, because the
    /// frontend has got something from another thread.
    pub fn wake(&self) {
        // If this fails, the node notices at its next timer.
        let _ = self.waker.wake();
    }
}

/// Returns whether a node is busy with long work, and makes progress.
pub fn is_busy(node: &Stopper) -> bool {
    node.is_busy.load(Ordering::Relaxed)
}
