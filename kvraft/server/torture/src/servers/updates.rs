//! Updates the servers from an earlier version.

use super::{QUESTION_LIMIT, Servers, State};
use crate::connection::{Connection, Reply};
use std::path::PathBuf;
use std::thread::sleep;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

/// The level that a server's program supports, and the one that its data directory needs.
struct Levels {
    program: u64,
    folder: u64,
}

impl Servers {
    /// Returns whether servers may run an earlier version.
    pub(crate) fn is_mixed(&self) -> bool {
        self.earlier.is_some()
    }

    /// Updates all servers if one is too old for the data. A store can raise its level by itself,
    /// which ends a rollback. An old server then takes no part until it is updated.
    pub(crate) fn update_if_too_old(&mut self) -> Result<(), String> {
        if !self.is_mixed() {
            return Ok(());
        }
        let levels: Vec<_> = (0..self.processes.len()).filter_map(|it| self.levels(it)).collect();
        let needed = levels.iter().map(|it| it.folder).max().unwrap_or(0);
        if levels.iter().any(|it| it.program < needed) {
            println!("a server is too old for level {needed}, so all are updated now");
            self.update_all()?;
        }
        Ok(())
    }

    fn levels(&self, server: usize) -> Option<Levels> {
        let level = |name| self.addresses[server].figure("server", name, QUESTION_LIMIT);
        Some(Levels { program: level("program_level")?, folder: level("folder_level")? })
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
        // After a rollback that came too late, it has already refused its own data.
        let can_read = self.levels(server).is_none_or(|it| it.program >= it.folder);
        if skipped > 0 && can_read {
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
