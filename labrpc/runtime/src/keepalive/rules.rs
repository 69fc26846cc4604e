//! What a node does during and after a long turn of its loop. Simulations use the same rules.
//!
//! A server that hangs must still be replaced. So there are keepalives only while it makes
//! progress:
//!
//! - in a turn of the loop, while its thread uses the CPU, and up to a time limit;
//! - in a sync, for as long as a slow disk needs for that many bytes;
//! - between turns, while it sends a long message, behind which others wait.

use std::time::Duration;

/// How many bytes even a slow disk syncs in a millisecond.
const SYNCED_PER_MS: u64 = 10_000;

/// After a turn of this length, the node reads messages before it calls the timer. It would take
/// the others for dead.
const LONG_TURN: Duration = Duration::from_millis(50);

/// After this many long turns in a row, the node calls the timer nevertheless.
const MAX_LONG_TURNS: u32 = 4;

/// When a node sends keepalives.
#[derive(Clone, Copy, Debug)]
pub struct KeepaliveOptions {
    /// The time between two keepalives. The first one comes after once or twice this time.
    pub interval: Duration,
    /// A turn that takes longer than this hangs, even if it uses the CPU.
    pub max_turn: Duration,
}

/// What the loop of a node is doing at one moment.
#[derive(Clone, Copy, Debug, Default)]
pub struct Look {
    /// The number of the present turn, or `None` while the loop waits for events.
    pub turn: Option<u64>,
    /// The size of the batch for whose sync the loop waits, if it does.
    pub sync_bytes: Option<u64>,
    /// Whether the loop has used the CPU since the look before.
    pub is_working: bool,
    /// Whether a long message was on its way at the end of the last turn.
    pub is_sending: bool,
}

/// Why a node sends a keepalive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeepaliveReason {
    /// Its loop makes progress, but sends nothing.
    LongTurn,
    /// Its other messages wait behind a long one.
    LongMessage,
}

/// Decides at each look whether to send a keepalive. It counts looks and not time, so a process
/// that was stopped for a while goes on.
#[derive(Debug, Default)]
pub struct KeepaliveRule {
    turn: Option<u64>,
    /// For how long the present turn and the present sync have been seen.
    in_turn: Duration,
    in_sync: Duration,
}

impl KeepaliveRule {
    /// Call this once in each [interval](KeepaliveOptions::interval).
    pub fn on_look(&mut self, look: Look, options: KeepaliveOptions) -> Option<KeepaliveReason> {
        if look.turn.is_none() || look.turn != self.turn {
            *self = Self { turn: look.turn, ..Self::default() };
            return look.is_sending.then_some(KeepaliveReason::LongMessage);
        }
        self.in_turn += options.interval;
        let makes_progress = if let Some(bytes) = look.sync_bytes {
            self.in_sync += options.interval;
            self.in_sync <= Duration::from_millis(bytes / SYNCED_PER_MS)
        } else {
            look.is_working && self.in_turn <= options.max_turn
        };
        // A long message doesn't count: only the loop sends it, and the loop may hang.
        makes_progress.then_some(KeepaliveReason::LongTurn)
    }
}

/// Decides whether a timer that is due must wait for the next turn.
#[derive(Debug, Default)]
pub struct TimerRule {
    /// For how many turns in a row the timer has been put off.
    long_turns: u32,
}

impl TimerRule {
    /// `turn` is how long the present turn has taken so far.
    pub fn puts_off(&mut self, turn: Duration) -> bool {
        let is_long = turn >= LONG_TURN && self.long_turns < MAX_LONG_TURNS;
        self.long_turns = if is_long { self.long_turns + 1 } else { 0 };
        is_long
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OPTIONS: KeepaliveOptions =
        KeepaliveOptions { interval: Duration::from_millis(100), max_turn: Duration::from_secs(3) };

    /// Returns how many keepalives 100 looks cause.
    fn keepalives(look: impl Fn(u64) -> Look) -> usize {
        let mut rule = KeepaliveRule::default();
        (0..100).filter_map(|number| rule.on_look(look(number), OPTIONS)).count()
    }

    #[test]
    fn only_a_loop_that_makes_progress_sends_keepalives() {
        let working = Look { turn: Some(1), is_working: true, ..Look::default() };
        assert_eq!(keepalives(|_| working), 30, "an endless loop");
        assert_eq!(keepalives(|_| Look { is_working: false, ..working }), 0, "a blocked step");
        assert_eq!(keepalives(|_| Look { turn: None, ..working }), 0, "an idle loop");
        assert_eq!(keepalives(|number| Look { turn: Some(number), ..working }), 0, "short turns");

        let sync = |ms: u64| Look { sync_bytes: Some(ms * SYNCED_PER_MS), ..working };
        assert_eq!(keepalives(|_| sync(1)), 0, "a short write to a disk that hangs");
        assert_eq!(keepalives(|_| sync(5_000)), 50, "a long write");

        assert_eq!(
            keepalives(|_| Look { is_sending: true, ..Look::default() }),
            100,
            "a long message"
        );
        assert_eq!(keepalives(|_| Look { is_sending: true, ..sync(1) }), 1, "a hang during one");
    }
}
