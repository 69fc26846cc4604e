//! Saved cases of `labrpc` 0.8.0, with chains of faults and windows, and of 0.9.0, with faults at
//! restarts. Each node sends numbers to the next one.

use labrpc::{Context, Instant, NodeId, Persister, Process, Simulation, Wire};
use serde::{Deserialize, Serialize};
use std::time::Duration;

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Number(u64);

impl Wire for Number {}

struct Node {
    sent: u64,
    next: Instant,
    heard: Vec<u64>,
}

impl Process for Node {
    type Message = Number;

    fn on_message(&mut self, _: &mut Context<'_, Number>, _: NodeId, Number(number): Number) {
        self.heard.push(number);
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Number>) {
        self.sent += 1;
        cx.send(NodeId::new((cx.me.index() as u16 + 1) % 3), Number(self.sent));
        self.next = cx.now + Duration::from_millis(20);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        (self.sent < 8).then_some(self.next)
    }
}

/// Each case, with the numbers that node 1 then hears.
const SAVED: [(&str, &[u64]); 9] = [
    ("seed 1, real", &[1, 2, 3, 4, 5, 6, 7, 8]),
    ("seed 1, real, lose-from n0-n1#2 50ms", &[1, 2, 6, 7, 8]),
    ("seed 1, real, lose-to n0-n1#2 50ms", &[1, 2, 6, 7, 8]),
    ("seed 1, real, delay-to:70ms n0-n1#2 30ms", &[1, 2, 5, 6, 3, 7, 4, 8]),
    ("seed 1, real, delay-at-once-from:70ms n0-n1#2 30ms", &[1, 2, 5, 6, 3, 4, 7, 8]),
    ("seed 1, real, repeat-from:70ms n0-n1#2 30ms", &[1, 2, 3, 4, 5, 6, 3, 7, 4, 8]),
    ("seed 1, real, repeat-at-once-to:70ms n0-n1#2 30ms", &[1, 2, 3, 4, 5, 6, 3, 4, 7, 8]),
    ("seed 1, real, isolate n0#2 1s", &[1]),
    ("seed 1, real, isolate n0#2 1s, instead isolate n2#8 1s", &[1, 5, 6, 7, 8]),
];

pub fn saved_cases_are_replayed_exactly() {
    for (case, heard) in SAVED {
        let ring = Simulation::new(|world| {
            for _ in 0..3 {
                world.add(|cx| Node { sent: 0, next: cx.now, heard: Vec::new() });
            }
        });
        let ring = ring.finally("node 1 hears the same numbers", move |world| {
            world.node(NodeId::new(1)).unwrap().heard == heard
        });
        assert_eq!(ring.all_faults().jobs(1).replay_exactly(case).check().runs(), 1);
    }
}

/// Each case, with the numbers that node 1 hears in its last life. 0 means that it found its disk.
const RESTARTS: [(&str, &[u64]); 4] = [
    ("seed 1, real, crash n1#5 30ms", &[0, 5, 6, 7, 8]),
    ("seed 1, real, lose-disk n1#5 30ms", &[5, 6, 7, 8]),
    ("seed 1, real, delay-to-restart:25ms n0-n1#0 1s, crash n1#5 30ms", &[0, 5, 1, 6, 7, 8]),
    ("seed 1, real, repeat-at-restart:0ms n0-n1#0 1s, crash n1#5 30ms", &[0, 1, 5, 6, 7, 8]),
];

pub fn cases_with_restarts_are_replayed_exactly() {
    for (case, heard) in RESTARTS {
        let ring = Simulation::new(|world| {
            for _ in 0..3 {
                world.add(|cx| {
                    let heard = cx.disk.state().iter().map(|it| u64::from(*it)).collect();
                    cx.disk.save_state(&[0]);
                    Node { sent: 0, next: cx.now, heard }
                });
            }
        });
        let ring = ring.finally("node 1 hears the same numbers", move |world| {
            world.node(NodeId::new(1)).unwrap().heard == heard
        });
        assert_eq!(ring.max_lost_disks(1).jobs(1).replay_exactly(case).check().runs(), 1);
    }
}
