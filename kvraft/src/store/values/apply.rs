//! What each command does to the values.

use super::room::SHORT_RESPONSE;
use super::{Edit, Room, Values, integer, numbers, size_of};
use crate::rsm::Stamp;
use crate::store::properties::Scope;
use crate::store::{
    Command, Existing, Expires, Failure, MAX_COMMAND, MAX_KEY, OVERHEAD, OldDeadline, Response,
};
use labgob::Bytes;

/// How many expired or replaced values a [`Command::Tick`] frees. Other writes free two.
const FREED_BY_TICK: usize = 1_000;

impl Values {
    /// Does a command and returns the response to it.
    pub fn apply(&mut self, command: &Command) -> Response {
        self.apply_within(command, &mut Room::new(None))
    }

    /// Does a command whose response must fit into `room`.
    pub(in crate::store) fn apply_within(
        &mut self,
        command: &Command,
        room: &mut Room<'_>,
    ) -> Response {
        // A read has no log entry, so it must not even free anything that counts.
        if command.is_read() {
            return self.run(command, room, 0).unwrap_or_else(Response::Failed);
        }
        if let Some(stamp) = command.stamped() {
            self.deadlines.advance(stamp);
        }
        self.free_expired(if matches!(command, Command::Tick(_)) { FREED_BY_TICK } else { 2 });
        let result = self.run(command, room, 0);
        self.reset_idle_clock();
        result.unwrap_or_else(Response::Failed)
    }

    /// Does a command. `depth` is the number of commands that contain it.
    #[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
    #[allow(clippy::too_many_lines, reason = "it has an arm for each command")]
    fn run(
        &mut self,
        command: &Command,
        room: &mut Room<'_>,
        depth: u8,
    ) -> Result<Response, Failure> {
        self.free_replaced(2);
        if self.deadlines.expired() > 0
            && let Scope::Key(key) = command.scope()
            && self.deadlines.is_expired(key)
            && !command.is_read()
        {
            self.remove(key);
        }
        Ok(match command {
            Command::Get { key } => Response::Value(self.read(key, room)?),
            Command::Put { key, value } => {
                self.change(key, Edit::Put(value), Expires::Never)?;
                Response::Stored
            }
            Command::Append { key, value } => {
                let offset = self.map.get(key).map_or(0, |value| value.0.len());
                integer(self.change(key, Edit::Write { offset, part: value }, Expires::Keep)?)
            }
            Command::Set { key, value, only_if, returns_old } => {
                self.set(key, value, *only_if, *returns_old, Expires::Never, room)?
            }
            Command::SetFor { key, value, only_if, returns_old, expires, .. } => {
                self.set(key, value, *only_if, *returns_old, *expires, room)?
            }
            Command::Delete { key } => integer(usize::from(self.remove(key))),
            Command::Add { key, amount } => {
                let number =
                    self.get(key).map_or(Some(0), numbers::parse).ok_or(Failure::NotAnInteger)?;
                let sum = number.checked_add(*amount).ok_or(Failure::Overflow)?;
                self.change(key, Edit::Put(sum.to_string().as_bytes()), Expires::Keep)?;
                Response::Integer(sum)
            }
            Command::AddFloat { key, amount } => {
                let sum = numbers::add_floats(self.get(key).unwrap_or(b"0"), amount)?;
                room.take(sum.len())?;
                self.change(key, Edit::Put(sum.as_bytes()), Expires::Keep)?;
                Response::Value(Some(sum.as_str().into()))
            }
            Command::Write { key, value, .. } if value.is_empty() => {
                integer(self.get(key).map_or(0, <[u8]>::len))
            }
            Command::Write { key, offset, value } => {
                let edit = Edit::Write { offset: *offset as usize, part: value };
                integer(self.change(key, edit, Expires::Keep)?)
            }
            Command::Exists { key } => integer(usize::from(self.get(key).is_some())),
            Command::Length { key } => integer(self.get(key).map_or(0, <[u8]>::len)),
            Command::Expire { key, expires, only_if, .. } => {
                integer(usize::from(self.expire(key, *expires, *only_if)?))
            }
            Command::TimeLeft { key, stamp } => self.time_left(key, *stamp),
            Command::Watch { key } if key.len() > MAX_KEY => return Err(Failure::TooLarge),
            Command::Watch { key } => Response::Integer(self.versions.watch(key)),
            Command::Count => integer(self.len()),
            Command::Scan { after, limit } => self.scan(after.as_deref(), *limit, room)?,
            Command::Tick(_) => {
                self.missing_ticks = self.missing_ticks.saturating_sub(1);
                self.free_replaced(FREED_BY_TICK);
                Response::Stored
            }
            Command::Clear => {
                self.missing_ticks =
                    self.missing_ticks.saturating_add(self.map.len() / FREED_BY_TICK);
                self.clear();
                self.free_replaced(FREED_BY_TICK);
                Response::Stored
            }
            Command::All(all) if depth == 0 => {
                self.run_all(command.size(), all, true, room, depth)?
            }
            Command::When { expected, versions, then, .. } if depth < 2 => {
                let is_met = versions.iter().all(|(key, version)| self.has_version(key, *version))
                    && expected.iter().all(|(key, value)| self.get(key) == value.as_deref());
                self.run_all(command.size(), then, is_met, room, depth)?
            }
            Command::All(_) | Command::When { .. } | Command::Group { .. } => {
                return Err(Failure::Nested);
            }
        })
    }

    /// Does the commands of an `All` or a `When` of this size, if the conditions are met.
    fn run_all(
        &mut self,
        size: usize,
        commands: &[Command],
        is_met: bool,
        room: &mut Room<'_>,
        depth: u8,
    ) -> Result<Response, Failure> {
        if size - OVERHEAD > MAX_COMMAND {
            return Err(Failure::TooLarge);
        }
        room.take(commands.len() * SHORT_RESPONSE)?;
        let run = |command| self.run(command, room, depth + 1).unwrap_or_else(Response::Failed);
        Ok(if is_met {
            Response::All(commands.iter().map(run).collect())
        } else {
            Response::Value(None)
        })
    }

    fn has_version(&self, key: &[u8], version: i64) -> bool {
        self.versions.get(key) == Some(version) && !self.deadlines.is_expired(key)
    }

    /// Does a [`Command::SetFor`].
    fn set(
        &mut self,
        key: &Bytes,
        value: &[u8],
        only_if: Option<Existing>,
        returns_old: bool,
        expires: Expires,
        room: &mut Room<'_>,
    ) -> Result<Response, Failure> {
        let old = if returns_old { self.read(key, room)? } else { None };
        let is_met =
            only_if.is_none_or(|it| (it == Existing::Present) == self.map.contains_key(key));
        if is_met {
            self.change(key, Edit::Put(value), expires)?;
        }
        Ok(if is_met && !returns_old { Response::Stored } else { Response::Value(old) })
    }

    /// Does a [`Command::Expire`]. Returns whether it has changed anything.
    fn expire(
        &mut self,
        key: &Bytes,
        expires: Expires,
        only_if: Option<OldDeadline>,
    ) -> Result<bool, Failure> {
        if !self.map.contains_key(key) {
            return Ok(false);
        }
        let (old, new) = (self.deadlines.get(key), self.deadlines.changed(key, expires));
        // A key without a deadline expires later than all others.
        let [old_time, new_time] = [old, new].map(|deadline| (deadline.is_none(), deadline));
        let is_met = match only_if {
            None => true,
            Some(OldDeadline::Missing) => old.is_none(),
            Some(OldDeadline::Present) => old.is_some(),
            Some(OldDeadline::Sooner) => old_time < new_time,
            Some(OldDeadline::Later) => old.is_some() && old_time > new_time,
            Some(OldDeadline::MissingOrLater) => old_time > new_time,
        };
        let has_changed = is_met && (old != new || matches!(expires, Expires::In(_)));
        if has_changed {
            self.change(key, Edit::Keep, expires)?;
        }
        Ok(has_changed)
    }

    fn time_left(&self, key: &[u8], now: Stamp) -> Response {
        Response::Integer(match self.get(key) {
            None => -2,
            Some(_) => self
                .deadlines
                .left(key, now)
                .map_or(-1, |left| i64::try_from(left.as_millis()).unwrap_or(i64::MAX)),
        })
    }

    fn read(&self, key: &[u8], room: &mut Room<'_>) -> Result<Option<Bytes>, Failure> {
        let Some(value) = self.get(key) else { return Ok(None) };
        room.take(value.len())?;
        Ok(Some(value.into()))
    }

    fn scan(
        &self,
        after: Option<&[u8]>,
        limit: u32,
        room: &mut Room<'_>,
    ) -> Result<Response, Failure> {
        let rest = self.blocks.keys(&self.map, after, self.deadlines.expired_up_to());
        let (keys, next) = self.page(rest, !room.is_remembered, limit);
        room.take(keys.iter().map(|key| size_of(key, 0)).sum())?;
        Ok(Response::Keys { keys, is_last: next.is_none() })
    }
}
