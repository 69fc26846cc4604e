//! Runs the calls that wait at a leader, and advances the hub of every server.

mod clocks;
mod databases;
mod executor;
mod failover;
mod figures;
mod memory;
mod merging;
mod polls;
mod sentinel_port;

use crate::connection::Connection;
use crate::draft::host::Host;
use crate::draft::interrupts::Interrupts;
use crate::draft::watchdog::Watchdog;
use crate::engine::Engine;
use crate::hub::{Environment, Router};
use crate::limits::{Limit, Limits};
use crate::shared::Shared;
use crate::table::Table;
use clocks::Clocks;
use failover::Failover;
use kvraft_engine::{Execution, ExecutionResults, Finished};
use kvraft_host::Server;
use kvraft_host::dispatch::{Cx, ServeUrgent, Work};
use kvraft_store::{Command, Response, Store};
use labrpc::Instant;
use memory::Reclaimer;
use polls::Polls;
use raft::{Consensus, Index};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

/// After reads that take this long, writes wait for the next execution. The server must first see
/// whether their clients have given up.
const SLOW_READS: Duration = Duration::from_millis(25);

/// A leader gives up a long execution after a freeze, and listens to the others for this time
/// before it runs the requests again. Otherwise:
///
/// 1. The leader freezes during an endless script, and the others elect a new one.
/// 2. After the thaw, it goes on with the script, and reads no messages.
/// 3. `SCRIPT KILL` reaches only the new leader, so the clients of the old one keep waiting.
const PAUSE_AFTER_FREEZE: Duration = Duration::from_secs(1);

/// It finishes what it begins in this time after the pause, or frequent freezes would let no long
/// script end.
const TIME_TO_REPEAT: Duration = Duration::from_secs(5);

/// The leader accepts a batch of plain commands as a whole, even if it crosses `--max-data`. So a
/// batch has at most this share of that limit, unless it is short.
const BATCHES_PER_STORE: usize = 128;
const MIN_BATCH: usize = 64 << 10;

/// Does the work of the leader's path between the steps of a server.
///
/// A command can take far longer than a step may, and reads clocks. So the server only keeps the
/// calls. [`work`](Self::work) runs them, and the next step logs their effects.
pub struct Driver {
    shared: Rc<Shared>,
    engine: Rc<Engine>,
    /// The addresses of the servers with which the cluster has begun.
    founders: Vec<String>,
    /// The version of the users that the connections know.
    users_version: u64,
    failover: Failover,
    sentinel_port: Option<sentinel_port::SentinelPort>,
    /// The results of the latest execution, until the server takes them.
    results: Option<ExecutionResults<Command, Response>>,
    /// Whether the server has calls that are ready to run.
    has_execution: bool,
    /// Whether [slow reads](SLOW_READS) have kept writes waiting, so that these go first.
    owes_writes: bool,
    /// The end of the last [pause after a freeze](PAUSE_AFTER_FREEZE).
    paused_until: Option<Instant>,
    /// The last entry that the log had when the server started. `None` before the first step.
    last_at_start: Option<Index>,
    /// The last applied entry.
    applied: Index,
    /// The last entry whose replies the runtime has taken.
    answered: Index,
    /// Results that aren't those of the hub.
    finished: VecDeque<Finished<Response>>,
    /// How many evicted keys the trace has been told of.
    noted_evictions: u64,
    executions: u64,
    longest_execution: Duration,
    polls: Polls,
    clocks: Clocks,
    reclaimer: Reclaimer,
    watchdog: Option<Watchdog>,
}

/// Returns whether a request only asks how far the leader has applied its log. In a database of a
/// store with groups, it asks for the count of messages instead.
fn is_catch_up(request: &Command) -> bool {
    matches!(request.split_database().1, Command::Call(call) if call.words.is_empty())
}

impl Driver {
    /// Creates the driver. The cluster has begun with the servers at these addresses.
    pub fn new(shared: &Rc<Shared>, founders: Vec<String>) -> Self {
        shared.step_time.set(Some(Instant::ZERO));
        Self {
            shared: shared.clone(),
            engine: Rc::default(),
            founders,
            users_version: shared.users.version(),
            failover: Failover::default(),
            sentinel_port: None,
            results: None,
            has_execution: false,
            owes_writes: false,
            paused_until: None,
            last_at_start: None,
            applied: Index::BEFORE_FIRST,
            answered: Index::BEFORE_FIRST,
            finished: VecDeque::new(),
            noted_evictions: 0,
            executions: 0,
            longest_execution: Duration::ZERO,
            polls: Polls::default(),
            clocks: Clocks::default(),
            reclaimer: Reclaimer::default(),
            watchdog: None,
        }
    }

    /// Returns the initial state of the store. Without the feature `types`, it refuses calls.
    pub fn store(max_data: usize) -> Store {
        if cfg!(feature = "types") {
            Store::with_executor(max_data)
        } else {
            Store::large(max_data)
        }
    }

    /// Replaces the store's fixed limits. Without the feature `types`, no leader could go beyond
    /// them.
    pub fn set_limits(&self, limits: Limits) {
        if cfg!(feature = "types") {
            self.shared.set_limits(limits);
        }
    }

    /// Sets the number of this server, from 0, so that no client of another one has the same id.
    pub fn set_server(&self, number: u16) {
        self.shared.clients.borrow_mut().set_server(number);
        self.shared.sentinel.borrow_mut().me = number;
    }

    /// Sets the names by which clients of Sentinel ask for this store.
    pub fn set_master_names(&self, names: Vec<String>) {
        self.shared.sentinel.borrow_mut().names = names.into_iter().collect();
    }

    /// Times commands by the system's clock. With `owns_process`, the process exits if a command
    /// hangs.
    pub fn use_real_time(&mut self, owns_process: bool) {
        self.engine.clock.make_real();
        if owns_process && cfg!(feature = "types") {
            self.watchdog = Some(Watchdog::start(self.shared.limits().max_blind_time()));
        }
    }

    /// Returns a function that tells how long all commands have taken by the simulated clock.
    pub fn stopwatch(&self) -> impl Fn() -> Duration + use<> {
        let engine = self.engine.clone();
        move || engine.clock.simulated.get()
    }

    /// Returns a function that creates the state for a client of this server.
    pub fn connector(&self) -> impl FnMut() -> Connection + use<> {
        let shared = self.shared.clone();
        let engine = cfg!(feature = "types").then(|| self.engine.clone());
        move || Connection::with_engine(&shared, engine.clone())
    }

    /// Runs the calls that are ready, unless earlier replies must leave first. Returns whether it
    /// has run or refused any.
    #[inline]
    pub fn work(&mut self, server: &Server<Store>, work: Work<'_>, serve: ServeUrgent<'_>) -> bool {
        let replica = server.server();
        let Some(execution) = replica.next_execution(work.now, work.disk) else { return false };
        // The replies of the last execution leave first. If they waited for this one and its sync,
        // their clients would miss the next one.
        let awaits_replies = !execution.writes.is_empty() && self.answered < replica.applied();
        if awaits_replies || self.is_paused(work.now) {
            return false;
        }
        self.results = Some(self.execute(server, &execution, work.now, serve));
        true
    }

    fn is_paused(&self, now: Instant) -> bool {
        self.paused_until.is_some_and(|end| now < end)
    }

    fn execute(
        &mut self,
        server: &Server<Store>,
        execution: &Execution<'_, Command>,
        now: Instant,
        serve: ServeUrgent<'_>,
    ) -> ExecutionResults<Command, Response> {
        self.shared.select(None);
        let began = self.engine.clock.now();
        let serve: ServeUrgent<'_> = &mut |now| {
            if let Some(port) = &mut self.sentinel_port {
                port.serve_without_events(server, &self.founders, now);
            }
            serve(now)
        };
        let shown = &self.engine.long_run;
        let interrupts = Interrupts { serve: RefCell::new(serve), shown, began: (now, began) };
        let is_repetition = self.paused_until.is_some_and(|end| now < end + TIME_TO_REPEAT);
        let may_give_up = !is_repetition && !server.server().other_voters().is_empty();
        let is_given_up = Cell::new(false);
        let interrupt = |run, now| {
            let end = interrupts.run(&self.shared, run, now);
            let was_frozen = self.watchdog.as_ref().is_some_and(Watchdog::was_frozen);
            if end.is_some() || !was_frozen || !may_give_up {
                return end;
            }
            log::warn!("{run}, but this server was frozen. The leader will run it again");
            is_given_up.set(true);
            Some(Limit::Time)
        };
        let host = Host {
            shared: &self.shared,
            clock: &self.engine.clock,
            audience: &self.engine.hub,
            lookup: &Table,
            watchdog: self.watchdog.as_ref(),
            interrupt: Some(&interrupt),
        };
        let interpreter = &mut self.engine.interpreter.borrow_mut();

        host.toggle_watchdog();
        let (mut reads, mut writes) = (Vec::new(), Vec::new());
        let has_both = !execution.reads.is_empty() && !execution.writes.is_empty();
        if !has_both || !self.owes_writes {
            reads = executor::run_reads(store_of(server), execution, &host, interpreter);
        }
        self.owes_writes = has_both && !reads.is_empty() && host.clock() >= began + SLOW_READS;
        if !self.owes_writes {
            writes = executor::run_writes(store_of(server), execution, &host, interpreter);
        }
        host.toggle_watchdog();
        if is_given_up.get() {
            (reads, writes) = (Vec::new(), Vec::new());
            self.paused_until = Some(now + host.clock().saturating_sub(began) + PAUSE_AFTER_FREEZE);
        }

        let applied = server.server().applied();
        let mut is_awaited = false;
        for (response, request) in reads.iter_mut().zip(&execution.reads) {
            if is_catch_up(request) {
                let target = match request {
                    Command::Group { .. } => store_of(server).messages(request.split_database().0),
                    _ => applied.get(),
                };
                *response = Response::Integer(target.cast_signed());
                is_awaited = true;
            }
        }
        self.executions += 1;
        let duration = self.engine.clock.now().saturating_sub(began);
        self.longest_execution = self.longest_execution.max(duration);
        ExecutionResults { reads, writes, applied, is_awaited }
    }

    /// Gives the results of [`work`](Self::work) to the server, which logs them.
    #[inline]
    pub fn finish_execution(&mut self, server: &mut Server<Store>, cx: &mut Cx<'_, Store>) {
        if let Some(results) = self.results.take() {
            server.finish_execution(cx, results);
            self.note_evictions(cx);
        }
    }

    /// Frees memory, and advances the hub. The results that it takes from the router but doesn't
    /// need come out of [`next_finished`](Self::next_finished).
    #[inline]
    pub fn advance(
        &mut self,
        server: &mut Server<Store>,
        cx: &mut Cx<'_, Store>,
        router: &mut dyn Router,
    ) {
        self.inform_connections(store_of(server), cx.now);
        server.share_capacity(cx);
        self.clocks.advance(server, cx, &self.shared);
        self.reclaimer.advance(server, cx);
        self.has_execution = server.server().has_execution();
        self.applied = server.server().applied();
        if let Some(port) = &mut self.sentinel_port {
            port.serve(server, &self.founders, cx.now);
        }
        let mut hub = self.engine.hub.borrow_mut();
        if self.shared.has_groups() {
            hub.use_groups();
            while let Some((visit, database, question)) = router.next_visit() {
                hub.on_visit(visit, database, &question, &Table, &self.shared, cx.now);
            }
        }
        let last_entry = || Consensus::status(server.server().raft()).last.index;
        let last_at_start = *self.last_at_start.get_or_insert_with(last_entry);
        if let Some(notifications) =
            server.unrecorded_service().take_notifications(hub.has_waiters())
        {
            hub.on_notifications(*notifications, last_at_start, cx.now);
        }
        if hub.is_used() || self.polls.is_used() || self.failover.is_asking() {
            while let Some(result) = router.next_finished() {
                let for_client = hub
                    .on_finished(server, cx, router, &self.shared, result)
                    .and_then(|it| self.failover.on_finished(server, &self.shared, it))
                    .and_then(|it| self.polls.on_finished(store_of(server), it));
                self.finished.extend(for_client);
            }
        }
        if self.shared.sentinel.borrow().is_used || self.failover.always_disconnects {
            self.failover.advance(server, cx, &self.founders, &self.shared, &mut hub);
        }
        if hub.is_used() {
            hub.advance_script_kills(server, cx, router, &self.founders);
            let members = server.server().members();
            let servers = members.map_or(self.founders.len(), |it| it.servers.len());
            let (shared, clock) = (&*self.shared, &self.engine.clock);
            hub.advance(server, cx, router, Environment { shared, clock, lookup: &Table, servers });
        }
    }

    /// Tells the connections of the time, of further databases, and of changed users.
    #[inline]
    fn inform_connections(&mut self, store: &Store, now: Instant) {
        let shared = &self.shared;
        shared.select(None);
        shared.step_time.set(Some(now));
        shared.large_request.set(store.sizes().message);
        let share = store.max_data().unwrap_or(usize::MAX) / BATCHES_PER_STORE;
        shared.max_batch.set(share.max(MIN_BATCH).min(store.sizes().message));
        if store.has_further_databases() {
            shared.has_databases.set(true);
        }
        let version = shared.users.version();
        if version != self.users_version {
            self.users_version = version;
            shared.orders.set(shared.orders.get() + 1);
            shared.clients.borrow_mut().wake_all();
        }
    }

    /// Returns what to send to the leader for the command of a client without `ONCE`.
    #[inline]
    pub fn on_start(&mut self, session: usize, command: Command) -> Command {
        if command.has_call() { self.polls.on_start(session, command) } else { command }
    }

    /// Returns a client's command that must be sent again, with its session. Call this after
    /// [`advance`](Self::advance).
    #[inline]
    pub fn next_repeat(&mut self) -> Option<(usize, Command)> {
        self.polls.next_repeat()
    }

    /// Notes that the command of a session must not be sent again.
    pub fn on_withdrawn(&mut self, session: usize) {
        self.polls.on_withdrawn(session);
    }

    /// Notes that the client of a session has left.
    pub fn on_close(&mut self, session: usize) {
        self.polls.on_close(session);
    }

    /// Returns the next result for a client.
    #[inline]
    pub fn next_finished(&mut self) -> Option<Finished<Response>> {
        self.finished.pop_front()
    }

    /// Appends the numbers of the connections that have mail or orders, or may log in.
    #[inline]
    pub fn take_woken(&mut self, clients: &mut Vec<usize>) {
        let shared = &self.shared;
        // Most servers never kill a client, change their users or delay a login.
        if shared.orders.get() > 0 || shared.failed_logins.borrow().next_wakeup().is_some() {
            self.take_rarely_woken(clients);
        }
        self.engine.hub.borrow_mut().take_woken(clients);
        if let Some(port) = &mut self.sentinel_port {
            port.take_own(clients);
        }
    }

    #[cold]
    fn take_rarely_woken(&self, clients: &mut Vec<usize>) {
        self.shared.clients.borrow_mut().take_woken(clients);
        self.shared.failed_logins.borrow_mut().take_woken(self.shared.now(), clients);
    }

    /// Returns when to call [`advance`](Self::advance) at the latest.
    pub fn next_wakeup(&self) -> Option<Instant> {
        if self.has_execution && !self.is_paused(self.shared.now()) {
            return Some(Instant::ZERO);
        }
        let all = [
            if self.has_execution { self.paused_until } else { None },
            self.engine.hub.borrow().next_wakeup(),
            self.reclaimer.next_wakeup(),
            self.clocks.next_wakeup(),
            self.failover.next_wakeup(),
            self.sentinel_port.as_ref().and_then(|it| it.sockets.next_wakeup()),
            self.shared.failed_logins.borrow().next_wakeup(),
        ];
        all.into_iter().flatten().min()
    }

    /// Notes that the runtime has taken the output of all clients.
    #[inline]
    pub fn on_output(&mut self) {
        self.engine.hub.borrow_mut().on_output();
        self.engine.end_turn();
        self.answered = self.applied;
    }

    /// Lets no waiter take another element.
    pub fn stop(&mut self) {
        self.engine.hub.borrow_mut().stop();
    }

    /// Returns whether the server can end without losing an element.
    pub fn is_idle(&self) -> bool {
        self.engine.hub.borrow().is_idle()
    }
}

#[inline]
fn store_of(server: &Server<Store>) -> &Store {
    server.server().service().service()
}
