//! All commands, and what each sends to the store.

mod arguments;
mod expiry;
mod keys;
mod strings;

pub(crate) use arguments::{SYNTAX_ERROR, too_long_pattern, wrong_arity};

use crate::answer::Answer;
use crate::resp::{Arguments, Writer, parse_integer};
use crate::scripts;
use crate::shared::Shared;
use arguments::Built;
use kvraft::store::{Command, MAX_COMMAND, MAX_VALUE, OVERHEAD};
use std::borrow::Cow;
use std::fmt::Write;
use std::iter;

/// A command that clients can send.
pub(crate) struct Entry {
    pub name: &'static str,
    /// The number of arguments, including the name. If it is negative, its absolute value is the minimum.
    pub arity: i64,
    /// Which arguments are keys.
    pub keys: Keys,
    pub summary: &'static str,
    pub action: Action,
    /// The names of the subcommands, such as `GET` of `CONFIG GET`, and their `arity`.
    subcommands: &'static [(&'static str, i64)],
}

/// The index of the first key, the index of the last key (negative: counted from the end), and the
/// distance between two keys.
type Keys = (i64, i64, i64);

const NO_KEY: Keys = (0, 0, 0);
const ONE_KEY: Keys = (1, 1, 1);
const ALL_KEYS: Keys = (1, -1, 1);
const PAIRS: Keys = (1, -1, 2);

/// What to do with a command.
#[derive(Clone, Copy)]
pub(crate) enum Action {
    /// Ask the store.
    Ask { build: Build, is_write: bool },
    /// Answer the command without the store.
    Run(Local),
    /// Like `Run`, but the command isn't queued after `MULTI`.
    RunAtOnce(Local),
}

/// The commands that a [`Connection`](crate::Connection) answers without the store.
#[rustfmt::skip]
#[derive(Clone, Copy)]
pub(crate) enum Local {
    Auth, Client, Cluster, Command, Config, Discard, Echo, Exec, Hello, Info, Link, Multi, Once, Ping, Quit, Reset, Role,
    Save, Script, Select, Session, SnapshotPart, Unwatch,
}

/// Appends what a client's command asks the store.
pub(crate) type Build = fn(Arguments<'_>, &Shared, &mut Vec<Command>) -> Built;

const fn read(build: Build) -> Action {
    Action::Ask { build, is_write: false }
}

const fn write(build: Build) -> Action {
    Action::Ask { build, is_write: true }
}

const fn entry(
    name: &'static str,
    arity: i64,
    keys: Keys,
    summary: &'static str,
    action: Action,
) -> Entry {
    Entry { name, arity, keys, summary, action, subcommands: &[] }
}

/// The commands. The most frequent ones come first, because `Entry::find` searches from the start.
#[rustfmt::skip]
pub(crate) const COMMANDS: &[Entry] = {
    use Action::{Run, RunAtOnce};
    &[
        entry("get", 2, ONE_KEY, "Returns the value of a key", read(strings::get)),
        entry("set", -3, ONE_KEY, "Sets the value of a key: SET key value [NX | XX] [GET] [EX seconds | PX milliseconds | EXAT time | PXAT time | KEEPTTL]", write(strings::set)),
        entry("append", 3, ONE_KEY, "Appends to the value of a key, and returns its length", write(strings::append)),
        entry("del", -2, ALL_KEYS, "Deletes keys, and returns how many there were", write(keys::delete)),
        entry("incr", 2, ONE_KEY, "Adds 1 to the value of a key", write(strings::increment)),
        entry("incrby", 3, ONE_KEY, "Adds a number to the value of a key", write(strings::increment)),
        entry("mget", -2, ALL_KEYS, "Returns the values of several keys", read(keys::get_all)),
        entry("mset", -3, PAIRS, "Sets the values of several keys at one moment", write(strings::set_all)),
        entry("exists", -2, ALL_KEYS, "Returns how many of the keys have a value", read(keys::exists)),
        entry("unlink", -2, ALL_KEYS, "Like DEL", write(keys::delete)),
        entry("setnx", 3, ONE_KEY, "Sets the value of a key that has none. Returns 1, or 0 if it has one", write(strings::set_new)),
        entry("decr", 2, ONE_KEY, "Subtracts 1 from the value of a key", write(strings::decrement)),
        entry("decrby", 3, ONE_KEY, "Subtracts a number from the value of a key", write(strings::decrement)),
        entry("getset", 3, ONE_KEY, "Sets the value of a key, and returns the old one", write(strings::replace)),
        entry("getdel", 2, ONE_KEY, "Deletes a key, and returns its value", write(strings::take)),
        entry("strlen", 2, ONE_KEY, "Returns the length of the value of a key", read(strings::length)),
        entry("touch", -2, ALL_KEYS, "Like EXISTS", read(keys::exists)),
        entry("type", 2, ONE_KEY, "Returns string, or none if the key has no value", read(keys::kind)),
        entry("expire", -3, ONE_KEY, "Lets a key expire after some seconds: EXPIRE key seconds [NX | XX | GT | LT]", write(expiry::expire)),
        entry("pexpire", -3, ONE_KEY, "Like EXPIRE, in milliseconds", write(expiry::expire)),
        entry("expireat", -3, ONE_KEY, "Like EXPIRE, with a time in seconds since 1970", write(expiry::expire)),
        entry("pexpireat", -3, ONE_KEY, "Like EXPIREAT, in milliseconds", write(expiry::expire)),
        entry("ttl", 2, ONE_KEY, "Returns after how many seconds a key expires: -1 if never, -2 if it has no value", read(expiry::time_left)),
        entry("pttl", 2, ONE_KEY, "Like TTL, in milliseconds", read(expiry::time_left)),
        entry("expiretime", 2, ONE_KEY, "Returns when a key expires, in seconds since 1970: -1 if never, -2 if it has no value", read(expiry::time_left)),
        entry("pexpiretime", 2, ONE_KEY, "Like EXPIRETIME, in milliseconds", read(expiry::time_left)),
        entry("persist", 2, ONE_KEY, "Lets a key never expire. Returns 1 if it would have expired", write(expiry::persist)),
        entry("getex", -2, ONE_KEY, "Returns the value of a key, and decides when it expires: GETEX key [EX seconds | PX milliseconds | EXAT time | PXAT time | PERSIST]", write(expiry::get_and_expire)),
        entry("setex", 4, ONE_KEY, "Sets a value that expires: SETEX key seconds value", write(strings::set_for)),
        entry("psetex", 4, ONE_KEY, "Like SETEX, in milliseconds", write(strings::set_for)),
        entry("msetnx", -3, PAIRS, "Sets the values of several keys if none of them has one. Returns 1 or 0", write(strings::set_all_new)),
        entry("getrange", 4, ONE_KEY, "Returns a part of a value: GETRANGE key start end", read(strings::get_range)),
        entry("setrange", 4, ONE_KEY, "Replaces a part of a value, and returns its length: SETRANGE key offset value", write(strings::set_range)),
        entry("incrbyfloat", 3, ONE_KEY, "Adds a number with a fraction to the value of a key", write(strings::add_float)),
        entry("keys", 2, NO_KEY, "Returns all keys that match a pattern. SCAN is better for many keys", read(keys::list)),
        entry("randomkey", 1, NO_KEY, "Returns a key. Not each is equally likely", read(keys::random)),
        entry("flushdb", -1, NO_KEY, "Deletes all keys: FLUSHDB [ASYNC | SYNC]", write(keys::clear)),
        entry("flushall", -1, NO_KEY, "Like FLUSHDB", write(keys::clear)),
        entry("dbsize", 1, NO_KEY, "Returns the number of keys", read(keys::count)),
        entry("scan", -2, NO_KEY, "Returns some of the keys, and where to go on: SCAN cursor [MATCH pattern] [COUNT number] [TYPE string]", read(keys::scan)),
        entry("multi", 1, NO_KEY, "Begins a transaction: the commands up to EXEC are done together", RunAtOnce(Local::Multi)),
        entry("exec", 1, NO_KEY, "Does the commands of a transaction at one moment", RunAtOnce(Local::Exec)),
        entry("discard", 1, NO_KEY, "Drops the commands of a transaction", RunAtOnce(Local::Discard)),
        entry("watch", -2, ALL_KEYS, "Lets the next EXEC do nothing if one of the keys has changed by then", write(keys::watch)),
        entry("unwatch", 1, NO_KEY, "Forgets the keys of WATCH", Run(Local::Unwatch)),
        entry("evalsha", -3, NO_KEY, "Runs the script of a lock library: EVALSHA hash count key [key ...] argument [argument ...]", write(run_script)),
        entry("eval", -3, NO_KEY, "Like EVALSHA, with the text of the script", write(run_script)),
        entry("script", -2, NO_KEY, "Tells the server which scripts the client will run: SCRIPT LOAD text | EXISTS hash ... | FLUSH", Run(Local::Script))
            .with(&[("load", 3), ("exists", -3), ("flush", -2)]),
        entry("session", 1, NO_KEY, "Returns the name of a new session for ONCE", Run(Local::Session)),
        entry("once", -4, NO_KEY, "Does a write once, however often it is sent: ONCE session number command [argument ...]", RunAtOnce(Local::Once)),
        entry("ping", -1, NO_KEY, "Returns PONG, or its argument", Run(Local::Ping)),
        entry("echo", 2, NO_KEY, "Returns its argument", Run(Local::Echo)),
        entry("select", 2, NO_KEY, "Selects a database. There is only number 0", Run(Local::Select)),
        entry("auth", -2, NO_KEY, "Logs in: AUTH [default] password", Run(Local::Auth)),
        entry("hello", -1, NO_KEY, "Selects the version of the protocol: HELLO [2 | 3 [AUTH default password] [SETNAME name]]", Run(Local::Hello)),
        entry("client", -2, NO_KEY, "Describes connections: CLIENT ID | INFO | LIST [ID id ...] | GETNAME | SETNAME name | SETINFO option value", Run(Local::Client))
            .with(&[("id", 2), ("info", 2), ("list", -2), ("getname", 2), ("setname", 3), ("setinfo", 4), ("no-evict", 3), ("no-touch", 3)]),
        entry("command", -1, NO_KEY, "Describes the commands: COMMAND [COUNT | LIST | INFO [name ...] | DOCS [name ...]]", Run(Local::Command))
            .with(&[("count", 2), ("list", 2), ("info", -2), ("docs", -2)]),
        entry("config", -2, NO_KEY, "Returns settings: CONFIG GET pattern ...", Run(Local::Config)).with(&[("get", -3)]),
        entry("bgsave", 1, NO_KEY, "Saves the state of this server, for a backup", Run(Local::Save)),
        entry("snapshotpart", -3, NO_KEY, "Returns a part of the saved state: SNAPSHOTPART id number [GROUP]", Run(Local::SnapshotPart)),
        entry("grouplink", 1, NO_KEY, "Begins the protocol in which groups speak with each other", Run(Local::Link)),
        entry("cluster", -2, NO_KEY, "Returns the slot of a key: CLUSTER KEYSLOT key. Clients need no other subcommand", Run(Local::Cluster)),
        entry("info", -1, NO_KEY, "Describes the server: INFO [section ...]", Run(Local::Info)),
        entry("role", 1, NO_KEY, "Returns that this server takes writes", Run(Local::Role)),
        entry("reset", 1, NO_KEY, "Returns the connection to its first state", RunAtOnce(Local::Reset)),
        entry("quit", -1, NO_KEY, "Closes the connection", RunAtOnce(Local::Quit)),
    ]
};

impl Entry {
    const fn with(self, subcommands: &'static [(&'static str, i64)]) -> Self {
        Self { subcommands, ..self }
    }

    /// Returns the entry of a command. Returns the text of an error if the command or its subcommand is
    /// unknown, or if the number of arguments is wrong.
    pub fn find(arguments: Arguments<'_>) -> Result<&'static Self, String> {
        let entry = COMMANDS.iter().find(|entry| entry.is_named(&arguments[0]));
        let entry = entry.ok_or_else(|| unknown_command(arguments))?;
        let (mut name, mut arity) = (Cow::Borrowed(entry.name), entry.arity);
        if let (Some(subcommand), [_, ..]) = (arguments.get(1), entry.subcommands) {
            let is_meant = |it: &&(&str, i64)| it.0.as_bytes().eq_ignore_ascii_case(subcommand);
            let found = entry.subcommands.iter().find(is_meant);
            let found = found.ok_or_else(|| entry.unknown_subcommand(subcommand))?;
            (name, arity) = (format!("{name}|{}", found.0).into(), found.1);
        }
        let expected = arity.unsigned_abs() as usize;
        let may_have_more = arity < 0 && arguments.len() > expected;
        if arguments.len() == expected || may_have_more {
            Ok(entry)
        } else {
            Err(wrong_arity(&name))
        }
    }

    pub fn is_named(&self, name: &[u8]) -> bool {
        self.name.as_bytes().eq_ignore_ascii_case(name)
    }

    /// Returns the name, and those of the subcommands, such as `config|get`.
    pub fn names(&self) -> impl Iterator<Item = String> {
        let subcommands = self.subcommands.iter().map(|(name, _)| format!("{}|{name}", self.name));
        iter::once(self.name.into()).chain(subcommands)
    }

    fn unknown_subcommand(&self, name: &[u8]) -> String {
        let known: Vec<&str> = self.subcommands.iter().map(|(name, _)| *name).collect();
        let known = format!("{} {}", self.name, known.join(", ")).to_ascii_uppercase();
        format!("ERR unknown subcommand '{:.128}'. Try {known}.", String::from_utf8_lossy(name))
    }

    /// Returns whether clients can send the command before they have logged in.
    pub fn needs_no_login(&self) -> bool {
        matches!(self.name, "auth" | "hello" | "quit" | "reset")
    }

    /// Returns whether the store does this command alone: not with others, and not in a transaction.
    pub fn is_alone(&self) -> bool {
        matches!(self.name, "keys" | "randomkey")
    }

    /// Returns an upper limit for the [size](Command::size) of what this command asks the store.
    pub fn asked_size(&self, arguments: Arguments<'_>) -> usize {
        let offset = || usize::try_from(parse_integer(&arguments[2])?).ok();
        let more = match self.name {
            "eval" | "evalsha" => arguments.size() * scripts::MAX_GROWTH,
            "msetnx" => arguments.from(1).step_by(2).map(|key| key.len() + OVERHEAD).sum(),
            "setrange" => offset().unwrap_or(0).min(MAX_VALUE),
            _ => 0,
        };
        arguments.size() + more
    }

    /// Returns how much room this command takes in a batch. For a write, the response isn't larger.
    pub fn size(&self, arguments: Arguments<'_>) -> usize {
        let mut options = arguments.from(3);
        let more = match self.name {
            // Matching the keys can take long. With this size, a SCAN is alone in its batch, except
            // in a transaction.
            "scan" => MAX_COMMAND,
            "getset" | "getdel" | "getex" => MAX_VALUE,
            "set" if options.any(|option| option.eq_ignore_ascii_case(b"get")) => MAX_VALUE,
            _ => 0,
        };
        self.asked_size(arguments) + more
    }

    /// Returns the group in which `redis-cli` shows the command, as in `help @string`.
    pub fn group(&self) -> &'static str {
        match self.action {
            Action::Ask { .. } => "string",
            Action::Run(_) | Action::RunAtOnce(_) => "connection",
        }
    }

    /// Writes the description of this command for the answer to `COMMAND`.
    pub fn describe(&self, writer: &mut Writer) {
        writer.array(10);
        writer.bulk(self.name.as_bytes());
        writer.integer(self.arity);
        match self.action {
            Action::Ask { is_write, .. } => {
                writer.set(1);
                writer.status(if is_write { "write" } else { "readonly" });
            }
            Action::Run(_) | Action::RunAtOnce(_) => writer.set(0),
        }
        let (first, last, step) = self.keys;
        for number in [first, last, step] {
            writer.integer(number);
        }
        // Libraries expect four more lists: permission categories, tips, key specifications and
        // subcommands. All are empty.
        writer.set(0);
        for _ in 0..3 {
            writer.array(0);
        }
    }
}

/// Returns the error of Redis for an unknown command, with 128 bytes of its arguments.
fn unknown_command(arguments: Arguments<'_>) -> String {
    let shown = |bytes: &[u8], length| {
        String::from_utf8_lossy(&bytes[..bytes.len().min(length)]).into_owned()
    };
    let mut list = String::new();
    for argument in arguments.from(1) {
        let Some(room) = 128_usize.checked_sub(list.len()).filter(|&room| room > 0) else { break };
        let _ = write!(list, "'{}' ", shown(argument, room));
    }
    let name = shown(&arguments[0], 128);
    format!("ERR unknown command '{name}', with args beginning with: {list}")
}

fn run_script(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    let (commands, reply) = shared.scripts.borrow_mut().run(arguments)?;
    to.extend(commands);
    Ok(Answer::Script(reply))
}
