//! Servers in a program that has no free descriptor, or can start no thread, for a while.
//!
//! The limits hold for a whole process, so each case runs in a child.

use crate::cluster::{Cluster, LONG, get, until, wait_for_snapshot};
use crate::logs;
use labrpc::Rng;
use replicated::{At, Error, Machine, Replica, Table};
use rustix::process::{Resource, Rlimit, Uid, getrlimit, getuid, setrlimit};
use serde::{Deserialize, Serialize};
use std::assert_matches;
use std::fs::File;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use std::{env, iter, thread};

const CASE: &str = "SHORTAGE_CASE";

const NO_DESCRIPTOR: &str = "Too many open files";
const NO_THREAD: &str = "can't start a thread";

#[derive(Clone, Default, Serialize, Deserialize)]
struct Rows(Table<u64, String>);

impl Machine for Rows {
    type Op = (u64, String);
    type Reply = ();

    fn apply(&mut self, (key, value): &Self::Op, _: At) {
        self.0.insert(*key, value.chars().take(1000).collect());
    }
}

/// Lasts until it is dropped.
enum Shortage {
    Descriptors(Vec<File>),
    /// A limit is 0, and had this value.
    Limit(Resource, Rlimit),
}

impl Shortage {
    fn of_descriptors(left: usize) -> Self {
        let mut files: Vec<_> = iter::from_fn(|| File::open("/dev/null").ok()).collect();
        files.truncate(files.len().saturating_sub(left));
        Self::Descriptors(files)
    }

    fn of_all(resource: Resource) -> Self {
        let limit = getrlimit(resource);
        setrlimit(resource, Rlimit { current: Some(0), ..limit }).unwrap();
        Self::Limit(resource, limit)
    }

    fn of_threads() -> Self {
        let shortage = Self::of_all(Resource::Nproc);
        assert!(thread::Builder::new().spawn(|| ()).is_err(), "the limit has no effect");
        shortage
    }

    /// Also takes the descriptors that servers close meanwhile.
    fn hold(&mut self, time: Duration) {
        for _ in 0..time.as_millis() {
            if let Self::Descriptors(files) = self {
                files.extend(iter::from_fn(|| File::open("/dev/null").ok()));
            }
            thread::sleep(Duration::from_millis(1));
        }
    }
}

impl Drop for Shortage {
    fn drop(&mut self) {
        if let Self::Limit(resource, limit) = self {
            setrlimit(*resource, *limit).unwrap();
        }
    }
}

fn start(cluster: &Cluster, id: usize) -> Replica<Rows> {
    cluster.builder(id).log_limit(8 << 20).start(Rows::default()).unwrap()
}

fn start_all(cluster: &Cluster) -> Vec<Replica<Rows>> {
    (1..=cluster.peers.len()).map(|id| start(cluster, id)).collect()
}

#[track_caller]
fn assert_running(servers: &[Replica<Rows>]) {
    for server in servers {
        assert_eq!(server.status().ended, None);
    }
}

/// Checks that all servers have these keys, before and after a restart, and can save snapshots.
fn check(cluster: &Cluster, servers: Vec<Replica<Rows>>, keys: &[u64]) {
    let has_keys = |server: &Replica<Rows>| {
        let keys = keys.to_vec();
        get(server.read(move |rows| keys.iter().all(|key| rows.0.contains_key(key))))
    };
    assert_running(&servers);
    assert!(servers.iter().all(has_keys));
    servers.iter().for_each(wait_for_snapshot);
    for server in servers {
        server.stop().unwrap();
    }
    assert!(start_all(cluster).iter().all(has_keys));
    let is_wrong =
        |it: &&String| ["damaged", "is missing", "is full"].iter().any(|w| it.contains(w));
    assert_eq!(logs::all().iter().find(is_wrong), None);
}

/// The calls fill more than two segments of the journal, and cause snapshots.
fn goes_on_serving(begin: fn() -> Shortage, cause: &str) {
    let cluster = Cluster::new(1);
    let servers = start_all(&cluster);
    get(servers[0].call((0, String::new())));
    wait_for_snapshot(&servers[0]);
    let shortage = begin();
    for key in 1..100 {
        get(servers[0].call((key, "x".repeat(100_000))));
    }
    logs::line_with(cause);
    let backup = servers[0].backup(cluster.path(9)).wait();
    assert_matches!(&backup, Err(Error::Backup(why)) if why.contains(cause));
    assert_eq!(logs::all().iter().filter(|it| it.contains(cause)).count(), 1, "{:?}", logs::all());
    drop(shortage);
    get(servers[0].backup(cluster.path(9)));
    check(&cluster, servers, &(0..100).collect::<Vec<_>>());
}

fn stops_while_its_snapshot_waits() {
    let cluster = Cluster::new(1);
    let server = start(&cluster, 1);
    get(server.call((0, String::new())));
    wait_for_snapshot(&server);
    let shortage = Shortage::of_descriptors(0);
    get(server.call((1, String::new())));
    logs::line_with(NO_DESCRIPTOR);
    get(server.shutdown()).unwrap();
    drop(shortage);
    check(&cluster, start_all(&cluster), &[0, 1]);
}

/// Each start gets one more descriptor, so each step of it fails once: first in a new cluster,
/// which writes more files when all servers have met, and then with a snapshot to load.
fn starts_or_says_why_not() {
    let cluster = Cluster::new(2);
    let other = start(&cluster, 2);
    let try_start = || cluster.builder(1).start(Rows::default());
    for key in 0..2 {
        let server = (0..100).find_map(|left| {
            let _shortage = Shortage::of_descriptors(left);
            let result = try_start();
            if let Err(error) = &result {
                assert!(error.to_string().contains(NO_DESCRIPTOR), "{left} are left: {error}");
            }
            thread::sleep(Duration::from_millis(if result.is_ok() { 1000 } else { 0 }));
            result.ok()
        });
        let servers = [server.unwrap(), other.clone()];
        assert_running(&servers);
        get(servers[0].call((key, String::new())));
        wait_for_snapshot(&servers[0]);
        until(|| std::net::TcpStream::connect(&cluster.peers[0]).ok());
        servers[0].stop().unwrap();
    }
    let shortage = Shortage::of_threads();
    let error = try_start().unwrap_err().to_string();
    assert!(error.contains(NO_THREAD), "{error}");
    drop(shortage);
    check(&cluster, vec![try_start().unwrap(), other], &[0, 1]);
}

/// The servers meet while the program gives back its descriptors one by one, or has no threads.
fn founds_a_cluster(begin: fn() -> Shortage) {
    let cluster = Cluster::new(2);
    let mut servers = vec![start(&cluster, 1)];
    // The servers need syncs before they boot, so the shortage comes first.
    runtime::delay_syncs(50);
    servers.push(start(&cluster, 2));
    let mut shortage = begin();
    runtime::delay_syncs(0);
    for _ in 0..16 {
        if let Shortage::Descriptors(files) = &mut shortage {
            files.pop();
        }
        thread::sleep(Duration::from_millis(200));
    }
    drop(shortage);
    assert_running(&servers);
    get(servers[0].call((0, String::new())));
    for peer in &cluster.peers {
        until(|| std::net::TcpStream::connect(peer).ok());
    }
    check(&cluster, servers, &[0]);
}

/// Shortages come at random moments of snapshots, new segments, elections and catch-ups.
fn outlasts_random_shortages() {
    let cluster = Cluster::new(3);
    let start = |id| cluster.builder(id).log_limit(1 << 20).start(Rows::default()).unwrap();
    let mut servers: Vec<_> = (1..=3).map(start).collect();
    let (mut rng, mut keys) = (Rng::new(1), Vec::new());
    for round in 0..6 {
        let absent = rng.below(3) as usize;
        let (writer, is_done) = (servers[(absent + 1) % 3].clone(), AtomicBool::new(false));
        let write = || {
            let mut written = Vec::new();
            for key in (round << 32..).take(2000) {
                if is_done.load(Relaxed) {
                    break;
                }
                let mut call = writer.call((key, "x".repeat(30_000)));
                thread::sleep(Duration::from_millis(5));
                if call.wait_timeout(Duration::from_secs(1)) == Some(Ok(())) {
                    written.push(key);
                }
            }
            written
        };
        thread::scope(|scope| {
            let written = scope.spawn(write);
            servers[absent].stop().unwrap();
            thread::sleep(Duration::from_millis(rng.below(1500)));
            servers[absent] = start(absent + 1);
            for _ in 0..8 {
                thread::sleep(Duration::from_millis(rng.below(60)));
                let mut shortage = match rng.below(4) {
                    0 => Shortage::of_threads(),
                    1 => Shortage::of_all(Resource::Nofile),
                    _ => Shortage::of_descriptors(0),
                };
                shortage.hold(Duration::from_millis(1 << rng.below(9)));
            }
            is_done.store(true, Relaxed);
            keys.extend(written.join().unwrap());
        });
        assert_running(&servers);
    }
    get(servers[0].call((u64::MAX, String::new())));
    keys.push(u64::MAX);
    check(&cluster, servers, &keys);
}

#[test]
#[ignore = "the other tests of this file run it"]
fn child() {
    if let Ok(case) = env::var(CASE) {
        thread::spawn(|| {
            thread::sleep(5 * LONG);
            std::process::abort();
        });
        // A server would raise a soft limit.
        setrlimit(Resource::Nofile, Rlimit { current: Some(512), maximum: Some(512) }).unwrap();
        // Root has no limit on threads. The servers' threads inherit the user of this one.
        if getuid().is_root() {
            rustix::thread::set_thread_uid(Uid::from_raw(65_534)).unwrap();
        }
        logs::collect();
        match &*case {
            "descriptors" => goes_on_serving(|| Shortage::of_all(Resource::Nofile), NO_DESCRIPTOR),
            "threads" => goes_on_serving(Shortage::of_threads, NO_THREAD),
            "stop" => stops_while_its_snapshot_waits(),
            "start" => starts_or_says_why_not(),
            "founding" => {
                founds_a_cluster(|| Shortage::of_descriptors(0));
                founds_a_cluster(Shortage::of_threads);
            }
            "random" => outlasts_random_shortages(),
            _ => panic!("there is no case {case}"),
        }
    }
}

fn run(case: &str) {
    let mut command = Command::new(env::current_exe().unwrap());
    command.args(["--exact", "shortages::child", "--ignored"]).env(CASE, case);
    // The child may become a user who can't write to this one's directory.
    let output = command.env_remove("TMPDIR").output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && text.contains("1 passed"), "{}: {text}", output.status);
}

#[test]
fn a_server_without_descriptors_goes_on_serving() {
    run("descriptors");
}

#[test]
fn a_server_without_threads_goes_on_serving() {
    run("threads");
}

#[test]
fn a_server_stops_while_its_snapshot_waits() {
    run("stop");
}

#[test]
fn a_start_names_what_it_lacks() {
    run("start");
}

#[test]
fn a_new_cluster_outlasts_a_shortage() {
    run("founding");
}

#[test]
fn shortages_at_random_moments_lose_no_call() {
    run("random");
}
