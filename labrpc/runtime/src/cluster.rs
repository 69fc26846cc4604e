//! Creating a cluster, which happens once.
//!
//! A server that forgets its vote or its log can make acknowledged writes disappear. So a server
//! with an empty folder must be able to tell a new cluster from one that exists already. The
//! servers agree on a random *cluster id* before any of them votes:
//!
//! 1. When the first server of the list has heard from all others, it draws an id and saves it.
//! 2. Each other server saves this id when it has heard from all servers.
//! 3. A server saves that the cluster is *complete* when all others have reported this id, or one
//!    has reported a complete cluster. Only then does it start to vote and to acknowledge writes.
//!
//! An interrupted creation goes on when the servers start again. Later:
//!
//! | what happens | consequence |
//! |---|---|
//! | a server starts with another list of servers, or another number | it refuses to start: with two lists, one term could have two leaders |
//! | a server has lost its folder | another server shows it a complete cluster, and it stops, unless the new folder was [prepared](mark_rejoining) for this |
//! | servers of two clusters are connected by mistake | they refuse each other |
//!
//! The file `cluster` in each folder stores the id and whether the cluster is complete, as text.
//!
//! It also has a number for the folder of each server, which is 0 at first. A server with a
//! prepared folder first hears from all others, and takes a higher number than before. All others
//! save it before they hear anything else from this server. So they notice if the old folder is
//! used again, and refuse it. They also raise the number if a folder was set back to an older copy
//! ([`forgetful`](crate::Frontend::forgetful)). The folder of an added server has no number. If it
//! was set back, the others save the server's own number as refused, and it must be replaced.
//!
//! A new cluster can begin with a backup. Then each folder has a file `restored`, with a number
//! that comes from the backup. The upper half of the cluster's id is this number. So servers refuse
//! each other if their backups differ, or if only one has a backup. The lower half is random, so
//! that two clusters with the same backup refuse each other too.
//!
//! The upper half of any other new cluster's id is [fixed](began_after_0_4).

mod changes;
pub(crate) mod errors;
mod hello;
mod identity;
mod new_folder;
mod passwords;
mod saving;
#[cfg(test)]
mod tests;

pub(crate) use changes::News;
pub use changes::Roster;
pub(crate) use hello::{Details, Hello, Offer};
pub use identity::{Identity, Standing};
pub(crate) use new_folder::check_ready;
pub use new_folder::{
    BACKUP_TIME_FILE, FolderState, discard_folder, fill_new_folder, try_fill_new_folder,
};
pub(crate) use passwords::Shown;

use crate::access::Guard;
use crate::error::Error;
use crate::journal::{read_durably, replace_file};
use crate::lookup::are_same_servers;
use crate::shortage::Shortages;
use crate::stopper::Stopper;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

/// The file in a server's folder that says to which cluster it belongs. The journal exists before
/// this file.
const FILE: &str = "cluster";

/// The file in the folder of a new server that begins with a backup.
const RESTORED_FILE: &str = "restored";

/// The file in the folder of a server that has lost an earlier folder.
const REJOINING_FILE: &str = "rejoining";

/// The file in the folder of a single server that has founded a cluster beside its own.
const SUPERSEDED_FILE: &str = "superseded";

/// The ids of clusters that began with a backup have this bit.
const RESTORED: u64 = 1 << 63;

/// The upper half of the ids of clusters that began empty. Up to version 0.4.0, it was random.
const BEGAN_EMPTY: u64 = 0x0500_e3b7 << 32;

/// The random bits in the id of a cluster.
const RANDOM: u64 = u32::MAX as u64;

/// Returns whether the cluster with this id began empty, with a later version than 0.4.0. Then no
/// client can depend on a default of those versions. Each server knows the id from its start, also
/// a new one.
pub fn began_after_0_4(cluster: u64) -> bool {
    cluster & !RANDOM == BEGAN_EMPTY
}

/// Writes into a new folder that its server begins with a backup. `checksum` is the checksum of the
/// whole backup.
///
/// # Errors
/// If the folder can't be written.
pub fn mark_restored(folder: &Path, checksum: u32) -> io::Result<()> {
    replace_file(&folder.join(RESTORED_FILE), &format!("{:016x}\n", restored_id(checksum)))
}

fn restored_id(checksum: u32) -> u64 {
    u64::from(checksum) << 32 | RESTORED
}

/// Writes into a new folder that its server may join a cluster that exists already. The journal in
/// this folder must tell the process that it has lost an earlier one.
///
/// # Errors
/// If the folder can't be written.
pub fn mark_rejoining(folder: &Path) -> io::Result<()> {
    replace_file(&folder.join(REJOINING_FILE), "")
}

/// Returns whether a folder has belonged to a server, or was prepared for one. Then it must have a
/// journal.
pub(crate) fn needs_journal(folder: &Path) -> bool {
    check_ready(folder).is_ok()
        && [FILE, REJOINING_FILE].iter().any(|file| folder.join(file).exists())
}

/// Returns the id of a cluster with this server's backup, without its random bits.
fn restored(folder: &Path) -> Result<Option<u64>, String> {
    let path = folder.join(RESTORED_FILE);
    match fs::read_to_string(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("can't read {}: {error}", path.display())),
        Ok(text) => u64::from_str_radix(text.trim(), 16)
            .map(Some)
            .map_err(|_| format!("{} is damaged: restore the backup again", path.display())),
    }
}

/// What a server knows of its cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Membership {
    /// The folder is new.
    #[default]
    None,
    /// The id is saved, but perhaps not yet on all servers.
    Joined(u64),
    /// All servers have saved this id.
    Complete(u64),
}

impl Membership {
    fn id(self) -> Option<u64> {
        match self {
            Self::None => None,
            Self::Joined(id) | Self::Complete(id) => Some(id),
        }
    }
}

/// This server's place in the cluster, and what it knows of the others.
#[derive(Debug)]
pub(crate) struct Cluster {
    file: PathBuf,
    /// This server's number, from 0.
    me: u16,
    /// The addresses of all servers.
    servers: Vec<String>,
    membership: Membership,
    /// The number of each server's latest folder, as far as this server knows.
    folders: Vec<u32>,
    /// The upper half of the cluster's id, if this server begins with a backup.
    restored: Option<u64>,
    /// What each server has last reported, by its number. `None` until it has reported.
    others: Vec<Option<Membership>>,
    pub standing: Standing,
    /// What the process has said of its list, as far as that is durable.
    pub roster: Roster,
    /// The added servers whose folders are refused. Their folders have no numbers.
    old_copies: BTreeSet<u16>,
    /// The voters in the latest list. Empty if the log has never had one.
    pub voters: Vec<u16>,
    pub guard: Guard,
    /// `None` during the start, which fails if it gets no descriptor.
    waiting: Option<(Arc<Shortages>, Stopper)>,
}

impl Cluster {
    /// Reads what the folder says about the cluster. `draw` returns a random number for the id of a
    /// new cluster.
    ///
    /// # Errors
    /// If the folder belongs to another server or to a cluster of other servers, or can't be read.
    pub(crate) fn load(
        folder: &Path,
        me: u16,
        servers: &[String],
        draw: impl FnOnce() -> u64,
    ) -> Result<Self, Error> {
        check_ready(folder)?;
        let file = folder.join(FILE);
        let identity = match read_durably(&file) {
            Ok(text) => parse(&file, &String::from_utf8_lossy(&text), me, servers)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                Identity::new(servers.to_vec(), me)
            }
            Err(error) => return Err(format!("can't read {}: {error}", file.display()).into()),
        };
        let Identity { membership, folders, standing, old_copies, access, .. } = identity;
        let others = vec![None; servers.len()];
        let restored = restored(folder)?;
        let mut cluster = Self {
            file,
            me,
            servers: servers.to_vec(),
            membership,
            folders,
            restored,
            others,
            standing,
            roster: Roster::default(),
            old_copies,
            voters: Vec::new(),
            guard: Guard::new(*access),
            waiting: None,
        };
        cluster.check_no_copy()?;
        cluster.check_not_superseded()?;
        cluster.advance(draw)?;
        Ok(cluster)
    }

    /// Returns how this server introduces itself to another. The details lack what only the
    /// connection knows.
    pub(crate) fn hello(&self, to: u16) -> Hello {
        let (servers, folders) = (self.servers.clone(), self.folders.clone());
        Hello {
            from: self.me,
            to,
            servers,
            membership: self.membership,
            folders,
            news: self.news_for(to),
            address: self.standing.address.clone(),
            details: Details {
                password: self.guard.checksum(),
                offer: Some(self.offer()),
                voters: self.voters.clone(),
                old_copies: self.old_copies.iter().copied().collect(),
                ..Details::default()
            },
        }
    }

    fn folder(&self) -> &Path {
        self.file.parent().unwrap_or(Path::new("."))
    }

    /// Returns the id of the cluster, if this server has it.
    pub(crate) fn id(&self) -> Option<u64> {
        self.membership.id()
    }

    /// Returns whether this server may vote and acknowledge.
    pub(crate) fn is_complete(&self) -> bool {
        matches!(self.membership, Membership::Complete(_))
    }

    /// Returns the addresses of the servers that have not been heard from.
    pub(crate) fn missing(&self) -> Vec<&str> {
        let others = self.servers.iter().zip(&self.others).enumerate();
        others
            .filter(|(number, (_, heard))| *number != usize::from(self.me) && heard.is_none())
            .map(|(_, (address, _))| address.as_str())
            .collect()
    }

    /// Checks that another server is of the same cluster, and doesn't use an old folder.
    pub(crate) fn check_sender(&self, hello: &Hello) -> Result<(), String> {
        match (hello.membership.id(), self.membership.id()) {
            // A server with a new folder has nothing to say yet.
            (None, _) => return Ok(()),
            (Some(theirs), Some(ours)) if theirs != ours => {
                return Err(format!(
                    "server {} belongs to cluster {theirs:016x}, and server {} to {ours:016x}",
                    hello.from + 1,
                    self.me + 1
                ));
            }
            _ => {}
        }
        if self.has_later_folder(hello) {
            return Err(format!("server {} has got another directory since", hello.from + 1));
        }
        Ok(())
    }

    /// Does [`check_sender`](Self::check_sender), and saves the numbers of new folders.
    pub(crate) fn check(&mut self, hello: &Hello) -> Result<(), String> {
        self.check_sender(hello)?;
        if hello.membership == Membership::None {
            return Ok(());
        }
        let before = self.folders.clone();
        let others = self.folders.iter_mut().zip(&hello.folders).enumerate();
        for (server, (ours, theirs)) in others {
            if *theirs > *ours
                && (server != usize::from(self.me) || self.membership == Membership::None)
            {
                (*ours, self.others[server]) = (*theirs, None);
            }
        }
        if self.folders != before && self.membership != Membership::None {
            let from = usize::from(hello.from);
            if let Err(why) = self.save(self.membership) {
                // A server with a new folder must wait until this is stored. For news of other
                // servers, this server's memory is enough, or a full disk would cut it off.
                if self.folders.get(from) != before.get(from) {
                    self.folders = before;
                    return Err(why.to_string());
                }
            }
        }
        Ok(())
    }

    /// Checks that this server has not got another folder since, according to a server of the same
    /// cluster.
    pub(crate) fn check_own_folder(&self, hello: &Hello) -> Result<(), Error> {
        let me = usize::from(self.me);
        let is_old = hello.folders.get(me) > self.folders.get(me);
        if is_old && hello.membership != Membership::None && self.membership != Membership::None {
            return Err(errors::old_folder(self.folder(), hello.news.is_some()));
        }
        Ok(())
    }

    /// Returns whether a server has got another folder than the one with which it introduced
    /// itself.
    pub(crate) fn has_later_folder(&self, hello: &Hello) -> bool {
        let from = usize::from(hello.from);
        // A new folder has no number yet.
        hello.membership != Membership::None && hello.folders.get(from) < self.folders.get(from)
            || self.old_copies.contains(&hello.from)
    }

    /// Refuses the present folder of another server from now on, as if that server had got another
    /// one.
    ///
    /// # Errors
    /// If the disk can't store this. Then it holds only until this server ends, unless another one
    /// has stored it.
    pub(crate) fn disown(&mut self, server: u16) -> Result<(), Error> {
        if let Some(number) = self.folders.get_mut(usize::from(server)) {
            *number = number.saturating_add(1);
        } else {
            self.old_copies.insert(server);
        }
        self.save(self.membership)
    }

    /// Notes what another server knows of the cluster. Returns whether this server's
    /// [`Membership`] has changed.
    ///
    /// # Errors
    /// If this server must not take part.
    pub(crate) fn on_hello(
        &mut self,
        server: u16,
        theirs: Membership,
        draw: impl FnOnce() -> u64,
    ) -> Result<bool, Error> {
        if let Some(heard) = self.others.get_mut(usize::from(server)) {
            *heard = Some(theirs);
        } else if self.membership.id() == theirs.id() && !self.is_complete() {
            // Only a complete cluster adds servers.
            self.save(theirs)?;
            return Ok(true);
        }
        self.advance(draw)
    }

    /// Takes the next step of the creation if it is possible.
    fn advance(&mut self, draw: impl FnOnce() -> u64) -> Result<bool, Error> {
        let before = self.membership;
        if before == Membership::None {
            self.join(draw)?;
        }
        if let Membership::Joined(id) = self.membership {
            let have_it = self.others_heard().all(|it| it.is_some_and(|it| it.id() == Some(id)));
            let is_complete = Some(Membership::Complete(id));
            if have_it || self.others_heard().any(|it| it == is_complete) {
                self.save(Membership::Complete(id))?;
            }
        }
        Ok(self.membership != before)
    }

    fn others_heard(&self) -> impl Iterator<Item = Option<Membership>> + Clone + '_ {
        let others = self.others.iter().enumerate();
        others.filter(|(number, _)| *number != usize::from(self.me)).map(|(_, heard)| *heard)
    }

    /// Gives a new folder the id of its cluster.
    fn join(&mut self, draw: impl FnOnce() -> u64) -> Result<(), Error> {
        let is_prepared = self.file.with_file_name(REJOINING_FILE).exists();
        let complete = self.others_heard().flatten().find_map(|it| match it {
            Membership::Complete(id) => Some(id),
            _ => None,
        });
        if is_prepared && self.others_heard().all(|heard| heard.is_some()) {
            return self.rejoin(complete, draw);
        }
        if let Some(id) = complete.filter(|_| !is_prepared) {
            return Err(errors::lost_folder(self.folder(), id, self.servers.len()));
        }
        // A server that hasn't been heard from may know that the cluster is complete.
        if self.others_heard().any(|heard| heard.is_none()) {
            return Ok(());
        }
        self.take_id(draw)
    }

    /// Saves the id of a new cluster, as soon as it is known. All others have been heard from.
    fn take_id(&mut self, draw: impl FnOnce() -> u64) -> Result<(), Error> {
        // The others can have an id already if the first server drew it, and then lost its folder.
        // None of them has voted yet.
        let known = self.others_heard().flatten().find_map(Membership::id);
        match (known, self.restored) {
            (Some(id), Some(restored)) if id & !RANDOM != restored => Err(
                "the other servers begin with another backup, or with none. Restore the same file \
                 for all of them, in new directories"
                    .to_string()
                    .into(),
            ),
            (Some(id), None) if id & RESTORED != 0 => Err(
                "the other servers begin with a backup, but this directory is new. Restore the \
                 same file for this server"
                    .to_string()
                    .into(),
            ),
            (Some(id), _) => self.save(Membership::Joined(id)),
            (None, _) if self.me != 0 => Ok(()),
            (None, Some(restored)) => self.save(Membership::Joined(restored | draw() & RANDOM)),
            (None, None) => self.save(Membership::Joined(BEGAN_EMPTY | draw() & RANDOM)),
        }
    }

    /// Lets a server with a prepared folder take part in its cluster again. All others have been
    /// heard from.
    fn rejoin(&mut self, cluster: Option<u64>, draw: impl FnOnce() -> u64) -> Result<(), Error> {
        let folder = self.folder().display();
        let Some(id) = cluster else {
            return Err(format!(
                "{folder} was prepared to rejoin a cluster, but the cluster is new: delete the \
                 directory"
            )
            .into());
        };
        if self.servers.len() < 3 || self.others_heard().flatten().any(|it| it.id() != Some(id)) {
            return Err(format!(
                "the server of {folder} can't take part again: that needs at least two other \
                 servers, all with their directories. Begin a new cluster with a backup"
            )
            .into());
        }
        // Two folders that were prepared at the same time must not get the same number.
        let number = &mut self.folders[usize::from(self.me)];
        *number = number.saturating_add(1 + (draw() % 1_000_000) as u32);
        self.save(Membership::Complete(id))?;
        // If that fails, the file does no harm.
        let _ = fs::remove_file(self.file.with_file_name(REJOINING_FILE));
        Ok(())
    }
}

/// Parses the file, and checks that it belongs to this server and this list of servers.
fn parse(file: &Path, text: &str, me: u16, servers: &[String]) -> Result<Identity, Error> {
    let invalid = |why: String| Error::from(format!("{why} (according to {})", file.display()));
    let identity = Identity::parse(text).map_err(invalid)?;
    if identity.me != me {
        return Err(invalid(format!(
            "this directory belongs to server {}, and can't be used by server {}",
            identity.me + 1,
            me + 1
        )));
    }
    if !are_same_servers(&identity.founders, servers) {
        return Err(errors::other_servers(file, &identity.founders, servers));
    }
    Ok(identity)
}
