//! Delivers the new rows of a table to an outside system.

use super::backlogs::{Backlog, MAX_COUNTED};
use super::cursors::{Cursor, CursorMove};
use super::error::Error;
use super::machine::Machine;
use super::ops::{self, Op};
use super::pending::Pending;
use super::reads::ReadKind;
use super::request::Request;
use super::service::MachineService;
use super::tally::{StoredTally, Tally};
use super::{Replica, Shared};
use crate::Table;
use crate::state::cbor::{self, STATE_DEPTH};
use labgob::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::fmt;
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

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
    /// Give new rows growing keys, such as [`At::index`](crate::At::index).
    pub fn feed<K, V>(
        &self,
        name: impl Into<String>,
        select: impl Fn(&M) -> &Table<K, V> + Send + Sync + 'static,
    ) -> Feed<M, K, V> {
        let source = Source { name: name.into(), select: Box::new(select) };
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
/// The servers replicate a *cursor*, which is the key of the last row that is delivered. If a row
/// is inserted at or below the cursor, or removed before it is delivered, the feed fails with
/// [`Error::SkippedRows`]. It doesn't deliver a row again when its value changes.
///
/// ```no_run,standalone_crate
/// # use replicated::{At, Error, Machine, Replica, Table};
/// # #[derive(Default, serde::Serialize, serde::Deserialize)]
/// # struct Ledger { journal: Table<u64, String> }
/// # impl Machine for Ledger { type Op = (); type Reply = (); fn apply(&mut self, _: &(), _: At) {} }
/// # fn send(_: u64, _: Vec<(&u64, &String)>) -> std::io::Result<()> { Ok(()) }
/// # fn deliver(server: Replica<Ledger>) -> Result<(), Error> {
/// let feed = server.feed("warehouse", |ledger| &ledger.journal);
/// loop {
///     let batch = feed.next().wait()?;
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

#[derive(Clone, Copy, PartialEq, Eq)]
enum OnSkip {
    Fail,
    Deliver,
}

type Select<M, K, V> = Box<dyn Fn(&M) -> &Table<K, V> + Send + Sync>;

struct Source<M, K, V> {
    name: String,
    select: Select<M, K, V>,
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
    /// loop.
    #[must_use]
    pub fn announce_leaders(self) -> Self {
        Self { announced: Some(Arc::default()), ..self }
    }

    /// Waits until this server leads and the table has rows after the cursor, without a timeout.
    /// It returns the same rows again until a batch is [done](Batch::done).
    ///
    /// # Errors
    /// If rows were [skipped](Error::SkippedRows), if the server has ended, if `select` panics, or
    /// if the cursor isn't a key of this table.
    pub fn next(&self) -> Pending<Batch<M, K, V>> {
        self.wait_for_batch(OnSkip::Fail)
    }

    /// Does what [`next`](Self::next) does, but returns a batch in place of
    /// [`Error::SkippedRows`], even an empty one. To go on without the skipped rows, call its
    /// [`done`](Batch::done). To deliver those behind the cursor, call
    /// [`resume_after`](Batch::resume_after).
    pub fn next_despite_skips(&self) -> Pending<Batch<M, K, V>> {
        self.wait_for_batch(OnSkip::Deliver)
    }

    fn wait_for_batch(&self, on_skip: OnSkip) -> Pending<Batch<M, K, V>> {
        self.server.backlogs.add(&self.source.name, self.source.clone());
        let feed = self.clone();
        self.server
            .read(ReadKind::AsLeader, move |state| feed.batch(state.service(), on_skip).transpose())
    }

    /// Reads the key of the last row that is delivered, linearizably and at any server.
    pub fn cursor(&self) -> Pending<Option<K>> {
        let source = Arc::clone(&self.source);
        self.server.read(ReadKind::Linearizable, move |state| {
            Some(source.cursor(state.service()).map(|(key, _)| key))
        })
    }

    fn batch(
        &self,
        service: &MachineService<M>,
        on_skip: OnSkip,
    ) -> Result<Option<Batch<M, K, V>>, Error> {
        let Some(cursors) = service.cursors() else { return Ok(None) };
        let name = &self.source.name;
        let table = (self.source.select)(&service.machine);
        let (after, moves) = self.source.cursor(service)?;
        let tally = StoredTally::of(cursors, name);
        let skipped = match (tally.present, cursors.of(name)) {
            (Some(earlier), Some(cursor)) => {
                Tally::new(table, after.as_ref(), cursor).skipped_since(&earlier)
            }
            _ => 0,
        };
        if skipped > 0 && on_skip == OnSkip::Fail {
            let error = Error::SkippedRows(skipped);
            log::error!("{name:?}: {error}");
            return Err(error);
        }
        let rows: Vec<_> =
            table.shared_rows(&keys_after(after.as_ref())).take(self.limit).cloned().collect();
        let must_announce =
            self.announced.as_ref().is_some_and(|it| it.load(Relaxed) < cursors.fencing_token);
        if rows.is_empty() && !must_announce && skipped == 0 {
            return Ok(None);
        }
        let last = rows.last().map(|(key, _)| key).or(after.as_ref());
        let to = Cursor { key: encode_key(last)?, moves: moves + 1 };
        Ok(Some(Batch {
            server: Arc::clone(&self.server),
            rows,
            after,
            table: table.clone(),
            tally,
            has_skipped: skipped > 0,
            fencing_token: cursors.fencing_token,
            announced: self.announced.clone(),
            done: CursorMove { feed: name.clone(), term: cursors.term, to },
        }))
    }
}

fn keys_after<K>(cursor: Option<&K>) -> (Bound<&K>, Bound<&K>) {
    (cursor.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded)
}

fn encode_key<K: Serialize + DeserializeOwned>(key: Option<&K>) -> Result<Bytes, Error> {
    match key {
        Some(key) => ops::encode(key, STATE_DEPTH).map_err(Error::BadState),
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
    /// The table from which the rows were read.
    table: Table<K, V>,
    tally: StoredTally,
    has_skipped: bool,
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
    /// error, they may be delivered again. The move goes on if its result is dropped.
    pub fn done(self) -> Pending<()>
    where
        K: Ord,
    {
        self.end_announcement();
        if !self.rows.is_empty() || self.has_skipped {
            let last = self.rows.last().map(|(key, _)| key).or(self.after());
            let tally = Tally::new(&self.table, last, &self.done.to);
            return self.move_cursor(Some(tally));
        }
        let (promise, pending) = Pending::new();
        let _ = promise.send(Ok(()));
        pending
    }

    /// Moves the cursor to any key, or before the first row for `None`. Call it in place of
    /// [`done`](Batch::done) if the outside system has lost rows, or has later ones already. Like
    /// `done`, it does nothing if another batch has moved the cursor meanwhile.
    pub fn resume_after(mut self, key: Option<&K>) -> Pending<()>
    where
        K: Ord + Serialize + DeserializeOwned,
    {
        self.done.to.key = match encode_key(key) {
            Ok(key) => key,
            Err(error) => return Pending::failed(error),
        };
        self.end_announcement();
        // The program itself skips the rows that the table may yet get up to such a key.
        let is_ahead = key > self.table.last_key_value().map(|(last, _)| last).max(self.after());
        let tally = if is_ahead { None } else { Some(Tally::new(&self.table, key, &self.done.to)) };
        self.move_cursor(tally)
    }

    fn end_announcement(&self) {
        if let Some(announced) = &self.announced {
            announced.fetch_max(self.fencing_token, Relaxed);
        }
    }

    fn move_cursor(self, tally: Option<Tally>) -> Pending<()> {
        if let Some(tally) = tally {
            let op = Op::MoveCursor(Box::new(self.tally.entry_before(&self.done, tally)));
            drop(self.server.send_unlimited(|permit| Request::move_cursor(op, permit)));
        }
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
