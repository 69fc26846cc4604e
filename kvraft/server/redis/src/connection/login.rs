//! Login, and the choice of the protocol.

use super::Connection;
use crate::failed_logins::Guess;
use crate::users::{Right, User};
use kvraft_host::REDIS_VERSION;
use kvraft_host::inspector::{Login, parse_auth};
use kvraft_host::resp::{Arguments, ErrorReply, parse_integer};
use std::sync::Arc;

const TOO_MANY_FAILURES: &str =
    "ERR too many logins from this address have failed: log in outside of a transaction";

impl Connection {
    pub(crate) fn set_user(&mut self, user: Option<Arc<User>>) {
        self.right = user.as_ref().map_or(Right::None, |user| user.right_in(self.database));
        self.client().user = user.as_ref().map_or_default(|user| user.name.clone());
        if let (Some(user), Some(mailbox)) = (&user, &self.mailbox) {
            mailbox.borrow_mut().databases = user.databases;
        }
        self.user = user;
    }

    pub(crate) fn explain_missing_database(&self) -> String {
        let name = self.client().user.clone();
        let why = format!("User {name} has no permissions for database {}", self.database);
        ErrorReply::Denied.with(&[&why])
    }

    pub(crate) fn auth(&mut self, arguments: Arguments<'_>) {
        match parse_auth(arguments, self.shared.users.get().anonymous().is_none()) {
            Ok(login) if self.log_in(login) => self.writer.status("OK"),
            Ok(_) => {}
            Err(error) => self.writer.error(error),
        }
    }

    /// Returns whether the client has logged in. If not, writes an error, or defers the command.
    fn log_in(&mut self, (name, password): Login<'_>) -> bool {
        if self.must_delay_login() {
            return false;
        }
        let users = self.shared.users.get();
        // With many users, a pipeline of logins takes long.
        let check = || users.log_in(name, password);
        if let Some(user) = self.engine.as_ref().map_or_else(check, |engine| engine.timed(check)) {
            self.set_user(Some(user));
            return true;
        }
        let address = self.client().address.map(|it| it.ip());
        let guess = Guess::of((name, password));
        let user = name.and_then(|name| users.named(name));
        let name = user.as_ref().map(|user| user.name.as_str());
        self.shared.failed_logins.borrow_mut().add(address, name, guess, self.shared.now());
        self.writer.error(ErrorReply::WrongPassword.text());
        // With more guesses in its pipeline, it would stay ahead of the other logins that wait.
        let failed_logins = self.shared.failed_logins.borrow();
        self.is_closing |= failed_logins.delayed_until(address, self.shared.now()).is_some();
        false
    }

    /// Defers or refuses the command, and returns true, if a login from this client's address has
    /// just failed, like many before it.
    fn must_delay_login(&mut self) -> bool {
        // Without a driver, nothing would wake the connection.
        let Some(now) = self.shared.step_time.get() else { return false };
        let (address, number) = {
            let client = self.client();
            (client.address.map(|it| it.ip()), client.number)
        };
        let until = self.shared.failed_logins.borrow().delayed_until(address, now);
        if self.multi.is_executing() && until.is_some() {
            self.writer.error(TOO_MANY_FAILURES);
            return true;
        }
        self.client().is_login_delayed = until.is_some();
        let Some(until) = until else { return false };
        self.shared.failed_logins.borrow_mut().wait(number, until);
        self.defer();
        true
    }

    pub(crate) fn hello(&mut self, arguments: Arguments<'_>) {
        let version = match arguments.get(1).map(parse_integer) {
            Some(None) => {
                let error = "ERR Protocol version is not an integer or out of range";
                return self.writer.error(error);
            }
            Some(Some(version @ (2 | 3))) => Some(version),
            Some(_) => return self.writer.error("NOPROTO unsupported protocol version"),
            None => None,
        };
        let (mut login, mut name) = (None, None);
        let mut index = 2;
        while let Some(option) = arguments.get(index) {
            let values = (arguments.get(index + 1), arguments.get(index + 2));
            match (option.to_ascii_lowercase().as_slice(), values) {
                (b"auth", (Some(user), Some(password))) => {
                    login = Some((Some(user), password));
                    index += 3;
                }
                (b"setname", (Some(value), _)) => {
                    if !self.check_name(value) {
                        return;
                    }
                    name = Some(value);
                    index += 2;
                }
                _ => {
                    let option = String::from_utf8_lossy(option);
                    let error = format!("ERR Syntax error in HELLO option '{option}'");
                    return self.writer.error(&error);
                }
            }
        }
        if login.is_some_and(|login| !self.log_in(login)) {
            return;
        }
        if self.right == Right::None {
            return self.writer.error(ErrorReply::NoLoginInHello.text());
        }
        if let Some(name) = name {
            self.set_name(name);
        }
        if let Some(version) = version {
            self.writer.is_resp3 = version == 3;
        }
        self.take_mail();
        self.greet();
    }

    /// Writes the answer to `HELLO`.
    fn greet(&mut self) {
        let id = self.client().id;
        let writer = &mut self.writer;
        writer.map(7);
        // Libraries choose their features by these values, so they are the name and version of
        // Redis.
        for (name, value) in [("server", "redis"), ("version", REDIS_VERSION)] {
            writer.bulk(name.as_bytes());
            writer.bulk(value.as_bytes());
        }
        writer.bulk(b"proto");
        writer.integer(if writer.is_resp3 { 3 } else { 2 });
        writer.bulk(b"id");
        writer.integer(id as i64);
        // Clients can send any command to any server, so no server calls itself a replica.
        let mode = if self.is_at_sentinel_port { "sentinel" } else { "standalone" };
        for (name, value) in [("mode", mode), ("role", "master")] {
            writer.bulk(name.as_bytes());
            writer.bulk(value.as_bytes());
        }
        writer.bulk(b"modules");
        writer.array(0);
    }
}
