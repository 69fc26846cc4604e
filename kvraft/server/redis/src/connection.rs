//! The state of a client's connection.

mod about;
mod clients;
mod databases;
mod login;
mod mail;
pub(crate) mod multi;
mod sentinel;

pub use crate::shared::{MAX_ALL_INPUT, Shared};
pub(crate) use databases::parse_database;
#[doc(inline)]
pub use kvraft_host::{NodeInfo, REDIS_VERSION};

use crate::batch::Batch;
use crate::batch::watched::Watched;
use crate::clients::{LastCommand, Slot};
use crate::engine::Engine;
use crate::mailbox::SharedMailbox;
use crate::users::{Right, User};
use kvraft_host::Admission;
use kvraft_host::resp::{Parser, Writer};
use multi::Multi;
use std::mem;
use std::rc::Rc;
use std::sync::Arc;

/// How many bytes of answers a client gets before others have their turn. Its next commands wait
/// until then.
const MAX_OUTPUT: usize = 1 << 20;

/// One client: turns its requests into commands for the store, and the responses into answers.
///
/// The answers have the order of the client's commands. Only one command for the store is under way
/// at a time, and later ones wait. Then the store does them together: in one log entry, unless they
/// only read, or return long values.
///
/// ```
/// use kvraft_store::{Command, Response};
/// # use kvraft_redis::connection::{Connection, NodeInfo, Shared};
/// # use kvraft_host::Protocol;
///
/// struct Node;
/// impl NodeInfo for Node {
///     fn info(&self, _: Option<&str>) -> String {
///         String::new()
///     }
///     fn writes(&self) -> Option<u64> {
///         Some(0)
///     }
/// }
///
/// let mut client = Connection::new(&Shared::new(None, 0));
/// client.receive(b"PING\r\nAPPEND x 1\r\n");
/// let append = Command::Append { key: "x".into(), value: "1".into() };
/// assert_eq!(client.next_command(&Node), Some(append));
/// client.finish(Ok(Response::Integer(1)));
/// assert_eq!(client.output(), b"+PONG\r\n:1\r\n");
/// ```
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub struct Connection {
    pub(crate) parser: Parser,
    pub(crate) writer: Writer,
    /// Commands for the store that aren't answered yet.
    pub(crate) batch: Batch,
    pub(crate) multi: Multi,
    pub(crate) watched: Watched,
    pub(crate) pause: Option<Pause>,
    /// `None` until the client has logged in.
    pub(crate) user: Option<Arc<User>>,
    /// What that user may do in the selected database.
    pub(crate) right: Right,
    pub(crate) database: u8,
    /// The database of a `SELECT` that waits for the leader. It is alone in its batch.
    pub(crate) selecting: Option<u8>,
    /// Whether to close the connection once the output is sent.
    pub(crate) is_closing: bool,
    pub(crate) admission: Admission,
    pub(crate) slot: Slot,
    /// The count of the server's orders when this connection last looked at its own.
    pub(crate) orders: u64,
    pub(crate) last_command: Option<LastCommand>,
    /// The [indexes](crate::entry::Entry::index) of the commands in the batch.
    pub(crate) timed_commands: Vec<u16>,
    pub(crate) has_used_store: bool,
    pub(crate) is_at_sentinel_port: bool,
    pub(crate) shared: Rc<Shared>,
    /// `None` if the server has no driver. The connection knows only strings then.
    pub(crate) engine: Option<Rc<Engine>>,
    /// `None` until the client waits or subscribes.
    pub(crate) mailbox: Option<SharedMailbox>,
    /// Whether the client has stopped sending. The commands that it has sent still run.
    pub(crate) has_input_ended: bool,
    /// Whether the client may have created a collection, even if this server doesn't know of one
    /// yet.
    pub(crate) has_written_call: bool,
    /// How much this client adds to the input of all clients.
    input: usize,
}

/// Why the latest command keeps a connection from reading the next one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pause {
    /// Its local form has [deferred](Connection::defer) it. Lasts until that form returns.
    Deferred,
    /// It was so slow that other clients must have their turn. Lasts until this client's next turn.
    Yielding,
}

impl Connection {
    /// Creates the state for a client that has just connected.
    pub fn new(shared: &Rc<Shared>) -> Self {
        Self::with_engine(shared, None)
    }

    pub(crate) fn with_engine(shared: &Rc<Shared>, engine: Option<Rc<Engine>>) -> Self {
        let mut connection = Self {
            parser: Parser::default(),
            writer: Writer::default(),
            batch: Batch::default(),
            multi: Multi::default(),
            watched: Watched::default(),
            pause: None,
            user: None,
            right: Right::None,
            database: 0,
            selecting: None,
            is_closing: false,
            admission: Admission::Client,
            slot: shared.clients.borrow_mut().add(shared.own_time_of_day()),
            orders: shared.orders.get(),
            last_command: None,
            timed_commands: Vec::new(),
            has_used_store: false,
            is_at_sentinel_port: false,
            shared: Rc::clone(shared),
            engine,
            mailbox: None,
            has_input_ended: false,
            has_written_call: false,
            input: 0,
        };
        connection.set_user(shared.users.get().anonymous());
        connection
    }

    /// Lets the local form of a command do nothing for now. The command is read again when the
    /// batch is answered, or the connection is woken.
    pub(crate) fn defer(&mut self) {
        self.pause = Some(Pause::Deferred);
    }

    /// Tells the other clients how much memory the input of this one takes.
    pub(crate) fn count_input(&mut self) {
        let waiting = self.batch.input + self.multi.transaction().map_or(0, |it| it.input);
        let input = self.parser.memory() + waiting + self.watched.size + self.awaited_mail();
        self.shared.count_input(self.input, input);
        self.input = input;
    }

    /// Exchanges the input that isn't handled yet, and the output.
    pub(crate) fn swap_buffers(&mut self, input: &mut Parser, output: &mut Vec<u8>) {
        mem::swap(&mut self.parser, input);
        mem::swap(&mut self.writer.output, output);
    }

    /// Lets the limits and the rules of this client's database apply, until another client enters.
    #[inline]
    pub(crate) fn enter(&self) {
        self.shared.select(Some(self.database));
    }

    /// Returns whether the leader can run this client's commands.
    #[inline]
    pub(crate) fn has_leader_path(&self) -> bool {
        self.engine.is_some() && !self.shared.is_split()
    }

    pub(crate) fn engine(&self) -> &Engine {
        self.engine.as_ref().expect("only a server with an engine has this command")
    }

    pub(crate) fn quit(&mut self) {
        self.writer.status("OK");
        self.is_closing = true;
    }

    /// Returns the connection to the state in which it began.
    pub(crate) fn reset(&mut self) {
        self.close_mailbox();
        self.multi.close();
        self.watched = Watched::default();
        self.set_name(b"");
        self.writer.is_resp3 = false;
        self.batch.marks_script_errors = false;
        self.database = 0;
        self.enter();
        self.set_user(self.shared.users.get().anonymous());
        self.writer.status("RESET");
    }

    pub(crate) fn accepts_commands(&self) -> bool {
        !self.is_closing && self.pause.is_none() && self.writer.output.len() < MAX_OUTPUT
    }

    /// Refuses a command. Returns `false` if that must wait until the batch is answered.
    pub(crate) fn refuse_command(&mut self, error: &str) -> bool {
        let is_next = self.batch.takes_known();
        if is_next {
            self.multi.abort();
            self.writer.error(error);
        }
        is_next
    }

    /// Refuses a command, and closes the connection. Returns `false` if that must wait until the
    /// batch is answered.
    pub(crate) fn refuse_and_close(&mut self, error: &str) -> bool {
        self.is_closing = self.batch.is_empty() && self.refuse_command(error);
        self.is_closing
    }

    /// Refuses the commands of the batch that need the store.
    pub(crate) fn refuse_all(&mut self, error: &'static str) {
        self.batch.refuse(error);
        self.write_answers();
    }

    /// Writes the answers that are known. Returns how many commands they are for.
    pub(crate) fn write_answers(&mut self) -> usize {
        let start = self.writer.output.len();
        let answered = self.batch.answer(&mut self.writer, &mut self.watched, &self.shared);
        if self.multi.before_exec.is_some() {
            self.restore_settings_if_aborted(start);
        }
        self.count_input();
        if self.batch.is_empty() && !self.timed_commands.is_empty() {
            self.count_time();
        }
        answered
    }

    /// Counts the time of the batch that has just been answered. Its commands were read together.
    #[inline]
    fn count_time(&mut self) {
        let now = self.shared.now();
        let time = now.since(self.last_command.map_or(now, |it| it.at));
        self.shared.stats.on_answered(&self.timed_commands, time);
        self.timed_commands.clear();
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.close_mailbox();
        self.shared.count_input(self.input, 0);
        self.shared.clients.borrow_mut().remove(self.slot);
    }
}
