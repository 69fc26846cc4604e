//! The store as a replicated service.

use crate::command::TimeOfDay;
use crate::group::{self, GroupOp, Stage, UNANSWERED};
use crate::offer::CallOffer;
use crate::snapshot::FirstPart;
use crate::values::{DATABASE_MARK, ResponseBudget};
use crate::{Command, Failure, Response, Store, Values, large, sizes, turns};
use kvraft::rsm::{Outcome, Sessions, Stamp};
use kvraft_engine::{Ask, Claim, Hosted, Situation};
use std::time::Duration;

impl Store {
    /// Creates a store that can grow beyond [`MAX_STATE`](crate::MAX_STATE), so its snapshots must
    /// be saved in parts. A leader refuses writes that need space while keys and values have more
    /// than `max_data` bytes. This limit may be different on each server.
    pub fn large(max_data: usize) -> Self {
        let values = Values::with_max_size(usize::MAX);
        Self { values, max_data: Some(max_data), ..Self::default() }
    }

    /// Returns whether a request has an offer whose plain form can be wrong in this state.
    fn must_accept_offer(&self, request: &Command) -> bool {
        CallOffer::is_in(request.split_database().1)
            && self.databases().any(|(number, values)| {
                values.collections() > 0 || (number != 0 && !values.is_empty())
            })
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

    pub(crate) fn set_stage(&mut self, stage: Stage) {
        self.stage = stage;
        if self.has_whole_layout() {
            self.values.end_index();
        } else if self.stage != Stage::Alone {
            self.values.begin_index();
        }
        self.find_served_databases();
    }

    /// Returns whether the store has groups, and a whole database 0.
    pub(crate) fn has_whole_layout(&self) -> bool {
        self.membership().is_some() && self.is_whole(0)
    }
}

impl Hosted for Store {
    type Op = Command;
    type Reply = Response;

    const TIME_OF_DAY_LEVEL: Option<u16> = Some(TimeOfDay::LEVEL);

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
            Command::TimeOfDay { time, stamp } => {
                self.on_time_of_day(*time, *stamp);
                return Outcome::Done(Response::Stored);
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
        matches!(command, Command::Tick(_) | Command::TimeOfDay { .. })
    }

    fn stamp(&self, command: &mut Command, stamp: Stamp) {
        command.stamp_at(stamp, self.time_of_day(stamp));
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
        TimeOfDay::LEVEL
    }

    #[inline]
    fn on_entry(&mut self, index: raft::Index) {
        self.executor.entry = index;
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
        // Only the leader makes these. From a client, they could change anything unchecked.
        let is_forged = command.effects().is_some() || matches!(command, Command::TimeOfDay { .. });
        let lacks_executor =
            !self.executor.is_present && (command.has_call() || self.must_accept_offer(command));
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
                let for_moves = group::op::limit_for_moves(limit as u64);
                // Clients may have written a large value since the receiver said that it has room.
                let added =
                    if let GroupOp::Receive(parcel) = &**op { parcel.growth(self) } else { 0 };
                let is_full = (size as u64).saturating_add(bytes) > for_moves
                    || size.saturating_add(added) > limit;
                return is_full.then_some(Response::Failed(Failure::Full));
            }
        }
        let is_full = self.max_data.is_some_and(|limit| size >= limit && self.live_size() >= limit);
        is_full.then(|| command.split_database().1.fails_without_room(Failure::Full)).flatten()
    }

    fn save(&self) -> Vec<u8> {
        self.save_whole()
    }

    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        self.load_whole(state)
    }

    fn first_part(&mut self) -> Vec<u8> {
        FirstPart::freeze(self).encode()
    }

    fn for_new_cluster(first_part: &[u8]) -> Result<Vec<u8>, labgob::Error> {
        Ok(FirstPart::decode(first_part)?.for_new_cluster().encode())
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
        FirstPart::decode(part)?.load_into(self);
        Ok(())
    }

    #[inline]
    fn execution_level(&self, command: &Command, situation: Situation) -> Option<u16> {
        sizes::execution_level(self, command, situation)
    }

    fn piece_bytes(&self) -> Option<usize> {
        Some(self.executor.sizes.piece)
    }

    #[inline]
    fn may_span_entries(command: &Command) -> bool {
        sizes::may_span_entries(command)
    }

    fn abandoned(request: &Command, effects: &Command) -> Option<Response> {
        sizes::abandoned(request, effects)
    }

    #[inline]
    fn growth(&self, command: &Command) -> usize {
        sizes::growth(self, command)
    }

    #[inline]
    fn would_fill(&self, bytes: usize) -> bool {
        sizes::would_fill(self, bytes)
    }

    #[inline]
    fn asks_for_turn(command: &Command) -> Option<Ask> {
        turns::asked_turn(command.split_database().1)
    }

    fn ends_turn(command: &Command) -> bool {
        turns::compares_versions(command.split_database().1)
    }

    fn disturbs(command: &Command, claim: &dyn Claim) -> bool {
        turns::disturbs(command, claim)
    }

    fn fixed_addresses(&self) -> Option<&[String]> {
        let own = self.membership()?;
        Some(own.plan().group(own.me()).map_or(&[], |group| &group.servers))
    }
}
