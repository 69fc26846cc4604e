//! What a program sees of its server.

use super::difference::Difference;
use super::error::ServerError;
use super::pending::Watcher;
use kvraft_host::Member;
use kvraft_host::thread::lock;
use serde::{Serialize, Serializer};
use std::sync::{Arc, Mutex};

/// The state of a server, as it was a moment ago.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Status {
    /// The number of this server, from 1.
    pub id: usize,
    /// The number of the leader, if this server hears one.
    pub leader: Option<usize>,
    /// The servers, as far as this one knows that their [changes](crate::Admin) are committed.
    #[serde(serialize_with = "serialize_members")]
    pub members: Arc<[Member]>,
    /// The numbers of the voters that haven't answered this server for 3.5 seconds. Only the leader
    /// hears all servers, so it is empty at the others.
    pub missing_voters: Vec<usize>,
    /// The latest term that this server knows. Each term has at most one leader.
    pub term: u64,
    /// The term, if this server leads and has applied an entry of that term, and so all operations
    /// of earlier leaders.
    ///
    /// A server that is cut off or frozen learns late that another one leads. So pass the term to
    /// [`call_as_leader`](crate::Replica::call_as_leader). Terms begin again after a restore, so an
    /// outside system needs a [fencing token](crate::Replica::wait_for_leadership) instead.
    pub leading_term: Option<u64>,
    /// The [index](crate::At::index) up to which this server has applied the log.
    pub applied: u64,
    /// The [level](crate::At::level) of this server's state.
    pub level: u16,
    /// How this server differs from others. A difference from a server is forgotten when one of the
    /// two restarts or is removed, and found again if it lasts.
    pub difference: Option<Difference>,
    /// The last index at which this server's state was compared with another server's.
    pub compared_up_to: u64,
    /// Why the state can't be saved and loaded. The server keeps its whole log instead, and refuses
    /// writes when that is too long.
    pub snapshot_error: Option<String>,
    /// `Ok` if the server was stopped, and the reason if it has ended by itself.
    pub ended: Option<Result<(), ServerError>>,
    /// Whether the server has loaded what it can without other servers.
    #[serde(skip)]
    pub(crate) has_started: bool,
}

fn serialize_members<S: Serializer>(members: &[Member], serializer: S) -> Result<S::Ok, S::Error> {
    members.serialize(serializer)
}

/// The latest status, and the closures that wait for another one.
///
/// Closures are run, finished and dropped without the lock, because they may use their server.
pub(crate) struct SharedStatus(Mutex<Watched>);

struct Watched {
    status: Status,
    watchers: Vec<Box<dyn Watcher<Status>>>,
    /// Whether a watcher hasn't seen this status.
    is_unseen: bool,
}

impl SharedStatus {
    pub(crate) fn new(status: Status) -> Self {
        Self(Mutex::new(Watched { status, watchers: Vec::new(), is_unseen: false }))
    }

    pub(crate) fn get(&self) -> Status {
        lock(&self.0).status.clone()
    }

    /// Shows the status to a watcher now, and after each change until it has a result. If the
    /// status changes meanwhile, `wake` must make the server [publish](Self::publish).
    pub(crate) fn watch(&self, mut watcher: Box<dyn Watcher<Status>>, wake: impl FnOnce()) {
        let seen = self.get();
        if watcher.look(&seen) {
            return watcher.finish();
        }
        if seen.ended.is_some() {
            return;
        }
        let mut watched = lock(&self.0);
        if watched.status.ended.is_some() {
            drop(watched);
            return self.watch(watcher, wake);
        }
        if watched.status != seen {
            watched.is_unseen = true;
            wake();
        }
        // The status of an idle server doesn't change, so nothing else would drop the watchers
        // that the program has given up. Doubling the room keeps the cost of that constant.
        let watchers = &mut watched.watchers;
        let mut unwanted = Vec::new();
        if watchers.len() == watchers.capacity() {
            unwanted.extend(watchers.extract_if(.., |it| !it.is_wanted()));
            watchers.reserve(watchers.len());
        }
        watchers.push(watcher);
        drop(watched);
        drop(unwanted);
    }

    /// Only the server's thread may call this.
    pub(crate) fn publish(&self, status: &Status) {
        let mut watched = lock(&self.0);
        if watched.status == *status && !watched.is_unseen {
            return;
        }
        watched.status.clone_from(status);
        watched.is_unseen = false;
        let mut watchers = std::mem::take(&mut watched.watchers);
        drop(watched);
        for watcher in watchers.extract_if(.., |it| !it.is_wanted() || it.look(status)) {
            watcher.finish();
        }
        lock(&self.0).watchers.append(&mut watchers);
    }

    /// Publishes the last status, and ends all waits.
    pub(crate) fn end(&self, result: Result<(), ServerError>) {
        self.publish(&Status {
            leader: None,
            leading_term: None,
            missing_voters: Vec::new(),
            ended: Some(result),
            ..self.get()
        });
        // The other watchers answer `Error::Stopped` when they are dropped.
        let others = std::mem::take(&mut lock(&self.0).watchers);
        drop(others);
    }
}
