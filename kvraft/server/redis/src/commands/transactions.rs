//! Transactions, and writes that take effect once. `requests` has their work.

use super::arguments::for_each_key;
use crate::answer::{Answer, Built};
use crate::connection::Connection;
use crate::entry::{Entry, InMulti, local, plain_write};
use crate::shared::Shared;
use crate::users::Right;
use kvraft_host::resp::Arguments;
use kvraft_store::Command;
use labgob::Bytes;

pub(crate) const COMMANDS: &[Entry] = &[
    local(
        "multi",
        1,
        "Begins a transaction: the commands up to EXEC are done together",
        |client, _, _| client.multi(),
    )
    .in_multi(InMulti::AtOnce)
    .early(),
    local("exec", 1, "Does the commands of a transaction at one moment", |client, _, node| {
        client.exec(node);
    })
    .in_multi(InMulti::Ends)
    .early(),
    local("discard", 1, "Drops the commands of a transaction", |client, _, _| client.discard())
        .in_multi(InMulti::AtOnce)
        .early(),
    plain_write(
        "watch",
        -2,
        "Lets the next EXEC do nothing if one of the keys has changed by then",
        watch,
    )
    .keys(1, -1)
    .in_multi(InMulti::Refused)
    .not_in_scripts(),
    local("unwatch", 1, "Forgets the keys of WATCH", |client, _, _| client.unwatch()).early(),
    local("session", 1, "Returns the name of a new session for ONCE", |client, _, node| {
        client.open_session(node);
    }),
    local(
        "once",
        -4,
        "Does a write once, however often it is sent: ONCE session number command [argument ...]",
        Connection::run_once,
    )
    .needs(Right::Write)
    .in_multi(InMulti::AtOnce),
    local("routes", 1, "Returns the group and the number of each slot", |client, _, node| {
        client.writer.text(&node.host().routes());
    }),
    local(
        "onceat",
        -7,
        "Like ONCE, but only in one group: ONCEAT group slot slot-number session number command \
         [argument ...]",
        Connection::run_pinned,
    )
    .needs(Right::Write)
    .in_multi(InMulti::AtOnce),
];

/// Asks for the versions of the keys. `EXEC` compares them.
fn watch(arguments: Arguments<'_>, _: &Shared, to: &mut Vec<Command>) -> Built {
    for_each_key(arguments, to, |key| Command::Watch { key })?;
    Ok(Answer::Watch(arguments.from(1).map(Bytes::from).collect()))
}
