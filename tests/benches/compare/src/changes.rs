//! How long clients wait while the leader hands over, is replaced, or stops.

use crate::load::longest_wait;
use crate::servers::{Cluster, Kind, PEER};
use std::error::Error;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

pub const EVENTS: [&str; 4] =
    ["undisturbed", "the leader hands over", "the leader is replaced", "the leader is stopped"];

/// How long a command is repeated. etcd takes no member until the others have been connected for 5 s.
const LIMIT: Duration = Duration::from_secs(30);

/// Returns the longest wait during each of the [`EVENTS`], in a new cluster. The clients use a follower.
pub async fn measure(kind: Kind, program: &Path) -> Result<[Duration; 4], Box<dyn Error>> {
    let cluster = Cluster::start(kind, program)?;
    let first = cluster.leader().await?;
    let (second, port) = ((first + 1) % 3, cluster.ports[(first + 2) % 3]);
    let (mut operator, is_grpc) = (Operator { cluster, kind, program, port }, kind == Kind::Etcd);
    crate::load::fill(port, is_grpc).await?;
    // A warm-up, in which the servers finish the work that the filling has caused.
    longest_wait(port, is_grpc, async { Ok(()) }).await?;
    let undisturbed = longest_wait(port, is_grpc, async { Ok(()) }).await?;
    let hand_over = longest_wait(port, is_grpc, operator.lead(first, second)).await?;
    let replacement = longest_wait(port, is_grpc, operator.replace_leader(second)).await?;
    operator.cluster.kill(second);
    let stop = async {
        operator.cluster.stop(operator.cluster.leader().await?);
        Ok(())
    };
    Ok([undisturbed, hand_over, replacement, longest_wait(port, is_grpc, stop).await?])
}

/// Lets the first server lead.
pub async fn lead_with_first(cluster: Cluster, program: &Path) -> Result<Cluster, Box<dyn Error>> {
    let (leader, kind, port) = (cluster.leader().await?, cluster.kind, cluster.ports[0]);
    let operator = Operator { cluster, kind, program, port };
    if leader != 0 {
        operator.lead(leader, 0).await?;
    }
    Ok(operator.cluster)
}

struct Operator<'a> {
    cluster: Cluster,
    kind: Kind,
    program: &'a Path,
    /// The port of a server that stays.
    port: u16,
}

impl Operator<'_> {
    /// Repeats a command of `kvraft` or `etcdctl` until it succeeds, and returns its output.
    async fn run(&self, arguments: &str) -> Result<String, Box<dyn Error>> {
        let program = match self.kind {
            Kind::Etcd => self.program.with_file_name("etcdctl"),
            _ => self.program.into(),
        };
        let start = Instant::now();
        loop {
            let mut command = Command::new(&program);
            command.args(arguments.split(' ')).current_dir(&self.cluster.folder);
            let output = tokio::task::spawn_blocking(move || command.output()).await?;
            let output = output.map_err(|error| format!("{}: {error}", program.display()))?;
            if output.status.success() {
                return Ok(String::from_utf8(output.stdout)?);
            }
            if start.elapsed() > LIMIT {
                return Err(String::from_utf8_lossy(&output.stderr).into());
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    /// Runs a command at the server with this port.
    async fn ask(&self, port: u16, arguments: &str) -> Result<String, Box<dyn Error>> {
        let option = if self.kind == Kind::Etcd { "--endpoints" } else { "--cluster" };
        self.run(&format!("{arguments} {option} 127.0.0.1:{port}")).await
    }

    async fn etcd_id(&self, number: usize) -> Result<String, Box<dyn Error>> {
        let url = format!(":{},", self.cluster.public[number] + PEER);
        let members = self.ask(self.port, "member list").await?;
        let line = members.lines().find(|line| line.contains(&url));
        Ok(line.and_then(|line| line.split(',').next()).ok_or("etcd lacks a member")?.into())
    }

    async fn lead(&self, leader: usize, next: usize) -> Result<(), Box<dyn Error>> {
        let command = match self.kind {
            Kind::Etcd => format!("move-leader {}", self.etcd_id(next).await?),
            _ => format!("lead {}", next + 1),
        };
        self.ask(self.cluster.ports[leader], &command).await.map(drop)
    }

    /// For etcd, this takes the steps that kvraft takes by itself.
    async fn replace_leader(&mut self, old: usize) -> Result<(), Box<dyn Error>> {
        let (new, port) = self.cluster.add_port()?;
        if self.kind == Kind::Kvraft {
            self.ask(self.port, &format!("add 127.0.0.1:{port} {new} --replaces {}", old + 1))
                .await?;
            self.cluster.start_next(self.program)?;
            return self.run(&format!("status --wait 30s 127.0.0.1:{port}")).await.map(drop);
        }
        let url = format!("http://127.0.0.1:{}", port + PEER);
        self.ask(self.port, &format!("member add {new} --learner --peer-urls {url}")).await?;
        self.cluster.start_next(self.program)?;
        self.ask(self.port, &format!("member promote {}", self.etcd_id(new).await?)).await?;
        self.lead(old, new).await?;
        self.ask(self.port, &format!("member remove {}", self.etcd_id(old).await?)).await.map(drop)
    }
}
