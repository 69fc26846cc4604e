//! The operations that a server itself sends to the leader, for its waiters and subscribers.
//!
//! Each has a session of the gateway to itself, and doesn't use that of its client. Otherwise:
//!
//! 1. A client leaves while its pop is under way, and the gateway drops the call with the session.
//! 2. The pop is committed. Its result reaches no one, so the element is lost.

use crate::mailbox::{OnceId, WaiterId};
use crate::shared::Shared;
use kvraft::rsm::{ClientId, NoAnswer, OnceOp, Outcome, Seq, SessionId};
use kvraft::store::internal::calls::{Call, Mode};
use kvraft::store::{Command, Response, Store};
use labgob::Bytes;
use labrpc::Instant;
use replicated::host::Server;
use replicated::host::dispatch::Cx;
use std::collections::BTreeMap;
use std::time::Duration;

/// How long the gateway waits for a majority before it gives up.
const GATEWAY_TIMEOUT: Duration = Duration::from_secs(3);

/// How often an operation is repeated, at most. Each time can take [`GATEWAY_TIMEOUT`].
const MAX_REPEATS: u32 = 100;

pub type OperationResult = Result<Outcome<Response>, NoAnswer>;

/// Returns a command that the leader runs.
pub fn call(words: Vec<Bytes>, mode: Mode) -> Command {
    Command::Call(Call { words, mode, is_resp3: false, has_script: false })
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OperationKind {
    /// Runs the command of this waiter once, without blocking.
    Try(WaiterId),
    /// Returns to the store what a try has popped for a client that has left.
    PutBack,
    /// Asks how far the leader has applied its log, for the catch-up with this id.
    CatchUp(u64),
    /// Its result isn't needed. Most publish a question or an answer for a query.
    Notice,
}

/// What follows the result of an operation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Next {
    /// The server sends it again.
    Repeat,
    End,
}

/// An operation that the gateway doesn't know yet.
struct NewOperation {
    kind: OperationKind,
    command: Command,
    once: Option<OnceId>,
}

/// An operation that has been started.
pub struct Operation {
    kind: OperationKind,
    request: OnceOp<Command>,
    /// When it was first sent.
    began: Instant,
    repeats: u32,
}

impl Operation {
    pub fn kind(&self) -> OperationKind {
        self.kind
    }

    /// Returns whether a repetition may bring the answer that `result` lacks.
    pub fn may_repeat(&self, result: &OperationResult) -> bool {
        matches!(result, Err(NoAnswer::NoMajority)) && self.repeats < MAX_REPEATS
    }

    /// Returns whether it is too early for a timeout of the gateway. If the operation ends without
    /// an answer nevertheless, the leader has refused it after the gateway had sent it twice.
    pub fn has_ended_early(&self, now: Instant) -> bool {
        now < self.began + GATEWAY_TIMEOUT
    }
}

/// The name under which a session of the gateway writes, and its latest number. The hub numbers
/// its operations itself, so that it can repeat one under the same number.
struct Numbering {
    client: ClientId,
    last: Seq,
}

#[derive(Default)]
pub struct Operations {
    new: Vec<NewOperation>,
    /// By the session of the gateway.
    under_way: BTreeMap<usize, Operation>,
    /// By the session of the gateway. It stays for the next operation that gets the session.
    numberings: BTreeMap<usize, Numbering>,
}

impl Operations {
    /// Queues an operation. With `once`, it runs under the session and the number of its client.
    pub fn add(&mut self, kind: OperationKind, command: Command, once: Option<OnceId>) {
        self.new.push(NewOperation { kind, command, once });
    }

    /// Returns how many operations of a kind are queued or under way.
    pub fn count(&self, kind: OperationKind) -> usize {
        let new = self.new.iter().filter(|it| it.kind == kind).count();
        new + self.under_way.values().filter(|it| it.kind == kind).count()
    }

    /// Gives the queued operations to the gateway.
    pub fn start_new(
        &mut self,
        server: &mut Server<Store>,
        cx: &mut Cx<'_, Store>,
        shared: &Shared,
    ) {
        for NewOperation { kind, command, once } in self.new.drain(..) {
            let gateway_session = server.open();
            let numbering = self
                .numberings
                .entry(gateway_session)
                .or_insert_with(|| Numbering { client: shared.new_client(), last: Seq::default() });
            numbering.last = numbering.last.next();
            let since = server.server().service().writes();
            let own_session = SessionId { client: numbering.client, since };
            let (session, seq) = once.unwrap_or((own_session, numbering.last));

            let request = OnceOp { session, seq, op: command };
            server.start_once(cx, gateway_session, request.clone());
            self.under_way
                .insert(gateway_session, Operation { kind, request, began: cx.now, repeats: 0 });
        }
    }

    /// Removes the operation of a session of the gateway. Returns `None` for a client's session.
    pub fn take(&mut self, gateway_session: usize) -> Option<Operation> {
        self.under_way.remove(&gateway_session)
    }

    /// Sends an operation again. It still takes effect at most once.
    pub fn repeat(
        &mut self,
        server: &mut Server<Store>,
        cx: &mut Cx<'_, Store>,
        gateway_session: usize,
        mut operation: Operation,
    ) {
        server.start_once(cx, gateway_session, operation.request.clone());
        operation.repeats += 1;
        self.under_way.insert(gateway_session, operation);
    }
}
