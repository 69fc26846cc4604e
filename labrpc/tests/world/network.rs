//! Random delays, loss and duplicates, and the counters of messages.

use crate::test_node::{
    Msg, TestNode, ask, at_ms, exactly, ms, received, run_to, send, test_nodes, times,
};
use Msg::{Answer, Ask};
use labrpc::{Chance, CrashPoint, Instant, Network, NodeId, World};
use std::collections::BTreeMap;
use std::time::Duration;

const ALWAYS: Chance = Chance::of(1, 1);
const MANY: u32 = 20_000;

/// Sends many messages from one node to another in one step. Returns the arrival times by the
/// number of the message. Lost messages are left out.
fn arrivals(seed: u64, network: Network, message: fn(u32) -> Msg) -> BTreeMap<u32, Vec<Instant>> {
    let (mut world, [a, b]) = test_nodes(seed, network);
    world.poke(b, |process, _| process.answers = 0);
    world.poke(a, |_, cx| (0..MANY).for_each(|number| cx.send(b, message(number))));
    run_to(&mut world, 20_000);
    let mut arrivals = BTreeMap::<u32, Vec<Instant>>::new();
    for &(at, _, Ask(number) | Answer(number)) in &world.node(b).unwrap().received {
        arrivals.entry(number).or_default().push(at);
    }
    arrivals
}

/// Returns the time from the start to each arrival.
fn delays(arrivals: &BTreeMap<u32, Vec<Instant>>) -> Vec<Duration> {
    arrivals.values().flatten().map(|at| at.since(Instant::ZERO)).collect()
}

/// Asserts that all delays are in `[from, to)` milliseconds, that they come close to both limits,
/// and that their average is close to `mean`.
fn assert_delays(arrivals: &BTreeMap<u32, Vec<Instant>>, from: u64, to: u64, mean: u64) {
    let delays = delays(arrivals);
    let (least, most) = (*delays.iter().min().unwrap(), *delays.iter().max().unwrap());
    assert!(least >= ms(from) && most < ms(to), "{least:?} to {most:?}");
    assert!(least < ms(from) + ms(to - from) / 20 && most + ms(to - from) / 10 > ms(to));
    let average = delays.iter().sum::<Duration>() / delays.len() as u32;
    let error = average.abs_diff(ms(mean));
    assert!(error < ms(mean) / 20, "{average:?} on average, expected {mean} ms");
}

fn assert_share(count: usize, of: usize, num: usize, den: usize) {
    let (share, wanted) = (count * 1000 / of, num * 1000 / den);
    assert!(share.abs_diff(wanted) <= 10, "{share} of 1000, expected {wanted}");
}

#[test]
fn a_reliable_network_takes_3_to_7_ms_and_loses_nothing() {
    for message in [Ask, Answer] {
        let arrivals = arrivals(1, Network::reliable(), message);
        assert_eq!(arrivals.len(), MANY as usize);
        assert_delays(&arrivals, 3, 7, 5);
    }
}

#[test]
fn an_unreliable_network_delays_requests_and_loses_one_message_in_ten() {
    let requests = arrivals(1, Network::unreliable(), Ask);
    assert_share(requests.len(), MANY as usize, 9, 10);
    let delays = delays(&requests);
    let (least, most) = (*delays.iter().min().unwrap(), *delays.iter().max().unwrap());
    assert!(least >= ms(3) && least < ms(5) && most > ms(31) && most < ms(34));
    let replies = arrivals(1, Network::unreliable(), Answer);
    assert_share(replies.len(), MANY as usize, 9, 10);
    assert_delays(&replies, 3, 7, 5);
}

#[test]
fn long_reordering_delays_two_of_three_replies_by_700_ms_on_average() {
    let network = exactly(Duration::ZERO).with_long_reordering();
    let replies = arrivals(1, network.clone(), Answer);
    let mut held = delays(&replies);
    held.retain(|delay| !delay.is_zero());
    assert_share(held.len(), MANY as usize, 2, 3);
    assert!(*held.iter().min().unwrap() >= ms(200) && *held.iter().max().unwrap() < ms(2200));
    let average = held.iter().sum::<Duration>() / held.len() as u32;
    assert!(average.abs_diff(ms(700)) < ms(20), "{average:?}");
    let requests = arrivals(1, network, Ask);
    assert!(requests.values().flatten().all(|&at| at == Instant::ZERO), "requests aren't delayed");
}

#[test]
fn late_requests_are_seconds_late() {
    let network = Network { late: Chance::of(1, 20), ..exactly(Duration::ZERO) };
    let mut requests = arrivals(1, network.clone(), Ask);
    requests.retain(|_, at| at[0] > Instant::ZERO);
    assert_share(requests.len(), MANY as usize, 1, 20);
    assert_delays(&requests, 500, 5000, 2750);
    let replies = arrivals(1, network, Answer);
    assert!(replies.values().flatten().all(|&at| at == Instant::ZERO), "replies aren't late");
}

#[test]
fn duplicates_arrive_a_little_later() {
    for message in [Ask, Answer] {
        let network = Network { duplicate: Chance::of(1, 10), ..exactly(Duration::ZERO) };
        let mut arrivals = arrivals(1, network, message);
        assert_eq!(arrivals.len(), MANY as usize);
        arrivals.retain(|_, at| at.len() > 1);
        assert_share(arrivals.len(), MANY as usize, 1, 10);
        for at in arrivals.values_mut() {
            at.retain(|at| *at > Instant::ZERO);
        }
        assert!(arrivals.values().all(|at| at.len() == 1), "at most one copy of a message");
        assert_delays(&arrivals, 0, 50, 25);
    }
}

#[test]
fn duplicates_are_handled_like_other_messages() {
    let (mut world, [a, b]) = test_nodes(1, Network { duplicate: ALWAYS, ..exactly(ms(5)) });
    ask(&mut world, a, b, 1);
    run_to(&mut world, 1000);
    assert_eq!(received(&world, b), [(a, Ask(1)); 2]);
    assert_eq!(received(&world, a), [(b, Answer(1)); 4]);
    let totals = world.totals();
    assert_eq!((totals.copies, totals.delivered, totals.dropped), (3, 6, 0));
    assert_eq!(totals.rpcs, 1, "duplicates don't count as RPCs");
}

#[test]
fn messages_can_overtake_each_other() {
    let (mut world, [a, b]) = test_nodes(1, Network::reliable());
    (0..10).for_each(|number| ask(&mut world, a, b, number));
    run_to(&mut world, 100);
    let order: Vec<Msg> = received(&world, b).into_iter().map(|(_, message)| message).collect();
    assert!(!order.is_sorted(), "{order:?}");
}

/// If one kind of fault is switched off, other messages stay the same, and so do the other faults
/// of the same message.
#[test]
fn random_decisions_are_independent_for_each_message_and_fault() {
    let all = Network {
        reply_loss: Chance::of(1, 5),
        request_loss: Chance::of(1, 5),
        ..Network::unreliable().with_late_messages().with_long_reordering()
    };
    for message in [Ask, Answer] {
        let with_all = arrivals(7, all.clone(), message);

        let lossless =
            Network { request_loss: Chance::NEVER, reply_loss: Chance::NEVER, ..all.clone() };
        let without = arrivals(7, lossless, message);
        assert_eq!(without.len(), MANY as usize);
        assert!(with_all.iter().all(|(number, at)| without[number] == *at));

        let without = arrivals(7, Network { duplicate: Chance::NEVER, ..all.clone() }, message);
        assert_eq!(without.len(), with_all.len(), "the same messages are lost");
        assert!(
            without.iter().all(|(number, at)| at.len() == 1 && with_all[number].contains(&at[0]))
        );

        let in_time = Network { late: Chance::NEVER, reorder: Chance::NEVER, ..all.clone() };
        let without = arrivals(7, in_time, message);
        assert_eq!(without.len(), with_all.len());
        let unchanged = without.iter().filter(|(number, at)| with_all[number] == **at).count();
        let held = without.len() - unchanged;
        let share = if message(0) == Ask(0) { (1, 20) } else { (2, 3) };
        assert_share(held, without.len(), share.0, share.1);
    }
}

#[test]
fn traffic_on_one_link_does_not_affect_another() {
    let run = |noise: bool| {
        let (mut world, [a, b, c]) = test_nodes(3, Network::unreliable());
        for number in 0..200 {
            if noise {
                ask(&mut world, a, c, number);
                ask(&mut world, c, b, number);
            }
            world.poke(a, |_, cx| cx.send(b, Ask(number)));
        }
        run_to(&mut world, 1000);
        let from_a = |&(_, from, _): &(Instant, NodeId, Msg)| from == a;
        world.node(b).unwrap().received.iter().copied().filter(from_a).collect::<Vec<_>>()
    };
    assert_eq!(run(false), run(true));
}

// ---- crashes ---------------------------------------------------------------------------------

/// Sends a request, and restarts its receiver while the request is in transit.
fn request_across_a_restart(network: Network) -> (World<TestNode>, [NodeId; 2]) {
    let (mut world, [a, b]) = test_nodes(1, network);
    ask(&mut world, a, b, 1);
    run_to(&mut world, 2);
    world.crash(b, CrashPoint::Now);
    run_to(&mut world, 3);
    world.restart(b).unwrap();
    run_to(&mut world, 100);
    (world, [a, b])
}

#[test]
fn a_request_is_lost_if_the_receiver_restarts() {
    let (world, [_, b]) = request_across_a_restart(exactly(ms(5)));
    assert_eq!((received(&world, b), world.totals().dropped), (vec![], 1));
}

#[test]
fn a_request_can_outlive_a_restart_of_the_receiver_if_so_configured() {
    let (world, [a, b]) =
        request_across_a_restart(Network { across_lives: true, ..exactly(ms(5)) });
    assert_eq!(received(&world, b), [(a, Ask(1))]);
    assert_eq!(received(&world, a), [(b, Answer(1))]);
}

#[test]
fn a_request_arrives_even_if_its_sender_has_crashed() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    ask(&mut world, a, b, 1);
    world.crash(a, CrashPoint::Now);
    run_to(&mut world, 100);
    assert_eq!(received(&world, b), [(a, Ask(1))]);
}

/// Sends a request, and crashes the receiver while its reply is in transit. Restarts the receiver
/// if `restarts` is true. Returns what the sender of the request receives.
fn reply_of_a_node_that_crashed(network: Network, restarts: bool) -> Vec<(NodeId, Msg)> {
    let (mut world, [a, b]) = test_nodes(1, network);
    ask(&mut world, a, b, 1);
    run_to(&mut world, 6);
    world.crash(b, CrashPoint::Now);
    if restarts {
        world.restart(b).unwrap();
    }
    run_to(&mut world, 3000);
    received(&world, a)
}

#[test]
fn a_reply_is_lost_if_its_sender_has_crashed_as_in_the_labs() {
    for restarts in [false, true] {
        assert_eq!(reply_of_a_node_that_crashed(exactly(ms(5)), restarts), []);
        let reordering = exactly(ms(5)).with_long_reordering();
        assert_eq!(reply_of_a_node_that_crashed(reordering, restarts).len(), 1);
        let late = Network { across_lives: true, ..exactly(ms(5)) };
        assert_eq!(reply_of_a_node_that_crashed(late, restarts).len(), 1);
    }
}

#[test]
fn a_reply_is_lost_if_the_receiver_restarts_even_with_long_reordering() {
    let answers = |network: Network| {
        let (mut world, [a, b]) = test_nodes(1, network);
        ask(&mut world, a, b, 1);
        run_to(&mut world, 6);
        world.restart(a).unwrap();
        run_to(&mut world, 3000);
        received(&world, a).len()
    };
    assert_eq!(answers(exactly(ms(5))), 0);
    assert_eq!(answers(exactly(ms(5)).with_long_reordering()), 0);
    assert_eq!(answers(Network { across_lives: true, ..exactly(ms(5)) }), 1);
}

#[test]
fn messages_that_can_outlive_a_crash_still_respect_cut_links() {
    let (mut world, [a, b]) = test_nodes(1, Network { across_lives: true, ..exactly(ms(5)) });
    ask(&mut world, a, b, 1);
    run_to(&mut world, 6);
    world.cut(b, a);
    run_to(&mut world, 100);
    assert_eq!((received(&world, a), world.totals().dropped), (vec![], 1));
}

// ---- counting --------------------------------------------------------------------------------

#[test]
fn requests_and_replies_without_a_request_count_as_rpcs() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    ask(&mut world, a, b, 1);
    run_to(&mut world, 100);
    assert_eq!(world.totals().rpcs, 1, "the reply doesn't count");
    assert_eq!((world.traffic(b).rpcs, world.traffic(a).rpcs), (1, 0));

    world.poke(b, |process, _| process.answers = 3);
    ask(&mut world, a, b, 2);
    run_to(&mut world, 200);
    assert_eq!(world.totals().rpcs, 1 + 3, "the request and two extra replies");
    assert_eq!((world.traffic(b).rpcs, world.traffic(a).rpcs), (2, 2));

    send(&mut world, a, b, Answer(9));
    run_to(&mut world, 300);
    assert_eq!((world.totals().rpcs, world.traffic(b).rpcs), (5, 3));
}

#[test]
fn after_a_restart_a_reply_to_an_old_request_counts_as_an_rpc() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    world.poke(b, |process, _| process.answers = 0);
    ask(&mut world, a, b, 1);
    run_to(&mut world, 100);
    world.restart(b).unwrap();
    send(&mut world, b, a, Answer(1));
    assert_eq!(world.totals().rpcs, 2);
}

#[test]
fn requests_count_when_they_are_sent_and_replies_when_they_arrive() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    let size = labgob::encoded_len(&Ask(1)) as u64;
    ask(&mut world, a, b, 1);
    assert_eq!((world.totals().bytes, world.traffic(b).bytes), (size, 0));
    run_to(&mut world, 5);
    assert_eq!((world.totals().bytes, world.traffic(b).bytes), (size, size));
    run_to(&mut world, 10);
    assert_eq!((world.totals().bytes, world.traffic(a).bytes), (2 * size, size));
    world.cut(a, b);
    ask(&mut world, a, b, 2);
    assert_eq!(
        (world.totals().bytes, world.totals().rpcs),
        (3 * size, 2),
        "lost requests count too"
    );
    send(&mut world, b, a, Answer(2));
    world.cut(b, a);
    run_to(&mut world, 100);
    assert_eq!(world.totals().bytes, 3 * size, "the reply was lost");
}

#[test]
fn a_restart_resets_rpcs_in_this_life() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    for number in 0..3 {
        ask(&mut world, a, b, number);
    }
    run_to(&mut world, 100);
    world.restart(b).unwrap();
    ask(&mut world, a, b, 3);
    run_to(&mut world, 200);
    assert_eq!((world.traffic(b).rpcs, world.traffic(b).rpcs_in_this_life), (4, 1));
}

#[test]
fn new_network_settings_do_not_affect_messages_in_transit() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    ask(&mut world, a, b, 1);
    world.set_network(Network {
        request_loss: ALWAYS,
        delay: ms(100)..ms(200),
        ..Network::reliable()
    });
    ask(&mut world, a, b, 2);
    run_to(&mut world, 1000);
    assert_eq!((received(&world, b), times(&world, b)), (vec![(a, Ask(1))], vec![at_ms(5)]));
    assert!(times(&world, a)[0] >= at_ms(105), "the reply was sent with the new settings");
}
