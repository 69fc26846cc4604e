//! Where a client is between `MULTI` and the end of `EXEC`.

use super::Connection;
use crate::batch::transaction::Transaction;
use crate::users::User;
use std::mem;
use std::sync::Arc;

/// The state of a client's transaction.
#[derive(Default)]
pub(crate) struct Multi {
    pub phase: Phase,
    /// `Some` from the `EXEC` of a transaction with local commands until its answer.
    pub(super) before_exec: Option<Box<Settings>>,
}

#[derive(Default)]
pub(crate) enum Phase {
    /// Commands run as they come. `MULTI` opens a transaction.
    #[default]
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
    pub(crate) fn is_open(&self) -> bool {
        matches!(self.phase, Phase::Open(_))
    }

    #[inline]
    pub(crate) fn is_executing(&self) -> bool {
        matches!(self.phase, Phase::Executing)
    }

    /// Returns the open transaction.
    #[inline]
    pub(crate) fn transaction(&self) -> Option<&Transaction> {
        if let Phase::Open(queue) = &self.phase { Some(&queue.transaction) } else { None }
    }

    pub(crate) fn transaction_mut(&mut self) -> Option<&mut Transaction> {
        if let Phase::Open(queue) = &mut self.phase { Some(&mut queue.transaction) } else { None }
    }

    /// Lets `EXEC` refuse the open transaction, if there is one.
    pub(crate) fn abort(&mut self) {
        if let Phase::Open(queue) = &mut self.phase {
            queue.is_aborted = true;
        }
    }

    /// Ends the open transaction, and returns its commands.
    pub(crate) fn close(&mut self) -> Option<Queue> {
        match mem::take(&mut self.phase) {
            Phase::Open(queue) => Some(queue),
            Phase::Outside | Phase::Executing => None,
        }
    }
}

/// What the commands of a transaction that need no store can change. They run before the store has
/// decided on the transaction, so their changes are undone if it aborts.
pub(crate) struct Settings {
    user: Option<Arc<User>>,
    name: Vec<u8>,
    library: [Vec<u8>; 2],
    marks_script_errors: bool,
}

impl Connection {
    pub(crate) fn save_settings(&mut self) {
        let client = self.client();
        let settings = Settings {
            user: self.user.clone(),
            name: client.name.clone(),
            library: client.library.clone(),
            marks_script_errors: self.batch.marks_script_errors,
        };
        drop(client);
        self.multi.before_exec = Some(Box::new(settings));
    }

    /// Restores the settings, unless the output from `start` on begins with the replies of the
    /// transaction. That is the first item of its batch.
    #[cold]
    pub(super) fn restore_settings_if_aborted(&mut self, start: usize) {
        let reply = &self.writer.output[start..];
        let has_run = reply.starts_with(b"*") && !reply.starts_with(b"*-1");
        if reply.is_empty() {
            return;
        }
        let Some(settings) = self.multi.before_exec.take() else { return };
        if has_run {
            return;
        }
        let Settings { user, name, library, marks_script_errors } = *settings;
        self.client().name = name;
        self.client().library = library;
        self.batch.marks_script_errors = marks_script_errors;
        self.set_user(user);
        // That user may have lost a right meanwhile.
        self.follow_orders();
    }
}
