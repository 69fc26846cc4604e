//! Lets a key keep its deadline if a pop that has emptied it is undone.
//!
//! The server of a blocked client asks for the deadlines of its keys in one transaction with the
//! pop. If the client has left by the time of the reply, the server sends the deadline along with
//! the elements.

use super::expiry::end_ms;
use crate::draft::db::Db;
use crate::draft::reply::{Done, Out};
use crate::entry::{Entry, Route, read, write};
use crate::errors::NOT_AN_INTEGER;
use crate::internal_names::{DEADLINES, PUT_BACK};
use kvraft::rsm::Stamp;
use kvraft_host::resp::parse_integer;
use kvraft_store::{Command, Expires};
use labgob::Bytes;
use std::time::Duration;

pub(crate) const COMMANDS: &[Entry] = &[
    read(DEADLINES, -2, "", deadlines).no_keys().route(Route::Internal),
    write(PUT_BACK, -5, "", put_back).no_keys().route(Route::Internal),
];

/// `DEADLINES key ...` returns when each key expires, or -1. While a server may still lack
/// [`PUT_BACK`], that is always -1.
fn deadlines(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    out.array(words.len() - 1);
    for key in &words[1..] {
        let end = if db.has_logged_time() { end_ms(db, key) } else { None };
        out.integer(end.unwrap_or(-1))?;
    }
    Ok(())
}

/// `PUT_BACK deadline command key ...` runs the command. If that creates the key, the key gets the
/// deadline.
fn put_back(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let end = parse_integer(&words[1]).and_then(|it| u64::try_from(it).ok());
    let end = Duration::from_millis(end.ok_or(NOT_AN_INTEGER)?);
    let (command, key) = (&words[2..], &words[3]);
    let is_new = !db.draft.exists(key);
    db.host.lookup.for_client(command)?.run_on_draft(db, command, out)?;
    if is_new {
        let (key, expires) = (key.clone(), Expires::In(end.saturating_sub(db.now)));
        db.run(&Command::Expire { key, expires, only_if: None, stamp: Stamp::default() })?;
    }
    Ok(())
}
