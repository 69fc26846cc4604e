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
use crate::entry::{Entry, Movable, read, subcommand, write};

pub(crate) const COMMANDS: &[Entry] = &[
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
    write("xgroup", -2, groups::SYNTAX, groups::manage).keys(2, 2).with(&[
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
    read("xinfo", -2, info::SYNTAX, info::describe).keys(2, 2).with(&[
        subcommand("stream", -3),
        subcommand("groups", 3),
        subcommand("consumers", 4),
        subcommand("help", 2),
    ]),
];
