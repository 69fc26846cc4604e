//! The operations that a server itself sends to the leader, for its waiters and subscribers.
//!
//! Each has a session of the gateway to itself, and doesn't use that of its client. Otherwise:
//!
//! 1. A client leaves while its pop is under way, and the gateway drops the call with the session.
//! 2. The pop is committed. Its result reaches no one, so the element is lost.

use super::visits::Answer;
use crate::mailbox::{OnceId, WaiterId};
use crate::meaning::is_unanswered;
use crate::shared::Shared;
use kvraft::rsm::{ClientId, Outcome, Seq};
use kvraft_engine::{Envelope, Finished, NoAnswer, OnceOp, SessionId};
use kvraft_host::Server;
use kvraft_host::dispatch::Cx;
use kvraft_store::calls::{Call, Mode};
use kvraft_store::{Command, Response, Store};
use labgob::Bytes;
use labrpc::Instant;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long the gateway waits for a majority before it gives up.
const GATEWAY_TIMEOUT: Duration = Duration::from_secs(3);

/// How often an operation is repeated, at most. Each time can take [`GATEWAY_TIMEOUT`].
const MAX_REPEATS: u32 = 100;

pub(crate) type OperationResult = Result<Outcome<Response>, NoAnswer>;

/// What stands between a server's clients and its gateway, and knows where the databases are.
pub trait Router {
    /// Returns the next result of any session of the gateway.
    fn next_finished(&mut self) -> Option<Finished<Response>>;

    /// Sends a server one command of a user, on a new connection.
    fn ask_as_user(&mut self, now: Instant, id: u64, address: String, request: Vec<u8>);

    /// Returns the id and the address of such a request, with the line of its reply or why there
    /// is none. Each request has a result within seconds.
    fn next_user_reply(&mut self) -> Option<(u64, String, Result<String, String>)>;

    /// Takes a command to the group of its database. The store must have groups.
    fn start(
        &mut self,
        server: &Server<Store>,
        now: Instant,
        session: usize,
        command: Command,
        once: Option<(SessionId, Seq)>,
    );

    /// Sends such a command again, after it has got no answer. It takes effect at most once.
    fn repeat(&mut self, now: Instant, session: usize);

    /// Frees a session of the gateway.
    fn close(&mut self, server: &mut Server<Store>, session: usize);

    /// Keeps the operation of a session from being started, wherever it waits.
    fn withdraw(&mut self, server: &mut Server<Store>, session: usize);

    /// Returns whether long work delays a database, or with `None` any group.
    fn is_delayed(&self, now: Instant, database: Option<u8>) -> bool;

    /// Returns a number that grows when a database is served again after the loss of its group.
    /// It may be 0 while the database has no known group.
    fn era_of(&self, server: &Server<Store>, database: u8) -> u64;

    /// Visits the other servers of all groups, under a random id. Returns how many they are.
    fn visit_all(&mut self, cx: &Cx<'_, Store>, id: u64, question: Envelope) -> usize;

    /// Returns the next answer to such a visit, with its id.
    fn next_answer(&mut self) -> Option<(u64, Envelope)>;

    /// Returns the next visit of a server: its id, its database, and its question.
    fn next_visit(&mut self) -> Option<(u64, u8, Envelope)>;

    /// Answers a visit. Without an answer, the visitor asks again where the database is by now.
    fn end_visit(
        &mut self,
        server: &Server<Store>,
        now: Instant,
        id: u64,
        answer: Option<Envelope>,
    );
}

/// Returns a command that the leader runs.
pub(crate) fn call(words: Vec<Bytes>, mode: Mode) -> Command {
    Command::Call(Call { words, mode, is_resp3: false, has_script: false })
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OperationKind {
    /// Runs the command of this waiter once, without blocking.
    Try(WaiterId),
    /// Returns to the store what a try has popped for a client that has left.
    PutBack,
    /// Asks another group when the command of this waiter is worth a try.
    Visit(WaiterId),
    /// Asks how far the leader has applied its log, or how many messages a feed's database has.
    CatchUp { feed: Option<u8>, id: u64 },
    /// Asks another group for the messages after this number.
    Fetch { database: u8, after: u64 },
    /// Its result isn't needed. Most publish a question or an answer for a query.
    Notice,
}

/// What follows the result of an operation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Next {
    /// The server sends it again.
    Repeat,
    End,
}

/// What an operation does.
struct Request {
    kind: OperationKind,
    /// `None` if it is for the leader of this server, whatever databases that has.
    database: Option<u8>,
    command: Command,
    once: Option<OnceId>,
}

impl Request {
    /// Returns whether the router can take the request to a group. A call in a split database goes
    /// to this server's leader instead. Its refusal shows that nothing was done.
    fn can_be_routed(&self, store: &Store) -> bool {
        store.membership().is_some() && self.database.is_some_and(|it| store.is_whole(it))
    }
}

/// An operation that has been started.
pub(crate) struct Operation {
    request: Request,
    /// Its session and its number, unless the router numbers it.
    ///
    /// The router can't take the numbers of the hub, as if they were those of a client's `ONCE`:
    ///
    /// 1. A client leaves during its pop, and the put-back starts while the database moves.
    /// 2. The new group refuses it as older than the arrival of the slot. The job is lost.
    number: Option<OnceId>,
    /// When it was first sent.
    began: Instant,
    repeats: u32,
}

impl Operation {
    pub(crate) fn kind(&self) -> OperationKind {
        self.request.kind
    }

    /// Returns its session and its number, if they are the hub's own.
    pub(crate) fn own_number(&self) -> Option<OnceId> {
        if self.request.once.is_none() { self.number } else { None }
    }

    pub(crate) fn age(&self, now: Instant) -> Duration {
        now.since(self.began)
    }

    /// Returns whether it had no route, and was refused because the store has got groups and its
    /// database has moved.
    pub(crate) fn needs_route(&self, result: &OperationResult, store: &Store) -> bool {
        let is_refused = matches!(result, Ok(Outcome::Refused(it)) if is_unanswered(it));
        is_refused && self.number.is_some() && self.request.can_be_routed(store)
    }

    fn send(&self, server: &mut Server<Store>, cx: &mut Cx<'_, Store>, gateway_session: usize) {
        let (session, seq) = self.number.expect("the router doesn't have it");
        let op = self.request.command.clone();
        server.start_once(cx, gateway_session, OnceOp { session, seq, op });
    }

    /// Returns whether a repetition may bring the answer that `result` lacks.
    pub(crate) fn may_repeat(&self, result: &OperationResult) -> bool {
        // A large element goes back only when the disks have room, and it exists nowhere else.
        let has_no_limit = matches!(self.kind(), OperationKind::PutBack);
        matches!(result, Err(NoAnswer::NoMajority)) && (has_no_limit || self.repeats < MAX_REPEATS)
    }

    /// Returns whether it is too early for a timeout of the gateway. If the operation ends without
    /// an answer nevertheless, the leader has refused it after the gateway had sent it twice.
    pub(crate) fn has_ended_early(&self, now: Instant) -> bool {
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
pub(crate) struct Operations {
    new: Vec<Request>,
    /// By the session of the gateway.
    under_way: BTreeMap<usize, Operation>,
    /// By the session of the gateway. It stays for the next operation that gets the session.
    numberings: BTreeMap<usize, Numbering>,
    /// The answers to visits, with their ids.
    answers: Vec<(u64, Option<Answer>)>,
    /// The guests that would begin a try.
    pub trying_guests: Vec<WaiterId>,
}

impl Operations {
    /// Queues an operation in a database, or with `None` for this server's own leader. With `once`,
    /// it runs under the session and the number of its client.
    pub(crate) fn add(
        &mut self,
        kind: OperationKind,
        database: Option<u8>,
        command: Command,
        once: Option<OnceId>,
    ) {
        let command = command.in_database(database.unwrap_or(0));
        self.new.push(Request { kind, database, command, once });
    }

    /// Queues an operation that has surely not been done.
    pub(crate) fn add_again(&mut self, operation: Operation) {
        self.new.push(operation.request);
    }

    /// Queues the answer to a visit.
    pub(crate) fn answer(&mut self, visit: u64, answer: Option<Answer>) {
        self.answers.push((visit, answer));
    }

    /// Returns how many operations of a kind are queued or under way.
    pub(crate) fn count(&self, kind: OperationKind) -> usize {
        let new = self.new.iter().filter(|it| it.kind == kind).count();
        new + self.under_way.values().filter(|it| it.kind() == kind).count()
    }

    /// Gives the queued operations and answers to the gateway or the router.
    pub(crate) fn start_new(
        &mut self,
        server: &mut Server<Store>,
        cx: &mut Cx<'_, Store>,
        router: &mut dyn Router,
        shared: &Shared,
    ) {
        for (visit, answer) in self.answers.drain(..) {
            let answer = answer.map(|it| Envelope::new(Envelope::VISIT, &it));
            router.end_visit(server, cx.now, visit, answer);
        }
        for request in self.new.drain(..) {
            let gateway_session = server.open();
            let mut operation = Operation { request, number: None, began: cx.now, repeats: 0 };
            let Request { command, once, .. } = &operation.request;
            let store = server.server().service();
            if operation.request.can_be_routed(store.service()) {
                router.start(server, cx.now, gateway_session, command.clone(), *once);
            } else {
                let new = || Numbering { client: shared.new_client(), last: Seq::default() };
                let numbering = self.numberings.entry(gateway_session).or_insert_with(new);
                numbering.last = numbering.last.next();
                let own_session = SessionId { client: numbering.client, since: store.writes() };
                operation.number = Some(once.unwrap_or((own_session, numbering.last)));
                operation.send(server, cx, gateway_session);
            }
            self.under_way.insert(gateway_session, operation);
        }
    }

    /// Keeps the tries of these waiters from being started.
    pub(crate) fn withdraw_tries(
        &self,
        server: &mut Server<Store>,
        router: &mut dyn Router,
        waiters: &BTreeSet<WaiterId>,
    ) {
        for (session, operation) in &self.under_way {
            if matches!(operation.kind(), OperationKind::Try(id) if waiters.contains(&id)) {
                router.withdraw(server, *session);
            }
        }
    }

    /// Removes the operation of a session of the gateway. Returns `None` for a client's session.
    pub(crate) fn take(&mut self, gateway_session: usize) -> Option<Operation> {
        self.under_way.remove(&gateway_session)
    }

    /// Sends an operation again. It still takes effect at most once.
    pub(crate) fn repeat(
        &mut self,
        server: &mut Server<Store>,
        cx: &mut Cx<'_, Store>,
        router: &mut dyn Router,
        gateway_session: usize,
        mut operation: Operation,
    ) {
        if operation.number.is_some() {
            operation.send(server, cx, gateway_session);
        } else {
            router.repeat(cx.now, gateway_session);
        }
        operation.repeats += 1;
        self.under_way.insert(gateway_session, operation);
    }
}
