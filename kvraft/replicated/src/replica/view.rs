//! Copies of the state for other threads: views and backups.

use super::Replica;
use super::error::Error;
use super::machine::{At, Machine};
use super::pending::Pending;
use super::reads::ReadKind;
use super::service::FrozenService;
use crate::state::check;
use crate::state::frozen::Frozen;
use kvraft_engine::OfflineState;
use kvraft_host::operator::backup::{BackupWriter, create_backup};
use kvraft_host::thread::STACK_BYTES;
use std::fs::File;
use std::io;
use std::ops::Deref;
use std::path::{Path, PathBuf};
use std::thread;

/// A backup is synced after this many bytes. One sync of gigabytes would stall the server's own.
const SYNC_BYTES: usize = 4 << 20;

/// The state at one moment: see [`Replica::view`]. It dereferences to the machine.
#[derive(Clone, Debug)]
pub struct View<M> {
    state: M,
    at: At,
}

impl<M> View<M> {
    /// Returns where and when the last entry of a view was done. Call it as `View::at(&view)`, so
    /// that it hides no method of the machine.
    pub fn at(view: &Self) -> At {
        view.at
    }

    /// Returns the state. Changes to it reach no server.
    pub fn into_inner(view: Self) -> M {
        view.state
    }
}

impl<M> Deref for View<M> {
    type Target = M;

    fn deref(&self) -> &M {
        &self.state
    }
}

impl<M: Machine> Replica<M> {
    /// Returns a frozen copy of the state, as [`read`](Replica::read) would see it. Any thread can
    /// use it for any time, and the server goes on meanwhile.
    ///
    /// The view shares the rows of [tables](crate::Table) with the server, and keeps the old value
    /// of each row that changes. The server copies the rest of the state in one step. As in a
    /// snapshot, fields with `#[serde(skip)]` get their defaults, except in rows.
    pub fn view(&self) -> Pending<View<M>> {
        self.shared.read(ReadKind::Linearizable, |state| {
            let service = state.service();
            let copy =
                Frozen::new(&service.machine).and_then(|mut frozen| check::thaw(&mut frozen));
            let view = copy.map(|state| View { state, at: service.now() });
            Some(view.map_err(|why| Error::BadState(why.to_string())))
        })
    }

    /// Writes a backup for [`restore`](crate::restore) into a new file, at any server. It has all
    /// operations that were answered before. Returns the [index](At::index) of its last entry.
    ///
    /// A thread of its own writes the file from a [view](Replica::view), which takes as long as it
    /// needs. The file gets its name when it is complete and on the disk. Of several backups with
    /// one name, the first that is complete succeeds. The backup goes on if its result is dropped.
    /// A crash can leave a file `NAME.unfinished-NUMBER`, which the next backup to `NAME` deletes.
    pub fn backup(&self, file: impl Into<PathBuf>) -> Pending<u64> {
        let frozen = self.shared.read(ReadKind::Linearizable, |state| {
            let frozen = state.service().freeze().map_err(|why| Error::BadState(why.to_string()));
            Some(frozen.map(|frozen| (frozen, state.writes())))
        });
        let ((promise, pending), file) = (Pending::new(), file.into());
        let work = move || {
            let result =
                frozen.wait().and_then(|(frozen, writes)| write::<M>(frozen, writes, &file));
            let _ = promise.send(result);
        };
        match thread::Builder::new().name("backup".into()).stack_size(STACK_BYTES).spawn(work) {
            Ok(_) => pending,
            Err(error) => Pending::failed(Error::Backup(format!("can't start a thread: {error}"))),
        }
    }
}

fn write<M: Machine>(frozen: FrozenService, writes: u64, path: &Path) -> Result<u64, Error> {
    let service = frozen.thaw::<M>().map_err(|why| Error::BadState(why.to_string()))?;
    // A snapshot covers at least one entry.
    let index = service.now().index.max(1);
    let state = OfflineState::of_copy(service, writes);
    let write_parts = |file: &File| -> io::Result<()> {
        let (mut writer, mut unsynced) = (BackupWriter::new(file, index)?, 0);
        state.save(|part| {
            writer.add(part)?;
            unsynced += part.len();
            if unsynced >= SYNC_BYTES {
                unsynced = 0;
                file.sync_data()?;
            }
            Ok(())
        })?;
        writer.finish().map(drop)
    };
    match create_backup(path, |file, _| Ok(write_parts(file)?)) {
        Ok(()) => Ok(index),
        Err(error) => Err(Error::Backup(error.to_string())),
    }
}
