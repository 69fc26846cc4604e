//! Replaces a server that has lost its folder by a new one at the same address.

use super::Servers;
use replicated::{Admin, ServerError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// A server whose folder is being prepared. That waits for a majority, while faults go on.
pub(crate) type Addition = (usize, JoinHandle<Result<usize, ServerError>>);

/// How many new servers have become voters, and how long that took.
#[derive(Default)]
pub(crate) struct Replacements {
    /// When the server was lost whose successor doesn't vote yet.
    began_at: Option<Instant>,
    pub ended: u64,
    pub longest: Duration,
}

impl Replacements {
    pub(super) fn begin(&mut self) {
        self.began_at = Some(Instant::now());
    }

    pub(super) fn end(&mut self) {
        if let Some(began_at) = self.began_at.take() {
            self.ended += 1;
            self.longest = self.longest.max(began_at.elapsed());
        }
    }
}

impl Servers {
    /// Returns why a replacement hasn't ended. It has when the new server votes, and each server
    /// knows that the old one doesn't.
    pub(crate) fn unfinished_replacement(&mut self) -> Option<String> {
        if self.awaits_data() {
            return Some(self.explain(self.lost?, "has lost its data, and doesn't vote again"));
        }
        let count = self.addresses.len();
        let server = (0..count).find(|&server| self.figure(server, "servers") != Some(count))?;
        Some(self.explain(server, &format!("doesn't count {count} voters")))
    }

    pub(super) fn begin_addition(&mut self, server: usize) {
        let mut admin =
            Admin::new(self.addresses.iter().map(|it| it.socket)).timeout(Duration::from_secs(5));
        if let Some(folder) = &self.addresses[server].certificates {
            admin = admin.certificates(folder);
        }
        let address = self.entrance(server).unwrap_or(self.addresses[server].socket).to_string();
        let data = self.data(server);
        self.addition = Some((server, thread::spawn(move || admin.add(&address, data, None))));
    }

    /// Starts the new server once it has its folder. If that never happens, the round fails because it doesn't answer.
    pub(super) fn continue_addition(&mut self) -> Result<(), String> {
        let Some((server, thread)) = self.addition.take_if(|it| it.1.is_finished()) else {
            return Ok(());
        };
        if thread.join().map_err(|_| "the addition of a server has panicked")?.is_ok() {
            return self.start(server);
        }
        self.begin_addition(server);
        Ok(())
    }
}
