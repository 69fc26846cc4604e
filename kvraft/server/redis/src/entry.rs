//! An entry of the command table: all that the server knows of one command.
//!
//! A command has up to three *forms*, one for each path: [`Local`], [`Plain`] and [`OnDraft`].
//! Most have one. If an entry has two, its [`Route`] tells `path::choose` when to take which.

use crate::answer::{Build, Built};
use crate::batch::requirements::{Extra, Sharing};
use crate::connection::Connection;
use crate::draft::db::{Db, OnDraft};
use crate::draft::lookup::Runnable;
use crate::draft::reply::{Done, Out};
use crate::draft::waiting::Wait;
use crate::engine::Engine;
use crate::errors::{shown, wrong_arity};
use crate::scripts::cache::ScriptCache;
use crate::shared::Shared;
use crate::users::Right;
use kvraft_host::NodeInfo;
use kvraft_host::resp::Arguments;
use kvraft_store::calls::{Call, Mode};
use labgob::Bytes;

/// Answers a command without the store.
pub(crate) type Local = fn(&mut Connection, Arguments<'_>, &dyn NodeInfo);

/// Does what a command needs at the client's server, before its call leaves for the leader.
pub(crate) type Prepare = fn(Arguments<'_>, &mut Call, &Shared, &Engine) -> Built;

/// Returns what a command waits for. `None` if it doesn't block, or if its arguments are invalid.
type Waits = fn(&[Bytes]) -> Option<Wait>;

/// A command that clients can send.
#[derive(Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(crate) struct Entry {
    /// Its name, in lower case.
    pub name: &'static str,
    /// Its place in the table, which sets this.
    pub index: u16,
    /// The number of words, with the name. If it is negative, its absolute value is the minimum.
    pub arity: i64,
    pub subcommands: &'static [Subcommand],
    pub keys: KeyPlaces,
    /// The group in which `redis-cli` shows it, as in `help @string`. Empty for that of its list.
    pub group: &'static str,
    /// What `COMMAND DOCS` says: a sentence, or the arguments.
    pub summary: &'static str,
    /// Whether it writes.
    pub mode: Mode,

    pub route: Route,
    pub local: Option<Local>,
    pub plain: Option<Plain>,
    /// What the leader runs, also in a script. Without it, the leader runs the plain form.
    pub on_draft: Option<OnDraft>,
    pub prepare: Option<Prepare>,
    pub waits: Option<Waits>,

    pub in_multi: InMulti,
    /// Whether it writes with several requests, so that it can't be in a transaction or `ONCE`.
    pub has_many_writes: fn(&Shared) -> bool,
    pub is_allowed_in_scripts: bool,
    pub right: Right,
    /// Whether its local form can run before the store has done the client's earlier commands.
    pub may_run_early: bool,
    /// Whether other groups send it when they connect.
    pub begins_links: bool,
    /// Whether it changes the server's script cache as soon as it is read.
    pub changes_scripts: bool,
}

/// A second word that decides what a command does, such as `GET` in `CONFIG GET`.
#[derive(Clone, Copy)]
pub(crate) struct Subcommand {
    pub name: &'static str,
    pub arity: i64,
    /// Replaces the local form of the entry.
    pub local: Option<Local>,
    /// What it needs beyond the right of the entry.
    pub right: Right,
    pub works_in_multi: bool,
}

/// Which words of a command are keys, as `COMMAND` tells it.
#[derive(Clone, Copy)]
pub(crate) struct KeyPlaces {
    /// 0 if no keys stand at fixed places.
    pub first: i64,
    /// If it is negative, it counts from the end.
    pub last: i64,
    pub step: i64,
    pub movable: Movable,
}

/// The keys of a command whose places depend on its other words.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Movable {
    None,
    /// The word at this place is the number of the keys that follow it.
    Counted(usize),
    /// The first half of the words after `STREAMS`.
    Streams,
    /// The word after the option `STORE` of `SORT`.
    Destination,
    /// The keys that the patterns of `SORT_RO` lead to. No word names them.
    Patterns,
}

/// The form of a command that consists of the store's own commands. It works with groups.
#[derive(Clone, Copy)]
pub(crate) struct Plain {
    pub build: Build,
    pub extra: fn(Arguments<'_>) -> Extra,
    pub sharing: Sharing,
    /// Whether a transaction can contain it. If not, the leader runs the command there.
    pub works_in_multi: bool,
}

/// Where a command can run.
#[derive(Clone, Copy)]
pub(crate) enum Route {
    /// The connection answers it.
    Local,
    /// The connection passes it to the server's hub.
    Hub,
    /// It has a plain form that is always right.
    Store,
    /// Only the leader can run it.
    Leader,
    /// Its plain form is right only for strings, or is less exact, if the function says so of these
    /// arguments.
    ByLevel(fn(Arguments<'_>) -> bool),
    /// Its plain form is right only while the store has no database but 0.
    AllDatabases,
    /// Its plain form is slow or isn't atomic, so it is only for a split database, and for a
    /// transaction that can contain it.
    LeaderIfWhole,
    /// Its plain form is only for the scripts of lock libraries.
    ByScript(fn(Arguments<'_>, &ScriptCache) -> ScriptKind),
    /// Only servers send it, to the leader.
    Internal,
}

/// What a server knows of the script that a command is about.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ScriptKind {
    /// It is a lock script, or the command needs no script.
    WithoutLua,
    Lua,
    /// This server doesn't know the name, but the leader may.
    Unknown,
}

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

/// Why the words of a command don't fit its entry.
#[derive(Clone, Copy)]
pub(crate) enum Mismatch {
    Arity,
    UnknownSubcommand,
    ArityOfSubcommand,
}

const fn new(name: &'static str, arity: i64, summary: &'static str, route: Route) -> Entry {
    Entry {
        name,
        index: 0,
        arity,
        subcommands: &[],
        keys: KeyPlaces { first: 1, last: 1, step: 1, movable: Movable::None },
        group: "",
        summary,
        mode: Mode::Read,
        route,
        local: None,
        plain: None,
        on_draft: None,
        prepare: None,
        waits: None,
        in_multi: InMulti::Queued,
        has_many_writes: |_| false,
        is_allowed_in_scripts: true,
        right: Right::Read,
        may_run_early: false,
        begins_links: false,
        changes_scripts: false,
    }
}

/// Describes a command that the connection answers.
pub(crate) const fn local(
    name: &'static str,
    arity: i64,
    summary: &'static str,
    run: Local,
) -> Entry {
    Entry { arity, local: Some(run), ..container(name, summary, &[]) }
}

/// Describes a command that has nothing but subcommands, which the connection answers.
pub(crate) const fn container(
    name: &'static str,
    summary: &'static str,
    subcommands: &'static [Subcommand],
) -> Entry {
    new(name, -2, summary, Route::Local)
        .no_keys()
        .not_in_scripts()
        .needs(Right::LoggedIn)
        .with(subcommands)
}

/// Describes a command of the store that reads the key after its name.
pub(crate) const fn plain_read(
    name: &'static str,
    arity: i64,
    summary: &'static str,
    build: Build,
) -> Entry {
    let plain =
        Plain { build, extra: |_| Extra::default(), sharing: Sharing::Any, works_in_multi: true };
    Entry { plain: Some(plain), ..new(name, arity, summary, Route::Store) }
}

/// Describes a command of the store that may change the key after its name.
pub(crate) const fn plain_write(
    name: &'static str,
    arity: i64,
    summary: &'static str,
    build: Build,
) -> Entry {
    Entry { mode: Mode::Write, right: Right::Write, ..plain_read(name, arity, summary, build) }
}

/// Describes a command of the leader that reads the key after its name.
pub(crate) const fn read(
    name: &'static str,
    arity: i64,
    summary: &'static str,
    run: OnDraft,
) -> Entry {
    new(name, arity, summary, Route::Leader).on_draft(run)
}

/// Describes a command of the leader that may change the key after its name.
pub(crate) const fn write(
    name: &'static str,
    arity: i64,
    summary: &'static str,
    run: OnDraft,
) -> Entry {
    Entry { mode: Mode::Write, right: Right::Write, ..read(name, arity, summary, run) }
}

/// Describes a subcommand that its entry's own function handles.
pub(crate) const fn subcommand(name: &'static str, arity: i64) -> Subcommand {
    Subcommand { name, arity, local: None, right: Right::None, works_in_multi: true }
}

/// Describes a subcommand that the connection answers.
pub(crate) const fn local_subcommand(name: &'static str, arity: i64, run: Local) -> Subcommand {
    Subcommand { local: Some(run), ..subcommand(name, arity) }
}

impl Subcommand {
    /// Says that it changes the server, which a transaction that aborts couldn't undo.
    pub(crate) const fn not_in_multi(self) -> Self {
        Self { works_in_multi: false, ..self }
    }

    pub(crate) const fn needs(self, right: Right) -> Self {
        Self { right, ..self }
    }
}

/// These change one column of an entry.
impl Entry {
    pub(crate) const fn with(self, subcommands: &'static [Subcommand]) -> Self {
        Self { subcommands, ..self }
    }

    pub(crate) const fn keys(self, first: i64, last: i64) -> Self {
        Self { keys: KeyPlaces { first, last, ..self.keys }, ..self }
    }

    /// Says that keys and values alternate.
    pub(crate) const fn key_pairs(self) -> Self {
        Self { keys: KeyPlaces { first: 1, last: -1, step: 2, ..self.keys }, ..self }
    }

    /// Says that no keys stand at fixed places.
    pub(crate) const fn no_keys(self) -> Self {
        Self { keys: KeyPlaces { first: 0, last: 0, step: 0, ..self.keys }, ..self }
    }

    pub(crate) const fn movable_keys(self, movable: Movable) -> Self {
        Self { keys: KeyPlaces { movable, ..self.keys }, ..self }
    }

    /// Says that the word at this place counts the keys, and that there are no others.
    pub(crate) const fn counted_keys(self, place: usize) -> Self {
        self.no_keys().movable_keys(Movable::Counted(place))
    }

    /// Says that a read may see keys that it doesn't name.
    pub(crate) const fn any_key(self) -> Self {
        Self { mode: Mode::ReadAnyKey, ..self }
    }

    pub(crate) const fn group(self, group: &'static str) -> Self {
        Self { group, ..self }
    }

    pub(crate) const fn route(self, route: Route) -> Self {
        Self { route, ..self }
    }

    pub(crate) const fn on_draft(self, run: OnDraft) -> Self {
        Self { on_draft: Some(run), ..self }
    }

    pub(crate) const fn prepare(self, prepare: Prepare) -> Self {
        Self { prepare: Some(prepare), ..self }
    }

    pub(crate) const fn waits(self, waits: Waits) -> Self {
        Self { waits: Some(waits), ..self }
    }

    pub(crate) const fn extra(self, extra: fn(Arguments<'_>) -> Extra) -> Self {
        Self { plain: Some(Plain { extra, ..*self.plain_form() }), ..self }
    }

    pub(crate) const fn sharing(self, sharing: Sharing) -> Self {
        Self { plain: Some(Plain { sharing, ..*self.plain_form() }), ..self }
    }

    pub(crate) const fn not_plain_in_multi(self) -> Self {
        Self { plain: Some(Plain { works_in_multi: false, ..*self.plain_form() }), ..self }
    }

    pub(crate) const fn in_multi(self, in_multi: InMulti) -> Self {
        Self { in_multi, ..self }
    }

    pub(crate) const fn many_writes_if(self, has_many_writes: fn(&Shared) -> bool) -> Self {
        Self { has_many_writes, ..self }
    }

    pub(crate) const fn not_in_scripts(self) -> Self {
        Self { is_allowed_in_scripts: false, ..self }
    }

    /// Gives a local command a form that scripts can call.
    pub(crate) const fn in_scripts(self, run: OnDraft) -> Self {
        Self { is_allowed_in_scripts: true, ..self.on_draft(run) }
    }

    pub(crate) const fn needs(self, right: Right) -> Self {
        Self { right, ..self }
    }

    pub(crate) const fn early(self) -> Self {
        Self { may_run_early: true, ..self }
    }

    pub(crate) const fn for_links(self) -> Self {
        Self { begins_links: true, ..self }
    }

    pub(crate) const fn changing_scripts(self) -> Self {
        Self { changes_scripts: true, ..self }
    }
}

impl Entry {
    /// Returns the plain form. Panics if there is none.
    pub(crate) const fn plain_form(&self) -> &Plain {
        self.plain.as_ref().expect("the command has a plain form")
    }

    pub(crate) fn is_write(&self) -> bool {
        !self.mode.is_read()
    }

    /// Returns whether a split database has the command, at least for some arguments.
    #[inline]
    pub(crate) fn works_when_split(&self) -> bool {
        !matches!(self.route, Route::Hub | Route::Leader | Route::Internal)
    }

    /// Checks a command with `words` words, of which `second` follows the name. Returns its
    /// subcommand, if it has one.
    #[inline]
    pub(crate) fn check(
        &self,
        second: Option<&[u8]>,
        words: usize,
    ) -> Result<Option<&'static Subcommand>, Mismatch> {
        let fits = |arity: i64| words as i64 == arity || arity < 0 && words as i64 >= -arity;
        let (Some(second), [_, ..]) = (second, self.subcommands) else {
            return if fits(self.arity) { Ok(None) } else { Err(Mismatch::Arity) };
        };
        match self.subcommands.iter().find(|it| it.name.as_bytes().eq_ignore_ascii_case(second)) {
            None => Err(Mismatch::UnknownSubcommand),
            Some(subcommand) if fits(subcommand.arity) => Ok(Some(subcommand)),
            Some(_) => Err(Mismatch::ArityOfSubcommand),
        }
    }

    /// Returns the error for a command that [`check`](Self::check) has refused.
    #[cold]
    pub(crate) fn explain(&self, mismatch: Mismatch, second: Option<&[u8]>) -> String {
        let second = second.unwrap_or_default();
        match mismatch {
            Mismatch::Arity => wrong_arity(self.name.as_bytes()),
            Mismatch::ArityOfSubcommand => wrong_arity(&[self.name.as_bytes(), second].join(&b'|')),
            Mismatch::UnknownSubcommand => {
                let names: Vec<&str> = self.subcommands.iter().map(|it| it.name).collect();
                let known = if names.contains(&"help") { "help".into() } else { names.join(", ") };
                let advice = format!("{} {known}", self.name).to_ascii_uppercase();
                format!("ERR unknown subcommand '{}'. Try {advice}.", shown(second))
            }
        }
    }
}

impl Runnable for Entry {
    fn run_on_draft(&self, db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
        if self.mode == Mode::Read && self.keys.first == 1 {
            db.host.shared.stats.on_lookup(db.draft.exists(&words[1]));
        }
        match (self.on_draft, &self.plain) {
            (Some(run), _) => run(db, words, out),
            (None, Some(plain)) => db.run_plain(plain.build, words, out),
            (None, None) => Err(format!("ERR the leader can't run '{}'", self.name).into()),
        }
    }
}
