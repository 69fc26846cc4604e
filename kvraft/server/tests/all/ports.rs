//! Ports for the servers of tests.

use std::ops::Range;
use std::sync::atomic::{AtomicU16, Ordering};

/// The ports of a released store with groups, whose log names them, and one more.
pub const GROUPS_SAMPLE: Range<u16> = 21_430..21_437;

/// The ports of a released cluster that has replaced a server, whose log names them, and one more.
pub const MEMBERS_SAMPLE: Range<u16> = 21_444..21_449;

/// The ports of a released store with whole databases, and one more.
pub const DATABASES_SAMPLE: Range<u16> = 21_450..21_453;

#[expect(clippy::disallowed_types, reason = "real servers need sockets")]
pub fn can_bind(port: u16) -> bool {
    std::net::TcpListener::bind(("127.0.0.1", port)).is_ok()
}

/// Returns the first of five ports that are free, as are those higher by 10000. No other test gets them, and hardly
/// another process that runs these tests.
pub fn free_port() -> u16 {
    static USED: AtomicU16 = AtomicU16::new(0);
    let is_reserved = |port| {
        [GROUPS_SAMPLE, MEMBERS_SAMPLE, DATABASES_SAMPLE].iter().any(|it| it.contains(&port))
    };
    let is_free = |port: u16| !is_reserved(port) && can_bind(port);
    let start = 10_500 + (std::process::id() % 90) as u16 * 100;
    loop {
        let first = start + USED.fetch_add(5, Ordering::Relaxed);
        assert!(first < 22_000, "no free ports");
        if (first..first + 5).all(|port| is_free(port) && is_free(port + 10_000)) {
            return first;
        }
    }
}
