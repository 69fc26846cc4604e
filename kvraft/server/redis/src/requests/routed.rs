//! A client's command after its path is chosen.

use crate::answer::{Answer, Built, Offered};
use crate::batch::requirements::{Extra, Requirements, Sharing};
use crate::connection::Connection;
use crate::engine::Engine;
use crate::entry::{Entry, InMulti, Local, Route, Subcommand};
use crate::path::{self, Choice, Path, Situation};
use crate::sentinel::is_for_sentinel;
use crate::shared::Shared;
use crate::table;
use crate::users::Right;
use kvraft_host::NodeInfo;
use kvraft_host::resp::{Arguments, ErrorReply};
use kvraft_store::calls::{Call, CallOffer, LEVEL};
use kvraft_store::{Command, MAX_KEY, OVERHEAD};
use labgob::Bytes;
use std::fmt::Write;

/// A valid command of a client, with its entry and its path.
#[derive(Clone, Copy)]
pub(crate) struct Routed<'a> {
    pub arguments: Arguments<'a>,
    pub entry: &'static Entry,
    pub choice: Choice,
    pub subcommand: Option<&'static Subcommand>,
}

impl Connection {
    /// Returns the entry of a command that this client can use, or the text of an error.
    #[expect(clippy::inline_always, reason = "each command passes here, and calls cost a GET 2 %")]
    #[inline(always)]
    pub(super) fn find(&self, arguments: Arguments<'_>) -> Result<&'static Entry, String> {
        match table::find(&arguments[0]) {
            Some(entry) if entry.works_when_split() || self.has_leader_path() => Ok(entry),
            Some(entry) if self.engine.is_some() => find_when_split(entry, arguments),
            _ => Err(unknown_command(arguments)),
        }
    }

    /// Checks a command, and chooses its path. Fails with the text of an error.
    #[expect(clippy::inline_always, reason = "each command passes here, and calls cost a GET 2 %")]
    #[inline(always)]
    pub(super) fn route<'a>(
        &self,
        mut entry: &'static Entry,
        arguments: Arguments<'a>,
        node: &dyn NodeInfo,
    ) -> Result<Routed<'a>, String> {
        let second = arguments.get(1);
        let subcommand =
            entry.check(second, arguments.len()).map_err(|it| entry.explain(it, second))?;
        if self.right != Right::Admin {
            entry = self.permit(entry, subcommand, arguments)?;
        }
        let situation = Situation {
            has_leader_path: self.has_leader_path(),
            lacks_types: !cfg!(feature = "types") && !self.shared.is_split(),
            has_groups: self.shared.has_groups(),
            is_level_used: &|| self.has_written_call || self.database != 0 || node.level() >= LEVEL,
            database: self.database,
            is_in_transaction: self.multi.is_open(),
            scripts: &self.shared.scripts,
        };
        let choice = path::choose(entry, arguments, situation);
        Ok(Routed { arguments, entry, choice, subcommand })
    }

    /// Notes what it means for later commands, and for a join, that this one is accepted.
    #[inline]
    pub(super) fn note_accepted(&mut self, command: &Routed<'_>) {
        if command.entry.keys.first == 0 {
            self.log_if_flush(command.entry);
        }
        let is_for_0 = command.choice.needs_whole_database && self.database == 0;
        if is_for_0 && !is_for_sentinel(command.arguments) {
            self.shared.count_single_group_command(command.entry.name);
        }
        if command.choice.path == Path::Leader && command.entry.is_write() {
            self.has_written_call = true;
        }
    }
}

impl Routed<'_> {
    /// Returns what to run, on the local path.
    pub(crate) fn local(&self) -> Local {
        let local = self.subcommand.and_then(|it| it.local).or(self.entry.local);
        local.expect("the command has a local form")
    }

    pub(crate) fn in_multi(&self) -> InMulti {
        let lacks_form = self.choice.path == Path::Store && !self.entry.plain_form().works_in_multi;
        if lacks_form || self.subcommand.is_some_and(|it| !it.works_in_multi) {
            InMulti::Aborts
        } else {
            self.entry.in_multi
        }
    }

    /// Returns what a batch must know of the command.
    #[expect(clippy::inline_always, reason = "each command passes here, and calls cost a GET 2 %")]
    #[inline(always)]
    pub(crate) fn requirements(&self) -> Requirements {
        let is_write = self.entry.is_write();
        match (self.choice.path, &self.entry.plain) {
            (Path::Store, Some(plain)) => Requirements {
                is_write,
                sharing: plain.sharing,
                extra: (plain.extra)(self.arguments),
            },
            (Path::Offered, Some(plain)) => {
                let mut extra = (plain.extra)(self.arguments);
                // The offer repeats the words. That of `SCAN` has a key in place of the cursor.
                extra.repeated += self.arguments.size() + OVERHEAD;
                if plain.sharing == Sharing::Alone {
                    extra.repeated += MAX_KEY;
                }
                Requirements { is_write, sharing: plain.sharing, extra }
            }
            (Path::Leader, Some(plain)) if plain.sharing == Sharing::Alone => {
                Requirements { is_write, sharing: Sharing::Alone, extra: Extra::default() }
            }
            _ => Requirements { is_write, sharing: Sharing::Any, extra: Extra::default() },
        }
    }

    /// Appends what the command asks the store, and returns how to make its answer.
    #[expect(clippy::inline_always, reason = "each command passes here, and calls cost a GET 2 %")]
    #[inline(always)]
    pub(crate) fn build(
        &self,
        shared: &Shared,
        engine: Option<&Engine>,
        to: &mut Vec<Command>,
    ) -> Built {
        match self.choice.path {
            Path::Local => unreachable!("a local command asks the store nothing"),
            Path::Store => (self.entry.plain_form().build)(self.arguments, shared, to),
            Path::Leader => {
                let (call, answer) = self.prepare_call(shared, engine)?;
                to.push(Command::Call(call));
                Ok(answer)
            }
            Path::Offered => self.build_both_forms(shared, engine, to),
        }
    }

    fn build_both_forms(
        &self,
        shared: &Shared,
        engine: Option<&Engine>,
        to: &mut Vec<Command>,
    ) -> Built {
        let start = to.len();
        let plain = (self.entry.plain_form().build)(self.arguments, shared, to)?;
        let (call, by_leader) = self.prepare_call(shared, engine)?;
        let offer = CallOffer { call, replaces: to.len() - start };
        to.insert(start, offer.into_command());
        Ok(Answer::Offered(Box::new(Offered { by_leader, plain })))
    }

    /// Returns the command as the client has sent it, for the leader.
    pub(crate) fn call(&self) -> Call {
        let mut words: Vec<Bytes> = self.arguments.from(0).map(Bytes::from).collect();
        // The script of a user who may only read has got the entry that forbids writes.
        if !words[0].eq_ignore_ascii_case(self.entry.name.as_bytes()) {
            words[0] = self.entry.name.into();
        }
        Call { words, mode: self.entry.mode, is_resp3: false, has_script: false }
    }

    fn prepare_call(
        &self,
        shared: &Shared,
        engine: Option<&Engine>,
    ) -> Result<(Call, Answer), String> {
        let mut call = self.call();
        let Some(prepare) = self.entry.prepare else { return Ok((call, Answer::Call(None))) };
        let answer = match engine {
            Some(engine) => prepare(self.arguments, &mut call, shared, engine)?,
            // A program without `types` makes offers, which use nothing of an engine.
            None => prepare(self.arguments, &mut call, shared, &Engine::default())?,
        };
        Ok((call, answer))
    }
}

/// Refuses a command that needs a whole database, unless it is for the server as a Sentinel.
#[cold]
fn find_when_split(
    entry: &'static Entry,
    arguments: Arguments<'_>,
) -> Result<&'static Entry, String> {
    if matches!(entry.route, Route::Hub) && is_for_sentinel(arguments) {
        return Ok(entry);
    }
    Err(ErrorReply::NotInSplitDatabase.with(&[entry.name]))
}

/// Returns the error of Redis for an unknown command, with 128 bytes of its arguments.
#[cold]
fn unknown_command(arguments: Arguments<'_>) -> String {
    const SHOWN: usize = 128;
    let beginning = |bytes: &[u8], length: usize| {
        String::from_utf8_lossy(&bytes[..bytes.len().min(length)]).into_owned()
    };
    let mut list = String::new();
    for argument in arguments.from(1) {
        if list.len() >= SHOWN {
            break;
        }
        let _ = write!(list, "'{}' ", beginning(argument, SHOWN - list.len()));
    }
    let name = beginning(&arguments[0], SHOWN);
    ErrorReply::UnknownCommand.with(&[&name, &list])
}
