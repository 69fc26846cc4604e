//! The port of a `Replica` for `kvraft status` and `kvraft backup`.

use crate::host::inspector::{self, NO_KEYS, NO_LOGIN};
use crate::host::protocol::{NodeInfo, Protocol};
use crate::resp::{Parsed, Parser, Writer, is_web_request};
use kvraft::rsm::{NoAnswer, Service};

/// The size of a command, and of the answers after which other connections have their turn.
const MAX_BYTES: usize = 64 << 10;

/// A connection to this port.
pub struct OperatorPort {
    parser: Parser,
    writer: Writer,
    password: Option<String>,
    is_stranger: bool,
    is_closing: bool,
}

impl OperatorPort {
    pub fn new(password: Option<String>) -> Self {
        Self {
            parser: Parser::default(),
            writer: Writer::default(),
            is_stranger: password.is_some(),
            password,
            is_closing: false,
        }
    }
}

impl<S: Service> Protocol<S> for OperatorPort {
    const CHECKS_PASSWORD: bool = true;

    fn is_stranger(&self) -> bool {
        self.is_stranger
    }

    fn receive(&mut self, bytes: &[u8]) {
        self.parser.receive(bytes);
    }

    fn wants_input(&self) -> bool {
        !self.is_closing && self.writer.output.len() < MAX_BYTES
    }

    fn next_command(&mut self, node: &dyn NodeInfo) -> Option<S::Op> {
        while Protocol::<S>::wants_input(self) {
            let writer = &mut self.writer;
            let command = match self.parser.peek(!self.is_stranger, MAX_BYTES) {
                Ok(Parsed::Incomplete) => break,
                Ok(Parsed::Command(command)) if !is_web_request(&command[0]) => command,
                _ => {
                    writer.error("ERR this port is for 'kvraft status' and 'kvraft backup'");
                    self.is_closing = true;
                    break;
                }
            };
            match &command[0].to_ascii_lowercase()[..] {
                b"auth" => {
                    if inspector::auth(command, self.password.as_deref(), writer) {
                        self.is_stranger = false;
                    }
                }
                _ if self.is_stranger => writer.error(NO_LOGIN),
                b"ping" => writer.status("PONG"),
                b"info" => inspector::info(command, node, writer),
                b"members" => inspector::members(command, node, writer),
                b"bgsave" => inspector::save(command, node, writer),
                b"backupdone" => inspector::backup_done(node, writer),
                b"snapshotpart" if command.len() == 3 => {
                    inspector::snapshot_part(command, node, writer);
                }
                _ => writer.error(NO_KEYS),
            }
            self.parser.consume();
        }
        None
    }

    fn finish(&mut self, _: Result<S::Reply, NoAnswer>) -> usize {
        unreachable!("no operation is ever under way")
    }

    fn tell(&mut self, why: &str) {
        Protocol::<S>::output(self).extend(format!("-ERR {why}\r\n").bytes());
    }

    fn output(&mut self) -> &mut Vec<u8> {
        &mut self.writer.output
    }

    fn is_closing(&self) -> bool {
        self.is_closing
    }
}
