//! The server processes of a cluster, and what can happen to them.

use crate::{Result, run};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use replicated::Admin;
use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};
use support::ports::SERVER_PORT_OFFSET;
use support::servers::KillOnDrop;
use tempfile::TempDir;

#[derive(Clone, Copy)]
pub enum Service<'a> {
    Store { kvraft: &'a str },
    Machine,
}

pub struct Cluster {
    servers: BTreeMap<u16, KillOnDrop>,
    size: u16,
    /// The ports of all servers that it has had, from id 1.
    ports: Vec<u16>,
    /// A group can replace a server only at the same address.
    pub is_group: bool,
    is_store: bool,
    folder: TempDir,
}

/// Makes room for the rules of [`Cluster::cut`], ahead of the rule that delivers local packets.
pub fn prepare_cuts() -> Result {
    run("ip", "rule add priority 2 lookup local")?;
    run("ip", "rule delete priority 0")?;
    Ok(())
}

impl Cluster {
    pub fn start(service: Service, first_port: u16, size: u16) -> Result<Self> {
        let (program, is_store) = match service {
            Service::Store { kvraft } => (PathBuf::from(kvraft), true),
            Service::Machine => (std::env::current_exe()?, false),
        };
        let folder =
            tempfile::Builder::new().permissions(Permissions::from_mode(0o755)).tempdir()?;
        // The servers' users may have no access to the original.
        fs::copy(&program, folder.path().join("server"))
            .map_err(|error| format!("can't copy {}: {error}", program.display()))?;
        let ports = (first_port..first_port + size).collect();
        let mut cluster =
            Self { servers: BTreeMap::new(), size, ports, is_group: false, is_store, folder };
        for id in 1..=size {
            fs::create_dir(cluster.data(id))?;
            cluster.spawn(id)?;
        }
        cluster.settle()?;
        Ok(cluster)
    }

    pub fn ids(&self) -> Vec<u16> {
        self.servers.keys().copied().collect()
    }

    pub fn port(&self, id: u16) -> u16 {
        self.ports[usize::from(id) - 1]
    }

    pub fn addresses(&self) -> Vec<String> {
        self.servers.keys().map(|&id| self.address(id)).collect()
    }

    fn address(&self, id: u16) -> String {
        format!("127.0.0.1:{}", self.port(id))
    }

    fn data(&self, id: u16) -> String {
        format!("{}/{id}", self.folder.path().display())
    }

    /// Each server has its own user id, by which a routing rule recognises its packets.
    fn user(&self, id: u16) -> u32 {
        50_000 + u32::from(self.port(id))
    }

    pub fn spawn(&mut self, id: u16) -> Result {
        let (data, user) = (self.data(id), self.user(id));
        if !Command::new("chown").args(["-R", &user.to_string(), &data]).status()?.success() {
            return Err(format!("can't give {data} to user {user}. Run this as root").into());
        }
        let mut command = Command::new(self.folder.path().join("server"));
        command.args(["serve", "--data", &data, "--id", &id.to_string()]);
        if id <= self.size {
            let peers: Vec<_> = (1..=self.size).map(|it| self.address(it)).collect();
            command.args(["--peers", &peers.join(",")]);
        } else if !self.is_store {
            command.args(["--peers", &self.address(id)]);
        }
        let log = File::options().create(true).append(true).open(format!("{data}.log"))?;
        command.uid(user).gid(user).stdout(log.try_clone()?).stderr(log);
        self.servers.insert(id, KillOnDrop(command.spawn()?));
        Ok(())
    }

    pub fn kill(&mut self, id: u16) {
        self.servers.remove(&id);
    }

    pub fn processes(&self) -> impl Iterator<Item = Pid> {
        self.servers.keys().map(|&id| self.process(id))
    }

    fn process(&self, id: u16) -> Pid {
        Pid::from_raw(self.servers[&id].0.id().cast_signed())
    }

    pub fn signal(&self, id: u16, signal: Signal) -> Result {
        Ok(kill(self.process(id), signal)?)
    }

    pub fn freeze(&self, id: u16, time: Duration) -> Result {
        self.signal(id, Signal::SIGSTOP)?;
        sleep(time);
        self.signal(id, Signal::SIGCONT)
    }

    /// Drops a server's packets to the other servers, and optionally to its clients.
    pub fn cut(&self, id: u16, from_clients: bool, time: Duration) -> Result {
        let (port, user) = (self.port(id), self.user(id));
        let mut rules = vec![format!("dport {} blackhole", port + SERVER_PORT_OFFSET)];
        if from_clients {
            rules.push(format!("dport {port} blackhole"));
        } else {
            rules.push(format!("sport {port} lookup local"));
        }
        rules.push(format!("uidrange {user}-{user} blackhole"));
        for rule in &rules {
            run("ip", &format!("rule add priority 1 {rule}"))?;
        }
        sleep(time);
        for rule in rules.iter().rev() {
            run("ip", &format!("rule delete priority 1 {rule}"))?;
        }
        Ok(())
    }

    /// Replaces a server by one with an empty data directory, at a new address if possible.
    pub fn replace(&mut self, id: u16) -> Result {
        let new = self.servers.keys().max().expect("there are servers") + 1;
        if self.is_group {
            self.kill(id);
            self.ports.push(self.port(id));
        } else {
            self.ports.push(self.port(new - 1) + 1);
        }
        Admin::new(self.addresses()).add(&self.address(new), self.data(new), Some(id.into()))?;
        self.spawn(new)?;
        let _runs_until_replaced = self.servers.remove(&id);
        self.settle()?;
        Ok(())
    }

    /// Waits until all servers name `size` members and the same leader. Returns that leader.
    pub fn settle(&mut self) -> Result<u16> {
        let began = Instant::now();
        while began.elapsed() < Duration::from_secs(60) {
            let leaders: Vec<_> = self.servers.keys().map(|&id| self.leader_at(id)).collect();
            if let Some(leader) = leaders[0]
                && leaders.iter().all(|it| *it == Some(leader))
                && self.servers.contains_key(&leader)
            {
                return Ok(leader);
            }
            sleep(Duration::from_millis(100));
        }
        self.folder.disable_cleanup(true);
        let folder = self.folder.path().display();
        Err(format!("the servers disagree after a minute. See their logs in {folder}").into())
    }

    fn leader_at(&self, id: u16) -> Option<u16> {
        let client = redis::Client::open(("127.0.0.1", self.port(id))).ok()?;
        let mut connection = client.get_connection_with_timeout(Duration::from_secs(1)).ok()?;
        connection.set_read_timeout(Some(Duration::from_secs(1))).ok()?;
        let info: redis::InfoDict = redis::cmd("INFO").arg("raft").query(&mut connection).ok()?;
        if info.get::<String>("members")?.split(',').count() != usize::from(self.size) {
            return None;
        }
        info.get("leader_id")
    }
}
