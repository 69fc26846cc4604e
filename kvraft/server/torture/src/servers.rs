//! The server processes of one group.

mod losses;
mod recordings;
mod replacements;
mod updates;

use crate::connection::Address;
use crate::disk::Disk;
use crate::hangs::{self, Hang};
use crate::network::Network;
use crate::syncs::{self, Last, Plan};
use labrpc::Rng;
use replacements::Replacements;
use std::fs::{self, File};
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::thread::sleep;
use std::time::Duration;
use support::ports::{Block, SERVER_PORT_OFFSET};

/// How long a server may take to stop when it is told to. It first answers its clients, for up to 4 s.
const STOP_LIMIT: Duration = Duration::from_secs(30);

/// How long faults wait for a figure of a server, which may be paused.
pub(crate) const QUESTION_LIMIT: Duration = Duration::from_millis(200);

/// How the servers run.
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(crate) struct Setup {
    pub groups: u16,
    /// How many servers each group has.
    pub count: u16,
    /// The size of the log at which they take snapshots.
    pub log_limit: u64,
    /// The size of the parts of these snapshots.
    pub part_bytes: u64,
    pub uses_tls: bool,
    /// Whether a server without its folder is replaced, and doesn't rejoin.
    pub replaces: bool,
    /// Whether each has a disk that can fail.
    pub uses_disks: bool,
    pub disk_bytes: u64,
    /// Whether they are connected through a proxy that can cut links.
    pub uses_proxy: bool,
    pub records: bool,
    /// The program from which the servers are updated, and what draws the program of each start.
    pub earlier: Option<(PathBuf, Rng)>,
}

/// The state of a server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum State {
    Running,
    /// It doesn't run, or will soon have stopped.
    #[default]
    Down,
    Paused,
    /// Its disk is dead, full or frozen.
    DiskFails,
    DiskIsSlow,
    SyncsHang,
}

#[derive(Default)]
struct Server {
    process: Option<Child>,
    state: State,
    /// Whether its disk has died since it started. Then it may end by itself.
    may_end: bool,
}

pub(crate) struct Servers {
    folder: PathBuf,
    addresses: Vec<Address>,
    log_limit: u64,
    part_bytes: u64,
    processes: Vec<Server>,
    /// The last server that has lost its folder or its snapshot, until it has come back.
    lost: Option<usize>,
    pub replaces: bool,
    addition: Option<replacements::Addition>,
    pub replacements: Replacements,
    records: bool,
    /// The disks of the servers. Without any, their data is in ordinary folders.
    disks: Vec<Disk>,
    /// While this is set, each start draws one of two programs.
    earlier: Option<(PathBuf, Rng)>,
    /// If there is none, the servers are connected directly.
    pub network: Option<Network>,
    /// Keeps other runs away from the ports.
    _ports: Vec<Block>,
}

impl Servers {
    /// Prepares servers without starting them. `folder` gets a folder and a log for each.
    pub(crate) fn new(
        folder: &Path,
        setup: &Setup,
        certificates: Option<&Path>,
    ) -> Result<Self, String> {
        let &Setup { groups, count, log_limit, part_bytes, uses_disks, uses_proxy, .. } = setup;
        let (lock, first) = Block::reserve(count)?;
        let address = |number| Address {
            socket: SocketAddr::from((Ipv4Addr::LOCALHOST, first + number - 1)),
            certificates: certificates.map(Path::to_path_buf),
        };
        let disk = |number: u16| {
            let image = folder.join(format!("{number}.disk"));
            Disk::new(image, setup.disk_bytes, &folder.join(number.to_string()))
        };
        let disks = (1..=if uses_disks { count } else { 0 }).map(disk).collect::<Result<_, _>>()?;
        let ports = (1..=count).map(|number| first + number - 1 + SERVER_PORT_OFFSET);
        let servers: Vec<_> = ports.map(|port| (Ipv4Addr::LOCALHOST, port).into()).collect();
        let failed = |error| format!("can't start a proxy: {error}");
        let mut network = uses_proxy.then(|| Network::new(&servers)).transpose().map_err(failed)?;
        let mut locks = vec![lock];
        if let Some(network) = network.as_mut().filter(|_| groups > 1) {
            // A port that the system chooses may be too high for --peers.
            let (lock, first) = Block::reserve(count)?;
            locks.push(lock);
            for number in 1..=count {
                network.add_entrance(first + number - 1, address(number).socket).map_err(failed)?;
            }
        }
        Ok(Self {
            folder: folder.to_path_buf(),
            addresses: (1..=count).map(address).collect(),
            log_limit,
            part_bytes,
            processes: (0..count).map(|_| Server::default()).collect(),
            lost: None,
            replaces: setup.replaces,
            addition: None,
            replacements: Replacements::default(),
            records: setup.records,
            disks,
            earlier: setup.earlier.clone(),
            network,
            _ports: locks,
        })
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    pub(crate) fn addresses(&self) -> &[Address] {
        &self.addresses
    }

    /// Returns the addresses at which other groups reach the servers, with commas between them.
    pub(crate) fn peers(&self) -> String {
        let peer = |server| self.entrance(server).unwrap_or(self.addresses[server].socket);
        (0..self.addresses.len()).map(|it| peer(it).to_string()).collect::<Vec<_>>().join(",")
    }

    fn entrance(&self, server: usize) -> Option<SocketAddr> {
        self.network.as_ref()?.entrance(server)
    }

    pub(crate) fn state(&self, server: usize) -> State {
        self.processes[server].state
    }

    /// Starts a server that is down.
    pub(crate) fn start(&mut self, server: usize) -> Result<(), String> {
        if self.addition.as_ref().is_some_and(|it| it.0 == server) {
            return Ok(());
        }
        let earlier = self.earlier.as_mut();
        let earlier = earlier.and_then(|(it, rng)| rng.chance(1, 2).then(|| it.clone()));
        self.start_program(server, earlier)
    }

    /// Starts a server with an earlier program, or else with this one.
    fn start_program(&mut self, server: usize, earlier: Option<PathBuf>) -> Result<(), String> {
        self.wait_until_stopped(server)?;
        if let Some(disk) = self.disks.get_mut(server) {
            disk.repair()?;
        }
        let folder = self.data(server);
        let listen = self.entrance(server).map(|_| self.addresses[server].socket.to_string());
        let certificates = &self.addresses[server].certificates;
        let through = self.network.as_ref().map(|network| {
            network.addresses(server).map(|it| it.to_string()).collect::<Vec<_>>().join(",")
        });
        // Only this program can do something to the syncs.
        let syncs = earlier.is_none().then(|| ["--syncs".into(), self.syncs(server)]);
        // Only the version that has made a recording can replay it.
        let records = self.records && earlier.is_none();
        let start = || {
            fs::create_dir_all(&folder)?;
            let log = File::options().create(true).append(true).open(self.log(server))?;
            // Ctrl-C is for this program, which then stops the servers. And if this program is killed,
            // the system continues a paused server that has a process group of its own.
            let program = earlier.map_or_else(std::env::current_exe, Ok)?;
            in_a_group(&mut Command::new(program))
                .args(["serve", "--stop-with-input", "--id", &(server + 1).to_string()])
                .args(["--peers", &self.peers(), "--log-limit", &self.log_limit.to_string()])
                .args(syncs.into_iter().flatten())
                .args(["--part-bytes", &self.part_bytes.to_string()])
                .args(records.then(|| format!("--record={}", recordings::LIMIT)))
                .arg("--data")
                .arg(&folder)
                .args(listen.iter().flat_map(|it| ["--listen", it]))
                .args(through.iter().flat_map(|it| ["--through", it]))
                .args(certificates.iter().flat_map(|it| [Path::new("--certificates"), it]))
                .stdin(Stdio::piped())
                .stdout(Stdio::null())
                .stderr(log)
                .spawn()
        };
        let process = start()
            .map_err(|error: io::Error| format!("can't start server {}: {error}", server + 1))?;
        self.processes[server] =
            Server { process: Some(process), state: State::Running, may_end: false };
        Ok(())
    }

    fn data(&self, server: usize) -> PathBuf {
        self.folder.join((server + 1).to_string())
    }

    fn log(&self, server: usize) -> PathBuf {
        self.folder.join(format!("{}.log", server + 1))
    }

    /// Returns the file with the [`Plan`] for the syncs of a server.
    fn syncs(&self, server: usize) -> PathBuf {
        self.folder.join(format!("{}.syncs", server + 1))
    }

    /// Makes each sync of a server take longer by some milliseconds.
    pub(crate) fn slow_disk_down(&mut self, server: usize, millis: u64) -> Result<(), String> {
        self.processes[server].state = State::DiskIsSlow;
        Plan { delay: millis, ..Plan::default() }.write(&self.syncs(server))
    }

    /// Lets syncs that are slow or hang go on as usual.
    pub(crate) fn speed_disk_up(&mut self, server: usize) -> Result<(), String> {
        self.slow_disk_down(server, 0)?;
        self.processes[server].state = State::Running;
        Ok(())
    }

    /// Kills a server.
    pub(crate) fn kill(&mut self, server: usize) {
        if let Some(mut process) = self.processes[server].process.take() {
            let _ = process.kill();
            let _ = process.wait();
        }
        self.processes[server].state = State::Down;
    }

    pub(crate) fn have_disks(&self) -> bool {
        !self.disks.is_empty()
    }

    /// Cuts the power of some servers at the same moment, mostly when one of them is about to sync. They lose what
    /// they haven't synced, or a part of it. The power may fail again while they start.
    pub(crate) fn cut_power(&mut self, servers: &[usize], rng: &mut Rng) -> Result<(), String> {
        let plans: Vec<_> = servers.iter().map(|&server| self.syncs(server)).collect();
        let write = |plan: Plan| plans.iter().try_for_each(|file| plan.write(file));
        loop {
            let waits = !self.is_mixed() && rng.chance(7, 8);
            write(Plan { last: waits.then(|| Last::draw(rng)), ..Plan::default() })?;
            for &server in servers {
                if self.state(server) == State::Down {
                    self.start(server)?;
                }
            }
            if waits {
                syncs::wait_for_last(&plans);
                // Other threads may go on.
                sleep(rng.duration(&(Duration::ZERO..Duration::from_millis(50))));
                self.check()?;
                for &server in servers {
                    self.disks[server].write_some(rng)?;
                }
            }
            self.kill_disks(servers)?;
            for &server in servers {
                self.kill(server);
            }
            write(Plan::default())?;
            if rng.chance(3, 4) {
                return Ok(());
            }
        }
    }

    /// Lets the disks of some servers fail for good. The servers go on until they notice.
    pub(crate) fn kill_disks(&mut self, servers: &[usize]) -> Result<(), String> {
        let disks = self.disks.iter_mut().enumerate();
        Disk::cut_power(disks.filter(|(it, _)| servers.contains(it)).map(|(_, disk)| disk))?;
        for &server in servers {
            let Server { state, may_end, .. } = &mut self.processes[server];
            (*state, *may_end) = (State::DiskFails, true);
        }
        Ok(())
    }

    /// Fills the disk of a server, and leaves `free` bytes. The server must go on.
    pub(crate) fn fill_disk(&mut self, server: usize, free: u64) -> Result<(), String> {
        self.processes[server].state = State::DiskFails;
        self.disks[server].fill(free)
    }

    /// Lets the disk of a server hang until it is repaired, or at the latest for [`hangs::LIMIT`].
    pub(crate) fn hang_disk(&mut self, server: usize, hang: Hang) -> Result<(), String> {
        if hang == Hang::Writes {
            self.processes[server].state = State::DiskFails;
            return self.disks[server].hang(hangs::LIMIT);
        }
        self.processes[server].state = State::SyncsHang;
        Plan { hangs: true, ..Plan::default() }.write(&self.syncs(server))
    }

    /// Cuts the power of some servers at once, before any sync that hangs can end.
    pub(crate) fn cut_power_in_hang(
        &mut self,
        servers: &[usize],
        rng: &mut Rng,
    ) -> Result<(), String> {
        for &server in servers {
            self.disks[server].write_some(rng)?;
        }
        self.kill_disks(servers)?;
        for &server in servers {
            self.kill(server);
            Plan::default().write(&self.syncs(server))?;
        }
        Ok(())
    }

    /// Makes a disk work again that has failed. If the server can't go on with it, starts it again.
    pub(crate) fn repair_disk(&mut self, server: usize) -> Result<(), String> {
        if self.disks[server].is_dead() {
            self.kill(server);
            return self.start(server);
        }
        self.disks[server].repair()?;
        self.processes[server].state = State::Running;
        Ok(())
    }

    /// Tells a server to stop, and doesn't wait for it.
    pub(crate) fn stop(&mut self, server: usize) {
        let Server { process, state, .. } = &mut self.processes[server];
        *state = State::Down;
        if let Some(process) = process {
            drop(process.stdin.take());
        }
    }

    /// Waits for a server that was told to stop.
    pub(crate) fn wait_until_stopped(&mut self, server: usize) -> Result<(), String> {
        let pause = Duration::from_millis(10);
        // Counts pauses, because this whole program may be stopped meanwhile.
        for _ in 0..STOP_LIMIT.as_millis() / pause.as_millis() {
            let Some(process) = &mut self.processes[server].process else { return Ok(()) };
            match process.try_wait() {
                Ok(Some(status)) if status.success() || self.reports_disk(server, status) => {
                    self.processes[server].process = None;
                }
                Ok(Some(_)) => return Err(self.explain(server, "failed while it stopped")),
                _ => sleep(pause),
            }
        }
        Err(self.explain(server, &format!("has not stopped after {} s", STOP_LIMIT.as_secs())))
    }

    /// Pauses a server. It goes on after `limit` at the latest, even if this program is killed.
    pub(crate) fn pause(&mut self, server: usize, limit: Duration) -> Result<(), String> {
        let script = "kill -s STOP $0 || exit; (sleep $1; kill -s CONT $0) >/dev/null 2>&1 &";
        self.signal(server, script, &[&limit.as_secs().to_string()])?;
        self.processes[server].state = State::Paused;
        Ok(())
    }

    /// Lets a paused server go on.
    pub(crate) fn resume(&mut self, server: usize) -> Result<(), String> {
        self.signal(server, "kill -s CONT $0", &[])?;
        self.processes[server].state = State::Running;
        Ok(())
    }

    /// Runs a shell script with the id of a server's process as `$0`.
    fn signal(&self, server: usize, script: &str, more: &[&str]) -> Result<(), String> {
        let Some(process) = &self.processes[server].process else { return Ok(()) };
        let mut shell = Command::new("/bin/sh");
        in_a_group(&mut shell).args(["-c", script, &process.id().to_string()]).args(more);
        match shell.stdin(Stdio::null()).stdout(Stdio::null()).status() {
            Ok(status) if status.success() => Ok(()),
            Ok(_) => Err(self.explain(server, "can't be signalled")),
            Err(error) => Err(format!("can't run /bin/sh: {error}")),
        }
    }

    /// Checks that no server has ended by itself, except for those whose disk has died. These must
    /// say so, and can be started again.
    pub(crate) fn check(&mut self) -> Result<(), String> {
        self.continue_addition()?;
        for server in 0..self.processes.len() {
            let state = self.state(server);
            let process = self.processes[server].process.as_mut().filter(|_| state != State::Down);
            let Some(Ok(Some(status))) = process.map(Child::try_wait) else { continue };
            if !self.reports_disk(server, status) {
                return Err(self.explain(server, &format!("ended by itself with {status}")));
            }
            self.kill(server);
            if state == State::Running {
                self.start(server)?;
            }
        }
        Ok(())
    }

    /// Returns whether a server has ended because its disk died, or couldn't take the cluster id.
    fn reports_disk(&self, server: usize, status: ExitStatus) -> bool {
        let log = fs::read_to_string(self.log(server)).unwrap_or_default();
        let has_reason = log.lines().next_back().is_some_and(|line| line.contains("os error"));
        let is_new = !self.data(server).join("cluster").exists() && log.ends_with("error 28)\n");
        (self.processes[server].may_end || is_new) && status.code() == Some(1) && has_reason
    }

    /// Returns the leader, if it runs.
    pub(crate) fn leader(&self) -> Option<usize> {
        let mut running = (0..self.processes.len()).filter(|&it| self.state(it) == State::Running);
        running.find(|&it| {
            self.figure(it, "leader_id").is_some_and(|id| self.figure(it, "server_id") == Some(id))
        })
    }

    /// Asks a server for a figure about its Raft.
    fn figure(&self, server: usize, name: &str) -> Option<usize> {
        self.addresses[server].figure("raft", name, QUESTION_LIMIT)?.try_into().ok()
    }

    /// Describes the trouble with a server, and shows the end of its log.
    fn explain(&self, server: usize, what: &str) -> String {
        let text = fs::read_to_string(self.log(server)).unwrap_or_default();
        let text = text.trim_end();
        let end = text.rmatch_indices('\n').nth(4).map_or(text, |(at, _)| &text[at + 1..]);
        format!("server {} {what}. Its log ends with:\n{end}", server + 1)
    }
}

impl Drop for Servers {
    fn drop(&mut self) {
        for server in 0..self.processes.len() {
            self.kill(server);
        }
    }
}

/// Gives a program a process group of its own.
pub(crate) fn in_a_group(command: &mut Command) -> &mut Command {
    #[cfg(unix)]
    std::os::unix::process::CommandExt::process_group(command, 0);
    command
}
