//! Writes entries, and keeps a reader's reply within the size limit.

use super::id::Id;
use super::layout::EntryRow;
use crate::draft::reply::{Done, Out};
use kvraft_store::MAX_COMMAND;

/// The bytes of a reply that entries may fill. The rest is a margin for keys and array heads.
const MAX_ENTRY_BYTES: usize = MAX_COMMAND - MAX_COMMAND / 8;
/// The most bytes that RESP adds to a word.
const FRAME: usize = 12;
/// The estimated bytes of an id in a reply.
const ID: usize = 4 * FRAME;

impl Out {
    pub(crate) fn id(&mut self, id: Id) -> Done {
        self.bulk(id.to_string())
    }

    pub(crate) fn ids(&mut self, ids: &[Id]) -> Done {
        self.bulks(ids.iter().map(Id::to_string))
    }

    pub(crate) fn entry(&mut self, entry: EntryRow<'_>) -> Done {
        self.array(2).id(entry.id())?;
        self.bulks(entry.words().iter())
    }

    pub(crate) fn entries<'a>(
        &mut self,
        entries: impl ExactSizeIterator<Item = EntryRow<'a>>,
    ) -> Done {
        self.array(entries.len());
        for entry in entries {
            self.entry(entry)?;
        }
        Ok(())
    }
}

/// Decides how many entries a reader gets. A reply that is too long fails, and so would each retry:
/// the reader would never get past these entries.
pub(crate) struct ReplyBudget {
    used: usize,
    limit: usize,
}

impl ReplyBudget {
    /// Returns the budget for one of this many streams in a reply.
    pub(crate) fn among(streams: usize) -> Self {
        Self { used: 0, limit: MAX_ENTRY_BYTES / streams }
    }

    /// Counts another entry, and returns whether it fits. The first one always does. `None` stands
    /// for a deleted entry, of which the reply has only the id.
    pub(crate) fn admit(&mut self, entry: Option<EntryRow<'_>>) -> bool {
        let is_first = self.used == 0;
        self.used += ID;
        if let Some(entry) = entry {
            self.used += entry.size() + FRAME * entry.word_count();
        }
        is_first || self.used < self.limit
    }
}
