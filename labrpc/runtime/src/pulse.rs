//! Tells the other servers that this one is alive, while its event loop is busy.
//!
//! To decode, apply or sync a command of 100 MB takes seconds, in which the loop sends nothing. The
//! others would take this server for dead. So a second thread sends *pulses*: messages that the
//! frontend has prepared, and that depend on no write.
//!
//! A server that hangs must still be replaced. So there are pulses only while it makes progress:
//!
//! - in a turn of the loop, while its thread uses the CPU, and up to a time limit;
//! - in a sync, for as long as a slow disk needs for that many bytes;
//! - while it sends a long message, behind which others wait.

mod load;

use crate::stream::Stream;
use load::Load;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

/// How many bytes even a slow disk syncs in a millisecond.
const SYNCED_PER_MS: u64 = 10_000;

/// A connection with this much output gets no pulse, because the other side reads nothing.
const MAX_UNSENT: usize = 256 << 10;

/// The value of [`Activity::sync_ms`] outside of a sync.
const NO_SYNC: u64 = u64::MAX;

/// When a node sends pulses.
#[derive(Clone, Copy, Debug)]
pub struct PulseOptions {
    /// The time between two pulses. The first one comes after once or twice this time.
    pub interval: Duration,
    /// A turn that takes longer than this hangs, even if it uses the CPU.
    pub max_turn: Duration,
}

/// An open connection to another server, which both threads write to. Its output has only whole
/// frames whenever it is unlocked.
pub(crate) struct SharedStream(Arc<Mutex<Stream>>);

impl SharedStream {
    pub fn new(stream: Stream) -> Self {
        Self(Arc::new(Mutex::new(stream)))
    }

    #[inline]
    pub fn lock(&self) -> MutexGuard<'_, Stream> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A connection to another server, and the frames that are sent there with each pulse.
pub(crate) struct Target {
    /// The connection must close when the event loop drops it.
    stream: Weak<Mutex<Stream>>,
    frames: Vec<u8>,
}

/// What the event loop tells the thread.
#[derive(Default)]
struct Activity {
    /// Grows when a turn begins or ends. It is odd during a turn.
    phase: AtomicU64,
    /// How long the present sync may take.
    sync_ms: AtomicU64,
    is_sending: AtomicBool,
    targets: Mutex<Vec<Target>>,
}

/// The event loop's side of the pulses. The thread ends when this is dropped.
#[derive(Default)]
pub(crate) struct Pulse {
    activity: Arc<Activity>,
    /// The value of [`Activity::phase`].
    phase: u64,
}

impl Pulse {
    /// Starts the thread, which sets `is_busy` while it sends pulses for a long turn. Call this
    /// from the thread of the loop.
    #[expect(clippy::disallowed_methods, reason = "the thread of the loop can't do this")]
    pub fn start(&self, options: PulseOptions, is_busy: Arc<AtomicBool>) {
        let activity = Arc::downgrade(&self.activity);
        let load = Load::of_this_thread();
        std::thread::spawn(move || watch(&activity, load, options, &is_busy));
    }

    /// Replaces the connections and what is sent there.
    pub fn set_targets(&self, targets: Vec<Target>) {
        *self.activity.targets.lock().unwrap_or_else(PoisonError::into_inner) = targets;
    }

    pub fn begin_turn(&mut self) {
        self.end_sync();
        self.advance();
    }

    /// Notes that the loop waits for events. `is_sending` says that a long message is on its way.
    pub fn end_turn(&mut self, is_sending: bool) {
        self.activity.is_sending.store(is_sending, Relaxed);
        self.advance();
    }

    pub fn begin_sync(&self, bytes: u64) {
        self.activity.sync_ms.store(bytes / SYNCED_PER_MS, Relaxed);
    }

    pub fn end_sync(&self) {
        self.activity.sync_ms.store(NO_SYNC, Relaxed);
    }

    fn advance(&mut self) {
        self.phase += 1;
        self.activity.phase.store(self.phase, Relaxed);
    }
}

/// What the thread has seen at one look.
#[derive(Clone, Copy, Default)]
struct Look {
    phase: u64,
    /// How long the present sync may take, if there is one.
    sync_limit: Option<Duration>,
    /// Whether the loop has used the CPU since the look before.
    is_working: bool,
}

/// Decides at each look whether a turn is long, and makes progress. It counts looks and not time,
/// so a process that was stopped for a while goes on.
#[derive(Default)]
struct Judge {
    phase: u64,
    /// For how long the present turn and the present sync have been seen.
    in_turn: Duration,
    in_sync: Duration,
}

impl Judge {
    fn is_busy(&mut self, look: Look, options: PulseOptions) -> bool {
        let is_same_turn = look.phase == self.phase && look.phase % 2 == 1;
        if !is_same_turn {
            *self = Self { phase: look.phase, ..Self::default() };
            return false;
        }
        self.in_turn += options.interval;
        let Some(sync_limit) = look.sync_limit else {
            return look.is_working && self.in_turn <= options.max_turn;
        };
        self.in_sync += options.interval;
        self.in_sync <= sync_limit
    }
}

#[expect(clippy::disallowed_methods, reason = "this thread has nothing else to do")]
fn watch(activity: &Weak<Activity>, mut load: Load, options: PulseOptions, is_busy: &AtomicBool) {
    let mut judge = Judge::default();
    while let Some(activity) = activity.upgrade() {
        let sync_ms = activity.sync_ms.load(Relaxed);
        let look = Look {
            phase: activity.phase.load(Relaxed),
            sync_limit: (sync_ms != NO_SYNC).then(|| Duration::from_millis(sync_ms)),
            is_working: load.is_working(),
        };
        let has_long_turn = judge.is_busy(look, options);
        is_busy.store(has_long_turn, Relaxed);
        if has_long_turn || activity.is_sending.load(Relaxed) {
            for target in &*activity.targets.lock().unwrap_or_else(PoisonError::into_inner) {
                target.send();
            }
        }
        drop(activity);
        std::thread::sleep(options.interval);
    }
}

impl Target {
    pub fn new(stream: &SharedStream, frames: Vec<u8>) -> Self {
        Self { stream: Arc::downgrade(&stream.0), frames }
    }

    fn send(&self) {
        let Some(stream) = self.stream.upgrade().map(SharedStream) else { return };
        let mut stream = stream.lock();
        // The loop reads no events meanwhile, so only a write can tell whether there is room.
        stream.writable = true;
        // After an error, the loop's next write fails too.
        if stream.flush().is_ok() && stream.unsent() < MAX_UNSENT {
            stream.queue(&self.frames);
            let _ = stream.flush();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OPTIONS: PulseOptions =
        PulseOptions { interval: Duration::from_millis(100), max_turn: Duration::from_secs(3) };

    /// Returns how many pulses 100 looks cause.
    fn pulses(look: impl Fn(u64) -> Look) -> usize {
        let mut judge = Judge::default();
        (0..100).filter(|number| judge.is_busy(look(*number), OPTIONS)).count()
    }

    #[test]
    fn only_a_loop_that_makes_progress_sends_pulses() {
        let working = Look { phase: 1, is_working: true, ..Look::default() };
        assert_eq!(pulses(|_| working), 30, "an endless loop");
        assert_eq!(pulses(|_| Look { is_working: false, ..working }), 0, "a blocked step");
        assert_eq!(pulses(|_| Look { phase: 2, ..working }), 0, "an idle loop");
        assert_eq!(pulses(|number| Look { phase: 2 * number + 1, ..working }), 0, "short turns");

        let sync = |ms| Look { sync_limit: Some(Duration::from_millis(ms)), ..working };
        assert_eq!(pulses(|_| sync(1)), 0, "a short write to a disk that hangs");
        assert_eq!(pulses(|_| sync(5_000)), 50, "a long write");
    }
}
