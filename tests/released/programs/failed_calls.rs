//! A caller that learns when its calls fail, under `labrpc` 0.8.0.

use labrpc::{Calls, Context, Instant, Kind, Network, NodeId, Process, Wire, World};
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Message {
    Ping(u64),
    Pong(u64),
    Failed(u64),
}

impl Wire for Message {
    fn kind(&self) -> Kind {
        if matches!(self, Self::Ping(_)) { Kind::Request } else { Kind::Reply }
    }
}

#[derive(Default)]
struct Node {
    results: Vec<Message>,
}

impl Process for Node {
    type Message = Message;

    fn on_message(&mut self, cx: &mut Context<'_, Message>, from: NodeId, message: Message) {
        match message {
            Message::Ping(call) => cx.send(from, Message::Pong(call)),
            result => self.results.push(result),
        }
    }

    fn on_wakeup(&mut self, _: &mut Context<'_, Message>) {}

    fn next_wakeup(&self) -> Option<Instant> {
        None
    }
}

pub fn a_call_over_a_cut_link_fails() {
    let mut world = World::new(1, Network::reliable());
    let [caller, callee] = [(); 2].map(|()| world.add(|_| Node::default()));
    let number = |message: &Message| match *message {
        Message::Ping(call) | Message::Pong(call) | Message::Failed(call) => call,
    };
    let mut calls: Calls<Message> = Calls::new(number, Message::Failed);
    calls.dead_link_delay = Duration::from_millis(500);
    world.track_calls(calls);
    for call in [1, 2] {
        world.poke(caller, |_, cx| cx.send(callee, Message::Ping(call)));
        world.run_for(Duration::from_secs(1));
        world.isolate(callee);
    }
    assert_eq!(world.node(caller).unwrap().results, [Message::Pong(1), Message::Failed(2)]);
}
