//! Makes the writes of the process durable, also when the disk has no space at the moment.

use crate::error::{Cause, Error};
use crate::journal::Journal;
use crate::logging::{info, warn};
use crate::shortage::is_shortage;
use crate::stopper::Stopper;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

/// The pause before the next attempt on a full disk.
const RETRY: Duration = Duration::from_millis(200);

/// Syncs the journal. On a full disk, waits for space: nothing may leave this server before its
/// writes are durable. The process avoids this state, but other programs can fill the disk too.
/// Also waits if the file of a snapshot gets no descriptor.
///
/// Returns false if the node is told to stop while it waits. The last writes are then lost, as in a
/// crash.
///
/// # Errors
/// If the disk fails.
pub(crate) fn sync(journal: &mut Journal, stopper: &Stopper) -> Result<bool, Error> {
    let mut has_waited = false;
    loop {
        let mut result = journal.sync();
        if result.as_ref().is_err_and(is_shortage) {
            let shortages = Arc::clone(journal.shortages());
            result = shortages.wait(|_| stopper.is_stopping(), || journal.sync());
        }
        match result {
            Ok(()) => {
                if has_waited {
                    info!("the disk has space again, so this server goes on");
                }
                return Ok(true);
            }
            Err(error) if !may_pass(&error) => return Err(failed(&error)),
            Err(_) if stopper.is_stopping() => return Ok(false),
            Err(error) => {
                if !has_waited {
                    warn!("this server waits, because the disk is full: {error}. Make room on it");
                    has_waited = true;
                }
                #[expect(clippy::disallowed_methods, reason = "there is nothing else to do")]
                std::thread::sleep(RETRY);
                journal.check_room().map_err(|error| failed(&error))?;
            }
        }
    }
}

/// Returns the result of a part of a sync, or `None` if [`sync`] must wait for it.
pub(crate) fn unless_full<T>(result: io::Result<T>) -> Result<Option<T>, Error> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if may_pass(&error) => Ok(None),
        Err(error) => Err(failed(&error)),
    }
}

fn may_pass(error: &io::Error) -> bool {
    error.kind() == ErrorKind::StorageFull || is_shortage(error)
}

fn failed(error: &io::Error) -> Error {
    let text = format!(
        "the disk failed: {error}. This server stops, because it can't know what is on the disk \
         now. Check the disk, then start it again"
    );
    Error::from(text).because(Cause::Disk)
}
