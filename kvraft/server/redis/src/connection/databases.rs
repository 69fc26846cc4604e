//! The command `SELECT`.
//!
//! Up to version 0.4.0, there was only database 0, and some clients ignore a refused `SELECT`.
//! Their keys would seem lost if it began to work. So a store from those versions has further
//! databases only after `DATABASES ENABLE`, which creates database 1.
//!
//! A server that knows of no further databases asks the leader before it refuses. Otherwise:
//!
//! 1. A server starts, and hasn't applied its log yet.
//! 2. It refuses `SELECT 1`. The client goes on, and clears database 0 in place of its cache.

use super::Connection;
use crate::answer::Answer;
use crate::batch::requirements::{Extra, Requirements, Sharing};
use crate::batch::{Batch, watched::Watched};
use crate::errors::{NO_SUCH_DATABASE, NOT_AN_INTEGER};
use crate::internal_names::HAS_DATABASES;
use crate::meaning::is_unanswered;
use crate::sweep::ask_for_databases;
use crate::users::{DatabaseSet, Right};
use kvraft_engine::NoAnswer;
use kvraft_host::NodeInfo;
use kvraft_host::resp::{Arguments, ErrorReply, parse_integer};
use kvraft_store::calls::{Call, CallOffer, Mode};
use kvraft_store::{DATABASES, Response};
use runtime::internal::began_after_0_4;

const NOT_ENABLED: &str = "ERR DB index is out of range: this store has only database 0 until its \
    operator sends DATABASES ENABLE. See docs/operate/UPGRADE.md";

/// Reads the number of a database. Fails with the text of an error.
pub(crate) fn parse_database(word: &[u8]) -> Result<u8, &'static str> {
    let number = u8::try_from(parse_integer(word).ok_or(NOT_AN_INTEGER)?);
    number.ok().filter(|it| *it < DATABASES).ok_or(NO_SUCH_DATABASE)
}

/// Returns whether a leader or a group has answered that there are further databases.
fn is_yes(response: &Response) -> bool {
    match response {
        Response::Value(Some(reply)) => **reply == *b":1\r\n",
        other => *other == Response::Integer(1),
    }
}

impl Connection {
    /// Returns whether this server knows that clients can use all databases.
    pub(crate) fn has_databases(&self, node: &dyn NodeInfo) -> bool {
        if self.engine.is_none() {
            return false;
        }
        let known = &self.shared.has_databases;
        // A new cluster may have joined an old store.
        known.set(
            known.get() || (!self.shared.has_groups() && began_after_0_4(node.host().cluster().id)),
        );
        known.get()
    }

    /// Returns the databases that this client's user may read.
    pub(crate) fn databases(&self) -> DatabaseSet {
        self.user.as_ref().map_or_default(|user| user.databases)
    }

    pub(crate) fn select(&mut self, arguments: Arguments<'_>, node: &dyn NodeInfo) {
        let database = match parse_database(&arguments[1]) {
            Ok(database) if database == self.database => return self.writer.status("OK"),
            Ok(database) => database,
            Err(error) => return self.writer.error(error),
        };
        if !self.batch.is_empty() {
            // All commands of a batch are for one database.
            self.defer();
        } else if database == 0 || self.has_databases(node) {
            self.switch_to(database);
        } else if self.engine.is_some() {
            self.ask_for_databases(arguments);
            self.selecting = Some(database);
        } else {
            self.writer.error(NO_SUCH_DATABASE);
        }
    }

    /// Offers the question as a call. A leader that doesn't accept calls has no further databases.
    /// With groups, the question goes to that of database 1.
    fn ask_for_databases(&mut self, arguments: Arguments<'_>) {
        let words = vec![HAS_DATABASES.into()];
        let call = Call { words, mode: Mode::Read, is_resp3: false, has_script: false };
        let requirements =
            Requirements { is_write: false, sharing: Sharing::Alone, extra: Extra::default() };
        self.batch.add(arguments, requirements, &self.shared, |to| {
            to.push(if self.shared.has_groups() {
                ask_for_databases()
            } else {
                CallOffer { call, replaces: 0 }.into_command()
            });
            Ok(Answer::Response)
        });
    }

    /// Answers `SELECT`, once the leader has told whether there are further databases.
    pub(crate) fn finish_select(&mut self, database: u8, result: Result<Response, NoAnswer>) {
        self.batch = Batch::default();
        match result {
            Ok(response) if is_yes(&response) => {
                self.shared.has_databases.set(true);
                self.switch_to(database);
            }
            Ok(response) if !is_unanswered(&response) => self.writer.error(NOT_ENABLED),
            _ => {
                // A client that ignores the error must not go on in the wrong database.
                self.writer.error(ErrorReply::NoMajority.text());
                self.is_closing = true;
            }
        }
    }

    /// Selects a database, also one that the user has no right to. Its commands are refused there,
    /// so none runs in the wrong database.
    fn switch_to(&mut self, database: u8) {
        self.database = database;
        self.enter();
        self.right = self.user.as_ref().map_or(Right::None, |user| user.right_in(database));
        // A key of the same name may have the same version in this database.
        if self.watched.size > 0 {
            self.watched = Watched::failed();
        }
        if database == 0 || self.right >= Right::Read {
            self.writer.status("OK");
        } else {
            let error = self.explain_missing_database();
            self.writer.error(&format!("{error}. It is selected, so commands for keys will fail"));
        }
    }
}
