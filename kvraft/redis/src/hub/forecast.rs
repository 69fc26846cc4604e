//! Runs blocking commands on this server's own replica, to see which of them are worth a try.

use crate::draft::db::{Db, OnDraft};
use crate::draft::host::Host;
use crate::draft::reply::{Out, is_null};
use crate::draft::waiting::Wait;
use kvraft::rsm::Stamp;
use kvraft::store::Values;
use kvraft::store::calls::Draft;
use labgob::Bytes;
use std::time::Duration;

/// After this time, a forecast promises a reply to every command, so that the leader decides.
const FORECAST_TIME: Duration = Duration::from_millis(25);

/// Tells what blocking commands would get from a replica, if they ran one after the other.
pub struct Forecast<'a>(Db<'a>);

impl<'a> Forecast<'a> {
    /// Begins with the present values of a replica.
    pub fn new(values: &'a Values, host: &'a Host<'a>) -> Self {
        let mut db = Db::new(Draft::for_reads(values, Stamp::default()), host, None);
        db.begin(host.clock() + FORECAST_TIME);
        Self(db)
    }

    /// Returns whether a change of this key can end a wait.
    pub fn may_wake(&self, key: &[u8], wait: &Wait) -> bool {
        (wait.may_wake)(&self.0, key, wait)
    }

    /// Runs a command, and returns whether its reply isn't null.
    pub fn has_reply(&mut self, run: OnDraft, words: &[Bytes]) -> bool {
        let mut out = Out::default();
        self.0.begin(self.0.spent.deadline);
        !self.0.has_time()
            || self.0.call(words, &mut out, |db, out| run(db, words, out)).is_err()
            || !is_null(&out.0.output)
    }

    /// Returns whether a key has no value, after the commands so far.
    pub fn is_missing(&self, key: &[u8]) -> bool {
        self.0.draft.get(key).is_none()
    }

    /// Replaces the words that mean "from now on".
    pub fn fix_start(&self, wait: &Wait, words: &mut [Bytes]) {
        (wait.fix_start)(&self.0, words);
    }
}
