//! Which connections a node keeps when it has too many clients.
//!
//! Only its first commands tell an operator or another group from a client. So a full node still
//! accepts some [surplus](super::AdmissionControl::set_admission) connections. New ones displace
//! old ones, so a leak of connections can't use up these places too.

use super::{Clients, Frontend, Place, Reserve};
use crate::logging::warn;
use labrpc::{Instant, Process};
use std::time::Duration;

/// How many open files are kept for the server itself: for its journal, and for the connections to
/// other servers. Without them it could save no snapshot.
#[cfg(unix)]
const RESERVED_FILES: u64 = 64;

/// How many more are kept for surplus connections.
pub(super) const SURPLUS_FILES: usize = 16;

/// How long a client may take to log in when there are too many clients.
const LOGIN_LIMIT: Duration = Duration::from_secs(3);

/// How many surplus connections there can be, and how long each may take to show its purpose.
pub(super) const MAX_SURPLUS: usize = 256;
pub(super) const SURPLUS_LIMIT: Duration = Duration::from_secs(1);

/// How long an operator's surplus connection stays open without an answer.
const OPERATOR_LIMIT: Duration = Duration::from_secs(300);

/// How often a full node looks for connections that have passed these limits.
const SEARCH_INTERVAL: Duration = Duration::from_millis(500);

/// The log tells of refusals at most once in this time.
const WARNING_PAUSE: Duration = Duration::from_secs(10);

/// Why a connection may stay open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Admission {
    /// It is within the limit on clients.
    Client,
    /// It is beyond the limit, and has shown no reason to stay.
    Surplus,
    /// It is beyond the limit, and has sent only an operator's commands.
    Operator,
}

/// Whether a node takes more clients.
#[derive(Clone, Copy, Debug, Default)]
pub struct Occupancy {
    /// How many clients its options and the limit on open files allow.
    pub limit: usize,
    /// Whether it has that many.
    pub is_full: bool,
}

pub(crate) struct Places {
    /// How many clients the options allow.
    limit: usize,
    /// How many connections the limit on open files allows.
    pub files: usize,
    /// The oldest first.
    surplus: Vec<Surplus>,
    /// How many connections there were at the last count, unless one has been added since.
    pub counted: Option<usize>,
    next_warning: Instant,
}

#[derive(Clone, Copy)]
struct Surplus {
    client: usize,
    is_operator: bool,
}

impl Places {
    pub(crate) fn new(limit: usize) -> Self {
        // Up to half of the files are kept for links.
        let files = allow_connections(limit.saturating_add(MAX_SURPLUS).saturating_mul(2));
        Self { limit, files, surplus: Vec::new(), counted: None, next_warning: Instant::ZERO }
    }

    /// Gives a second port files for this many clients, but at most a quarter. Returns how many.
    pub(crate) fn share_files(&mut self, wanted: usize) -> usize {
        let own = self.limit.saturating_add(MAX_SURPLUS);
        let files = allow_connections(own.max(wanted).saturating_mul(4));
        let shared = wanted.min(files / 4);
        self.files = files - shared;
        shared
    }

    /// Returns how many clients are possible if some open files are kept for other connections.
    pub(crate) fn limit(&self, spare_files: usize) -> usize {
        self.limit.min(self.files - spare_files.min(self.files / 2))
    }

    pub(crate) fn add(&mut self, client: usize, place: Place) {
        self.counted = None;
        // A surplus connection that has ended may have had the same number.
        self.surplus.retain(|it| it.client != client);
        if place == Place::Surplus {
            self.surplus.push(Surplus { client, is_operator: false });
        }
    }
}

impl Clients {
    /// Returns as what one more connection can be served.
    pub(crate) fn admit<P: Process>(
        &mut self,
        frontend: &mut impl Frontend<P>,
        now: Instant,
    ) -> Option<Place> {
        let Occupancy { limit, is_full } = self.count_places(frontend, now);
        if is_full && now >= self.places.next_warning {
            self.places.next_warning = now + WARNING_PAUSE;
            warn!(
                "refused a client: the limit on open files (ulimit -n) or that on clients allows \
                 {limit} clients"
            );
        }
        let is_crowded =
            self.places.surplus.len() >= MAX_SURPLUS || self.len() >= self.places.files;
        if is_crowded && let Some(client) = self.next_to_displace() {
            self.refuse(client, frontend);
        }
        let has_file = self.len() < self.places.files;
        if has_file && !is_full {
            return Some(Place::Client);
        }
        let extension = frontend.extension()?;
        if has_file && extension.takes_surplus() {
            return Some(Place::Surplus);
        }
        extension.on_refused();
        None
    }

    /// Returns the surplus connection that has been idle longest: among those of operators if they
    /// are the majority, and otherwise among the others. So neither kind can keep out the other.
    fn next_to_displace(&self) -> Option<usize> {
        let all = &self.places.surplus;
        let is_operator = 2 * all.iter().filter(|it| it.is_operator).count() > all.len();
        let of_kind = all.iter().filter(|it| it.is_operator == is_operator).map(|it| it.client);
        of_kind.min_by_key(|client| self.connections[*client].sent_at)
    }

    /// Finds out what has become of the surplus connections, and tells the frontend whether the
    /// node is full.
    pub(super) fn count_places<P: Process>(
        &mut self,
        frontend: &mut impl Frontend<P>,
        now: Instant,
    ) -> Occupancy {
        let Self { places, connections, .. } = self;
        let (mut clients, mut spare_files) = (connections.len(), 0);
        if let Some(extension) = frontend.extension().filter(|it| it.takes_surplus()) {
            let Reserve { links: reserved, used: links } = extension.reserve();
            places.surplus.retain(|it| connections.contains(it.client));
            places.surplus.retain_mut(|it| {
                let is_link = extension.is_link(it.client);
                it.is_operator = is_link || extension.admission(it.client) == Admission::Operator;
                !is_link || links > reserved
            });
            clients = clients.saturating_sub(places.surplus.len() + links.min(reserved));
            spare_files = reserved + SURPLUS_FILES;
        }
        places.counted = Some(connections.len());
        let limit = places.limit(spare_files);
        // A library's handshake can pass for an operator's. It must work once there is room.
        while clients < limit
            && let Some(extension) = frontend.extension()
            && let Some(newest) = places.surplus.iter().rposition(|it| it.is_operator)
        {
            extension.set_admission(places.surplus.remove(newest).client, Admission::Client);
            clients += 1;
        }
        let occupancy = Occupancy { limit, is_full: clients >= limit };
        if let Some(extension) = frontend.extension() {
            extension.on_occupancy(occupancy);
        }
        if (occupancy.is_full && clients > 0) || !places.surplus.is_empty() {
            self.look_at(now + SEARCH_INTERVAL);
        }
        occupancy
    }

    /// Closes the surplus connections whose time is over. A full node also closes those that don't
    /// log in. It can't leave that to the next client, because a load balancer sends it none.
    pub(super) fn free_places<P: Process>(
        &mut self,
        frontend: &mut impl Frontend<P>,
        now: Instant,
    ) {
        let is_full = self.count_places(frontend, now).is_full;
        for Surplus { client, is_operator } in self.places.surplus.clone() {
            let connection = &self.connections[client];
            let end = if is_operator {
                connection.sent_at + OPERATOR_LIMIT
            } else {
                connection.since + SURPLUS_LIMIT
            };
            // A long turn may have kept the node from reading its login.
            let has_input = connection.is_unread && now < end + LOGIN_LIMIT;
            if now >= end && !has_input {
                self.refuse(client, frontend);
            }
        }
        if is_full {
            self.connections.retain(|client, connection| {
                let is_late = now >= connection.since + LOGIN_LIMIT && frontend.is_stranger(client);
                if is_late {
                    frontend.close(client);
                }
                !is_late
            });
        }
    }

    /// Tells a surplus connection that there are too many, and closes it.
    fn refuse<P: Process>(&mut self, client: usize, frontend: &mut impl Frontend<P>) {
        self.places.surplus.retain(|it| it.client != client);
        let mut stream = self.connections.remove(client).stream;
        stream.queue(frontend.too_many_clients());
        // The client may have gone already.
        let _ = stream.flush();
        frontend.close(client);
    }
}

/// Returns how many connections the limit on open files allows, after an attempt to raise it for
/// this many. It is the limit of the whole process, which may be a user's program.
#[cfg(unix)]
fn allow_connections(wanted: usize) -> usize {
    use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
    /// Older macOS refuses a higher limit, although it reports no maximum.
    const OPEN_MAX: u64 = 10_240;
    let Rlimit { current, maximum } = getrlimit(Resource::Nofile);
    let wanted = (wanted as u64).saturating_add(RESERVED_FILES).min(maximum.unwrap_or(u64::MAX));
    for files in [wanted, wanted.min(OPEN_MAX)] {
        let is_enough = current.is_none_or(|it| it >= files);
        if is_enough
            || setrlimit(Resource::Nofile, Rlimit { current: Some(files), maximum }).is_ok()
        {
            break;
        }
    }
    let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    files.saturating_sub(RESERVED_FILES) as usize
}

#[cfg(not(unix))]
fn allow_connections(_: usize) -> usize {
    usize::MAX
}
