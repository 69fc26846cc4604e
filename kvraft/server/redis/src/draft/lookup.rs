//! What scripts, probes and guests need of the command table.
//!
//! The table lists all commands, so a command can't import it. The driver passes it down instead.

use super::db::{Db, OnDraft};
use super::reply::{Done, Out};
use super::waiting::Wait;
use labgob::Bytes;

/// What a script may do with the data.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Access {
    ReadOnly,
    ReadWrite,
}

/// Finds a command by its first word, and checks the number of its words.
pub(crate) trait Lookup {
    /// Returns a client's command. Fails with the error for the client.
    fn for_client(&self, words: &[Bytes]) -> Done<&'static dyn Runnable>;

    /// Returns a command, if a script may call it. Fails with the error for the script.
    fn for_script(&self, words: &[Bytes], access: Access) -> Done<&'static dyn Runnable>;

    /// Returns how to run a command, and what it waits for. `None` unless it is valid and blocks.
    fn blocking(&self, words: &[Bytes]) -> Option<(OnDraft, Wait)>;
}

/// A command that the leader can run.
pub(crate) trait Runnable {
    /// Runs the command. The number of its words must fit its arity.
    fn run_on_draft(&self, db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done;
}
