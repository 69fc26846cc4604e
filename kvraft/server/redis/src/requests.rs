//! Reads a client's commands, and takes each on its path.
//!
//! Answers must have the order of the commands. So a command whose answer can't wait in the batch
//! stays in the parser, and is read again when the batch is answered.

mod describe;
mod lengths;
mod once;
mod rights;
mod routed;
mod transactions;
mod urgent;

use crate::answer::Answer;
use crate::batch::Batch;
use crate::batch::requirements::Requirements;
use crate::batch::watched::Watched;
use crate::clients::LastCommand;
use crate::connection::{Connection, Pause};
use crate::entry::{Entry, InMulti};
use crate::hub::waiters::Blocking;
use crate::mailbox::OnceId;
use crate::path::Path;
use kvraft::rsm::Seq;
use kvraft_engine::slots::slot_of;
use kvraft_engine::{NoAnswer, SessionId};
use kvraft_host::resp::{
    Arguments, ErrorReply, Parsed, Parser, Writer, awaited_argument, is_web_request,
};
use kvraft_host::{Admission, Hooks, NodeInfo, Protocol};
use kvraft_store::calls::Mode;
use kvraft_store::handover::Phase;
use kvraft_store::{Command, MAX_COMMAND, Response, Store};
use labgob::Bytes;
use labrpc::Rng;
use routed::Routed;
use std::mem;
use std::net::SocketAddr;

/// While a command is in progress, the server stops reading after this many bytes of later
/// commands.
const MAX_INPUT: usize = 1 << 20;

/// The same while a login is delayed.
const MAX_INPUT_AT_LOGIN: usize = 16 << 10;

/// How many commands of a client the store does together, at most. The server does nothing else
/// meanwhile.
const MAX_BATCH: usize = 10_000;

impl Connection {
    /// Handles the received commands, up to the first that must wait for an answer of the store.
    fn read_commands(&mut self, parser: &mut Parser, node: &dyn NodeInfo) {
        let mut batched = 0;
        while batched < MAX_BATCH && self.selecting.is_none() && self.accepts_commands() {
            let max_command = self.shared.max_command();
            let is_behind = !self.batch.is_empty();
            let written = self.writer.output.len();
            let is_handled = match parser.peek(self.user.is_some(), max_command) {
                next if self.mailbox.as_ref().is_some_and(|it| it.borrow().holds_back(&next)) => {
                    return;
                }
                Ok(Parsed::Incomplete) => {
                    let Some((earlier, length)) = awaited_argument(parser) else { return };
                    let Err(error) = self.check_awaited(earlier, length) else { return };
                    self.refuse_command(&error)
                }
                Ok(Parsed::Command(arguments)) => match self.check_lengths(arguments) {
                    Ok(()) => self.handle(arguments, node),
                    Err(error) => self.refuse_command(&error),
                },
                Ok(Parsed::TooLarge(size)) if size <= self.shared.limits().request => {
                    self.refuse_command(ErrorReply::Crowded.text())
                }
                Ok(Parsed::TooLarge(_)) => self.refuse_command(&format!(
                    "ERR the command is too large: the limit is {} bytes{}",
                    self.shared.limits().request,
                    self.shared.limits().remedy("--max-command")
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
            let must_yield = self.engine.as_ref().is_some_and(|it| it.take_must_yield());
            // The Sentinel port limits the input of a turn itself.
            if must_yield && !self.is_at_sentinel_port {
                self.pause = Some(Pause::Yielding);
            }
            // An answer that is known already must wait for those of the earlier commands.
            if is_behind && self.writer.output.len() > written {
                let output = self.writer.output.split_off(written);
                self.batch.add_known(Writer { output, ..self.writer }, &self.shared);
            }
            if !self.batch.is_empty() {
                batched += 1;
            }
        }
    }

    /// Handles a command. Returns `false` if the command must wait until the batch is answered.
    fn handle(&mut self, arguments: Arguments<'_>, node: &dyn NodeInfo) -> bool {
        if self.is_at_sentinel_port && self.answer_at_sentinel_port(arguments, node) {
            return true;
        }
        let found = self.find(arguments);
        if self.admission != Admission::Client && !self.admit_surplus(found.as_ref().ok().copied())
        {
            return self.refuse_and_close(ErrorReply::TooManyClients.text());
        }
        let entry = match found {
            Ok(entry) => entry,
            Err(error) if is_web_request(&arguments[0]) => return self.refuse_and_close(&error),
            Err(error) => return self.refuse_command(&error),
        };
        if entry.changes_scripts && self.batch.pins_scripts {
            return false;
        }
        let command = match self.route(entry, arguments, node) {
            Ok(command) => command,
            Err(error) => return self.refuse_entry(entry, &error),
        };
        if self.answer_subscriber(entry.name, arguments) {
            return true;
        }
        let (at, subcommand) = (self.shared.now(), command.subcommand.map(|it| &it.name));
        self.last_command = Some(LastCommand { name: &entry.name, subcommand, at });
        let is_handled = if self.multi.is_open() {
            self.handle_in_transaction(&command, node)
        } else {
            self.run(&command, node)
        };
        if is_handled {
            self.note_accepted(&command);
            self.count_call(entry);
        }
        is_handled
    }

    /// Counts a command for `INFO`. Its time is known when its batch is answered.
    #[inline]
    fn count_call(&mut self, entry: &Entry) {
        // It was counted when it was queued.
        if self.multi.is_executing() {
            return;
        }
        self.shared.stats.on_call(entry.index);
        if !self.batch.is_empty() {
            self.timed_commands.push(entry.index);
        }
    }

    /// Handles the received commands, and returns the next request for the store.
    #[inline]
    fn next_request(&mut self, node: &dyn NodeInfo) -> Option<Command> {
        while !self.batch.is_waiting() && self.accepts_commands() {
            if self.batch.is_collecting() {
                // The parser is moved out meanwhile, because the arguments of a command borrow its
                // bytes.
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
                self.has_used_store = true;
                let (database, is_resp3) = (self.database, self.writer.is_resp3);
                return Some(self.batch.begin_request(node, &self.shared, database, is_resp3));
            }
        }
        None
    }

    /// Handles a command after `MULTI`. Returns `false` if it must wait until the batch is
    /// answered.
    fn handle_in_transaction(&mut self, command: &Routed<'_>, node: &dyn NodeInfo) -> bool {
        if !self.batch.takes_known() {
            return false;
        }
        let name = || command.entry.name.to_ascii_uppercase();
        match command.in_multi() {
            InMulti::Ends if !self.may_exec() => return false,
            InMulti::AtOnce | InMulti::Ends => return self.run(command, node),
            InMulti::Queued => self.queue(command),
            InMulti::Refused => {
                self.writer.error(&format!("ERR {} inside MULTI is not allowed", name()));
            }
            InMulti::Aborts => {
                self.refuse_command(&format!("ERR {} is not possible in a transaction", name()));
            }
        }
        true
    }

    /// Returns whether the transaction can join the batch. Its local commands run at `EXEC`, so
    /// they must not overtake earlier commands.
    fn may_exec(&self) -> bool {
        let transaction = self.multi.transaction().expect("MULTI has come before");
        self.batch.is_empty()
            || (!transaction.has_local && self.batch.takes(transaction.size, &self.shared))
    }

    /// Refuses a known command. Returns `false` if that must wait until the batch is answered.
    fn refuse_entry(&mut self, entry: &Entry, error: &str) -> bool {
        if entry.in_multi != InMulti::Ends {
            return self.refuse_command(error);
        }
        // Redis leaves out the code of the inner error.
        let why = error.trim_start_matches("ERR ");
        let is_next =
            self.refuse_command(&format!("EXECABORT Transaction discarded because of: {why}"));
        if is_next {
            self.multi.close();
            self.watched = Watched::default();
        }
        is_next
    }

    /// Adds a command to the batch, or answers it. Returns `false` if it must wait until the batch
    /// is answered.
    #[inline]
    fn run(&mut self, command: &Routed<'_>, node: &dyn NodeInfo) -> bool {
        if command.choice.path == Path::Local {
            let may_overtake = command.entry.may_run_early && self.batch.takes_known();
            if !self.batch.is_empty() && !may_overtake {
                return false;
            }
            command.local()(self, command.arguments, node);
            return self.pause.take() != Some(Pause::Deferred);
        }
        if command.entry.waits.is_some() {
            if !self.batch.is_empty() {
                return false;
            }
            if self.maybe_block(command, None) {
                return true;
            }
        }
        let requirements = command.requirements();
        if !self.batch.takes(requirements.extra.size(command.arguments), &self.shared) {
            return false;
        }
        self.add_to_batch(command, requirements);
        true
    }

    #[inline]
    fn add_to_batch(&mut self, command: &Routed<'_>, requirements: Requirements) {
        self.batch.add(command.arguments, requirements, &self.shared, |to| {
            let built = command.build(&self.shared, self.engine.as_deref(), to);
            // A split database would take the wish for a turn for a command on all keys.
            if let Ok(Answer::Watch(keys)) = &built
                && !self.shared.is_split()
            {
                to.extend(self.watched.ask_for_turn(keys));
            }
            built
        });
    }

    /// Lets the client wait, if its command blocks with these arguments. Returns whether it does.
    fn maybe_block(&mut self, command: &Routed<'_>, once: Option<OnceId>) -> bool {
        let (Some(waits), Some(run)) = (command.entry.waits, command.entry.on_draft) else {
            return false;
        };
        let mut call = command.call();
        let Some(wait) = waits(&call.words) else { return false };
        if self.shared.refusal.get().is_some() {
            self.refuse();
            return true;
        }
        call.is_resp3 = self.writer.is_resp3;
        if once.is_some() {
            call.mode = Mode::Try;
        }
        let address = self.await_mail(command.arguments);
        let blocking = Blocking { database: self.database, call, run, wait, once };
        self.engine().hub.borrow_mut().wait(address, blocking);
        self.has_used_store = true;
        // A client that may have gone must take no job.
        if self.has_input_ended {
            self.stop_waiting();
        }
        true
    }
}

/// Returns a random place among the keys of a database.
///
/// With groups, only a split database needs this. It draws a slot first. For that of another
/// group, any key of the slot will do. So among keys with the same hash tag, a server outside their
/// group only ever returns those of the first page.
fn random_key(store: &Store, database: u8, rng: &mut Rng) -> Option<Bytes> {
    let anywhere = Bytes::from(&rng.next_u64().to_be_bytes());
    let Some(group) = store.membership() else {
        return store.database(database).random_key(rng).cloned();
    };
    if group.slots().get(slot_of(&anywhere)).is(Phase::Serving)
        && let Some(key) = store.values().random_key(rng)
    {
        return Some(key.clone());
    }
    Some(anywhere)
}

impl Protocol<Store> for Connection {
    const CHECKS_PASSWORD: bool = true;
    const HOOKS: Hooks<Store, Self> = Hooks {
        takes_surplus: true,
        set_admission: |it, admission| it.admission = admission,
        admission: |it| it.admission,
        set_local_address: |it, address| it.client().local_address = Some(address),
        set_number: |it, number| it.client().number = number,
        on_unsent: |it, bytes, now| it.keeps_up(bytes, now),
        may_read_ahead: |it| it.shared.has_spare_input(),
        answer_urgent: Self::read_urgent,
        random_key,
    };

    fn data_size(store: &Store) -> Option<(usize, usize)> {
        Some((store.live_size(), store.max_data()?))
    }

    fn keys(store: &Store) -> usize {
        if store.serves(0) { store.values().len() } else { 0 }
    }

    fn expiring_keys(store: &Store) -> usize {
        if store.serves(0) { store.values().expiring() } else { 0 }
    }

    fn is_stranger(&self) -> bool {
        self.user.is_none()
    }

    fn set_address(&mut self, address: SocketAddr) {
        self.client().address = Some(address);
    }

    fn is_yielding(&self) -> bool {
        self.pause == Some(Pause::Yielding)
    }

    fn owes_answer(&self) -> bool {
        self.awaited_mail() > 0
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
        self.enter();
        let unread = self.parser.unread();
        let max_command = self.shared.max_command();
        let is_crowded = self.shared.is_crowded();
        // The server keeps reading, to drop the login of a client that leaves.
        if unread >= MAX_INPUT_AT_LOGIN && self.client().is_login_delayed {
            return false;
        }
        if self.batch.is_waiting() && (is_crowded || unread >= MAX_INPUT) {
            return false;
        }
        // The server keeps reading from a blocked client, to notice when it leaves.
        if unread >= max_command.min(MAX_COMMAND) && self.awaited_mail() > 0 {
            return false;
        }
        self.accepts_commands()
    }

    fn next_command(&mut self, node: &dyn NodeInfo) -> Option<Command> {
        self.enter();
        self.take_mail();
        if self.orders != self.shared.orders.get() {
            self.follow_orders();
        }
        self.pause = None;
        let request = self.next_request(node);
        self.report_activity();
        request
    }

    fn finish(&mut self, result: Result<Response, NoAnswer>) -> usize {
        self.enter();
        if let Some(database) = self.selecting.take() {
            self.finish_select(database, result);
            return 1 + self.write_answers();
        }
        self.batch.finish_request(result, &self.shared);
        self.write_answers()
    }

    /// Also closes the connection, because libraries repeat a whole pipeline:
    ///
    /// 1. A client sends a long pipeline, and its first command is refused.
    /// 2. The data arrives, and `INCR a`, which comes later in the pipeline, is done.
    /// 3. The client sends the pipeline again, and `INCR a` is done twice.
    fn refuse(&mut self) {
        self.batch = Batch::default();
        self.selecting = None;
        self.writer.error(self.shared.refusal.get().unwrap_or(ErrorReply::Loading.text()));
        self.is_closing = true;
    }

    fn once(&self) -> Option<(SessionId, Seq)> {
        self.batch.once.map(|it| it.id)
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
