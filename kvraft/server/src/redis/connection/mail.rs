//! How a connection uses its [`Mailbox`].

use super::Connection;
use super::table::{Entry, Once};
use crate::redis::mailbox::{Address, Mailbox, subscribing};
use replicated::resp::Arguments;
use std::mem;

impl Connection {
    /// Notes that the answer to a command will come by mail.
    pub(crate) fn await_mail(&mut self, command: Arguments<'_>) -> Address {
        let address = self.mailbox.get_or_insert_default();
        let Mailbox { number, writer, pending, .. } = &mut *address.borrow_mut();
        (*number, writer.is_resp3) = (self.number, self.writer.is_resp3);
        *pending += command.size();
        address.clone()
    }

    /// Returns the size of the commands whose answers will come by mail.
    pub(super) fn awaited_mail(&self) -> usize {
        self.mailbox.as_ref().map_or(0, |it| it.borrow().pending)
    }

    /// Lets the client wait, if its command blocks. Returns whether it does. A client that may have gone must take no job.
    pub(super) fn maybe_block(
        &mut self,
        entry: &Entry,
        arguments: Arguments<'_>,
        once: Once,
    ) -> bool {
        let is_blocked = entry.block.is_some_and(|block| block(self, arguments, once));
        if self.has_input_ended {
            self.stop_waiting();
        }
        is_blocked
    }

    pub(super) fn stop_waiting(&mut self) {
        if self.awaited_mail() > 0 {
            self.is_closing = true;
            self.close_mailbox();
        }
    }

    /// As in Redis, a client gets the answer to its `PUBLISH` before its own message.
    #[inline]
    pub(super) fn take_mail(&mut self) {
        if let Some(address) = self.mailbox.as_ref().filter(|_| !self.batch.is_waiting()) {
            let mut mailbox = address.borrow_mut();
            self.writer.output.extend(mem::take(&mut mailbox.writer.output));
            mailbox.writer.is_resp3 = self.writer.is_resp3;
            self.is_closing |= mailbox.is_closed;
        }
    }

    pub(super) fn close_mailbox(&mut self) {
        if let Some(address) = self.mailbox.take() {
            self.types.leave(&address);
        }
    }

    /// Handles a command of a subscriber in RESP2, which can't tell answers from messages. Returns false if it must run as usual.
    #[inline]
    pub(super) fn answer_subscriber(&mut self, name: &str, arguments: Arguments<'_>) -> bool {
        if self.mailbox.as_ref().is_none_or(|it| !it.borrow().is_subscribed())
            || self.writer.is_resp3
        {
            return false;
        }
        match name {
            "ping" if arguments.len() < 3 => self.writer.bulks(&[b"pong", arguments.get(1).unwrap_or_default()]),
            "ping" | "quit" | "reset" => return false,
            _ if subscribing(name.as_bytes()).is_some() => return false,
            _ => self.writer.error(&format!(
                "ERR Can't execute '{name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
            )),
        }
        true
    }
}
