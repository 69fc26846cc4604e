//! Services of one's own: what can't be decoded, refusals, long queues, and the commands for operators.

#![expect(clippy::disallowed_types, reason = "the servers are real")]

use crate::machine::{succeeds, wait_for};
use clap::Parser;
use kvraft::rsm::{Outcome, Service, Sessions};
use kvraft_server::{CallError, Running, serve::Serve};
use replicated::{At, Machine, Replica};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use support::deadline;
use support::ports::free_port;

/// `labgob` can't decode a `Value`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Texts {
    count: u64,
    json: Option<Value>,
    /// It imitates a later program, which can't load the states of this one.
    is_later: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
enum Op {
    Add(String),
    Set(Value),
    SetNull,
    Count,
    Get,
    Refuse,
    Percent(#[serde(deserialize_with = "percent")] u8),
}

/// Imitates an earlier program, which lacks `Op::Percent`.
static LACKS_PERCENT: AtomicBool = AtomicBool::new(false);

fn percent<'de, D: Deserializer<'de>>(deserializer: D) -> Result<u8, D::Error> {
    if LACKS_PERCENT.load(Relaxed) {
        return Err(D::Error::custom("no such operation"));
    }
    Ok(u8::deserialize(deserializer)?.min(100))
}

impl Service for Texts {
    type Op = Op;
    type Reply = (u64, Option<Value>);

    fn apply(&mut self, op: &Op) -> Outcome<Self::Reply> {
        match op {
            Op::Add(_) | Op::Percent(_) => self.count += 1,
            Op::Set(_) | Op::SetNull => self.json = Some(Value::Null),
            Op::Count => {}
            Op::Get => return Outcome::Done((0, Some(Value::Null))),
            Op::Refuse => return Outcome::Refused((0, None)),
        }
        Outcome::Done((self.count, None))
    }
    fn sessions(&mut self, _: &Op) -> Option<&mut Sessions<Self::Reply>> {
        None
    }
    fn is_read(op: &Op) -> bool {
        matches!(op, Op::Count | Op::Get | Op::Refuse)
    }
    fn save(&self) -> Vec<u8> {
        labgob::encode(self)
    }
    fn load(&mut self, state: &[u8]) -> Result<(), labgob::Error> {
        let loaded = Some(labgob::decode::<Self>(state)?).filter(|it| it.is_later == self.is_later);
        loaded.map(|it| *self = it).ok_or(labgob::Error::Invalid("an old state".into()))
    }
}

struct Cluster(tempfile::TempDir, Vec<String>);

impl Cluster {
    fn new(servers: usize) -> Self {
        let peers = (free_port()..).take(servers).map(|port| format!("127.0.0.1:{port}"));
        Self(tempfile::tempdir().unwrap(), peers.collect())
    }

    fn start_with(&self, id: usize, service: Texts) -> Result<Running<Texts>, String> {
        let (peers, folder) = (self.1.join(","), self.0.path().display());
        let arguments = format!(
            "x --id {id} --peers {peers} --data {folder}/{id} --log-limit 64KiB --election-timeout 400ms"
        );
        Running::start(&Serve::parse_from(arguments.split(' ')), service)
    }

    fn start(&self, id: usize) -> Running<Texts> {
        self.start_with(id, Texts::default()).unwrap()
    }
}

fn count(server: &Running<Texts>) -> u64 {
    (0..30).find_map(|_| server.call(Op::Count).ok()).expect("an answer").0
}

#[test]
fn what_cannot_be_decoded_is_refused_with_its_cause() {
    let cluster = Cluster::new(2);
    let why =
        cluster.start_with(1, Texts { json: Some(Value::Null), ..Texts::default() }).err().unwrap();
    assert!(why.contains("the format has no type information"), "{why}");
    let servers = [1, 2].map(|id| cluster.start(id));
    assert_eq!(servers[0].call(Op::Set(Value::Null)), Err(CallError::BadOperation));
    assert!(wait_for(60, || servers.iter().any(|it| it.call(Op::Get) == Err(CallError::BadReply))));
    let outcome = || {
        let pending = servers[1].begin_outcome(Op::Refuse);
        deadline::run(|| pending.wait())
    };
    assert!(wait_for(60, || outcome() == Ok(Outcome::Refused((0, None)))));
}

#[test]
fn an_operation_is_neither_changed_nor_skipped() {
    let cluster = Cluster::new(1);
    let server = cluster.start(1);
    count(&server);
    assert_eq!(server.call(Op::Percent(101)), Err(CallError::BadOperation));
    // No snapshot can replace the log after this operation.
    server.call(Op::SetNull).unwrap();
    server.call(Op::Percent(100)).unwrap();
    drop(server);
    LACKS_PERCENT.store(true, Relaxed);
    let earlier = cluster.start(1);
    assert!(wait_for(60, || !earlier.is_running()));
    let why = earlier.stop().unwrap_err();
    assert!(why.contains("no such operation"), "{why}");
}

#[test]
fn only_a_snapshot_that_loads_replaces_the_log() {
    let cluster = Cluster::new(1);
    let server = cluster.start(1);
    count(&server);
    server.call(Op::Add(String::new())).unwrap();
    succeeds(&format!("backup {}/file {}", cluster.0.path().display(), cluster.1[0]), "");
    server.call(Op::SetNull).unwrap();
    for _ in 1..200 {
        server.call(Op::Add("x".repeat(20_000))).unwrap();
    }
    drop(server);
    let later = cluster.start_with(1, Texts { is_later: true, ..Texts::default() }).unwrap();
    assert!(wait_for(60, || !later.is_running()));
    let why = later.stop().unwrap_err();
    assert!(why.contains("an old state"), "{why}");
    assert_eq!(count(&cluster.start(1)), 200);
}

#[test]
fn the_folder_of_a_service_becomes_a_backup() {
    let [old, new] = [1, 1].map(Cluster::new);
    let server = old.start(1);
    count(&server);
    server.call(Op::Add(String::new())).unwrap();
    drop(server);
    let (file, folders) = (old.0.path().join("file"), [&old, &new].map(|it| it.0.path().join("1")));
    assert_eq!(kvraft_server::backup_folders(&file, &folders[..1], Texts::default()), Ok(true));
    kvraft_server::restore(&file, &folders[1], Texts::default()).unwrap();
    assert_eq!(count(&new.start(1)), 1);
    let mixed =
        kvraft_server::backup_folders(&new.0.path().join("file"), &folders, Texts::default());
    assert!(mixed.unwrap_err().contains("different clusters"));
}

#[test]
fn calls_end_in_the_queue_and_a_taken_port_fails_the_start() {
    let cluster = Cluster::new(2);
    let taken = std::net::TcpListener::bind(&cluster.1[0]).unwrap();
    assert!(cluster.start_with(1, Texts::default()).err().unwrap().contains("can't listen on"));
    drop(taken);
    let server = cluster.start(1);
    count(&cluster.start(2));
    let calls: Vec<_> = (0..50_000).map(|_| server.begin(Op::Add(String::new()))).collect();
    let is_one_dropped = || calls.into_iter().any(|it| it.wait() == Err(CallError::NotDone));
    assert!(deadline::run(is_one_dropped), "all have begun");
}

/// Counts deadlines.
#[derive(Default, Serialize, Deserialize)]
struct Alarm(Option<Duration>, u64);

impl Machine for Alarm {
    type Op = ();
    type Reply = u64;
    fn apply(&mut self, (): &(), at: At) -> u64 {
        self.0 = Some(at.now + Duration::from_millis(100));
        at.index
    }
    fn deadline(&self) -> Option<Duration> {
        self.0
    }
    fn expire(&mut self, _: At) {
        *self = Self(None, self.1 + 1);
    }
}

#[test]
fn a_replica_has_a_status_and_backups() {
    let Cluster(folder, peers) = Cluster::new(1);
    let (path, long) = (|name| folder.path().join(name), Duration::from_secs(60));
    let ring = |name, count| {
        let server = Replica::builder(1, &peers)
            .data(path(name))
            .timeout(long)
            .start(Alarm::default())
            .unwrap();
        let index = server.call(()).wait_timeout(deadline::LIMIT).unwrap().unwrap();
        assert_eq!(
            server.wait_until(move |it| (it.1 == count).then_some(())).wait_timeout(long),
            Some(Ok(()))
        );
        (server, index)
    };
    // The new cluster has lower terms than this one.
    ring("old", 1);
    ring("old", 2);
    let (server, index) = ring("old", 3);
    succeeds(&format!("status {}", peers[0]), "leader");
    succeeds(&format!("backup {} {}", path("file").display(), peers[0]), "");
    drop(server);
    replicated::restore(path("file"), path("new"), Alarm::default()).unwrap();
    assert!(ring("new", 4).1 > index);
}

#[test]
fn a_folder_belongs_to_one_interface() {
    let start = |it: &Cluster| {
        Replica::builder(1, &it.1).data(it.0.path().join("1")).start(Alarm::default())
    };
    let [of_service, of_machine] = [1, 1].map(Cluster::new);
    count(&of_service.start(1));
    assert!(start(&of_service).unwrap_err().to_string().contains("has the data of a `Service`"));
    start(&of_machine).unwrap();
    let why = of_machine.start_with(1, Texts::default()).err().unwrap();
    assert!(why.contains("has the data of a `replicated::Machine`"), "{why}");
}
