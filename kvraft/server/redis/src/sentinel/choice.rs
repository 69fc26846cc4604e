//! Which server the clients of Sentinel should use.
//!
//! Every server takes every command, so a follower can stand in for a leader that has no room. Each
//! follower sends the leader a [`Report`], and gets its [`Choice`]. So all name the same server.
//! Both are only advice: they stay out of the log, and a wrong one costs a client a retry.

use labrpc::Instant;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// The leader doesn't choose a server whose latest report is this old.
const MAX_AGE: Duration = Duration::from_secs(2);

/// What a server says of itself. Servers send this to each other, without the names of the fields.
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Report {
    /// Its number, from 1.
    pub server: usize,
    pub takes_clients: bool,
    pub sentinel_port: Option<u16>,
}

/// The reply to a [`Report`], in the same encoding.
#[derive(Serialize, Deserialize)]
pub(crate) struct Choice {
    pub master: usize,
    /// The latest reports of all servers.
    pub reports: Vec<Report>,
}

/// The reports that a leader has got lately.
#[derive(Default)]
pub(crate) struct Reports {
    by_server: BTreeMap<usize, (Instant, Report)>,
    chosen: usize,
}

impl Reports {
    pub(crate) fn add(&mut self, report: Report, now: Instant) {
        self.by_server.insert(report.server, (now, report));
    }

    /// Chooses a server that takes clients: the leader, else the previous choice, else any. If
    /// there is none, chooses the leader.
    pub(crate) fn choose(&mut self, leader: Report, now: Instant) -> Choice {
        self.add(leader, now);
        self.by_server.retain(|_, (at, _)| now < *at + MAX_AGE);
        let reports: Vec<Report> = self.by_server.values().map(|(_, report)| *report).collect();
        let able = reports.iter().filter(|it| it.takes_clients).map(|it| it.server);
        let best = able.min_by_key(|it| (*it != leader.server, *it != self.chosen));
        self.chosen = best.unwrap_or(leader.server);
        Choice { master: self.chosen, reports }
    }
}
