//! The connections that carry the calls for one group, directly or through another group's server.

use super::calls::Calls;
use super::connection::{Connection, Sent};
use super::protocol::Settings;
use super::route::Target;
use super::server::Server;
use super::servers::Servers;
use super::topology::Topology;
use kvraft_host::Sockets;
use labrpc::Instant;
use std::collections::BTreeMap;
use std::time::Duration;

/// A connection without calls is closed after this time.
const IDLE_LIMIT: Duration = Duration::from_secs(30);

/// The same if another server is better, or if it only awaits a read that has ended.
const SHORT_IDLE_LIMIT: Duration = Duration::from_millis(250);

/// For how long other servers are preferred to one that has failed a call despite good reports.
const AVOIDANCE: Duration = Duration::from_secs(10);

pub(crate) struct Pool {
    target: Target,
    /// By their links.
    pub connections: BTreeMap<usize, Connection>,
    /// When servers have last failed a call for this group. They may serve the others well.
    failed_at: BTreeMap<String, Instant>,
    /// Why a call or a connection has last failed, unless there has been a result since.
    pub last_failure: Option<String>,
    /// When the group last had calls.
    pub busy_at: Instant,
    /// When it last gave up a connection to get another server from a load balancer.
    pub rotated_at: Instant,
}

impl Pool {
    pub(crate) fn new(target: Target, now: Instant) -> Self {
        Self {
            target,
            connections: BTreeMap::new(),
            failed_at: BTreeMap::new(),
            last_failure: None,
            busy_at: now,
            rotated_at: now,
        }
    }

    /// Returns the server for new calls.
    pub(crate) fn best<'a>(&self, servers: &'a Servers, now: Instant) -> Option<&'a Server> {
        servers.best(self.target, &self.failed_at, now)
    }

    /// Prefers other servers for a while.
    pub(crate) fn avoid(&mut self, address: &str, now: Instant) {
        self.failed_at.insert(address.into(), now);
    }

    /// Returns whether a copy of the same attempt can still get its reply.
    pub(crate) fn has_pending(&self, copy: Sent, now: Instant) -> bool {
        let is_same = |it: &Sent| (it.tag, it.number) == (copy.tag, copy.number);
        self.connections.values().any(|it| it.sent.iter().any(is_same) && !it.is_silent(now))
    }

    /// Closes the connections that no call needs, and repeats the calls of those that seem stuck.
    ///
    /// Such a connection stays open, and the first reply counts. Otherwise a long call would never
    /// end:
    ///
    /// 1. The call keeps its server busy, which misses a report. The client turns to another one.
    /// 2. The first server has the reply, but no connection. The second server is busy in turn.
    pub(crate) fn review(
        &mut self,
        calls: &mut Calls,
        servers: &Servers,
        topology: &Topology,
        sockets: &mut dyn Sockets,
        now: Instant,
    ) {
        self.failed_at.retain(|_, at| now < *at + AVOIDANCE);
        let best = self.best(servers, now).map(|it| &it.address);
        let has_better = |it: &Connection| best.is_some_and(|best| *best != it.address);
        self.connections.retain(|link, connection| {
            let is_kept = is_needed(connection, has_better(connection), calls, now);
            if !is_kept {
                sockets.close(*link);
            }
            is_kept
        });
        for connection in self.connections.values_mut() {
            if connection.is_idle() || connection.is_retired {
                continue;
            }
            let address = &connection.address;
            let has_lost_server =
                has_better(connection) && !servers.is_usable(self.target, address, now);
            if !has_lost_server && !connection.is_silent(now) {
                continue;
            }
            connection.is_retired = true;
            for copy in &connection.sent {
                if calls.awaits(*copy) {
                    calls.queue(copy.tag, topology);
                }
            }
            if servers.is_usable(self.target, address, now) {
                self.failed_at.insert(address.clone(), now);
                self.last_failure = Some(format!("{address}: it doesn't answer"));
            }
        }
    }

    /// Gives the queued calls to a server, on at most `limit` connections. Returns how many more
    /// connections it could use.
    pub(crate) fn send(
        &mut self,
        address: &str,
        limit: usize,
        calls: &mut Calls,
        topology: &Topology,
        now: Instant,
    ) -> usize {
        let mut ready = 0;
        let mut opening = 0;
        for connection in self.connections.values_mut() {
            if connection.is_retired || connection.address != address {
                continue;
            }
            if !connection.is_ready() {
                opening += 1;
            } else if ready < limit {
                ready += 1;
                calls.send(self.target, connection, topology, now);
            } else if connection.is_idle() {
                connection.is_retired = true;
            }
        }
        calls.ready(self.target).min(limit - ready).saturating_sub(opening)
    }

    /// Opens a connection, and returns its link.
    pub(crate) fn open(
        &mut self,
        to: &str,
        settings: &Settings,
        sockets: &mut dyn Sockets,
        now: Instant,
    ) -> usize {
        let connection = Connection::open(to, settings, sockets, now);
        let link = connection.link;
        self.connections.insert(link, connection);
        link
    }
}

fn is_needed(connection: &Connection, has_better: bool, calls: &Calls, now: Instant) -> bool {
    let silence = now.since(connection.active_at);
    if connection.sent.iter().any(|it| calls.awaits(*it)) {
        true
    } else if connection.is_retired {
        false
    } else if !connection.is_ready() {
        true
    } else if connection.is_idle() {
        silence < if has_better { SHORT_IDLE_LIMIT } else { IDLE_LIMIT }
    } else {
        // A server stops repeating a write when its connection closes.
        connection.sent.iter().all(|it| !it.is_write) && silence < SHORT_IDLE_LIMIT
    }
}
