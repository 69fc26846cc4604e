//! Writes the members that a command has selected: into its reply, or into another key.

use super::layout::{KIND, Scored};
use crate::draft::db::Db;
use crate::draft::reply::{Done, Out};
use labgob::Bytes;

/// Where the members go. Only a reply has the option `WITHSCORES`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Target {
    Reply,
    Key,
}

pub(crate) fn write_members<'a>(
    out: &mut Out,
    members: impl ExactSizeIterator<Item = Scored<'a>>,
    with_scores: bool,
) -> Done {
    if !with_scores {
        return out.bulks(members.map(|scored| scored.member));
    }
    out.pairs(members.len());
    for Scored { member, score } in members {
        out.pair().bulk(member)?;
        out.double(score)?;
    }
    Ok(())
}

/// Replaces a key with the rows of a sorted set, and writes the number of its members.
pub(crate) fn store_rows(db: &mut Db<'_>, key: &Bytes, out: &mut Out, rows: Vec<Bytes>) -> Done {
    out.count(rows.len() / 2)?;
    db.delete(key)?;
    db.splice(key, KIND, 0..0, rows)
}
