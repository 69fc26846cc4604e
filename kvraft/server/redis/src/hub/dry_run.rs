//! Runs blocking commands on this server's own replica, to see which of them are worth a try.

use crate::draft::db::{Db, OnDraft};
use crate::draft::host::Host;
use crate::draft::reply::{Out, is_null};
use crate::draft::waiting::Wait;
use kvraft::rsm::Stamp;
use kvraft_host::resp::Writer;
use kvraft_store::Store;
use kvraft_store::calls::Draft;
use labgob::Bytes;
use std::time::Duration;

/// After this time, a dry run promises a reply to every command, so that the leader decides.
const TIME_LIMIT: Duration = Duration::from_millis(25);

/// Tells what blocking commands would get from a replica, if they ran one after the other.
///
/// The commands change only a draft. A later command sees what the earlier ones have taken from
/// it, so one element wakes one waiter.
pub(crate) struct DryRun<'a> {
    db: Db<'a>,
}

impl<'a> DryRun<'a> {
    /// Begins with the present state of a replica.
    pub(crate) fn new(store: &'a Store, host: &'a Host<'a>) -> Self {
        let limits = host.shared.limits();
        let mut db = Db::new(store, Draft::for_reads, Stamp::default(), limits, host, None);
        db.begin(host.clock() + TIME_LIMIT);
        Self { db }
    }

    /// Selects the database of the next commands and keys.
    pub(crate) fn select(&mut self, database: u8) {
        self.db.select(database);
    }

    /// Returns whether this key, as it is after the commands so far, can end a wait.
    pub(crate) fn may_wake(&self, key: &[u8], wait: &Wait) -> bool {
        (wait.may_wake)(&self.db, key, wait)
    }

    /// Runs a command, and returns whether its reply isn't null. An error counts as a reply.
    pub(crate) fn has_reply(&mut self, run: OnDraft, words: &[Bytes]) -> bool {
        // The commands share the deadline. The other limits apply to each command alone.
        self.db.begin(self.db.spent.deadline);
        if !self.db.has_time() {
            return true;
        }
        let mut out = Out::new(Writer::default(), self.db.limits.reply);
        let result = self.db.call(words, &mut out, |db, out| run(db, words, out));
        result.is_err() || !is_null(&out.writer.output)
    }

    /// Returns how many changes the commands so far have made.
    pub(crate) fn changes(&self) -> usize {
        self.db.draft.effects().len()
    }

    /// Returns whether a key has no value, after the commands so far.
    pub(crate) fn is_missing(&self, key: &[u8]) -> bool {
        self.db.draft.get(key).is_none()
    }

    /// Replaces the words that mean "from now on", such as the `$` of `XREAD`.
    pub(crate) fn fix_start(&self, wait: &Wait, words: &mut [Bytes]) {
        (wait.fix_start)(&self.db, words);
    }
}
