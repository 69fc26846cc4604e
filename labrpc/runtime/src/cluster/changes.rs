//! What a cluster needs when its list of servers changes.
//!
//! Servers go on introducing themselves with the first list, which names the cluster. Each connects
//! to the members of its latest list, and back to all servers that greet it. So one that was down
//! learns of new members, and a removed one of its removal.

use super::{Cluster, Hello, Membership, SUPERSEDED_FILE, errors};
use crate::access::Verdict;
use crate::error::Error;
use crate::journal::replace_file;
use crate::lookup::are_same_servers;
use std::fs;

/// The servers of a cluster, as the process knows them. Numbers count from 0.
#[derive(Clone, Debug, Default)]
pub struct Roster {
    /// The latest list, with the addresses for servers.
    pub members: Vec<(u16, String)>,
    /// The servers in the latest committed list.
    pub committed: Vec<u16>,
    /// The highest number that this list has given.
    pub highest: Option<u16>,
}

/// What a server whose log has had a list tells another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum News {
    HasList,
    /// A committed list has removed the receiver.
    Removed,
    /// The receiver was added, and its folder lacks what it had acknowledged.
    OldCopy,
}

impl Cluster {
    pub(super) fn news_for(&self, to: u16) -> Option<News> {
        if Some(to) <= self.roster.highest && !self.roster.committed.contains(&to) {
            Some(News::Removed)
        } else if self.old_copies.contains(&to) {
            Some(News::OldCopy)
        } else {
            (self.standing.has_list || !self.roster.members.is_empty()).then_some(News::HasList)
        }
    }

    /// Returns false if the membership has changed, and the process hasn't told the members yet.
    pub(crate) fn knows_members(&self) -> bool {
        !self.standing.has_list || !self.roster.members.is_empty()
    }

    /// Returns whether a hello comes from a server that this cluster has removed.
    pub(crate) fn has_removed_sender(&self, hello: &Hello) -> bool {
        let is_of_cluster = self.is_complete() && hello.membership == self.membership;
        is_of_cluster && self.news_for(hello.from) == Some(News::Removed)
    }

    /// Keeps programs without lists from this folder. Call this before the first list is synced.
    pub(crate) fn mark_listed(&mut self) -> Result<(), Error> {
        if std::mem::replace(&mut self.standing.has_list, true) {
            Ok(())
        } else {
            self.save(self.membership).inspect_err(|_| self.standing.has_list = false)
        }
    }

    /// Handles the news of a server of this cluster. Returns an error if this one must end.
    pub(crate) fn on_news(&mut self, hello: &Hello) -> Result<(), Error> {
        match hello.news {
            Some(_) if self.membership == Membership::None => return Err(self.needs_add(hello)),
            _ if hello.membership.id() != self.id() => return Ok(()),
            Some(News::Removed) if !self.standing.is_removed => self.standing.is_removed = true,
            Some(News::OldCopy) => self.standing.is_old_copy = true,
            _ => return Ok(()),
        }
        self.standing.has_list = true;
        self.save(self.membership)?;
        self.check_no_copy()
    }

    /// Returns the added servers that the sender of a hello refuses, but this server doesn't yet.
    pub(crate) fn new_old_copies(&self, hello: &Hello) -> Vec<u16> {
        if !self.is_complete() || hello.membership != self.membership {
            return Vec::new();
        }
        // `News::OldCopy` tells a server of its own folder.
        let is_other_added =
            |it: u16| usize::from(it) >= self.servers.len() && it != self.me && it != u16::MAX;
        let refused = hello.details.old_copies.iter().copied();
        refused.filter(|it| is_other_added(*it) && !self.old_copies.contains(it)).collect()
    }

    pub(super) fn check_no_copy(&self) -> Result<(), Error> {
        if self.standing.is_old_copy {
            return Err(errors::old_copy(self.folder()));
        }
        Ok(())
    }

    /// Ends a new cluster of one server for good, if an earlier one at its address has grown:
    ///
    /// 1. The only founder starts while its disk isn't mounted, and founds another cluster.
    /// 2. It answers a write. The disk returns, and the write is lost.
    ///
    /// The other servers may be down in step 1, so this also holds once there is data. A restored
    /// cluster was meant to begin anew.
    pub(crate) fn check_not_founded_again(
        &self,
        hello: &Hello,
        verdict: Verdict,
        has_data: bool,
    ) -> Result<(), Error> {
        let is_single = self.servers.len() == 1 && !self.standing.has_list;
        let is_of_earlier_cluster = hello.news.is_some()
            && hello.membership.id() != self.id()
            && are_same_servers(&hello.servers, &self.servers);
        if !is_single || !is_of_earlier_cluster || self.restored.is_some() {
            return Ok(());
        }
        if has_data && !self.trusts(hello, verdict) {
            return Ok(());
        }
        // If these fail, the next greeting ends the server again.
        let _ = replace_file(&self.folder().join(SUPERSEDED_FILE), "");
        if !has_data {
            let _ = fs::remove_file(&self.file);
        }
        Err(errors::superseded(&self.folder().join(SUPERSEDED_FILE)))
    }

    /// Refuses a data directory whose cluster was [founded again](Self::check_not_founded_again),
    /// unless the files of the earlier cluster are back.
    pub(super) fn check_not_superseded(&self) -> Result<(), Error> {
        let file = self.folder().join(SUPERSEDED_FILE);
        if !self.standing.has_list && file.exists() {
            return Err(errors::superseded(&file));
        }
        Ok(())
    }

    fn needs_add(&self, hello: &Hello) -> Error {
        if self.restored.is_none() {
            return errors::not_added(self.folder());
        }
        Error::from(format!(
            "server {} of an earlier cluster at these addresses still runs, perhaps after it was \
             removed. Stop it, and start this server again",
            u32::from(hello.from) + 1
        ))
    }
}
