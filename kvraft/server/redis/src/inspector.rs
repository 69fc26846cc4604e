//! Commands about a server whose service has no Redis commands.

use crate::connection::Connection;
use crate::shared::Shared;
use kvraft_engine::{Hosted, NoAnswer};
use kvraft_host::resp::{ErrorReply, Parser};
use kvraft_host::{NodeInfo, Protocol};
use std::net::SocketAddr;
use std::rc::Rc;

/// A client that asks about a server, such as `kvraft status`, `kvraft backup` or an exporter for
/// Redis. Commands for keys are refused.
pub struct Inspector(Connection);

impl Inspector {
    /// Creates the state for a client that has just connected.
    pub fn new(shared: &Rc<Shared>) -> Self {
        Self(Connection::new(shared))
    }

    fn refuse_commands(&mut self, node: &dyn NodeInfo) {
        while self.0.next_command(node).is_some() {
            self.0.refuse_all(ErrorReply::NoKeys.text());
        }
    }
}

/// Creates the state that the [`Inspector`]s of a server share.
pub fn shared_by_inspectors(password: Option<String>) -> Rc<Shared> {
    let shared = Shared::new(password, 0);
    shared.limit_input(0); // Their commands are short.
    shared
}

/// Answers the complete commands in `input` as an [`Inspector`] does, for a client that has no
/// state. Returns whether to close the connection.
pub fn answer_inspector(input: &mut Parser, output: &mut Vec<u8>, node: &dyn NodeInfo) -> bool {
    let mut inspector = Inspector::new(&shared_by_inspectors(None));
    inspector.0.swap_buffers(input, output);
    inspector.refuse_commands(node);
    inspector.0.swap_buffers(input, output);
    inspector.0.is_closing
}

impl<S: Hosted> Protocol<S> for Inspector {
    const CHECKS_PASSWORD: bool = true;

    fn is_stranger(&self) -> bool {
        self.0.is_stranger()
    }

    fn set_address(&mut self, address: SocketAddr) {
        self.0.set_address(address);
    }

    fn receive(&mut self, bytes: &[u8]) {
        self.0.receive(bytes);
    }

    fn wants_input(&self) -> bool {
        self.0.wants_input()
    }

    fn next_command(&mut self, node: &dyn NodeInfo) -> Option<S::Op> {
        self.refuse_commands(node);
        None
    }

    fn finish(&mut self, _: Result<S::Reply, NoAnswer>) -> usize {
        unreachable!("no operation is ever under way")
    }

    fn tell(&mut self, why: &str) {
        self.0.tell(why);
    }

    fn output(&mut self) -> &mut Vec<u8> {
        self.0.output()
    }

    fn is_closing(&self) -> bool {
        self.0.is_closing()
    }
}
