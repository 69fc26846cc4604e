//! The key/value store: maps keys to values, both of them bytes.
//!
//! The store doesn't handle servers, terms or retries: [`rsm`](crate::rsm) does. But the store
//! holds the [`Sessions`], the record of each client's latest command, because they must be in the
//! same snapshot as the data.
//!
//! # Limits
//!
//! Raft sends a snapshot as one message, which can't be longer than [`labgob::LENGTH_LIMIT`]. So
//! the store refuses a command that would exceed one of these limits, with a [`Failure`]:
//!
//! | limit | applies to |
//! |---|---|
//! | [`MAX_KEY`], [`MAX_VALUE`] | a key and a value, also after an append |
//! | [`MAX_STATE`] | the whole store |
//! | [`MAX_COMMAND`] | the commands in an [`All`](Command::All), and the responses to them |
//! | [`MAX_SESSIONS`] | the responses that the store remembers; checked only if a new response is long |
//! | [`MAX_PAGE`] | the response to a [`Scan`](Command::Scan), which is cut short instead |
//!
//! All replicas apply the same commands and must refuse the same ones. So the limits are constants,
//! and a refusal depends on nothing but the log. The program `kvraft` goes beyond them: its leader
//! runs larger commands itself, and logs their effects (`store/large.rs`).
//!
//! [`Store::large`] has no [`MAX_STATE`], because its snapshots are saved and sent in parts. The
//! values can change meanwhile: the store keeps each old value until its part has been made
//! (`values/frozen.rs`).

mod calls;
mod command;
mod databases;
pub mod group;
#[doc(hidden)]
pub mod internal;
mod large;
mod offer;
mod properties;
mod response;
mod rows;
mod turns;
mod values;

use crate::rsm::{Outcome, Service, Sessions, Stamp};
use calls::ExecutorLink;
use databases::{Databases, Heads};
use group::{GroupOp, Stage, UNANSWERED};
use labgob::Bytes;
use labgob::internal::NO_NUMBER;
use offer::CallOffer;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;
use values::{DATABASE_MARK, Head, ResponseBudget};

pub use command::{Command, Existing, Expires, OldDeadline};
pub use databases::DATABASES;
pub use response::{Failure, Response};
pub use values::Values;

/// The largest length of a key: 64 KiB.
pub const MAX_KEY: usize = 64 << 10;

/// The largest length of a value: 8 MiB.
pub const MAX_VALUE: usize = 8 << 20;

/// The largest [size](Command::size) of the commands in an [`All`](Command::All), and of the
/// responses to them: 16 MiB.
pub const MAX_COMMAND: usize = 16 << 20;

/// The largest size of the store: 48 MiB of keys and values, where each key counts as
/// [`OVERHEAD`] bytes more.
pub const MAX_STATE: usize = 48 << 20;

/// The largest size of the sessions after a command with a long response: 12 MiB.
pub const MAX_SESSIONS: usize = 12 << 20;

/// The largest size of a page of keys: 1 MiB, where each key counts as [`OVERHEAD`] bytes more.
pub const MAX_PAGE: usize = 1 << 20;

/// A [watched](Command::Watch) key that doesn't change keeps its version at least until other such
/// keys, which were watched later, have this size: 1 MiB, where each key counts as [`OVERHEAD`]
/// bytes more.
pub const MIN_WATCHED: usize = 1 << 20;

/// Each key, command and response counts as this many bytes more than its contents, to cover the
/// memory around them. This also limits their number.
pub const OVERHEAD: usize = 64;

/// The state of one replica of the store.
///
/// [`save`](Service::save) encodes all of it. `labgob::encode` leaves out when keys expire, which
/// are watched, collections, databases above 0, and the [groups](group).
///
/// ```
/// use kvraft::rsm::{Outcome, Service};
/// use kvraft::store::{Command, Response, Store};
///
/// let mut store = Store::default();
/// let get = Command::Get { key: "x".into() };
/// assert_eq!(store.apply(&get), Outcome::Done(Response::Value(None)));
/// let append = |value: &str| Command::Append { key: "x".into(), value: value.into() };
/// assert_eq!(store.apply(&append("1")), Outcome::Done(Response::Integer(1)));
/// assert_eq!(store.apply(&append("23")), Outcome::Done(Response::Integer(3)));
/// assert_eq!(store.apply(&get), Outcome::Done(Response::Value(Some("123".into()))));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Store {
    values: Values,
    sessions: Sessions<Response>,
    #[serde(skip)]
    databases: Databases,
    /// The limit of [`large`](Store::large).
    #[serde(skip)]
    max_data: Option<usize>,
    #[serde(skip)]
    stage: Stage,
    #[serde(skip)]
    executor: ExecutorLink,
}

impl Store {
    /// Creates a store that can grow beyond [`MAX_STATE`], so its snapshots must be saved in parts.
    /// A leader refuses writes that need space while keys and values have more than `max_data`
    /// bytes. This limit may be different on each server.
    pub fn large(max_data: usize) -> Self {
        let values = Values::with_max_size(usize::MAX);
        Self { values, max_data: Some(max_data), ..Self::default() }
    }

    /// Returns the limit of a [`large`](Store::large) store.
    pub fn max_data(&self) -> Option<usize> {
        self.max_data
    }

    /// Returns the keys and values of database 0 at this replica. This is for tests and monitors:
    /// it is not a linearizable read, because the replica may lack recent writes.
    pub fn values(&self) -> &Values {
        &self.values
    }

    /// Appends the stage to a saved state. A cluster that is on its own saves what earlier versions
    /// did.
    fn save_stage(&self, state: &mut Vec<u8>) {
        if self.stage != Stage::Alone {
            labgob::encode_into(&self.stage, state);
        }
    }

    fn set_stage(&mut self, stage: Stage) {
        self.stage = stage;
        if self.has_whole_layout() {
            self.values.end_index();
        } else if self.stage != Stage::Alone {
            self.values.begin_index();
        }
        self.find_served_databases();
    }

    /// Returns whether the store has groups, and a whole database 0.
    fn has_whole_layout(&self) -> bool {
        self.membership().is_some() && self.is_whole(0)
    }
}

fn decode_stage(bytes: &[u8]) -> Result<Stage, labgob::Error> {
    if bytes.is_empty() {
        return Ok(Stage::Alone);
    }
    let stage = Some(labgob::decode(bytes)?).filter(|stage| *stage != Stage::Alone);
    stage.ok_or_else(|| labgob::Error::Invalid("bytes follow after the state".into()))
}

impl Service for Store {
    type Op = Command;
    type Reply = Response;

    fn apply(&mut self, command: &Command) -> Outcome<Response> {
        match command {
            Command::Group { op, stamp } => return self.apply_to_group(op, *stamp),
            Command::In { database, command } if self.has_kept(*database) => {
                return Outcome::Done(self.apply_in(*database, command));
            }
            Command::In { .. } => return Outcome::Refused(UNANSWERED),
            Command::Tick(_) => {
                self.databases.tick(command);
                if !self.serves(0) {
                    return Outcome::Done(Response::Stored);
                }
            }
            _ if !self.takes_unrouted(command) => return Outcome::Refused(UNANSWERED),
            _ => {}
        }
        if let Some(effects) = command.effects() {
            self.on_effects(0, effects);
        }
        let sessions = (!command.is_read()).then_some(&self.sessions);
        Outcome::Done(self.values.apply_within(command, &mut ResponseBudget::new(sessions)))
    }

    fn sessions(&mut self, _: &Command) -> Option<&mut Sessions<Response>> {
        Some(&mut self.sessions)
    }

    fn is_read(command: &Command) -> bool {
        command.is_read()
    }

    fn health_read() -> Option<Command> {
        Some(Command::Get { key: "".into() })
    }

    /// Tests check its encodings, and its state may not fit into memory twice.
    fn checks_encoding() -> bool {
        false
    }

    fn is_idempotent(command: &Command) -> bool {
        matches!(command, Command::Tick(_))
    }

    fn stamp(command: &mut Command, stamp: Stamp) {
        command.stamp(stamp);
    }

    #[inline]
    fn time_left(&self, now: Stamp) -> Option<Duration> {
        let has_one = self.databases.is_empty() && self.serves(0);
        if has_one { self.values.wait(now) } else { self.wait_of_all(now) }
    }

    fn tick() -> Option<Command> {
        Some(Command::Tick(Stamp::default()))
    }

    #[inline]
    fn state_bytes(&self) -> Option<usize> {
        Some(self.data_size())
    }

    fn sees_expired(&self, command: &Command, now: Stamp) -> bool {
        let (database, command) = command.split_database();
        self.serves(database) && self.database(database).sees_expired(command, now)
    }

    fn extra_bytes(command: &Command) -> usize {
        command.extra_bytes()
    }

    fn level(&self) -> u16 {
        large::LEVEL
    }

    #[inline]
    fn runs_at_leader(command: &Command) -> bool {
        command.has_call()
    }

    #[inline]
    fn runs_at_leader_from(&self, command: &Command) -> Option<u16> {
        let (_, command) = command.split_database();
        (self.executor.is_present && CallOffer::is_in(command)).then_some(calls::LEVEL)
    }

    #[inline]
    fn may_exceed_limits(&self, write: &Command, unapplied: Option<usize>) -> bool {
        let (database, write) = write.split_database();
        self.executor.is_present
            && self.is_whole(database)
            && !matches!(write, Command::Group { .. })
            && large::may_exceed_limits(
                self.database(database),
                write,
                unapplied.unwrap_or(large::MAX_LARGE_VALUE),
            )
    }

    fn may_span_entries(command: &Command) -> bool {
        match command.split_database().1 {
            Command::Group { op, .. } => matches!(**op, GroupOp::Receive(_)),
            command => matches!(command, Command::Large(_)),
        }
    }

    #[inline]
    fn asks_for_turn(command: &Command) -> Option<turns::Ask> {
        turns::Ask::find(command.split_database().1)
    }

    fn ends_turn(command: &Command) -> bool {
        turns::compares_versions(command.split_database().1)
    }

    fn may_change(command: &Command, keys: &BTreeSet<Bytes>) -> bool {
        turns::may_change(command, keys)
    }

    #[inline]
    fn on_entry(&mut self, index: raft::Index) {
        self.executor.entry = index;
    }

    fn fixed_addresses(&self) -> Option<&[String]> {
        self.membership().map(|own| own.plan().group(own.me()).map_or(&[][..], |it| &it.servers))
    }

    fn shares_count(command: &Command) -> bool {
        matches!(command, Command::Group { .. })
    }

    fn needs(command: &Command) -> u16 {
        command.level()
    }

    fn without_room(&self, command: &Command) -> Option<Response> {
        command.split_database().1.fails_without_room(Failure::NoRoom)
    }

    fn refuses(&self, command: &Command) -> Option<Response> {
        // Only the leader makes a `Done`. From a client, it could change anything unchecked.
        let is_forged = command.effects().is_some();
        let lacks_executor = !self.executor.is_present && command.has_call();
        // Each database has the fixed limit, so their sum could exceed a snapshot's.
        let lacks_databases = self.max_data.is_none() && command.level() >= large::LEVEL;
        if is_forged || lacks_executor || lacks_databases {
            return Some(UNANSWERED);
        }
        let size = self.data_size();
        if let Command::Group { op, .. } = command {
            if let Some(refusal) = self.group_refusal(op) {
                return Some(refusal.into());
            }
            if let (Some(bytes @ 1..), Some(limit)) = (op.needed_room(), self.max_data) {
                let is_full =
                    (size as u64).saturating_add(bytes) > group::op::limit_for_moves(limit as u64);
                return is_full.then_some(Response::Failed(Failure::Full));
            }
        }
        let is_full = self.max_data.is_some_and(|limit| size >= limit);
        is_full.then(|| command.split_database().1.fails_without_room(Failure::Full)).flatten()
    }

    fn save(&self) -> Vec<u8> {
        let has_only_strings = self.values.collections() == 0 && self.values.long_strings == 0;
        if !has_only_strings || !self.databases.is_empty() || self.has_whole_layout() {
            let mut copy = self.clone();
            let parts =
                std::iter::successors(Some(copy.first_part()), |_| copy.next_part(MAX_PAGE));
            return labgob::encode(&(NO_NUMBER, parts.map(Bytes::from).collect::<Vec<_>>()));
        }
        let mut state = labgob::encode(self);
        state.append(&mut self.values.save_rest());
        self.save_stage(&mut state);
        state
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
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
        }
        loaded.executor.on_gap();
        *self = loaded;
        Ok(())
    }

    fn first_part(&mut self) -> Vec<u8> {
        let mut part = self.freeze_databases().encode();
        labgob::encode_into(&self.sessions, &mut part);
        let head = self.values.head();
        if head.is_some() || self.stage != Stage::Alone {
            labgob::encode_into(&head.unwrap_or_default(), &mut part);
        }
        self.save_stage(&mut part);
        part
    }

    fn for_new_cluster(first_part: &[u8]) -> Result<Vec<u8>, labgob::Error> {
        let (heads, rest) = Heads::decode(first_part)?;
        let mut part = heads.for_new_cluster().encode();
        let (sessions, head) = labgob::decode_prefix::<Sessions<Response>>(rest)?;
        if head.is_empty() {
            part.extend_from_slice(rest);
            return Ok(part);
        }
        let (mut head, stage) = labgob::decode_prefix::<Head>(head)?;
        let mut store = Self { stage: decode_stage(stage)?, ..Self::default() };
        if let Stage::Member(membership) = &mut store.stage {
            membership.detach();
        }
        head.clock = head.clock.for_new_cluster();
        labgob::encode_into(&(sessions, head), &mut part);
        store.save_stage(&mut part);
        Ok(part)
    }

    fn next_part(&mut self, min_bytes: usize) -> Option<Vec<u8>> {
        self.values.next_part(min_bytes).or_else(|| self.databases.next_part(min_bytes))
    }

    fn load_part(&mut self, part: &[u8], is_first: bool) -> Result<(), labgob::Error> {
        if !is_first {
            return match part.strip_prefix(&DATABASE_MARK) {
                Some(rest) => self.databases.load_part(rest),
                None => self.values.load_part(part),
            };
        }
        let (heads, part) = Heads::decode(part)?;
        let (sessions, head) = labgob::decode_prefix(part)?;
        let (head, stage) =
            if head.is_empty() { (Head::default(), head) } else { labgob::decode_prefix(head)? };
        let stage = decode_stage(stage)?;
        self.sessions = sessions;
        self.begin_to_load_databases(head, heads);
        self.executor.on_gap();
        self.set_stage(stage);
        Ok(())
    }
}
