//! Replaces a server that has lost its folder by a new one at the same address.

use super::Servers;
use replicated::{Admin, ServerError};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// A server whose folder is being prepared. That waits for a majority, while faults go on.
pub type Addition = (usize, JoinHandle<Result<usize, ServerError>>);

impl Servers {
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
