//! The client of [`store`](crate::store). The clerk of the lab's own server is in `client.rs`.

use crate::kv::{Op, Reply};
use crate::rsm::{self, ClientId, ClientMessage, Outcome, Seq};
use crate::store::{Command, Failure, Response};
use labrpc::{Context, Instant, NodeId};
use std::time::Duration;

/// How long the clerk waits before it repeats an operation that a full server has refused.
const FULL_PAUSE: Duration = Duration::from_millis(100);

/// A client of the key/value store: an [`rsm::Clerk`] with one method per operation of the labs.
///
/// It runs one operation at a time and never gives up. While the leader's disk is full, the clerk
/// repeats a write every 100 ms.
///
/// A method only starts its operation. A driver passes replies and wakeups to the clerk until it
/// has a [`reply`](Clerk::reply). In a test, `KvLab` does that: see the [first example](crate).
/// The example below plays both the driver and the server.
///
/// ```
/// use kvraft::Clerk;
/// use kvraft::kv::Reply;
/// use kvraft::rsm::{self, Answer, ClientId, ClientMessage};
/// use kvraft::store::Response;
/// use labrpc::{ManualDriver, NodeId};
///
/// let mut driver = ManualDriver::<ClientMessage<_, _>>::new(NodeId::new(5));
/// let (client, server) = (ClientId::new(1), NodeId::new(0));
/// let mut clerk = Clerk::new(client, vec![server]);
/// let seq = clerk.get(&mut driver.cx(), "x");
/// assert_eq!((clerk.is_busy(), clerk.reply()), (true, None));
/// let answer = Answer::Done(Response::Value(Some("1".into())));
/// clerk.on_reply(&mut driver.cx(), server, rsm::Reply { client, seq, answer });
/// assert_eq!(clerk.reply(), Some(&Ok(Reply::Value(Some("1".into())))));
/// ```
#[derive(Clone, Debug)]
pub struct Clerk {
    clerk: rsm::Clerk<Command, Response>,
    answer: Option<Result<Reply, Failure>>,
}

impl Clerk {
    /// Creates a clerk. It tries the servers in the given order until it knows the leader.
    ///
    /// # Panics
    /// If there are no servers.
    pub fn new(client: ClientId, servers: Vec<NodeId>) -> Self {
        Self { clerk: rsm::Clerk::new(client, servers), answer: None }
    }

    /// Starts to read the value of a key.
    ///
    /// # Panics
    /// Like [`start`](Clerk::start).
    pub fn get<M>(&mut self, cx: &mut Context<'_, M>, key: impl Into<String>) -> Seq
    where
        M: From<ClientMessage<Command, Response>>,
    {
        self.start(cx, Op::Get { key: key.into() })
    }

    /// Starts to set the value of a key.
    ///
    /// # Panics
    /// Like [`start`](Clerk::start).
    pub fn put<M>(
        &mut self,
        cx: &mut Context<'_, M>,
        key: impl Into<String>,
        value: impl Into<String>,
    ) -> Seq
    where
        M: From<ClientMessage<Command, Response>>,
    {
        self.start(cx, Op::Put { key: key.into(), value: value.into() })
    }

    /// Starts to append to the value of a key.
    ///
    /// # Panics
    /// Like [`start`](Clerk::start).
    pub fn append<M>(
        &mut self,
        cx: &mut Context<'_, M>,
        key: impl Into<String>,
        value: impl Into<String>,
    ) -> Seq
    where
        M: From<ClientMessage<Command, Response>>,
    {
        self.start(cx, Op::Append { key: key.into(), value: value.into() })
    }

    /// Starts an operation and returns its sequence number.
    ///
    /// # Panics
    /// If the previous operation has not been answered.
    #[allow(clippy::needless_pass_by_value, reason = "like the clerks of other services")]
    pub fn start<M>(&mut self, cx: &mut Context<'_, M>, op: Op) -> Seq
    where
        M: From<ClientMessage<Command, Response>>,
    {
        self.answer = None;
        self.clerk.start(cx, (&op).into())
    }

    /// Returns whether an operation is in progress.
    pub fn is_busy(&self) -> bool {
        self.clerk.is_busy()
    }

    /// Returns the store's answer to the latest operation, or `None` if it has not arrived yet. The
    /// answer is a [`Failure`] only if a key, a value or the whole store is
    /// [too large](crate::store#limits).
    pub fn answer(&self) -> Option<&Result<Reply, Failure>> {
        self.answer.as_ref()
    }

    /// Returns the [`answer`](Clerk::answer), under the name that all other clerks use. Added in
    /// version 0.6.0.
    pub fn reply(&self) -> Option<&Result<Reply, Failure>> {
        self.answer()
    }

    /// Handles a reply from a server.
    pub fn on_reply<M>(
        &mut self,
        cx: &mut Context<'_, M>,
        from: NodeId,
        reply: rsm::Reply<Response>,
    ) where
        M: From<ClientMessage<Command, Response>>,
    {
        self.clerk.on_reply(cx, from, reply);
        match self.clerk.take_reply() {
            Some(Outcome::Done(response)) => self.answer = Some(response.try_into()),
            Some(Outcome::Refused(_)) => self.clerk.retry(cx, FULL_PAUSE),
            None => {}
        }
    }

    /// Handles the wakeup that [`next_wakeup`](Clerk::next_wakeup) asked for.
    pub fn on_wakeup<M>(&mut self, cx: &mut Context<'_, M>)
    where
        M: From<ClientMessage<Command, Response>>,
    {
        self.clerk.on_wakeup(cx);
    }

    /// Tries another server if the clerk waits for `node`, because the connection to it broke.
    pub fn on_lost<M>(&mut self, cx: &mut Context<'_, M>, node: NodeId)
    where
        M: From<ClientMessage<Command, Response>>,
    {
        self.clerk.on_lost(cx, node);
    }

    /// Returns when to wake the clerk next, or `None` if no operation is in progress.
    pub fn next_wakeup(&self) -> Option<Instant> {
        self.clerk.next_wakeup()
    }
}
