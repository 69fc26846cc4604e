//! Where a client is between `MULTI` and the end of `EXEC`.

use crate::batch::transaction::Transaction;
use std::mem;

/// The state of a client's transaction.
pub(crate) enum Multi {
    /// Commands run as they come. `MULTI` opens a transaction.
    Outside,
    /// Commands are queued, until `EXEC`, `DISCARD` or `RESET`.
    Open(Queue),
    /// `EXEC` is running the queued commands that need no store. Commands that open or close a
    /// transaction are never queued, so only `EXEC` leaves this state.
    Executing,
}

/// The commands since `MULTI`.
#[derive(Default)]
pub(crate) struct Queue {
    pub transaction: Transaction,
    /// Whether a command was refused, so that `EXEC` must refuse the whole transaction.
    pub is_aborted: bool,
}

impl Multi {
    #[inline]
    pub fn is_open(&self) -> bool {
        matches!(self, Self::Open(_))
    }

    #[inline]
    pub fn is_executing(&self) -> bool {
        matches!(self, Self::Executing)
    }

    /// Returns the open transaction.
    #[inline]
    pub fn transaction(&self) -> Option<&Transaction> {
        if let Self::Open(queue) = self { Some(&queue.transaction) } else { None }
    }

    pub fn transaction_mut(&mut self) -> Option<&mut Transaction> {
        if let Self::Open(queue) = self { Some(&mut queue.transaction) } else { None }
    }

    /// Lets `EXEC` refuse the open transaction, if there is one.
    pub fn abort(&mut self) {
        if let Self::Open(queue) = self {
            queue.is_aborted = true;
        }
    }

    /// Ends the open transaction, and returns its commands.
    pub fn close(&mut self) -> Option<Queue> {
        match mem::replace(self, Self::Outside) {
            Self::Open(queue) => Some(queue),
            Self::Outside | Self::Executing => None,
        }
    }
}
