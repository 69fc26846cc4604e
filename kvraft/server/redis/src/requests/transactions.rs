//! `MULTI` and `EXEC`.

use super::routed::Routed;
use crate::answer::{Answer, describe};
use crate::connection::multi::{Phase, Queue};
use crate::connection::{Connection, parse_database};
use crate::errors::OTHER_DATABASE;
use crate::path::Path;
use kvraft_host::NodeInfo;
use kvraft_host::resp::{ErrorReply, Writer};
use kvraft_store::{Failure, MAX_COMMAND};
use std::mem;

impl Connection {
    pub(crate) fn multi(&mut self) {
        if self.multi.is_open() {
            return self.writer.error("ERR MULTI calls can not be nested");
        }
        self.multi.phase = Phase::Open(Queue::default());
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
        let requirements = command.requirements();
        if let Err(error) = self.check_transaction_size(requirements.extra.size(command.arguments))
        {
            self.refuse_command(&error);
            return;
        }
        let transaction = self.multi.transaction_mut().expect("MULTI has come before");
        if command.choice.path == Path::Local {
            transaction.add_local(command.arguments);
        } else {
            transaction.add(command.arguments, requirements, |to| {
                command.build(&self.shared, self.engine.as_deref(), to)
            });
        }
        self.writer.status("QUEUED");
    }

    /// Fails if a transaction is open, and can't take a command of this size.
    pub(super) fn check_transaction_size(&self, size: usize) -> Result<(), String> {
        let limit = self.shared.max_command();
        if self.multi.transaction().is_none_or(|it| it.size + size <= limit) {
            return Ok(());
        }
        if limit != self.shared.limits().request {
            return Err(ErrorReply::Crowded.text().into());
        }
        let remedy = self.shared.limits().remedy("--max-command");
        Err(format!("ERR the transaction has more than {limit} bytes{remedy}"))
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
        if transaction.has_local {
            self.save_settings();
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
        self.multi.phase = Phase::Executing;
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
        self.multi.phase = Phase::Outside;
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
}
