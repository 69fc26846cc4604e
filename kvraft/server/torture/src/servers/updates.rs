//! Updates the servers from an earlier version.

use super::{Servers, State};
use crate::connection::{Connection, Reply};
use std::path::PathBuf;
use std::thread::sleep;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

impl Servers {
    /// Returns whether servers may run an earlier version.
    pub(crate) fn is_mixed(&self) -> bool {
        self.earlier.is_some()
    }

    /// Updates the running servers one after the other. From now on, all run this version.
    pub(crate) fn update_all(&mut self) -> Result<(), String> {
        let Some((earlier, _)) = self.earlier.take() else { return Ok(()) };
        let count = self.processes.len();
        for server in 0..count {
            if self.state(server) == State::Running {
                self.stop(server);
                if server == count - 1 && count > 2 {
                    self.return_too_old(server, earlier.clone())?;
                }
                self.start(server)?;
                sleep(SECOND);
            }
        }
        Ok(())
    }

    /// While a server is down, the others must take a new kind of write. It comes back with the earlier program for a
    /// while, and must not skip that write.
    fn return_too_old(&mut self, server: usize, earlier: PathBuf) -> Result<(), String> {
        self.wait_until_stopped(server)?;
        let write =
            || Connection::open(&self.addresses[0], 10 * SECOND)?.ask(&["PERSIST", "updated"]);
        retry(|| write().ok().filter(|reply| *reply == Reply::Integer(0))).ok_or_else(|| {
            self.explain(0, "takes no new kind of write, although all running servers know it")
        })?;
        self.start_program(server, Some(earlier))?;
        sleep(5 * SECOND);
        let skipped = retry(|| self.figure(server, "refused_messages"))
            .ok_or_else(|| self.explain(server, "doesn't answer with the earlier program"))?;
        if skipped > 0 {
            return Err(self.explain(server, "has got entries that its program doesn't know"));
        }
        self.stop(server);
        Ok(())
    }
}

/// Tries something each second, for a minute or more.
fn retry<T>(attempt: impl Fn() -> Option<T>) -> Option<T> {
    (0..60).find_map(|_| {
        sleep(SECOND);
        attempt()
    })
}
