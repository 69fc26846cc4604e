//! Login, and the choice of the protocol.

use super::Connection;
use crate::access::is_equal;
use crate::commands::SYNTAX_ERROR;
use crate::protocol::REDIS_VERSION;
use crate::resp::{Arguments, parse_integer};

const NO_LOGIN_IN_HELLO: &str = "NOAUTH HELLO must be called with the client already authenticated, \
    otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and \
    select the RESP protocol version at the same time";
const WRONG_PASSWORD: &str = "WRONGPASS invalid username-password pair or user is disabled.";

impl Connection {
    pub(super) fn auth(&mut self, arguments: Arguments<'_>) {
        let (user, password) = match arguments.len() {
            2 if self.shared.password.is_none() => {
                return self.writer.error(
                    "ERR AUTH <password> called without any password configured for the default \
                     user. Are you sure your configuration is correct?",
                );
            }
            2 => (b"default".as_slice(), &arguments[1]),
            3 => (&arguments[1], &arguments[2]),
            _ => return self.writer.error(SYNTAX_ERROR),
        };
        if self.log_in(user, password) {
            self.writer.status("OK");
        }
    }

    /// Checks the user and the password. If they are wrong, writes an error and returns `false`. A
    /// client that was logged in before stays logged in.
    fn log_in(&mut self, user: &[u8], password: &[u8]) -> bool {
        let expected = self.shared.password.as_deref();
        let is_valid = expected.is_none_or(|expected| is_equal(expected.as_bytes(), password));
        if is_valid && user == b"default" {
            self.is_authenticated = true;
            return true;
        }
        self.writer.error(WRONG_PASSWORD);
        false
    }

    pub(super) fn hello(&mut self, arguments: Arguments<'_>) {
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
                    login = Some((user, password));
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
        if login.is_some_and(|(user, password)| !self.log_in(user, password)) {
            return;
        }
        if !self.is_authenticated {
            return self.writer.error(NO_LOGIN_IN_HELLO);
        }
        if let Some(name) = name {
            self.set_name(name);
        }
        if let Some(version) = version {
            self.writer.is_resp3 = version == 3;
        }
        self.greet();
    }

    /// Writes the answer to `HELLO`.
    fn greet(&mut self) {
        let writer = &mut self.writer;
        writer.map(7);
        // Libraries choose their features by these values, so they are the name and version of Redis.
        for (name, value) in [("server", "redis"), ("version", REDIS_VERSION)] {
            writer.bulk(name.as_bytes());
            writer.bulk(value.as_bytes());
        }
        writer.bulk(b"proto");
        writer.integer(if writer.is_resp3 { 3 } else { 2 });
        writer.bulk(b"id");
        writer.count(self.id);
        // Clients can send any command to any server, so no server calls itself a replica.
        for (name, value) in [("mode", "standalone"), ("role", "master")] {
            writer.bulk(name.as_bytes());
            writer.bulk(value.as_bytes());
        }
        writer.bulk(b"modules");
        writer.array(0);
    }
}
