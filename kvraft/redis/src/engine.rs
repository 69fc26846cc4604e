//! Runs the requests of a round.
//!
//! A request is a pipeline of *units*: calls, transactions with calls, and the runs of other commands between them. A unit is done
//! wholly or not at all. The response to an `All` can end after any unit, and the client's server then sends the rest again.

use crate::db::{Db, Host, MAX_EFFECTS};
use crate::lua::Scripts;
use crate::reply::{Limit, is_null};
use kvraft::rsm::Round;
use kvraft::store::calls::{Call, Draft, Effect, Mode};
use kvraft::store::{Command, Failure, MAX_DELETION, Response, Store};
use labgob::Bytes;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::slice;
use std::time::Duration;

/// How long a unit may take. A gateway gives up after three seconds.
const MAX_TIME: Duration = Duration::from_secs(2);

/// The reads of a round begin no unit after this time, and neither do its writes.
const ROUND_TIME: Duration = Duration::from_millis(5);

/// A request begins no unit after this many bytes of effects and replies.
const REQUEST_BYTES: usize = 1 << 20;

/// A read with a longer reply doesn't share an entry of the log with writes.
const MAX_LOGGED_READ: usize = 16 << 10;

const PANICKED: &str =
    "-ERR nothing was done, because of a bug in the server: see the leader's log\r\n";

/// Runs commands, and keeps the scripts of a server.
#[derive(Default)]
pub struct Engine {
    scripts: Scripts,
}

impl Engine {
    /// Compiles and keeps a script. Returns its name, or the text of an error.
    pub fn learn(&mut self, text: &Bytes) -> Result<String, String> {
        self.scripts.learn(text)
    }

    /// Returns the text of a script.
    pub fn script(&self, name: &[u8]) -> Option<Bytes> {
        self.scripts.text(name)
    }

    /// Forgets all scripts. Returns whether there were any.
    pub fn forget_scripts(&mut self) -> bool {
        let had_some = !self.scripts.is_empty();
        self.scripts.flush();
        had_some
    }

    /// Returns the responses to the first reads of a round.
    pub fn read(
        &mut self,
        store: &Store,
        round: &Round<'_, Command>,
        host: &dyn Host,
    ) -> Vec<Response> {
        let mut runner =
            self.runner(Draft::for_reads(store.values(), round.stamp), store, round, host);
        let read = |request: &&Command| {
            let (Ok(response) | Err(response)) = runner.request(request, false)?;
            // A read must change nothing, even if a faulty server has sent a write as a read.
            runner.db.draft.truncate(0);
            Some(response)
        };
        round.reads.iter().map_while(read).collect()
    }

    /// Returns what to log for the first writes of a round, or why they are refused.
    pub fn write(
        &mut self,
        store: &Store,
        round: &Round<'_, Command>,
        host: &dyn Host,
    ) -> Vec<Result<Command, Response>> {
        let stamp = round.stamp;
        let mut runner = self.runner(Draft::for_writes(store.values(), stamp), store, round, host);
        let write = |request: &&Command| {
            let before = runner.db.draft.effects().len();
            Some((runner.request(request, true)?, runner.db.draft.effects().len() - before))
        };
        let results: Vec<_> = round.writes.iter().map_while(write).collect();
        let mut effects = runner.db.draft.into_effects().into_iter();
        let done = |(reply, count): (Result<_, _>, _)| {
            Ok(Command::Done {
                reply: reply?,
                effects: effects.by_ref().take(count).collect(),
                stamp,
            })
        };
        results.into_iter().map(done).collect()
    }

    fn runner<'a>(
        &'a mut self,
        draft: Draft<'a>,
        store: &Store,
        round: &Round<'_, Command>,
        host: &'a dyn Host,
    ) -> Runner<'a> {
        let (now, max_data) = (host.clock(), store.max_data().unwrap_or(usize::MAX));
        let db = Db::new(draft, host, Some(&mut self.scripts));
        Runner { db, now, end: now + ROUND_TIME, max_data, has_room: round.has_room }
    }
}

struct Runner<'a> {
    db: Db<'a>,
    /// When the last unit ended.
    now: Duration,
    end: Duration,
    max_data: usize,
    has_room: bool,
}

impl Runner<'_> {
    /// Returns the response to a request, which is an error if it needs no entry. Returns `None` if the round is over.
    fn request(
        &mut self,
        request: &Command,
        is_logged: bool,
    ) -> Option<Result<Response, Response>> {
        if self.now >= self.end {
            return None;
        }
        let commands = if let Command::All(all) = request { all } else { slice::from_ref(request) };
        let (mut responses, mut bytes, mut is_kept) =
            (Vec::with_capacity(commands.len()), 0, false);
        for unit in commands.chunk_by(|a, b| !a.has_call() && !b.has_call()) {
            if self.lacks_script(&unit[0]) {
                responses.push(Response::NEEDS_SCRIPT);
                is_kept = true;
                break;
            }
            let (start, effects) = (responses.len(), self.db.draft.effects().len());
            let result = self.unit(unit, &mut responses);
            self.now = self.db.host.clock();
            if let Err(response) = result {
                self.db.draft.truncate(effects);
                is_kept |= matches!(&response, Response::Value(Some(reply)) if !is_null(reply));
                responses.truncate(start);
                responses.resize(start + unit.len(), response);
                break;
            }
            let spent = &self.db.spent;
            if is_logged
                && is_kept
                && spent.reply_bytes > MAX_LOGGED_READ
                && unit.iter().all(Command::is_read)
            {
                responses.truncate(start);
                break;
            }
            (bytes, is_kept) = (bytes + spent.reply_bytes + spent.effect_bytes, true);
            if bytes > REQUEST_BYTES || self.now >= self.end {
                break;
            }
        }
        let response = if let Command::All(_) = request {
            Response::All(responses)
        } else {
            responses.remove(0)
        };
        Some(if is_kept { Ok(response) } else { Err(response) })
    }

    /// Appends the responses to a unit. If it must be undone, returns the response for each of its commands.
    fn unit(&mut self, unit: &[Command], responses: &mut Vec<Response>) -> Result<(), Response> {
        let (effects, size, has_call) =
            (self.db.draft.effects().len(), self.db.draft.size(), unit[0].has_call());
        let is_exempt =
            !has_call || matches!(unit, [Command::Call(Call { mode: Mode::PutBack, .. })]);
        self.db.begin(self.now + if is_exempt { 3 * MAX_TIME } else { MAX_TIME });
        self.db.spent.is_exempt = is_exempt;
        let run = || unit.iter().try_for_each(|it| self.db.run(it).map(|it| responses.push(it)));
        let error = |text: &str| {
            Err(if has_call {
                Response::Value(Some(text.into()))
            } else {
                Response::Failed(Failure::TooLarge)
            })
        };
        match catch_unwind(AssertUnwindSafe(run)) {
            Ok(Ok(())) => {}
            Ok(Err(Limit(limit))) => {
                return error(&format!(
                    "-ERR nothing was done: the command, script or transaction {limit}. Do it in smaller pieces\r\n"
                ));
            }
            Err(_) => return error(PANICKED),
        }
        match (&unit[0], responses.last()) {
            (Command::Call(Call { mode: Mode::PutBack, .. }), _) => Ok(()),
            (
                Command::Call(Call { mode: Mode::Try, .. }),
                Some(response @ Response::Value(Some(reply))),
            ) if is_null(reply) => Err(response.clone()),
            _ => self.check_room(effects, size).map_err(Response::Failed),
        }
    }

    /// Checks that there is room for the effects from this one on, before which the data had this size.
    ///
    /// A full store must still let workers take jobs, although that adds a little.
    fn check_room(&self, first: usize, before: usize) -> Result<(), Failure> {
        let Db { draft, spent, .. } = &self.db;
        let (effects, grows) = (&draft.effects()[first..], draft.size() > before);
        let is_message = |it: &Effect| matches!(it, Effect::Message(_));
        if !self.has_room && !effects.is_empty() {
            let needs_room = (grows || effects.iter().all(is_message)) && !spent.has_consumed;
            if needs_room || spent.effect_bytes + spent.reply_bytes > MAX_DELETION {
                return Err(Failure::NoRoom);
            }
        }
        // A copy of a collection can be far larger than its effect.
        let excess = match (before < self.max_data, spent.has_consumed) {
            (true, _) => MAX_EFFECTS,
            (false, true) => MAX_EFFECTS + self.max_data / 20,
            (false, false) => 0,
        };
        if grows && draft.size() > self.max_data.saturating_add(excess) {
            Err(Failure::Full)
        } else {
            Ok(())
        }
    }

    /// Returns whether the sender must supply a script. Libraries don't recover from `NOSCRIPT` inside a transaction.
    fn lacks_script(&self, command: &Command) -> bool {
        match command {
            Command::Call(Call { words, has_script: true, .. }) => words
                .get(1)
                .zip(self.db.scripts.as_ref())
                .is_some_and(|(name, all)| all.text(name).is_none()),
            Command::When { then, .. } => then.iter().any(|it| self.lacks_script(it)),
            _ => false,
        }
    }
}
