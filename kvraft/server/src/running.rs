//! Servers that run in another program, which calls their service directly.

use crate::serve::Serve;
use crate::serve::advice::explain;
use kvraft::rsm::Outcome;
use kvraft_engine::Hosted;
use kvraft_host::dispatch::Direct;
use kvraft_host::{Answer, CallError, Protocol};
use kvraft_redis::{Inspector, shared_by_inspectors};
use kvraft_store::Store;

/// A server of a replicated service that runs in this program, on a thread of its own.
///
/// All threads can call the service through a shared reference, for example in an
/// [`Arc`](std::sync::Arc). Several servers can run in one program. They use its logger, and leave
/// signals to it. The server stops when this value is dropped.
///
/// The example `embedded` runs three servers in one program.
pub struct Running<S: Hosted>(kvraft_host::Running<S>);

impl<S> Running<S>
where
    S: Hosted + Send + 'static,
    S::Op: Send,
    S::Reply: Send,
{
    /// Starts a server. `service` is the initial state of a new cluster.
    ///
    /// Its port for clients answers `kvraft status` and `kvraft backup`.
    ///
    /// # Errors
    /// If the server can't start, for example because its folder or a port is in use, or because
    /// the service can't load what it saves.
    pub fn start(arguments: &Serve, service: S) -> Result<Self, String> {
        let password = arguments.access.password()?;
        let connect = || {
            let shared = shared_by_inspectors(password);
            (move || Inspector::new(&shared), Direct)
        };
        let running = kvraft_host::Running::start(
            arguments.prepare::<S, Inspector>()?,
            service,
            true,
            connect,
        );
        running.map(Self).map_err(|error| explain(&error))
    }

    /// Starts a server that also has clients of its own. `connect` creates the state for a client
    /// that has just connected.
    ///
    /// # Errors
    /// As [`start`](Running::start).
    pub fn start_with<C: Protocol<S>>(
        arguments: &Serve,
        service: S,
        connect: impl FnMut() -> C + Send + 'static,
    ) -> Result<Self, String> {
        let running =
            kvraft_host::Running::start(arguments.prepare::<S, C>()?, service, true, || {
                (connect, Direct)
            });
        running.map(Self).map_err(|error| explain(&error))
    }
}

impl Running<Store> {
    /// Starts a server of the key/value store. Redis clients can use it too.
    ///
    /// # Errors
    /// As [`start`](Running::start).
    pub fn start_store(arguments: &Serve) -> Result<Self, String> {
        let (prepared, protocol, store) = arguments.prepare_store(false)?;
        let running = kvraft_host::Running::start(prepared, store, false, protocol);
        running.map(Self).map_err(|error| explain(&error))
    }
}

impl<S: Hosted> Running<S> {
    /// Does an operation, and waits for its answer. A write has been stored by a majority of the
    /// servers then. If the service can't apply a write in time, because too many are before it,
    /// the call fails with [`CallError::Busy`].
    ///
    /// # Errors
    /// If there is no answer. The operation may have been done nevertheless: see [`CallError`].
    pub fn call(&self, op: S::Op) -> Result<S::Reply, CallError> {
        self.begin(op).wait()
    }

    /// Begins an operation, and returns at once. Operations that are under way together can be done
    /// in any order.
    pub fn begin(&self, op: S::Op) -> Answer<S::Reply> {
        self.0.begin(op)
    }

    /// Does what [`begin`](Running::begin) does, but its answer tells a refusal from a result.
    pub fn begin_outcome(&self, op: S::Op) -> Answer<Outcome<S::Reply>> {
        self.0.begin_outcome(op)
    }

    /// Returns whether the server runs. It ends by itself if its disk fails, if it can't read a
    /// snapshot, or if the service panics. The log says why.
    pub fn is_running(&self) -> bool {
        self.0.is_running()
    }

    /// Stops the server, after it has answered what has begun.
    ///
    /// # Errors
    /// If the server had ended by itself.
    pub fn stop(&self) -> Result<(), String> {
        self.0.stop().map_err(|error| explain(&error))
    }
}
