//! The level of the first calls of a new cluster.

use crate::cluster::{Cluster, get};
use crate::till::{First, Op, Second, Till};
use replicated::Error;
use std::time::Duration;

#[test]
fn the_first_calls_and_reads_have_the_rules_of_the_program() {
    let cluster = Cluster::new(3);
    let started = [1, 2, 3].map(|id| {
        let server = cluster.builder(id).start(Till::<Second>::default()).unwrap();
        (server.read(|it| it.new.upgrades), server.call(Op::Pay(5)), server)
    });
    let finished = started.map(|(read, call, server)| (get(read), get(call).sum, server));
    assert!(finished.iter().all(|(upgrades, ..)| *upgrades == 1));
    assert_eq!(finished.iter().map(|it| it.1).max(), Some(18), "each call pays a fee of 1");
}

#[test]
fn a_used_cluster_keeps_its_level_until_a_dropped_upgrade_raises_it() {
    let cluster = Cluster::new(1);
    let old = cluster.builder(1).start(Till::<First>::default()).unwrap();
    get(old.call(Op::Pay(5)));
    drop(old);
    let new = cluster.builder(1).start(Till::<Second>::default()).unwrap();
    assert_eq!((get(new.call(Op::Pay(5))).sum, new.status().level), (10, 0));
    drop(new.upgrade());
    get(new.wait_for_status(|it| (it.level == 1).then_some(())));
}

#[test]
fn calls_wait_for_the_level_only_until_an_old_program_has_done_one() {
    let cluster = Cluster::new(2);
    let old = cluster.builder(1).start(Till::<First>::default()).unwrap();
    let start_new = |builder: replicated::Builder<_>| {
        let server = builder.start(Till::<Second>::default()).unwrap();
        drop(server.upgrade());
        server
    };
    let new = start_new(cluster.builder(2).timeout(Duration::from_millis(500)));
    get(old.read(|_| ()));
    assert_eq!(new.call(Op::Pay(1)).wait().err(), Some(Error::Unavailable));
    drop(new);

    let new = start_new(cluster.builder(2));
    let held = new.call(Op::Pay(5));
    get(new.read(|_| ()));
    get(old.call(Op::Pay(5)));
    assert_eq!(get(held).sum, 10);
}
