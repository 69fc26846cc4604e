//! Writes that a client can repeat on another connection: `ONCE` and `ONCEAT`.

use crate::batch::Once;
use crate::connection::Connection;
use crate::draft::words::parse;
use crate::entry::Route;
use crate::sessions::{Name, Write, name_for};
use kvraft::rsm::Seq;
use kvraft_engine::SessionId;
use kvraft_engine::slots::SLOTS;
use kvraft_host::resp::{Arguments, ErrorReply, parse_integer};
use kvraft_host::{NodeInfo, Protocol};
use kvraft_store::Pin;
use kvraft_store::group::GroupId;

const INVALID_PIN: &str = "ERR invalid pin: expected a group, a slot and its version, as ROUTES \
    shows them. Without groups, give the cluster_id of INFO, 0 and 0";

impl Connection {
    pub(crate) fn open_session(&mut self, node: &dyn NodeInfo) {
        let Some(since) = node.writes() else {
            return self.refuse(); // Libraries repeat the whole pipeline.
        };
        let session = SessionId { client: self.shared.new_client(), since };
        let user = self.user.as_ref().expect("the command needs a login");
        self.writer.bulk(name_for(user, session).as_bytes());
    }

    pub(crate) fn run_once(&mut self, arguments: Arguments<'_>, node: &dyn NodeInfo) {
        if let Err(error) = self.add_once(arguments.skip(1), None, node) {
            self.refuse_command(&error);
        }
    }

    pub(crate) fn run_pinned(&mut self, arguments: Arguments<'_>, node: &dyn NodeInfo) {
        let result = match parse_pin(arguments.skip(1), node) {
            Ok(pin) => self.add_once(arguments.skip(4), Some(pin), node),
            Err(error) => Err(error.into()),
        };
        if let Err(error) = result {
            self.refuse_command(&error);
        }
    }

    /// Adds a write that the client may have sent before. The arguments begin with its session.
    fn add_once(
        &mut self,
        arguments: Arguments<'_>,
        pin: Option<Pin>,
        node: &dyn NodeInfo,
    ) -> Result<(), String> {
        if self.multi.is_open() {
            return Err("ERR ONCE is not possible in a transaction".into());
        }
        let name = Name::parse(&arguments[0])?;
        let number = parse_integer(&arguments[1]).and_then(|number| number.try_into().ok());
        let number = Seq::new(number.ok_or("ERR invalid command number: expected 0, 1, 2, ...")?);
        let arguments = arguments.skip(2);
        let entry = self.find(arguments)?;
        let command = self.route(entry, arguments, node)?;
        if !entry.is_write() {
            return Err(ErrorReply::OnceForRead.with(&[entry.name]));
        }
        if (entry.has_many_writes)(&self.shared) {
            return Err(ErrorReply::OnceAcrossGroups.with(&[entry.name]));
        }
        let blocks = entry.waits.is_some_and(|it| it(&command.call().words).is_some());
        if pin.is_some() && blocks {
            return Err("ERR ONCEAT takes no command that blocks: use ONCE".into());
        }
        let session = self.find_session(name, number, node)?;
        let write = Write::new(number, self.database, arguments, blocks);
        self.shared.sessions.borrow().check(session, write)?;
        let id = (session, number);
        if !self.maybe_block(&command, Some(id)) {
            let has_two_forms = matches!(entry.route, Route::ByLevel(_));
            self.batch.once = Some(Once { id, pin, has_two_forms });
            self.add_to_batch(&command, command.requirements());
        }
        // A command with invalid arguments leaves its number unused.
        if blocks || self.batch.has_commands() {
            self.shared.sessions.borrow_mut().on_sent(session, write);
        }
        self.note_accepted(&command);
        Ok(())
    }

    /// Returns the store's session for a write of this client's user.
    fn find_session(
        &self,
        name: Name,
        number: Seq,
        node: &dyn NodeInfo,
    ) -> Result<SessionId, &'static str> {
        let user = self.user.as_ref().ok_or(ErrorReply::NoLogin.text())?;
        let latest = |client| node.host().latest_number(client);
        self.shared.sessions.borrow_mut().resolve((name, number), user, &self.shared.users, latest)
    }
}

/// Reads a group or a cluster, a slot, and its number. Fails with the text of an error.
fn parse_pin(words: Arguments<'_>, node: &dyn NodeInfo) -> Result<Pin, &'static str> {
    let cluster = node.host().id_in_pins().ok_or("ERR this server has no routes: use ONCE")?;
    let slot = parse(&words[1]).filter(|it| *it < SLOTS).ok_or(INVALID_PIN)?;
    let number = parse(&words[2]).ok_or(INVALID_PIN)?;
    if let Some(digits) = words[0].strip_prefix(b"g") {
        let id = str::from_utf8(digits).ok().and_then(|it| u64::from_str_radix(it, 16).ok());
        return Ok(Pin { group: Some(GroupId::new(id.ok_or(INVALID_PIN)?)), slot, number });
    }
    match (parse::<u64>(&words[0]), number) {
        (Some(id), 0) if id == cluster => Ok(Pin { group: None, slot, number }),
        (Some(_), 0) => Err(ErrorReply::NotSent.text()),
        _ => Err(INVALID_PIN),
    }
}
