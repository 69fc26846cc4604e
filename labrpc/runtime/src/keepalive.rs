//! Tells the other servers that this one is alive, while its event loop is busy.
//!
//! To decode, apply or sync a command of 100 MB takes seconds, in which the loop sends nothing. The
//! others would take this server for dead. So a second thread sends *keepalives*: messages that the
//! frontend has prepared, and that depend on no write. [`rules`] says when.

mod load;
mod rules;

pub use rules::{KeepaliveOptions, KeepaliveReason, KeepaliveRule, Look, TimerRule};

use crate::shortage::no_thread;
use crate::stream::Stream;
use load::Load;
use std::io;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::thread::Builder;

/// A connection with this much output gets no keepalive, because the other side reads nothing.
const MAX_UNSENT: usize = 256 << 10;

/// The value of [`Activity::sync_bytes`] outside of a sync.
const NO_SYNC: u64 = u64::MAX;

/// An open connection to another server, which both threads write to. Its output has only whole
/// frames whenever it is unlocked.
pub(crate) struct SharedStream(Arc<Mutex<Stream>>);

impl SharedStream {
    pub(crate) fn new(stream: Stream) -> Self {
        Self(Arc::new(Mutex::new(stream)))
    }

    #[inline]
    pub(crate) fn lock(&self) -> MutexGuard<'_, Stream> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A connection to another server, and the frames that are sent there with each keepalive.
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
    /// The size of the batch for whose sync the loop waits.
    sync_bytes: AtomicU64,
    is_sending: AtomicBool,
    /// The thread counts here.
    looks: AtomicU32,
    targets: Mutex<Vec<Target>>,
}

/// The event loop's side of the keepalives. The thread ends when this is dropped.
#[derive(Default)]
pub(crate) struct Keepalive {
    activity: Arc<Activity>,
    /// The value of [`Activity::phase`].
    phase: u64,
}

impl Keepalive {
    /// Starts the thread, which sets `is_busy` while it sends keepalives for a long turn. Call this
    /// from the thread of the loop. The thread calls `on_life` at each look, unless the loop hangs.
    pub(crate) fn start(
        &self,
        options: KeepaliveOptions,
        is_busy: Arc<AtomicBool>,
        on_life: impl Fn() + Send + 'static,
    ) -> io::Result<()> {
        let activity = Arc::downgrade(&self.activity);
        let load = Load::of_this_thread()?;
        let watch = move || watch(&activity, load, options, &is_busy, on_life);
        Builder::new().name("keepalive".into()).spawn(watch).map(drop).map_err(no_thread)
    }

    /// Replaces the connections and what is sent there.
    pub(crate) fn set_targets(&self, targets: Vec<Target>) {
        *self.activity.targets.lock().unwrap_or_else(PoisonError::into_inner) = targets;
    }

    /// Returns how often the thread has looked at the loop. This stands still in a frozen process,
    /// but not during a slow sync.
    pub(crate) fn looks(&self) -> u32 {
        self.activity.looks.load(Relaxed)
    }

    pub(crate) fn begin_turn(&mut self) {
        self.end_sync();
        self.advance();
    }

    /// Notes that the loop waits for events. `is_sending` says that a long message is on its way.
    pub(crate) fn end_turn(&mut self, is_sending: bool) {
        self.activity.is_sending.store(is_sending, Relaxed);
        self.advance();
    }

    pub(crate) fn begin_sync(&self, bytes: u64) {
        self.activity.sync_bytes.store(bytes, Relaxed);
    }

    pub(crate) fn end_sync(&self) {
        self.activity.sync_bytes.store(NO_SYNC, Relaxed);
    }

    fn advance(&mut self) {
        self.phase += 1;
        self.activity.phase.store(self.phase, Relaxed);
    }
}

#[expect(clippy::disallowed_methods, reason = "this thread has nothing else to do")]
fn watch(
    activity: &Weak<Activity>,
    mut load: Load,
    options: KeepaliveOptions,
    is_busy: &AtomicBool,
    on_life: impl Fn(),
) {
    let mut rule = KeepaliveRule::default();
    while let Some(activity) = activity.upgrade() {
        activity.looks.fetch_add(1, Relaxed);
        let sync_bytes = activity.sync_bytes.load(Relaxed);
        let phase = activity.phase.load(Relaxed);
        let look = Look {
            turn: (phase % 2 == 1).then_some(phase),
            sync_bytes: (sync_bytes != NO_SYNC).then_some(sync_bytes),
            is_working: load.is_working(),
            is_sending: activity.is_sending.load(Relaxed),
        };
        let reason = rule.on_look(look, options);
        is_busy.store(reason == Some(KeepaliveReason::LongTurn), Relaxed);
        if look.turn.is_none() || reason == Some(KeepaliveReason::LongTurn) {
            on_life();
        }
        if reason.is_some() {
            for target in &*activity.targets.lock().unwrap_or_else(PoisonError::into_inner) {
                target.send();
            }
        }
        drop(activity);
        std::thread::sleep(options.interval);
    }
}

impl Target {
    pub(crate) fn new(stream: &SharedStream, frames: Vec<u8>) -> Self {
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
