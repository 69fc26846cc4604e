//! Asks all servers for reports, and chooses the one that gets the calls.
//!
//! Each server has a connection only for reports. A call may rightly take long, but a report never
//! waits for other servers. So a missing report means that its server is dead, frozen, or busy.

use super::connection::{Connection, Event};
use super::error::{Error, ErrorKind};
use super::protocol::Settings;
use super::report::ServerReport;
use kvraft_host::Sockets;
use labrpc::Instant;
use std::collections::BTreeSet;
use std::time::Duration;

/// The log target, by which users filter.
const LOG: &str = "replicated::client";

/// A server gets calls only if its last report is younger than this.
const REPORT_LIFETIME: Duration = Duration::from_secs(1);

/// A connection that gets no report for this long is replaced. The network may have dropped it.
const REPORT_TIMEOUT: Duration = Duration::from_secs(5);

/// The pause before the next connection to a server.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(100);

/// The same if the server refuses the client. Wrong passwords delay the logins of others.
const PAUSE_AFTER_REFUSAL: Duration = Duration::from_secs(2);

/// For how long other servers are preferred to one that has failed a call despite good reports.
const AVOIDANCE: Duration = Duration::from_secs(10);

/// Reports add no servers beyond this number.
const MAX_SERVERS: usize = 128;

pub struct Server {
    pub address: String,
    /// No connection to it is opened before this time.
    pub paused_until: Instant,
    connection: Option<Connection>,
    state: State,
    /// When it has last failed a call.
    failed_at: Option<Instant>,
}

enum State {
    Unknown,
    Reported { report: ServerReport, at: Instant },
    Failed(Error),
}

impl Server {
    fn new(address: &str) -> Self {
        Self {
            address: address.into(),
            paused_until: Instant::ZERO,
            connection: None,
            state: State::Unknown,
            failed_at: None,
        }
    }

    pub fn report(&self) -> Option<&ServerReport> {
        if let State::Reported { report, .. } = &self.state { Some(report) } else { None }
    }

    /// Returns the kind of its failure, if waiting doesn't help.
    fn refusal(&self) -> Option<ErrorKind> {
        let State::Failed(error) = &self.state else { return None };
        (error.kind() != ErrorKind::Unavailable).then(|| error.kind())
    }

    fn pause(&mut self, error: &Error, now: Instant) {
        let is_refusal = error.kind() != ErrorKind::Unavailable;
        self.paused_until =
            now + if is_refusal { PAUSE_AFTER_REFUSAL } else { PAUSE_AFTER_FAILURE };
    }

    fn close(&mut self, sockets: &mut dyn Sockets) {
        if let Some(connection) = self.connection.take() {
            sockets.close(connection.link);
        }
    }

    fn fail(&mut self, error: Error, sockets: &mut dyn Sockets, now: Instant) {
        if !matches!(&self.state, State::Failed(last) if last.kind() == error.kind()) {
            log::warn!(target: LOG, "can't use {}: {}", self.address, error.message());
        }
        self.close(sockets);
        self.pause(&error, now);
        self.state = State::Failed(error);
    }

    /// Returns whether a new report has arrived.
    fn take_report(&mut self, now: Instant) -> Result<bool, Error> {
        let Some(connection) = &mut self.connection else { return Ok(false) };
        let mut has_events = false;
        while let Some(Event::ServerReport(report)) = connection.next_event()? {
            self.state = State::Reported { report, at: now };
            has_events = true;
        }
        if !connection.is_ready() && now >= connection.active_at + REPORT_TIMEOUT {
            return Err(Error::new(ErrorKind::Unavailable, "it doesn't answer"));
        }
        Ok(has_events)
    }

    fn describe(&self, now: Instant) -> String {
        let state = match &self.state {
            State::Failed(error) => error.message(),
            State::Reported { report, at } if now < *at + REPORT_LIFETIME => {
                report.trouble.unwrap_or("it is up")
            }
            _ => "it doesn't answer",
        };
        format!("{}: {state}", self.address)
    }
}

pub struct Servers {
    /// The user's addresses come first. They are never dropped.
    all: Vec<Server>,
    given: usize,
    /// The id of the client's cluster, and those of the other groups of its store. Empty until the
    /// client has [chosen](Self::choose_cluster).
    clusters: BTreeSet<u64>,
    /// The groups of these clusters. Another cluster with such a name is a restored copy.
    groups: BTreeSet<String>,
    started_at: Instant,
}

impl Servers {
    pub fn new(settings: &Settings, now: Instant) -> Self {
        let clusters = settings.cluster.into_iter().collect();
        let mut servers =
            Self { all: Vec::new(), given: 0, clusters, groups: BTreeSet::new(), started_at: now };
        servers.add(&settings.servers);
        servers.given = servers.all.len();
        servers
    }

    fn add(&mut self, addresses: &[String]) {
        for address in addresses {
            if self.all.len() < MAX_SERVERS && self.find(address).is_none() {
                self.all.push(Server::new(address));
            }
        }
    }

    fn find(&mut self, address: &str) -> Option<&mut Server> {
        self.all.iter_mut().find(|it| it.address == address)
    }

    pub fn connection(&mut self, link: usize) -> Option<&mut Connection> {
        self.all.iter_mut().filter_map(|it| it.connection.as_mut()).find(|it| it.link == link)
    }

    fn reports(&self) -> impl Iterator<Item = &ServerReport> {
        self.all.iter().filter_map(Server::report)
    }

    /// Takes what has arrived. Afterwards, all reports are from the client's cluster, if it has
    /// one.
    pub fn take_reports(&mut self, sockets: &mut dyn Sockets, now: Instant) {
        let mut has_events = false;
        for server in &mut self.all {
            match server.take_report(now) {
                Ok(is_new) => has_events |= is_new,
                Err(error) => server.fail(error, sockets, now),
            }
        }
        if self.clusters.is_empty() {
            let Some(cluster) = self.choose_cluster(now) else { return };
            self.clusters.insert(cluster);
        } else if !has_events {
            return;
        }
        for report in self.all.iter().filter_map(Server::report) {
            let is_own = |it: &ServerReport| self.clusters.contains(&it.cluster);
            let is_new_group = report.group.as_ref().is_some_and(|it| !self.groups.contains(it));
            if is_new_group && self.reports().any(|it| is_own(it) && it.vouches_for(report)) {
                self.clusters.insert(report.cluster);
                self.groups.extend(report.group.clone());
            }
        }
        for place in 0..self.all.len() {
            if let Some(Err(error)) = self.all[place].report().map(|it| self.check(it)) {
                self.all[place].fail(error, sockets, now);
            }
        }
        self.follow_members(sockets, now);
    }

    /// Returns the cluster of more than half of the user's addresses. An address that doesn't
    /// answer in time doesn't count.
    fn choose_cluster(&self, now: Instant) -> Option<u64> {
        let denying = self.all.iter().filter(|it| it.refusal() == Some(ErrorKind::Denied));
        let answering = self.reports().count() + denying.count();
        let voters = if self.has_tried_all(now) { answering } else { self.given };
        let votes =
            |report: &ServerReport| self.reports().filter(|it| report.vouches_for(it)).count();
        Some(self.reports().find(|it| 2 * votes(it) > voters)?.cluster)
    }

    pub fn has_groups(&self) -> bool {
        !self.groups.is_empty()
    }

    fn has_tried_all(&self, now: Instant) -> bool {
        now >= self.started_at + REPORT_LIFETIME
            || !self.all.iter().any(|it| matches!(it.state, State::Unknown))
    }

    /// Checks that a report is from the client's cluster.
    pub fn check(&self, report: &ServerReport) -> Result<(), Error> {
        if self.clusters.contains(&report.cluster) {
            return Ok(());
        }
        let message = format!(
            "it belongs to another cluster, with the id {}. After a restore, connect again",
            report.cluster
        );
        Err(Error::new(ErrorKind::WrongServer, message))
    }

    /// Adds new members. Drops old ones only on a leader's word, since followers can be behind.
    fn follow_members(&mut self, sockets: &mut dyn Sockets, now: Instant) {
        let members: BTreeSet<&str> = self.reports().flat_map(ServerReport::addresses).collect();
        let members: Vec<String> = members.into_iter().map(String::from).collect();
        let mut usable = self.all.iter().filter_map(|it| self.usable_report(it, now));
        if usable.any(|it| it.leads) {
            for mut old in self.all.extract_if(self.given.., |it| !members.contains(&it.address)) {
                old.close(sockets);
            }
        }
        self.add(&members);
    }

    /// Asks each server whose last report is older than `interval`, or was requested before
    /// `since`.
    pub fn ask(
        &mut self,
        (interval, since): (Duration, Instant),
        settings: &Settings,
        sockets: &mut dyn Sockets,
        now: Instant,
    ) {
        for server in &mut self.all {
            let is_outdated = since <= now && server.report().is_some_and(|it| it.asked_at < since);
            if let Some(connection) = &mut server.connection {
                if connection.is_ready() && (is_outdated || now >= connection.active_at + interval)
                {
                    connection.ask(now);
                    connection.flush(sockets, now);
                }
            } else if now >= server.paused_until {
                server.connection = Some(Connection::open(&server.address, settings, sockets, now));
            }
        }
    }

    fn usable_report<'a>(&self, server: &'a Server, now: Instant) -> Option<&'a ServerReport> {
        let State::Reported { report, at } = &server.state else { return None };
        let has_later_leader = |other: &ServerReport| {
            other.cluster == report.cluster && other.term > report.term && other.trouble.is_none()
        };
        let is_current = now < *at + REPORT_LIFETIME && !self.reports().any(has_later_leader);
        (is_current && report.trouble.is_none() && !self.clusters.is_empty()).then_some(report)
    }

    pub fn is_usable(&self, address: &str, now: Instant) -> bool {
        self.all.iter().any(|it| it.address == address && self.usable_report(it, now).is_some())
    }

    /// Returns the server for new calls: the leader, unless that has just failed one.
    pub fn best(&self, now: Instant) -> Option<&Server> {
        let usable = self.all.iter().filter_map(|it| Some((it, self.usable_report(it, now)?)));
        let best = usable.min_by_key(|(server, report)| {
            (server.failed_at.filter(|at| now < *at + AVOIDANCE), !report.leads)
        });
        best.map(|(server, _)| server)
    }

    /// Returns the highest count of writes that a server reports.
    pub fn writes(&self) -> u64 {
        self.reports().map(|it| it.writes).max().unwrap_or(0)
    }

    /// Notes that a server has failed a call, or a connection for calls.
    pub fn avoid(&mut self, address: &str, error: &Error, now: Instant) {
        if let Some(server) = self.find(address) {
            server.failed_at = Some(now);
            server.pause(error, now);
        }
    }

    /// Returns an error if no server can be used, and waiting doesn't help.
    pub fn refusal(&self, now: Instant) -> Option<Error> {
        let is_undecided = self.clusters.is_empty() && self.has_tried_all(now);
        let refusals: Vec<_> = self.all.iter().filter_map(Server::refusal).collect();
        if is_undecided && refusals.contains(&ErrorKind::Denied) {
            return Some(Error::new(ErrorKind::Denied, self.describe(now)));
        }
        if is_undecided && self.reports().next().is_some() {
            let describe =
                |it: &Server| Some(format!("{} has the id {}", it.address, it.report()?.cluster));
            let ids: Vec<_> = self.all.iter().filter_map(describe).collect();
            let message = format!(
                "the addresses belong to different clusters or groups: {}. Name the servers of one",
                ids.join(", ")
            );
            return Some(Error::new(ErrorKind::WrongServer, message));
        }
        let kind = *refusals.first()?;
        (refusals.len() == self.all.len()).then(|| Error::new(kind, self.describe(now)))
    }

    pub fn describe(&self, now: Instant) -> String {
        self.all.iter().map(|it| it.describe(now)).collect::<Vec<_>>().join("; ")
    }
}
