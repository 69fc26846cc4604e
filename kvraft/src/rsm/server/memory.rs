//! Recreates a server from its memory, so that a recording can begin while the server runs.

use super::parts::Joiner;
use super::{Command, Cx, Levels, Manifest, Server, Ticks};
use crate::rsm::checks::TrialLoad;
use crate::rsm::mark::Mark;
use crate::rsm::{Config, Service};
use raft::Consensus;
use std::mem;
use std::ops::{Deref, DerefMut};

/// A value that isn't serialized with its server. A decoded server lacks it until [`Server::resume`].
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

impl<S: Service, R: Consensus> Server<S, R> {
    /// Returns whether the server can be recreated from its memory and its disk. False if the disk may lack
    /// some of the service's state: without [`Config::part_bytes`], and while parts are saved, loaded or
    /// fetched.
    pub(in crate::rsm) fn can_resume(&self) -> bool {
        self.config.part_bytes.is_some() && self.parts.is_idle() && !self.has_stopped()
    }

    /// Returns what `Serialize` leaves out; empty until the servers have used or asked for a level. Earlier versions had
    /// nothing like it.
    pub(in crate::rsm) fn rest_of_memory(&self) -> Vec<u8> {
        if self.levels.is_default() && S::tick().is_none_or(|tick| S::needs(&tick) > 0) {
            return Vec::new();
        }
        labgob::encode(&(&self.levels, &self.ticks))
    }

    /// Completes a server that was decoded from its memory: loads the service's state from the disk.
    /// `service` must be in its initial state.
    ///
    /// # Errors
    /// If the memory and the disk don't belong together.
    pub(in crate::rsm) fn resume(
        &mut self,
        cx: &mut Cx<'_, S, R>,
        service: S,
        config: Config,
        rest_of_memory: &[u8],
    ) -> Result<(), String> {
        if !rest_of_memory.is_empty() {
            (self.levels, self.ticks) = labgob::decode::<(Levels, Ticks)>(rest_of_memory)
                .map_err(|error| format!("its memory: {error}"))?;
        }
        self.trial = TrialLoad::new(&service);
        (self.service, self.config, self.survives_reads) = (service.into(), config, true);
        let last = mem::replace(&mut self.applied, self.parts.up_to);
        let refused = self.refused;
        if let Some(Manifest { set, parts, .. }) = self.parts.current {
            let mut joiner = Joiner::default();
            for number in 0..parts {
                let part = cx.disk.part(set, number);
                let part = part.ok_or_else(|| format!("part {number} of the state is missing"))?;
                let result = joiner.load(&mut *self.service, &part, number == 0);
                result.map_err(|error| format!("part {number} of the state: {error}"))?;
            }
            if !joiner.is_complete() {
                return Err("the end of the state is missing".into());
            }
        }
        while self.applied < last {
            self.applied = self.applied.next();
            let entry = self.raft.view().and_then(|raft| raft.entry(&*cx.disk, self.applied));
            let (_, command) = entry.ok_or_else(|| format!("no entry {}", self.applied))?;
            if let Ok(command) = labgob::decode::<Command<S::Op>>(Mark::ENTRY.split(command).1) {
                self.apply(cx, command);
            }
        }
        self.refused = refused;
        Ok(())
    }
}
