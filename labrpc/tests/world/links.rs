//! Cut and clogged links, isolated nodes and partitions.

use crate::test_node::{Msg, ask, at_ms, exactly, ms, received, run_to, send, test_nodes, times};
use Msg::{Answer, Ask};
use labrpc::{CrashPoint, Event, Loss, Network, Trace, World};

fn losses(world: &World<crate::test_node::TestNode>) -> Vec<Loss> {
    let losses = world.trace().records().filter_map(|record| match record.event {
        Event::Drop { why, .. } => Some(why),
        _ => None,
    });
    losses.collect()
}

#[test]
fn a_request_sent_over_a_cut_link_is_lost_even_if_the_link_is_mended() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    world.set_trace(Trace::all());
    world.cut(a, b);
    ask(&mut world, a, b, 1);
    world.mend(a, b);
    world.run_for(ms(100_000));
    assert_eq!(received(&world, b), []);
    assert_eq!(losses(&world), [Loss::CutWhenSent]);
    ask(&mut world, a, b, 2);
    world.run_for(ms(100));
    assert_eq!(received(&world, b), [(a, Ask(2))]);
    assert_eq!(received(&world, a), [(b, Answer(2))]);
}

#[test]
fn if_both_directions_are_cut_a_request_in_transit_arrives_but_its_reply_is_lost() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    world.set_trace(Trace::all());
    ask(&mut world, a, b, 1);
    run_to(&mut world, 4);
    world.cut(a, b);
    world.cut(b, a);
    run_to(&mut world, 100);
    assert_eq!(received(&world, b), [(a, Ask(1))]);
    assert_eq!(received(&world, a), []);
    assert_eq!(losses(&world), [Loss::CutWhenSent], "the reply");
}

#[test]
fn a_reply_is_lost_if_the_link_is_cut_when_it_arrives() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    world.set_trace(Trace::all());
    ask(&mut world, a, b, 1);
    run_to(&mut world, 7);
    world.cut(b, a);
    run_to(&mut world, 100);
    assert_eq!(received(&world, a), []);
    assert_eq!(losses(&world), [Loss::CutOnArrival]);
}

#[test]
fn a_reply_arrives_if_the_link_is_mended_by_then() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    ask(&mut world, a, b, 1);
    run_to(&mut world, 6);
    world.cut(b, a);
    run_to(&mut world, 9);
    world.mend(b, a);
    run_to(&mut world, 100);
    assert_eq!(received(&world, a), [(b, Answer(1))]);
}

#[test]
fn with_long_reordering_a_cut_after_sending_does_not_affect_replies() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)).with_long_reordering());
    world.set_trace(Trace::all());
    ask(&mut world, a, b, 1);
    run_to(&mut world, 5);
    world.cut(b, a);
    ask(&mut world, a, b, 2);
    world.run_for(ms(3000));
    assert_eq!(received(&world, b), [(a, Ask(1)), (a, Ask(2))]);
    assert_eq!(received(&world, a), [(b, Answer(1))], "the second reply was sent over a cut link");
    assert_eq!(losses(&world), [Loss::CutWhenSent]);
}

#[test]
fn a_cut_affects_one_direction() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    world.cut(a, b);
    ask(&mut world, a, b, 1);
    ask(&mut world, b, a, 2);
    run_to(&mut world, 100);
    assert_eq!(received(&world, b), []);
    assert_eq!(received(&world, a), [(b, Ask(2))], "and its reply is lost");
    world.mend(a, b);
    world.cut(b, a);
    ask(&mut world, a, b, 3);
    run_to(&mut world, 200);
    assert_eq!(received(&world, b), [(a, Ask(3))]);
    assert_eq!(received(&world, a), [(b, Ask(2))]);
}

#[test]
fn two_nodes_can_reach_a_third_but_not_each_other() {
    let (mut world, [a, b, c]) = test_nodes(1, exactly(ms(5)));
    world.cut(a, c);
    world.cut(c, a);
    for (from, to) in [(a, b), (b, c), (c, a), (a, c)] {
        ask(&mut world, from, to, 1);
    }
    run_to(&mut world, 100);
    assert_eq!(received(&world, a), [(b, Answer(1))]);
    assert_eq!(received(&world, b), [(a, Ask(1)), (c, Answer(1))]);
    assert_eq!(received(&world, c), [(b, Ask(1))]);
}

#[test]
fn a_node_that_rejoins_can_reach_nodes_that_are_not_isolated() {
    let (mut world, [a, b, c]) = test_nodes(1, Network::reliable());
    world.isolate(a);
    world.isolate(b);
    world.rejoin(a);
    let links = world.links();
    assert!(!links.is_cut(a, c) && !links.is_cut(c, a));
    assert!(links.is_cut(a, b) && links.is_cut(b, a) && links.is_cut(b, c) && links.is_cut(c, b));
    assert!(links.is_isolated(b) && !links.is_isolated(a));
    assert!(!links.is_cut(b, b), "an isolated node can still reach itself");
}

#[test]
fn cuts_isolation_and_partitions_are_independent() {
    let (mut world, [a, b]) = test_nodes(1, Network::reliable());
    world.cut(a, b);
    world.isolate(a);
    world.partition(&[vec![a], vec![b]]);
    world.rejoin(a);
    world.heal();
    assert!(world.links().is_cut(a, b) && !world.links().is_cut(b, a));
    world.partition(&[vec![a], vec![b]]);
    world.mend(a, b);
    assert!(world.links().is_cut(a, b) && world.links().is_cut(b, a));
    world.heal();
    assert!(!world.links().is_cut(a, b) && !world.links().is_cut(b, a));
}

#[test]
fn a_node_outside_all_groups_of_a_partition_can_reach_all() {
    let (mut world, [a, b, c, client]) = test_nodes(1, Network::reliable());
    world.partition(&[vec![a, b], vec![c]]);
    let links = world.links();
    assert!(!links.is_cut(a, b) && links.is_cut(a, c) && links.is_cut(c, b));
    for node in [a, b, c] {
        assert!(!links.is_cut(client, node) && !links.is_cut(node, client));
    }
    world.partition(&[vec![a], vec![b, c]]);
    assert!(
        world.links().is_cut(a, b) && !world.links().is_cut(b, c),
        "the second partition replaces the first"
    );
}

#[test]
#[should_panic(expected = "n0 is in two groups")]
fn a_node_cannot_be_in_two_groups() {
    let (mut world, [a, b]) = test_nodes(1, Network::reliable());
    world.partition(&[vec![a, b], vec![a]]);
}

#[test]
#[should_panic(expected = "there is no link from n0 to n2")]
fn cutting_a_link_to_an_unknown_node_panics() {
    let (mut world, [a, _]) = test_nodes(1, Network::reliable());
    world.cut(a, labrpc::NodeId::new(2));
}

#[test]
fn adding_a_node_does_not_change_the_other_links() {
    let (mut world, [a, b]) = test_nodes(1, Network::reliable());
    world.cut(b, a);
    world.clog(a, b);
    ask(&mut world, a, b, 1);
    let c = world.add(|_| crate::test_node::TestNode::default());
    let links = world.links();
    assert!(links.is_cut(b, a) && !links.is_cut(a, b));
    assert!(links.is_clogged(a, b) && !links.is_clogged(b, a));
    assert_eq!((links.sent(a, b), links.sent(b, a), links.sent(a, c)), (1, 0, 0));
}

#[test]
fn a_clogged_link_holds_back_messages_and_keeps_their_order() {
    let (mut world, [a, b, c]) = test_nodes(1, Network::reliable());
    world.clog(a, b);
    for number in 0..50 {
        ask(&mut world, a, b, number);
    }
    ask(&mut world, c, b, 99);
    let mut open = world.clone();
    open.unclog(a, b);
    for world in [&mut world, &mut open] {
        run_to(world, 1000);
    }
    assert_eq!(received(&world, b), [(c, Ask(99))], "other links aren't clogged");
    let order: Vec<_> = received(&open, b).into_iter().filter(|&(from, _)| from == a).collect();
    world.unclog(a, b);
    run_to(&mut world, 1000);
    assert_eq!(received(&world, b)[1..], order, "in the order of arrival");
    assert_eq!(times(&world, b)[1..], [at_ms(1000); 50], "all at the same time");
    assert_eq!(received(&world, a), [], "replies take as long as usual");
    run_to(&mut world, 2000);
    assert_eq!(received(&world, a).len(), 50);
}

#[test]
fn held_back_messages_are_lost_if_the_receiver_crashes() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    world.clog(a, b);
    ask(&mut world, a, b, 1);
    run_to(&mut world, 10);
    world.restart(b).unwrap();
    ask(&mut world, a, b, 2);
    run_to(&mut world, 20);
    world.unclog(a, b);
    run_to(&mut world, 30);
    assert_eq!(received(&world, b), [(a, Ask(2))]);
}

#[test]
fn a_held_back_reply_is_lost_if_the_link_is_cut_when_it_arrives() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    world.clog(b, a);
    ask(&mut world, a, b, 1);
    run_to(&mut world, 20);
    world.cut(b, a);
    world.unclog(b, a);
    run_to(&mut world, 40);
    assert_eq!(received(&world, a), []);
    assert_eq!(world.totals().dropped, 1);
}

#[test]
fn a_node_can_send_to_itself() {
    let (mut world, [a]) = test_nodes(1, exactly(ms(5)));
    ask(&mut world, a, a, 1);
    run_to(&mut world, 100);
    assert_eq!(received(&world, a), [(a, Ask(1)), (a, Answer(1))]);
}

#[test]
fn a_link_can_have_its_own_network_settings() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    world.set_link(a, b, Some(exactly(ms(50))));
    ask(&mut world, a, b, 1);
    world.set_link(a, b, None);
    ask(&mut world, a, b, 2);
    run_to(&mut world, 100);
    assert_eq!(received(&world, b), [(a, Ask(2)), (a, Ask(1))]);
    assert_eq!(
        times(&world, b),
        [at_ms(5), at_ms(50)],
        "a change doesn't affect messages in transit"
    );
}

#[test]
fn a_message_to_a_node_that_is_down_is_lost() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    world.set_trace(Trace::all());
    world.crash(b, CrashPoint::Now);
    ask(&mut world, a, b, 1);
    run_to(&mut world, 100);
    send(&mut world, a, b, Answer(7));
    run_to(&mut world, 200);
    assert_eq!(losses(&world), [Loss::ReceiverDown, Loss::ReceiverDown]);
}

#[test]
fn end_faults_ends_all_faults_except_lost_disks() {
    let (mut world, [a, b, c, d]) = test_nodes(1, Network::unreliable());
    let noisy = Network::unreliable().with_late_messages();
    world.poke(c, |process, _| process.writes = 1);
    world.cut(a, b);
    world.clog(b, a);
    world.isolate(c);
    world.partition(&[vec![a], vec![b]]);
    world.set_link(a, c, Some(noisy));
    world.crash(a, CrashPoint::Now);
    world.crash(c, CrashPoint::Undone);
    world.pause(b);
    world.set_drift(b, 1000);
    world.set_service_time(b, ms(500));
    world.lose_disk(d);
    world.end_faults(exactly(ms(5)));
    let start = world.now();
    for (from, to) in [(a, b), (b, c), (c, a)] {
        ask(&mut world, from, to, 1);
    }
    world.run_for(ms(10));
    for node in [a, b, c] {
        assert_eq!(received(&world, node).len(), 2, "{node}");
    }
    assert_eq!(
        world.clock(b).as_nanos(),
        world.now().as_nanos(),
        "the drift ended before it had an effect"
    );
    assert_eq!(world.now().since(start), ms(10));
    assert!(world.node(d).is_none() && world.is_disk_lost(d));
}

#[test]
fn messages_are_held_or_lost_by_their_content() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    world.hold_messages(|_, _, message| matches!(message, Ask(1..=3)));
    world.lose_messages(|_, _, message| matches!(message, Ask(2)));
    world.set_trace(Trace::all());
    for number in 1..=4 {
        ask(&mut world, a, b, number);
    }
    world.run_for(ms(100));
    assert_eq!(losses(&world), [Loss::Filtered]);
    assert_eq!(received(&world, b), [(a, Ask(4))]);
    world.restart(b).unwrap();
    world.pass_messages();
    ask(&mut world, a, b, 2);
    world.run_for(ms(100));
    assert_eq!(received(&world, b), [(a, Ask(1)), (a, Ask(3)), (a, Ask(2))]);
}

#[test]
fn an_ordered_link_keeps_later_messages_behind_a_held_one() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    world.keep_order();
    world.hold_messages(|_, _, message| matches!(message, Ask(2)));
    for number in 1..=3 {
        ask(&mut world, a, b, number);
    }
    world.run_for(ms(100));
    assert_eq!(received(&world, b), [(a, Ask(1))]);
    world.end_faults(exactly(ms(5)));
    world.run_for(ms(100));
    assert_eq!(received(&world, b), [(a, Ask(1)), (a, Ask(2)), (a, Ask(3))]);
}
