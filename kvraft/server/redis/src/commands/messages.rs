//! Pub/sub. A message is an effect in the log, and each server delivers it to its own subscribers.

use crate::answer::{Answer, Built};
use crate::connection::Connection;
use crate::draft::db::Db;
use crate::draft::host::Receivers;
use crate::draft::reply::{Done, Limit, Out, ensure};
use crate::draft::words::integer;
use crate::engine::Engine;
use crate::entry::{Entry, InMulti, Route, local, subcommand, write};
use crate::errors::no_channels;
use crate::hub::queries::Question;
use crate::hub::subscribers::{CHANNELS, MAX_CHANNEL, SHARD_CHANNELS};
use crate::sentinel::SWITCH_MASTER;
use crate::shared::Shared;
use crate::users::Right;
use kvraft_host::NodeInfo;
use kvraft_host::resp::Arguments;
use kvraft_store::calls::{Effect, Message};
use labgob::Bytes;

pub(crate) const COMMANDS: &[Entry] = &[
    write("publish", 3, "channel message", |db, words, out| publish(db, words, out, CHANNELS))
        .no_keys()
        .prepare(|arguments, _, shared, engine| {
            count_receivers(arguments, shared, engine, CHANNELS)
        }),
    write("spublish", 3, "channel message", |db, words, out| {
        publish(db, words, out, SHARD_CHANNELS)
    })
    .prepare(|arguments, _, shared, engine| {
        count_receivers(arguments, shared, engine, SHARD_CHANNELS)
    }),
    // With this, servers ask each other about their subscribers, in spaces that no client has.
    write("publish-in", 4, "channel message space", |db, words, out| {
        publish(db, words, out, integer(&words[3])? as u8)
    })
    .route(Route::Internal),
    subscription("subscribe", -2, "name ...").needs(Right::Read),
    subscription("ssubscribe", -2, "name ...").needs(Right::Read),
    subscription("psubscribe", -2, "name ...").needs(Right::Read),
    subscription("unsubscribe", -1, "[name ...]"),
    subscription("sunsubscribe", -1, "[name ...]"),
    subscription("punsubscribe", -1, "[name ...]"),
    local(
        "pubsub",
        -2,
        "CHANNELS [pattern] | NUMSUB [channel ...] | NUMPAT | SHARDCHANNELS | SHARDNUMSUB",
        query,
    )
    .with(&[
        subcommand("channels", -2),
        subcommand("numsub", -2),
        subcommand("numpat", 2),
        subcommand("shardchannels", -2),
        subcommand("shardnumsub", -2),
    ])
    .route(Route::Hub)
    .needs(Right::Read)
    .in_multi(InMulti::Aborts),
];

const fn subscription(name: &'static str, arity: i64, summary: &'static str) -> Entry {
    local(name, arity, summary, Connection::change_subscriptions)
        .route(Route::Hub)
        .in_multi(InMulti::Aborts)
}

fn publish(db: &mut Db<'_>, words: &[Bytes], out: &mut Out, space: u8) -> Done {
    ensure(words[1].len() <= MAX_CHANNEL, Limit::Fixed("has a channel of more than 1024 bytes"))?;
    // Clients connect to the address in such a message, and send their passwords there.
    ensure(*words[1] != *SWITCH_MASTER.as_bytes(), "ERR only the servers publish on this channel")?;
    if matches!(space, CHANNELS | SHARD_CHANNELS) {
        if let Some(only) = db.channel_database().filter(|it| *it != db.database) {
            return Err(no_channels(only).into());
        }
        db.host.shared.pubsub_databases.borrow_mut().insert(db.database);
    }
    let message = Message { space, channel: words[1].clone(), payload: words[2].clone() };
    out.count(db.host.audience.count_receivers(db.database, space, &message.channel))?;
    ensure(db.has_time(), Limit::Time)?;
    db.add(Effect::Message(message))
}

/// As in Redis Cluster, a client learns how many subscribers its own server has.
#[expect(clippy::unnecessary_wraps, reason = "the table gives the function its type")]
fn count_receivers(arguments: Arguments<'_>, shared: &Shared, engine: &Engine, space: u8) -> Built {
    let (database, hub) = (shared.database(), engine.hub.borrow());
    let count = engine.timed(|| hub.audience().count_receivers(database, space, &arguments[1]));
    Ok(Answer::Published(count))
}

fn query(client: &mut Connection, arguments: Arguments<'_>, _: &dyn NodeInfo) {
    if let Err(error) = client.check_channels() {
        return client.refuse_channels(&error);
    }
    let words = arguments.from(1).map(Bytes::from).collect();
    client.ask_all_servers(arguments, Question::Subscribers(words, client.databases()));
}
