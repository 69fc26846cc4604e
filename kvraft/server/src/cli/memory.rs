//! Gives the memory of deleted keys back to the system. The allocator of glibc keeps it, even if no
//! key is left.

use std::thread;
use std::time::Duration;

const INTERVAL: Duration = Duration::from_secs(2);

/// Starts a thread that returns free pages. The allocator itself does that only while others are
/// requested.
#[expect(clippy::disallowed_methods, reason = "it runs beside the state machines")]
pub(crate) fn keep_returning() {
    // Without the thread, the pages are only returned later.
    let _ = thread::Builder::new().name("memory".into()).spawn(|| {
        loop {
            thread::sleep(INTERVAL);
            mimalloc::collect(true);
        }
    });
}
