//! The debugger. A run is a seed and a list of steps, so going back is a replay of fewer steps.
//! A message to a server that is down is lost, and one that a server sends to itself arrives at
//! once. The service above Raft takes a snapshot every ten entries, without a step.
//!
//! | module | job |
//! |---|---|
//! | `step` | the text of a step, in a link and for people |
//! | `player` | makes steps, and notices one that never returns |
//! | `frame` | describes the state after some steps |
//! | `shorten` | removes the steps that a failure doesn't need |
//! | `story` | records a scenario, and tells its shortened failure |
//! | `worker` | runs the Raft in another process |
//! | `server` | serves the page, which keeps the steps |

#![allow(clippy::disallowed_methods, clippy::disallowed_types, reason = "the server is real")]

mod frame;
mod player;
mod server;
mod shorten;
mod step;
mod story;
mod worker;

use super::{Arguments, Caller};
use crate::cli::toolkit::{Console, Stop, WELL, bad};
use frame::Plan;
use harness::raft_cluster::RaftImpl;
use scenarios::catalogue::Catalogue;
use server::Server;
use std::io::{self, IsTerminal};
use std::net::{Ipv4Addr, TcpListener};
use std::process::{self, Command, Stdio};
use std::thread;
use story::Story;
use worker::{Job, Workers};

/// With a fixed port, an open page also works after the program has been started again.
const PORT: u16 = 6824;

pub(crate) fn run(
    catalogue: &Catalogue,
    raft: RaftImpl,
    arguments: &Arguments,
    caller: Caller,
    console: &mut Console<'_>,
) -> Result<u8, Stop> {
    if arguments.worker && caller == Caller::Main {
        worker::work(raft);
    }
    let seed = arguments.seed.unwrap_or_default();
    if arguments.print
        && let Some(scenario) = &arguments.scenario
    {
        let story = match caller {
            Caller::Main => Workers::new()?
                .run(&Job::Story { scenario: scenario.clone(), seed })
                .map_err(bad)?,
            Caller::Library => Story::of(raft, scenario, seed),
        };
        write!(console.out, "{}", story.text)?;
        return Ok(WELL);
    }
    if caller == Caller::Library {
        let (program, command) = (catalogue.program(), arguments.command());
        return Err(bad(format!("only `lab::main` serves the page; run: {program} {command}")));
    }
    let listener = listen(arguments.port)?;
    let port = listener.local_addr()?.port();
    let mut workers = Workers::new()?;
    workers.link(port);
    let (mut start, mut failure) = (Plan::new(3, seed, &[]), None);
    if let Some(scenario) = arguments.scenario.clone() {
        let story: Story = workers.run(&Job::Story { scenario, seed }).map_err(|why| {
            bad(format!("{why}\n`{} play` begins without a scenario", catalogue.program()))
        })?;
        writeln!(console.out, "{}", story.text)?;
        (start, failure) = (story.plan, story.failure);
    }
    let address = format!("http://127.0.0.1:{port}/");
    writeln!(console.out, "The playground is at {address} (Ctrl-C stops it)")?;
    console.out.flush()?;
    if !arguments.no_open && io::stdout().is_terminal() {
        open_browser(&address);
    }
    let server = Server { port, start, failure, workers };
    thread::scope(|scope| {
        if arguments.until_eof {
            scope.spawn(|| {
                let _ = io::copy(&mut io::stdin(), &mut io::sink());
                server.workers.remove_link();
                process::exit(WELL.into())
            });
        }
        server.serve(&listener);
    });
    Ok(WELL)
}

fn listen(port: Option<u16>) -> Result<TcpListener, Stop> {
    let bind = |port| {
        TcpListener::bind((Ipv4Addr::LOCALHOST, port))
            .map_err(|it| bad(format!("cannot listen on port {port}: {it}; choose another --port")))
    };
    match port {
        Some(port) => bind(port),
        None => bind(PORT).or_else(|_| bind(0)),
    }
}

fn open_browser(address: &str) {
    let mut command = Command::new(match std::env::consts::OS {
        "macos" => "open",
        "windows" => "explorer",
        _ => "xdg-open",
    });
    command.arg(address).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    // Ctrl-C must not close the browser.
    #[cfg(unix)]
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    // If this fails, the user has the address.
    thread::spawn(move || command.status());
}
