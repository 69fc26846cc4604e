//! The table of all commands. An entry has all that the server knows of its command.

use super::Connection;
use crate::redis::commands::arguments::{Extra, wrong_arity};
use crate::redis::commands::expiry::{self, EX, EXAT, PX, PXAT};
use crate::redis::commands::{Ask, Build, Builder, Company, keys, locks, strings};
use InMulti::{Aborts, AtOnce, Ends, Queued, Refused};
use kvraft::rsm::{Seq, SessionId};
use replicated::resp::{Arguments, Writer};
use replicated::{NodeInfo, inspector};
use std::fmt::Write;
use std::iter;

/// A command that clients can send.
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(crate) struct Entry {
    pub name: &'static str,
    /// The number of arguments, including the name. If it is negative, its absolute value is the minimum.
    arity: i64,
    /// Which arguments are keys.
    keys: Keys,
    /// The group in which `redis-cli` shows it, as in `help @string`.
    group: &'static str,
    summary: &'static str,
    action: Action,
    /// The subcommands, such as `GET` of `CONFIG GET`, each with its `arity`.
    subcommands: &'static [(&'static str, i64, Run)],
    pub in_multi: InMulti,
    pub needs_login: bool,
    /// Whether it can run before the store has done the client's earlier commands.
    pub may_run_early: bool,
    /// Whether other groups send it when they connect.
    pub begins_links: bool,
    /// Whether `types` may have another entry for it.
    has_successor: bool,
    /// Lets the client wait, outside of a transaction. Returns false if the command doesn't block with these arguments.
    pub block: Option<fn(&mut Connection, Arguments<'_>, Once) -> bool>,
    /// Checks subcommands that the leader runs. Returns the text of an error.
    pub check: Option<fn(Arguments<'_>) -> Option<String>>,
}

/// The session and the number of a command that was sent with `ONCE`.
pub(crate) type Once = Option<(SessionId, Seq)>;

/// The index of the first key, the index of the last key (negative: counted from the end), and the
/// distance between two keys.
type Keys = (i64, i64, i64);

pub const NO_KEY: Keys = (0, 0, 0);
const ONE_KEY: Keys = (1, 1, 1);
const ALL_KEYS: Keys = (1, -1, 1);
const PAIRS: Keys = (1, -1, 2);

/// What to do with a command.
#[derive(Clone, Copy)]
pub(crate) enum Action {
    /// Ask the store.
    Ask(Ask),
    /// Answer the command without the store.
    Run(Run),
}

type Run = fn(&mut Connection, Arguments<'_>, &dyn NodeInfo);

/// What happens to a command after `MULTI`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum InMulti {
    /// It waits for `EXEC`.
    Queued,
    /// It runs at once.
    AtOnce,
    /// It runs at once, and ends the transaction even if it is invalid.
    Ends,
    /// It is refused, and the transaction goes on.
    Refused,
    /// It is refused, and so is the transaction.
    Aborts,
}

pub const fn ask(builder: Builder, is_write: bool) -> Action {
    Action::Ask(Ask { builder, is_write, company: Company::Any, extra: |_| Extra::default() })
}

const fn read(build: Build) -> Action {
    ask(Builder::Plain(build), false)
}

const fn write(build: Build) -> Action {
    ask(Builder::Plain(build), true)
}

pub const fn run(run: Run) -> Action {
    Action::Run(run)
}

/// The action of a command whose arity demands a subcommand.
pub const SUBCOMMAND: Action = run(|_, _, _| unreachable!("there is a subcommand"));

pub const fn entry(
    name: &'static str,
    arity: i64,
    keys: Keys,
    group: &'static str,
    summary: &'static str,
    action: Action,
) -> Entry {
    Entry {
        name,
        arity,
        keys,
        group,
        summary,
        action,
        subcommands: &[],
        in_multi: Queued,
        needs_login: true,
        may_run_early: false,
        begins_links: false,
        has_successor: false,
        block: None,
        check: None,
    }
}

/// The commands. The most frequent ones come first, because `Entry::named` searches from the start.
#[rustfmt::skip]
const COMMANDS: &[Entry] = &[
    entry("get", 2, ONE_KEY, "string", "Returns the value of a key", read(strings::get)),
    entry("set", -3, ONE_KEY, "string", "Sets the value of a key: SET key value [NX | XX] [GET] [EX seconds | PX milliseconds | EXAT time | PXAT time | KEEPTTL]", write(strings::set)).extra(expiry::time_of_day_if_asked),
    entry("append", 3, ONE_KEY, "string", "Appends to the value of a key, and returns its length", write(strings::append)),
    entry("del", -2, ALL_KEYS, "generic", "Deletes keys, and returns how many there were", write(keys::delete)),
    entry("incr", 2, ONE_KEY, "string", "Adds 1 to the value of a key", write(strings::increment)),
    entry("incrby", 3, ONE_KEY, "string", "Adds a number to the value of a key", write(strings::increment)),
    entry("mget", -2, ALL_KEYS, "string", "Returns the values of several keys", read(keys::get_all)),
    entry("mset", -3, PAIRS, "string", "Sets the values of several keys at one moment", write(strings::set_all)),
    entry("exists", -2, ALL_KEYS, "generic", "Returns how many of the keys have a value", read(keys::exists)),
    entry("unlink", -2, ALL_KEYS, "generic", "Like DEL", write(keys::delete)),
    entry("setnx", 3, ONE_KEY, "string", "Sets the value of a key that has none. Returns 1, or 0 if it has one", write(strings::set_new)),
    entry("decr", 2, ONE_KEY, "string", "Subtracts 1 from the value of a key", write(strings::decrement)),
    entry("decrby", 3, ONE_KEY, "string", "Subtracts a number from the value of a key", write(strings::decrement)),
    entry("getset", 3, ONE_KEY, "string", "Sets the value of a key, and returns the old one", write(strings::replace)),
    // If its value doesn't fit into the answer to a transaction, the store still deletes it.
    entry("getdel", 2, ONE_KEY, "string", "Deletes a key, and returns its value", write(strings::take)).company(Company::NoOtherValues).in_multi(Aborts).has_successor(),
    entry("strlen", 2, ONE_KEY, "string", "Returns the length of the value of a key", read(strings::length)),
    entry("touch", -2, ALL_KEYS, "generic", "Like EXISTS", read(keys::exists)),
    entry("type", 2, ONE_KEY, "generic", "Returns the type of a value, or none", read(keys::kind)).has_successor(),
    entry("expire", -3, ONE_KEY, "generic", "Lets a key expire after some seconds: EXPIRE key seconds [NX | XX | GT | LT]", write(|a, s, to| expiry::expire(a, s, to, EX))),
    entry("pexpire", -3, ONE_KEY, "generic", "Like EXPIRE, in milliseconds", write(|a, s, to| expiry::expire(a, s, to, PX))),
    entry("expireat", -3, ONE_KEY, "generic", "Like EXPIRE, with a time in seconds since 1970", write(|a, s, to| expiry::expire(a, s, to, EXAT))).extra(expiry::repeated_key),
    entry("pexpireat", -3, ONE_KEY, "generic", "Like EXPIREAT, in milliseconds", write(|a, s, to| expiry::expire(a, s, to, PXAT))).extra(expiry::repeated_key),
    entry("ttl", 2, ONE_KEY, "generic", "Returns after how many seconds a key expires: -1 if never, -2 if it has no value", read(|a, s, to| expiry::time_left(a, s, to, EX))),
    entry("pttl", 2, ONE_KEY, "generic", "Like TTL, in milliseconds", read(|a, s, to| expiry::time_left(a, s, to, PX))),
    entry("expiretime", 2, ONE_KEY, "generic", "Returns when a key expires, in seconds since 1970: -1 if never, -2 if it has no value", read(|a, s, to| expiry::time_left(a, s, to, EXAT))).extra(expiry::time_of_day),
    entry("pexpiretime", 2, ONE_KEY, "generic", "Like EXPIRETIME, in milliseconds", read(|a, s, to| expiry::time_left(a, s, to, PXAT))).extra(expiry::time_of_day),
    entry("persist", 2, ONE_KEY, "generic", "Lets a key never expire. Returns 1 if it would have expired", write(expiry::persist)),
    entry("getex", -2, ONE_KEY, "string", "Returns the value of a key, and decides when it expires: GETEX key [EX seconds | PX milliseconds | EXAT time | PXAT time | PERSIST]", write(expiry::get_and_expire)).extra(expiry::time_of_day_if_asked).has_successor(),
    entry("setex", 4, ONE_KEY, "string", "Sets a value that expires: SETEX key seconds value", write(|a, s, to| strings::set_for(a, s, to, EX))),
    entry("psetex", 4, ONE_KEY, "string", "Like SETEX, in milliseconds", write(|a, s, to| strings::set_for(a, s, to, PX))),
    entry("msetnx", -3, PAIRS, "string", "Sets the values of several keys if none of them has one. Returns 1 or 0", write(strings::set_all_new)).extra(strings::repeated_keys),
    entry("getrange", 4, ONE_KEY, "string", "Returns a part of a value: GETRANGE key start end", read(strings::get_range)),
    entry("setrange", 4, ONE_KEY, "string", "Replaces a part of a value, and returns its length: SETRANGE key offset value", write(strings::set_range)).extra(strings::gap),
    entry("incrbyfloat", 3, ONE_KEY, "string", "Adds a number with a fraction to the value of a key", write(strings::add_float)),
    entry("keys", 2, NO_KEY, "generic", "Returns all keys that match a pattern. SCAN is better for many keys", read(keys::list)).company(Company::None).in_multi(Aborts).has_successor(),
    entry("randomkey", 1, NO_KEY, "generic", "Returns a random key", read(keys::random)).company(Company::None).in_multi(Aborts).has_successor(),
    entry("flushdb", -1, NO_KEY, "server", "Deletes all keys: FLUSHDB [ASYNC | SYNC]", write(keys::clear)),
    entry("flushall", -1, NO_KEY, "server", "Like FLUSHDB", write(keys::clear)),
    entry("dbsize", 1, NO_KEY, "server", "Returns the number of keys", read(keys::count)),
    entry("scan", -2, NO_KEY, "generic", "Returns some of the keys, and where to go on: SCAN cursor [MATCH pattern] [COUNT number] [TYPE type]", read(keys::scan)).company(Company::None).has_successor(),
    entry("multi", 1, NO_KEY, "transactions", "Begins a transaction: the commands up to EXEC are done together", run(|c, _, _| c.multi())).in_multi(AtOnce).early(),
    entry("exec", 1, NO_KEY, "transactions", "Does the commands of a transaction at one moment", run(|c, _, node| c.exec(node))).in_multi(Ends).early(),
    entry("discard", 1, NO_KEY, "transactions", "Drops the commands of a transaction", run(|c, _, _| c.discard())).in_multi(AtOnce).early(),
    entry("watch", -2, ALL_KEYS, "transactions", "Lets the next EXEC do nothing if one of the keys has changed by then", write(keys::watch)).in_multi(Refused),
    entry("unwatch", 1, NO_KEY, "transactions", "Forgets the keys of WATCH", run(|c, _, _| c.unwatch())).early(),
    entry("evalsha", -3, NO_KEY, "scripting", "Runs a script: EVALSHA hash count key [key ...] argument [argument ...]", write(locks::by_hash)).extra(locks::repeated_token).has_successor(),
    entry("eval", -3, NO_KEY, "scripting", "Like EVALSHA, with the text of the script", write(locks::by_text)).extra(locks::repeated_token).has_successor(),
    entry("script", -2, NO_KEY, "scripting", "Tells the server which scripts the client will run: SCRIPT LOAD text | EXISTS hash ... | FLUSH", SUBCOMMAND).with(&[
        ("load", 3, |c, a, _| c.shared.scripts.borrow_mut().load(&a[2], &mut c.writer)),
        ("exists", -3, |c, a, _| c.shared.scripts.borrow().exists(a.skip(2), &mut c.writer)),
        ("flush", -2, |c, _, _| c.shared.scripts.borrow_mut().flush(&mut c.writer)),
    ]).early().has_successor(),
    entry("session", 1, NO_KEY, "transactions", "Returns the name of a new session for ONCE", run(|c, _, node| c.open_session(node))),
    entry("once", -4, NO_KEY, "transactions", "Does a write once, however often it is sent: ONCE session number command [argument ...]", run(Connection::run_once)).in_multi(AtOnce),
    entry("ping", -1, NO_KEY, "connection", "Returns PONG, or its argument", run(|c, a, _| c.ping(a))).early(),
    entry("echo", 2, NO_KEY, "connection", "Returns its argument", run(|c, a, _| c.writer.bulk(&a[1]))).early(),
    entry("select", 2, NO_KEY, "connection", "Selects a database. There is only number 0", run(|c, a, _| c.select(a))).early(),
    entry("auth", -2, NO_KEY, "connection", "Logs in: AUTH [default] password", run(|c, a, _| c.auth(a))).without_login().for_links(),
    entry("hello", -1, NO_KEY, "connection", "Selects the version of the protocol: HELLO [2 | 3 [AUTH default password] [SETNAME name]]", run(|c, a, _| c.hello(a))).without_login(),
    entry("client", -2, NO_KEY, "connection", "Describes connections: CLIENT ID | INFO | LIST [ID id ...] | GETNAME | SETNAME name | SETINFO option value", SUBCOMMAND).with(&[
        ("id", 2, |c, _, _| c.writer.count(c.id)),
        ("info", 2, |c, _, _| c.writer.text(&c.describe_clients(|id| id == c.id))),
        ("list", -2, |c, a, _| c.list_clients(a)),
        ("getname", 2, |c, _, _| c.get_name()),
        ("setname", 3, |c, a, _| c.rename(&a[2])),
        ("setinfo", 4, |c, a, _| c.set_info(&a[2], &a[3])),
        ("no-evict", 3, |c, a, _| c.ignore_switch(&a[2])),
        ("no-touch", 3, |c, a, _| c.ignore_switch(&a[2])),
    ]).early(),
    entry("command", -1, NO_KEY, "server", "Describes the commands: COMMAND [COUNT | LIST | INFO [name ...] | DOCS [name ...]]", run(|c, _, _| describe_all(c))).with(&[
        ("count", 2, |c, _, _| c.writer.count(c.entries().count())),
        ("list", 2, |c, _, _| list(c)),
        ("info", -2, |c, a, _| describe_some(c, a)),
        ("docs", -2, |c, a, _| document(c, a)),
    ]).early(),
    entry("config", -2, NO_KEY, "server", "Returns settings: CONFIG GET pattern ...", SUBCOMMAND).with(&[("get", -3, |c, a, _| c.config(a))]).early(),
    entry("bgsave", -1, NO_KEY, "server", "Saves the state of this server, for a backup: BGSAVE [SCHEDULE]", run(|c, a, node| inspector::save(a, node, &mut c.writer))),
    entry("members", -1, NO_KEY, "server", "Returns the servers of the cluster. With arguments, it is for kvraft add, remove and lead", run(|c, a, node| inspector::members(a, node, &mut c.writer))),
    entry("snapshotpart", -3, NO_KEY, "server", "Returns a part of the saved state: SNAPSHOTPART id number [GROUP]", run(Connection::snapshot_part)),
    entry("grouplink", 1, NO_KEY, "cluster", "Begins the protocol in which groups speak with each other", run(|c, _, node| c.link(node))).in_multi(Aborts).for_links(),
    entry("cluster", -2, NO_KEY, "cluster", "Returns the slot of a key: CLUSTER KEYSLOT key. Clients need no other subcommand", run(|c, a, _| c.cluster(a))).early(),
    entry("info", -1, NO_KEY, "server", "Describes the server: INFO [section ...]", run(|c, a, node| inspector::info(a, node, &mut c.writer))),
    entry("role", 1, NO_KEY, "server", "Returns that this server takes writes", run(|c, _, node| c.role(node))),
    entry("reset", 1, NO_KEY, "connection", "Returns the connection to its first state", run(|c, _, _| c.reset())).in_multi(AtOnce).without_login(),
    entry("quit", -1, NO_KEY, "connection", "Closes the connection", run(|c, _, _| c.quit())).in_multi(AtOnce).without_login(),
];

impl Entry {
    pub const fn with(self, subcommands: &'static [(&'static str, i64, Run)]) -> Self {
        Self { subcommands, ..self }
    }

    pub const fn in_multi(self, in_multi: InMulti) -> Self {
        Self { in_multi, ..self }
    }

    const fn without_login(self) -> Self {
        Self { needs_login: false, ..self }
    }

    const fn extra(self, extra: fn(Arguments<'_>) -> Extra) -> Self {
        let Action::Ask(ask) = self.action else { panic!("the command asks no store") };
        Self { action: Action::Ask(Ask { extra, ..ask }), ..self }
    }

    pub const fn company(self, company: Company) -> Self {
        let Action::Ask(ask) = self.action else { panic!("the command asks no store") };
        Self { action: Action::Ask(Ask { company, ..ask }), ..self }
    }

    const fn early(self) -> Self {
        Self { may_run_early: true, ..self }
    }

    const fn has_successor(self) -> Self {
        Self { has_successor: true, ..self }
    }

    const fn for_links(self) -> Self {
        Self { begins_links: true, ..self }
    }

    pub fn named(name: &[u8]) -> Option<&'static Self> {
        COMMANDS.iter().find(|entry| entry.is_named(name))
    }

    /// Returns what to do. Returns the text of an error if the subcommand is unknown, or if the number of arguments is wrong.
    pub fn action(&self, arguments: Arguments<'_>) -> Result<Action, String> {
        if let Some(error) = self.check.and_then(|check| check(arguments)) {
            return Err(error);
        }
        let fits = |arity: i64| {
            let expected = arity.unsigned_abs() as usize;
            arguments.len() == expected || arity < 0 && arguments.len() > expected
        };
        let (Some(subcommand), [_, ..]) = (arguments.get(1), self.subcommands) else {
            return fits(self.arity).then_some(self.action).ok_or_else(|| wrong_arity(self.name));
        };
        let found =
            self.subcommands.iter().find(|it| it.0.as_bytes().eq_ignore_ascii_case(subcommand));
        let &(name, arity, action) = found.ok_or_else(|| self.unknown_subcommand(subcommand))?;
        fits(arity)
            .then_some(run(action))
            .ok_or_else(|| wrong_arity(&format!("{}|{name}", self.name)))
    }

    fn is_named(&self, name: &[u8]) -> bool {
        self.name.as_bytes().eq_ignore_ascii_case(name)
    }

    /// Returns the name, and those of the subcommands, such as `config|get`.
    fn names(&self) -> impl Iterator<Item = String> {
        let subcommands = self.subcommands.iter().map(|it| format!("{}|{}", self.name, it.0));
        iter::once(self.name.into()).chain(subcommands)
    }

    fn unknown_subcommand(&self, name: &[u8]) -> String {
        let known: Vec<&str> = self.subcommands.iter().map(|it| it.0).collect();
        let known = format!("{} {}", self.name, known.join(", ")).to_ascii_uppercase();
        format!("ERR unknown subcommand '{:.128}'. Try {known}.", String::from_utf8_lossy(name))
    }

    /// Writes the description of this command for the answer to `COMMAND`.
    fn describe(&self, writer: &mut Writer) {
        writer.array(10);
        writer.bulk(self.name.as_bytes());
        writer.integer(self.arity);
        match self.action {
            Action::Ask(Ask { is_write, .. }) => {
                writer.set(1);
                writer.status(if is_write { "write" } else { "readonly" });
            }
            Action::Run(_) => writer.set(0),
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

impl Connection {
    /// Returns the entry of a command, or the text of an error.
    #[inline]
    pub(super) fn find(
        &mut self,
        arguments: Arguments<'_>,
        node: &dyn NodeInfo,
    ) -> Result<&'static Entry, String> {
        let old = Entry::named(&arguments[0]);
        if let Some(old) =
            old.filter(|it| !it.has_successor || self.shared.has_groups() || !self.is_authenticated)
        {
            return Ok(old);
        }
        let Some(new) = self.types.find(self, arguments, node.level()) else {
            return old.ok_or_else(|| unknown_command(arguments));
        };
        if self.shared.has_groups() {
            return Err(format!(
                "ERR unknown command '{}' in a store with groups, which has only strings and the scripts of lock libraries. Use a \
                 cluster without groups",
                new.name
            ));
        }
        self.has_written_call |= self.is_authenticated
            && matches!(new.action(arguments), Ok(Action::Ask(Ask { is_write: true, .. })));
        Ok(new)
    }

    fn entries(&self) -> impl Iterator<Item = &'static Entry> + use<> {
        let more = if self.shared.has_groups() { &[] } else { self.types.entries() };
        COMMANDS.iter().chain(more.iter().filter(|it| Entry::named(it.name.as_bytes()).is_none()))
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

/// Answers `COMMAND`.
fn describe_all(client: &mut Connection) {
    client.writer.array(client.entries().count());
    client.entries().for_each(|entry| entry.describe(&mut client.writer));
}

/// Answers `COMMAND INFO`.
fn describe_some(client: &mut Connection, arguments: Arguments<'_>) {
    if arguments.len() == 2 {
        return describe_all(client);
    }
    let (all, writer) = (client.entries().collect::<Vec<_>>(), &mut client.writer);
    writer.array(arguments.len() - 2);
    for name in arguments.from(2) {
        match all.iter().find(|entry| entry.is_named(name)) {
            Some(entry) => entry.describe(writer),
            None => writer.null(),
        }
    }
}

/// Answers `COMMAND LIST`.
fn list(client: &mut Connection) {
    client.writer.bulks(&client.entries().flat_map(Entry::names).collect::<Vec<_>>());
}

/// Answers `COMMAND DOCS`.
fn document(client: &mut Connection, arguments: Arguments<'_>) {
    let is_wanted =
        |entry: &&Entry| arguments.len() == 2 || arguments.from(2).any(|name| entry.is_named(name));
    let (wanted, writer) =
        (client.entries().filter(is_wanted).collect::<Vec<_>>(), &mut client.writer);
    writer.map(wanted.len());
    for entry in wanted {
        writer.bulk(entry.name.as_bytes());
        writer.map(2);
        for text in ["summary", entry.summary, "group", entry.group] {
            writer.bulk(text.as_bytes());
        }
    }
}
