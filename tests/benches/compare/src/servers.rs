//! Starts servers on this machine, and stops them.

use crate::proxy::{Link, Proxy};
use std::error::Error;
use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{self, Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};
use support::ports::free_ports;

/// How long servers may take until they have a leader.
const START_LIMIT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Kvraft,
    Etcd,
    Redis,
}

impl Kind {
    pub fn name(self) -> &'static str {
        match self {
            Self::Kvraft => "kvraft",
            Self::Etcd => "etcd",
            Self::Redis => "Redis",
        }
    }

    /// Returns the arguments of a server that keeps its data in the current folder. The others
    /// connect to the `public` ports. These are the `ports` unless there is a proxy.
    fn arguments(self, number: usize, ports: &[u16], public: &[u16]) -> Vec<String> {
        let (port, is_added) = (ports[number], number >= 3);
        let text = match self {
            Self::Kvraft if is_added => "serve --data .".into(),
            Self::Kvraft => {
                let peers = Vec::from_iter(public.iter().map(|port| format!("127.0.0.1:{port}")));
                let (id, peers) = (number + 1, peers.join(","));
                format!("serve --id {id} --peers {peers} --listen 127.0.0.1:{port} --data .")
            }
            Self::Etcd => {
                let url = |port: u16| format!("http://127.0.0.1:{port}");
                let member =
                    |(number, port): (usize, &u16)| format!("{number}={}", url(port + PEER));
                let members = Vec::from_iter(public.iter().enumerate().map(member));
                let public = url(public[number] + PEER);
                let (client, peer) = (url(port), url(port + PEER));
                format!(
                    "--name {number} --data-dir data --log-level error \
                     --listen-client-urls {client} --advertise-client-urls {client} \
                     --listen-peer-urls {peer} --initial-advertise-peer-urls {public} \
                     --initial-cluster {} --initial-cluster-state {}",
                    members.join(","),
                    if is_added { "existing" } else { "new" }
                )
            }
            // The empty argument after `--save` turns snapshots off.
            Self::Redis => format!(
                "--bind 127.0.0.1 --port {port} --save  --appendonly yes --appendfsync always \
                 --auto-aof-rewrite-percentage 0"
            ),
        };
        text.split(' ').map(String::from).collect()
    }

    /// Returns what to send to a server, and what its answer has if it leads.
    fn leader_question(self, number: usize) -> (&'static str, String) {
        match self {
            Self::Kvraft => ("INFO raft\r\nQUIT\r\n", format!("\nleader_id:{}\r", number + 1)),
            Self::Etcd => ("GET /metrics HTTP/1.0\r\n\r\n", "\netcd_server_is_leader 1\n".into()),
            Self::Redis => ("INFO replication\r\nQUIT\r\n", "\nrole:master\r".into()),
        }
    }
}

/// The port for other servers is this much higher than the port for clients.
pub const PEER: u16 = 10_000;

/// How much slower than this machine the disks and the network of a cluster are.
#[derive(Clone, Copy, Default)]
pub struct Delays {
    /// How much longer each sync of the first server takes.
    pub first_sync: Duration,
    /// The same for the other servers.
    pub other_syncs: Duration,
    /// How much longer a round trip between two servers takes.
    pub round_trip: Duration,
}

/// The servers of one kind. They are killed and their data is deleted when this is dropped.
pub struct Cluster {
    pub kind: Kind,
    processes: Vec<Child>,
    pub ports: Vec<u16>,
    /// The ports that the servers know of each other.
    pub public: Vec<u16>,
    pub folder: PathBuf,
    delays: Delays,
    proxies: Vec<Proxy>,
}

impl Cluster {
    /// Starts the servers, each with a folder below the current one.
    pub fn start(kind: Kind, program: &Path) -> Result<Self, Box<dyn Error>> {
        Self::start_with(kind, program, Delays::default())
    }

    /// Starts servers whose syncs strace delays, and whose messages a proxy delays.
    pub fn start_with(kind: Kind, program: &Path, delays: Delays) -> Result<Self, Box<dyn Error>> {
        static CLUSTERS: AtomicU32 = AtomicU32::new(0);
        let name =
            format!("compare-{}-{}", process::id(), CLUSTERS.fetch_add(1, Ordering::Relaxed));
        let (folder, servers) =
            (std::env::current_dir()?.join(name), if kind == Kind::Redis { 1 } else { 3 });
        let first = free_ports(u16::try_from(2 * servers)?);
        let mut ports: Vec<u16> = (first..).take(2 * servers).collect();
        let (mut public, mut proxies) = (ports.split_off(servers), Vec::new());
        if delays.round_trip.is_zero() {
            public.clone_from(&ports);
        } else {
            for (public, port) in public.iter().zip(&ports) {
                proxies.push(Proxy::start(
                    public + PEER,
                    port + PEER,
                    Link { delay: delays.round_trip / 2, ..Link::default() },
                )?);
            }
        }
        let mut cluster =
            Self { kind, processes: Vec::new(), ports, public, folder, delays, proxies };
        for _ in 0..servers {
            cluster.start_next(program)?;
        }
        Ok(cluster)
    }

    /// Chooses the port of one more server. Returns its number and that port.
    pub fn add_port(&mut self) -> Result<(usize, u16), Box<dyn Error>> {
        let port = free_ports(1);
        self.ports.push(port);
        self.public.push(port);
        Ok((self.ports.len() - 1, port))
    }

    /// Starts the next server that has a port.
    pub fn start_next(&mut self, program: &Path) -> Result<(), Box<dyn Error>> {
        let number = self.processes.len();
        let folder = self.folder.join(number.to_string());
        fs::create_dir_all(&folder)?;
        let log = File::create(self.folder.join(format!("{number}.log")))?;
        let mut command = Command::new(program);
        let delay = if number == 0 { self.delays.first_sync } else { self.delays.other_syncs };
        if !delay.is_zero() {
            // With `-D`, the server is the child of this program, and strace ends with it.
            command = Command::new("strace");
            command.args(["-Dqqf", "--seccomp-bpf", "-o/dev/null", "--trace=fsync,fdatasync"]);
            command.arg(format!("--inject=fsync,fdatasync:delay_exit={}", delay.as_micros()));
            command.arg(program);
        }
        command.args(self.kind.arguments(number, &self.ports, &self.public)).current_dir(folder);
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        // SAFETY: between `fork` and `exec`, this makes one system call and allocates nothing.
        unsafe {
            command.pre_exec(|| {
                // The servers end with this program, even if it is killed.
                libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
                Ok(())
            });
        }
        let name = command.get_program().display().to_string();
        self.processes.push(command.spawn().map_err(|error| format!("{name}: {error}"))?);
        Ok(())
    }

    /// Waits until there is a leader, and returns its number.
    pub async fn leader(&self) -> Result<usize, Box<dyn Error>> {
        let start = Instant::now();
        while start.elapsed() < START_LIMIT {
            let leads = |number: &usize| {
                let (question, expected) = self.kind.leader_question(*number);
                ask(self.ports[*number], question).is_ok_and(|answer| answer.contains(&expected))
            };
            if let Some(leader) = (0..self.ports.len()).find(leads) {
                return Ok(leader);
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        let log = fs::read_to_string(self.folder.join("0.log")).unwrap_or_default();
        let last = log.lines().last().unwrap_or("its log is empty");
        Err(format!("no leader after {} s; server 1 says: {last}", START_LIMIT.as_secs()).into())
    }

    /// Returns the CPU time that all servers have used so far.
    pub fn cpu_time(&self) -> Duration {
        let ticks = self.processes.iter().map(|process| {
            let stat = fs::read_to_string(format!("/proc/{}/stat", process.id())).ok()?;
            // The name of the program, in parentheses, can have spaces.
            let (_, fields) = stat.rsplit_once(')')?;
            let times = fields.split(' ').skip(12).take(2);
            times.map(|time| time.parse::<u64>().ok()).sum::<Option<u64>>()
        });
        // Linux counts in hundredths of a second here.
        Duration::from_millis(10 * ticks.flatten().sum::<u64>())
    }

    /// Returns the most memory that one of the servers has, in MB. `field` is `VmRSS` for the
    /// present amount, or `VmHWM` for the peak.
    pub fn memory(&self, field: &str) -> u64 {
        let kib = self.processes.iter().filter_map(|process| {
            let status = fs::read_to_string(format!("/proc/{}/status", process.id())).ok()?;
            let line = status.lines().find(|line| line.starts_with(field))?;
            line.split_whitespace().nth(1)?.parse::<u64>().ok()
        });
        kib.max().unwrap_or(0) * 1024 / 1_000_000
    }

    /// Tells a server to stop.
    pub fn stop(&self, number: usize) {
        // SAFETY: the call takes no pointers. The id is still that of the child, which hasn't been waited for.
        unsafe { libc::kill(self.processes[number].id() as i32, libc::SIGTERM) };
    }

    /// Kills a server as `kill -9` does.
    pub fn kill(&mut self, number: usize) {
        // This fails only if the server has ended already.
        let _ = self.processes[number].kill();
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for process in &mut self.processes {
            let _ = process.kill();
            let _ = process.wait();
        }
        self.proxies.clear();
        if let Err(error) = fs::remove_dir_all(&self.folder) {
            eprintln!("can't delete {}: {error}", self.folder.display());
        }
    }
}

/// Sends a text to a server, and returns everything that it answers until it closes the connection.
fn ask(port: u16, question: &str) -> std::io::Result<String> {
    let mut socket = TcpStream::connect(("127.0.0.1", port))?;
    socket.set_read_timeout(Some(Duration::from_secs(2)))?;
    socket.write_all(question.as_bytes())?;
    let mut answer = String::new();
    socket.read_to_string(&mut answer)?;
    Ok(answer)
}
