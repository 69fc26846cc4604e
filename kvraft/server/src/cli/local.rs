//! `kvraft` without a command: runs a cluster on this machine, or several as the groups of a store,
//! with one process per server.

pub(crate) mod folders;

use crate::access::Access;
use crate::admin::client::{Client, Info, number, role};
use crate::admin::links::{self, Admin, finish};
use crate::admin::{Error, JoinOptions, choose_layout};
use crate::cli::admin;
use crate::cli::groups::{Databases, print_plan};
use crate::cli::output::{print_line, warn};
use crate::serve::{Record, config_file, on_stop, variables};
use folders::{DEFAULT_DATA, changed_list, is_free};
use kvraft_store::group::{Membership, Plan};
use runtime::internal::Identity;
use std::env;
use std::fs::{self, File};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::time::Duration;

/// How long the first election may take before the user is told to look at the logs.
const START_LIMIT: Duration = Duration::from_secs(15);

const POLL: Duration = Duration::from_millis(50);

/// The cluster that runs without a command.
#[derive(clap::Args)]
pub(crate) struct Local {
    /// How many groups to start. Database 0 stays whole, unless you add --split
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=9))]
    groups: u16,
    #[command(flatten)]
    databases: Databases,
    /// How many servers to start for each group
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=9))]
    servers: u16,
    /// Port of the first server; the others follow
    #[arg(long, default_value_t = folders::DEFAULT_PORT, value_parser = clap::value_parser!(u16).range(1..=55526))]
    port: u16,
    /// Directory for the data of all servers
    #[arg(long, value_name = "DIR", default_value = DEFAULT_DATA)]
    data: PathBuf,
    #[command(flatten)]
    record: Record,
    /// Start without `KVRAFT_PASSWORD` or `KVRAFT_PASSWORD_FILE`, although the servers last had it
    #[arg(long)]
    allow_weaker_access: bool,
}

struct Server {
    /// Its number among the servers of all groups.
    number: usize,
    address: String,
    /// The addresses of its own group. Empty if its folder knows better.
    peers: Vec<String>,
    folder: PathBuf,
    /// The number in its folder once the cluster runs. A new server can get the folder of a removed
    /// one.
    id: Option<u16>,
    process: Child,
    /// Whether the user knows that this server has stopped.
    has_failed: bool,
}

pub(crate) fn run(arguments: &Local) -> Result<(), String> {
    if arguments.databases != Databases::default() && arguments.groups == 1 {
        return Err("--whole, --split and --independent-databases need --groups 2 or more".into());
    }
    let password = access().password()?;
    check_variables()?;
    let (send_stop, stop) = mpsc::channel();
    on_stop(move || send_stop.send(()).unwrap_or_default())
        .map_err(|error| format!("can't handle signals: {error}"))?;
    let ports = arguments.port..arguments.port + arguments.servers * arguments.groups;
    let addresses: Vec<String> = ports.map(|port| format!("127.0.0.1:{port}")).collect();
    let changed = folders::list_to_start(arguments)?;
    let places = changed.clone().unwrap_or_else(|| (1..).zip(addresses).collect());
    folders::check_data(arguments, &places)?;
    let addresses: Vec<String> = places.iter().map(|it| it.1.clone()).collect();
    let group_size = places.len() / usize::from(arguments.groups);
    // If another cluster used these ports, its servers would be taken for those started here.
    for (_, address) in &places {
        TcpListener::bind(address).map_err(|error| {
            format!(
                "can't use {address}: {error}. Stop the program that uses it, or choose another \
                 --port"
            )
        })?;
    }
    let groups: Vec<_> = addresses.chunks(group_size).collect();
    let mut servers = Vec::new();
    for (number, address) in places {
        let folder = arguments.data.join(number.to_string());
        let peers =
            if changed.is_some() { Vec::new() } else { groups[(number - 1) / group_size].to_vec() };
        let process = start(number, &peers, &folder, arguments)?;
        servers.push(Server {
            number,
            address,
            peers,
            folder,
            id: None,
            process,
            has_failed: false,
        });
    }
    let mut leader = None;
    for group in servers.chunks_mut(group_size) {
        leader = wait_for_leader(group, password.as_deref(), &stop)?;
        if leader.is_none() {
            return stop_all(servers);
        }
    }
    match join_all(&groups, password.as_deref(), arguments.databases.options()) {
        Ok(plan) => drop(plan.as_ref().map(print_plan)),
        Err(why) => return stop_all(servers).and(Err(why)),
    }
    for server in &mut servers {
        server.id = id_in(&server.folder);
    }
    for server in servers.iter().filter(|_| groups.len() == 1) {
        print_server(server, if Some(server.number) == leader { "  leader" } else { "" });
    }
    // The servers go on if their output can't be printed, for example because the terminal is
    // closed.
    let _ = print_line!(
        "data in {}; stop with Ctrl-C; try: redis-cli -p {} set greeting hello",
        arguments.data.display(),
        servers[0].address.rsplit(':').next().unwrap_or_default()
    );
    supervise(arguments, &mut servers, &stop)?;
    stop_all(servers)
}

/// Returns how to log in, as the environment variables say.
fn access() -> Access {
    let file = config_file::find("password-file", |name| env::var_os(name));
    Access { certificates: None, password_file: file.map(PathBuf::from) }
}

/// Tells the user of the variables that a local cluster doesn't read.
fn check_variables() -> Result<(), String> {
    let options = clap::Command::new("").arg(clap::Arg::new("").long("password-file"));
    variables::check_no_lost_login(&options)?;
    for name in variables::unknown(&options) {
        warn(&format!("kvraft: {name} has no effect on a local cluster: see --help"));
    }
    Ok(())
}

/// Restarts the servers that were killed, and starts those that were added, until the user stops
/// the cluster.
fn supervise(
    arguments: &Local,
    servers: &mut Vec<Server>,
    stop: &mpsc::Receiver<()>,
) -> Result<(), String> {
    let cluster_of = |server: &Server| Some(Identity::read(&server.folder)?.cluster());
    let mut clusters: Vec<u64> = servers.iter().filter_map(cluster_of).collect();
    clusters.dedup();
    while stop.recv_timeout(Duration::from_millis(500)).is_err() {
        for server in servers.iter_mut() {
            restart_if_killed(server, arguments)?;
        }
        let all = folders::numbered(&arguments.data);
        for (number, address) in clusters.iter().filter_map(|it| changed_list(&all, *it)).flatten()
        {
            let folder = arguments.data.join(number.to_string());
            let id = id_in(&folder);
            let is_known = servers.iter().any(|it| (it.number, it.id) == (number, id));
            // The user may have started it.
            if !is_known && is_free(&address) {
                let process = start(number, &[], &folder, arguments)?;
                let server = Server {
                    number,
                    address,
                    peers: Vec::new(),
                    folder,
                    id,
                    process,
                    has_failed: false,
                };
                print_server(&server, "  new");
                servers.push(server);
            }
        }
    }
    Ok(())
}

fn id_in(folder: &Path) -> Option<u16> {
    Identity::read(folder).map(|it| it.me)
}

fn print_server(Server { number, address, process, id, .. }: &Server, role: &str) {
    let number = id.map_or(*number, |id| usize::from(id) + 1);
    let _ = print_line!("server {number}  {address}  pid {}{role}", process.id());
}

/// Lets the groups join the first one, unless they have done so before. Returns the plan, if the
/// store has groups.
fn join_all(
    groups: &[&[String]],
    password: Option<&str>,
    options: JoinOptions,
) -> Result<Option<Plan>, String> {
    let mut admin = admin::connect(&access())?;
    if groups.len() > 1 {
        let first = finish(admin.survey(groups[0], None))?;
        choose_layout(&mut admin, &first, &groups.concat(), options)
            .map_err(Error::for_command_line)?;
    }
    for group in &groups[1..] {
        let survey = finish(admin.survey(group, None))?;
        // A restored group knows no addresses. One that has left stays out.
        let is_restored =
            |own: &Membership| own.plan().group(own.me()).is_some_and(|it| it.servers.is_empty());
        if survey.membership.as_ref().is_none_or(is_restored) {
            check_first(&mut admin, groups[0], password)?;
            finish(admin.join(groups[0], group)).map_err(Error::for_command_line)?;
        }
    }
    links::end_progress(&mut admin);
    // A single cluster serves its clients whether or not it answers this.
    let Ok(Some(overview)) = finish(admin.overview(groups[0])) else { return Ok(None) };
    for group in overview.plan.living().filter(|it| overview.membership(it.id).is_none()) {
        let number = group.number;
        warn(&format!(
            "kvraft: group {number} doesn't run, so its keys are missing. Start it too, perhaps with a higher --groups"
        ));
    }
    Ok(Some(overview.plan))
}

/// Checks that the first cluster is a group already, or has no keys. There is no way back from a
/// join.
fn check_first(
    admin: &mut Admin,
    servers: &[String],
    password: Option<&str>,
) -> Result<(), String> {
    for _ in 0..START_LIMIT.as_millis() / POLL.as_millis() {
        // Unlike a survey, a read waits until the leader has applied its log.
        let count = Client::connect(&servers[0], None, password)?.command(&["DBSIZE"]);
        let survey = finish(admin.survey(servers, None))?;
        match count.ok().flatten() {
            _ if survey.membership.is_some() => return Ok(()),
            Some(count) if count == b"0" && survey.keys == 0 => return Ok(()),
            Some(_) => {
                return Err(
                    "the data directory has a single cluster with keys, and there is no way \
                     back from groups. Choose another --data, or start it without --groups and add \
                     a group with 'kvraft join'"
                        .into(),
                );
            }
            #[expect(clippy::disallowed_methods, reason = "this program waits for others")]
            None => std::thread::sleep(POLL),
        }
    }
    Err(format!("{} can't count its keys: see its log in the data directory", servers[0]))
}

fn start(
    number: usize,
    addresses: &[String],
    folder: &Path,
    arguments: &Local,
) -> Result<Child, String> {
    let password = access().password()?;
    let start = || {
        runtime::create_folder(folder)?;
        let log = labrpc::private_file::open(
            &folder.join("log"),
            File::options().create(true).append(true),
        )?;
        let mut server = Command::new(env::current_exe()?);
        // These servers have only the options below.
        for (name, _) in env::vars_os() {
            if name.to_string_lossy().starts_with("KVRAFT_") {
                server.env_remove(name);
            }
        }
        // The password file may be a pipe, or this program's input.
        if let Some(password) = &password {
            server.env("KVRAFT_PASSWORD", password);
        }
        server.args(["serve", "--stop-with-input"]);
        if let Some(index) = (number.max(1) - 1).checked_rem(addresses.len()) {
            server.args(["--id", &(index + 1).to_string(), "--peers", &addresses.join(",")]);
        }
        server
            .arg("--data")
            .arg(folder)
            .args(arguments.record.record.map(|limit| format!("--record={limit}")))
            .args(arguments.allow_weaker_access.then_some("--allow-weaker-access"))
            // When this process ends, even by a crash, the pipe closes and the server stops.
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
    };
    start().map_err(|error: std::io::Error| format!("can't start server {number}: {error}"))
}

/// Waits until all servers know a leader, and returns the leader's number. Returns `None` if the
/// user stops the cluster first.
fn wait_for_leader(
    servers: &mut [Server],
    password: Option<&str>,
    stop: &mpsc::Receiver<()>,
) -> Result<Option<usize>, String> {
    let attempts = START_LIMIT.as_millis() / POLL.as_millis();
    for _ in 0..attempts {
        if stop.recv_timeout(POLL).is_ok() {
            return Ok(None);
        }
        for server in servers.iter_mut() {
            if server.process.try_wait().is_ok_and(|status| status.is_some()) {
                return Err(format!("server {} has stopped: {}", server.number, reason(server)));
            }
        }
        let ask = |server: &Server| Client::connect(&server.address, None, password)?.info();
        let is_member =
            |it: &&Server| Identity::read(&it.folder).is_none_or(|it| !it.standing.is_removed);
        let servers: Vec<_> = servers.iter().filter(is_member).collect();
        let infos: Result<Vec<_>, _> = servers.iter().copied().map(ask).collect();
        let Ok(infos) = infos else { continue };
        let is_ready = |info: &Info| {
            role(info) != "?"
                && (number(info, "loading") != Some(1)
                    || matches!(role(info), "rejoins" | "learner"))
        };
        if infos.iter().all(is_ready)
            && let Some(leader) = infos.iter().position(|info| role(info) == "leader")
        {
            return Ok(Some(servers[leader].number));
        }
    }
    let log = servers[0].folder.join("log");
    Err(format!("the servers elect no leader: see {} and the logs beside it", log.display()))
}

/// Returns the last line of a server's log.
fn reason(server: &Server) -> String {
    let log = server.folder.join("log");
    let text = fs::read_to_string(&log).unwrap_or_default();
    let last = text.lines().last().unwrap_or("it has written no log");
    format!("{last} (from {})", log.display())
}

/// Restarts a server that was killed by a signal, as a service manager would. If a server has
/// exited by itself, only tells the user why.
fn restart_if_killed(server: &mut Server, arguments: &Local) -> Result<(), String> {
    let Ok(Some(status)) = server.process.try_wait() else { return Ok(()) };
    let number = server.number;
    if status.code().is_some() {
        if !std::mem::replace(&mut server.has_failed, true) {
            let _ = print_line!("server {number} has stopped: {}", reason(server));
        }
        return Ok(());
    }
    server.process = start(number, &server.peers, &server.folder, arguments)?;
    let pid = server.process.id();
    let _ = print_line!("server {number} was killed, and started again as pid {pid}");
    Ok(())
}

/// Stops all servers, after they have answered their clients and saved their data.
fn stop_all(mut servers: Vec<Server>) -> Result<(), String> {
    let mut failed = Vec::new();
    for server in &mut servers {
        drop(server.process.stdin.take());
    }
    for mut server in servers {
        // A server that was killed a moment ago has lost nothing.
        let is_fine = |status: ExitStatus| status.success() || status.code().is_none();
        if !server.has_failed && !server.process.wait().is_ok_and(is_fine) {
            failed.push(format!(
                "server {} did not stop properly: {}",
                server.number,
                reason(&server)
            ));
        }
    }
    if failed.is_empty() { Ok(()) } else { Err(failed.join("\n")) }
}
