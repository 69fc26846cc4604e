//! Runs a process in a thread of its own, and lets the program call it.

mod calls;

use crate::node::Purpose;
use crate::{Certificates, Error, JournalOptions, Node, Options, Stopper};
use calls::{Call, Calls};
use labrpc::{Context, Process, Wire};
use std::fmt;
use std::net::{Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::sync::{Arc, OnceLock};
use std::thread::{self, JoinHandle};
use std::time::Duration;

/// A data directory has at least two files of this size.
const SEGMENT_BYTES: u64 = 4 << 20;

/// The settings of one node of a cluster. The [crate] begins with an example.
#[derive(Clone, Debug)]
#[must_use = "a server does nothing until you call `start`"]
pub struct Server {
    me: u16,
    addresses: Vec<String>,
    folder: PathBuf,
    certificates: Option<PathBuf>,
}

impl Server {
    /// `addresses` has a host and a port for each node, in the order of their
    /// [`NodeId`](labrpc::NodeId)s. All nodes need the same list, which can't change. `me` is this
    /// node's place in it, from 0. `folder` is its data directory, which is created if necessary.
    pub fn new(
        me: u16,
        addresses: impl IntoIterator<Item: ToString>,
        folder: impl Into<PathBuf>,
    ) -> Self {
        let addresses = addresses.into_iter().map(|it| it.to_string().trim().into()).collect();
        Self { me, addresses, folder: folder.into(), certificates: None }
    }

    /// Encrypts and authenticates all connections with the files in a folder that
    /// `create_certificates` has made. That needs the feature `tls`. Without certificates,
    /// all addresses must be loopback addresses.
    pub fn certificates(mut self, folder: impl Into<PathBuf>) -> Self {
        self.certificates = Some(folder.into());
        self
    }

    /// Starts the node, and returns at once. `boot` creates the process from the contents of the
    /// disk, as in [`World::add`](labrpc::World::add).
    ///
    /// In a new cluster, the processes boot when *all* nodes have started. That lets a node tell a
    /// new cluster from a lost data directory. Later, each node boots alone.
    ///
    /// # Errors
    /// If an address is invalid or taken, or if the data directory is in use, is damaged, or
    /// belongs to another node.
    pub fn start<P: Process<Message: Wire> + 'static>(
        self,
        boot: impl FnOnce(&mut Context<'_, P::Message>) -> P + Send + 'static,
    ) -> Result<Handle<P>, Error> {
        let name = format!("n{}", self.me);
        let mut node = Node::new(self.into_options()?)?;
        node.purpose = Purpose::Calls;
        let (calls, received) = mpsc::channel();
        let life = Arc::new(Life::default());
        let (stopper, seen) = (node.stopper(), Arc::clone(&life));
        let run = move || {
            let boot = |cx: &mut Context<'_, P::Message>| {
                seen.booted.get_or_init(|| ());
                boot(cx)
            };
            let result = catch_unwind(AssertUnwindSafe(|| node.run(boot, Calls::new(received))));
            seen.end.get_or_init(|| match result {
                Ok(result) => result,
                Err(_) => Err(String::from("the node has ended: its process has panicked").into()),
            });
        };
        let thread = thread::Builder::new().name(name).spawn(run);
        let thread = thread.map_err(|error| format!("can't start a thread: {error}"))?;
        Ok(Handle { calls, stopper, life, thread: Some(thread) })
    }

    fn into_options(self) -> Result<Options, String> {
        let Self { me, addresses: names, folder, certificates } = self;
        let mut servers = Vec::new();
        for name in &names {
            let address = resolve(name)?;
            if certificates.is_none() && !address.ip().is_loopback() {
                return Err(format!(
                    "{name} isn't a loopback address, so any program could pose as a node: \
                     call `Server::certificates`"
                ));
            }
            if servers.contains(&address) {
                return Err(format!(
                    "two nodes have the address {address}: give each its own port"
                ));
            }
            servers.push(address);
        }
        let Some(&listen) = servers.get(usize::from(me)) else {
            let count = servers.len();
            return Err(format!(
                "there is no node {me} among {count} addresses: nodes count from 0"
            ));
        };
        Ok(Options {
            me,
            servers,
            names,
            listen,
            clients: (Ipv4Addr::LOCALHOST, 0).into(),
            max_clients: 0,
            certificates: certificates.map(|it| Certificates::load(&it, me)).transpose()?,
            folder,
            journal: JournalOptions { segment_bytes: SEGMENT_BYTES },
            recording: None,
        })
    }
}

/// Prefers IPv4, which works where `localhost` also stands for an IPv6 address that doesn't.
fn resolve(name: &str) -> Result<SocketAddr, String> {
    let invalid = |why: &dyn fmt::Display| {
        format!("can't use the address {name:?}: {why}. Give one such as 127.0.0.1:7001")
    };
    match name.to_socket_addrs().map_err(|why| invalid(&why))?.min_by_key(SocketAddr::is_ipv6) {
        Some(address) if address.port() != 0 && !address.ip().is_unspecified() => Ok(address),
        _ => Err(invalid(&"the other nodes couldn't connect to it")),
    }
}

/// What the thread of a node tells its handle.
#[derive(Default)]
struct Life {
    booted: OnceLock<()>,
    end: OnceLock<Result<(), Error>>,
}

/// A running [`Server`]. Threads can share it. Dropping it stops the node.
#[must_use = "dropping the handle stops the node; `wait` keeps it running"]
pub struct Handle<P: Process> {
    calls: Sender<Call<P>>,
    stopper: Stopper,
    life: Arc<Life>,
    thread: Option<JoinHandle<()>>,
}

impl<P: Process + 'static> Handle<P> {
    /// Calls the process between two steps, as [`World::poke`](labrpc::World::poke) does. Waits
    /// until the process has booted, and returns when all its writes so far are durable.
    ///
    /// # Errors
    /// If the node has ended. The call may have happened nevertheless.
    pub fn call<T: Send + 'static>(
        &self,
        step: impl FnOnce(&mut P, &mut Context<'_, P::Message>) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let mut step = Some(step);
        self.ask(Duration::MAX, move |process, cx| Some(step.take()?(process, cx)))
    }

    /// Waits until `look` returns a value, and the writes before that are durable. It looks after
    /// each batch of steps, so it can miss a state that doesn't last. To look only once, use
    /// [`call`](Self::call).
    ///
    /// # Errors
    /// If that takes longer than `limit`, or if the node has ended.
    pub fn wait_for<T: Send + 'static>(
        &self,
        limit: Duration,
        mut look: impl FnMut(&P) -> Option<T> + Send + 'static,
    ) -> Result<T, Error> {
        self.ask(limit, move |process, _| look(process))
    }

    fn ask<T: Send + 'static>(
        &self,
        limit: Duration,
        attempt: impl FnMut(&mut P, &mut Context<'_, P::Message>) -> Option<T> + Send + 'static,
    ) -> Result<T, Error> {
        let (sender, result) = mpsc::channel();
        let caller = Arc::new(());
        // If the node has ended, this drops the sender.
        drop(self.calls.send(Call::new(attempt, sender, Arc::downgrade(&caller))));
        self.stopper.wake();
        let why = match result.recv_timeout(limit) {
            Ok(value) => return Ok(value),
            Err(RecvTimeoutError::Disconnected) => {
                self.wait()?;
                "the node has been stopped".to_string()
            }
            Err(RecvTimeoutError::Timeout) if self.life.booted.get().is_none() => format!(
                "the process hasn't booted in {limit:?}: a new cluster waits until all its nodes \
                 have started with the same addresses"
            ),
            Err(RecvTimeoutError::Timeout) => format!("the condition hasn't held in {limit:?}"),
        };
        Err(why.into())
    }

    /// Returns a handle that stops the node, for example from a signal handler. Killing the program
    /// is safe too.
    pub fn stopper(&self) -> Stopper {
        self.stopper.clone()
    }

    /// Waits until the node is stopped.
    ///
    /// # Errors
    /// If its disk has failed, if its process has panicked, or if it must not take part in its
    /// cluster, for example because it has lost its data directory. If your protocol is safe with a
    /// node that has forgotten everything, [`mark_rejoining`](crate::mark_rejoining) lets such a
    /// node start again.
    pub fn wait(&self) -> Result<(), Error> {
        self.life.end.wait().clone()
    }
}

impl<P: Process> Drop for Handle<P> {
    fn drop(&mut self) {
        self.stopper.stop();
        if let Some(thread) = self.thread.take() {
            // The thread catches the panics of its process.
            let _ = thread.join();
        }
    }
}

impl<P: Process> fmt::Debug for Handle<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Handle").field("end", &self.life.end.get()).finish_non_exhaustive()
    }
}
