//! Numbered heartbeats under `labrpc` 0.7.0, with their own encoding, storage and timers.

use labrpc::simulation::Deviation;
use labrpc::{Codec, Context, DiskHandle, Encoded, Encoding, Instant, NodeId, Process};
use labrpc::{Simulation, Timers};
use std::time::Duration;

struct Decimal;

impl Encoding for Decimal {
    type Value = u64;

    fn encode(number: &u64) -> Vec<u8> {
        number.to_string().into()
    }

    fn decode(bytes: &[u8]) -> Result<u64, Box<dyn std::error::Error>> {
        Ok(str::from_utf8(bytes)?.parse()?)
    }
}

type Beat = Encoded<Decimal>;

struct Node {
    storage: DiskHandle,
    timers: Timers<&'static str>,
    heard: [u64; 3], // the highest number from each node
    careless: bool,  // plants a bug
}

impl Node {
    fn sent(&self) -> u64 {
        Decimal::decode(&self.storage.state()).unwrap_or(0)
    }
}

impl Process for Node {
    type Message = Beat;

    fn on_message(&mut self, _: &mut Context<'_, Beat>, from: NodeId, Encoded(number): Beat) {
        self.heard[from.index()] = self.heard[from.index()].max(number);
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Beat>) {
        while let Some(timer) = self.timers.pop(cx.now) {
            let number = self.sent() + 1;
            self.storage.clone().save_state(&Decimal::encode(&number));
            if !self.careless {
                self.storage.flush(cx.disk);
            }
            for step in [1, 2] {
                cx.send(NodeId::new((cx.me.index() as u16 + step) % 3), Encoded(number));
            }
            self.timers.set(cx.now + Duration::from_millis(20), timer);
        }
    }

    fn next_wakeup(&self) -> Option<Instant> {
        self.timers.next_wakeup()
    }

    fn steps_during_sync(&self) -> bool {
        true
    }
}

/// The `Failure::case` that 0.7.0 has found for the careless nodes.
const SAVED: &str = "seed 80, crash n0#53 37.5ms";

/// A case with each kind of deviation that is new in 0.7.0.
const NEW_KINDS: &str = "seed 1, real, drift:-20000 n1, tear-sends:1 n0#2 20ms, \
    cut-to:1 n1#8 20ms, cut-from:2 n2#12 20ms, cut:4 n0#14 20ms, disconnect:1 n1#18, \
    slow-sync n2#20 20ms, stall n0#24 20ms, outage:4 n1#30 20ms";

fn heartbeats(careless: bool) -> Simulation<'static, Node> {
    Simulation::with_codec(Codec::of(), move |world| {
        for _ in 0..3 {
            world.add(move |cx| {
                let mut timers = Timers::default();
                timers.add(cx.now, "beat");
                Node { storage: DiskHandle::open(cx.disk), timers, heard: [0; 3], careless }
            });
        }
    })
    .finally("no number is forgotten", |world| {
        let sent = world.node(NodeId::new(0)).map_or(u64::MAX, Node::sent);
        world.processes().all(|it| it.heard[0] <= sent)
    })
    .all_faults()
    .max_drift(20_000)
    .during(Duration::ZERO..Duration::from_millis(400))
    .durations([1, 20].map(Duration::from_millis))
    .jobs(1)
}

pub fn random_faults_are_survived() {
    let kinds = [Deviation::Cut, Deviation::Disconnect, Deviation::SlowSync, Deviation::Drift];
    assert!(heartbeats(false).deviations(kinds).seeds(0..2).check().delivered() > 0);
}

pub fn saved_cases_are_replayed_exactly() {
    let failure = heartbeats(true).replay_exactly(SAVED).run().unwrap_err();
    assert_eq!(failure.property, "no number is forgotten", "{failure}");
    assert!(failure.event > 0, "{failure}");
    for case in [SAVED, NEW_KINDS] {
        assert_eq!(heartbeats(false).replay_exactly(case).check().runs(), 1);
    }
    assert!(heartbeats(false).replay_exactly("seed 0, real, lose n0-n1#9999").run().is_err());
}

pub fn a_message_keeps_its_bytes() {
    assert_eq!(labgob::encode(&Encoded::<Decimal>(42)), b"\x0242");
}
