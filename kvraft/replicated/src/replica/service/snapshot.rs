//! Saves and loads a machine. The formats are frozen.
//!
//! | format | first part | later parts |
//! |---|---|---|
//! | 1 | [`Start::State`], and the machine | none |
//! | 2 | [`Start::Refusal`], a [`Format2`], and the root of the machine | the [rows](crate::state::parts) |
//!
//! To permit a rollback, a cluster stays at format 1 until its program uses a table, a feed or a
//! fencing token. The format isn't a level, because a new program can use tables at level 0.

use super::{MachineService, Position};
use crate::replica::cursors::Cursors;
use crate::replica::machine::Machine;
use crate::state::cbor::{self, STATE_DEPTH};
use crate::state::frozen::Frozen;
use crate::state::handover::{self, Inserts};
use crate::state::parts::{Loader, Saver, TableHeader};
use crate::state::{check, lost_fields};
use kvraft::rsm::ClusterClock;
use kvraft_engine::panic_text;
use serde::{Deserialize, Serialize};
use std::mem;
use std::panic::{AssertUnwindSafe, catch_unwind};

const FORMAT_2: &str =
    "it has format 2, for tables and feeds, which needs a later version of `replicated`";

#[derive(Serialize, Deserialize)]
enum Start {
    State {
        index: u64,
        clock: ClusterClock,
    },
    /// A version that doesn't know this text refuses the snapshot, and shows the text.
    Refusal(String),
}

#[derive(Serialize, Deserialize)]
struct Format2 {
    index: u64,
    clock: ClusterClock,
    cursors: Cursors,
    tables: Vec<TableHeader>,
}

/// What the first part has before the machine. The level is in the mark before that part.
struct Header {
    position: Position,
    tables: Vec<TableHeader>,
}

impl Header {
    fn encode(self) -> Vec<u8> {
        let Self { position: Position { index, clock, cursors, .. }, tables } = self;
        let Some(cursors) = cursors else { return labgob::encode(&Start::State { index, clock }) };
        labgob::encode(&(
            Start::Refusal(FORMAT_2.into()),
            Format2 { index, clock, cursors, tables },
        ))
    }

    /// Also returns the rest of the part.
    fn decode(part: &[u8], level: u16) -> Result<(Self, &[u8]), labgob::Error> {
        match labgob::decode_prefix(part)? {
            (Start::State { index, clock }, rest) => {
                let position = Position { index, clock, level, cursors: None };
                Ok((Self { position, tables: Vec::new() }, rest))
            }
            (Start::Refusal(text), rest) if text == FORMAT_2 => {
                let (Format2 { index, clock, cursors, tables }, rest) =
                    labgob::decode_prefix(rest)?;
                let position = Position { index, clock, level, cursors: Some(cursors) };
                Ok((Self { position, tables }, rest))
            }
            (Start::Refusal(text), _) => Err(labgob::Error::Invalid(text)),
        }
    }
}

impl Position {
    /// Returns the [origin](Inserts::origin) for a snapshot at this position.
    fn origin(&self) -> u64 {
        self.index.saturating_add(1)
    }
}

/// The snapshots that a service is saving or loading.
#[derive(Default)]
pub(crate) struct Snapshots {
    saver: Option<Saver>,
    loader: Option<Loader>,
    /// Those of the tables that are loaded, if the snapshot has them.
    inserts: Vec<Inserts>,
    /// Why the present snapshot is of no use.
    error: Option<String>,
    logged_error: Option<String>,
    /// Whether a saved or loaded state had a table.
    pub has_tables: bool,
    /// How many bytes of the latest snapshot were saved in its first step.
    pub root_bytes: usize,
}

impl Snapshots {
    pub(crate) fn is_loading(&self) -> bool {
        self.loader.is_some()
    }

    pub(crate) fn error(&self) -> Option<&str> {
        self.error.as_deref()
    }

    pub(crate) fn next_part(&mut self, min_bytes: usize) -> Option<Vec<u8>> {
        let mut saver = self.saver.take()?;
        let part = self.attempt(|_| saver.next_part(min_bytes));
        match part {
            Some(Some(_)) => self.saver = Some(saver),
            Some(None) => self.logged_error = None,
            // `None` would say that the snapshot is complete.
            None => return Some(Vec::new()),
        }
        part.flatten()
    }

    /// Runs a piece of a save, and logs its error. Returns `None` if it has failed.
    fn attempt<T>(&mut self, work: impl FnOnce(&mut Self) -> cbor::Result<T>) -> Option<T> {
        let result = match catch_unwind(AssertUnwindSafe(|| work(self))) {
            Ok(result) => result.map_err(|why| why.to_string()),
            Err(panic) => Err(panic_text(&*panic).into()),
        };
        let why = match result {
            Ok(value) => return Some(value),
            Err(why) => why,
        };
        if self.logged_error.as_ref() != Some(&why) {
            log::error!(
                "the state can't be saved and loaded: {why}. So servers keep their whole log, \
                 which grows. Correct how the state is encoded, and start the new program: nothing \
                 is lost"
            );
        }
        (self.error, self.logged_error) = (Some(why.clone()), Some(why));
        None
    }
}

/// A service at one moment, which another thread can use.
pub(crate) struct FrozenService {
    machine: Frozen,
    position: Position,
}

impl FrozenService {
    pub(crate) fn thaw<M: Machine>(mut self) -> cbor::Result<MachineService<M>> {
        Ok(MachineService::at(check::thaw(&mut self.machine)?, self.position))
    }
}

pub(crate) fn for_new_cluster(first_part: &[u8]) -> Result<Vec<u8>, labgob::Error> {
    let (mut header, root) = Header::decode(first_part, 0)?;
    header.position.clock = header.position.clock.for_new_cluster();
    if let Some(cursors) = &mut header.position.cursors {
        cursors.for_new_cluster();
    }
    Ok([&header.encode(), root].concat())
}

#[expect(clippy::needless_pass_by_value, reason = "`map_err` passes the error")]
fn invalid(why: cbor::Error) -> labgob::Error {
    labgob::Error::Invalid(why.to_string())
}

impl<M: Machine> MachineService<M> {
    pub(crate) fn freeze(&self) -> cbor::Result<FrozenService> {
        Ok(FrozenService { machine: Frozen::new(&self.machine)?, position: self.position.clone() })
    }

    pub(super) fn save_whole(&self) -> Vec<u8> {
        let mut state = Header { position: self.position.clone(), tables: Vec::new() }.encode();
        match cbor::encode_into(&self.machine, &mut state) {
            Ok(_) => state,
            Err(why) => labgob::encode(&Start::Refusal(why.to_string())),
        }
    }

    pub(super) fn save_first_part(&mut self) -> Vec<u8> {
        let (machine, mut position) = (&self.machine, self.position.clone());
        (self.snapshots.saver, self.snapshots.error) = (None, None);
        let part = self.snapshots.attempt(|snapshots| {
            let mut frozen = Frozen::new(machine)?;
            snapshots.has_tables |= !frozen.places.is_empty();
            if position.cursors.is_none() {
                frozen.inline(|_| true)?;
            }
            check::thaw::<M>(&mut frozen)?;
            if let Some(cursors) = &mut position.cursors {
                let tables = frozen.places.iter_mut().filter_map(|place| place.table.as_mut());
                let inserts: Vec<_> = tables.map(|table| *table.inserts()).collect();
                cursors.add_inserts(position.index, &inserts);
            }
            let (saver, tables) = Saver::new(&mut frozen);
            let mut root = frozen.root;
            (snapshots.saver, snapshots.root_bytes) = (Some(saver), root.len());
            root.splice(..0, Header { position, tables }.encode());
            Ok(root)
        });
        part.unwrap_or_default()
    }

    pub(super) fn load_first_part(&mut self, part: &[u8]) -> Result<(), labgob::Error> {
        let (Header { mut position, tables }, root) = Header::decode(part, self.position.level)?;
        self.snapshots.saver = None;
        if let Some(interrupted) = self.snapshots.loader.take() {
            self.garbage.add(interrupted.frozen);
        }
        let inserts = position.cursors.as_mut().and_then(|it| it.take_inserts(position.index));
        self.snapshots.inserts = inserts.filter(|it| it.len() == tables.len()).unwrap_or_default();
        if tables.is_empty() {
            let decode = || lost_fields::decode(root, STATE_DEPTH);
            let machine = handover::with_origin(position.origin(), decode).map_err(invalid)?;
            self.replace_machine(machine);
        } else {
            let (loader, without_rows) = Loader::new::<M>(root, &tables).map_err(invalid)?;
            // The old rows are freed while the new ones are loaded.
            if let Some(machine) = without_rows {
                self.replace_machine(machine);
            }
            self.snapshots.loader = Some(loader);
            self.snapshots.has_tables = true;
        }
        self.position = position;
        self.is_unused = false;
        self.digests.on_load(&mut self.garbage);
        self.finish_loading()
    }

    pub(super) fn load_rows(&mut self, part: &[u8]) -> Result<(), labgob::Error> {
        let Some(loader) = &mut self.snapshots.loader else {
            return Err(labgob::Error::Invalid("it has more parts than it has announced".into()));
        };
        let rows =
            handover::with_origin(self.position.origin(), || loader.load(part)).map_err(invalid)?;
        self.garbage.release(rows.saturating_mul(2));
        self.finish_loading()
    }

    /// Begins to use the loaded state, if it is complete.
    fn finish_loading(&mut self) -> Result<(), labgob::Error> {
        if let Some(mut loader) = self.snapshots.loader.take_if(|it| it.is_complete()) {
            let origin = self.position.origin();
            for (number, place) in loader.frozen.places.iter_mut().enumerate() {
                if let Some(table) = &mut place.table {
                    let from_now = Inserts { origin, count: table.len() as u64 };
                    *table.inserts() =
                        self.snapshots.inserts.get(number).copied().unwrap_or(from_now);
                }
            }
            let machine = handover::with_origin(origin, || loader.frozen.load());
            self.replace_machine(machine.map_err(invalid)?);
        }
        if !self.snapshots.is_loading() {
            self.on_change();
        }
        Ok(())
    }

    fn replace_machine(&mut self, machine: M) {
        let old = mem::replace(&mut self.machine, machine);
        if self.has_tables()
            && let Ok(frozen) = Frozen::new(&old)
        {
            self.garbage.add(frozen);
        }
    }
}
