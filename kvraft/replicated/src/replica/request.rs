//! What a program asks of its server, and where the answers go.

use super::builder::MAX_TIMEOUT;
use super::error::Error;
use super::machine::Machine;
use super::ops::{Op, Reply};
use super::pending::{Pending, Promise, watcher};
use super::reads::{Read, ReadKind};
use super::request_id::RequestId;
use super::service::MachineService;
use kvraft::rsm::{ClientId, Seq};
use kvraft_engine::{Once, SessionId};
use kvraft_host::inbox::Permit;
use std::time::Duration;

pub(crate) type State<M> = Once<MachineService<M>>;

/// What a program asks of its server.
pub(crate) enum Request<M: Machine> {
    Operation {
        op: Op,
        once: Option<(SessionId, Seq)>,
        caller: Caller<M>,
        permit: Permit,
        timeout: Option<Duration>,
    },
    Read(Read<State<M>>),
    /// Raises the level of the state to that of the program. The read waits for that.
    Upgrade(Read<State<M>>),
}

impl<M: Machine> Request<M> {
    pub(crate) fn call(op: Op, id: Option<RequestId>, permit: Permit) -> (Self, Pending<M::Reply>) {
        let (promise, pending) = Pending::new();
        // Each id is a session of its own, with a single operation.
        let once = id.map(|RequestId(session)| (session, Seq::new(1)));
        (
            Self::Operation { op, once, caller: Caller::Program(promise), permit, timeout: None },
            pending,
        )
    }

    pub(crate) fn remote_call(
        op: Op,
        once: (SessionId, Seq),
        permit: Permit,
    ) -> (Self, Pending<Reply>) {
        let (promise, pending) = Pending::new();
        (
            Self::Operation {
                op,
                once: Some(once),
                caller: Caller::Remote(promise),
                permit,
                timeout: None,
            },
            pending,
        )
    }

    pub(crate) fn move_cursor(op: Op, permit: Permit) -> (Self, Pending<()>) {
        let (promise, pending) = Pending::new();
        (
            Self::Operation {
                op,
                once: None,
                caller: Caller::Feed(promise),
                permit,
                timeout: None,
            },
            pending,
        )
    }

    pub(crate) fn read<T: Send + 'static>(
        kind: ReadKind,
        look: impl FnMut(&State<M>) -> Option<Result<T, Error>> + Send + 'static,
        permit: Permit,
    ) -> (Self, Pending<T>) {
        let (watcher, pending) = watcher(look);
        (Self::Read(Read { kind, watcher, timeout: None, _permit: permit }), pending)
    }

    /// An id from an old state would be too old from the start, so this is a linearizable read.
    pub(crate) fn id(random: u64, permit: Permit) -> (Self, Pending<RequestId>) {
        let client = ClientId::new(random);
        let id = move |it: &State<M>| Some(Ok(RequestId(SessionId { client, since: it.writes() })));
        Self::read(ReadKind::Linearizable, id, permit)
    }

    pub(crate) fn upgrade(permit: Permit) -> (Self, Pending<()>) {
        let (watcher, pending) =
            watcher(|it: &State<M>| (it.service().now().level >= M::LEVEL).then_some(Ok(())));
        (
            Self::Upgrade(Read {
                kind: ReadKind::Condition,
                watcher,
                timeout: None,
                _permit: permit,
            }),
            pending,
        )
    }

    /// Replaces the server's timeout.
    pub(crate) fn set_timeout(&mut self, own: Option<Duration>) {
        let (Self::Operation { timeout, .. }
        | Self::Read(Read { timeout, .. })
        | Self::Upgrade(Read { timeout, .. })) = self;
        *timeout = own.map(|it| it.min(MAX_TIMEOUT));
    }

    /// Answers that the server has ended.
    pub(crate) fn refuse(self) {
        match self {
            Self::Operation { caller, .. } => caller.answer(Err(Error::Stopped)),
            // A read answers when it is dropped.
            Self::Read(_) | Self::Upgrade(_) => {}
        }
    }
}

/// Who has sent an operation.
pub(crate) enum Caller<M: Machine> {
    Program(Promise<M::Reply>),
    /// A `Client`, which decodes the reply itself.
    Remote(Promise<Reply>),
    /// A feed that moves its cursor.
    Feed(Promise<()>),
}

impl<M: Machine> Caller<M> {
    /// A cursor moves only from where its batch has found it, so a late move does no harm.
    pub(crate) fn is_dropped(&self) -> bool {
        match self {
            Self::Program(promise) => promise.is_closed(),
            Self::Remote(promise) => promise.is_closed(),
            Self::Feed(_) => false,
        }
    }

    pub(crate) fn answer(self, result: Result<Reply, Error>) {
        // The program may have dropped its side.
        match (self, result) {
            (Self::Program(promise), result) => {
                drop(promise.send(result.and_then(Reply::decode::<M>)));
            }
            (Self::Remote(promise), result) => drop(promise.send(result)),
            (Self::Feed(promise), Ok(Reply::Index(_))) => drop(promise.send(Ok(()))),
            (Self::Feed(promise), result) => {
                drop(promise.send(result.and_then(Reply::decode::<M>).map(drop)));
            }
        }
    }
}
