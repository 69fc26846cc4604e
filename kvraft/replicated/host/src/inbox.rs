//! Takes the requests of a program's threads to the thread of its server, and limits how many wait.

use crate::thread::lock;
use runtime::Stopper;
use std::mem;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

/// The size of all requests without an answer.
pub const MAX_BYTES: usize = 256 << 20;

/// Each request counts as at least this long, so that about 100,000 can wait.
pub const MIN_BYTES: usize = MAX_BYTES / 100_000;

/// A bounded queue of requests for the thread of a server.
pub struct Inbox<T> {
    /// `None` when the server has ended.
    requests: Mutex<Option<Vec<T>>>,
    bytes: Arc<AtomicUsize>,
    refused: AtomicUsize,
    server: Stopper,
}

/// The place of a request among those that wait, until it is dropped. The default counts for no
/// inbox.
#[derive(Default)]
pub struct Permit {
    own: usize,
    all: Arc<AtomicUsize>,
}

impl Drop for Permit {
    #[inline]
    fn drop(&mut self) {
        self.all.fetch_sub(self.own, Relaxed);
    }
}

impl<T> Inbox<T> {
    /// Creates an empty queue that wakes this server.
    pub fn new(server: Stopper) -> Self {
        Self {
            requests: Mutex::new(Some(Vec::new())),
            bytes: Arc::default(),
            refused: 0.into(),
            server,
        }
    }

    /// Returns a place for a request of this size, unless too many wait.
    pub fn permit(&self, bytes: usize) -> Option<Permit> {
        let own = bytes.max(MIN_BYTES);
        let add = |all| Some(all + own).filter(|all| *all <= MAX_BYTES);
        if self.bytes.try_update(Relaxed, Relaxed, add).is_err() {
            self.refused.fetch_add(1, Relaxed);
            return None;
        }
        Some(Permit { own, all: Arc::clone(&self.bytes) })
    }

    /// Returns how many requests have got no [place](Self::permit).
    pub fn refused(&self) -> usize {
        self.refused.load(Relaxed)
    }

    /// Passes a request on. Returns it if the server stops or has ended.
    pub fn send(&self, request: T) -> Result<(), T> {
        let is_first = match &mut *lock(&self.requests) {
            Some(requests) if !self.server.is_stopping() => {
                requests.push(request);
                requests.len() == 1
            }
            _ => return Err(request),
        };
        if is_first {
            self.server.wake();
        }
        Ok(())
    }

    /// Removes and returns all requests, the oldest first.
    pub fn take(&self) -> Vec<T> {
        lock(&self.requests).as_mut().map_or_default(mem::take)
    }

    /// Returns whether no request is queued.
    pub fn is_empty(&self) -> bool {
        lock(&self.requests).as_ref().is_none_or(Vec::is_empty)
    }

    /// Takes the requests, and refuses all later ones.
    pub fn close(&self) -> Vec<T> {
        lock(&self.requests).take().unwrap_or_default()
    }
}
