//! Ordered links keep their promises under all faults.

use crate::{A, B, ms};
use labrpc::{
    Context, FaultKind, FaultSchedule, Instant, Network, NodeId, Plan, Process, Rng, SimTime,
    Simulation, Wire, World,
};

#[derive(Clone, Copy, Debug, PartialEq, PartialOrd, serde::Serialize, serde::Deserialize)]
struct Numbered {
    /// How often the sender has booted, and how often it has been told of a loss since then.
    connection: (u64, u32),
    /// From 0 in each connection.
    number: u32,
}

impl Wire for Numbered {}

/// Sends a message to the other node every 2 ms, and panics at a gap that wasn't announced.
struct Stream {
    next: Numbered,
    last: Option<Numbered>,
    is_warned: bool,
    timer: Instant,
}

impl Process for Stream {
    type Message = Numbered;

    fn on_message(&mut self, _: &mut Context<'_, Numbered>, _: NodeId, got: Numbered) {
        let last = self.last.replace(got);
        assert!(last < Some(got), "{got:?} follows {last:?}");
        if let Some(last) = last
            && last.connection == got.connection
        {
            assert_eq!(got.number, last.number + 1, "the sender wasn't told");
        } else {
            assert_eq!(got.number, 0, "the sender wasn't told");
            assert!(last.is_none() || self.is_warned, "the receiver wasn't told");
        }
        self.is_warned = false;
    }

    fn on_lost(&mut self, cx: &mut Context<'_, Numbered>, _: NodeId) {
        self.next.connection.1 += 1;
        (self.next.number, self.is_warned) = (0, true);
        self.on_wakeup(cx);
    }

    fn on_wakeup(&mut self, cx: &mut Context<'_, Numbered>) {
        cx.disk.save_state(b"a write that a crash can interrupt");
        cx.send(if cx.me == A { B } else { A }, self.next);
        self.next.number += 1;
        self.timer = cx.now + ms(2);
    }

    fn next_wakeup(&self) -> Option<Instant> {
        Some(self.timer)
    }

    fn steps_during_sync(&self) -> bool {
        true
    }
}

fn setup(world: &mut World<Stream>) {
    world.keep_order();
    for _ in [A, B] {
        let boots = std::cell::Cell::new(0);
        world.add(move |cx| {
            let next = Numbered { connection: (boots.replace(boots.get() + 1), 0), number: 0 };
            Stream { next, last: None, is_warned: false, timer: cx.now }
        });
    }
}

fn flows(world: &World<Stream>) -> bool {
    [(A, B), (B, A)].into_iter().all(|(from, to)| {
        let (sent, got) = (world.node(from).unwrap().next, world.node(to).unwrap().last);
        got.is_some_and(|got| got.connection == sent.connection && got.number + 5 > sent.number)
    })
}

#[test]
fn no_deviation_causes_a_silent_gap() {
    let test = Simulation::new(|world| {
        setup(world);
        world.set_sync_time(A, ms(world.seed() % 2));
        if world.seed().is_multiple_of(3) {
            world.allow_steps_during_sync();
        }
    });
    test.during(ms(0)..ms(100)).durations([ms(1), ms(20)]).eventually("it flows", flows).check();
}

#[test]
fn no_planned_fault_causes_a_silent_gap() {
    let schedule = FaultSchedule {
        nodes: vec![A, B],
        during: SimTime::ZERO..SimTime::ZERO + ms(200),
        every: ms(10),
        lasts: ms(0)..ms(30),
        max_down: 2,
        network: Network::reliable(),
        kinds: FaultKind::ALL.into_iter().filter(|it| *it != FaultKind::LoseDisk).collect(),
    };
    for seed in 0..500 {
        let mut world = World::new(seed, Network::reliable());
        setup(&mut world);
        let plan = Plan::random(&mut Rng::new(seed), &schedule);
        plan.run(&mut world, plan.end(), |_| Ok(())).unwrap();
        world.end_faults(Network::reliable());
        world.run_until(ms(10_000), flows).unwrap();
    }
}

#[test]
fn a_test_reads_the_held_messages_in_their_order() {
    let mut world = World::new(1, Network::reliable());
    setup(&mut world);
    world.clog(A, B);
    world.run_for(ms(100));
    let held = world.take_held(A, B);
    assert!(held.iter().map(|it| world.read_held(it).unwrap().number).take(40).eq(0..40));
}
