//! Checks that the user of a connection may run a command.

use crate::connection::Connection;
use crate::entry::{Entry, Subcommand};
use crate::table;
use crate::users::Right;
use replicated::host::inspector::NO_LOGIN;
use replicated::resp::Arguments;

impl Connection {
    /// Returns the entry by which this client may run a command. Fails with the text of an error.
    #[inline]
    pub(super) fn permit(
        &self,
        entry: &'static Entry,
        subcommand: Option<&Subcommand>,
        arguments: Arguments<'_>,
    ) -> Result<&'static Entry, String> {
        let needed = subcommand.map_or(entry.right, |it| it.right.max(entry.right));
        if needed <= self.right {
            return Ok(entry);
        }
        self.find_exception(entry, arguments)
            .ok_or_else(|| self.explain_refusal(entry, subcommand, needed))
    }

    /// Returns the entry for a command that needs a lesser right with these arguments.
    #[cold]
    fn find_exception(
        &self,
        entry: &'static Entry,
        arguments: Arguments<'_>,
    ) -> Option<&'static Entry> {
        self.user.as_ref()?;
        let may_run_scripts = self.right == Right::Read && self.has_leader_path();
        match entry.name {
            "eval" if may_run_scripts => table::find(b"eval_ro"),
            "evalsha" if may_run_scripts => table::find(b"evalsha_ro"),
            "members" if arguments.len() == 1 => Some(entry),
            // A connection to a Sentinel selects no database.
            "subscribe" if arguments.from(1).all(|it| it.starts_with(b"+")) => Some(entry),
            _ => None,
        }
    }

    #[cold]
    fn explain_refusal(
        &self,
        entry: &Entry,
        subcommand: Option<&Subcommand>,
        needed: Right,
    ) -> String {
        let Some(user) = &self.user else { return NO_LOGIN.into() };
        let what = match needed {
            Right::Admin => "the role admin",
            _ if self.right == Right::LoggedIn => return self.explain_missing_database(),
            Right::WriteAll => "the role write, in all databases",
            _ => "the role write",
        };
        let name = match subcommand {
            Some(subcommand) => format!("{}|{}", entry.name, subcommand.name),
            None => entry.name.into(),
        };
        let user = &user.name;
        format!(
            "NOPERM User {user} has no permissions to run the '{name}' command: it needs {what}"
        )
    }
}
