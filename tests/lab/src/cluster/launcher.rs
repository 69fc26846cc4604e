//! The first process: starts the servers, reports their deaths, and restarts them on request.
//!
//! It needs no signal handler. It holds the standard input of each server, and a server exits when
//! that ends. So the servers end with the launcher, even after `kill -9`.

#![expect(clippy::disallowed_methods, clippy::disallowed_types, reason = "these servers are real")]

use super::{Arguments, SERVER_FAILED, say};
use labrpc::NodeId;
use runtime::internal::Identity;
use std::io::{self, BufRead};
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;
use std::{env, thread};

/// How often the launcher looks for servers that have ended.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Runs the cluster until the standard input ends, or a server fails.
pub(crate) fn run(arguments: &Arguments) -> Result<(), String> {
    check_ports(arguments)?;
    check_data(arguments)?;
    let data = arguments.data();
    runtime::create_folder(&data).map_err(|error| {
        format!("can't create {}: {error}. Choose another directory with --data", data.display())
    })?;
    let program =
        env::current_exe().map_err(|error| format!("can't find this program's file: {error}"))?;
    let processes = (0..arguments.layout.servers()).map(|_| None).collect();
    let mut servers = Servers { arguments, program, processes };
    say(&format!("data in {}; stop with Ctrl-C", data.display()));
    servers.start_missing()?;
    let enter = enter_presses();
    loop {
        let input = enter.recv_timeout(CHECK_INTERVAL);
        servers.report_ended()?;
        match input {
            Ok(()) if servers.processes.iter().all(Option::is_some) => {
                say("all servers are running");
            }
            Ok(()) => servers.start_missing()?,
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => {
                say("the standard input has ended, so the cluster stops");
                return Ok(());
            }
        }
    }
}

/// Checks all ports before any server starts, so that there is one error instead of many.
fn check_ports(arguments: &Arguments) -> Result<(), String> {
    for server in 0..arguments.layout.servers() {
        for address in [arguments.client_address(server), arguments.peer_address(server)] {
            let Err(error) = TcpListener::bind(address) else { continue };
            let problem = if error.kind() == io::ErrorKind::AddrInUse {
                format!("port {} is in use, perhaps by another cluster. Stop that,", address.port())
            } else {
                format!("can't listen on {address}: {error}. Check your permissions,")
            };
            let ports = arguments.layout.ports();
            return Err(format!("{problem} or choose {ports} other ports with `-- --port FIRST`"));
        }
    }
    Ok(())
}

/// Refuses the data of another lab or other ports, before any server adds its files to that data.
/// The servers report all other problems with their directories.
fn check_data(arguments: &Arguments) -> Result<(), String> {
    let Some(Identity { founders, .. }) = Identity::read(&arguments.server_data(0)) else {
        return Ok(());
    };
    let (data, servers) = (arguments.data(), arguments.layout.servers());
    if founders.len() != usize::from(servers) {
        return Err(format!(
            "{} has the data of a cluster of {} servers, but {} has {servers}. Choose another \
             directory with --data",
            data.display(),
            founders.len(),
            arguments.layout.lab()
        ));
    }
    if let Ok(address) = founders[0].parse::<SocketAddr>()
        && address != arguments.peer_address(0)
    {
        return Err(format!(
            "{} has the data of a cluster with --port {}, not {}. Use that port, or choose another \
             directory with --data",
            data.display(),
            address.port().saturating_sub(servers),
            arguments.port
        ));
    }
    Ok(())
}

/// Returns a channel with a message for each line of the standard input. It ends with the input.
fn enter_presses() -> Receiver<()> {
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        for line in io::stdin().lock().split(b'\n') {
            if line.is_err() || sender.send(()).is_err() {
                return;
            }
        }
    });
    receiver
}

/// The processes of the servers. Dropping it ends them.
struct Servers<'a> {
    arguments: &'a Arguments,
    program: PathBuf,
    /// `None` for a server that is down.
    processes: Vec<Option<Child>>,
}

impl Servers<'_> {
    /// Starts each server that is down.
    fn start_missing(&mut self) -> Result<(), String> {
        for (number, process) in (0..).zip(&mut self.processes) {
            if process.is_some() {
                continue;
            }
            let child = Command::new(&self.program)
                .arg(format!("--server={number}"))
                .args(env::args_os().skip(1))
                .stdin(Stdio::piped())
                .spawn()
                .map_err(|error| format!("can't start {}: {error}", self.program.display()))?;
            let port = self.arguments.client_address(number).port();
            let name = self.arguments.layout.name(NodeId::new(number));
            say(&format!("{name}: port {port}, process {}", child.id()));
            *process = Some(child);
        }
        Ok(())
    }

    /// Reports the servers that were killed. Returns an error if a server has failed by itself.
    fn report_ended(&mut self) -> Result<(), String> {
        for (number, process) in (0..).zip(&mut self.processes) {
            let Some(child) = process else { continue };
            let name = self.arguments.layout.name(NodeId::new(number));
            let status =
                child.try_wait().map_err(|error| format!("can't wait for {name}: {error}"))?;
            let Some(status) = status else { continue };
            *process = None;
            if status.code() == Some(SERVER_FAILED.into()) {
                return Err(format!(
                    "the cluster stops, because {name} has failed: see above. Its data is in {}",
                    self.arguments.data().display()
                ));
            }
            say(&format!("{name} is down ({status}); press Enter to restart it"));
        }
        Ok(())
    }
}

impl Drop for Servers<'_> {
    fn drop(&mut self) {
        for child in self.processes.iter_mut().flatten() {
            // It may have ended already.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}
