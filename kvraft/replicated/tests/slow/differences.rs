//! Real servers notice when they differ, and raise no false alarm.

use crate::cluster::{Cluster, get, until};
use crate::logs;
use crate::till::{FeeAtOnce, First, NewOp, Op, Second, Till, Version};
use replicated::{Admin, Difference, DifferenceKind, Error, Replica, ServerErrorKind};
use std::time::Duration;

fn start<V: Version>(cluster: &Cluster, id: usize) -> Replica<Till<V>> {
    cluster.builder(id).start(Till::default()).unwrap()
}

/// Waits until a server knows that it differs from this many others.
fn difference<V: Version>(server: &Replica<Till<V>>, others: usize) -> Difference {
    get(server
        .wait_for_status(move |it| it.difference.clone().filter(|it| it.servers.len() == others)))
}

/// Waits until a server has compared the state that it has now.
fn assert_agrees<V: Version>(server: &Replica<Till<V>>) {
    let index = get(server.read_at(|_, at| at.index));
    let status =
        get(server.wait_for_status(move |it| (it.compared_up_to >= index).then(|| it.clone())));
    assert_eq!(status.difference, None);
}

#[test]
fn different_initial_states_are_reported_and_no_server_stops_without_a_majority() {
    logs::collect();
    let cluster = Cluster::new(3);
    let servers = [1, 2, 3].map(|id| {
        let initial = Till::<First> { sum: id as u64, ..Till::default() };
        cluster.builder(id).start(initial).unwrap()
    });
    for server in &servers {
        let found = difference(server, 2);
        assert_eq!(
            (found.kind, found.index, found.is_in_minority),
            (DifferenceKind::InitialState, 0, false)
        );
        get(server.call(Op::Pay(100)));
    }
    logs::line_with("this server differs from servers 1 and 3, first in the initial state");
    until(|| servers[0].metrics().contains("\nkvraft_differing_servers 2\n").then_some(()));
}

#[test]
fn an_initial_state_that_a_snapshot_replaces_raises_no_alarm() {
    let (cluster, added) = (Cluster::new(1), Cluster::new(1));
    let first = start::<First>(&cluster, 1);
    for _ in 0..20 {
        get(first.call(Op::Seats((0..2_000).collect())));
    }
    crate::cluster::wait_for_snapshot(&first);
    let id = Admin::new(&cluster.peers).add(&added.peers[0], added.path(2), None).unwrap();
    let second = added.builder(id).start(Till::<First> { sum: 7, ..Till::default() }).unwrap();
    assert_agrees(&second);
    assert_agrees(&first);
}

#[test]
fn a_changed_operation_is_reported_with_its_index_and_the_minority_stops_for_good() {
    let cluster = Cluster::new(3);
    let old = [1, 2].map(|id| start::<First>(&cluster, id));
    let new = start::<Second<FeeAtOnce>>(&cluster, 3);
    assert_agrees(&new);
    get(old[0].call(Op::Pay(100)));
    get(old[0].call(Op::Pay(200)));
    let index = get(old[0].read(|it| *it.journal.keys().next().unwrap()));

    let why = get(new.wait_for_status(|it| it.ended.clone())).unwrap_err();
    assert_eq!(why.kind(), ServerErrorKind::Differs);
    assert!(
        why.to_string().contains(&format!("reply to log entry {index}, and is in the")),
        "{why}"
    );
    assert_eq!(new.read_local(|it| it.sum).wait(), Err(Error::Stopped));
    for server in &old {
        let found = difference(server, 1);
        assert_eq!(
            (found.index, &found.servers[..], found.is_in_minority),
            (index, &[3][..], false)
        );
    }
    let initial = Till::<Second<FeeAtOnce>>::default;
    assert_eq!(cluster.builder(3).start(initial()).unwrap_err().kind(), ServerErrorKind::Differs);
    let rescue = replicated::salvage_folders(cluster.path(9), &[cluster.path(3)], initial());
    assert_eq!(rescue.unwrap_err().kind(), ServerErrorKind::Differs);
    Admin::new(&cluster.peers).remove(3).unwrap();
    get(old[0].wait_for_status(|it| it.difference.is_none().then_some(())));
}

#[test]
#[ignore = "long"]
fn the_order_of_a_hash_set_is_reported_under_writes_although_the_replies_agree() {
    let cluster = Cluster::new(3);
    let servers = [1, 2, 3].map(|id| start::<Second>(&cluster, id));
    get(servers[0].call(Op::Seats((0..2_000).collect())));
    for _ in 0..5 {
        get(servers[0].call(Op::AnySeat));
    }
    get(servers[0].call(Op::Seats([].into())));
    let found = until(|| {
        get(servers[0].call(Op::Pay(1)));
        servers[1].status().difference
    });
    assert_eq!(found.kind, DifferenceKind::State);
    assert!(servers.iter().all(|it| it.status().ended.is_none()));
}

#[test]
fn a_correct_upgrade_converts_the_state_once_and_raises_no_alarm() {
    logs::collect();
    let cluster = Cluster::new(2);
    let [first, second] = [1, 2].map(|id| start::<First>(&cluster, id));
    get(first.call(Op::Seats((0..500).collect())));
    get(first.call(Op::Pay(5)));
    drop(first);
    let first = start::<Second>(&cluster, 1);
    let mut upgrade = first.upgrade();
    assert_eq!(get(first.call(Op::Pay(5))).sum, 10);
    assert_agrees(&first);
    logs::line_with("operations of level 1 wait for the upgrade of server 2");
    assert_eq!((upgrade.wait_timeout(Duration::ZERO), first.status().level), (None, 0));

    drop((upgrade, second));
    let second = start::<Second>(&cluster, 2);
    get(second.wait_for_status(|it| (it.level == 1).then_some(())));
    assert_eq!(get(first.call(Op::Pay(5))).sum, 16);
    crate::cluster::wait_for_snapshot(&second);
    drop(second);
    let why = cluster.builder(2).start(Till::<First>::default()).unwrap_err();
    assert_eq!(why.kind(), ServerErrorKind::Unreadable);
    let second = start::<Second>(&cluster, 2);
    get(second.call(Op::New(NewOp::Audit)));
    get(second.upgrade());
    let new = get(second.read(|it| it.new.clone()));
    assert_eq!((new.upgrades, new.sum_at_upgrade), (1, Some(10)));
    assert_agrees(&second);
}
