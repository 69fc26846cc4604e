//! Chooses where a command runs.

use crate::draft::words::is;
use crate::entry::{Entry, Route, ScriptKind};
use crate::scripts::cache::ScriptCache;
use kvraft_host::resp::Arguments;
use std::cell::RefCell;

/// Where a command runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Path {
    /// The connection runs its local form.
    Local,
    /// Each replica applies its plain form.
    Store,
    /// The leader runs it on a draft, and logs the effects.
    Leader,
    /// It goes to the store, with an offer to the leader to run it instead.
    Offered,
}

/// The path of a command, and what that means for a later `kvraft join`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Choice {
    pub path: Path,
    /// Whether a database that groups have split would refuse the command.
    pub needs_whole_database: bool,
}

/// What the path depends on, beside the command.
#[derive(Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "these facts are independent")]
pub(crate) struct Situation<'a> {
    /// Whether the leader's path is open: the server has a driver, and the database is whole.
    pub has_leader_path: bool,
    /// Whether only other servers have that path, because this program lacks the feature `types`.
    pub lacks_types: bool,
    pub has_groups: bool,
    /// Whether this server knows that the cluster uses the level of collections.
    pub is_level_used: &'a dyn Fn() -> bool,
    pub is_in_transaction: bool,
    pub database: u8,
    pub scripts: &'a RefCell<ScriptCache>,
}

/// Returns the path of a command whose number of words is right.
///
/// A write on the leader's path raises the level of the cluster, after which older programs can't
/// take part. So a command takes its plain form wherever that is right. A server that knows of no
/// collections can't tell whether it is:
///
/// 1. Server 3 is cut off. Meanwhile the cluster's first `RPUSH q a` is answered.
/// 2. A client of server 3 sends `GETDEL q`, whose plain form is `Get` and `Delete`.
/// 3. The link returns. `Get` fails, but `Delete` removes the list.
///
/// Only the leader knows whether a collection can come before a command in the log. So in this
/// case, it gets both forms.
#[inline]
pub(crate) fn choose(entry: &Entry, arguments: Arguments<'_>, situation: Situation<'_>) -> Choice {
    let anywhere = |path| Choice { path, needs_whole_database: false };
    let if_whole = |path| Choice { path, needs_whole_database: true };
    let makes_offers = situation.lacks_types
        && (!situation.is_in_transaction
            || entry.plain.as_ref().is_some_and(|it| it.works_in_multi));
    match entry.route {
        Route::Local => anywhere(Path::Local),
        Route::Hub => if_whole(Path::Local),
        Route::Leader | Route::Internal => if_whole(Path::Leader),
        Route::ByScript(_) if entry.name == "script" && is(&arguments[1], "kill") => {
            anywhere(Path::Local)
        }
        Route::ByLevel(depends_on_type) if makes_offers && depends_on_type(arguments) => {
            anywhere(Path::Offered)
        }
        Route::AllDatabases if makes_offers && !situation.has_groups => anywhere(Path::Offered),
        _ if !situation.has_leader_path => anywhere(Path::Store),
        _ if situation.is_in_transaction && !entry.plain_form().works_in_multi => {
            if_whole(Path::Leader)
        }
        Route::Store => anywhere(Path::Store),
        // `GETRANGE` would take the transaction's writes to the leader's path too.
        Route::LeaderIfWhole if situation.is_in_transaction => anywhere(Path::Store),
        Route::ByLevel(depends_on_type) if !depends_on_type(arguments) => anywhere(Path::Store),
        Route::ByLevel(_) if (situation.is_level_used)() => anywhere(Path::Leader),
        Route::ByLevel(_) => anywhere(Path::Offered),
        Route::AllDatabases if situation.has_groups => anywhere(Path::Store),
        Route::AllDatabases if situation.database == 0 => anywhere(Path::Offered),
        Route::AllDatabases | Route::LeaderIfWhole => anywhere(Path::Leader),
        Route::ByScript(kind_of) => match kind_of(arguments, &situation.scripts.borrow()) {
            ScriptKind::Lua => if_whole(Path::Leader),
            ScriptKind::Unknown if (situation.is_level_used)() => if_whole(Path::Leader),
            ScriptKind::Unknown | ScriptKind::WithoutLua => anywhere(Path::Store),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kvraft_host::resp::{Parsed, Parser};

    fn path_of(command: &str, situation: Situation<'_>) -> Path {
        let mut parser = Parser::default();
        parser.receive(format!("{command}\r\n").as_bytes());
        let Ok(Parsed::Command(arguments)) = parser.peek(true, 100) else { panic!("{command}") };
        choose(crate::table::find(&arguments[0]).unwrap(), arguments, situation).path
    }

    #[test]
    fn the_leader_reads_a_range_but_not_in_a_transaction() {
        let whole = Situation {
            has_leader_path: true,
            lacks_types: false,
            has_groups: false,
            is_level_used: &|| false,
            is_in_transaction: false,
            database: 0,
            scripts: &RefCell::default(),
        };
        let transaction = Situation { is_in_transaction: true, ..whole };
        let split = Situation { has_leader_path: false, has_groups: true, ..whole };
        assert_eq!(path_of("GETRANGE a 0 1", whole), Path::Leader);
        assert_eq!(path_of("GETRANGE a 0 1", transaction), Path::Store);
        assert_eq!(path_of("GETRANGE a 0 1", split), Path::Store);
        assert_eq!(path_of("KEYS *", transaction), Path::Leader);
    }

    #[test]
    fn a_program_without_types_lets_the_leader_decide_what_depends_on_a_type() {
        let situation = Situation {
            has_leader_path: false,
            lacks_types: true,
            has_groups: false,
            is_level_used: &|| false,
            is_in_transaction: false,
            database: 0,
            scripts: &RefCell::default(),
        };
        for (command, expected) in [
            ("GETDEL a", Path::Offered),
            ("TYPE a", Path::Offered),
            ("FLUSHALL", Path::Offered),
            ("SCAN 0", Path::Store),
            ("GET a", Path::Store),
        ] {
            assert_eq!(path_of(command, situation), expected, "{command}");
        }
    }
}
