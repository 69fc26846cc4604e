//! Copies and replays the recordings of the servers.

use super::Servers;
use harness::recorded::{find, replay};
use kvraft_store::Store;
use std::panic::catch_unwind;
use std::{fs, io};

/// How much each server records, in bytes. Its disk is small.
pub(crate) const LIMIT: u64 = 16 << 20;

impl Servers {
    /// Ends all servers, and copies their recordings to the folder `recordings`.
    pub(crate) fn keep_recordings(&mut self) -> Result<(), String> {
        for server in 0..self.processes.len() {
            self.kill(server);
            if let Some(disk) = self.disks.get_mut(server) {
                disk.repair()?;
            }
            let name = (server + 1).to_string();
            let failed = |error| format!("can't copy the recordings of server {name}: {error}");
            let copies = self.folder.join("recordings").join(&name);
            fs::create_dir_all(&copies).map_err(failed)?;
            for file in find(&self.data(server), 1).map_err(failed)? {
                fs::copy(&file, copies.join(file.file_name().unwrap_or_default()))
                    .map_err(failed)?;
            }
        }
        Ok(())
    }

    /// Repeats what all servers have recorded. They must have ended. Returns the number of steps.
    ///
    /// # Errors
    /// If a replay does something else than the server did, or shows that the cluster wasn't safe.
    pub(crate) fn replay(&self) -> Result<usize, String> {
        if !self.records {
            return Ok(0);
        }
        let mut recordings = Vec::new();
        for data in (0..self.processes.len()).map(|server| self.data(server)) {
            let wrong = |error: io::Error| format!("{}: {error}", data.display());
            for file in find(&data, 1).map_err(wrong)? {
                recordings.push((file.display().to_string(), fs::read(&file).map_err(wrong)?));
            }
        }
        if recordings.is_empty() {
            return Err("the servers have recorded nothing".to_string());
        }
        // After a panic, the data is still there.
        let run = catch_unwind(|| {
            replay(&recordings, |setup| Store::with_executor(setup.max_data), None)
        });
        let run = run.map_err(|_| "the replay panicked")??;
        if run.failure.is_some() { Err(run.lives.join("\n")) } else { Ok(run.steps) }
    }
}
