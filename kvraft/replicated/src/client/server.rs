//! One address, and its connection for reports.
//!
//! A call may rightly take long, but a report never waits for other servers. So a missing report
//! means that its server is dead, frozen, or busy.

use super::connection::{Connection, Event};
use super::error::{Error, ErrorKind};
use super::protocol::Settings;
use super::report::ServerReport;
use super::route::{GroupId, Run, Target};
use kvraft_host::Sockets;
use labrpc::Instant;
use std::time::Duration;

/// A server gets a call only if its last report is younger than this.
pub(crate) const REPORT_LIFETIME: Duration = Duration::from_secs(1);

/// If a report takes this long, the client asks the other servers of the group. It also waits this
/// long for the first report of a server, which may be the leader.
const REPORT_LATE: Duration = Duration::from_millis(250);

/// If a report takes this long, the client turns to another server.
const REPORT_MISSING: Duration = Duration::from_millis(750);

/// A connection that gets no report for this long is replaced. The network may have dropped it.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// The pause before the next connection to a server.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(100);

/// The same if the server refuses the client. Wrong passwords delay the logins of others.
const PAUSE_AFTER_REFUSAL: Duration = Duration::from_secs(2);

pub(crate) struct Server {
    pub address: String,
    /// Its group, by its own last report or else by the plan.
    pub group: Option<GroupId>,
    /// Whether its group has left the store.
    pub has_left: bool,
    /// Whether other servers report an election or a join that it has missed.
    pub is_outdated: bool,
    /// Whether a server of the client's cluster has ever answered at this address.
    pub was_own: bool,
    /// No connection to it is opened before this time.
    pub paused_until: Instant,
    /// What it has replied to `ROUTES`, until it is known to belong to the client's store.
    pub new_routes: Vec<Run>,
    connection: Option<Connection>,
    connected_at: Instant,
    /// When it was last asked for a report.
    asked_at: Option<Instant>,
    state: State,
}

enum State {
    Unknown,
    Reported { report: ServerReport, at: Instant },
    Failed(Error),
}

impl Server {
    pub(crate) fn new(address: &str) -> Self {
        Self {
            address: address.into(),
            group: None,
            has_left: false,
            is_outdated: false,
            was_own: false,
            paused_until: Instant::ZERO,
            new_routes: Vec::new(),
            connection: None,
            connected_at: Instant::ZERO,
            asked_at: None,
            state: State::Unknown,
        }
    }

    pub(crate) fn belongs_to(&self, target: Target) -> bool {
        match target {
            Target::Any => !self.has_left,
            Target::Group(group) => self.group == Some(group),
        }
    }

    pub(crate) fn leads(&self, target: Target) -> bool {
        self.belongs_to(target) && self.report().is_some_and(|it| it.leads)
    }

    pub(crate) fn connection(&mut self) -> Option<&mut Connection> {
        self.connection.as_mut()
    }

    pub(crate) fn report(&self) -> Option<&ServerReport> {
        if let State::Reported { report, .. } = &self.state { Some(report) } else { None }
    }

    /// Drops the servers of all groups from its report, once the topology has them. Otherwise the
    /// memory would grow with the square of their number.
    pub(crate) fn forget_plan(&mut self) {
        if let State::Reported { report, .. } = &mut self.state
            && let Some(store) = &mut report.store
        {
            store.servers = Vec::new();
        }
    }

    /// Returns whether the address isn't the server's own, so that it may lead to others too.
    pub(crate) fn may_be_balancer(&self) -> bool {
        self.report().is_some_and(|it| !it.members.contains(&self.address))
    }

    pub(crate) fn is_untried(&self) -> bool {
        matches!(self.state, State::Unknown)
    }

    /// Returns for how long it has owed a report.
    fn delay(&self, now: Instant) -> Duration {
        match &self.connection {
            Some(connection) if !connection.is_ready() => now.since(connection.active_at),
            _ => Duration::ZERO,
        }
    }

    pub(crate) fn is_late(&self, now: Instant) -> bool {
        self.delay(now) >= REPORT_LATE
    }

    pub(crate) fn answers(&self, now: Instant) -> bool {
        self.report().is_some() && self.delay(now) < REPORT_MISSING
    }

    pub(crate) fn is_usable(&self, now: Instant) -> bool {
        let is_well = self.report().is_some_and(|it| it.trouble.is_none());
        is_well && self.was_own && !self.is_outdated && self.answers(now)
    }

    pub(crate) fn has_fresh_report(&self, now: Instant) -> bool {
        matches!(self.state, State::Reported { at, .. } if now < at + REPORT_LIFETIME)
    }

    /// Returns the kind of its failure, if waiting doesn't help.
    pub(crate) fn refusal(&self) -> Option<ErrorKind> {
        let State::Failed(error) = &self.state else { return None };
        (error.kind() != ErrorKind::Unavailable).then(|| error.kind())
    }

    pub(crate) fn pause(&mut self, why: ErrorKind, now: Instant) {
        let is_refusal = why != ErrorKind::Unavailable;
        self.paused_until =
            now + if is_refusal { PAUSE_AFTER_REFUSAL } else { PAUSE_AFTER_FAILURE };
    }

    pub(crate) fn close(&mut self, sockets: &mut dyn Sockets) {
        if let Some(connection) = self.connection.take() {
            sockets.close(connection.link);
        }
    }

    pub(crate) fn fail(&mut self, error: Error, sockets: &mut dyn Sockets, now: Instant) {
        if !matches!(&self.state, State::Failed(last) if last.kind() == error.kind()) {
            log::warn!("can't use {}: {}", self.address, error.message());
        }
        self.close(sockets);
        self.pause(error.kind(), now);
        self.new_routes.clear();
        self.state = State::Failed(error);
    }

    /// Asks for a report, unless it has been asked within `interval`.
    pub(crate) fn ask(
        &mut self,
        interval: Duration,
        settings: &Settings,
        sockets: &mut dyn Sockets,
        now: Instant,
    ) {
        if self.asked_at.is_some_and(|at| now < at + interval) {
            return;
        }
        // A load balancer may choose a better server for the next connection.
        let has_trouble = self.report().is_some_and(|it| it.trouble.is_some());
        let has_reported = self.connection.as_ref().is_some_and(Connection::is_ready);
        let is_due = now >= self.connected_at + REPORT_LIFETIME;
        if has_trouble && has_reported && is_due && self.may_be_balancer() {
            self.close(sockets);
        }
        match &mut self.connection {
            Some(connection) if connection.is_ready() => {
                connection.ask(now);
                connection.flush(sockets, now);
            }
            None if now >= self.paused_until => {
                let connection = Connection::open(&self.address, settings, sockets, now);
                self.connection = Some(connection.with_routes());
                self.connected_at = now;
            }
            _ => return,
        }
        self.asked_at = Some(now);
    }

    /// Returns whether a new report has arrived.
    pub(crate) fn take_report(
        &mut self,
        sockets: &mut dyn Sockets,
        now: Instant,
    ) -> Result<bool, Error> {
        let Some(connection) = &mut self.connection else { return Ok(false) };
        let mut is_new = false;
        while let Some(Event::Report { report, routes }) = connection.next_event()? {
            if !routes.is_empty() {
                self.new_routes = routes;
            }
            self.state = State::Reported { report, at: now };
            is_new = true;
        }
        connection.flush(sockets, now);
        if self.delay(now) >= REPORT_TIMEOUT {
            return Err(Error::new(ErrorKind::Unavailable, "it doesn't answer"));
        }
        Ok(is_new)
    }

    pub(crate) fn describe(&self, now: Instant) -> String {
        let state = match &self.state {
            State::Failed(error) => error.message(),
            State::Reported { report, .. } if self.answers(now) => {
                report.trouble.unwrap_or("it is up")
            }
            _ => "it doesn't answer",
        };
        format!("{}: {state}", self.address)
    }
}
