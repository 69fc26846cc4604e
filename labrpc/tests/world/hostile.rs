//! Hostile bytes from the network.

use crate::test_node::{Msg, ask, exactly, ms, received, run_to, test_nodes};
use labrpc::{Event, Loss, Network, Trace};
use proptest::prelude::*;
use support::properties;

properties! {
    #[test]
    fn bytes_are_either_handled_or_counted_as_garbled(
        packets in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..12), 1..20),
        traced in any::<bool>(),
    ) {
        let (mut world, [a, b]) = test_nodes(1, Network::reliable());
        world.set_trace(if traced { Trace::all() } else { Trace::off() });
        for packet in &packets {
            world.inject(a, b, packet);
        }
        run_to(&mut world, 1000);
        let valid: Vec<Msg> =
            packets.iter().filter_map(|packet| labgob::decode(packet).ok()).collect();
        let totals = world.totals();
        prop_assert_eq!(received(&world, b).len(), valid.len());
        prop_assert_eq!(totals.garbled, (packets.len() - valid.len()) as u64);
        prop_assert_eq!(totals.dropped, totals.garbled);
        prop_assert_eq!(totals.rpcs as usize, packets.len());
    }
}

#[test]
fn a_garbled_message_is_traced_with_the_reason_and_does_no_harm() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    world.set_trace(Trace::all());
    world.inject(a, b, &[200, 1, 2]);
    ask(&mut world, a, b, 1);
    run_to(&mut world, 100);
    let records: Vec<_> = world.trace().records().collect();
    let Event::Drop { from, why, message, .. } = &records[1].event else { panic!("{records:?}") };
    assert_eq!((*from, *why), (a, Loss::Garbled));
    assert!(message.starts_with("3 bytes that can't be decoded: "), "{message}");
    assert_eq!((received(&world, b).len(), world.traffic(b).rpcs), (1, 1));
}

#[test]
fn a_message_with_trailing_bytes_is_garbled() {
    let (mut world, [a, b]) = test_nodes(1, exactly(ms(5)));
    let mut packet = labgob::encode(&Msg::Ask(1));
    world.inject(a, b, &packet);
    packet.push(0);
    world.inject(a, b, &packet);
    run_to(&mut world, 100);
    assert_eq!((received(&world, b).len(), world.totals().garbled), (1, 1));
}
