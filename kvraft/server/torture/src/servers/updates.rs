//! Updates the servers from an earlier version.

use super::{QUESTION_LIMIT, Servers};
use crate::connection::{Connection, Reply};
use std::path::PathBuf;
use std::thread::sleep;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

/// The level that a server's program supports, and the one that its data directory needs.
#[derive(Clone, Copy)]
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
    pub(crate) fn update_if_too_old(&mut self, recovery: Duration) -> Result<(), String> {
        if self.is_mixed() && !self.too_old().is_empty() {
            println!("a server is too old for the data, so all are updated now");
            self.update_all(recovery)?;
        }
        Ok(())
    }

    /// Returns the servers whose program doesn't support the level of some server's data.
    fn too_old(&self) -> Vec<usize> {
        let levels: Vec<_> = (0..self.processes.len()).map(|it| self.levels(it)).collect();
        let needed = levels.iter().flatten().map(|it| it.folder).max().unwrap_or(0);
        let is_too_old = |server: &usize| levels[*server].is_some_and(|it| it.program < needed);
        (0..levels.len()).filter(is_too_old).collect()
    }

    fn levels(&self, server: usize) -> Option<Levels> {
        let level = |name| self.addresses[server].figure("server", name, QUESTION_LIMIT);
        Some(Levels { program: level("program_level")?, folder: level("folder_level")? })
    }

    /// Updates the servers one after the other, as the manual says: none is stopped before all have
    /// the data, which may take `recovery` each time. From now on, all run this version.
    pub(crate) fn update_all(&mut self, recovery: Duration) -> Result<(), String> {
        let Some((earlier, _)) = self.earlier.take() else { return Ok(()) };
        let count = self.processes.len();
        for server in 0..count {
            self.wait_for_data(recovery)?;
            self.stop(server);
            if server == count - 1 && count > 2 {
                self.return_too_old(server, earlier.clone())?;
            }
            self.start(server)?;
        }
        Ok(())
    }

    /// Waits until each server votes, and has applied what is committed now. Updates those that are
    /// too old for that.
    fn wait_for_data(&mut self, recovery: Duration) -> Result<(), String> {
        let count = self.processes.len();
        let committed = (0..count).filter_map(|it| self.figure(it, "commit_index")).max();
        let mut waited = Duration::ZERO;
        loop {
            sleep(SECOND);
            waited += SECOND;
            self.check()?;
            for server in self.too_old() {
                self.stop(server);
                self.start(server)?;
            }
            let lacks_data = |server: &usize| {
                self.figure(*server, "rejoining") != Some(0)
                    || self.figure(*server, "applied_index") < committed
            };
            let Some(server) = (0..count).find(lacks_data) else { return Ok(()) };
            if waited > recovery {
                let what = format!("lacks data {} s after an update", waited.as_secs());
                return Err(self.explain(server, &what));
            }
        }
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
