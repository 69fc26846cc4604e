//! The level of the first calls of a new cluster.

use crate::cluster::{Cluster, get};
use crate::till::{First, Op, Second, Till};
use replicated::Error;
use std::time::Duration;

#[test]
fn calls_after_upgrade_have_the_rules_of_the_program() {
    let cluster = Cluster::new(3);
    let started = [1, 2, 3].map(|id| {
        let server = cluster.builder(id).start(Till::<Second>::default()).unwrap();
        drop(server.upgrade());
        (server.call(Op::Pay(5)), server)
    });
    let finished = started.map(|(call, server)| (get(call).sum, server));
    assert_eq!(finished.iter().map(|(sum, _)| *sum).max(), Some(18), "each call pays a fee of 1");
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
