//! Reports a slow disk, without flooding the log.

use labrpc::Instant;
use std::time::Duration;

/// A sync that takes as long as this is slow: clients wait if a majority needs this disk.
const SLOW: Duration = Duration::from_millis(250);

/// The least time between two reports.
const PAUSE: Duration = Duration::from_secs(60);

/// The slow syncs since the last report.
#[derive(Default)]
pub(crate) struct SlowSyncs {
    count: u64,
    longest: Duration,
    /// There is no report before this time.
    pause_until: Option<Instant>,
}

impl SlowSyncs {
    /// Notes how long a sync took, and returns a report if one is due.
    pub(crate) fn on_sync(&mut self, time: Duration, now: Instant) -> Option<String> {
        if time >= SLOW {
            self.count += 1;
            self.longest = self.longest.max(time);
        }
        if self.count == 0 || self.pause_until.is_some_and(|until| now < until) {
            return None;
        }
        let longest = self.longest.as_millis();
        let others = match self.count {
            1 => String::new(),
            count => format!(", the longest of {count} slow ones since the last warning"),
        };
        *self = Self { pause_until: Some(now + PAUSE), ..Self::default() };
        Some(format!("the disk is slow: a sync took {longest} ms{others}"))
    }
}

#[test]
fn a_slow_disk_is_reported_once_a_minute() {
    let mut syncs = SlowSyncs::default();
    let mut on_sync = |secs, ms| {
        syncs.on_sync(Duration::from_millis(ms), Instant::ZERO + Duration::from_secs(secs))
    };
    let text = "the disk is slow: a sync took";
    assert_eq!(on_sync(1, 249), None);
    assert_eq!(on_sync(2, 250), Some(format!("{text} 250 ms")));
    for secs in 3..62 {
        assert_eq!(on_sync(secs, 300 + secs), None);
    }
    let others = ", the longest of 59 slow ones since the last warning";
    assert_eq!(on_sync(62, 1), Some(format!("{text} 361 ms{others}")));
    assert_eq!(on_sync(200, 1), None);
}
