//! Checks that the user of a connection may run a command.

use crate::answer::Built;
use crate::connection::Connection;
use crate::engine::Engine;
use crate::entry::{Entry, Subcommand};
use crate::flushes::{self, is_flush};
use crate::sentinel::is_for_sentinel;
use crate::shared::Shared;
use crate::table;
use crate::users::Right;
use kvraft_host::Admission;
use kvraft_host::resp::{Arguments, ErrorReply};
use kvraft_store::calls::Call;
use std::sync::LazyLock;

static EVAL: LazyLock<Entry> = LazyLock::new(|| without_flushes(b"eval"));
static EVALSHA: LazyLock<Entry> = LazyLock::new(|| without_flushes(b"evalsha"));

/// Returns the entry for the scripts of a user who may not flush.
fn without_flushes(name: &[u8]) -> Entry {
    fn prepare(words: Arguments<'_>, call: &mut Call, shared: &Shared, engine: &Engine) -> Built {
        let usual = table::find(&words[0]).and_then(|it| it.prepare).expect("scripts are prepared");
        let answer = usual(words, call, shared, engine)?;
        flushes::forbid(call);
        Ok(answer)
    }
    table::find(name).expect("the table has scripts").prepare(prepare)
}

/// What an admin may send to a server with too many clients, beside the commands only for admins.
/// Without users, every client is an admin. So none of these reads or writes a key.
const FOR_OPERATORS: [&str; 8] =
    ["client", "command", "config", "dbsize", "info", "quit", "script", "select"];

impl Connection {
    /// Returns whether a connection beyond the limit on clients may send a command.
    #[cold]
    pub(super) fn admit_surplus(&mut self, entry: Option<&Entry>) -> bool {
        if entry.is_some_and(|it| it.begins_links || it.name == "hello") {
            return true;
        }
        let is_for_operators =
            |it: &Entry| it.right == Right::Admin || FOR_OPERATORS.contains(&it.name);
        let is_operator = self.right == Right::Admin && entry.is_some_and(is_for_operators);
        self.admission = if is_operator { Admission::Operator } else { Admission::Surplus };
        is_operator
    }

    /// Logs an accepted command if it is a flush. It may take effect without an answer, so this
    /// doesn't wait for one.
    #[cold]
    pub(super) fn log_if_flush(&self, entry: &Entry) {
        if is_flush(entry.name.as_bytes()) {
            let (client, name) = (self.client(), entry.name.to_ascii_uppercase());
            let from = client.address.map_or_default(|it| format!(" at {it}"));
            let verb = if self.multi.is_open() { "queues" } else { "sends" };
            log::warn!("user {}{from} {verb} {name} in database {}", client.user, self.database);
        }
    }

    /// Answers `INFO users` of an admin, with which `kvraft status` compares the servers' users.
    /// Returns false for any other `INFO`.
    pub(crate) fn answer_about_users(&mut self, arguments: Arguments<'_>) -> bool {
        let is_asked = arguments.len() == 2 && arguments[1].eq_ignore_ascii_case(b"users");
        if !is_asked || self.right != Right::Admin {
            return false;
        }
        let checksum = self.shared.users.get().secret_checksum();
        self.writer.bulk(format!("# Users\r\npasswords_checksum:{checksum}\r\n").as_bytes());
        true
    }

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
        if (needed, self.right) == (Right::Write, Right::WriteKeys) {
            match entry.name {
                "flushdb" => {}
                "eval" => return Ok(&EVAL),
                "evalsha" => return Ok(&EVALSHA),
                _ => return Ok(entry),
            }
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
        let is_kill = arguments.get(1).is_some_and(|it| it.eq_ignore_ascii_case(b"kill"));
        let may_run_scripts = self.right == Right::Read && self.has_leader_path();
        match entry.name {
            "eval" if may_run_scripts => table::find(b"eval_ro"),
            "evalsha" if may_run_scripts => table::find(b"evalsha_ro"),
            "members" if arguments.len() == 1 => Some(entry),
            // The busy server checks the right in the script's own database.
            "script" if self.right == Right::LoggedIn && is_kill => Some(entry),
            // A connection to a Sentinel selects no database.
            "subscribe" if arguments.from(1).all(|it| it.starts_with(b"+")) => Some(entry),
            "subscribe" | "psubscribe" if is_for_sentinel(arguments) => Some(entry),
            "psubscribe" if arguments.from(1).eq([b"*"]) => Some(entry),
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
        let Some(user) = &self.user else { return ErrorReply::NoLogin.text().into() };
        let what = match needed {
            Right::Admin => "the role admin",
            _ if self.right == Right::LoggedIn => return self.explain_missing_database(),
            _ if self.right == Right::WriteKeys => "a user without flush = false",
            Right::WriteAll => "the role write, in all databases",
            _ => "the role write",
        };
        let name = match subcommand {
            Some(subcommand) => format!("{}|{}", entry.name, subcommand.name),
            None => entry.name.into(),
        };
        ErrorReply::CommandDenied.with(&[&user.name, &name, what])
    }
}
