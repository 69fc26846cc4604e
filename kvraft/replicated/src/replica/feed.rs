//! Delivers the new rows of a table to an outside system.

use super::backlogs::{Backlog, MAX_COUNTED};
use super::cursors::{Cursor, CursorMove};
use super::error::Error;
use super::machine::Machine;
use super::ops::{self, Op};
use super::pending::Pending;
use super::reads::ReadKind;
use super::requests::Request;
use super::service::MachineService;
use super::{Replica, Shared};
use crate::Table;
use crate::state::cbor::{self, STATE_DEPTH};
use kvraft_host::thread::lock;
use labgob::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::ops::Bound;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};

const LOG: &str = "replicated::feeds";

const DEFAULT_LIMIT: usize = 1_000;

/// Says that a server leads: see [`Replica::wait_for_leadership`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
#[non_exhaustive]
pub struct Leadership {
    /// The term, for [`call_as_leader`](Replica::call_as_leader).
    pub term: u64,
    /// A number that is higher for each leader, also in a cluster that is restored from a backup.
    /// An outside system should refuse a lower one than it has seen. It is below 2⁵³.
    pub fencing_token: u64,
}

impl Leadership {
    /// Returns that of the last leader which has asked for a token.
    fn of<M: Machine>(service: &MachineService<M>) -> Option<Self> {
        let cursors = service.cursors()?;
        Some(Self { term: cursors.term, fencing_token: cursors.fencing_token })
    }
}

impl<M: Machine> Replica<M> {
    /// Waits until this server leads and has applied all earlier operations, without a timeout.
    /// It returns a fencing token for a task that writes to an outside system.
    pub fn wait_for_leadership(&self) -> Pending<Leadership> {
        self.shared.read(ReadKind::AsLeader, |state| Leadership::of(state.service()).map(Ok))
    }

    /// Returns a feed of the table that `select` returns. All feeds with this `name` share one
    /// cursor, which begins before the table's first row.
    ///
    /// **New rows need higher keys than all earlier rows,** such as [`At::index`](crate::At::index).
    pub fn feed<K, V>(
        &self,
        name: impl Into<String>,
        select: impl Fn(&M) -> &Table<K, V> + Send + Sync + 'static,
    ) -> Feed<M, K, V> {
        let source =
            Source { name: name.into(), select: Box::new(select), missed: Mutex::default() };
        Feed {
            server: Arc::clone(&self.shared),
            source: Arc::new(source),
            limit: DEFAULT_LIMIT,
            announced: None,
        }
    }
}

/// Delivers the rows of a [`Table`] to an outside system: from the leader, in the order of their
/// keys, and at least once. Run the same loop on every server.
///
/// The servers replicate a *cursor*, which is the key of the last row that is delivered. The feed
/// doesn't see a row that is inserted or changed at or below the cursor, or removed before it is
/// delivered.
///
/// ```no_run,standalone_crate
/// # use replicated::{At, Error, Machine, Replica, Table};
/// # #[derive(Default, serde::Serialize, serde::Deserialize)]
/// # struct Ledger { journal: Table<u64, String> }
/// # impl Machine for Ledger { type Op = (); type Reply = (); fn apply(&mut self, _: &(), _: At) {} }
/// # fn send(_: u64, _: Vec<(&u64, &String)>) -> std::io::Result<()> { Ok(()) }
/// # fn deliver(server: Replica<Ledger>) {
/// let feed = server.feed("warehouse", |ledger| &ledger.journal);
/// while let Ok(batch) = feed.next().wait() {
///     if send(batch.fencing_token(), batch.iter().collect()).is_ok() {
///         // After an error, this leader or the next one gets the rows again.
///         let _ = batch.done().wait();
///     } else {
///         std::thread::sleep(std::time::Duration::from_secs(1));
///     }
/// }
/// # }
/// ```
pub struct Feed<M: Machine, K, V> {
    server: Arc<Shared<M>>,
    source: Arc<Source<M, K, V>>,
    limit: usize,
    /// The highest token of a batch that is done, if the feed announces leaders.
    announced: Option<Arc<AtomicU64>>,
}

type Select<M, K, V> = Box<dyn Fn(&M) -> &Table<K, V> + Send + Sync>;

struct Source<M, K, V> {
    name: String,
    select: Select<M, K, V>,
    missed: Mutex<MissedRows>,
}

/// Notices the rows that a table gets while its feed finds nothing after the cursor.
#[derive(Default)]
struct MissedRows {
    /// When the feed last found nothing: the term and the cursor's moves, and the table's inserts.
    last: Option<((u64, u64), u64)>,
    count: u64,
}

impl MissedRows {
    fn on_no_rows(&mut self, feed: &str, position: (u64, u64), inserts: u64) {
        let Some((last_position, last_inserts)) = self.last.replace((position, inserts)) else {
            return;
        };
        if position != last_position || inserts <= last_inserts {
            return;
        }
        let before = self.count;
        self.count += inserts - last_inserts;
        // There is a line each time the count doubles.
        if self.count.checked_ilog2() != before.checked_ilog2() {
            log::warn!(target: LOG,
                "the feed {feed:?} has missed rows, at least {}: their keys aren't above its cursor, \
                 or they were removed at once. Use keys that grow, such as `at.index`",
                self.count
            );
        }
    }
}

impl<M: Machine, K, V> Feed<M, K, V>
where
    K: Ord + Clone + Serialize + DeserializeOwned + Send + Sync + 'static,
    V: Send + Sync + 'static,
{
    /// Sets how many rows a batch has at most, from 1. The default is 1,000.
    #[must_use]
    pub fn limit(self, rows: usize) -> Self {
        Self { limit: rows.max(1), ..self }
    }

    /// Gives each leader a batch at once, which is empty if no rows wait. So the outside system
    /// learns the new [token](Batch::fencing_token) and the [cursor](Batch::after) without a new
    /// row, and can drop the rows that a restore has lost.
    ///
    /// This feed and its clones remember that the batch is done, so make the feed outside of your
    /// loop. Added in version 0.6.0.
    #[must_use]
    pub fn announce_leaders(self) -> Self {
        Self { announced: Some(Arc::default()), ..self }
    }

    /// Waits until this server leads and the table has rows after the cursor, without a timeout.
    /// It returns the same rows again until a batch is [done](Batch::done).
    ///
    /// # Errors
    /// If the server has ended, if `select` panics, or if the cursor isn't a key of this table.
    pub fn next(&self) -> Pending<Batch<M, K, V>> {
        self.server.backlogs.add(&self.source.name, self.source.clone());
        let feed = self.clone();
        self.server.read(ReadKind::AsLeader, move |state| feed.batch(state.service()).transpose())
    }

    /// Reads the key of the last row that is delivered, linearizably and at any server.
    pub fn cursor(&self) -> Pending<Option<K>> {
        let source = Arc::clone(&self.source);
        self.server.read(ReadKind::Linearizable, move |state| {
            Some(source.cursor(state.service()).map(|(key, _)| key))
        })
    }

    fn batch(&self, service: &MachineService<M>) -> Result<Option<Batch<M, K, V>>, Error> {
        let Some(leadership) = Leadership::of(service) else { return Ok(None) };
        let table = (self.source.select)(&service.machine);
        let (after, moves) = self.source.cursor(service)?;
        let rows: Vec<_> =
            table.shared_rows(&keys_after(after.as_ref())).take(self.limit).cloned().collect();
        let must_announce =
            self.announced.as_ref().is_some_and(|it| it.load(Relaxed) < leadership.fencing_token);
        if rows.is_empty() && !must_announce {
            let Source { name, missed, .. } = &*self.source;
            lock(missed).on_no_rows(name, (leadership.term, moves), table.inserts);
            return Ok(None);
        }
        let to = Cursor { key: encode_key(rows.last().map(|(key, _)| key))?, moves: moves + 1 };
        Ok(Some(Batch {
            server: Arc::clone(&self.server),
            rows,
            after,
            fencing_token: leadership.fencing_token,
            announced: self.announced.clone(),
            done: CursorMove { feed: self.source.name.clone(), term: leadership.term, to },
        }))
    }
}

fn keys_after<K>(cursor: Option<&K>) -> (Bound<&K>, Bound<&K>) {
    (cursor.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded)
}

fn encode_key<K: Serialize>(key: Option<&K>) -> Result<Bytes, Error> {
    match key {
        Some(key) => ops::encode(key).map_err(Error::BadState),
        None => Ok(Bytes::default()),
    }
}

impl<M: Machine, K: Ord + DeserializeOwned, V> Backlog<M> for Source<M, K, V> {
    fn waiting_rows(&self, service: &MachineService<M>) -> Option<usize> {
        let (after, _) = self.cursor(service).ok()?;
        let table = (self.select)(&service.machine);
        Some(table.shared_rows(&keys_after(after.as_ref())).take(MAX_COUNTED).count())
    }
}

impl<M: Machine, K: DeserializeOwned, V> Source<M, K, V> {
    /// Returns the key of the cursor, and how often it has moved.
    fn cursor(&self, service: &MachineService<M>) -> Result<(Option<K>, u64), Error> {
        let name = &self.name;
        let Some(Cursor { key, moves }) = service.cursors().and_then(|it| it.of(name)) else {
            return Ok((None, 0));
        };
        if key.is_empty() {
            return Ok((None, *moves));
        }
        match cbor::decode(key, STATE_DEPTH) {
            Ok(key) => Ok((Some(key), *moves)),
            Err(why) => Err(Error::BadState(format!(
                "the cursor of the feed {name:?} isn't a key of its table: {why}. Each table \
                 needs a feed with its own name"
            ))),
        }
    }
}

impl<M: Machine, K, V> Clone for Feed<M, K, V> {
    fn clone(&self) -> Self {
        Self {
            server: Arc::clone(&self.server),
            source: Arc::clone(&self.source),
            limit: self.limit,
            announced: self.announced.clone(),
        }
    }
}

impl<M: Machine, K, V> fmt::Debug for Feed<M, K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Feed").field(&self.source.name).finish()
    }
}

/// Rows that a [`Feed`] has to deliver. There is at least one, unless the feed
/// [announces leaders](Feed::announce_leaders).
#[must_use = "the feed returns these rows again until they are `done`"]
pub struct Batch<M: Machine, K, V> {
    server: Arc<Shared<M>>,
    rows: Vec<(K, Arc<V>)>,
    after: Option<K>,
    fencing_token: u64,
    announced: Option<Arc<AtomicU64>>,
    done: CursorMove,
}

impl<M: Machine, K, V> Batch<M, K, V> {
    /// Returns the rows, in the order of their keys.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> + ExactSizeIterator + Clone {
        self.rows.iter().map(|(key, value)| (key, &**value))
    }

    /// Returns the cursor: the key of the last row before this batch, if one was delivered. After a
    /// restore, the outside system can have later rows that the new cluster never had.
    pub fn after(&self) -> Option<&K> {
        self.after.as_ref()
    }

    /// Returns the [fencing token](Leadership::fencing_token) of this leader.
    pub fn fencing_token(&self) -> u64 {
        self.fencing_token
    }

    /// Moves the cursor past these rows. Call it when the outside system has stored them. After an
    /// error, they may be delivered again.
    pub fn done(self) -> Pending<()> {
        self.end_announcement();
        if !self.rows.is_empty() {
            return self.move_cursor();
        }
        let (promise, pending) = Pending::new();
        let _ = promise.send(Ok(()));
        pending
    }

    /// Moves the cursor to any key, or before the first row for `None`. Call it in place of
    /// [`done`](Batch::done) if the outside system has lost rows, or has later ones already. Like
    /// `done`, it does nothing if another batch has moved the cursor meanwhile.
    ///
    /// Added in version 0.6.0. Earlier feeds fail with [`Error::BadState`] while a cursor is back
    /// at `None`.
    pub fn resume_after(mut self, key: Option<&K>) -> Pending<()>
    where
        K: Serialize,
    {
        self.done.to.key = match encode_key(key) {
            Ok(key) => key,
            Err(error) => return Pending::failed(error),
        };
        self.end_announcement();
        self.move_cursor()
    }

    fn end_announcement(&self) {
        if let Some(announced) = &self.announced {
            announced.fetch_max(self.fencing_token, Relaxed);
        }
    }

    fn move_cursor(self) -> Pending<()> {
        let op = Op::MoveCursor(Box::new(self.done));
        self.server.send(labgob::encoded_len(&op), |permit| Request::move_cursor(op, permit))
    }
}

impl<M: Machine, K: fmt::Debug, V: fmt::Debug> fmt::Debug for Batch<M, K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut batch = f.debug_struct("Batch");
        batch.field("fencing_token", &self.fencing_token).field("after", &self.after);
        batch.field("rows", &self.rows).finish_non_exhaustive()
    }
}
