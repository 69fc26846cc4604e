//! The command table. Clients, scripts and the leader all find their commands here.

use crate::commands;
use crate::draft::db::OnDraft;
use crate::draft::lookup::{Access, Lookup, Runnable};
use crate::draft::reply::{Done, ensure};
use crate::draft::waiting::Wait;
use crate::entry::{Entry, Mismatch, Route};
use crate::stats::MAX_COMMANDS;
use labgob::Bytes;
use std::sync::LazyLock;

/// The entries, by the first letter of their names. Each list keeps the order of the sources, in
/// which the most frequent commands come first.
static BY_LETTER: LazyLock<[Vec<Entry>; 32]> = LazyLock::new(|| {
    let mut by_letter = [const { Vec::new() }; 32];
    let mut indexes = 0..;
    for &(group, entries) in commands::GROUPS.iter().copied().flatten() {
        for (entry, index) in entries.iter().zip(&mut indexes) {
            let group = if entry.group.is_empty() { group } else { entry.group };
            by_letter[place_of(entry.name.as_bytes()[0])].push(Entry { index, group, ..*entry });
        }
    }
    by_letter
});

/// Returns the same place for a letter in upper and in lower case.
fn place_of(letter: u8) -> usize {
    usize::from(letter % 32)
}

/// Returns the entry of a command that a client or a script has sent.
#[inline]
pub(crate) fn find(name: &[u8]) -> Option<&'static Entry> {
    find_for_server(name).filter(|entry| !matches!(entry.route, Route::Internal))
}

/// Returns the entry of a command that a server has sent to the leader.
#[inline]
pub(crate) fn find_for_server(name: &[u8]) -> Option<&'static Entry> {
    let entries = &BY_LETTER[place_of(*name.first()?)];
    entries.iter().find(|entry| is_named(entry, name))
}

/// The names in the table are in lower case, so this is faster than `eq_ignore_ascii_case`.
#[inline]
fn is_named(entry: &Entry, name: &[u8]) -> bool {
    entry.name.len() == name.len()
        && entry.name.bytes().zip(name).all(|(own, other)| own == other.to_ascii_lowercase())
}

/// Returns the number of entries.
const fn len() -> usize {
    let mut count = 0;
    let mut lists = commands::GROUPS;
    while let [list, later_lists @ ..] = lists {
        let mut groups = *list;
        while let [(_, entries), later_groups @ ..] = groups {
            count += entries.len();
            groups = later_groups;
        }
        lists = later_lists;
    }
    count
}

const _: () = assert!(len() <= MAX_COMMANDS, "some commands have no counters: raise MAX_COMMANDS");

/// Iterates over the commands of clients.
pub(crate) fn all() -> impl Iterator<Item = &'static Entry> {
    BY_LETTER.iter().flatten().filter(|entry| !matches!(entry.route, Route::Internal))
}

/// The table, as the lower layers get it.
pub(crate) struct Table;

impl Lookup for Table {
    fn for_client(&self, words: &[Bytes]) -> Done<&'static dyn Runnable> {
        let entry = find(&words[0]).ok_or("ERR unknown command")?;
        let second = words.get(1).map(|word| &**word);
        entry.check(second, words.len()).map_err(|mismatch| entry.explain(mismatch, second))?;
        Ok(entry)
    }

    fn for_script(&self, words: &[Bytes], access: Access) -> Done<&'static dyn Runnable> {
        const UNKNOWN: &str = "ERR Unknown Redis command called from script";
        let entry = find(&words[0]).ok_or(UNKNOWN)?;
        match entry.check(words.get(1).map(|word| &**word), words.len()) {
            Ok(_) => {}
            Err(Mismatch::UnknownSubcommand) => return Err(UNKNOWN.into()),
            Err(Mismatch::Arity | Mismatch::ArityOfSubcommand) => {
                return Err("ERR Wrong number of args calling Redis command from script".into());
            }
        }
        ensure(entry.is_allowed_in_scripts, "ERR This Redis command is not allowed from script")?;
        ensure(
            access == Access::ReadWrite || !entry.is_write(),
            "ERR Write commands are not allowed from read-only scripts.",
        )?;
        Ok(entry)
    }

    fn blocking(&self, words: &[Bytes]) -> Option<(OnDraft, Wait)> {
        let entry = find(words.first()?)?;
        entry.check(words.get(1).map(|word| &**word), words.len()).ok()?;
        Some((entry.on_draft?, entry.waits?(words)?))
    }
}

#[test]
fn each_command_has_one_entry_with_the_forms_of_its_route() {
    for entry in BY_LETTER.iter().flatten() {
        let name = entry.name;
        assert!(std::ptr::eq(find_for_server(name.as_bytes()).unwrap(), entry), "two are {name}");
        assert_eq!(name, name.to_ascii_lowercase());
        let is_local =
            entry.local.is_some() || entry.subcommands.iter().any(|it| it.local.is_some());
        let has_forms = match entry.route {
            Route::Local | Route::Hub => is_local && entry.plain.is_none(),
            Route::Store | Route::ByLevel(_) => entry.plain.is_some(),
            Route::Leader | Route::Internal => entry.on_draft.is_some(),
            Route::ByScript(_) | Route::AllDatabases | Route::LeaderIfWhole => {
                entry.plain.is_some() && entry.on_draft.is_some()
            }
        };
        assert!(has_forms, "{name} lacks a form that its route needs");
    }
}
