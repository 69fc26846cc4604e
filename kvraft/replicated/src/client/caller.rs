//! The core of a client: gives calls to the best server, and repeats them when it fails.

use super::calls::{Calls, OnResult};
use super::connection::{Connection, Event};
use super::error::{Error, ErrorKind};
use super::protocol::{Effect, Request, Settings, Verdict};
use super::servers::Servers;
use kvraft_host::Sockets;
use kvraft_resp::Value;
use labrpc::Instant;
use std::collections::BTreeMap;
use std::time::Duration;

/// How often timers are checked while there are calls, and how often servers are asked while none
/// is usable.
const TICK: Duration = Duration::from_millis(50);

/// How often servers are asked while there are calls.
const BUSY_INTERVAL: Duration = Duration::from_millis(250);

/// The same without calls. That only keeps the membership current.
const IDLE_INTERVAL: Duration = Duration::from_secs(2);

/// A connection without calls is closed after this time.
const IDLE_LIMIT: Duration = Duration::from_secs(30);

/// About the time in which all groups hear that a move has ended.
const MOVE_NOTICE: Duration = Duration::from_millis(100);

/// A client without a clock or a thread. Its driver calls [`advance`](Self::advance) after new
/// calls, when the sockets have news, and at the [next wakeup](Self::next_wakeup).
pub struct Caller {
    settings: Settings,
    servers: Servers,
    calls: Calls,
    /// The connections for calls, by their links.
    connections: BTreeMap<usize, Connection>,
    /// Calls wait for a report that was requested at this time or later. A key that has moved
    /// refuses writes with a count from before its move, and leaves their outcome unknown.
    needs_report_since: Instant,
    /// When the program has last waited for something.
    busy_at: Instant,
    /// Why a call or a connection has last failed, unless there has been a result since.
    last_failure: Option<String>,
}

impl Caller {
    /// `seed` names the sessions, so no other client of the cluster may ever have it.
    pub fn new(settings: Settings, seed: u64, now: Instant) -> Self {
        Self {
            servers: Servers::new(&settings, now),
            settings,
            calls: Calls::new(seed),
            connections: BTreeMap::new(),
            needs_report_since: now,
            busy_at: now,
            last_failure: None,
        }
    }

    /// Queues a request. `on_result` gets its reply or its error.
    pub fn call(&mut self, request: Request, on_result: OnResult, now: Instant) {
        let can_meet_move = request.effect != Effect::Read && self.servers.has_groups();
        if can_meet_move && now >= self.busy_at + MOVE_NOTICE {
            self.needs_report_since = now;
        }
        self.calls.add(request, on_result, now + self.settings.timeout);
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
        if self.servers.best(now).is_some() {
            Some(Ok(()))
        } else if now >= started_at + self.settings.timeout {
            Some(Err(self.timeout_error(now)))
        } else {
            self.servers.refusal(now).map(Err)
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
        if self.calls.next_deadline().is_some_and(|deadline| deadline <= now) {
            self.calls.fail_until(now, &self.timeout_error(now));
        }
        self.review_connections(sockets, now);
        self.calls.resume(now);
        let interval = if self.servers.best(now).is_some() {
            self.send(sockets, now);
            BUSY_INTERVAL
        } else {
            if let Some(error) = self.servers.refusal(now) {
                self.calls.fail_queued(&error);
            }
            TICK
        };
        let interval = if now < self.busy_at + IDLE_INTERVAL { interval } else { IDLE_INTERVAL };
        self.servers.ask((interval, self.needs_report_since), &self.settings, sockets, now);
        for connection in self.connections.values_mut() {
            connection.flush(sockets, now);
        }
    }

    fn timeout_error(&self, now: Instant) -> Error {
        let mut message =
            format!("no answer within {:?}. {}", self.settings.timeout, self.servers.describe(now));
        if let Some(failure) = &self.last_failure {
            message = format!("{message}. The last failure was at {failure}");
        }
        Error::new(ErrorKind::Unavailable, message)
    }

    /// Handles all news. It opens no link, because a new link can get an ended link's number.
    fn receive(&mut self, sockets: &mut dyn Sockets, now: Instant) {
        let mut touched = Vec::new();
        sockets.read(now, &mut |link, socket_event| {
            if let Some(connection) = self.connections.get_mut(&link) {
                connection.receive(socket_event, now);
                touched.push(link);
            } else if let Some(connection) = self.servers.connection(link) {
                connection.receive(socket_event, now);
            }
        });
        self.servers.take_reports(sockets, now);
        for link in touched {
            if let Err(error) = self.take_replies(link, now) {
                self.on_failure(link, &error, now);
                self.close(link, error.message(), sockets, now);
            }
        }
    }

    fn take_replies(&mut self, link: usize, now: Instant) -> Result<(), Error> {
        while let Some(connection) = self.connections.get_mut(&link)
            && let Some(event) = connection.next_event()?
        {
            match event {
                Event::ServerReport(report) => self.servers.check(&report)?,
                Event::Reply { tag, value: Value::Error(text) } => {
                    let mut verdict = Verdict::of(&text);
                    // Only the first copy gets a reply that is too long to remember.
                    if verdict == Verdict::Forgotten && self.has_pending_copy(tag, now) {
                        verdict = Verdict::NoAnswer;
                    }
                    self.calls.on_error(tag, verdict, &text, now);
                    if verdict == Verdict::Forgotten {
                        self.needs_report_since = now + MOVE_NOTICE;
                    } else if verdict != Verdict::NoSession && self.calls.contains(tag) {
                        self.on_failure(link, &Error::new(ErrorKind::Unavailable, text), now);
                    }
                }
                Event::Reply { tag, value } => {
                    self.last_failure = None;
                    self.calls.finish(tag, Ok(value));
                }
            }
        }
        Ok(())
    }

    fn on_failure(&mut self, link: usize, error: &Error, now: Instant) {
        let address = &self.connections[&link].address;
        self.servers.avoid(address, error, now);
        self.last_failure = Some(format!("{address}: {}", error.message()));
    }

    /// Closes a connection, and repeats its calls.
    fn close(&mut self, link: usize, why: &str, sockets: &mut dyn Sockets, now: Instant) {
        let connection = self.connections.remove(&link).expect("it is open");
        sockets.close(link);
        for tag in connection.calls {
            self.calls.repeat(tag, &format!("{}: {why}", connection.address), now);
        }
    }

    /// Returns for how long a connection may be silent although its server reports. The network can
    /// drop a single connection.
    fn silence_limit(&self) -> Duration {
        (self.settings.timeout / 3).clamp(Duration::from_secs(2), Duration::from_secs(120))
    }

    /// Returns whether a copy of a call can still get its reply.
    fn has_pending_copy(&self, tag: u64, now: Instant) -> bool {
        let mut holders = self.connections.values().filter(|it| it.calls.contains(&tag));
        holders.any(|it| now < it.active_at + self.silence_limit())
    }

    /// Closes the connections that no call needs, and repeats the calls of those that seem stuck.
    ///
    /// Such a connection stays open, and the first reply counts. Otherwise a long call would never
    /// end:
    ///
    /// 1. The call keeps its server busy, which misses a report. The client turns to another one.
    /// 2. The first server has the reply, but no connection. The second server is busy in turn.
    fn review_connections(&mut self, sockets: &mut dyn Sockets, now: Instant) {
        let best = self.servers.best(now).map(|it| &it.address);
        let (mut useless, mut stuck) = (Vec::new(), Vec::new());
        for (&link, connection) in &self.connections {
            let silence = now.since(connection.active_at);
            let has_better = best.is_some_and(|best| *best != connection.address);
            let is_needed = if connection.is_idle() {
                !connection.is_stuck
                    && silence < if has_better { BUSY_INTERVAL } else { IDLE_LIMIT }
            } else if connection.is_ready() {
                connection.calls.iter().any(|tag| self.calls.contains(*tag))
            } else {
                !connection.is_stuck
            };
            if !is_needed {
                useless.push(link);
            } else if !connection.is_idle() && !connection.is_stuck {
                let has_lost_server =
                    has_better && !self.servers.is_usable(&connection.address, now);
                if has_lost_server || silence >= self.silence_limit() {
                    stuck.push(link);
                }
            }
        }
        for link in useless {
            self.connections.remove(&link);
            sockets.close(link);
        }
        for link in stuck {
            let connection = self.connections.get_mut(&link).expect("it is open");
            connection.is_stuck = true;
            for tag in &connection.calls {
                self.calls.add_copy(*tag);
            }
            if self.servers.is_usable(&connection.address, now) {
                self.on_failure(
                    link,
                    &Error::new(ErrorKind::Unavailable, "it doesn't answer"),
                    now,
                );
            }
        }
    }

    /// Gives the queued calls to the best server, and opens connections for those that are left.
    fn send(&mut self, sockets: &mut dyn Sockets, now: Instant) {
        let Some(server) = self.servers.best(now) else { return };
        if server.report().is_none_or(|it| it.asked_at < self.needs_report_since) {
            return;
        }
        let (service, writes) = (self.settings.service, self.servers.writes());
        let (mut ready, mut opening) = (0, 0);
        for connection in self.connections.values_mut() {
            if connection.is_stuck || connection.address != server.address {
                continue;
            }
            if !connection.is_ready() {
                opening += 1;
                continue;
            }
            ready += 1;
            let free_slots = service.calls_per_connection() - connection.calls.len();
            for _ in 0..free_slots.min(self.calls.queued()) {
                self.calls.send_next(connection, writes, now);
            }
        }
        if now >= server.paused_until {
            for _ in opening..self.calls.queued().min(service.connections_per_server() - ready) {
                let connection = Connection::open(&server.address, &self.settings, sockets, now);
                self.connections.insert(connection.link, connection);
            }
        }
    }
}
