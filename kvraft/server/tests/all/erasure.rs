//! When deleted data leaves the disks of simulated servers.

use crate::frontend::add;
use kvraft_engine::{Config, Gateway};
use kvraft_host::{Figures, GatewayFrontend, Published};
use kvraft_redis::{Connection, Shared};
use kvraft_store::Store;
use labrpc::{CrashPoint, Network, NodeId, Persister, World};
use raft::Raft;
use runtime::{Frontend, Status};
use std::time::Duration;

const SECRET: &str = "12-Example-Street";
const SERVERS: [NodeId; 3] = [NodeId::new(0), NodeId::new(1), NodeId::new(2)];
const STEP: Duration = Duration::from_millis(20);

struct Cluster {
    world: World<Gateway<Store, Raft>>,
    frontends: [GatewayFrontend<Connection>; 3],
    clients: usize,
}

fn has_secret(bytes: &[u8]) -> bool {
    bytes.windows(SECRET.len()).any(|it| it == SECRET.as_bytes())
}

impl Cluster {
    fn start() -> Self {
        let mut world = World::new(1, Network::reliable());
        let mut config = Config {
            max_raft_state: Some(64 << 20),
            part_bytes: Some(1 << 18),
            ..Config::default()
        };
        config.raft.snapshot_tail = 1_000;
        for _ in SERVERS {
            add(&mut world, &SERVERS, config.clone());
        }
        let frontends = SERVERS.map(|_| {
            let (shared, figures) = (Shared::new(None, 0), Figures::new(0, Published::default()));
            let mut frontend = GatewayFrontend::new(move || Connection::new(&shared), figures);
            frontend.open(0);
            frontend
        });
        let mut cluster = Self { world, frontends, clients: 0 };
        cluster.run(2_000);
        cluster
    }

    fn run(&mut self, millis: u128) {
        for _ in 0..millis / STEP.as_millis() {
            for (server, frontend) in SERVERS.into_iter().zip(&mut self.frontends) {
                self.world.poke(server, |it, cx| frontend.advance(it, cx, &Status::default()));
            }
            self.world.run_for(STEP);
        }
    }

    fn leader(&self) -> NodeId {
        SERVERS.iter().find_map(|it| self.world.node(*it)?.leader()).unwrap()
    }

    /// Sends a command on a new connection, which stays open, and returns the reply.
    fn ask(&mut self, server: NodeId, command: &str) -> Vec<u8> {
        self.clients += 1;
        let frontend = &mut self.frontends[server.index()];
        frontend.open(self.clients);
        frontend.receive(self.clients, format!("{command}\r\n").as_bytes());
        for _ in 0..100 {
            self.run(STEP.as_millis());
            if let Some(output) = self.frontends[server.index()].next_output() {
                assert!(!output.bytes.starts_with(b"-"), "{}", output.bytes.escape_ascii());
                return std::mem::take(output.bytes);
            }
        }
        panic!("no reply to {command}");
    }

    /// Returns the running servers whose log or snapshot has the secret.
    fn with_secret(&self) -> Vec<NodeId> {
        let has_it = |server: &NodeId| {
            let Some(node) = self.world.node(*server) else { return false };
            let (disk, saved) = (self.world.disk(*server), node.server().saved_state());
            let in_part = |set, number| has_secret(&disk.part(set, number).unwrap());
            disk.log().any(|index| has_secret(disk.record(index)))
                || saved.is_some_and(|(it, _)| (0..it.parts).any(|number| in_part(it.set, number)))
        };
        SERVERS.into_iter().filter(has_it).collect()
    }

    fn snapshots(&self) -> [Vec<u8>; 3] {
        SERVERS.map(|it| self.world.disk(it).snapshot().to_vec())
    }
}

#[test]
fn an_idle_cluster_erases_a_value_however_it_was_removed() {
    for removal in ["DEL a", "SET a 1", "GETDEL a", "GETSET a 1", "PEXPIRE a 3000", "FLUSHALL"] {
        let mut cluster = Cluster::start();
        cluster.ask(SERVERS[0], &format!("SET a {SECRET}"));
        cluster.run(3_000);
        assert_eq!(cluster.with_secret(), SERVERS);
        cluster.ask(SERVERS[1], removal);
        cluster.run(6_000);
        assert_eq!(cluster.with_secret(), [], "{removal}");
    }
}

#[test]
fn an_idle_cluster_saves_no_further_snapshots_although_its_clock_ticks() {
    let mut cluster = Cluster::start();
    cluster.run(3_000);
    assert!(cluster.snapshots().iter().all(Vec::is_empty), "nothing has been written");
    cluster.ask(SERVERS[0], "SET a 1 EX 1000");
    cluster.run(4_000);
    let snapshots = cluster.snapshots();
    cluster.run(70_000);
    assert_eq!(cluster.snapshots(), snapshots);
}

#[test]
fn a_server_that_is_down_delays_no_other_one_for_long() {
    let mut cluster = Cluster::start();
    let leader = cluster.leader();
    cluster.world.crash(SERVERS[(leader.index() + 1) % 3], CrashPoint::Now);
    cluster.ask(leader, &format!("SET a {SECRET}"));
    cluster.ask(leader, "DEL a");
    cluster.run(5_000);
    assert_eq!(cluster.with_secret(), []);
}

#[test]
fn a_busy_cluster_erases_on_request_or_after_a_minute() {
    let mut cluster = Cluster::start();
    let write_for = |cluster: &mut Cluster, seconds| {
        for _ in 0..2 * seconds {
            cluster.ask(SERVERS[0], "SET other 1");
            cluster.run(500);
        }
    };
    cluster.ask(SERVERS[0], &format!("SET a {SECRET}"));
    cluster.ask(SERVERS[0], "DEL a");
    write_for(&mut cluster, 2);
    cluster.ask(SERVERS[0], "BGSAVE");
    write_for(&mut cluster, 2);
    assert_eq!(cluster.with_secret(), SERVERS[1..]);
    write_for(&mut cluster, 60);
    assert_eq!(cluster.with_secret(), []);
}

#[test]
fn forgetting_a_reply_raises_no_level() {
    let mut cluster = Cluster::start();
    cluster.ask(SERVERS[0], "INCRBY a 123456789");
    let end = cluster.world.disk(SERVERS[0]).log().end;
    cluster.run(5_000);
    let disk = cluster.world.disk(SERVERS[0]);
    assert_eq!((disk.log().end, disk.level()), (end + 1, 0));
}

#[test]
fn a_large_state_is_saved_later() {
    let mut cluster = Cluster::start();
    for number in 0..8 {
        cluster.ask(SERVERS[0], &format!("SETRANGE {number} 999999 x"));
    }
    cluster.run(5_000);
    assert!(cluster.snapshots().iter().all(Vec::is_empty));
    cluster.run(6_000);
    assert!(!cluster.snapshots().iter().any(Vec::is_empty));
}

#[test]
fn a_reply_that_a_client_may_ask_for_again_stays_but_is_in_no_backup() {
    let mut cluster = Cluster::start();
    cluster.ask(SERVERS[0], &format!("SET a {SECRET}"));
    assert!(has_secret(&cluster.ask(SERVERS[0], "ONCE 0-7 1 GETDEL a")));
    cluster.run(5_000);
    assert!(has_secret(&cluster.ask(SERVERS[1], "ONCE 0-7 1 GETDEL a")));
    cluster.run(5_000);
    let (manifest, _) = cluster.world.node(SERVERS[0]).unwrap().server().saved_state().unwrap();
    assert!(has_secret(&cluster.world.disk(SERVERS[0]).part(manifest.set, 0).unwrap()));
    assert!(!has_secret(&cluster.ask(SERVERS[0], &format!("SNAPSHOTPART {} 0", manifest.set))));
}
