//! The core of a client: gives each call to the best server for its group, and takes the replies.

use super::call::{Call, Next};
use super::calls::{Calls, OnResult};
use super::connection::{Event, Sent};
use super::error::{Error, ErrorKind};
use super::pool::Pool;
use super::protocol::{Request, Settings, Verdict};
use super::route::Target;
use super::scripts::Scripts;
use super::server::Server;
use super::servers::Servers;
use super::topology::Topology;
use kvraft_host::Sockets;
use kvraft_host::resp::Value;
use labrpc::Instant;
use std::collections::BTreeMap;
use std::time::Duration;

/// How often timers are checked while there are calls, and how often the servers of a group are
/// asked while none is usable.
const TICK: Duration = Duration::from_millis(50);

/// How often a server is asked while it gets calls.
const BUSY_INTERVAL: Duration = Duration::from_millis(250);

/// The same for all others. That only keeps the membership and the routes current.
const IDLE_INTERVAL: Duration = Duration::from_secs(2);

/// A client without a clock or a thread. Its driver calls [`advance`](Self::advance) after the
/// other methods, when the sockets have news, and at the [next wakeup](Self::next_wakeup).
pub struct Caller {
    settings: Settings,
    topology: Topology,
    servers: Servers,
    calls: Calls,
    scripts: Scripts,
    pools: BTreeMap<Target, Pool>,
    /// The pool that has last opened each link. It may have closed it since.
    link_pools: BTreeMap<usize, Target>,
    /// When the program has last waited for something.
    busy_at: Instant,
}

impl Caller {
    /// `seed` names the sessions, so no other client of the cluster may ever have it.
    pub fn new(settings: Settings, seed: u64, now: Instant) -> Self {
        Self {
            topology: Topology::new(&settings),
            servers: Servers::new(&settings.servers, now),
            settings,
            calls: Calls::new(seed),
            scripts: Scripts::default(),
            pools: BTreeMap::new(),
            link_pools: BTreeMap::new(),
            busy_at: now,
        }
    }

    /// Begins a call. `on_result` gets its reply or its error. Each call needs a tag of its own,
    /// and lower tags are sent first.
    pub fn call(
        &mut self,
        tag: u64,
        request: Request,
        timeout: Duration,
        on_result: OnResult,
        now: Instant,
    ) {
        let request = self.scripts.expand(&request).unwrap_or(request);
        self.calls.add(tag, Call::new(request, timeout), on_result, &self.topology, now);
    }

    /// Ends a call with an error that can be resumed, unless it has its result.
    pub fn cancel(&mut self, tag: u64) {
        self.calls.finish(tag, Err(Error::cancelled()));
    }

    /// Goes on with a call whose error [allows](Error::can_resume) that. If it is still running,
    /// its earlier `on_result` gets such an error.
    pub fn resume(&mut self, tag: u64, on_result: OnResult, now: Instant) {
        self.calls.resume(tag, on_result, &self.topology, now);
    }

    /// Notes that a call won't be resumed. If it is still running, it ends.
    pub fn release(&mut self, tag: u64) {
        self.calls.release(tag);
    }

    /// Returns whether every call has its result.
    pub fn is_idle(&self) -> bool {
        self.calls.next_deadline().is_none()
    }

    /// Returns whether the client has found a server, or `None` while it still looks for one.
    pub(super) fn poll_connect(
        &mut self,
        started_at: Instant,
        now: Instant,
    ) -> Option<Result<(), Error>> {
        self.busy_at = now;
        if self.servers.is_any_usable(now) {
            Some(Ok(()))
        } else if now >= started_at + self.settings.timeout {
            Some(Err(self.timeout_error(self.settings.timeout, Target::Any, now)))
        } else {
            self.servers.refusal(&self.topology, now).map(Err)
        }
    }

    /// Returns when to call [`advance`](Self::advance) at the latest.
    pub fn next_wakeup(&self, now: Instant) -> Instant {
        match self.calls.next_deadline() {
            Some(deadline) => deadline.min(now + TICK),
            None if now < self.busy_at + IDLE_INTERVAL => now + TICK,
            None => now + IDLE_INTERVAL / 2,
        }
    }

    /// Reads replies, handles timeouts, and sends the queued requests.
    pub fn advance(&mut self, sockets: &mut dyn Sockets, now: Instant) {
        if !self.is_idle() {
            self.busy_at = now;
        }
        self.receive(sockets, now);
        while let Some((tag, target, call)) = self.calls.next_overdue(now) {
            let error = if self.calls.is_too_late(tag, now) {
                Error::too_late()
            } else {
                self.timeout_error(call.timeout, target, now)
            };
            self.calls.finish(tag, Err(error.with_resumption(true)));
        }
        if !self.servers.is_any_usable(now)
            && let Some(error) = self.servers.refusal(&self.topology, now)
        {
            self.calls.fail_waiting(&error);
        }
        self.calls.advance(now);
        let abandoned = std::mem::take(&mut self.calls.abandoned);
        if !abandoned.is_empty() {
            for connection in self.pools.values_mut().flat_map(|it| it.connections.values_mut()) {
                connection.cancel(&abandoned);
            }
        }
        for pool in self.pools.values_mut() {
            pool.review(&mut self.calls, &self.servers, &self.topology, sockets, now);
        }
        let old_count = self.pools.len();
        for target in self.calls.targets() {
            self.pools.entry(target).or_insert_with(|| Pool::new(target, now)).busy_at = now;
        }
        let count = self.pools.len();
        self.pools.retain(|_, it| !it.connections.is_empty() || now < it.busy_at + IDLE_INTERVAL);
        if count != old_count || count != self.pools.len() {
            self.follow_calls(sockets);
        }
        self.send(sockets, now);
        self.ask_for_reports(sockets, now);
    }

    /// Keeps the servers of the groups that have pools. A group that has left must have calls, too.
    fn follow_calls(&mut self, sockets: &mut dyn Sockets) {
        let is_wanted = |group| !self.topology.has_left(group) || self.calls.has_any(group);
        let groups = self.pools.keys().filter_map(|target| match *target {
            Target::Group(group) if is_wanted(group) => Some(group),
            _ => None,
        });
        self.servers.follow_calls(&self.topology, groups, sockets);
    }

    fn timeout_error(&self, timeout: Duration, target: Target, now: Instant) -> Error {
        let servers = self.servers.describe(target, now);
        let mut message = format!("no answer within {timeout:?}. {servers}");
        if let Some(failure) = self.pools.get(&target).and_then(|it| it.last_failure.as_ref()) {
            message = format!("{message}. The last failure was at {failure}");
        }
        Error::new(ErrorKind::Unavailable, message)
    }

    /// Handles all news. It opens no link, because a new link can get an ended link's number.
    fn receive(&mut self, sockets: &mut dyn Sockets, now: Instant) {
        let mut touched = Vec::new();
        sockets.read(now, &mut |link, socket_event| {
            if let Some(target) = self.link_pools.get(&link)
                && let Some(pool) = self.pools.get_mut(target)
                && let Some(connection) = pool.connections.get_mut(&link)
            {
                touched.push((*target, link));
                connection.receive(socket_event, now);
            } else if let Some(connection) = self.servers.connection(link) {
                connection.receive(socket_event, now);
            }
        });
        if self.servers.take_reports(&mut self.topology, sockets, now) {
            if self.servers.take_routes(&mut self.topology) {
                self.calls.follow_routes(&self.topology);
            }
            let in_use = |group| self.calls.has_any(group);
            self.servers.follow_members(&self.topology, in_use, sockets, now);
            self.follow_calls(sockets);
        }
        for (target, link) in touched {
            if let Err(error) = self.take_replies(target, link, now) {
                self.on_broken(target, link, &error, now);
                sockets.close(link);
            }
        }
    }

    fn take_replies(&mut self, target: Target, link: usize, now: Instant) -> Result<(), Error> {
        while let Some(pool) = self.pools.get_mut(&target)
            && let Some(connection) = pool.connections.get_mut(&link)
            && let Some(event) = connection.next_event()?
        {
            match event {
                Event::Report { report, .. } => self.topology.admit(&report)?,
                Event::Reply { copy, value: Value::Error(text) } => {
                    self.on_error(target, link, copy, &text, now);
                }
                Event::Reply { copy, value } => {
                    let Some(call) = self.calls.of_copy(copy) else { continue };
                    self.scripts.on_reply(&call.request, &value);
                    pool.last_failure = None;
                    self.calls.on_reply(copy.tag, value);
                }
            }
        }
        Ok(())
    }

    fn on_error(&mut self, target: Target, link: usize, copy: Sent, text: &str, now: Instant) {
        let Some(call) = self.calls.of_copy(copy) else { return };
        let mut verdict = Verdict::of(text);
        // Only the first copy gets a reply that is too long to remember.
        if verdict == Verdict::Forgotten && self.pools.values().any(|it| it.has_pending(copy, now))
        {
            verdict = Verdict::NoAnswer;
        }
        let next = call.on_error(verdict, text, &mut self.topology, now);
        if matches!(next, Next::Retry) && verdict != Verdict::WrongPin {
            self.on_unserved(target, link, verdict, text, now);
        }
        self.calls.go_on(copy.tag, next, text, &self.topology, now);
    }

    /// Turns away from a server that hasn't served a call, if another one may do better.
    fn on_unserved(&mut self, target: Target, link: usize, why: Verdict, text: &str, now: Instant) {
        let pool = self.pools.get_mut(&target).expect("it has the connection");
        let connection = pool.connections.get_mut(&link).expect("it is open");
        pool.last_failure = Some(format!("{}: {text}", connection.address));
        let Some(server) = self.servers.find(target, &connection.address) else { return };
        // A load balancer may choose a better server for the next connection.
        if server.may_be_balancer() && connection.is_idle() && now >= pool.rotated_at + TICK {
            pool.rotated_at = now;
            connection.is_retired = true;
        }
        // If neither this client nor the server reaches the group, the next calls would fail too.
        if why == Verdict::NotSent && !server.belongs_to(target) && !server.may_be_balancer() {
            self.calls.hold_new(target, now);
        }
        // Others would only pass the call to this leader, which waits for another group.
        let is_only_way = target != Target::Any && server.leads(target);
        if why == Verdict::NotNow || !is_only_way {
            pool.avoid(&server.address, now);
        }
    }

    /// Drops a connection, and repeats its calls.
    fn on_broken(&mut self, target: Target, link: usize, error: &Error, now: Instant) {
        let pool = self.pools.get_mut(&target).expect("it has the connection");
        let connection = pool.connections.remove(&link).expect("it is open");
        let why = format!("{}: {}", connection.address, error.message());
        for copy in connection.sent {
            // The server's pause is enough, so the call needn't wait behind failed ones.
            match self.calls.of_copy(copy) {
                Some(call) if call.may_repeat() => self.calls.queue(copy.tag, &self.topology),
                Some(_) => self.calls.retry(copy.tag, &why, now),
                None => {}
            }
        }
        if let Some(server) = self.servers.find(target, &connection.address) {
            server.pause(error.kind(), now);
            // If it has stopped, its reports will tell when it is back.
            if server.is_usable(now) {
                pool.avoid(&connection.address, now);
            }
        }
        pool.last_failure = Some(why);
    }

    /// Gives the queued calls to the best servers, and opens connections for those that are left.
    fn send(&mut self, sockets: &mut dyn Sockets, now: Instant) {
        let limit = self.settings.service.connections_per_group(self.pools.len());
        for (target, pool) in &mut self.pools {
            if let Some(server) = pool.best(&self.servers, now) {
                let mut missing = 0;
                if server.has_fresh_report(now) {
                    missing =
                        pool.send(&server.address, limit, &mut self.calls, &self.topology, now);
                }
                if now >= server.paused_until {
                    for _ in 0..missing {
                        let link = pool.open(&server.address, &self.settings, sockets, now);
                        self.link_pools.insert(link, *target);
                    }
                }
            }
            for connection in pool.connections.values_mut() {
                connection.flush(sockets, now);
            }
        }
    }

    /// Asks the leaders in use often, and all servers of a group whose leader is in doubt.
    fn ask_for_reports(&mut self, sockets: &mut dyn Sockets, now: Instant) {
        let is_searching = now < self.busy_at + IDLE_INTERVAL && !self.servers.is_any_usable(now);
        let usual = if is_searching { TICK } else { IDLE_INTERVAL };
        let mut intervals = vec![usual; self.servers.all.len()];
        for (target, pool) in &self.pools {
            if now < pool.busy_at + IDLE_INTERVAL {
                let best = pool.best(&self.servers, now);
                for place in self.servers.places(*target) {
                    let interval = interval(&self.servers.all[place], *target, best, now);
                    intervals[place] = interval.min(intervals[place]);
                }
            }
        }
        for (interval, server) in intervals.into_iter().zip(&mut self.servers.all) {
            server.ask(interval, &self.settings, sockets, now);
        }
    }
}

/// Returns how often to ask a server, for the sake of calls that go to `best`.
fn interval(server: &Server, target: Target, best: Option<&Server>, now: Instant) -> Duration {
    let is_own = server.belongs_to(target);
    match best {
        None if is_own => TICK,
        Some(best) if best.address == server.address => BUSY_INTERVAL,
        Some(best) if is_own && (!best.leads(target) || best.is_late(now)) => BUSY_INTERVAL,
        _ => IDLE_INTERVAL,
    }
}
