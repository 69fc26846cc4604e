//! Calls that fail as in the Go labs.

use labrpc::{Calls, Context, CrashPoint, Instant, Kind, Network, NodeId, Process, Wire, World};
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
enum Message {
    Request(u64),
    Reply(u64),
    Failed(u64),
}

impl Wire for Message {
    fn kind(&self) -> Kind {
        if matches!(self, Self::Request(_)) { Kind::Request } else { Kind::Reply }
    }
}

/// The handler of this call never returns.
const ENDLESS: u64 = u64::MAX;

#[derive(Default)]
struct Node {
    /// The replies and failures, each with its time in milliseconds.
    results: Vec<(Message, u64)>,
}

impl Process for Node {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Context<'_, Message>, from: NodeId, message: Message) {
        match message {
            Message::Request(ENDLESS) => {}
            Message::Request(call) => cx.send(from, Message::Reply(call)),
            result => self.results.push((result, cx.now.as_nanos() / 1_000_000)),
        }
    }

    fn on_wakeup(&mut self, _: &mut Context<'_, Message>) {}

    fn next_wakeup(&self) -> Option<Instant> {
        None
    }
}

const CALLER: NodeId = NodeId::new(0);
const CALLEE: NodeId = NodeId::new(1);

fn number(message: &Message) -> u64 {
    let (Message::Request(call) | Message::Reply(call) | Message::Failed(call)) = message;
    *call
}

fn world(network: Network) -> World<Node> {
    let mut world = World::new(1, network);
    let mut calls = Calls::new(number, Message::Failed);
    calls.dead_link_delay = Duration::from_secs(7);
    world.track_calls(calls);
    for _ in 0..2 {
        world.add(|_| Node::default());
    }
    world
}

/// Makes calls, and returns all results so far after ten seconds.
fn call(world: &mut World<Node>, calls: impl IntoIterator<Item = u64>) -> Vec<(Message, u64)> {
    for call in calls {
        world.poke(CALLER, |_, cx| cx.send(CALLEE, Message::Request(call)));
    }
    world.run_for(Duration::from_secs(10));
    world.node(CALLER).unwrap().results.clone()
}

#[test]
fn each_call_has_one_result_and_random_losses_are_told_at_once() {
    let mut results = call(&mut world(Network::unreliable()), 0..1_000);
    results.sort_by_key(|(result, _)| number(result));
    assert!(results.iter().map(|(result, _)| number(result)).eq(0..1_000));
    let failed = results.iter().filter(|(result, _)| matches!(result, Message::Failed(_))).count();
    assert!((150..230).contains(&failed), "{failed} calls have failed instead of 19 %");
    assert!(results.iter().all(|(_, ms)| *ms < 50));
}

#[test]
fn calls_over_a_dead_link_fail_late() {
    let faults: [fn(&mut World<Node>); 2] =
        [|world| world.cut(CALLER, CALLEE), |world| world.crash(CALLEE, CrashPoint::Now)];
    for fault in faults {
        let mut world = world(Network::reliable());
        fault(&mut world);
        let results = call(&mut world, 0..100);
        assert!(results.iter().all(|(result, _)| matches!(result, Message::Failed(_))));
        assert_eq!(results.len(), 100);
        assert!(results[0].1 < 1_000 && (6_000..7_020).contains(&results[99].1), "{results:?}");
    }
}

#[test]
fn a_running_handler_fails_its_call_only_when_it_cannot_reply() {
    let faults: [fn(&mut World<Node>); 2] =
        [|world| world.cut(CALLEE, CALLER), |world| world.crash(CALLEE, CrashPoint::Now)];
    for fault in faults {
        let mut world = world(Network::reliable());
        assert_eq!(call(&mut world, [1, ENDLESS]).len(), 1);
        fault(&mut world);
        let [(Message::Reply(1), _), (Message::Failed(ENDLESS), ms)] = call(&mut world, [])[..]
        else {
            panic!("{:?}", world.node(CALLER).unwrap().results);
        };
        assert!((10_000..10_110).contains(&ms), "{ms}");
    }
}
