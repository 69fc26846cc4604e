//! Commands about the connection and the server. The folder `connection` has most of their work.

use crate::answer::{Answer, Built};
use crate::batch::requirements::Sharing;
use crate::connection::{Connection, parse_database};
use crate::draft::db::Db;
use crate::draft::reply::{Done, Out, ensure};
use crate::draft::words::{Options, integer};
use crate::entry::{
    Entry, InMulti, Route, container, local, local_subcommand, plain_write, read, subcommand,
};
use crate::errors::{OTHER_DATABASE, SYNTAX_ERROR, wrong_arity};
use crate::internal_names::{CHOOSE_MASTER, HAS_DATABASES, PROBE};
use crate::sentinel::Question;
use crate::shared::Shared;
use crate::sweep::{Sweep, empty_write};
use crate::users::Right;
use kvraft_host::inspector;
use kvraft_host::resp::Arguments;
use kvraft_store::group::Layout;
use kvraft_store::{Command, OVERHEAD};
use labgob::Bytes;
use std::time::Duration;

/// How long a probe may take. If it fails, its poll runs again.
const MAX_PROBE_TIME: Duration = Duration::from_millis(10);

pub(crate) const CONNECTION_COMMANDS: &[Entry] = &[
    local("ping", -1, "Returns PONG, or its argument", |client, arguments, _| {
        client.ping(arguments);
    })
    .early()
    .in_scripts(ping),
    local("echo", 2, "Returns its argument", |client, arguments, _| {
        client.writer.bulk(&arguments[1]);
    })
    .early()
    .in_scripts(|_, words, out| out.bulk(&words[1])),
    local("select", 2, "Selects a database, from 0 to 63", Connection::select)
        .early()
        .in_scripts(select),
    local("auth", -2, "Logs in: AUTH [user] password", |client, arguments, _| {
        client.auth(arguments);
    })
    .needs(Right::None)
    .for_links(),
    local(
        "hello",
        -1,
        "Selects the version of the protocol: HELLO [2 | 3 [AUTH user password] [SETNAME name]]",
        |client, arguments, _| client.hello(arguments),
    )
    .needs(Right::None),
    container(
        "client",
        "Describes connections: CLIENT ID | INFO | LIST [ID id ...] | KILL condition value ... | \
         GETNAME | SETNAME name | SETINFO option value | CAPA script-errors",
        &[
            local_subcommand("id", 2, |client, _, _| client.tell_id()),
            local_subcommand("info", 2, |client, _, _| client.describe_self()),
            local_subcommand("list", -2, Connection::list_clients),
            local_subcommand("kill", -3, Connection::kill_clients).needs(Right::Admin),
            local_subcommand("getname", 2, |client, _, _| client.get_name()),
            local_subcommand("setname", 3, |client, arguments, _| client.rename(&arguments[2])),
            local_subcommand("setinfo", 4, |client, arguments, _| {
                client.set_info(&arguments[2], &arguments[3]);
            }),
            local_subcommand("capa", -3, Connection::add_capabilities),
            local_subcommand("no-evict", 3, Connection::ignore_switch),
            local_subcommand("no-touch", 3, Connection::ignore_switch),
        ],
    )
    .early(),
    local("reset", 1, "Returns the connection to its first state", |client, _, _| client.reset())
        .in_multi(InMulti::AtOnce)
        .needs(Right::None),
    local("quit", -1, "Closes the connection", |client, _, _| client.quit())
        .in_multi(InMulti::AtOnce)
        .needs(Right::None),
];

pub(crate) const SERVER_COMMANDS: &[Entry] = &[
    local("info", -1, "Describes the server: INFO [section ...]", |client, arguments, node| {
        if !client.answer_about_users(arguments) {
            client.info(arguments, node);
        }
    }),
    local("role", 1, "Returns that this server takes writes", |client, _, node| client.role(node)),
    read("time", 1, "Returns the time of day that a majority's clocks confirm", time).no_keys(),
    read(HAS_DATABASES, 1, "", |db, _, out| out.integer(db.has_further_databases))
        .no_keys()
        .route(Route::Internal),
    read(CHOOSE_MASTER, 2, "report", |db, words, out| {
        let shared = db.host.shared;
        let connections = shared.clients.borrow().count();
        out.bulk(shared.sentinel.borrow_mut().on_report(&words[1], connections, shared.now()))
    })
    .no_keys()
    .route(Route::Internal),
    plain_write(
        "databases",
        -2,
        "Gives a store from version 0.4.0 or earlier the databases 1 to 63: DATABASES ENABLE",
        enable_databases,
    )
    .with(&[subcommand("enable", 2)])
    .no_keys()
    .needs(Right::Admin)
    .sharing(Sharing::Alone)
    .many_writes_if(Shared::has_groups)
    .in_multi(InMulti::Aborts)
    .not_in_scripts(),
    read("memory", -2, "Returns how much a key counts towards --max-data: MEMORY USAGE key", usage)
        .with(&[subcommand("usage", -3)])
        .keys(2, 2),
    container(
        "slowlog",
        "Returns the commands that have kept this server busy as the leader: SLOWLOG GET [count] | \
         LEN | RESET",
        &[
            local_subcommand("get", -2, Connection::slow_commands),
            local_subcommand("len", 2, |client, _, _| {
                client.writer.count(client.shared.slow_log.borrow().len());
            }),
            local_subcommand("reset", 2, |client, _, _| {
                client.shared.slow_log.borrow_mut().clear();
                client.writer.status("OK");
            })
            .not_in_multi(),
        ],
    )
    .needs(Right::Admin),
    container(
        "sentinel",
        "Names the leader as the master: SENTINEL GET-MASTER-ADDR-BY-NAME name | MASTER name | \
         MASTERS | SENTINELS name | REPLICAS name | CKQUORUM name | MYID",
        &[
            local_subcommand("get-master-addr-by-name", 3, |client, arguments, node| {
                client.find_master(Question::Address, arguments, node);
            }),
            local_subcommand("master", 3, |client, arguments, node| {
                client.find_master(Question::Master(arguments[2].into()), arguments, node);
            }),
            local_subcommand("masters", 2, |client, arguments, node| {
                client.find_master(Question::Masters, arguments, node);
            }),
            local_subcommand("sentinels", 3, Connection::sentinels),
            local_subcommand("replicas", 3, Connection::replicas),
            local_subcommand("slaves", 3, Connection::replicas),
            local_subcommand("ckquorum", 3, Connection::check_quorum),
            local_subcommand("myid", 2, Connection::sentinel_id),
        ],
    )
    .group("sentinel"),
    read(PROBE, -2, "command [argument ...]", probe).no_keys().route(Route::Internal),
    local(
        "command",
        -1,
        "Describes the commands: COMMAND [COUNT | LIST | INFO [name ...] | DOCS [name ...] | \
         GETKEYS command [argument ...]]",
        |client, _, _| client.describe_all_commands(),
    )
    .with(&[
        local_subcommand("count", 2, |client, _, _| client.count_commands()),
        local_subcommand("list", -2, |client, arguments, _| client.list_commands(arguments)),
        local_subcommand("info", -2, |client, arguments, _| client.describe_commands(arguments)),
        local_subcommand("docs", -2, |client, arguments, _| client.document_commands(arguments)),
        local_subcommand("getkeys", -3, |client, arguments, _| client.keys_of_command(arguments)),
    ])
    .early(),
    container(
        "config",
        "Returns settings: CONFIG GET pattern ...",
        &[local_subcommand("get", -3, Connection::config)],
    )
    .early(),
    local(
        "bgsave",
        -1,
        "Saves the state of this server, for a backup: BGSAVE [SCHEDULE]",
        |client, arguments, node| inspector::save(arguments, node, &mut client.writer),
    )
    .needs(Right::Admin)
    .in_multi(InMulti::Aborts),
    local(
        "snapshotpart",
        -3,
        "Returns a part of the saved state: SNAPSHOTPART id number [GROUP]",
        Connection::snapshot_part,
    )
    .needs(Right::Admin),
    local(
        "backupdone",
        1,
        "Notes the time of a good backup, for the metric backup_age_seconds",
        |client, _, node| inspector::backup_done(node, &mut client.writer),
    )
    .needs(Right::Admin)
    .in_multi(InMulti::Aborts),
    local(
        "members",
        -1,
        "Returns the servers of the cluster. With arguments, it is for kvraft add, remove and lead",
        |client, arguments, node| inspector::members(arguments, node, &mut client.writer),
    )
    .needs(Right::Admin)
    .in_multi(InMulti::Aborts),
    local(
        "grouplink",
        1,
        "Begins the protocol in which groups speak with each other",
        |client, _, node| client.link(node),
    )
    .group("cluster")
    .needs(Right::Admin)
    .in_multi(InMulti::Aborts)
    .for_links(),
    local(
        "cluster",
        -2,
        "Returns the slot of a key: CLUSTER KEYSLOT key. Clients need no other subcommand",
        |client, arguments, _| client.cluster(arguments),
    )
    .group("cluster")
    .early(),
];

fn ping(_: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    match words {
        [_] => out.status("PONG"),
        [_, text] => out.bulk(text),
        _ => Err(wrong_arity(b"ping").into()),
    }
}

fn select(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    ensure(parse_database(&words[1])? == db.database, OTHER_DATABASE)?;
    out.ok()
}

fn enable_databases(_: Arguments<'_>, shared: &Shared, to: &mut Vec<Command>) -> Built {
    if !cfg!(feature = "types") {
        return Err("ERR this program was built without the feature 'types'".into());
    }
    if shared.layout() == Some(Layout::Strings) {
        let (sweep, first) = Sweep::enable(shared);
        to.push(first);
        return Ok(Answer::Swept(sweep));
    }
    to.push(empty_write().in_database(1));
    Ok(Answer::Response)
}

/// `MEMORY USAGE key [SAMPLES count]`. The size is exact, so it needs no samples.
fn usage(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let mut options = Options(&words[3..]);
    while let Some(name) = options.name() {
        ensure(*name == *b"samples" && integer(options.value()?)? >= 0, SYNTAX_ERROR)?;
    }
    let size = db.draft.inspect(&words[2]).map(|value| words[2].len() + value.size() + OVERHEAD);
    out.maybe(size, Out::count)
}

/// Runs a write, but fails if it changes anything.
fn probe(db: &mut Db<'_>, words: &[Bytes], out: &mut Out) -> Done {
    let words = &words[1..];
    let command = db.host.lookup.for_client(words)?;

    let effects = db.draft.effects().len();
    db.spent.deadline = db.spent.deadline.min(db.host.clock() + MAX_PROBE_TIME);
    command.run_on_draft(db, words, out)?;
    ensure(db.draft.effects().len() == effects, "ERR the command must be sent as a write")
}

fn time(db: &mut Db<'_>, _: &[Bytes], out: &mut Out) -> Done {
    out.array(2).each([db.now.as_secs().to_string(), db.now.subsec_micros().to_string()])
}
