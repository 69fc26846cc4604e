//! `SCRIPT KILL`, and what else a server answers while a long run is interrupted.
//!
//! The execution has borrowed the interpreter then, and the hub sends no mail.

use crate::connection::Connection;
use crate::draft::host::LongRun;
use crate::draft::words::is;
use crate::errors::NOT_BUSY;
use crate::failed_logins::Guess;
use crate::hub::script_kills::{ASK_CHALLENGE, CHALLENGE, KILL_HERE, proof};
use crate::users::Right;
use kvraft_host::resp::{Arguments, ErrorReply, Parsed, Parser, is_between_commands};
use kvraft_host::{NodeInfo, is_equal};
use kvraft_store::MAX_COMMAND;

fn has_words(arguments: Arguments<'_>, words: &[&str]) -> bool {
    arguments.len() == words.len() && begins_with(arguments, words)
}

fn begins_with(arguments: Arguments<'_>, words: &[&str]) -> bool {
    arguments.from(0).zip(words).all(|(it, word)| is(it, word))
}

impl Connection {
    /// `SCRIPT KILL`, while this server runs no script.
    pub(crate) fn kill_script(&mut self, command: Arguments<'_>) {
        // A transaction can't wait for other servers, and no script runs beside it.
        let can_ask = self.engine.is_some() && !self.multi.is_executing();
        match self.user.clone() {
            Some(user) if can_ask => {
                let mailbox = self.await_mail(command);
                self.engine().hub.borrow_mut().kill_script(mailbox, user);
            }
            _ => self.writer.error(NOT_BUSY),
        }
    }

    /// Answers the urgent commands at the start of `input`, and returns their length.
    pub(super) fn read_urgent(&mut self, input: &[u8], node: &dyn NodeInfo) -> usize {
        self.enter();
        let mut parser = Parser::default();
        parser.receive(input);
        let mut used = 0;
        while self.is_between_commands()
            && let Some(script) = self.engine.as_ref().and_then(|it| it.long_run.get())
            && let Ok(Parsed::Command(arguments)) = parser.peek(self.user.is_some(), MAX_COMMAND)
        {
            if has_words(arguments, &["script", "kill"]) || has_words(arguments, &KILL_HERE) {
                match self.user.clone() {
                    Some(user) => self.kill_own_script(script, &user.name),
                    None => self.writer.error(ErrorReply::NoLogin.text()),
                }
            } else if has_words(arguments, &ASK_CHALLENGE) {
                self.writer.status(&format!("{CHALLENGE}{}", self.kill_challenge()));
            } else if arguments.len() == 5 && begins_with(arguments, &KILL_HERE) {
                self.kill_with_proof(script, &arguments[3], &arguments[4]);
            } else if has_words(arguments, &["info", "script"]) && self.user.is_some() {
                self.writer.text(&format!("# Script\r\nlong_script:{script}\r\n"));
            } else if !self.is_handshake(arguments, node) {
                break;
            } else if !self.handle(arguments, node) {
                // A deferred command is read again from the connection's own parser.
                self.parser.receive(&input[used..]);
                return input.len();
            }
            parser.consume();
            used = input.len() - parser.unread();
        }
        used
    }

    /// Returns whether the next command may be answered at once.
    fn is_between_commands(&self) -> bool {
        let uses_mail = self.mailbox.as_ref().is_some_and(|mailbox| {
            let mailbox = mailbox.borrow();
            mailbox.pending > 0 || mailbox.is_subscribed() || !mailbox.writer.output.is_empty()
        });
        let has_earlier =
            !is_between_commands(&self.parser) || !self.batch.is_empty() || self.multi.is_open();
        self.accepts_commands() && !self.client().is_killed && !uses_mail && !has_earlier
    }

    /// Returns whether clients send this command when they connect, and it needn't wait.
    fn is_handshake(&self, arguments: Arguments<'_>, node: &dyn NodeInfo) -> bool {
        let second = arguments.get(1).unwrap_or_default();
        match arguments[0].to_ascii_lowercase().as_slice() {
            b"auth" | b"hello" => !self.is_login_throttled(),
            b"client" => !is(second, "list") && !is(second, "kill"),
            b"select" => second == b"0" || self.has_databases(node),
            b"command" | b"sentinel" => true,
            _ => false,
        }
    }

    fn is_login_throttled(&self) -> bool {
        let address = self.client().address.map(|it| it.ip());
        self.shared.failed_logins.borrow().delayed_until(address, self.shared.now()).is_some()
    }

    /// Returns a text that is new after each start and each kill.
    fn kill_challenge(&self) -> String {
        format!("{}-{}", self.shared.run_id, self.engine().kills.get())
    }

    /// Kills the script for a user of another server. A wrong proof counts as a failed login.
    fn kill_with_proof(&mut self, script: LongRun, name: &[u8], given: &[u8]) {
        if self.is_login_throttled() {
            return self.writer.error("ERR too many logins from this address have failed");
        }
        let challenge = self.kill_challenge();
        let user = self.shared.users.get().named(name);
        if let Some(user) = &user
            && user.passwords.iter().any(|it| is_equal(&proof(it, &challenge), given))
        {
            return self.kill_own_script(script, &user.name);
        }
        let (address, now) = (self.client().address.map(|it| it.ip()), self.shared.now());
        let known = user.as_ref().map(|user| user.name.as_str());
        let guess = Guess::of((Some(name), given));
        self.shared.failed_logins.borrow_mut().add(address, known, guess, now);
        self.writer.error(ErrorReply::WrongPassword.text());
    }

    fn kill_own_script(&mut self, script: LongRun, name: &str) {
        if !script.has_script() {
            return self.writer.error(NOT_BUSY);
        }
        // The users may have changed since the script began.
        let user = self.shared.users.get().named(name.as_bytes());
        if user.is_none_or(|user| user.right_in(script.database) < Right::WriteKeys) {
            let why = format!(
                "User {name} has no permissions to kill this script: it needs the role \
                 write in database {}",
                script.database
            );
            return self.writer.error(&ErrorReply::Denied.with(&[&why]));
        }
        if !script.is_killed {
            self.engine().kills.set(self.engine().kills.get() + 1);
            let from = self.client().address.map_or_default(|it| format!(" from {it}"));
            log::warn!("{script}, and user {name}{from} has killed it. It has changed nothing");
        }
        self.engine().long_run.set(Some(LongRun { is_killed: true, ..script }));
        self.writer.status("OK");
    }
}
