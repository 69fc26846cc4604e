//! The operations that a server starts for its waiters and subscribers, and the clients that it wakes.
//!
//! The operations have sessions of their own, so that their results arrive also if the client has left.

use crate::mailbox::Once;
use crate::mailbox::{Address, Mailbox};
use crate::shared::Shared;
use kvraft::rsm::{ClientId, OnceOp, Seq, SessionId};
use kvraft::store::calls::{Call, Mode};
use kvraft::store::{Command, Store};
use labgob::Bytes;
use labrpc::Instant;
use replicated::host::Server;
use replicated::host::dispatch::Cx;
use replicated::resp::Writer;
use std::collections::BTreeMap;

pub fn call(words: Vec<Bytes>, mode: Mode) -> Command {
    Command::Call(Call { words, mode, is_resp3: false, has_script: false })
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// A waiter runs its command.
    Try(u64),
    PutBack,
    /// It asks how far the leader has applied its log.
    CatchUp(u64),
    /// Its result isn't needed.
    Tell,
}

pub struct Errand {
    pub purpose: Purpose,
    pub repeats: u32,
    pub began: Instant,
    op: OnceOp<Command>,
}

#[derive(Default)]
pub struct Errands {
    new: Vec<(Purpose, Command, Once)>,
    /// By the sessions of the gateway.
    pub under_way: BTreeMap<usize, Errand>,
    /// The name and the latest number under which each of these sessions writes. So an errand can be repeated.
    numbers: BTreeMap<usize, (ClientId, Seq)>,
    /// The numbers of the connections with new mail.
    pub woken: Vec<usize>,
}

impl Errands {
    pub fn add(&mut self, purpose: Purpose, command: Command, once: Once) {
        self.new.push((purpose, command, once));
    }

    pub fn count(&self, purpose: Purpose) -> usize {
        let all =
            self.new.iter().map(|it| it.0).chain(self.under_way.values().map(|it| it.purpose));
        all.filter(|it| *it == purpose).count()
    }

    pub fn start_new(
        &mut self,
        server: &mut Server<Store>,
        cx: &mut Cx<'_, Store>,
        shared: &Shared,
    ) {
        for (purpose, op, once) in self.new.drain(..) {
            let (slot, since) = (server.open(), server.server().service().writes());
            let (client, seq) =
                self.numbers.entry(slot).or_insert_with(|| (shared.new_client(), Seq::default()));
            *seq = seq.next();
            let (session, seq) = once.unwrap_or((SessionId { client: *client, since }, *seq));
            let op = OnceOp { session, seq, op };
            server.start_once(cx, slot, op.clone());
            self.under_way.insert(slot, Errand { purpose, repeats: 0, began: cx.now, op });
        }
    }

    /// Sends an operation again. It still takes effect at most once.
    pub fn repeat(
        &mut self,
        server: &mut Server<Store>,
        cx: &mut Cx<'_, Store>,
        slot: usize,
        errand: Errand,
    ) {
        server.start_once(cx, slot, errand.op.clone());
        self.under_way.insert(slot, Errand { repeats: errand.repeats + 1, ..errand });
    }

    /// Changes the mailbox of a client that is still there.
    pub fn mail(&mut self, client: &Address, write: impl FnOnce(&mut Mailbox)) {
        let mut mailbox = client.borrow_mut();
        if !mailbox.is_closed {
            self.woken.extend(mailbox.writer.output.is_empty().then_some(mailbox.number));
            write(&mut mailbox);
        }
    }

    /// Answers the command that blocks a client.
    pub fn answer(&mut self, client: &Address, write: impl FnOnce(&mut Writer)) {
        self.mail(client, |mailbox| {
            (mailbox.pending, mailbox.blocked_by) = (0, None);
            write(&mut mailbox.writer);
        });
    }

    /// Closes a connection. There is no error, because libraries connect again only if it breaks.
    pub fn disconnect(&mut self, client: &Address) {
        self.mail(client, |mailbox| mailbox.is_closed = true);
    }
}
