//! The entries that collections, scripts and messages add to the table of commands.

use super::{Types, call, timed};
use crate::redis::answer::Answer;
use crate::redis::commands::Builder::{Plain, WithTypes};
use crate::redis::commands::arguments::{Built, wrong_arity};
use crate::redis::commands::keys::{self, Scan};
use crate::redis::commands::{Company, locks};
use crate::redis::connection::Connection;
use crate::redis::connection::table::{Entry, InMulti, NO_KEY, Once, SUBCOMMAND, ask, entry, run};
use crate::redis::mailbox::SUBSCRIBING;
use crate::redis::scripts::key_count;
use crate::redis::shared::Shared;
use kvraft::store::Command;
use kvraft::store::calls::{Call, LEVEL, Mode};
use kvraft_redis::{CHANNELS, SHARD_CHANNELS};
use labgob::Bytes;
use replicated::NodeInfo;
use replicated::resp::{Arguments, Writer};
use std::sync::LazyLock;

/// The entries, by their names.
static ENTRIES: LazyLock<Vec<Entry>> = LazyLock::new(|| {
    let mut all: Vec<_> = kvraft_redis::Entry::all().map(from_engine).collect();
    for [subscribe, unsubscribe] in SUBSCRIBING {
        for (name, arity, usage) in [(subscribe, -2, "name ..."), (unsubscribe, -1, "[name ...]")] {
            all.push(
                entry(name, arity, NO_KEY, "pubsub", usage, run(change_subscriptions))
                    .in_multi(InMulti::Aborts),
            );
        }
    }
    all.extend([
        PUBSUB,
        entry("scan", -2, NO_KEY, "", "", ask(Plain(scan), false)).company(Company::None),
    ]);
    all.sort_by_key(|it| it.name);
    all
});

#[rustfmt::skip]
const PUBSUB: Entry = entry("pubsub", -2, NO_KEY, "pubsub", "CHANNELS [pattern] | NUMSUB [channel ...] | NUMPAT | SHARDCHANNELS | SHARDNUMSUB", SUBCOMMAND)
    .with(&[("channels", -2, survey), ("numsub", -2, survey), ("numpat", 2, survey), ("shardchannels", -2, survey), ("shardnumsub", -2, survey)])
    .in_multi(InMulti::Aborts);

fn from_engine(known: &kvraft_redis::Entry) -> Entry {
    let builder = match known.name {
        "eval" | "eval_ro" => WithTypes(by_text),
        "evalsha" | "evalsha_ro" => WithTypes(by_hash),
        "script" => WithTypes(script),
        "publish" => WithTypes(|a, s, t, to| publish(a, s, t, to, CHANNELS)),
        "spublish" => WithTypes(|a, s, t, to| publish(a, s, t, to, SHARD_CHANNELS)),
        _ => Plain(plain),
    };
    let mut entry = entry(
        known.name,
        known.arity,
        known.keys,
        known.group,
        known.usage,
        ask(builder, !known.mode.is_read()),
    );
    entry.block = known.may_wait().then_some(block);
    entry.check =
        known.has_subcommands().then_some(|it| engine_entry(it).mistake(it.get(1), it.len()));
    entry
}

impl Types {
    pub fn entries(&self) -> &'static [Entry] {
        if self.has_driver { &ENTRIES } else { &[] }
    }

    /// Returns the entry of a new command, or one that replaces that for strings. A cluster that uses nothing new gets no
    /// calls, so that it stays at its level.
    pub fn find(
        &self,
        connection: &Connection,
        arguments: Arguments<'_>,
        level: u16,
    ) -> Option<&'static Entry> {
        let (all, name) = (self.entries(), &arguments[0]);
        let letter = name.first().map(u8::to_ascii_lowercase);
        let start = all.partition_point(|it| it.name.bytes().next() < letter);
        let entry = all[start..].iter().find(|it| it.name.as_bytes().eq_ignore_ascii_case(name))?;
        let (is_used, first) =
            (level >= LEVEL || connection.has_written_call, arguments.get(1).unwrap_or_default());
        let locks = &connection.shared.scripts;
        let applies = match entry.name {
            "type" | "getdel" | "getex" | "scan" => is_used,
            "keys" | "randomkey" => is_used && connection.is_in_transaction(),
            "eval" => locks.borrow_mut().learn(first).is_err(),
            "evalsha" => {
                self.engine.borrow().script(first).is_some()
                    || is_used && locks.borrow().find(first).is_none()
            }
            _ => true,
        };
        applies.then_some(entry)
    }
}

fn words(arguments: Arguments<'_>) -> Vec<Bytes> {
    arguments.from(0).map(Bytes::from).collect()
}

fn engine_entry(arguments: Arguments<'_>) -> &'static kvraft_redis::Entry {
    kvraft_redis::Entry::find(&arguments[0]).expect("the table was made from these entries")
}

#[expect(clippy::unnecessary_wraps, reason = "it has the type `Build`")]
fn plain(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    to.push(call(words(arguments), engine_entry(arguments).mode));
    Ok(Answer::Call(None))
}

fn publish(
    arguments: Arguments<'_>,
    shared: &Shared,
    types: &Types,
    to: &mut Vec<Command>,
    space: u8,
) -> Built {
    plain(arguments, shared, to)?;
    Ok(Answer::Published(timed(shared, types, || {
        types.hub.borrow().subscribers.count(space, &arguments[1])
    })))
}

fn by_text(
    arguments: Arguments<'_>,
    shared: &Shared,
    types: &Types,
    to: &mut Vec<Command>,
) -> Built {
    key_count(arguments)?;
    timed(shared, types, || types.engine.borrow_mut().learn(&arguments[1].into()))?;
    plain(arguments, shared, to)
}

fn by_hash(arguments: Arguments<'_>, _: &Shared, types: &Types, to: &mut Vec<Command>) -> Built {
    locks::check_hash(arguments)?;
    let (text, mode) = (types.engine.borrow().script(&arguments[1]), engine_entry(arguments).mode);
    to.push(Command::Call(Call {
        words: words(arguments),
        mode,
        is_resp3: false,
        has_script: text.is_some(),
    }));
    Ok(Answer::Call(text))
}

/// `SCRIPT`. What it does with Lua also reaches the leader, for clients that go on at another server.
fn script(
    arguments: Arguments<'_>,
    shared: &Shared,
    types: &Types,
    to: &mut Vec<Command>,
) -> Built {
    let (mut locks, mut engine) = (shared.scripts.borrow_mut(), types.engine.borrow_mut());
    let (name, mut writer) = (String::from_utf8_lossy(&arguments[1]), Writer::default());
    match (&*name.to_ascii_lowercase(), arguments.len()) {
        ("load", 3) => {
            let Ok((name, _)) = locks.learn(&arguments[2]) else {
                timed(shared, types, || engine.learn(&arguments[2].into()))?;
                return plain(arguments, shared, to);
            };
            writer.bulk(name.as_bytes());
        }
        ("exists", count @ 3..) => {
            writer.array(count - 2);
            for name in arguments.from(2) {
                writer
                    .integer((locks.find(name).is_some() || engine.script(name).is_some()).into());
            }
        }
        ("flush", _) => {
            locks.flush(&mut writer);
            if engine.forget_scripts() {
                return plain(arguments, shared, to);
            }
        }
        // No command is read while a script runs.
        ("kill", 2) => return Err("NOTBUSY No scripts in execution right now.".into()),
        (name @ ("load" | "exists" | "kill"), _) => {
            return Err(wrong_arity(&format!("script|{name}")));
        }
        _ => {
            return Err(format!(
                "ERR unknown subcommand '{name:.128}'. Try SCRIPT LOAD, EXISTS, FLUSH."
            ));
        }
    }
    Ok(Answer::Written(writer.output))
}

/// `SCAN`, in a store that may have collections.
pub fn scan(arguments: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    let Scan { cursor, after, limit, pattern, kind: Some(kind) } = Scan::parse(arguments, shared)?
    else {
        return keys::scan(arguments, shared, to);
    };
    let words = [b"scan-type", kind, pattern.unwrap_or(b"*"), limit.to_string().as_bytes()]
        .map(Bytes::from);
    to.push(call(words.into_iter().chain(after).collect(), Mode::ReadAnyKey));
    Ok(Answer::KeysOfType(cursor))
}

fn block(connection: &mut Connection, arguments: Arguments<'_>, once: Once) -> bool {
    let (entry, words) = (engine_entry(arguments), words(arguments));
    let Some(wait) = entry.wait(&words) else { return false };
    let client = connection.await_mail(arguments);
    let mode = if once.is_some() { Mode::Try } else { entry.mode };
    let call = Call { words, mode, is_resp3: client.borrow().writer.is_resp3, has_script: false };
    connection.types.hub.borrow_mut().wait(client, call, wait, once);
    true
}

fn change_subscriptions(connection: &mut Connection, arguments: Arguments<'_>, _: &dyn NodeInfo) {
    let client = connection.await_mail(arguments);
    connection.types.hub.borrow_mut().change_subscriptions(client, arguments.copy());
}

fn survey(connection: &mut Connection, arguments: Arguments<'_>, _: &dyn NodeInfo) {
    let (client, id) = (connection.await_mail(arguments), connection.shared.rng().next_u64());
    let Connection { shared, types, .. } = connection;
    timed(shared, types, || types.hub.borrow_mut().survey(client, id, words(arguments.skip(1))));
}
