//! How a server stores what it knows of its cluster.

use super::{Cluster, Identity, Membership};
use crate::error::Error;
use crate::journal::{Journal, replace_file};
use crate::shortage::is_shortage;
use crate::stopper::Stopper;
use std::sync::Arc;

impl Cluster {
    /// Lets all later changes wait for a descriptor, until the node is told to stop. They are rare,
    /// and must be durable before the node acts on them.
    pub(crate) fn outlast_shortages(mut self, journal: &Journal, stopper: &Stopper) -> Self {
        self.waiting = Some((Arc::clone(journal.shortages()), stopper.clone()));
        self
    }

    /// Makes a change durable.
    pub(super) fn save(&mut self, membership: Membership) -> Result<(), Error> {
        let text = self.text(membership);
        let write = || replace_file(&self.file, &text);
        let result = match &self.waiting {
            Some((shortages, stopper)) => {
                shortages.wait(|_| stopper.is_stopping(), || shortages.with_reserve(write))
            }
            None => write(),
        };
        if let Err(why) = result {
            let mut error = Error::from(format!("can't write {}: {why}", self.file.display()));
            error.is_stop = is_shortage(&why) && self.waiting.is_some();
            return Err(error);
        }
        self.membership = membership;
        Ok(())
    }

    pub(super) fn text(&self, membership: Membership) -> String {
        let (founders, standing, folders) =
            (self.servers.clone(), self.standing.clone(), self.folders.clone());
        let (old_copies, access) = (self.old_copies.clone(), Box::new(self.guard.record.clone()));
        Identity { me: self.me, founders, standing, membership, folders, old_copies, access }.text()
    }
}
