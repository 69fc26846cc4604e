//! The replicated state of feeds: their cursors, and the leader's fencing token. Snapshots contain
//! these types without the names of their fields.
//!
//! Version 0.8.0 must read all of this. So later additions are stored as the cursors of feeds that
//! don't exist, whose names begin with a zero byte.

use crate::state::handover::Inserts;
use labgob::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Has the inserts of all tables, only in a snapshot.
const INSERTS: &str = "\0";

/// Returns the name under which a feed stores its [tallies](super::tally).
pub(crate) fn name_of_tallies(feed: &str) -> String {
    format!("\0tallies {feed}")
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Cursors {
    /// The last term of this cluster whose leader has got a token, or 0.
    pub term: u64,
    /// The token of that term, or of the cluster from whose backup this one was restored.
    pub fencing_token: u64,
    by_feed: BTreeMap<String, Cursor>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Cursor {
    /// The encoded key of the last row that is delivered. Empty if the feed begins again.
    pub key: Bytes,
    /// How often the cursor has moved.
    pub moves: u64,
}

/// Says that the rows of a feed are delivered, up to a new cursor.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct CursorMove {
    pub feed: String,
    /// The term of the leader that has delivered the rows.
    pub term: u64,
    pub to: Cursor,
}

impl Cursors {
    pub(crate) fn of(&self, feed: &str) -> Option<&Cursor> {
        self.by_feed.get(feed)
    }

    /// Makes the token of a term. Only a cluster's first token depends on a clock, so a cluster
    /// that lives on after its backup was restored stays below the new cluster.
    pub(crate) fn fence(&mut self, term: u64, time_of_day: u64) {
        if term > self.term {
            let least = if self.term == 0 { time_of_day } else { 0 };
            self.fencing_token = self.fencing_token.saturating_add(1).max(least);
            self.term = term;
        }
    }

    /// Moves a cursor, unless it has moved since the rows were read. Returns false if a later
    /// leader has a token. Its receiver may have dropped the rows after the cursor:
    ///
    /// 1. A leader delivers the rows 11 to 30, and is deposed before it moves the cursor.
    /// 2. The next leader delivers the rows 11 to 20. The receiver replaces all rows after 10.
    /// 3. The first leader's move arrives. The rows 21 to 30 would never be delivered again.
    pub(crate) fn move_cursor(&mut self, CursorMove { feed, term, to }: &CursorMove) -> bool {
        if *term != self.term {
            return false;
        }
        if to.moves.checked_sub(1) == Some(self.of(feed).map_or(0, |it| it.moves)) {
            self.by_feed.insert(feed.clone(), to.clone());
        }
        true
    }

    /// Adds the inserts of all tables, for the snapshot of the entry `index`.
    pub(crate) fn add_inserts(&mut self, index: u64, inserts: &[Inserts]) {
        if !inserts.is_empty() {
            let cursor = Cursor { key: labgob::encode(&inserts).into(), moves: index };
            self.by_feed.insert(INSERTS.into(), cursor);
        }
    }

    /// Removes the inserts from a snapshot. Version 0.8.0 passes those of an earlier one on.
    pub(crate) fn take_inserts(&mut self, index: u64) -> Option<Vec<Inserts>> {
        let cursor = self.by_feed.remove(INSERTS).filter(|it| it.moves == index)?;
        labgob::decode(&cursor.key).ok()
    }

    /// Prepares for a new cluster, whose terms begin again.
    pub(crate) fn for_new_cluster(&mut self) {
        self.term = 0;
    }
}
