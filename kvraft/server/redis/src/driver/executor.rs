//! Runs the requests of an execution at the leader.
//!
//! A request is a pipeline of [units](crate::units). The response to an `All` can end after any
//! unit, and the client's server then sends the rest again.
//!
//! An offer doesn't count as a call: it shares a unit with the plain commands around it.

use super::merging::merge;
use crate::draft::db::Db;
use crate::draft::host::Host;
use crate::draft::lookup::Runnable;
use crate::draft::reply::{Done, Limit, Out, is_null};
use crate::errors::shown;
use crate::internal_names::{CHOOSE_MASTER, PROBE};
use crate::lua::Interpreter;
use crate::meaning::NEEDS_SCRIPT;
use crate::quotas::Writes;
use crate::scripts::cache::Name;
use crate::stats::SLOW;
use crate::table;
use crate::units::{Units, last_response, mode_of};
use kvraft::rsm::Stamp;
use kvraft_engine::{Execution, Hosted};
use kvraft_host::resp::{ErrorReply, Writer};
use kvraft_store::calls::{self, Call, CallOffer, Draft, Effect, Mode};
use kvraft_store::group::{GroupOp, Route};
use kvraft_store::large::{self, Sizes};
use kvraft_store::{Command, Failure, MAX_PAGE, MAX_SESSIONS, Response, Store, Values};
use labgob::Bytes;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;
use std::{mem, slice};

/// By how much one unit may take the data beyond `--max-data`.
const MAX_EXCESS: usize = 32 << 20;

/// A plain write whose replies have this size may not fit into the sessions' budget in the log.
const LONG_PLAIN_REPLY: usize = MAX_SESSIONS - MAX_PAGE;

/// The reads of an execution begin no unit after this time, and neither do its writes.
const EXECUTION_TIME: Duration = Duration::from_millis(5);

/// A request begins no unit after this many bytes of effects and replies.
const REQUEST_BYTES: usize = 1 << 20;

/// A read with a longer reply doesn't share an entry of the log with writes.
const MAX_LOGGED_READ: usize = 16 << 10;

const PANICKED: &str =
    "-ERR nothing was done, because of a bug in the server: see the leader's log\r\n";

/// Returns the responses to the first reads of an execution.
pub(crate) fn run_reads(
    store: &Store,
    execution: &Execution<'_, Command>,
    host: &Host<'_>,
    interpreter: &mut Interpreter,
) -> Vec<Response> {
    let mut executor = Executor::new(Draft::for_reads, host, interpreter, store, execution);
    let mut responses = Vec::with_capacity(execution.reads.len());
    for request in &execution.reads {
        if !executor.has_time() {
            break;
        }
        if !is_about_server(request)
            && let Some(refusal) = store.refuses_to_run(request)
        {
            responses.push(refusal);
            continue;
        }
        responses.push(executor.run_request(request, false).response);
        // A read must change nothing, even if a faulty server has sent a write as a read.
        executor.db.draft.truncate(0);
    }
    responses
}

/// Returns whether a read needs no database: it is a catch-up, or what a follower asks its leader.
fn is_about_server(request: &Command) -> bool {
    let Command::Call(Call { words, .. }) = request else { return false };
    let questions = ["time", CHOOSE_MASTER].map(str::as_bytes);
    words.first().is_none_or(|name| questions.contains(&&**name))
}

/// Returns the route of a request in a store with groups.
fn route_of(request: &Command) -> Option<&Route> {
    let Command::Group { op, .. } = request else { return None };
    if let GroupOp::Client { route, .. } = &**op { Some(route) } else { None }
}

/// Returns what to log for the first writes of an execution, or why they are refused.
pub(crate) fn run_writes(
    store: &Store,
    execution: &Execution<'_, Command>,
    host: &Host<'_>,
    interpreter: &mut Interpreter,
) -> Vec<Result<Command, Response>> {
    let stamp = execution.stamp;
    let mut executor = Executor::new(Draft::for_writes, host, interpreter, store, execution);
    let mut outcomes = Vec::with_capacity(execution.writes.len());
    let mut plain = None;
    for request in &execution.writes {
        if !executor.has_time() {
            break;
        }
        if let Some(refusal) = store.refuses_to_run(request) {
            outcomes.push(RequestResult::refused(refusal));
            continue;
        }
        if matches!(request, Command::Large(_)) && execution.common_level < large::LEVEL {
            outcomes.push(RequestResult::refused(Response::Failed(Failure::TooLarge)));
            continue;
        }
        let outcome = executor.run_request(request, true);
        // A cluster that has used only strings must stay at its level unless it needs another one.
        let stays_plain = execution.disk_level < calls::LEVEL
            && !request.has_call()
            && host.shared.quotas.get(outcome.database).is_none()
            && !outcome.is_large
            && (outcome.needs_entry || store.refuses(request).is_none())
            && outcome.reply_bytes < LONG_PLAIN_REPLY;
        if stays_plain {
            plain = Some((*request).clone());
            break;
        }
        // The level of a large entry may have to be prepared first, and later writes would have
        // run in vain. After `FLUSHALL`, the other databases' drafts would still have their keys.
        let is_last = outcome.is_large || outcome.clears_others;
        outcomes.push(outcome);
        if is_last {
            break;
        }
    }

    let mut all_effects = executor.db.into_effects();
    let mut results = Vec::with_capacity(outcomes.len());
    for (outcome, request) in outcomes.into_iter().zip(&execution.writes) {
        let of_database = all_effects.get_mut(&outcome.database).into_iter().flatten();
        let mut effects = of_database.take(outcome.effects).collect();
        merge(&mut effects);
        results.push(outcome.into_entry(effects, stamp, route_of(request)));
    }
    if let Some(mut request) = plain {
        request.stamp(stamp);
        results.push(Ok(request));
    }
    results
}

/// What a request has done.
struct RequestResult {
    response: Response,
    database: u8,
    /// How many effects it has added to the draft.
    effects: usize,
    /// Whether its response is final. If not, a write is refused, and can be repeated under the
    /// same number.
    needs_entry: bool,
    reply_bytes: usize,
    /// Whether servers below level 4 couldn't take its entry.
    is_large: bool,
    clears_others: bool,
}

impl RequestResult {
    fn refused(response: Response) -> Self {
        Self {
            response,
            effects: 0,
            needs_entry: false,
            reply_bytes: 0,
            is_large: false,
            database: 0,
            clears_others: false,
        }
    }

    /// Returns what to log, or the response of a request that is refused.
    ///
    /// The entry keeps the route of its request. A bare one wouldn't raise the group's count of
    /// writes to that of the request, and `Once` would skip it.
    fn into_entry(
        self,
        effects: Vec<Effect>,
        stamp: Stamp,
        route: Option<&Route>,
    ) -> Result<Command, Response> {
        if !self.needs_entry {
            return Err(self.response);
        }
        let mut entry = Command::Done { reply: self.response, effects, stamp };
        if self.is_large {
            entry = Command::Large(Box::new(entry));
        }
        if self.database != 0 || self.clears_others || route.is_some() {
            entry = Command::In { database: self.database, command: Box::new(entry) };
        }
        if let Some(route) = route {
            entry = GroupOp::Client { route: route.clone(), command: entry }.into();
        }
        Ok(entry)
    }
}

struct Executor<'a> {
    db: Db<'a>,
    /// The memory for replies, which is kept between calls.
    out: Out,
    /// When the last unit ended.
    now: Duration,
    end: Duration,
    max_data: usize,
    sizes: &'a Sizes,
    /// Whether the disks have room for writes that need space.
    has_room: bool,
    /// See [`Execution::max_command`].
    max_command: u64,
}

impl<'a> Executor<'a> {
    fn new(
        draft: fn(&'a Values, Stamp) -> Draft<'a>,
        host: &'a Host<'a>,
        interpreter: &'a mut Interpreter,
        store: &'a Store,
        execution: &Execution<'_, Command>,
    ) -> Self {
        let mut limits = host.shared.limits();
        if execution.common_level < large::LEVEL {
            limits = limits.for_old_servers();
        }
        let now = host.clock();
        Self {
            db: Db::new(store, draft, execution.stamp, limits, host, Some(interpreter)),
            out: Out::new(Writer::default(), limits.reply),
            now,
            end: now + EXECUTION_TIME,
            max_data: store.max_data().unwrap_or(usize::MAX),
            sizes: store.sizes(),
            has_room: execution.has_room,
            max_command: execution.max_command,
        }
    }

    fn has_time(&self) -> bool {
        self.now < self.end
    }

    /// Runs the units of a request, until one fails, or the request has had its share.
    fn run_request(&mut self, request: &Command, is_logged: bool) -> RequestResult {
        let (database, request) = request.split_database();
        self.db.select(database);
        let is_large_request = matches!(request, Command::Large(_));
        let request = if let Command::Large(inner) = request { inner } else { request };
        let commands = if let Command::All(all) = request { all } else { slice::from_ref(request) };
        let first_effect = self.db.draft.effects().len();
        let mut responses = Vec::with_capacity(commands.len());
        let mut bytes = 0;
        let mut reply_bytes = 0;
        let mut needs_entry = false;
        let mut is_large = is_large_request;
        let mut units = Units::of(commands);
        while let Some(unit) = units.next() {
            if self.lacks_script(&unit[0]) {
                responses.push(NEEDS_SCRIPT);
                needs_entry = true;
                break;
            }
            let (start, effects) = (responses.len(), self.db.draft.effects().len());
            let result = self.run_unit(unit, &mut responses);
            self.stop_clock(unit);
            if let Err(response) = result {
                self.db.draft.truncate(effects);
                // An exceeded limit is final. A full store or an empty queue is not.
                needs_entry |= matches!(&response, Response::Value(Some(reply)) if !is_null(reply));
                responses.truncate(start);
                // The sender never repeats a marked unit after `Full`, so later units may run.
                let goes_on = units.are_marked() && response == Response::Failed(Failure::Full);
                responses.resize(start + unit.len(), response);
                if goes_on && self.has_time() {
                    continue;
                }
                break;
            }
            let spent = &self.db.spent;
            let is_long_read =
                spent.reply_bytes > MAX_LOGGED_READ && unit.iter().all(Command::is_read);
            if is_logged && start > 0 && is_long_read {
                responses.truncate(start);
                break;
            }
            needs_entry = true;
            is_large |= spent.has_long_string
                || spent.effect_bytes > self.sizes.effects
                || spent.reply_bytes > self.sizes.message;
            reply_bytes += spent.reply_bytes;
            bytes += spent.reply_bytes + spent.effect_bytes;
            if bytes > REQUEST_BYTES || !self.has_time() {
                break;
            }
        }
        let response = if let Command::All(_) = request {
            Response::All(responses)
        } else {
            responses.remove(0)
        };
        let effects = &self.db.draft.effects()[first_effect..];
        RequestResult {
            response,
            database,
            effects: effects.len(),
            clears_others: self.db.has_further_databases && effects.contains(&Effect::ClearOthers),
            needs_entry,
            reply_bytes,
            is_large,
        }
    }

    /// Notes that a unit has ended, and keeps it for `SLOWLOG` if it was slow.
    fn stop_clock(&mut self, unit: &[Command]) {
        let began = mem::replace(&mut self.now, self.db.host.clock());
        let duration = self.now.saturating_sub(began);
        if duration < SLOW {
            return;
        }
        let mut log = self.db.host.shared.slow_log.borrow_mut();
        match unit {
            [Command::Call(Call { words, .. })] => {
                let words = words.strip_prefix(&[PROBE.into()]).unwrap_or(words);
                log.add(words, self.db.now, duration);
            }
            [Command::When { .. }] => log.add(&["exec".into()], self.db.now, duration),
            _ => {}
        }
    }

    /// Appends the responses to a unit. If the unit must be undone, returns the response for each
    /// of its commands.
    fn run_unit(
        &mut self,
        unit: &[Command],
        responses: &mut Vec<Response>,
    ) -> Result<(), Response> {
        let first_effect = self.db.draft.effects().len();
        let size_before = self.db.size();
        let database_before = self.db.draft.size();
        let has_call = unit[0].has_call();
        let mode = mode_of(&unit[0]);
        let is_exempt = !has_call || mode == Some(Mode::PutBack);
        let limits = self.db.limits;
        self.db.begin(self.now + limits.run_time * if is_exempt { 3 } else { 1 });
        self.db.spent.is_exempt = is_exempt;

        let error = match catch_unwind(AssertUnwindSafe(|| self.run_commands(unit, responses))) {
            Ok(Ok(())) => None,
            Ok(Err(limit)) => {
                let limit = self.db.spent.run.end.get().unwrap_or(limit);
                Some(format!("-{}\r\n", limit.explain(limits, self.db.host.shared.limits())))
            }
            Err(_) => Some(PANICKED.to_string()),
        };
        match error {
            Some(text) if has_call => return Err(Response::Value(Some(text.as_str().into()))),
            Some(_) => return Err(Response::Failed(Failure::TooLarge)),
            None => {}
        }

        if mode == Some(Mode::PutBack) {
            return Ok(());
        }
        if mode == Some(Mode::Try)
            && let Some(response @ Response::Value(Some(reply))) = last_response(responses)
            && is_null(reply)
        {
            return Err(response.clone());
        }
        self.check_room(first_effect, size_before).map_err(Response::Failed)?;
        self.keep_quota(first_effect, database_before).map_err(Response::Failed)
    }

    /// Keeps the database within its own limit, after the effects from this one on.
    fn keep_quota(&mut self, first_effect: usize, size_before: usize) -> Result<(), Failure> {
        let Db { draft, spent, host, database, .. } = &mut self.db;
        if let Some(quota) = host.shared.quotas.get(*database)
            && !draft.is_for_reads()
        {
            let writes = Writes { first_effect, size_before, has_consumed: spent.has_consumed };
            spent.effect_bytes += quota.make_room(draft, writes, self.now)?;
        }
        Ok(())
    }

    /// Runs commands, and appends a response for each. Accepts every offer: its call runs, and its
    /// plain form is skipped.
    fn run_commands(
        &mut self,
        commands: &[Command],
        responses: &mut Vec<Response>,
    ) -> Result<(), Limit> {
        let mut commands = commands.iter();
        while let Some(command) = commands.next() {
            let Some(offer) = CallOffer::from_command(command) else {
                responses.push(self.run_command(command)?);
                continue;
            };
            responses.push(self.run_call(&offer.call)?);
            for _replaced in commands.by_ref().take(offer.replaces) {
                responses.push(CallOffer::REPLACED);
            }
        }
        Ok(())
    }

    /// Unlike [`Db::run`], this also runs calls and offers, which need the command table.
    fn run_command(&mut self, command: &Command) -> Result<Response, Limit> {
        match command {
            Command::Call(call) => self.run_call(call),
            Command::When { expected, versions, .. }
                if !self.db.draft.is_met(expected, versions) =>
            {
                Ok(Response::Value(None))
            }
            Command::All(commands) | Command::When { then: commands, .. } => {
                let mut responses = Vec::with_capacity(commands.len());
                self.run_commands(commands, &mut responses)?;
                Ok(Response::All(responses))
            }
            _ => self.db.run(command),
        }
    }

    fn run_call(&mut self, Call { words, is_resp3, .. }: &Call) -> Result<Response, Limit> {
        self.out.writer.output.clear();
        self.out.writer.is_resp3 = *is_resp3;
        self.db.call(words, &mut self.out, |db, out| run_words(db, words, out))?;
        self.db.count_reply(self.out.writer.output.len())?;
        let output = &mut self.out.writer.output;
        // The buffer of a short reply serves the next one too.
        let is_long = output.len() > 1 << 20;
        let reply = if is_long { mem::take(output).into() } else { output[..].into() };
        Ok(Response::Value(Some(reply)))
    }

    /// Checks that there is room for the effects from this one on, before which the data had this
    /// size.
    ///
    /// A full store must still let workers take jobs, although that adds a little.
    fn check_room(&self, first: usize, before: usize) -> Result<(), Failure> {
        let Db { draft, spent, .. } = &self.db;
        let effects = &draft.effects()[first..];
        let grows = self.db.size() > before;
        let bytes = spent.effect_bytes + spent.reply_bytes;
        let is_long = bytes > self.sizes.deletion;
        let lacks_room = !self.has_room || is_long && bytes as u64 > self.max_command;
        if lacks_room && !effects.is_empty() {
            let only_publishes = effects.iter().all(|it| matches!(it, Effect::Message(_)));
            let needs_room = (grows || only_publishes) && !spent.has_consumed;
            if needs_room || is_long {
                return Err(Failure::NoRoom);
            }
        }
        // A copy of a collection can be far larger than its effect.
        let excess = if before < self.max_data {
            MAX_EXCESS
        } else if spent.has_consumed {
            MAX_EXCESS + self.max_data / 20
        } else {
            0
        };
        if grows && self.db.size() > self.max_data.saturating_add(excess) {
            return Err(Failure::Full);
        }
        Ok(())
    }

    /// Returns whether the sender must supply a script. Libraries don't recover from `NOSCRIPT`
    /// inside a transaction.
    fn lacks_script(&self, command: &Command) -> bool {
        match command {
            Command::Call(Call { words, has_script: true, .. }) => {
                let name = words.get(1).and_then(|word| Name::parse(word));
                name.is_some_and(|name| self.db.host.shared.scripts.borrow().text(name).is_none())
            }
            Command::When { then, .. } => then.iter().any(|it| self.lacks_script(it)),
            _ => false,
        }
    }
}

/// Runs a call. Its sender has checked it, but may have another version.
fn run_words(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let name = words.first().map_or(&[][..], |name| name);
    let Some(entry) = table::find_for_server(name) else {
        let name = shown(name);
        return Err(ErrorReply::NotAtLeader.with(&[&name]).into());
    };
    let second = words.get(1).map(|word| &**word);
    entry.check(second, words.len()).map_err(|mismatch| entry.explain(mismatch, second))?;
    entry.run_on_draft(db, words, out)
}
