//! The commands for scripts. The leader runs Lua, but the scripts of lock libraries have a plain
//! form: see `locks.rs`.

use crate::answer::{Answer, Built};
use crate::batch::requirements::Extra;
use crate::draft::db::Db;
use crate::draft::lookup::Access;
use crate::draft::reply::{Done, Limit, Out, ensure};
use crate::draft::words::is;
use crate::engine::Engine;
use crate::entry::{
    Entry, Route, ScriptKind, local_subcommand, plain_read, plain_write, read, subcommand,
};
use crate::errors::{MISSING_KEYS, NOT_AN_INTEGER, SYNTAX_ERROR};
use crate::flushes::{self, ScriptFlushes};
use crate::locks::MAX_GROWTH;
use crate::lua::{Commands, Interpreter, Stop};
use crate::scripts::cache::{MAX_LOCK_SCRIPT, Name, Origin, ScriptCache, name_of_words};
use crate::scripts::lock_table::LockScript;
use crate::shared::Shared;
use crate::users::Right;
use kvraft_host::resp::{Arguments, ErrorReply, Writer, parse_integer};
use kvraft_store::Command;
use kvraft_store::calls::Call;
use labgob::Bytes;
use std::mem;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

pub(crate) const COMMANDS: &[Entry] = &[
    plain_write(
        "evalsha",
        -3,
        "Runs a script: EVALSHA hash count key [key ...] argument [argument ...]",
        lock_by_name,
    )
    .counted_keys(2)
    .not_in_scripts()
    .extra(repeated_token)
    .on_draft(|db, words, out| eval(db, words, out, Source::Name, Access::ReadWrite))
    .prepare(attach_text)
    .route(Route::ByScript(kind_of_name)),
    plain_write("eval", -3, "Like EVALSHA, with the text of the script", lock_by_text)
        .counted_keys(2)
        .not_in_scripts()
        .extra(repeated_token)
        .on_draft(|db, words, out| eval(db, words, out, Source::Text, Access::ReadWrite))
        .prepare(compile_text)
        .changing_scripts()
        .route(Route::ByScript(kind_of_eval)),
    read("evalsha_ro", -3, "hash count [key ...] [argument ...]", |db, words, out| {
        eval(db, words, out, Source::Name, Access::ReadOnly)
    })
    .counted_keys(2)
    .any_key()
    .not_in_scripts()
    .prepare(attach_text),
    read("eval_ro", -3, "script count [key ...] [argument ...]", |db, words, out| {
        eval(db, words, out, Source::Text, Access::ReadOnly)
    })
    .counted_keys(2)
    .any_key()
    .not_in_scripts()
    .prepare(compile_text)
    .changing_scripts(),
    // What it does with Lua also reaches the leader, for clients that go on at another server.
    plain_read(
        "script",
        -2,
        "Tells the server which scripts the client will run: SCRIPT LOAD text | EXISTS hash ... | \
         FLUSH | KILL",
        script_without_lua,
    )
    .with(&[
        subcommand("load", 3),
        subcommand("exists", -3),
        subcommand("flush", -2).needs(Right::Write).not_in_multi(),
        local_subcommand("kill", 2, |client, arguments, _| client.kill_script(arguments))
            .needs(Right::Write),
    ])
    .no_keys()
    .not_in_scripts()
    .on_draft(script_at_leader)
    .prepare(script_at_own_server)
    .changing_scripts()
    .route(Route::ByScript(kind_of_subcommand)),
];

/// What the second word of a command is.
#[derive(Clone, Copy)]
enum Source {
    Text,
    Name,
}

/// Parses the number of keys of a script, which `rest` more words follow.
fn key_count(word: &[u8], rest: usize) -> Result<usize, &'static str> {
    let count = parse_integer(word).ok_or(NOT_AN_INTEGER)?;
    let count = usize::try_from(count).map_err(|_| "ERR Number of keys can't be negative")?;
    if count > rest { Err(MISSING_KEYS) } else { Ok(count) }
}

// ---- which path a script takes ----

fn find_lock(text: &[u8], cache: &ScriptCache) -> Option<&'static LockScript> {
    if text.len() > MAX_LOCK_SCRIPT { None } else { cache.recognise(cache.name_of(text), text) }
}

/// A lock script runs in Lua only if the store has no command for what it does.
fn kind_of_lock(script: &LockScript, arguments: Arguments<'_>) -> ScriptKind {
    match key_count(&arguments[2], arguments.len() - 3) {
        Ok(count) if script.adds_negative_time(arguments.skip(3 + count)) => ScriptKind::Lua,
        _ => ScriptKind::WithoutLua,
    }
}

fn kind_of_eval(arguments: Arguments<'_>, cache: &ScriptCache) -> ScriptKind {
    find_lock(&arguments[1], cache).map_or(ScriptKind::Lua, |it| kind_of_lock(it, arguments))
}

fn kind_of_name(arguments: Arguments<'_>, cache: &ScriptCache) -> ScriptKind {
    let Some(name) = Name::parse(&arguments[1]) else { return ScriptKind::WithoutLua };
    match cache.lock_named(name) {
        Some(script) => kind_of_lock(script, arguments),
        None if cache.text(name).is_some() => ScriptKind::Lua,
        None => ScriptKind::Unknown,
    }
}

fn kind_of_subcommand(arguments: Arguments<'_>, cache: &ScriptCache) -> ScriptKind {
    if is(&arguments[1], "load") {
        find_lock(&arguments[2], cache).map_or(ScriptKind::Lua, |_| ScriptKind::WithoutLua)
    } else if is(&arguments[1], "flush") && cache.has_lua() {
        ScriptKind::Lua
    } else {
        ScriptKind::WithoutLua
    }
}

// ---- the plain forms ----

fn lock_by_text(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    let count = key_count(&arguments[2], arguments.len() - 3)?;
    let (_, script) = learn_lock(&arguments[1], Origin::Eval, shared)?;
    script.run(arguments, count, shared, to).map(Answer::Script)
}

fn lock_by_name(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    let name = Name::parse(&arguments[1]).ok_or(ErrorReply::NoScript.text())?;
    let count = key_count(&arguments[2], arguments.len() - 3)?;
    let script = shared.scripts.borrow().lock_named(name).ok_or(ErrorReply::NoScript.text())?;
    shared.scripts.borrow_mut().touch(name);
    script.run(arguments, count, shared, to).map(Answer::Script)
}

fn repeated_token(arguments: Arguments<'_>) -> Extra {
    Extra { repeated: arguments.size() * MAX_GROWTH, ..Extra::default() }
}

/// Keeps the script of a lock library. Fails for any other script.
fn learn_lock(
    text: &[u8],
    origin: Origin,
    shared: &Shared,
) -> Result<(Name, &'static LockScript), String> {
    let unknown = |script: &str| {
        format!(
            "ERR unknown script {script}: a database that groups have split, or a program without \
             the feature 'types', has no Lua, and runs only the scripts of some lock libraries. \
             SELECT another database, or see docs/use/LOCKS.md"
        )
    };
    if text.len() > MAX_LOCK_SCRIPT {
        return Err(unknown(&format!("with {} bytes", text.len())));
    }
    let mut cache = shared.scripts.borrow_mut();
    let name = cache.name_of(text);
    let Some(script) = cache.recognise(name, text) else {
        return Err(unknown(&String::from_utf8_lossy(name_of_words(text).as_bytes())));
    };
    cache.insert(name, text, origin);
    Ok((name, script))
}

/// `SCRIPT`, where it needs neither Lua nor the store.
fn script_without_lua(arguments: Arguments<'_>, shared: &Shared, _: &mut Vec<Command>) -> Built {
    let mut writer = Writer::default();
    match arguments[1].to_ascii_lowercase().as_slice() {
        b"load" => writer.bulk(learn_lock(&arguments[2], Origin::Load, shared)?.0.as_bytes()),
        b"exists" => {
            let cache = shared.scripts.borrow();
            let can_run = |name: Name| {
                cache.lock_named(name).is_some()
                    || (cache.text(name).is_some() && !shared.is_split())
            };
            writer.array(arguments.len() - 2);
            for name in arguments.from(2) {
                writer.integer(Name::parse(name).is_some_and(can_run).into());
            }
        }
        b"flush" => {
            shared.scripts.take();
            writer.status("OK");
        }
        _ => return Err(SYNTAX_ERROR.into()),
    }
    Ok(Answer::Written(writer.output))
}

// ---- before a call leaves the client's server ----

/// Compiles and keeps a script.
fn learn(
    text: &[u8],
    origin: Origin,
    shared: &Shared,
    interpreter: &mut Interpreter,
) -> Result<Name, String> {
    let name = shared.scripts.borrow().name_of(text);
    interpreter.compile(name, text)?;
    shared.scripts.borrow_mut().insert(name, text, origin);
    Ok(name)
}

fn forget_all(shared: &Shared, interpreter: &mut Interpreter) {
    shared.scripts.take();
    interpreter.reset();
}

fn compile_text(arguments: Arguments<'_>, _: &mut Call, shared: &Shared, engine: &Engine) -> Built {
    key_count(&arguments[2], arguments.len() - 3)?;
    let mut interpreter = engine.interpreter.borrow_mut();
    engine.timed(|| learn(&arguments[1], Origin::Eval, shared, &mut interpreter))?;
    Ok(Answer::Call(None))
}

/// Keeps the text of a script at hand, in case the leader lacks it.
fn attach_text(arguments: Arguments<'_>, call: &mut Call, shared: &Shared, _: &Engine) -> Built {
    let name = Name::parse(&arguments[1]).ok_or(ErrorReply::NoScript.text())?;
    key_count(&arguments[2], arguments.len() - 3)?;
    let mut cache = shared.scripts.borrow_mut();
    cache.touch(name);
    let text = cache.text(name).cloned();
    call.has_script = text.is_some();
    Ok(Answer::Call(text))
}

fn script_at_own_server(
    arguments: Arguments<'_>,
    _: &mut Call,
    shared: &Shared,
    engine: &Engine,
) -> Built {
    let mut interpreter = engine.interpreter.borrow_mut();
    if is(&arguments[1], "load") {
        engine.timed(|| learn(&arguments[2], Origin::Load, shared, &mut interpreter))?;
    } else {
        forget_all(shared, &mut interpreter);
    }
    Ok(Answer::Call(None))
}

// ---- at the leader ----

/// Lends the interpreter to `run`, and replaces it after a panic.
fn with_interpreter(
    db: &mut Db<'_>,
    run: impl FnOnce(&mut Db<'_>, &mut Interpreter) -> Done,
) -> Done {
    let interpreter = db.interpreter.take().expect("a script runs no other one");
    let result = catch_unwind(AssertUnwindSafe(|| run(db, interpreter)));
    if result.is_err() {
        interpreter.reset();
    }
    db.interpreter = Some(interpreter);
    db.runs_script = false;
    if let Some(why) = db.spent.run.end.get() {
        return Err(why.into());
    }
    result.unwrap_or_else(|panic| resume_unwind(panic))
}

fn script_at_leader(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    with_interpreter(db, |db, interpreter| {
        if is(&words[1], "load") {
            let name = learn(&words[2], Origin::Load, db.host.shared, interpreter)?;
            return out.bulk(name.as_bytes());
        }
        ensure(is(&words[1], "flush"), SYNTAX_ERROR)?;
        forget_all(db.host.shared, interpreter);
        out.ok()
    })
}

/// Compiles the script that a word stands for, if necessary, and returns its name.
fn load(word: &[u8], source: Source, shared: &Shared, lua: &mut Interpreter) -> Done<Name> {
    match source {
        Source::Text => Ok(learn(word, Origin::Eval, shared, lua)?),
        Source::Name => {
            let name = Name::parse(word).ok_or(ErrorReply::NoScript.text())?;
            let mut cache = shared.scripts.borrow_mut();
            cache.touch(name);
            lua.compile(name, cache.text(name).ok_or(ErrorReply::NoScript.text())?)?;
            Ok(name)
        }
    }
}

fn eval(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, source: Source, access: Access) -> Done {
    let (count, are_allowed) = flushes::split_mark(&words[2]);
    let (keys, arguments) = words[3..].split_at(key_count(count, words.len() - 3)?);
    with_interpreter(db, |db, interpreter| {
        let name = load(&words[1], source, db.host.shared, interpreter)?;
        db.runs_script = true;
        db.spent.run.on_script(name);
        let flushes = ScriptFlushes { script: name.as_bytes(), are_allowed, is_logged: false };
        let mut commands = ScriptCommands { db, access, flushes, limit: Limit::Time };
        let Writer { output, is_resp3 } = &mut out.writer;
        match interpreter.run(name, keys, arguments, *is_resp3, &mut commands, output) {
            Ok(()) => Ok(()),
            Err(Stop::ByStore) => Err(commands.limit.into()),
            Err(Stop::Memory) => Err(Limit::Memory.into()),
            Err(Stop::Reply) => Err(Limit::Reply.into()),
            Err(Stop::Fixed(excess)) => Err(Limit::Fixed(excess).into()),
        }
    })
}

/// Does the commands that a script calls.
struct ScriptCommands<'a, 'b> {
    db: &'a mut Db<'b>,
    access: Access,
    flushes: ScriptFlushes<'a>,
    /// The reason if the script is told to end.
    limit: Limit,
}

impl Commands for ScriptCommands<'_, '_> {
    fn call(&mut self, words: &[Bytes], is_resp3: bool, reply: &mut Vec<u8>) -> bool {
        let mut out = Out::new(Writer { output: mem::take(reply), is_resp3 }, self.db.limits.reply);
        let access = self.access;
        let result = self.db.call(words, &mut out, |db, out| {
            let command = db.host.lookup.for_script(words, access)?;
            self.flushes.check(&words[0], db.database)?;
            command.run_on_draft(db, words, out)
        });
        if let Err(limit) = result {
            self.limit = limit;
            return false;
        }
        *reply = out.writer.output;
        true
    }

    fn has_time(&mut self) -> bool {
        self.db.has_time()
    }

    fn max_memory(&self) -> usize {
        self.db.limits.lua_memory
    }

    fn max_reply(&self) -> usize {
        self.db.limits.reply
    }

    fn forbid_writes(&mut self) {
        self.access = Access::ReadOnly;
    }
}
