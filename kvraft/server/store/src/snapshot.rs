//! The format of the store's snapshots.
//!
//! A snapshot is a [`FirstPart`] and later parts, or one whole state. A store leaves out the
//! sections that it doesn't use, so that earlier versions can read what it saves. Such a section
//! either begins with [`NO_NUMBER`] (255), or stands at the end.
//!
//! | form | sections, in their order | present |
//! |---|---|---|
//! | first part | 255, and the [`Heads`] | with a time of day, databases above 0, or whole databases in groups |
//! | | the [`Sessions`] | always |
//! | | the [`Head`] of database 0 | if it is [in use](crate::Values::head), or a stage follows |
//! | | the [`Stage`] | unless it is [`Stage::Alone`] |
//! | later part | `DATABASE_MARK`, and a number | for a database above 0 |
//! | | [some keys](crate::Values::next_part) | always |
//! | whole, plain | the keys and values, and the sessions | always |
//! | | the head, and the deadlines of all keys | if the head is in use |
//! | | the stage | unless it is [`Stage::Alone`] |
//! | whole, in parts | 255, and the list of all parts | always |
//!
//! A whole state is plain unless the store has collections, long strings, databases above 0, a
//! time of day, or groups with a whole database 0.

use crate::databases::Heads;
use crate::group::Stage;
use crate::values::Head;
use crate::{MAX_PAGE, Response, Store, calendar};
use kvraft::rsm::Sessions;
use kvraft_engine::Hosted;
use labgob::Bytes;
use labgob::internal::NO_NUMBER;
use std::borrow::Cow;

/// All of a snapshot except the keys. The fields are its sections, in their order.
pub(super) struct FirstPart<'a> {
    heads: Heads,
    sessions: Cow<'a, Sessions<Response>>,
    /// `None` only if the stage is left out too.
    head: Option<Head>,
    stage: Cow<'a, Stage>,
}

impl<'a> FirstPart<'a> {
    /// Begins a snapshot. The later parts will have the keys as they are now.
    pub(crate) fn freeze(store: &'a mut Store) -> Self {
        let heads = store.freeze_databases();
        let mut head = store.values.head();
        if store.stage != Stage::Alone {
            head.get_or_insert_default();
        }
        Self {
            heads,
            sessions: Cow::Borrowed(&store.sessions),
            head,
            stage: Cow::Borrowed(&store.stage),
        }
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut part = self.heads.encode();
        labgob::encode_into(&*self.sessions, &mut part);
        if let Some(head) = &self.head {
            labgob::encode_into(head, &mut part);
        }
        encode_stage(&self.stage, &mut part);
        part
    }

    pub(crate) fn decode(part: &[u8]) -> Result<Self, labgob::Error> {
        let (heads, rest) = Heads::decode(part)?;
        let (sessions, rest) = labgob::decode_prefix(rest)?;
        let (head, stage) = if rest.is_empty() {
            (None, Stage::Alone)
        } else {
            let (head, rest) = labgob::decode_prefix(rest)?;
            (Some(head), decode_stage(rest)?)
        };
        Ok(Self { heads, sessions: Cow::Owned(sessions), head, stage: Cow::Owned(stage) })
    }

    /// Detaches the clocks and the group from the cluster that saved them.
    pub(crate) fn for_new_cluster(mut self) -> Self {
        self.heads.detach(self.head.as_mut());
        if let Stage::Member(membership) = self.stage.to_mut() {
            membership.detach();
        }
        self
    }

    /// Replaces the state of a store. It has no keys until it loads the later parts.
    pub(crate) fn load_into(self, store: &mut Store) {
        store.sessions = self.sessions.into_owned();
        store.begin_to_load_databases(self.head.unwrap_or_default(), self.heads);
        store.executor.on_gap();
        store.set_stage(self.stage.into_owned());
    }
}

// For backups. They are inline, so that only programs that use them compile them.
impl Store {
    /// Creates database 1, as `DATABASES ENABLE` does.
    #[inline]
    pub fn enable_databases(&mut self) {
        self.database_for_write(1);
    }

    /// Does the same to the first part of a snapshot, unless that names further databases.
    #[inline]
    pub fn first_part_with_databases(part: &[u8]) -> Result<Vec<u8>, labgob::Error> {
        let (mut heads, rest) = Heads::decode(part)?;
        heads.enable_databases();
        Ok([&heads.encode(), rest].concat())
    }

    /// Makes a database number 0, and drops all others and the groups.
    #[inline]
    pub fn keep_only(&mut self, database: u8) {
        let mut values = std::mem::take(self.database_for_write(database));
        values.end_index();
        let Self { max_data, mut calendar, .. } = *self;
        calendar::detach(&mut calendar, &mut [values.clock_mut()]);
        *self = Self { values, max_data, ..Self::default() };
        self.set_calendar(calendar);
    }
}

impl Store {
    pub(super) fn save_whole(&self) -> Vec<u8> {
        let has_only_strings = self.values.collections() == 0 && self.values.long_strings == 0;
        let has_heads = !self.databases.is_empty() || self.calendar.is_some();
        if !has_only_strings || has_heads || self.has_whole_layout() {
            let mut copy = self.clone();
            let parts =
                std::iter::successors(Some(copy.first_part()), |_| copy.next_part(MAX_PAGE));
            return labgob::encode(&(NO_NUMBER, parts.map(Bytes::from).collect::<Vec<_>>()));
        }
        let mut state = labgob::encode(self);
        state.append(&mut self.values.save_rest());
        encode_stage(&self.stage, &mut state);
        state
    }

    /// Leaves the store unchanged if the state is invalid.
    pub(super) fn load_whole(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        let (max_data, executor) = (self.max_data, self.executor.clone());
        let mut loaded =
            Self { values: self.values.emptied(), max_data, executor, ..Self::default() };
        if let [NO_NUMBER, parts @ ..] = state {
            for (number, part) in labgob::decode::<Vec<Bytes>>(parts)?.iter().enumerate() {
                loaded.load_part(part, number == 0)?;
            }
        } else {
            let ((map, sessions), rest) = labgob::decode_prefix(state)?;
            loaded.sessions = sessions;
            loaded.values = self.values.with_map(map).map_err(labgob::Error::Invalid)?;
            let stage = decode_stage(loaded.values.load_rest(rest)?)?;
            loaded.set_stage(stage);
            loaded.set_calendar(None);
        }
        loaded.executor.on_gap();
        *self = loaded;
        Ok(())
    }
}

fn encode_stage(stage: &Stage, bytes: &mut Vec<u8>) {
    if *stage != Stage::Alone {
        labgob::encode_into(stage, bytes);
    }
}

fn decode_stage(bytes: &[u8]) -> Result<Stage, labgob::Error> {
    if bytes.is_empty() {
        return Ok(Stage::Alone);
    }
    let stage = Some(labgob::decode(bytes)?).filter(|stage| *stage != Stage::Alone);
    stage.ok_or_else(|| labgob::Error::Invalid("bytes follow after the state".into()))
}
