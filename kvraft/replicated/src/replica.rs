//! A server of a [`Machine`] that runs in a program.

pub(crate) mod access;
pub(crate) mod admin;
mod advice;
mod backlogs;
pub(crate) mod builder;
mod commits;
mod comparison;
pub(crate) mod cursors;
pub(crate) mod difference;
mod digests;
mod duties;
pub(crate) mod error;
pub(crate) mod feed;
pub(crate) mod machine;
mod metrics;
mod new_cluster;
pub(crate) mod ops;
pub(crate) mod pending;
pub(crate) mod port;
pub(crate) mod reads;
pub(crate) mod remote_calls;
pub(crate) mod request;
pub(crate) mod request_id;
pub(crate) mod requests;
pub(crate) mod service;
mod snapshots;
pub(crate) mod status;
mod tally;
pub(crate) mod view;

use access::Access;
use backlogs::Backlogs;
use error::{Error, ServerError};
use kvraft_host::calls::Callable;
use kvraft_host::dispatch::Cx;
use kvraft_host::inbox::{Inbox, Permit};
use kvraft_host::thread::{IS_SERVER, ServerThread, lock};
use kvraft_host::{HostError, Prepared, Program, Published, QueueFigures, Server};
use labrpc::Instant;
use machine::{At, Machine};
use metrics::WithMetrics;
use ops::Op;
use pending::{Pending, watcher};
use port::Port;
use reads::ReadKind;
use remote_calls::{Intake, RemoteCalls, Woken};
use request::{Request, State};
use request_id::RequestId;
use requests::{Requests, Settings};
use service::MachineService;
use status::{SharedStatus, Status};
use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// A server that runs in this program. Every server takes calls and reads, whether it leads or not.
///
/// Clones share the server, which [stops](Replica::stop) when the last one is dropped. It writes to
/// the program's logger, and handles no signals.
///
/// The closures run on the server's thread, which does nothing else meanwhile. They must be short,
/// and must not wait.
///
/// If the program runs out of file descriptors or threads, the server logs a warning, and snapshots
/// and new connections wait. Calls go on until the log is too long. A start or a backup fails.
pub struct Replica<M: Machine> {
    shared: Arc<Shared<M>>,
    thread: Arc<ServerThread>,
    /// `None` means that of the server.
    timeout: Option<Duration>,
}

/// What the program shares with the server's thread.
struct Shared<M: Machine> {
    inbox: Arc<Inbox<Request<M>>>,
    woken: Woken,
    status: SharedStatus,
    metrics: Published,
    backlogs: Backlogs<M>,
    queue: Mutex<QueueFigures>,
}

#[expect(clippy::needless_pass_by_value, reason = "callers make an operation for each call")]
impl<M: Machine> Replica<M> {
    fn start(
        prepared: Prepared,
        service: MachineService<M>,
        settings: Settings,
        folder: PathBuf,
        password: Option<String>,
        access: Access<M>,
    ) -> Result<Self, ServerError> {
        let stopper = prepared.node.stopper();
        let requests = Requests::new(usize::from(prepared.me) + 1, settings)
            .with_founders(&prepared.figures.servers);
        let shared = Arc::new(Shared {
            inbox: Arc::new(Inbox::new(stopper.clone())),
            woken: Woken::default(),
            status: SharedStatus::new(requests.status.clone()),
            metrics: prepared.published(),
            backlogs: Backlogs::new(),
            queue: Mutex::default(),
        });
        let mut program =
            MachineProgram { shared: Arc::clone(&shared), requests, unmarked_folder: Some(folder) };
        let (inbox, woken) = (Arc::clone(&shared.inbox), shared.woken.clone());
        let connect = move || {
            Port::new(
                password.clone(),
                RemoteCalls::new(access.clone(), inbox.clone(), woken.clone()),
            )
        };
        let clients = (connect, WithMetrics(Arc::clone(&shared)));
        let run = move || prepared.run_in(Some(&mut program), service, clients);
        let ending = Arc::clone(&shared);
        let thread = ServerThread::start(stopper, advice::WORDING.error, run, move |result| {
            kvraft_host::end_metrics(&ending.metrics);
            for request in ending.inbox.close() {
                request.refuse();
            }
            ending.status.end(result.as_ref().copied().map_err(advice::host));
        });
        let server = Self {
            shared,
            thread: Arc::new(thread.map_err(|error| advice::host(&error))?),
            timeout: None,
        };
        // Loading the snapshot can fail, and the caller of `start` should get that error.
        let started = server.wait_for_status(|status| match &status.ended {
            Some(result) => Some(result.clone()),
            None => status.has_started.then_some(Ok(())),
        });
        if let Ok(Err(error)) = started.wait() {
            return Err(error);
        }
        Ok(server)
    }

    /// Returns a clone whose calls and reads have another [timeout](crate::Builder::timeout). That
    /// is cheap enough for a single call. A call that can't get its reply in this time is
    /// [refused](Error::Busy), and never done.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { timeout: Some(timeout), ..self.clone() }
    }

    /// Does an operation, at most once. It has a reply when a majority has it on disk. Until the
    /// [timeout](crate::Builder::timeout), the server repeats it at each new leader.
    ///
    /// Calls that are under way together can be done in any order.
    pub fn call(&self, op: M::Op) -> Pending<M::Reply> {
        self.begin(&op, None, None)
    }

    /// Returns a new id for [`call_once`](Replica::call_once). It can be handed to a client.
    pub fn request_id(&self) -> Pending<RequestId> {
        match getrandom::u64() {
            Ok(random) => self.send(0, |permit| Request::id(random, permit)),
            Err(_) => Pending::failed(Error::Unavailable),
        }
    }

    /// Does an operation, unless one with this id is done already: then returns the reply of that
    /// one. So after any error, the call can be repeated, at any server. If that operation
    /// differs from this one, the result is [`Error::ReusedId`]. The order of a map or a hash set
    /// doesn't count.
    ///
    /// The servers remember an id at least for 65,536 later calls of any kind, and its reply until
    /// theirs have 6 MiB, with 64 bytes more for each. After that, the result is
    /// [`Error::Forgotten`], and nothing is done again.
    pub fn call_once(&self, id: RequestId, op: M::Op) -> Pending<M::Reply> {
        self.begin(&op, Some(id), None)
    }

    /// Does an operation of a task that runs only on the leader of this
    /// [term](Status::leading_term). It is done before any later leader begins, or never: then the
    /// result is [`Error::NotLeader`].
    pub fn call_as_leader(&self, term: u64, op: M::Op) -> Pending<M::Reply> {
        self.begin(&op, None, Some(term))
    }

    /// Reads the state, linearizably: it has all operations that were answered before, at any
    /// server. That needs a majority, but no write to a disk.
    pub fn read<T: Send + 'static>(
        &self,
        read: impl FnOnce(&M) -> T + Send + 'static,
    ) -> Pending<T> {
        self.read_as(ReadKind::Linearizable, |state, _| read(state))
    }

    /// Reads the state as [`read`](Replica::read) does, and also gets the present [time](At::now),
    /// index and level. Only the log tells the time, so this takes as long as a call.
    pub fn read_at<T: Send + 'static>(
        &self,
        read: impl FnOnce(&M, At) -> T + Send + 'static,
    ) -> Pending<T> {
        self.read_as(ReadKind::Timed, read)
    }

    /// Reads this server's state at once, also without a majority. It may lack recent operations,
    /// even this server's own calls. After a restart, it is that of the last snapshot, until a
    /// leader is heard. A new cluster has none before all servers have run.
    pub fn read_local<T: Send + 'static>(
        &self,
        read: impl FnOnce(&M) -> T + Send + 'static,
    ) -> Pending<T> {
        self.read_as(ReadKind::Local, |state, _| read(state))
    }

    /// Waits until `condition` returns something, without a timeout. It sees the state as
    /// [`read`](Replica::read) does, and again after changes.
    ///
    /// Several operations, or a snapshot, can be one change. So wait for something that lasts, such
    /// as a version above 7.
    pub fn wait_until<T: Send + 'static>(
        &self,
        mut condition: impl FnMut(&M) -> Option<T> + Send + 'static,
    ) -> Pending<T> {
        self.shared.read(ReadKind::Condition, move |it| condition(&it.service().machine).map(Ok))
    }

    /// Raises the [level](At::level) of the state to [`Machine::LEVEL`], as soon as all running
    /// servers know that level. Then earlier versions of the program refuse the data directories.
    ///
    /// It has no timeout, and the server goes on trying if the result is dropped. So a program can
    /// call this at each start, or when its operator has checked the new version.
    ///
    /// A cluster that has done no operation yet raises its level by itself.
    pub fn upgrade(&self) -> Pending<()> {
        self.shared.send_unlimited(Request::upgrade)
    }

    /// Returns who leads, how far this server is, and whether it has ended.
    pub fn status(&self) -> Status {
        self.shared.status.get()
    }

    /// Waits until `condition` returns something for the status, now or after a change, without a
    /// timeout. If it returns nothing for a server that has ended, the result is
    /// [`Error::Stopped`].
    pub fn wait_for_status<T: Send + 'static>(
        &self,
        mut condition: impl FnMut(&Status) -> Option<T> + Send + 'static,
    ) -> Pending<T> {
        let (watcher, pending) = watcher(move |status| condition(status).map(Ok));
        self.shared.status.watch(watcher, || self.thread.stopper.wake());
        pending
    }

    /// Returns the metrics of the last second, in the text format of Prometheus. The text is empty
    /// while a new cluster waits for its servers, and when this one has ended.
    pub fn metrics(&self) -> String {
        kvraft_host::latest_metrics(&self.shared.metrics).unwrap_or_default()
    }

    /// Stops the server, and blocks until its ports and its folder are free. Calls that have begun
    /// get four more seconds. It saves a snapshot if a restart would take longer than that does. On
    /// the server's own thread, it only begins the stop.
    ///
    /// # Errors
    /// If the server had ended by itself.
    pub fn stop(&self) -> Result<(), ServerError> {
        // The status has the result, also for the second caller.
        let _ = self.thread.stop();
        if IS_SERVER.get() {
            return self.status().ended.unwrap_or(Ok(()));
        }
        self.shutdown().wait().unwrap_or(Ok(()))
    }

    /// Does what [`stop`](Replica::stop) does, without blocking. Await it before an asynchronous
    /// task drops the last clone, which would block.
    pub fn shutdown(&self) -> Pending<Result<(), ServerError>> {
        self.thread.stopper.stop();
        self.wait_for_status(|it| it.ended.clone())
    }

    fn begin(&self, op: &M::Op, id: Option<RequestId>, term: Option<u64>) -> Pending<M::Reply> {
        match Op::of::<M>(op, term) {
            Ok(op) => self.send(labgob::encoded_len(&op), |permit| Request::call(op, id, permit)),
            Err(error) => Pending::failed(error),
        }
    }

    fn read_as<T: Send + 'static>(
        &self,
        kind: ReadKind,
        read: impl FnOnce(&M, At) -> T + Send + 'static,
    ) -> Pending<T> {
        // A watcher can look many times, but this one has its result at the first.
        let mut read = Some(read);
        let look = move |state: &State<M>| {
            let service = state.service();
            Some(Ok(read.take()?(&service.machine, service.now())))
        };
        self.send(0, |permit| Request::read(kind, look, permit))
    }

    fn send<T>(
        &self,
        bytes: usize,
        make: impl FnOnce(Permit) -> (Request<M>, Pending<T>),
    ) -> Pending<T> {
        self.shared.send(bytes, |permit| {
            let (mut request, pending) = make(permit);
            request.set_timeout(self.timeout);
            (request, pending)
        })
    }
}

impl<M: Machine> Shared<M> {
    fn read<T: Send + 'static>(
        &self,
        kind: ReadKind,
        look: impl FnMut(&State<M>) -> Option<Result<T, Error>> + Send + 'static,
    ) -> Pending<T> {
        let make = |permit| Request::read(kind, look, permit);
        if kind == ReadKind::AsLeader { self.send_unlimited(make) } else { self.send(0, make) }
    }

    /// Passes a request of this size to the server's thread, unless too many wait.
    fn send<T>(
        &self,
        bytes: usize,
        make: impl FnOnce(Permit) -> (Request<M>, Pending<T>),
    ) -> Pending<T> {
        let Some(permit) = self.inbox.permit(bytes) else {
            return Pending::failed(Error::Busy);
        };
        self.pass_on(make(permit))
    }

    /// Passes a request on although many wait. A background task would take [`Error::Busy`] for the
    /// end of its server.
    fn send_unlimited<T>(
        &self,
        make: impl FnOnce(Permit) -> (Request<M>, Pending<T>),
    ) -> Pending<T> {
        self.pass_on(make(Permit::default()))
    }

    fn pass_on<T>(&self, (request, pending): (Request<M>, Pending<T>)) -> Pending<T> {
        self.inbox.submit(request);
        pending
    }
}

impl<M: Machine> Clone for Replica<M> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared), thread: Arc::clone(&self.thread), ..*self }
    }
}

impl<M: Machine> fmt::Debug for Replica<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Replica").field(&self.status()).finish()
    }
}

/// Connects [`Requests`] with the threads of the program.
struct MachineProgram<M: Machine> {
    shared: Arc<Shared<M>>,
    requests: Requests<M>,
    /// The data directory, until it is marked as that of a server in the minority.
    unmarked_folder: Option<PathBuf>,
}

impl<M: Machine> Program<MachineService<M>> for MachineProgram<M> {
    fn advance(
        &mut self,
        clients: &mut dyn Callable<MachineService<M>>,
        server: &mut Server<MachineService<M>>,
        cx: &mut Cx<'_, MachineService<M>>,
        status: &runtime::Status,
    ) {
        self.requests.add(self.shared.inbox.take(), cx.now);
        self.requests.advance(clients, server, cx, status);
        *lock(&self.shared.queue) = self.requests.calls.figures(cx.now);
        if let Some(difference) = self.requests.reason_to_stop()
            && let Some(folder) = self.unmarked_folder.take()
        {
            difference::mark_folder(&folder, difference);
        }
    }

    fn before_boot(&mut self, now: Instant) -> Option<Instant> {
        self.requests.add(self.shared.inbox.take(), now);
        self.requests.before_boot(now)
    }

    fn send_answers(&mut self) {
        self.shared.status.publish(&self.requests.status);
        self.requests.send_answers();
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.requests.next_wakeup()
    }

    fn stop(&mut self) {
        self.requests.calls.stop();
    }

    fn is_idle(&self) -> bool {
        self.shared.inbox.is_empty() && self.requests.is_idle()
    }

    fn failure(&self) -> Option<HostError> {
        Some(HostError::Differs(self.requests.reason_to_stop()?.to_string()))
    }
}
