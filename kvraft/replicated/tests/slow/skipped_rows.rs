//! A feed fails if it has skipped a row, and only then.

use crate::cluster::{Cluster, get, wait_for_snapshot};
use replicated::{At, Error, Feed, Machine, Replica, Table};
use serde::{Deserialize, Serialize};

#[derive(Default, Serialize, Deserialize)]
struct Orders {
    rows: Table<u64, ()>,
}

#[derive(Serialize, Deserialize)]
enum Op {
    Add(Vec<u64>),
    RemoveBelow(u64),
    Archive,
}

impl Machine for Orders {
    type Op = Op;
    type Reply = ();

    fn apply(&mut self, op: &Op, _: At) {
        match op {
            Op::Add(keys) => self.rows.extend(keys.iter().map(|key| (*key, ()))),
            Op::RemoveBelow(key) => self.rows = self.rows.split_off(key),
            Op::Archive => Table::new().append(&mut self.rows),
        }
    }
}

fn start(cluster: &Cluster, id: usize) -> Replica<Orders> {
    cluster.builder(id).start(Orders::default()).unwrap()
}

fn feed(server: &Replica<Orders>) -> Feed<Orders, u64, ()> {
    server.feed("warehouse", |it| &it.rows)
}

fn deliver(server: &Replica<Orders>) -> Result<Vec<u64>, Error> {
    let batch = feed(server).next().wait()?;
    let keys = batch.iter().map(|(key, ())| *key).collect();
    get(batch.done());
    Ok(keys)
}

#[test]
fn a_row_behind_the_cursor_is_noticed_after_a_restart_and_a_restore() {
    let (cluster, restored) = (Cluster::new(1), Cluster::new(1));
    let server = start(&cluster, 1);
    get(server.call(Op::Add(vec![20])));
    assert_eq!(deliver(&server), Ok(vec![20]));
    // The table then has as many rows behind the cursor as before.
    get(server.call(Op::RemoveBelow(21)));
    get(server.call(Op::Add(vec![10, 30])));
    get(server.backup(cluster.path(9)));
    wait_for_snapshot(&server);
    drop(server);
    replicated::restore(cluster.path(9), restored.path(1), Orders::default()).unwrap();
    for server in [start(&cluster, 1), start(&restored, 1)] {
        assert_eq!(deliver(&server), Err(Error::SkippedRows(1)));
        get(get(feed(&server).next_despite_skips()).resume_after(None));
        assert_eq!(deliver(&server), Ok(vec![10, 30]));
    }
}

#[test]
fn only_rows_that_are_never_delivered_count() {
    let cluster = Cluster::new(1);
    let server = start(&cluster, 1);
    get(server.call(Op::Add((1_000..3_000).rev().map(|it| 2 * it).collect())));
    assert_eq!(deliver(&server).unwrap().last(), Some(&3_998));
    get(server.call(Op::RemoveBelow(3_000)));
    get(server.call(Op::Add(vec![3_999])));
    let batch = get(feed(&server).next());
    get(server.call(Op::Add(vec![4_001])));
    get(batch.done());
    assert_eq!(deliver(&server), Err(Error::SkippedRows(1)), "it came before `done`");
    get(get(feed(&server).next_despite_skips()).done());

    get(server.call(Op::Add(vec![7_000, 7_001])));
    get(server.call(Op::RemoveBelow(8_000)));
    assert_eq!(deliver(&server), Err(Error::SkippedRows(2)));
    get(get(feed(&server).next_despite_skips()).done());
    get(server.call(Op::Add(vec![9_000])));
    assert_eq!(deliver(&server), Ok(vec![9_000]));
    get(server.call(Op::Add(vec![9_001])));
    get(server.call(Op::Archive));
    assert_eq!(deliver(&server), Err(Error::SkippedRows(1)));
}

#[test]
fn the_next_leader_notices_a_row_behind_the_cursor() {
    let cluster = Cluster::new(3);
    let mut servers: Vec<_> = (1..=3).map(|id| start(&cluster, id)).collect();
    get(servers[0].call(Op::Add(vec![20])));
    let next_anywhere = |servers: &[Replica<Orders>]| {
        let mut waits: Vec<_> = servers.iter().map(|it| feed(it).next()).collect();
        crate::cluster::until(|| {
            waits.iter_mut().find_map(|it| it.wait_timeout(std::time::Duration::ZERO))
        })
    };
    while next_anywhere(&servers).unwrap().done().wait().is_err() {}
    get(servers[0].call(Op::RemoveBelow(21)));
    get(servers[0].call(Op::Add(vec![10])));
    drop(servers.remove(get(servers[0].wait_for_status(|it| it.leader)) - 1));
    assert_eq!(next_anywhere(&servers).err(), Some(Error::SkippedRows(1)));
}
