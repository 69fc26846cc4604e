//! The port of a `Replica`: for `kvraft status`, `kvraft backup`, an `Admin` and a `Client`.

use super::machine::Machine;
use super::ops;
use super::remote_calls::RemoteCalls;
use crate::client::protocol::{TAKES_DEADLINES, USER};
use kvraft::rsm::ClientId;
use kvraft_engine::{Hosted, NoAnswer, SessionId};
use kvraft_host::resp::{Arguments, ErrorReply, Parsed, Parser, Writer, is_web_request};
use kvraft_host::{Hooks, NodeInfo, Protocol, inspector, is_equal};
use runtime::internal::Admission;
use std::mem;

/// The size of an operator's command, and of the answers after which other connections have their
/// turn.
const MAX_BYTES: usize = 64 << 10;

const NO_CLIENTS: &str = "the server's program doesn't use `Builder::serve_calls`";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Stranger,
    Client,
    Operator,
}

/// A connection to this port.
pub(crate) struct Port<M: Machine> {
    parser: Parser,
    writer: Writer,
    /// That of the operators.
    password: Option<String>,
    role: Role,
    admission: Admission,
    calls: RemoteCalls<M>,
    is_closing: bool,
}

impl<M: Machine> Port<M> {
    pub(crate) fn new(password: Option<String>, calls: RemoteCalls<M>) -> Self {
        Self {
            parser: Parser::default(),
            writer: Writer::default(),
            role: if password.is_some() { Role::Stranger } else { Role::Operator },
            password,
            admission: Admission::Client,
            calls,
            is_closing: false,
        }
    }

    fn handle(&mut self, command: Arguments<'_>, node: &dyn NodeInfo) {
        if self.admission != Admission::Client {
            if command[0].eq_ignore_ascii_case(b"calls") || self.role == Role::Client {
                self.admission = Admission::Surplus;
                self.is_closing = true;
                return self.writer.error(ErrorReply::TooManyClients.text());
            }
            if self.role == Role::Operator {
                self.admission = Admission::Operator;
            }
        }
        let writer = &mut self.writer;
        match (&command[0].to_ascii_lowercase()[..], self.role) {
            (b"auth", _) => self.log_in(command),
            (_, Role::Stranger) => writer.error(ErrorReply::NoLogin.text()),
            (b"ping", _) => writer.status("PONG"),
            (b"calls", _) if !self.calls.access.has_clients() => {
                writer.error(&ErrorReply::Denied.with(&[NO_CLIENTS]));
            }
            (b"calls", _) => {
                self.role = Role::Client;
                writer.status(TAKES_DEADLINES);
            }
            (b"call" | b"query", Role::Client) => self.calls.begin(command, writer),
            (b"cancel", Role::Client) => self.calls.cancel(command, writer),
            (b"info", Role::Client) => writer.text(&node.info(Some("raft"))),
            // Clients choose their own ids, and need only the count.
            (b"session", Role::Client) => match node.writes() {
                Some(since) => {
                    writer.text(&SessionId { client: ClientId::new(0), since }.to_string());
                }
                None => writer.null(),
            },
            (_, Role::Client) => {
                let why = "a client may only send calls and queries";
                writer.error(&ErrorReply::Denied.with(&[why]));
            }
            (b"info", _) => writer.text(&inspector::info(command, node)),
            (b"members", _) => inspector::members(command, node, writer),
            (b"bgsave", _) => inspector::save(command, node, writer),
            (b"backupdone", _) => inspector::backup_done(node, writer),
            (b"snapshotpart", _) if command.len() == 3 => {
                inspector::snapshot_part(command, node, writer);
            }
            _ => writer.error(ErrorReply::NoKeys.text()),
        }
    }

    fn log_in(&mut self, command: Arguments<'_>) {
        if command.len() != 3 || command[1] != *USER.as_bytes() {
            if inspector::auth(command, self.password.as_deref(), &mut self.writer) {
                self.role = Role::Operator;
            }
            return;
        }
        let error = match &self.calls.access.password {
            Some(password) if is_equal(password.as_bytes(), &command[2]) => {
                self.role = Role::Client;
                return self.writer.status("OK");
            }
            Some(_) => ErrorReply::WrongPassword.text(),
            None if self.calls.access.has_clients() => "ERR this server has no `client_password`",
            None => &ErrorReply::Denied.with(&[NO_CLIENTS]),
        };
        self.writer.error(error);
        self.is_closing = true;
    }
}

impl<S: Hosted, M: Machine> Protocol<S> for Port<M> {
    const CHECKS_PASSWORD: bool = true;
    const HOOKS: Hooks<S, Self> = Hooks {
        takes_surplus: true,
        set_admission: |it, admission| it.admission = admission,
        admission: |it| it.admission,
        set_number: |it, number| it.calls.set_number(number),
        on_unsent: |it, bytes, _| {
            it.calls.unsent = bytes;
            true
        },
        ..Hooks::NONE
    };

    fn is_stranger(&self) -> bool {
        self.role == Role::Stranger
    }

    fn receive(&mut self, bytes: &[u8]) {
        self.parser.receive(bytes);
    }

    fn wants_input(&self) -> bool {
        !self.is_closing && self.writer.output.len() < MAX_BYTES && self.calls.has_room()
    }

    fn next_command(&mut self, node: &dyn NodeInfo) -> Option<S::Op> {
        if !self.calls.has_room() {
            self.calls.write_results(&mut self.writer);
        }
        // The arguments of a command borrow the parser's bytes.
        let mut parser = mem::take(&mut self.parser);
        while Protocol::<S>::wants_input(self) {
            let limit = MAX_BYTES + if self.role == Role::Client { ops::MAX_BYTES } else { 0 };
            match parser.peek(self.role != Role::Stranger, limit) {
                Ok(Parsed::Incomplete) => break,
                Ok(Parsed::Command(command)) if !is_web_request(&command[0]) => {
                    self.handle(command, node);
                    parser.consume();
                }
                _ => {
                    self.writer.error("ERR this port is for 'kvraft status' and 'kvraft backup'");
                    self.is_closing = true;
                }
            }
        }
        self.parser = parser;
        self.calls.write_results(&mut self.writer);
        None
    }

    fn finish(&mut self, _: Result<S::Reply, NoAnswer>) -> usize {
        unreachable!("no operation is ever under way")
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
