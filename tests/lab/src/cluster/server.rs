//! The process of one server.

use super::clerk_ids::ClerkIds;
use super::frontend::Redis;
use super::host::Host;
use super::layout::Layout;
use super::solution::Solution;
use super::{Arguments, SERVER_FAILED, complain};
use harness::NotWritten;
use kvraft::rsm::Config;
use labrpc::{NodeId, Wire};
use log::{Level, LevelFilter, Log, Metadata, Record};
use runtime::{JournalOptions, Node, Options};
use std::net::SocketAddr;
use std::{io, panic, process, thread};

const MAX_CLIENTS: usize = 100;

/// The size of the journal's files. The default would take hundreds of megabytes for a few keys.
const SEGMENT_BYTES: u64 = 1 << 20;

/// How many bytes of replies may wait for clients that don't read them.
const MAX_UNSENT_BYTES: usize = 64 << 20;

/// Runs the server with this number until the launcher ends.
pub(crate) fn run<M: Wire>(
    solution: Solution<M>,
    arguments: &Arguments,
    number: u16,
) -> Result<(), String> {
    let (layout, me) = (arguments.layout, NodeId::new(number));
    exit_with_launcher();
    exit_on_panic(layout, me);
    // The solution may have installed its own logger.
    if log::set_boxed_logger(Box::new(Warnings { me: layout.name(me) })).is_ok() {
        log::set_max_level(LevelFilter::Warn);
    }
    let data = arguments.data();
    let servers: Vec<SocketAddr> =
        (0..layout.servers()).map(|it| arguments.peer_address(it)).collect();
    let options = Options {
        me: number,
        names: servers.iter().map(SocketAddr::to_string).collect(),
        servers,
        listen: arguments.peer_address(number),
        clients: arguments.client_address(number),
        max_clients: MAX_CLIENTS,
        certificates: None,
        folder: arguments.server_data(number),
        journal: JournalOptions { segment_bytes: SEGMENT_BYTES },
        recording: None,
    };
    let mut node = Node::new(options).map_err(|error| explain(&error))?;
    node.limit_unsent(MAX_UNSENT_BYTES);
    // Only now, because the node's lock on its directory also protects this file.
    let ids = ClerkIds::open(&data.join(format!("{me}.clerks")), layout, number)?;
    let config = Config { max_raft_state: Some(arguments.max_raft_state), ..Config::default() };
    node.run(|cx| Host::boot(cx, solution, &config), Redis::new(ids))
        .map_err(|error| explain(&error))
}

/// Returns the text of an error. The runtime's remedies need features that the labs don't have.
fn explain(error: &runtime::Error) -> String {
    if error.remedy().is_none() {
        return error.to_string();
    }
    format!(
        "{error}. The labs have no command for that. Use the same --port and files as before, or \
         delete the data directory of the whole cluster"
    )
}

/// Ends this process when its standard input ends, even if the solution is in an endless loop.
#[expect(clippy::disallowed_methods, reason = "the thread shares nothing with the server")]
fn exit_with_launcher() {
    thread::spawn(|| {
        let _ = io::copy(&mut io::stdin(), &mut io::sink());
        process::exit(0);
    });
}

/// Makes a panic name its server, and end the process with a status that the launcher knows.
fn exit_on_panic(layout: Layout, me: NodeId) {
    let (me, system) = (layout.name(me), layout.fuzzed_system());
    let print_panic = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        if let Some(NotWritten(what)) = panic.payload().downcast_ref() {
            let place = panic.location().map_or_default(|it| format!(" ({it})"));
            complain(&format!(
                "error: {me}: not written yet: {what}{place}. Run the cluster when `cargo test` \
                 passes"
            ));
        } else {
            print_panic(panic);
            complain(&format!(
                "error: {me} has panicked. Look for the bug with `cargo test` and `cargo run -- \
                 fuzz {system}`, which can replay a failure. If you have changed the types in your \
                 log or snapshots, delete the data directory"
            ));
        }
        process::exit(SERVER_FAILED.into());
    }));
}

/// Prints the runtime's warnings, such as those about a slow or full disk.
struct Warnings {
    me: String,
}

impl Log for Warnings {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        // The launcher already reports which servers are down.
        metadata.level() <= Level::Warn && metadata.target() != "runtime::peers"
    }

    fn log(&self, record: &Record<'_>) {
        if self.enabled(record.metadata()) {
            complain(&format!("warning: {}: {}", self.me, record.args()));
        }
    }

    fn flush(&self) {}
}
