//! Changes the speed of clocks, which decides whose timers fire.

use super::Executor;
use crate::adversary::step::Speed;
use harness::run::Testbed;
use labrpc::NodeId;
use std::time::Duration;

/// How far a clock jumps in all, and at once.
const JUMP: Duration = Duration::from_secs(130);
const MAX_LEAP: Duration = Duration::from_secs(8);

/// How many times as fast the clock runs during a leap. A leap is too short for an election.
const LEAP_SPEED: u32 = 2_000;

/// A jump ends early if a leap causes this many steps.
const MAX_STEPS_AFTER_LEAP: u64 = 150;

impl<C: Testbed> Executor<C> {
    pub(super) fn set_speed(&self, node: NodeId, speed: Speed) {
        let (ppm, text) = match speed {
            Speed::Stopped => (-999_000, "nearly stops, so its timers don't fire".into()),
            Speed::Normal => (0, "runs normally".into()),
            Speed::Times(it) => ((it - 1) * 1_000_000, format!("runs {it} times as fast")),
        };
        self.tell(format!("the clock of {node} {text}"));
        self.set_drift(node, ppm);
    }

    pub(super) async fn elect(&self, server: NodeId) {
        if self.leads(server) {
            return;
        }
        let line = self.tell(format!("{server} campaigns early"));
        // It times out between two heartbeats, but has time to get the votes.
        self.set_drift(server, 11_000_000);
        let has_won = self.lab.poll(2, 240, || self.leads(server)).await;
        self.set_drift(server, 0);
        let end = if has_won { "leads" } else { "doesn't win" };
        self.story.tell_end(self.lab.simulation().world(), line, server, end);
    }

    /// Moves a clock ahead in leaps. A timer with a fixed rate fires once for each period that it
    /// has missed, and the simulator takes a thousand such wake-ups at once for an endless loop.
    pub(super) async fn jump(&self, node: NodeId) {
        let line = self.tell(format!("the clock of {node} jumps"));
        let (mut jumped, mut leap) = (Duration::ZERO, MAX_LEAP / 16);
        while jumped < JUMP {
            self.lab.world(|world| world.pause(node));
            self.set_drift(node, (LEAP_SPEED.cast_signed() - 1) * 1_000_000);
            self.lab.sleep(leap / LEAP_SPEED).await;
            self.set_drift(node, 0);
            jumped += leap;
            leap = MAX_LEAP.min(leap * 2);
            let before = self.total_steps();
            self.lab.world(|world| world.resume(node));
            self.lab.sleep_ms(1).await;
            if self.total_steps() - before > MAX_STEPS_AFTER_LEAP {
                break;
            }
        }
        let end = format!("is {} s ahead", jumped.as_secs());
        self.story.tell_end(self.lab.simulation().world(), line, node, &end);
        self.lab.sleep_ms(20).await;
    }

    fn total_steps(&self) -> u64 {
        self.lab.simulation().world().totals().steps
    }

    fn set_drift(&self, node: NodeId, ppm: i32) {
        self.lab.world(|world| world.set_drift(node, ppm));
    }
}
