//! Destroys data on the disk of one server at a time, so that the others can replace it.

use super::{QUESTION_LIMIT, Servers};
use crate::connection::Address;
use crate::damage;
use kvraft_server::serve::prepare_to_rejoin;
use labrpc::Rng;
use runtime::JournalOptions;
use std::{fs, io};

impl Servers {
    /// Kills a server, and checks that it would notice damaged files. Also damages the snapshot of
    /// the first server, unless another one has lost data: a committed entry may be on only these
    /// two disks.
    pub(crate) fn damage(&mut self, server: usize, rng: &mut Rng) -> Result<(), String> {
        // A dead server can't say that it has got its data back.
        let may_lose_data = server == 0 && !self.awaits_data();
        self.kill(server);
        let data = self.data(server);
        let options = JournalOptions { segment_bytes: self.log_limit };
        damage::check(&data, &self.folder.join("damaged"), options, rng)?;
        if !may_lose_data {
            return Ok(());
        }
        self.lost = Some(server);
        damage::damage_snapshot(&data, rng)
    }

    /// Kills a server, and replaces its data by what lets it take part again.
    pub(crate) fn lose_folder(&mut self, server: usize) -> Result<(), String> {
        self.kill(server);
        self.lost = Some(server);
        let data = self.data(server);
        let clear = || -> io::Result<()> {
            for entry in fs::read_dir(&data)? {
                let path = entry?.path();
                if path.is_dir() { fs::remove_dir_all(path)? } else { fs::remove_file(path)? }
            }
            Ok(())
        };
        clear().map_err(|error| format!("can't clear {}: {error}", data.display()))?;
        if self.replaces {
            self.replacements.begin();
            self.begin_addition(server);
            return Ok(());
        }
        prepare_to_rejoin(&data)
    }

    /// Returns whether a server has lost data and isn't known to have come back.
    pub(crate) fn awaits_data(&mut self) -> bool {
        let figure = if self.replaces { "learner" } else { "rejoining" };
        let loading = |it: &Address| it.figure("persistence", "loading", QUESTION_LIMIT);
        self.lost = self.lost.filter(|&server| {
            self.figure(server, figure) != Some(0) || loading(&self.addresses[server]) != Some(0)
        });
        if self.lost.is_none() {
            self.replacements.end();
        }
        self.lost.is_some()
    }
}
