//! Two versions of a program.

use crate::cluster::{Cluster, get, until, wait_for_snapshot};
use crate::flags::{Flags, Op};
use replicated::{At, Error, Machine, Replica};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A later version of `Flags`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Later {
    #[serde(default)]
    resets: u64,
    count: u64,
}

#[derive(Serialize, Deserialize)]
enum LaterOp {
    Reset,
    Count,
    WithoutLevel,
    /// The earlier version has a `Duration` here, with the second field `nanos`.
    AlarmIn {
        secs: u64,
    },
}

impl Machine for Later {
    type Op = LaterOp;
    type Reply = u64;
    const LEVEL: u16 = 1;

    fn apply(&mut self, op: &LaterOp, _: At) -> u64 {
        match op {
            LaterOp::Reset => *self = Self { resets: self.resets + 1, count: 0 },
            LaterOp::Count | LaterOp::WithoutLevel | LaterOp::AlarmIn { .. } => self.count += 1,
        }
        self.count
    }

    fn level(op: &LaterOp) -> u16 {
        matches!(op, LaterOp::Reset).into()
    }
}

fn start_later(cluster: &Cluster, id: usize) -> Replica<Later> {
    cluster.builder(id).start(Later::default()).unwrap()
}

#[test]
fn a_new_operation_waits_until_all_servers_are_updated() {
    let cluster = Cluster::new(2);
    let [first, second] = [1, 2].map(|id| cluster.start(id));
    get(first.call(Op::Count));
    wait_for_snapshot(&first);
    drop(first);
    let first = start_later(&cluster, 1);
    assert_eq!(get(first.call(LaterOp::Count)), 2);
    let mut reset = first.call(LaterOp::Reset);
    assert_eq!(get(first.call(LaterOp::Count)), 3);
    assert_eq!(reset.wait_timeout(Duration::ZERO), None);
    drop(second);
    let second = start_later(&cluster, 2);
    assert_eq!(get(reset), 0);
    assert_eq!(get(second.read(Later::clone)), Later { resets: 1, count: 0 });
    drop(second);
    let why = cluster.builder(2).start(Flags::default()).unwrap_err();
    assert!(why.to_string().contains("has level 1"), "{why}");
}

#[test]
fn an_operation_without_its_level_is_never_skipped() {
    let cluster = Cluster::new(2);
    // In a new cluster, server 2 waits for seven of these before it stands.
    let never_leads = Duration::from_secs(3);
    let old = cluster.start(1);
    let new = cluster.builder(2).election_timeout(never_leads).start(Later::default()).unwrap();
    let refusal =
        until(|| new.call(LaterOp::WithoutLevel).wait().err().filter(|it| *it != Error::Unknown));
    assert!(refusal.to_string().contains("needs a `Machine::level`"), "{refusal}");
    // Only the leader knows this one.
    get(old.call(Op::AnyKey));
    let why = get(new.wait_for_status(|it| it.ended.clone())).unwrap_err();
    assert!(why.to_string().contains("unknown variant `AnyKey`"), "{why}");
}

#[test]
fn a_server_stops_at_an_operation_with_a_field_that_it_lacks() {
    let cluster = Cluster::new(2);
    let never_leads = Duration::from_secs(3);
    let old = cluster.start(1);
    let new = cluster.builder(2).election_timeout(never_leads).start(Later::default()).unwrap();
    get(old.call(Op::AlarmIn(Duration::new(600, 1))));
    let why = get(new.wait_for_status(|it| it.ended.clone())).unwrap_err();
    assert!(why.to_string().contains("unknown field `nanos`"), "{why}");
}

#[test]
fn a_snapshot_that_the_program_cannot_read_fails_the_start() {
    let cluster = Cluster::new(1);
    get(cluster.start(1).call(Op::Count));
    let server = start_later(&cluster, 1);
    get(server.call(LaterOp::Count));
    wait_for_snapshot(&server);
    drop(server);
    let why = cluster.builder(1).start(Flags::default()).unwrap_err();
    assert!(why.to_string().contains("missing field `values`"), "{why}");
    assert_eq!(get(start_later(&cluster, 1).read_local(|it| it.count)), 2);
}

#[test]
fn a_field_that_the_program_lacks_is_never_dropped() {
    let cluster = Cluster::new(1);
    let server = cluster.start(1);
    get(server.call(Op::AlarmIn(Duration::from_secs(600))));
    wait_for_snapshot(&server);
    drop(server);
    let why = cluster.builder(1).start(Later::default()).unwrap_err();
    assert!(why.to_string().contains("unknown field `alarm"), "{why}");
}

#[test]
fn an_old_program_that_has_missed_a_new_operation_ends() {
    let cluster = Cluster::new(3);
    let (updated, old) = ([1, 2].map(|id| start_later(&cluster, id)), cluster.start(3));
    get(old.call(Op::Count));
    drop(old);
    until(|| updated[0].call(LaterOp::Reset).wait().ok());
    let old = cluster.builder(3).start(Flags::default());
    let why = old.and_then(|old| get(old.wait_for_status(|it| it.ended.clone()))).unwrap_err();
    assert!(why.to_string().contains("has level 1"), "{why}");
}
