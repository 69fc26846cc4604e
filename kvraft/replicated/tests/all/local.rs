//! A cluster for which the test chooses no ports.

use crate::flags::{Flags, Op};
use replicated::testing::LocalCluster;
use std::collections::BTreeSet;
use support::deadline::until_some;

#[test]
fn a_local_cluster_restarts_with_its_data_and_leaves_nothing() {
    let cluster = LocalCluster::new(3).unwrap();
    let servers = [1, 2, 3].map(|id| cluster.builder(id).start(Flags::default()).unwrap());
    until_some(|| servers[2].call(Op::Count).wait().ok());
    drop(servers);
    let servers = [1, 2].map(|id| cluster.builder(id).start(Flags::default()).unwrap());
    assert!(until_some(|| servers[0].read(|it| it.count).wait().ok()) > 0);
    let data = cluster.data(1);
    assert!(data.exists());
    drop((servers, cluster));
    assert!(!data.parent().unwrap().exists());
}

#[test]
fn local_clusters_share_no_port_while_their_servers_are_down() {
    let clusters: Vec<_> = (0..60).map(|_| LocalCluster::new(1).unwrap()).collect();
    let addresses: BTreeSet<_> = clusters.iter().flat_map(LocalCluster::peers).collect();
    assert_eq!(addresses.len(), 60);
}
