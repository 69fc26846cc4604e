//! Worlds with thousands of nodes.

use crate::test_node::{Cx, Msg, TestNode, ask, received};
use allocation_counter::measure;
use labrpc::{Network, NodeId, World};
use std::time::Duration;

const NODES: u16 = 2_000;

/// Tells a rumor to two random nodes when it first hears it.
fn gossip(node: &mut TestNode, cx: &mut Cx<'_>, _: NodeId, rumor: Msg) {
    if node.received.len() == 1 {
        for _ in 0..2 {
            let to = NodeId::new(cx.rng.below(u64::from(NODES)) as u16);
            cx.send(to, rumor);
        }
    }
}

#[test]
fn a_rumor_spreads_among_thousands_of_nodes() {
    let mut world = World::new(1, Network::reliable());
    let adding = measure(|| {
        for _ in 0..NODES {
            world.add(|_| TestNode { after_message: Some(gossip), ..TestNode::default() });
        }
    });
    // Unlike time, memory doesn't depend on the machine.
    let bytes = adding.bytes_total / u64::from(NODES);
    assert!(bytes < 2_000, "each new node allocates {bytes} bytes");
    ask(&mut world, NodeId::new(0), NodeId::new(1), 1);
    let running = measure(|| world.run_for(Duration::from_secs(1)));
    let bytes = running.bytes_total / world.events();
    assert!(bytes < 5_000, "each event allocates {bytes} bytes");
    let reached = world.ids().filter(|&id| !received(&world, id).is_empty()).count();
    // With two messages per node, about 80 % of the nodes hear a rumor.
    assert!((1_400..1_800).contains(&reached), "{reached}");
    world.end_faults(Network::reliable());
}
