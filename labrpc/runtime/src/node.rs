//! The event loop that runs one process.

mod busy;
mod clients;
mod servers;
pub(crate) mod side_port;
mod stalls;
mod stop;
mod syncs;
mod tokens;

pub use busy::send_keepalives;
pub use clients::{allow_plain_clients, name_unsent_limit};

use crate::clients::{Clients, Frontend, Phase, Ports, Work};
use crate::cluster::{self, Cluster, Identity};
use crate::error::Error;
use crate::incoming::{self, Incoming};
use crate::journal::Journal;
use crate::keepalive::KeepaliveOptions;
use crate::links::Links;
use crate::listener::{self, Listeners};
use crate::logging::info;
use crate::options::{Options, Status};
use crate::peers::Peers;
use crate::step::StepState;
use crate::stopper::Stopper;
use busy::Busy;
use getrandom::u64 as random_seed;
use labrpc::recording::Input;
use labrpc::{Context, Instant, Persister, Process, Rng, Wire};
use mio::event::Event;
use mio::{Events, Poll};
use servers::RecentWarnings;
use slab::Slab;
use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::mpsc::Sender;
use std::time::Duration;
use stop::Stop;
use syncs::Syncs;
use tokens::{CLIENTS, SERVERS, Source, WAKER};

/// If the timer is due again and again, the node calls it for this long, and then reads messages.
const TIMER_LIMIT: Duration = Duration::from_millis(2);

/// How many events a turn of the loop takes.
const MAX_EVENTS: usize = 1024;

/// How a node is used.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// It accepts clients. Its process learns only of connections that break, since Raft takes that
    /// news as a reason for an election.
    Clients,
    /// It belongs to a [`Server`](crate::Server), and has no port for clients. Its process also
    /// learns of the messages that were dropped before a connection opened.
    Calls,
}

/// A node that has its sockets and its folder, but doesn't run yet. Unless it must accept clients
/// itself, a [`Server`](crate::Server) is simpler.
pub struct Node {
    pub(crate) purpose: Purpose,
    options: Options,
    poll: Poll,
    stopper: Stopper,
    listeners: Listeners,
    more_clients: Vec<SocketAddr>,
    clients: Clients,
    journal: Journal,
    cluster: Cluster,
    rng: Rng,
    link_events: Option<Sender<Event>>,
    side_events: Option<Sender<Event>>,
    keepalives: Option<KeepaliveOptions>,
}

impl Node {
    /// Opens the folder, and the port for the other servers.
    ///
    /// # Errors
    /// If the folder is in use, is damaged or belongs to another cluster, or if an address is
    /// taken.
    pub fn new(options: Options) -> Result<Self, Error> {
        let Options { me, servers, names, folder, journal, listen: address, .. } = &options;
        let has_list = Identity::try_read(folder)?.is_some_and(|it| it.standing.has_list);
        if usize::from(*me) >= servers.len() && !has_list {
            Identity::check(folder)?;
            return Err(format!("there is no server {}", me + 1).into());
        }
        // With a fixed seed, a restarted node could use the same random ids again, and its writes
        // would be taken for repeated ones.
        let mut rng = Rng::new(random_seed().map_err(|error| format!("no random seed: {error}"))?);
        if cluster::needs_journal(folder) {
            cluster::errors::check_log(folder, has_list)?;
        }
        // A service manager starts a server again and again, also while its folder is being filled.
        cluster::check_ready(folder)?;
        let journal = Journal::open(folder, *journal)
            .map_err(|error| cluster::errors::unusable_journal(&error, has_list))?;
        let cluster = Cluster::load(folder, *me, names, || rng.next_u64())?;
        let poll = Poll::new().map_err(|error| format!("can't wait for events: {error}"))?;
        let stopper = Stopper::new(poll.registry(), WAKER).map_err(|error| error.to_string())?;
        let cluster = cluster.outlast_shortages(&journal, &stopper);
        let mut listeners = Listeners::new(SERVERS, "server");
        listeners.open(&poll, *address)?;
        listener::check_free(options.clients)?;
        let (more_clients, clients) = (Vec::new(), Clients::new(options.max_clients));
        Ok(Self {
            purpose: Purpose::Clients,
            options,
            poll,
            stopper,
            listeners,
            more_clients,
            clients,
            journal,
            cluster,
            rng,
            link_events: None,
            side_events: None,
            keepalives: None,
        })
    }

    /// Also accepts other servers and clients at these addresses. A host name can have several:
    /// `localhost` is often `::1` and `127.0.0.1`. If another program uses one of them, only logs
    /// that.
    pub fn also_listen(&mut self, servers: &[SocketAddr], clients: &[SocketAddr]) {
        self.listeners.open_if_free(&self.poll, servers);
        self.more_clients.extend(clients);
    }

    /// Sets how many bytes of answers may wait for all clients together, because they don't read
    /// them. Beyond that, the client with the most of them is disconnected. The default is 1 GiB.
    pub fn limit_unsent(&mut self, bytes: usize) {
        self.clients.max_unsent = bytes;
    }

    /// Lets the frontend connect to other clusters. Their servers must be signed by an authority in
    /// the folder `certificates`. Links of an earlier call get no more socket events.
    ///
    /// # Errors
    /// If there are too many open files.
    pub fn links(&mut self, certificates: Option<PathBuf>) -> io::Result<Links> {
        let (links, events) = Links::new(self.poll.registry().try_clone()?, certificates);
        self.link_events = Some(events);
        Ok(links)
    }

    /// Returns a handle that stops the node.
    pub fn stopper(&self) -> Stopper {
        self.stopper.clone()
    }

    /// Runs the process until the node is stopped. `boot` creates the process from the contents of
    /// the disk, as in [`World::add`](labrpc::World::add).
    ///
    /// # Errors
    /// If the disk fails, or if this server must not take part in its cluster.
    pub fn run<P, F>(
        self,
        boot: impl FnOnce(&mut Context<'_, P::Message>) -> P,
        frontend: F,
    ) -> Result<(), Error>
    where
        P: Process,
        P::Message: Wire,
        F: Frontend<P>,
    {
        let Self { options, poll, stopper, journal, cluster, rng, .. } = self;
        let state = StepState::new(options.me, rng, journal);
        let status = Status {
            disk_bytes: state.journal.bytes_on_disk(),
            has_room: true,
            ..Status::default()
        };
        let mut peers = Peers::new(&options);
        if !cluster.standing.contacts.is_empty() {
            peers.set_members(cluster.standing.contacts.clone());
        }
        let busy = Busy::new(self.keepalives, &stopper, state.clock)?;
        let mut running = Running {
            purpose: self.purpose,
            options,
            poll,
            stopper,
            listeners: self.listeners,
            client_listeners: Listeners::new(CLIENTS, "client"),
            more_clients: self.more_clients,
            cluster,
            syncs: Syncs::default(),
            state,
            peers,
            clients: self.clients,
            frontend,
            process: None,
            boot: Some(boot),
            wakeup_before_boot: Some(Instant::ZERO),
            status,
            buffer: vec![0; 64 << 10],
            incoming: Slab::new(),
            unread_servers: Vec::new(),
            lost: Vec::new(),
            next_room_check: Instant::ZERO,
            warnings: RecentWarnings::default(),
            forgetful: None,
            link_events: self.link_events,
            side_events: self.side_events,
            busy,
            stop: None,
        };
        running.run().or_else(Error::unless_stop)
    }
}

struct Running<P: Process, F, B> {
    purpose: Purpose,
    options: Options,
    poll: Poll,
    stopper: Stopper,
    listeners: Listeners,
    /// Clients can connect once the process runs.
    client_listeners: Listeners,
    more_clients: Vec<SocketAddr>,
    cluster: Cluster,
    /// Must be dropped before `state`, which has the lock of the folder.
    syncs: Syncs,
    state: StepState<P::Message>,
    peers: Peers,
    clients: Clients,
    frontend: F,
    /// `None` until the cluster is complete.
    process: Option<P>,
    boot: Option<B>,
    wakeup_before_boot: Option<Instant>,
    status: Status,
    buffer: Vec<u8>,
    /// The connections that other servers have opened.
    incoming: Slab<Incoming>,
    /// Which of `incoming` to read in the next turn of the loop.
    unread_servers: Vec<usize>,
    /// Servers whose connection broke. The process hasn't been told yet.
    lost: Vec<usize>,
    next_room_check: Instant,
    /// What was logged about other servers' connections.
    warnings: RecentWarnings,
    /// The server whose folder is refused because it is an old copy.
    forgetful: Option<u16>,
    link_events: Option<Sender<Event>>,
    side_events: Option<Sender<Event>>,
    busy: Busy,
    stop: Option<Stop>,
}

impl<P, F, B> Running<P, F, B>
where
    P: Process,
    P::Message: Wire,
    F: Frontend<P>,
    B: FnOnce(&mut Context<'_, P::Message>) -> P,
{
    fn run(&mut self) -> Result<(), Error> {
        let mut events = Events::with_capacity(MAX_EVENTS);
        self.maybe_boot()?;
        if !self.cluster.is_complete() {
            let missing = self.cluster.missing().join(" ");
            info!(
                "waiting for {missing}: with a new directory, a server needs all others to start"
            );
        }
        loop {
            let now = self.state.clock.now();
            self.maybe_recover(now)?;
            if self.stopper.is_stopping() && self.go_on_stopping(now) {
                return self.sync_before_stop();
            }
            if self.listeners.is_due(now) {
                self.accept_servers();
            }
            if self.client_listeners.is_due(now) {
                self.accept_clients();
            }
            let timeout = self.timeout();
            self.busy.begin_wait();
            if !self.wait(&mut events, timeout)? {
                continue;
            }
            let now = self.state.clock.now();
            self.busy.begin_turn(now);
            for event in &events {
                self.on_event(event);
            }
            self.maybe_recover(now)?;
            if !self.poll_sync()? {
                return Ok(());
            }
            self.maybe_recover(self.state.stepped_at)?;
            self.take_steps(now)?;
            self.settle_introductions()?;
            let roster = self.new_roster();
            if !self.sync_and_send()? {
                return Ok(());
            }
            self.follow_roster(roster);
            self.end_turn();
            // This comes last, because the first turn forgets the founders that are gone.
            self.peers.connect(self.state.clock.now(), self.poll.registry(), tokens::to_server);
        }
    }

    /// Waits for events. Returns false if a signal has interrupted that.
    fn wait(&mut self, events: &mut Events, timeout: Option<Duration>) -> Result<bool, Error> {
        match self.poll.poll(events, timeout) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => Ok(false),
            Err(error) => Err(format!("can't wait for events: {error}").into()),
        }
    }

    /// Returns how long to wait for the next event.
    fn timeout(&self) -> Option<Duration> {
        let stop_at = self.stop.map(|it| it.limit);
        let has_input = self.clients.has_unread() && stop_at.is_none()
            || self.clients.can_send()
            || !self.unread_servers.is_empty()
            || !self.lost.is_empty()
            || !self.state.loopback.is_empty();
        if has_input {
            return Some(Duration::ZERO);
        }
        let wakeups =
            self.process.iter().flat_map(|it| [it.next_wakeup(), self.frontend.next_wakeup()]);
        let wakeup = wakeups.chain([self.wakeup_before_boot]).flatten().min();
        let expiry = incoming::next_expiry(&self.incoming);
        let (servers, clients) = (self.listeners.retry_at, self.client_listeners.retry_at);
        let look = self.clients.next_look.filter(|_| stop_at.is_none());
        let next = [wakeup, self.peers.next_attempt(), expiry, stop_at, servers, clients, look];
        let checks_room = !self.status.has_room || self.state.journal.is_erasing();
        let room_check = checks_room.then_some(self.next_room_check);
        let next = next.into_iter().chain([room_check]).flatten().min()?;
        Some(next.since(self.state.clock.now()))
    }

    fn on_event(&mut self, event: &Event) {
        match Source::of(event.token()) {
            Source::Waker => {}
            Source::PortForServers => self.accept_servers(),
            // A new client can get the number of one that it displaces. So it is accepted after
            // these events, which may include the hangup of the old one.
            Source::PortForClients => self.client_listeners.retry_at = Some(Instant::ZERO),
            Source::SidePort => {
                let _ = self.side_events.as_ref().map(|it| it.send(event.clone()));
            }
            // The frontend may have dropped its links.
            Source::Link => {
                let _ = self.link_events.as_ref().map(|it| it.send(event.clone()));
            }
            Source::ToServer(number) => {
                let now = self.state.clock.now();
                if self.peers.on_outgoing_event(number, event, now, &self.cluster) {
                    self.on_lost(number);
                } else if self.peers.take_gap(number) {
                    match self.purpose {
                        Purpose::Calls => self.on_lost(number),
                        Purpose::Clients => self.on_reconnected(number),
                    }
                }
            }
            Source::FromServer(number) => {
                if let Some(incoming) = self.incoming.get_mut(number) {
                    incoming.stream.on_event(event);
                    self.unread_servers.push(number);
                }
            }
            Source::Client(number) => self.on_client_event(number, event),
        }
    }

    /// Lets the process handle everything that has arrived, and then its timer if that is still
    /// due. After a slow sync, there may be unread heartbeats, which postpone the timer.
    fn take_steps(&mut self, mut now: Instant) -> Result<(), Error> {
        for number in std::mem::take(&mut self.lost) {
            self.on_lost(number);
        }
        for number in std::mem::take(&mut self.unread_servers) {
            self.read_server(number)?;
            now = self.state.clock.now();
            self.maybe_recover(now)?;
        }
        self.refuse_old_copy();
        // The other servers can work while this one reads its clients and runs their commands.
        if self.state.steps_during_sync() {
            self.send_messages();
        }
        // A node that stops answers what it has read, and nothing more.
        if !self.stopper.is_stopping() {
            let has_input = self.clients.has_unread();
            self.clients.read(&mut self.frontend, &mut self.buffer, now);
            if has_input {
                self.maybe_recover(self.state.clock.now())?;
            }
        }
        if self.process.is_none() {
            self.wakeup_before_boot = self.frontend.before_boot(self.state.clock.now());
            return Ok(());
        }
        self.wakeup_before_boot = None;
        self.advance()
    }

    /// Lets the frontend and the process take steps until neither has anything to do.
    fn advance(&mut self) -> Result<(), Error> {
        let (mut timer_limit, mut has_worked) = (None, false);
        while let Self { process: Some(process), frontend, state, peers, status, .. } = self {
            state.advance_frontend(peers, process, frontend, status);
            if state.loopback.is_empty() {
                let now = state.clock.now();
                let mut ports = Ports {
                    clients: &mut self.clients,
                    listeners: &mut self.client_listeners,
                    stopper: &self.stopper,
                    register: &|socket, it| {
                        clients::register(socket, it, &self.options, &self.poll)
                    },
                    surplus: VecDeque::new(),
                };
                let work = Work { me: state.me, now, disk: &state.journal };
                if !has_worked
                    && let Some(extension) = frontend.extension()
                    && extension.work(process, work, &mut ports)
                {
                    has_worked = true;
                    self.maybe_recover(self.state.clock.now())?;
                    continue;
                }
                let is_due = process.next_wakeup().is_some_and(|at| at <= now);
                if !is_due || now >= *timer_limit.get_or_insert(now + TIMER_LIMIT) {
                    break;
                }
                if self.busy.puts_off_timer(now) {
                    break;
                }
                state.step(peers, process, Some(Input::Wakeup), P::on_wakeup);
            }
            while let Some(message) = state.loopback.pop_front() {
                let input = Some(Input::OwnMessage);
                state.step(peers, process, input, |it, cx| it.on_message(cx, cx.me, message));
            }
            self.maybe_recover(self.state.stepped_at)?;
        }
        Ok(())
    }

    /// Starts the process, if the cluster is complete.
    fn maybe_boot(&mut self) -> Result<(), Error> {
        if !self.cluster.is_complete() || self.process.is_some() {
            return Ok(());
        }
        let boot = self.boot.take().expect("the process boots once");
        let cluster = self.cluster.id().unwrap_or_default();
        self.state.begin_recording(&self.options, cluster, &self.stopper);
        self.process = Some(self.state.boot(&mut self.peers, boot));
        self.frontend.on_phase(Phase::Booted(cluster));
        self.tell_of_removal();
        if self.purpose == Purpose::Calls {
            return Ok(());
        }
        self.client_listeners.open_soon(self.poll.registry(), self.options.clients)?;
        self.client_listeners.open_if_free(&self.poll, &self.more_clients);
        info!("ready for clients at {}", self.options.clients);
        Ok(())
    }
}

/// Returns whether the data directory of a node has neither entries nor a snapshot.
pub fn has_no_data(node: &Node) -> bool {
    is_empty(&node.journal)
}

fn is_empty(journal: &Journal) -> bool {
    journal.log().is_empty() && journal.snapshot().is_empty()
}
