//! `MULTI` and `EXEC`, and writes with `ONCE`.

use super::routed::Routed;
use crate::answer::{Answer, describe};
use crate::batch::Once;
use crate::connection::multi::{Multi, Queue};
use crate::connection::{Connection, parse_database};
use crate::entry::Route;
use crate::errors::OTHER_DATABASE;
use crate::path::Path;
use kvraft_host::{NodeInfo, Protocol};
use kvraft_resp::{Arguments, ErrorReply, Writer, parse_integer};
use kvraft_rsm::{Seq, SessionId};
use kvraft_store::{Failure, MAX_COMMAND};
use std::mem;

impl Connection {
    pub(crate) fn multi(&mut self) {
        if self.multi.is_open() {
            return self.writer.error("ERR MULTI calls can not be nested");
        }
        self.multi = Multi::Open(Queue::default());
        self.writer.status("OK");
    }

    /// Keeps a command until `EXEC`.
    pub(super) fn queue(&mut self, command: &Routed<'_>) {
        let is_select = command.entry.name == "select";
        let selects_other =
            is_select && parse_database(&command.arguments[1]).is_ok_and(|it| it != self.database);
        if selects_other || (command.entry.has_many_writes)(&self.shared) {
            self.refuse_command(OTHER_DATABASE);
            return;
        }
        let transaction = self.multi.transaction_mut().expect("MULTI has come before");
        let requirements = command.requirements();
        let limit = self.shared.max_command();
        if transaction.size + requirements.extra.size(command.arguments) > limit {
            if limit == self.shared.limits().request {
                let remedy = self.shared.limits().remedy("--max-command");
                self.refuse_command(&format!(
                    "ERR the transaction has more than {limit} bytes{remedy}"
                ));
            } else {
                self.refuse_command(ErrorReply::Crowded.text());
            }
            return;
        }
        if command.choice.path == Path::Local {
            transaction.add_local(command.arguments);
        } else {
            transaction.add(command.arguments, requirements, &self.shared, |to| {
                command.build(&self.shared, self.engine.as_deref(), to)
            });
        }
        self.writer.status("QUEUED");
    }

    pub(crate) fn exec(&mut self, node: &dyn NodeInfo) {
        let Some(Queue { mut transaction, is_aborted }) = self.multi.close() else {
            return self.writer.error("ERR EXEC without MULTI");
        };
        let versions = self.watched.take_versions();
        if is_aborted {
            let error = "EXECABORT Transaction discarded because of previous errors.";
            return self.writer.error(error);
        }
        let Some(versions) = versions else { return self.writer.null_array() };
        if let Err(error) = self.shared.check_together(&versions, &transaction.commands) {
            return self.writer.error(error);
        }
        self.run_queued(&mut transaction.answers, node);
        self.batch.add_transaction(transaction, versions, &self.shared);
    }

    /// Runs the commands of a transaction that need no store. Each can change the protocol, which
    /// takes effect once its answer is written.
    fn run_queued(&mut self, answers: &mut [Answer], node: &dyn NodeInfo) {
        let mut size = 0;
        let is_resp3 = self.writer.is_resp3;
        let output = mem::take(&mut self.writer.output);
        self.multi = Multi::Executing;
        for answer in answers {
            let Answer::Queued(command) = answer else { continue };
            if size < MAX_COMMAND {
                self.handle(command.arguments(), node);
            } else {
                self.writer.error(&describe(Failure::TooLarge, &self.shared));
            }
            let written = mem::take(&mut self.writer.output);
            size += written.len();
            *answer = Answer::Known(Writer { output: written, is_resp3: self.writer.is_resp3 });
        }
        self.multi = Multi::Outside;
        self.writer = Writer { output, is_resp3 };
    }

    pub(crate) fn discard(&mut self) {
        if self.multi.close().is_none() {
            return self.writer.error("ERR DISCARD without MULTI");
        }
        self.unwatch();
    }

    pub(crate) fn unwatch(&mut self) {
        self.watched.clear();
        self.writer.status("OK");
    }

    pub(crate) fn open_session(&mut self, node: &dyn NodeInfo) {
        let Some(since) = node.writes() else {
            return self.refuse(); // Libraries repeat the whole pipeline.
        };
        let session = SessionId { client: self.shared.new_client(), since };
        self.writer.bulk(session.to_string().as_bytes());
    }

    pub(crate) fn run_once(&mut self, arguments: Arguments<'_>, node: &dyn NodeInfo) {
        if let Err(error) = self.add_once(arguments, node) {
            self.refuse_command(&error);
        }
    }

    /// Adds a write that the client may have sent before, on another connection.
    fn add_once(&mut self, arguments: Arguments<'_>, node: &dyn NodeInfo) -> Result<(), String> {
        if self.multi.is_open() {
            return Err("ERR ONCE is not possible in a transaction".into());
        }
        let session = str::from_utf8(&arguments[1]).ok().and_then(|name| name.parse().ok());
        let session =
            session.ok_or("ERR unknown session: the command SESSION returns a new one")?;
        let session = self.user.as_ref().ok_or(ErrorReply::NoLogin.text())?.own_session(session);
        let number = parse_integer(&arguments[2]).and_then(|number| number.try_into().ok());
        let number = number.ok_or("ERR invalid command number: expected 0, 1, 2, ...")?;
        let arguments = arguments.skip(3);
        let entry = self.find(arguments)?;
        let command = self.route(entry, arguments, node)?;
        if !entry.is_write() {
            return Err(ErrorReply::OnceForRead.with(&[entry.name]));
        }
        if (entry.has_many_writes)(&self.shared) {
            return Err(ErrorReply::OnceAcrossGroups.with(&[entry.name]));
        }
        let id = (session, Seq::new(number));
        if !self.maybe_block(&command, Some(id)) {
            let has_two_forms = matches!(entry.route, Route::ByLevel(_));
            self.batch.once = Some(Once { id, has_two_forms });
            self.add_to_batch(&command, command.requirements());
        }
        self.note_accepted(&command);
        Ok(())
    }
}
