//! Finds commands by their names.

use crate::db::Db;
use crate::reply::{Done, Out};
use crate::waiting::Wait;
use crate::words::{is, lower, shown, wrong_arity};
use crate::{bits, hashes, keys, lists, scripts, sets, sort, sorted_sets, streams};
use kvraft::store::calls::Mode;
use labgob::Bytes;
use std::sync::LazyLock;

/// Does a command. Its number of words fits the arity.
type Run = fn(&mut Db<'_>, &[Bytes], &mut Out) -> Done;

type Waits = fn(&[Bytes]) -> Option<Wait>;

/// All that is known of a command.
#[derive(Clone, Copy)]
pub struct Entry {
    /// Its name, in lower case.
    pub name: &'static str,
    /// The number of words, including the name. If it is negative, its absolute value is the minimum.
    pub arity: i64,
    /// The index of the first key, that of the last one (negative: counted from the end), and the distance between two.
    pub keys: (i64, i64, i64),
    /// The group in which `redis-cli` shows it.
    pub group: &'static str,
    /// Its arguments, for people.
    pub usage: &'static str,
    /// Whether it writes.
    pub mode: Mode,
    pub(crate) run: Run,
    waits: Option<Waits>,
    /// Each with its arity.
    subcommands: &'static [(&'static str, i64)],
}

/// The group of the commands that only servers send.
const INTERNAL: &str = "";

static ALL: LazyLock<Vec<(u128, Entry)>> = LazyLock::new(|| {
    let groups = [
        ("list", lists::COMMANDS),
        ("hash", hashes::COMMANDS),
        ("set", sets::COMMANDS),
        ("sorted-set", sorted_sets::COMMANDS),
        ("stream", streams::COMMANDS),
        ("bitmap", bits::COMMANDS),
        ("generic", keys::COMMANDS),
        ("generic", sort::COMMANDS),
        ("pubsub", keys::MESSAGES),
        ("scripting", scripts::COMMANDS),
        (INTERNAL, keys::INTERNAL),
    ];
    let entries =
        groups.iter().flat_map(|&(group, all)| all.iter().map(move |it| Entry { group, ..*it }));
    let mut all: Vec<_> = entries.map(|it| (number_of(it.name.as_bytes()), it)).collect();
    all.sort_by_key(|it| it.0);
    all
});

/// Returns the last 16 letters of a name as a number, which is faster to compare.
fn number_of(name: &[u8]) -> u128 {
    lower(name).iter().fold(0, |number, byte| number << 8 | u128::from(*byte))
}

/// Describes a command that reads the key after its name.
pub(crate) const fn read(name: &'static str, arity: i64, usage: &'static str, run: Run) -> Entry {
    Entry {
        name,
        arity,
        keys: (1, 1, 1),
        group: INTERNAL,
        usage,
        mode: Mode::Read,
        run,
        waits: None,
        subcommands: &[],
    }
}

/// Describes a command that may change the key after its name.
pub(crate) const fn write(name: &'static str, arity: i64, usage: &'static str, run: Run) -> Entry {
    Entry { mode: Mode::Write, ..read(name, arity, usage, run) }
}

impl Entry {
    pub(crate) const fn keys(self, first: i64, last: i64) -> Self {
        Self { keys: (first, last, 1), ..self }
    }

    /// Says that no keys stand at fixed places.
    pub(crate) const fn no_keys(self) -> Self {
        Self { keys: (0, 0, 0), ..self }
    }

    /// Says that a read may see keys that it doesn't name.
    pub(crate) const fn any_key(self) -> Self {
        Self { mode: Mode::ReadAnyKey, ..self }
    }

    pub(crate) const fn waits(self, waits: Waits) -> Self {
        Self { waits: Some(waits), ..self }
    }

    pub(crate) const fn with(self, subcommands: &'static [(&'static str, i64)]) -> Self {
        Self { subcommands, ..self }
    }

    /// Iterates over the commands of clients.
    pub fn all() -> impl Iterator<Item = &'static Self> {
        ALL.iter().map(|it| &it.1).filter(|it| it.group != INTERNAL)
    }

    /// Returns a command of clients.
    pub fn find(name: &[u8]) -> Option<&'static Self> {
        Self::find_any(name).filter(|it| it.group != INTERNAL)
    }

    pub(crate) fn find_any(name: &[u8]) -> Option<&'static Self> {
        let at = ALL.binary_search_by_key(&number_of(name), |it| it.0).ok()?;
        Some(&ALL[at].1).filter(|it| it.name.len() == name.len())
    }

    /// Returns whether the second word decides what the command does.
    pub fn has_subcommands(&self) -> bool {
        !self.subcommands.is_empty()
    }

    /// Returns whether the command takes this many words, or `None` if the second one is an unknown subcommand.
    pub(crate) fn takes(&self, second: Option<&[u8]>, words: usize) -> Option<bool> {
        let arity = match second.filter(|_| self.has_subcommands()) {
            Some(name) => self.subcommands.iter().find(|it| is(name, it.0))?.1,
            None => self.arity,
        };
        Some(words as i64 == arity || arity < 0 && words as i64 >= -arity)
    }

    /// Returns the error for an unknown subcommand, or for a wrong number of words.
    pub fn mistake(&self, second: Option<&[u8]>, words: usize) -> Option<String> {
        Some(match (self.takes(second, words), second.filter(|_| self.has_subcommands())) {
            (Some(true), _) => return None,
            (_, None) => wrong_arity(self.name.as_bytes()),
            (Some(false), Some(name)) => wrong_arity(&[self.name.as_bytes(), name].join(&b'|')),
            (None, Some(name)) => format!(
                "ERR unknown subcommand '{}'. Try {} HELP.",
                shown(name),
                self.name.to_ascii_uppercase()
            ),
        })
    }

    /// Returns whether some forms of the command block.
    pub fn may_wait(&self) -> bool {
        self.waits.is_some()
    }

    /// Returns what the command waits for. `None` if it doesn't block, or if its arguments are invalid.
    pub fn wait(&self, words: &[Bytes]) -> Option<Wait> {
        self.waits.filter(|_| self.takes(None, words.len()) == Some(true))?(words)
    }
}
