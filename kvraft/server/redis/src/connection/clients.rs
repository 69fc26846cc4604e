//! The command `CLIENT`, and the orders that a connection gets from its server.

use super::Connection;
use crate::clients::{Activity, Client, Selection};
use crate::draft::words::is;
use crate::errors::{NOT_AN_INTEGER, SYNTAX_ERROR, shown};
use crate::hub::queries::{ClientAction, Question};
use crate::mailbox::Blocker;
use kvraft_host::NodeInfo;
use kvraft_host::resp::{Arguments, parse_integer};
use kvraft_store::calls::LEVEL;
use std::cell::RefMut;
use std::time::Duration;

/// The maximum length of a connection's name. The server keeps it as long as the client is
/// connected.
const MAX_NAME: usize = 1 << 10;

const INVALID_ID: &str = "ERR Invalid client ID";

fn parse_id(word: &[u8]) -> Result<u64, String> {
    let id = parse_integer(word).and_then(|it| u64::try_from(it).ok());
    id.ok_or_else(|| INVALID_ID.into())
}

fn parse_kind(word: &[u8]) -> Result<String, String> {
    let kind = shown(word).to_ascii_lowercase();
    if !matches!(&*kind, "normal" | "pubsub" | "master" | "replica" | "slave") {
        return Err("ERR Unknown client type: use normal or pubsub".into());
    }
    Ok(kind)
}

/// Reads the conditions of `CLIENT LIST`.
fn parse_list(arguments: Arguments<'_>, selection: &mut Selection) -> Result<(), String> {
    match (arguments.get(2).map(<[u8]>::to_ascii_lowercase).as_deref(), arguments.len()) {
        (None, _) => {}
        (Some(b"type"), 4) => selection.kind = Some(parse_kind(&arguments[3])?),
        (Some(b"id"), 4..) => {
            selection.ids = Some(arguments.from(3).map(parse_id).collect::<Result<_, _>>()?);
        }
        _ => return Err(SYNTAX_ERROR.into()),
    }
    Ok(())
}

/// Reads the conditions of `CLIENT KILL`.
fn parse_kill(arguments: Arguments<'_>, selection: &mut Selection) -> Result<ClientAction, String> {
    if arguments.len() == 3 {
        selection.address = Some(shown(&arguments[2]).into());
        return Ok(ClientAction::KillOne);
    }
    selection.skips_asker = true;
    let mut words = arguments.from(2);
    while let Some(name) = words.next() {
        let value = words.next().ok_or(SYNTAX_ERROR)?;
        match &*name.to_ascii_lowercase() {
            b"id" => {
                let id = parse_id(value).ok().filter(|id| *id > 0);
                selection.ids = Some([id.ok_or("ERR client-id should be greater than 0")?].into());
            }
            b"addr" => selection.address = Some(shown(value).into()),
            b"user" => selection.user = Some(shown(value).into()),
            b"type" => selection.kind = Some(parse_kind(value)?),
            b"maxage" => {
                let seconds = parse_integer(value).and_then(|it| u64::try_from(it).ok());
                selection.min_age = Duration::from_secs(seconds.ok_or(NOT_AN_INTEGER)?);
            }
            b"skipme" if value.eq_ignore_ascii_case(b"yes") => selection.skips_asker = true,
            b"skipme" if value.eq_ignore_ascii_case(b"no") => selection.skips_asker = false,
            b"laddr" => return Err("ERR CLIENT KILL lacks LADDR: use ID, ADDR or USER".into()),
            _ => return Err(SYNTAX_ERROR.into()),
        }
    }
    Ok(ClientAction::Kill)
}

impl Connection {
    /// `CLIENT CAPA`. As in Valkey, unknown capabilities are ignored.
    pub(crate) fn add_capabilities(&mut self, arguments: Arguments<'_>, _: &dyn NodeInfo) {
        self.batch.marks_script_errors |= arguments.from(2).any(|it| is(it, "script-errors"));
        self.writer.status("OK");
    }

    /// Returns what the server knows of this connection.
    #[inline]
    pub(crate) fn client(&self) -> RefMut<'_, Client> {
        RefMut::map(self.shared.clients.borrow_mut(), |clients| &mut clients[self.slot])
    }

    /// Tells the server what this connection is doing.
    #[inline]
    pub(crate) fn report_activity(&self) {
        let is_blocked = self
            .mailbox
            .as_ref()
            .is_some_and(|mailbox| matches!(mailbox.borrow().blocked_by, Some(Blocker::Waiter(_))));
        self.client().activity = Activity {
            last_command: self.last_command,
            database: self.database,
            queued: self.multi.transaction().map(|it| it.answers.len()),
            input: self.input,
            is_blocked,
            is_resp3: self.writer.is_resp3,
            has_used_store: self.has_used_store,
        };
    }

    /// Closes the connection if it is killed, or if its user has lost a right. A subscription or a
    /// transaction would outlive that right.
    #[cold]
    pub(crate) fn follow_orders(&mut self) {
        self.orders = self.shared.orders.get();
        if let Some(old) = self.user.clone() {
            let new = self.shared.users.get().named(old.name.as_bytes());
            match new.filter(|new| new.may_do_all_of(&old)) {
                Some(new) => self.set_user(Some(new)),
                None => self.client().is_killed = true,
            }
        }
        if self.client().is_killed {
            self.is_closing = true;
            self.close_mailbox();
        }
    }

    fn select_all_clients(&self) -> Selection {
        Selection {
            asker: self.client().id,
            databases: self.databases(),
            asked_at: self.shared.time_of_day(),
            ..Selection::default()
        }
    }

    /// `CLIENT LIST [TYPE type] [ID id ...]`
    pub(crate) fn list_clients(&mut self, arguments: Arguments<'_>, node: &dyn NodeInfo) {
        let mut selection = self.select_all_clients();
        if let Err(error) = parse_list(arguments, &mut selection) {
            return self.writer.error(&error);
        }
        // A question to the others is in the log. An upgraded store that has used only strings
        // must not get a higher level from a command that it had before.
        let may_ask = self.can_ask_cluster() && (node.level() >= LEVEL || self.has_databases(node));
        let asks_others = may_ask && !self.multi.is_executing();
        self.ask_about_clients(arguments, selection, ClientAction::List, asks_others);
    }

    /// `CLIENT KILL address`, or `CLIENT KILL condition value ...`
    pub(crate) fn kill_clients(&mut self, arguments: Arguments<'_>, _: &dyn NodeInfo) {
        let mut selection = self.select_all_clients();
        match parse_kill(arguments, &mut selection) {
            _ if self.multi.is_executing() => {
                self.writer.error("ERR CLIENT KILL is not possible in a transaction");
            }
            Ok(action) => {
                // A user is the same in all groups, but each group has the same ids.
                let is_by_user = selection.user.is_some() && selection.ids.is_none();
                let asks_others = self.can_ask_cluster() || (is_by_user && self.engine.is_some());
                self.ask_about_clients(arguments, selection, action, asks_others);
            }
            Err(error) => self.writer.error(&error),
        }
    }

    /// Returns whether the log takes a question to all servers. Groups have no log in common.
    fn can_ask_cluster(&self) -> bool {
        self.has_leader_path() && !self.shared.has_groups()
    }

    fn ask_about_clients(
        &mut self,
        arguments: Arguments<'_>,
        selection: Selection,
        action: ClientAction,
        asks_others: bool,
    ) {
        if !self.batch.is_empty() {
            return self.defer();
        }
        self.report_activity();
        let question = Question::Clients(selection, action);
        if asks_others {
            self.ask_all_servers(arguments, question);
        } else {
            question.answer_alone(&self.shared, &mut self.writer);
        }
    }

    /// Lets the client wait until all servers have answered a question.
    pub(crate) fn ask_all_servers(&mut self, command: Arguments<'_>, question: Question) {
        let mailbox = self.await_mail(command);
        let id = (self.feed(), self.shared.rng().next_u64());
        let engine = self.engine();
        engine.timed(|| engine.hub.borrow_mut().query(mailbox, id, question, &self.shared));
    }

    /// `CLIENT ID`
    pub(crate) fn tell_id(&mut self) {
        let id = self.client().id;
        self.writer.integer(id as i64);
    }

    /// `CLIENT INFO`
    pub(crate) fn describe_self(&mut self) {
        self.report_activity();
        let line = self.client().describe(self.shared.own_time_of_day(), self.shared.now());
        self.writer.text(&line);
    }

    pub(crate) fn get_name(&mut self) {
        let name = self.client().name.clone();
        if name.is_empty() { self.writer.null() } else { self.writer.bulk(&name) }
    }

    pub(crate) fn rename(&mut self, name: &[u8]) {
        if self.check_name(name) {
            self.set_name(name);
            self.writer.status("OK");
        }
    }

    /// This server never removes keys or clients to save memory, so there is nothing to change.
    pub(crate) fn ignore_switch(&mut self, arguments: Arguments<'_>, _: &dyn NodeInfo) {
        match arguments[2].to_ascii_lowercase().as_slice() {
            b"on" | b"off" => self.writer.status("OK"),
            _ => self.writer.error(SYNTAX_ERROR),
        }
    }

    pub(crate) fn set_name(&self, name: &[u8]) {
        self.client().name = name.to_vec();
    }

    /// Keeps the name and the version of the client's library for `CLIENT LIST`.
    pub(crate) fn set_info(&mut self, option: &[u8], value: &[u8]) {
        let name = String::from_utf8_lossy(option);
        if !matches!(option.to_ascii_lowercase().as_slice(), b"lib-name" | b"lib-ver") {
            self.writer.error(&format!("ERR Unrecognized option '{name}'"));
        } else if value.len() > MAX_NAME {
            self.writer.error(&format!("ERR {name} is too long: the limit is {MAX_NAME} bytes"));
        } else if value.iter().all(u8::is_ascii_graphic) {
            let which = usize::from(option.eq_ignore_ascii_case(b"lib-ver"));
            self.client().library[which] = value.to_vec();
            self.writer.status("OK");
        } else {
            let why = "cannot contain spaces, newlines or special characters.";
            self.writer.error(&format!("ERR {name} {why}"));
        }
    }

    /// Returns whether this can be the name of a connection. If not, writes an error.
    pub(crate) fn check_name(&mut self, name: &[u8]) -> bool {
        let error = if name.len() > MAX_NAME {
            format!("ERR the name has {} bytes, but the limit is {MAX_NAME}", name.len())
        } else if !name.iter().all(u8::is_ascii_graphic) {
            "ERR Client names cannot contain spaces, newlines or special characters.".into()
        } else {
            return true;
        };
        self.writer.error(&error);
        false
    }
}
