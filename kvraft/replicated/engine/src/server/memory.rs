//! Recreates a server from its memory, so that a recording can begin while the server runs.

use super::capacity::Capacities;
use super::parts::{Joiner, Retention};
use super::{Changes, Cx, Host, Levels, Server, Ticks, Unapplied};
use crate::checks::TrialLoad;
use crate::encodings::NO_NUMBER;
use crate::members::Probed;
use crate::{Config, Hosted};
use raft::Index;
use raft::beyond::Extensions;
use raft::beyond::Recordable;
use serde::{Deserialize, Serialize};
use std::mem;
use std::ops::{Deref, DerefMut};

/// Stands before the list of sections.
const SECTIONS: [u8; 3] = [NO_NUMBER; 3];

/// A part of the memory that is recorded only if it isn't empty. Add new variants at the end.
#[derive(Serialize, Deserialize)]
enum Section {
    Levels(Levels, Ticks),
    /// With [Raft's part](Recordable::rest_of_memory).
    Members(Box<Changes>, Vec<u8>),
    Retention(Retention),
    Urgent(Index),
    Unapplied(Unapplied),
    Capacities(Capacities),
    Paced,
    Growth(usize),
    TimeDriver,
    Probed(Probed),
}

/// A value that isn't serialized with its server. A decoded server lacks it until
/// [`Server::resume`].
#[derive(Clone, Debug)]
pub(super) struct Skipped<T>(Option<T>);

impl<T> Default for Skipped<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T> From<T> for Skipped<T> {
    fn from(value: T) -> Self {
        Self(Some(value))
    }
}

impl<T> Deref for Skipped<T> {
    type Target = T;
    fn deref(&self) -> &T {
        self.0.as_ref().expect("a decoded server is resumed before it is used")
    }
}

impl<T> DerefMut for Skipped<T> {
    fn deref_mut(&mut self) -> &mut T {
        self.0.as_mut().expect("a decoded server is resumed before it is used")
    }
}

impl<S: Hosted, R: Extensions + Recordable> Server<S, R> {
    /// Returns whether the server can be recreated from its memory and its disk. False if the disk
    /// may lack some of the service's state: without [`Config::part_bytes`], and while parts are
    /// saved, loaded or fetched. Also false while the leader keeps requests, and during long
    /// work.
    pub(crate) fn can_resume(&self) -> bool {
        self.config.part_bytes.is_some()
            && self.parts.is_idle()
            && self.requests.keeps_nothing()
            && self.entries.is_empty()
            && !self.remembers_busy()
            && self.roll_call.is_over()
            && !self.ticks.wait.holds_requests()
            && !self.has_stopped()
    }

    /// Returns what `Serialize` leaves out.
    pub(crate) fn rest_of_memory(&self) -> Vec<u8> {
        let mut sections = Vec::new();
        if !self.levels.is_default() || S::tick().is_some_and(|tick| S::needs(&tick) == 0) {
            sections.push(Section::Levels(self.levels.clone(), self.ticks.clone()));
        }
        let raft = self.raft.rest_of_memory();
        if self.changes != Changes::default() || !raft.is_empty() {
            sections.push(Section::Members(Box::new(self.changes.clone()), raft));
        }
        if !self.parts.retention.is_empty() {
            sections.push(Section::Retention(self.parts.retention.clone()));
        }
        sections.extend(self.executions.urgent().map(Section::Urgent));
        if self.unapplied.bytes > 0 {
            sections.push(Section::Unapplied(self.unapplied));
            if self.unapplied.growth > 0 {
                sections.push(Section::Growth(self.unapplied.growth));
            }
        }
        if !self.room.capacities.is_empty() {
            sections.push(Section::Capacities(self.room.capacities.clone()));
        }
        if self.host.is_paced() {
            sections.push(Section::Paced);
        }
        if self.ticks.has_driver {
            sections.push(Section::TimeDriver);
        }
        sections.extend(self.changes.probed.map(Section::Probed));
        if sections.is_empty() { Vec::new() } else { labgob::encode(&(SECTIONS, sections)) }
    }

    fn remember(&mut self, rest: &[u8]) -> Result<(), labgob::Error> {
        let Some(sections) = rest.strip_prefix(&SECTIONS) else {
            return self.remember_untagged(rest);
        };
        let mut raft = Vec::new();
        for section in labgob::decode::<Vec<Section>>(sections)? {
            match section {
                Section::Levels(levels, ticks) => (self.levels, self.ticks) = (levels, ticks),
                Section::Members(changes, of_raft) => (self.changes, raft) = (*changes, of_raft),
                Section::Retention(retention) => self.parts.retention = retention,
                Section::Urgent(index) => self.executions.on_proposed(index),
                Section::Unapplied(unapplied) => self.unapplied = unapplied,
                Section::Capacities(capacities) => self.room.capacities = capacities,
                Section::Paced => self.host = Host::Paced,
                Section::TimeDriver => self.ticks.has_driver = true,
                Section::Probed(probed) => self.changes.probed = Some(probed),
                Section::Growth(bytes) => self.unapplied.growth = bytes,
            }
        }
        self.raft.resume(&raft)
    }

    /// Reads the form of the versions up to 0.5.0.
    fn remember_untagged(&mut self, mut rest: &[u8]) -> Result<(), labgob::Error> {
        if let [NO_NUMBER, NO_NUMBER, retention @ ..] = rest {
            (self.parts.retention, rest) = labgob::decode_prefix(retention)?;
        }
        if let [NO_NUMBER, urgent @ ..] = rest {
            let (index, after) = labgob::decode_prefix(urgent)?;
            self.executions.on_proposed(index);
            rest = after;
        }
        if !rest.is_empty() {
            ((self.levels, self.ticks), rest) = labgob::decode_prefix::<(Levels, Ticks)>(rest)?;
        }
        if !rest.is_empty() {
            (self.changes, rest) = labgob::decode_prefix(rest)?;
        }
        self.raft.resume(rest)
    }

    /// Completes a server that was decoded from its memory: loads the service's state from the
    /// disk. `service` must be in its initial state.
    ///
    /// # Errors
    /// If the memory and the disk don't belong together.
    pub(crate) fn resume(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        service: S,
        config: Config,
        rest_of_memory: &[u8],
    ) -> Result<(), String> {
        self.host = Host::Gateway;
        self.remember(rest_of_memory).map_err(|error| format!("its memory: {error}"))?;
        self.trial = TrialLoad::new(&service);
        (self.service, self.config) = (service.into(), config);
        let last = mem::replace(&mut self.applied, self.parts.up_to);
        let refused = self.refused;
        if let Some(manifest) = self.parts.current {
            Joiner::load_all(&mut *self.service, &*cx.disk, manifest)?;
        }
        while self.applied < last {
            self.applied = self.applied.next();
            let entry = self.raft.view().and_then(|raft| raft.entry(&*cx.disk, self.applied));
            let (_, command) = entry.ok_or_else(|| format!("no entry {}", self.applied))?;
            if let (_, Some((Ok(command), _))) = self.entries.read(command) {
                self.apply(cx, command);
            }
        }
        self.refused = refused;
        Ok(())
    }
}
