//! Streams: the table of their commands. Start with `layout` to understand the modules.
//!
//! A stream is a sequence of *entries* with growing ids. A *group* hands each entry to one of its
//! *consumers*. That *delivery* is pending until the consumer acknowledges it, and until then
//! another consumer can claim the entry.

mod claiming;
mod consumers;
mod entries;
mod errors;
mod groups;
mod id;
mod info;
mod layout;
mod pending;
mod reading;
mod replies;
mod trimming;

use super::places::Direction::{Backward, Forward};
use crate::draft::db::Db;
use crate::draft::reply::{Done, Out};
use crate::draft::words::is;
use crate::entry::{Entry, Movable, read, subcommand, write};
use labgob::Bytes;

pub const COMMANDS: &[Entry] = &[
    write(
        "xadd",
        -5,
        "key [NOMKSTREAM] [MAXLEN | MINID [= | ~] threshold [LIMIT count]] * | id field value ...",
        entries::add,
    ),
    write("xtrim", -4, "key MAXLEN | MINID [= | ~] threshold [LIMIT count]", trimming::trim),
    write("xdel", -3, "key id ...", entries::delete),
    write("xsetid", -3, "key id [ENTRIESADDED count] [MAXDELETEDID id]", entries::set_last_id),
    read("xlen", 2, "key", entries::length),
    read("xrange", -4, "key start end [COUNT count]", |db, words, out| {
        entries::range(db, words, out, Forward)
    }),
    read("xrevrange", -4, "key end start [COUNT count]", |db, words, out| {
        entries::range(db, words, out, Backward)
    }),
    read("xread", -4, "[COUNT count] [BLOCK milliseconds] STREAMS key ... id ...", reading::read)
        .no_keys()
        .movable_keys(Movable::Streams)
        .waits(reading::wait),
    write(
        "xreadgroup",
        -7,
        "GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key ... id ...",
        reading::read,
    )
    .no_keys()
    .movable_keys(Movable::Streams)
    .waits(reading::wait),
    write("xgroup", -2, GROUP_SYNTAX, manage_group).keys(2, 2).with(&[
        subcommand("create", -5),
        subcommand("setid", -5),
        subcommand("destroy", 4),
        subcommand("createconsumer", 5),
        subcommand("delconsumer", 5),
        subcommand("help", 2),
    ]),
    write("xack", -4, "key group id ...", groups::acknowledge),
    write(
        "xclaim",
        -6,
        "key group consumer min-idle id ... [IDLE ms] [TIME ms] [RETRYCOUNT count] [FORCE] \
         [JUSTID] [LASTID id]",
        claiming::claim,
    ),
    write(
        "xautoclaim",
        -6,
        "key group consumer min-idle start [COUNT count] [JUSTID]",
        claiming::claim_idle,
    ),
    read("xpending", -3, "key group [[IDLE min-idle] start end count [consumer]]", pending::list),
    read("xinfo", -2, INFO_SYNTAX, describe).keys(2, 2).with(&[
        subcommand("stream", -3),
        subcommand("groups", 3),
        subcommand("consumers", 4),
        subcommand("help", 2),
    ]),
];

const GROUP_SYNTAX: &str = "CREATE | SETID | DESTROY | CREATECONSUMER | DELCONSUMER key group ...";
const INFO_SYNTAX: &str = "STREAM key [FULL [COUNT count]] | GROUPS key | CONSUMERS key group";

/// Does `XGROUP`.
fn manage_group(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    if is(&words[1], "help") {
        return out.array(1).status(&format!("XGROUP {GROUP_SYNTAX}"));
    }
    groups::manage(db, words, out)
}

/// Does `XINFO`.
fn describe(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    if is(&words[1], "help") {
        return out.array(1).status(&format!("XINFO {INFO_SYNTAX}"));
    }
    info::describe(db, words, out)
}
