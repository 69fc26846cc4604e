//! Turns a client's requests into commands for the store, and the responses into answers.

use super::Connection;
use super::table::{Action, Entry, InMulti};
use crate::redis::answer::{Answer, CROWDED, describe};
use crate::redis::batch::Batch;
use crate::redis::commands::Ask;
use crate::redis::commands::arguments::Extra;
use crate::redis::transaction::Transaction;
use crate::redis::watched::Watched;
use kvraft::handover::Phase;
use kvraft::rsm::{NoAnswer, Seq, SessionId};
use kvraft::slots::slot_of;
use kvraft::store::{Command, Failure, MAX_COMMAND, Response, Store};
use labgob::Bytes;
use labrpc::Rng;
use replicated::inspector::NO_LOGIN;
use replicated::resp::{Arguments, Parsed, Parser, Writer, is_web_request, parse_integer};
use replicated::{NodeInfo, Protocol};
use std::mem;
use std::net::SocketAddr;

/// While a command is in progress, the server stops reading after this many bytes of later commands.
const MAX_INPUT: usize = 1 << 20;

/// How many commands of a client the store does together, at most. The server does nothing else meanwhile.
const MAX_BATCH: usize = 10_000;

/// The answer to a command that this server can't pass on, because it has no data yet. Client libraries repeat
/// commands after this error.
const LOADING: &str =
    "LOADING this server has no data yet, and has done nothing: try again, or another server";

const TOO_MANY_CLIENTS: &str = "ERR max number of clients reached";

impl Connection {
    /// Handles the received commands, up to the first that must wait for an answer of the store.
    fn read_commands(&mut self, parser: &mut Parser, node: &dyn NodeInfo) {
        let mut batched = 0;
        while batched < MAX_BATCH && self.accepts_commands() {
            let max_command = self.shared.max_command();
            let (is_behind, written) = (!self.batch.is_empty(), self.writer.output.len());
            let is_handled = match parser.peek(self.is_authenticated, max_command) {
                next if self.mailbox.as_ref().is_some_and(|it| it.borrow().holds_back(&next)) => {
                    return;
                }
                Ok(Parsed::Incomplete) => return,
                Ok(Parsed::Command(arguments)) => self.handle(arguments, node),
                Ok(Parsed::TooLarge(..=MAX_COMMAND)) => self.refuse_command(CROWDED),
                Ok(Parsed::TooLarge(_)) => self.refuse_command(&format!(
                    "ERR the command is too large: the limit is {MAX_COMMAND} bytes"
                )),
                Err(error) => {
                    self.refuse_and_close(&format!("ERR {error}"));
                    return;
                }
            };
            if !is_handled {
                return;
            }
            parser.consume();
            self.is_yielding = self.shared.must_yield.take();
            if is_behind && self.writer.output.len() > written {
                let output = self.writer.output.split_off(written);
                self.batch.add_known(Writer { output, ..self.writer }, &self.shared);
            }
            batched += usize::from(!self.batch.is_empty());
        }
    }

    /// Handles a command. Returns `false` if the command must wait until the batch is answered.
    fn handle(&mut self, arguments: Arguments<'_>, node: &dyn NodeInfo) -> bool {
        let entry = match self.find(arguments, node) {
            Ok(entry) if !self.is_surplus || entry.begins_links => entry,
            _ if self.is_surplus => return self.refuse_and_close(TOO_MANY_CLIENTS),
            Err(error) if is_web_request(&arguments[0]) => return self.refuse_and_close(&error),
            found => return self.refuse_command(&found.err().unwrap_or_default()),
        };
        let action = match entry.action(arguments) {
            Ok(_) if entry.needs_login && !self.is_authenticated => {
                return self.refuse_entry(entry, NO_LOGIN);
            }
            Ok(_) if self.answer_subscriber(entry.name, arguments) => return true,
            Ok(action) => action,
            Err(error) => return self.refuse_entry(entry, &error),
        };
        if let Some(transaction) = &self.transaction {
            let may_exec = self.batch.is_empty()
                || !transaction.has_queued && self.batch.takes(transaction.size);
            if !self.batch.takes_known() || entry.in_multi == InMulti::Ends && !may_exec {
                return false;
            }
            let name = || entry.name.to_ascii_uppercase();
            match entry.in_multi {
                InMulti::AtOnce | InMulti::Ends => return self.run(entry, action, arguments, node),
                InMulti::Queued => self.queue(action, arguments),
                InMulti::Refused => {
                    self.writer.error(&format!("ERR {} inside MULTI is not allowed", name()));
                }
                InMulti::Aborts => {
                    self.refuse_command(&format!(
                        "ERR {} is not possible in a transaction",
                        name()
                    ));
                }
            }
            return true;
        }
        self.run(entry, action, arguments, node)
    }

    /// Refuses a known command. Returns `false` if that must wait until the batch is answered.
    fn refuse_entry(&mut self, entry: &Entry, error: &str) -> bool {
        if entry.in_multi != InMulti::Ends {
            return self.refuse_command(error);
        }
        let why = error.trim_start_matches("ERR ");
        let is_next =
            self.refuse_command(&format!("EXECABORT Transaction discarded because of: {why}"));
        if is_next {
            (self.transaction, self.watched) = Default::default();
        }
        is_next
    }

    /// Adds a command to the batch, or answers it. Returns `false` if it must wait until the batch is answered.
    fn run(
        &mut self,
        entry: &Entry,
        action: Action,
        arguments: Arguments<'_>,
        node: &dyn NodeInfo,
    ) -> bool {
        match action {
            Action::Ask(_) if entry.block.is_some() && !self.batch.is_empty() => false,
            Action::Ask(_) if entry.block.is_some() && self.maybe_block(entry, arguments, None) => {
                true
            }
            Action::Ask(ask) => {
                let extra = (ask.extra)(arguments);
                let is_added = self.batch.takes(extra.size(arguments));
                if is_added {
                    self.batch.add(ask, arguments, extra, &self.shared, &self.types);
                }
                is_added
            }
            Action::Run(run) => {
                let is_next =
                    self.batch.is_empty() || entry.may_run_early && self.batch.takes_known();
                if is_next {
                    run(self, arguments, node);
                }
                is_next
            }
        }
    }

    /// Keeps a command until `EXEC`.
    fn queue(&mut self, action: Action, arguments: Arguments<'_>) {
        let transaction = self.transaction.as_mut().expect("MULTI has come before");
        let extra = match action {
            Action::Ask(ask) => (ask.extra)(arguments),
            Action::Run(_) => Extra::default(),
        };
        let limit = self.shared.max_command();
        if transaction.size + extra.size(arguments) <= limit {
            match action {
                Action::Ask(ask) => {
                    transaction.add(ask, arguments, extra, &self.shared, &self.types);
                }
                Action::Run(_) => transaction.queue(arguments),
            }
            self.writer.status("QUEUED");
        } else if limit == MAX_COMMAND {
            self.refuse_command(&format!("ERR the transaction has more than {MAX_COMMAND} bytes"));
        } else {
            self.refuse_command(CROWDED);
        }
    }

    pub(super) fn quit(&mut self) {
        self.writer.status("OK");
        self.is_closing = true;
    }

    pub(super) fn multi(&mut self) {
        if self.transaction.is_some() {
            return self.writer.error("ERR MULTI calls can not be nested");
        }
        self.transaction = Some(Transaction::default());
        self.is_aborted = false;
        self.writer.status("OK");
    }

    pub(super) fn exec(&mut self, node: &dyn NodeInfo) {
        let Some(mut transaction) = self.transaction.take() else {
            return self.writer.error("ERR EXEC without MULTI");
        };
        match mem::take(&mut self.watched).into_versions() {
            _ if self.is_aborted => {
                self.writer.error("EXECABORT Transaction discarded because of previous errors.");
            }
            None => self.writer.null_array(),
            Some(versions) => {
                if let Err(error) = self.shared.check_together(&versions, &transaction.commands) {
                    return self.writer.error(error);
                }
                self.run_queued(&mut transaction.answers, node);
                self.batch.add_transaction(transaction, versions, &self.shared);
            }
        }
    }

    /// Runs the commands of a transaction that need no store. Each can change the protocol, which
    /// takes effect once its answer is written.
    fn run_queued(&mut self, answers: &mut [Answer], node: &dyn NodeInfo) {
        let mut size = 0;
        let is_resp3 = self.writer.is_resp3;
        let output = mem::take(&mut self.writer.output);
        for answer in answers {
            let Answer::Queued(command) = answer else { continue };
            if size < MAX_COMMAND {
                self.handle(command.arguments(), node);
            } else {
                self.writer.error(&describe(Failure::TooLarge));
            }
            let written = mem::take(&mut self.writer.output);
            size += written.len();
            *answer = Answer::Known(Writer { output: written, is_resp3: self.writer.is_resp3 });
        }
        self.writer = Writer { output, is_resp3 };
    }

    pub(super) fn discard(&mut self) {
        if self.transaction.take().is_none() {
            return self.writer.error("ERR DISCARD without MULTI");
        }
        self.unwatch();
    }

    pub(super) fn unwatch(&mut self) {
        self.watched = Watched::default();
        self.writer.status("OK");
    }

    pub(super) fn open_session(&mut self, node: &dyn NodeInfo) {
        let Some(since) = node.writes() else {
            return self.refuse(); // Libraries repeat the whole pipeline.
        };
        let session = SessionId { client: self.shared.new_client(), since };
        self.writer.bulk(session.to_string().as_bytes());
    }

    pub(super) fn run_once(&mut self, arguments: Arguments<'_>, node: &dyn NodeInfo) {
        if let Err(error) = self.add_once(arguments, node) {
            self.refuse_command(&error);
        }
    }

    /// Adds a write that the client may have sent before, on another connection.
    fn add_once(&mut self, arguments: Arguments<'_>, node: &dyn NodeInfo) -> Result<(), String> {
        if self.transaction.is_some() {
            return Err("ERR ONCE is not possible in a transaction".into());
        }
        let session = str::from_utf8(&arguments[1]).ok().and_then(|name| name.parse().ok());
        let session =
            session.ok_or("ERR unknown session: the command SESSION returns a new one")?;
        let number = parse_integer(&arguments[2]).and_then(|number| number.try_into().ok());
        let number = number.ok_or("ERR invalid command number: expected 0, 1, 2, ...")?;
        let arguments = arguments.skip(3);
        let entry = self.find(arguments, node)?;
        let Action::Ask(ask @ Ask { is_write: true, .. }) = entry.action(arguments)? else {
            return Err(format!("ERR ONCE is only for writes: send {} without it", entry.name));
        };
        let once = Some((session, Seq::new(number)));
        if !self.maybe_block(entry, arguments, once) {
            self.batch.once = once;
            self.batch.add(ask, arguments, (ask.extra)(arguments), &self.shared, &self.types);
        }
        Ok(())
    }

    /// Returns the connection to the state in which it began.
    pub(super) fn reset(&mut self) {
        self.close_mailbox();
        self.transaction = None;
        self.watched = Watched::default();
        self.shared.change_client(self.id, |client| client.name.clear());
        self.writer.is_resp3 = false;
        self.is_authenticated = self.shared.password.is_none();
        self.writer.status("RESET");
    }
}

impl Protocol<Store> for Connection {
    const CHECKS_PASSWORD: bool = true;

    fn data_size(store: &Store) -> Option<(usize, usize)> {
        Some((store.values().size(), store.max_data()?))
    }

    fn keys(store: &Store) -> usize {
        store.values().len()
    }

    fn expiring_keys(store: &Store) -> usize {
        store.values().expiring()
    }

    /// With groups, it draws a slot first. For that of another group, any key of the slot will do.
    fn random_key(store: &Store, rng: &mut Rng) -> Option<Bytes> {
        let anywhere = Bytes::from(&rng.next_u64().to_be_bytes());
        let Some(group) = store.membership() else {
            return store.values().random_key(rng).cloned();
        };
        let is_here = group.slots().get(slot_of(&anywhere)).is(Phase::Serving);
        is_here.then(|| store.values().random_key(rng).cloned()).flatten().or(Some(anywhere))
    }

    fn set_surplus(&mut self) {
        self.is_surplus = true;
    }

    fn is_stranger(&self) -> bool {
        !self.is_authenticated
    }

    fn set_address(&mut self, address: SocketAddr) {
        self.shared.change_client(self.id, |client| client.address = Some(address));
    }

    fn set_number(&mut self, number: usize) {
        self.number = number;
    }

    fn is_yielding(&self) -> bool {
        self.is_yielding
    }

    fn end_input(&mut self) {
        self.has_input_ended = true;
        self.stop_waiting();
    }

    fn receive(&mut self, bytes: &[u8]) {
        if !self.is_closing {
            self.parser.receive(bytes);
            self.count_input();
        }
    }

    fn wants_input(&self) -> bool {
        let is_crowded = self.shared.max_command() < MAX_COMMAND;
        // The server keeps reading from a waiting client, to notice when it leaves.
        let has_enough = self.batch.is_waiting()
            && (is_crowded || self.parser.unread() >= MAX_INPUT)
            || self.parser.unread() >= self.shared.max_command() && self.awaited_mail() > 0;
        !has_enough && self.accepts_commands()
    }

    fn next_command(&mut self, node: &dyn NodeInfo) -> Option<Command> {
        self.take_mail();
        self.is_yielding = false;
        while !self.batch.is_waiting() && self.accepts_commands() {
            if !self.batch.has_begun {
                // The parser is moved out meanwhile, because the arguments of a command borrow its bytes.
                let mut parser = mem::take(&mut self.parser);
                self.read_commands(&mut parser, node);
                self.parser = parser;
            }
            if self.batch.is_empty() {
                self.count_input();
                break;
            }
            self.write_answers();
            if !self.batch.is_empty() {
                return Some(self.batch.begin_round(node, &self.shared, self.writer.is_resp3));
            }
        }
        None
    }

    fn finish(&mut self, result: Result<Response, NoAnswer>) -> usize {
        self.batch.finish_round(result, &self.shared);
        self.write_answers()
    }

    /// Also closes the connection, because libraries repeat a whole pipeline:
    ///
    /// 1. A client sends a long pipeline, and its first command is refused.
    /// 2. The data arrives, and `INCR a`, which comes later in the pipeline, is done.
    /// 3. The client sends the pipeline again, and `INCR a` is done twice.
    fn refuse(&mut self) {
        self.batch = Batch::default();
        self.writer.error(LOADING);
        self.is_closing = true;
    }

    fn once(&self) -> Option<(SessionId, Seq)> {
        self.batch.once
    }

    fn tell(&mut self, why: &str) {
        self.writer.error(&format!("ERR {why}"));
    }

    fn output(&mut self) -> &mut Vec<u8> {
        &mut self.writer.output
    }

    fn is_closing(&self) -> bool {
        self.is_closing
    }
}
