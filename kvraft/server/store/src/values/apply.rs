//! What each command does to the values.

use super::budget::SHORT_RESPONSE;
use super::{Edit, ResponseBudget, Table, Values, integer, size_of};
use crate::calls::Effect;
use crate::large::MAX_LARGE_VALUE;
use crate::properties::Scope;
use crate::{Command, Expires, Failure, MAX_COMMAND, MAX_KEY, OVERHEAD, Response};

/// How many expired or replaced values a [`Command::Tick`] frees. Other writes free two.
const FREED_BY_TICK: usize = 1_000;

impl Values {
    /// Does a command and returns the response to it.
    pub fn apply(&mut self, command: &Command) -> Response {
        self.apply_within(command, &mut ResponseBudget::new(None))
    }

    /// Does a command whose response must fit into `budget`.
    pub(crate) fn apply_within(
        &mut self,
        command: &Command,
        budget: &mut ResponseBudget<'_>,
    ) -> Response {
        // A read has no log entry, so it must not even free anything that counts.
        if command.is_read() {
            return self.run(command, budget, 0).unwrap_or_else(Response::Failed);
        }
        if let Some(stamp) = command.stamped() {
            self.expiries += self.deadlines.advance(stamp) as u64;
        }
        self.free_expired(if matches!(command, Command::Tick(_)) { FREED_BY_TICK } else { 2 });
        let result = self.run(command, budget, 0);
        self.reset_idle_clock();
        result.unwrap_or_else(Response::Failed)
    }

    /// Does a command. `depth` is the number of commands that contain it.
    #[deny(clippy::wildcard_enum_match_arm, clippy::match_wildcard_for_single_variants)]
    fn run(
        &mut self,
        command: &Command,
        budget: &mut ResponseBudget<'_>,
        depth: u8,
    ) -> Result<Response, Failure> {
        self.free_replaced(2);
        if self.deadlines.expired().keys > 0
            && let Scope::Key(key) = command.scope()
            && self.is_expired(key)
            && !command.is_read()
        {
            self.remove(key);
        }
        Ok(match command {
            Command::Get { .. }
            | Command::Put { .. }
            | Command::Append { .. }
            | Command::Set { .. }
            | Command::SetFor { .. }
            | Command::Delete { .. }
            | Command::Add { .. }
            | Command::AddFloat { .. }
            | Command::Write { .. }
            | Command::Exists { .. }
            | Command::Length { .. }
            | Command::Expire { .. }
            | Command::TimeLeft { .. } => return self.run_single(command, budget),
            Command::Watch { key } if key.len() > MAX_KEY => return Err(Failure::TooLarge),
            Command::Watch { key } => Response::Integer(self.versions.watch(key)),
            Command::Count => integer(self.len()),
            Command::Scan { after, limit } => self.scan(after.as_deref(), *limit, budget)?,
            Command::Tick(_) => {
                self.missing_ticks = self.missing_ticks.saturating_sub(1);
                self.free_replaced(FREED_BY_TICK);
                Response::Stored
            }
            Command::Clear => {
                self.delete_all();
                Response::Stored
            }
            Command::Done { effects, reply, .. } if depth == 0 => {
                effects.iter().try_for_each(|it| self.apply_effect(it))?;
                reply.clone()
            }
            Command::Large(done) if matches!(**done, Command::Done { .. }) => {
                self.run(done, budget, depth)?
            }
            Command::All(all) if depth == 0 => {
                self.run_all(command.size(), all, true, budget, depth)?
            }
            Command::When { expected, versions, then, .. } if depth < 2 => {
                let is_met = versions.iter().all(|(key, version)| self.has_version(key, *version))
                    && self.has_values(expected);
                self.run_all(command.size(), then, is_met, budget, depth)?
            }
            Command::All(_)
            | Command::When { .. }
            | Command::Group { .. }
            | Command::Call(_)
            | Command::Large(_)
            | Command::In { .. }
            | Command::TimeOfDay { .. }
            | Command::Done { .. } => {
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
        budget: &mut ResponseBudget<'_>,
        depth: u8,
    ) -> Result<Response, Failure> {
        if size - OVERHEAD > MAX_COMMAND {
            return Err(Failure::TooLarge);
        }
        budget.take(commands.len() * SHORT_RESPONSE)?;
        let run = |command| self.run(command, budget, depth + 1).unwrap_or_else(Response::Failed);
        Ok(if is_met {
            Response::All(commands.iter().map(run).collect())
        } else {
            Response::Value(None)
        })
    }

    fn has_version(&self, key: &[u8], version: i64) -> bool {
        self.versions.get(key) == Some(version) && !self.is_expired(key)
    }

    fn delete_all(&mut self) {
        self.missing_ticks = self.missing_ticks.saturating_add(self.map.len() / FREED_BY_TICK);
        self.clear();
        self.free_replaced(FREED_BY_TICK);
    }

    /// Fails only for an effect that no draft has made.
    fn apply_effect(&mut self, effect: &Effect) -> Result<(), Failure> {
        if let Some(key) = effect.key().filter(|key| self.is_expired(key)) {
            self.remove(key);
        }
        match (effect, effect.key().zip(Edit::of(effect))) {
            (_, Some((key, (edit, expires)))) => {
                self.change_within(key, edit, expires, MAX_LARGE_VALUE)?;
            }
            (Effect::Copy { from, key, .. }, _) => {
                let Some(value) = self.value(from).cloned() else { return Ok(()) };
                let deadline = self.map.deadline(from);
                self.change(key, Edit::Copy(&value), Expires::Never)?;
                self.set_deadline(key, deadline);
            }
            (Effect::Clear, _) => self.delete_all(),
            _ => {}
        }
        Ok(())
    }

    fn scan(
        &self,
        after: Option<&[u8]>,
        limit: u32,
        budget: &mut ResponseBudget<'_>,
    ) -> Result<Response, Failure> {
        let rest = self.map.mostly_live_keys(after, self.deadlines.now());
        let (keys, next) = self.page(rest, !budget.is_remembered, limit);
        budget.take(keys.iter().map(|key| size_of(key, 0)).sum())?;
        Ok(Response::Keys { keys, is_last: next.is_none() })
    }
}
