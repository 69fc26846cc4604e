//! Login, and the choice of the protocol.

use super::Connection;
use replicated::host::REDIS_VERSION;
use replicated::host::inspector::{auth, check_login};
use replicated::resp::{Arguments, parse_integer};

const NO_LOGIN_IN_HELLO: &str = "NOAUTH HELLO must be called with the client already \
    authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to \
    authenticate the client and select the RESP protocol version at the same time";

impl Connection {
    pub(crate) fn auth(&mut self, arguments: Arguments<'_>) {
        self.is_authenticated |= auth(arguments, self.shared.password.as_deref(), &mut self.writer);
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
        if let Some(login) = login {
            if !check_login(login, self.shared.password.as_deref(), &mut self.writer) {
                return;
            }
            self.is_authenticated = true;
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
        self.take_mail();
        self.greet();
    }

    /// Writes the answer to `HELLO`.
    fn greet(&mut self) {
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
